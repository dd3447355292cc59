"""A replay ends at a version that one of the sites has chosen, and shows no other on its way."""

from harness.checks import expect, same
from harness.doors import node_door
from harness.hub_commits import commit, inline

from .replayed_names import lose, lose_and_replay, pair


def acts(**models):
    """A function that does these steps at a site. A version's file has the words after `push`."""
    def act(site):
        for name, steps in models.items():
            for verb, *words in map(str.split, steps.split(",")):
                if verb == "push":
                    site.publish(f"t/{name}@{words[0]}", content={"w": " ".join(words).encode(), name: b"1"})
                elif verb == "commit":
                    commit(node_door(site), f"t/{name}", inline("w", b"commit"))
                elif verb == "tag":
                    tag, start, *_ = *words, "main"
                    node_door(site).request("POST", f"/api/models/t/{name}/tag/{start}", {"tag": tag})
                elif verb == "move":
                    move = {"fromRepo": f"t/{name}", "toRepo": f"t/{words[0]}"}
                    node_door(site).request("POST", "/api/repos/move", move)
                elif verb == "copy":
                    site("model", "copy", *(f"t/{name}@{word}" for word in words))
                elif verb == "main":
                    site("model", "alias", "set" if words else "delete", f"t/{name}", "main", *words)
                else:
                    site("model", verb, f"t/{name}@{words[0]}")
    return act


def expect_mains(site, **wanted):
    door = node_door(site)
    answers = {name: door.get(f"/t/{name}/resolve/main/w", status=None) for name in wanted}
    same({name: got.body.decode() if got.status == 200 else got.status for name, got in answers.items()}, wanted,
         "main has")


def test_older_orphans_do_not_overrule_newer_ones_that_leave_no_trace(world):
    old, new = pair(world)
    acts(back="push v1", kept="push v1, push v2", alias="push v1, push v2, main v1")(old)
    lose(old, new, acts(back="push v2", kept="delete v2", alias="main v2"), acts())
    new("site", "switchover")
    lose(old, new, acts(back="push v2, delete v2", kept="delete v2, undelete v2", alias="main v2, main v1"), acts())
    old("site", "orphans", "replay", "--if-unchanged", status=3, says="Orphans of a later failover")
    expect_mains(new, back="v1", kept="v2", alias="v1")


def test_no_version_becomes_main_that_was_only_a_step_or_a_candidate(world):
    shared = acts(step="push v1", pinned="push 1", retired="push 1, push 2, delete 2")
    lost = acts(step="push v2, push v3, commit", pinned="push 2, commit, main 3", first="push v1, push v2",
                hidden="push v1, main v1, push v2, push v3, main", lower="push v4, push v2, push v3, delete v4",
                retired="undelete 2, retire 2", private="push 1, delete 1")
    meanwhile = acts(step="tag v3", pinned="tag 3", first="push v2 other, delete v2")
    new = lose_and_replay(world, shared, lost, meanwhile, 3, "does not know that t/private was pushed")
    expect_mains(new, step="v1", pinned="1", first=404, hidden="v3", lower="v3")
    for name in ("hidden", "lower"):
        events = new.json("model", "log", f"t/{name}")["events"]
        same((events[-1]["version"], events[0]["version"]), ("v3", "v2"), "the first and the last to arrive are")
    expect("t/retired@2" not in new.versions(), "the retired version was undeleted")


def test_a_withdrawal_holds_back_only_what_would_take_its_place(world):
    shared = acts(backport="push v1, push v5", same="push v1", both="push v1, push v2, push v3",
                  idle="push v1, push v2, delete v2", newer="push v1, push v2")
    lost = acts(backport="push v2", same="push v2, push v3", both="retire v1, delete v3",
                idle="push v3, undelete v2, retire v2, commit", newer="push v3, commit")
    meanwhile = acts(backport="delete v5", same="push v3, retire v3", both="delete v1", newer="delete v2")
    new = lose_and_replay(world, shared, lost, meanwhile, 3, '"modelsUndecided":["t/both@v3"]', ["--json"])
    expect_mains(new, backport="v1", same="v1", both="v3", idle="commit", newer="commit")


def test_a_replay_neither_empties_a_model_nor_revives_a_withdrawn_one(world):
    shared = acts(pinned="push v1, push v2, delete v2", gone="push v1, main v1",
                  own="push v1, push v2, push v3, retire v1")
    lost = acts(pinned="undelete v2, main v2, retire v2, delete v1", gone="push v2", own="delete v1, delete v3")
    new = lose_and_replay(world, shared, lost, acts(gone="main, delete v1"), 3,
                          '"modelsUndecided":["t/pinned@v1","t/pinned@v2"]', ["--json"])
    expect_mains(new, pinned="v1", gone=404, own="v2")


def test_a_version_called_main_counts_like_the_alias_and_neither_hides_a_new_release(world):
    shared = acts(word="push v1", same="push v1", here="push v1, push main", there="push v1, push main", idle="push v1")
    lost = acts(word="push main", same="push v2, main v1", here="delete main", there="push v2",
                idle="push main, push v2")
    meanwhile = acts(word="commit", same="push v2", here="push v2", there="delete main")
    new = lose_and_replay(world, shared, lost, meanwhile, 3)
    expect_mains(new, word="commit", same="v2", here="main", there="v1", idle="main")


def test_withdrawn_files_never_come_back_silently_under_another_name(world):
    names = ("copied", "renamed", "child")
    shared = acts(**dict.fromkeys((*names, "unpinned"), "push v1, push v2"), gone="push v1",
                  tagged="push v1, push v2, tag best", tag="push v1, push v2, tag best, delete v2")
    lost = acts(unpinned="push main", copied="copy v2 main", renamed="copy v2 v3, delete v2",
                child="copy v2 v3, commit, delete v3", gone="push main, retire main", tagged="main best",
                tag="copy best v3")
    meanwhile = acts(**dict.fromkeys(("renamed", "child", "tagged"), "delete v2"), unpinned="main v1, main",
                     copied="retire v2", gone="delete v1", tag="delete best")
    new = lose_and_replay(world, shared, lost, meanwhile, 3, '"modelsUndecided":["t/tagged@main"]', ["--json"])
    expect_mains(new, **dict.fromkeys(names, "v1"), unpinned="v2", gone=404, tagged="v1", tag="v1")


def test_a_copy_of_a_withdrawn_version_does_not_come_back_through_a_move(world):
    new = lose_and_replay(world, acts(m="push v1, push v2"), acts(m="copy v2 v3, move n"), acts(m="delete v2"), 3,
                          "has changed t/m")
    expect_mains(new, m="v1", n=404)


def test_a_moved_tag_deletes_nothing_that_an_ordinary_deletion_would_leave(world):
    shared = acts(last="push v1, tag best, push v2, delete v1", pin="push v1, push v2, main v1",
                  idle="push v1, push v2")
    lost = acts(last="copy best v3, delete best, tag best", pin="delete v2, tag v2", idle="delete v2, tag v2, commit")
    new = lose_and_replay(world, shared, lost, acts(last="push v3 other", pin="main"), 3, "deletion of t/last@best")
    same(new.pull("t/last@best")["w"], b"v1", "the last copy has")
    expect_mains(new, pin="v2", idle="commit")


def test_tags_that_swap_or_take_a_versions_name_arrive(world):
    old, new = pair(world)
    acts(commit="push v1", pushed="push v1, push v2", swap="push v1, tag a, push v2, tag b")(old)
    lose(old, new, acts(commit="commit, delete v1, tag v1", pushed="delete v1, tag v1",
                        swap="delete a, delete b, tag a v2, tag b v1"), acts())
    old("site", "orphans", "replay", "--if-unchanged")
    wanted = {("commit", "v1"): b"commit", ("pushed", "v1"): b"v2", ("swap", "a"): b"v2", ("swap", "b"): b"v1"}
    same({(name, tag): node_door(new).get(f"/t/{name}/resolve/{tag}/w").body for name, tag in wanted}, wanted,
         "the tags have")


def test_a_tag_that_is_left_half_moved_is_undecided(world):
    """The primary's steps are those that an interrupted replay leaves, and a failed one."""
    names = ("cut", "failed")
    lose_and_replay(world, acts(**dict.fromkeys(names, "push v1, tag z, push v2")),
                    acts(**dict.fromkeys(names, "delete z, tag z")),
                    acts(cut="delete z", failed="delete z, undelete z"),
                    3, '"modelsUndecided":["t/cut@z-0.hub.1","t/failed@z-0.hub.1"]', ["--json"])


def test_an_alias_takes_the_name_of_a_deleted_tag(world):
    def lost(site):
        acts(n="delete z-0.hub.1")(site)
        site("model", "alias", "set", "t/n", "z", "v1")

    old, new = pair(world)
    acts(m="push v1, tag z, push v2, delete z, tag z, move n")(old)
    lose(old, new, lost, acts())
    old("site", "orphans", "replay", "--if-unchanged")
    same(new.pull("t/n@z")["w"], b"v1", "the alias has")


def test_a_version_takes_the_name_of_a_deleted_tag_or_alias(world):
    shared = acts(tag="push v1, push v2, delete v2, tag v2", alias="push v1, main v1")
    lost = acts(tag="delete v2-0.hub.1, undelete v2", alias="main, push main")
    expect_mains(lose_and_replay(world, shared, lost, acts()), tag="v2", alias="main")


def test_a_retirement_outlasts_a_deletion_and_blocks_no_tag(world):
    old, new = pair(world)
    acts(gone="push v1, push v2", late="push v1, push v2, push v3")(old)
    lose(old, new, acts(gone="retire v2, delete v2", late="delete v1, tag v1 v2, retire v2"), acts())
    old("site", "orphans", "replay", "--if-unchanged")
    acts(gone="undelete v2", late="delete v3")(new)
    expect_mains(new, gone="v1", late=404)
    same(node_door(new).get("/t/late/resolve/v1/w").body, b"v2", "the tag has")


def test_a_retirement_that_is_skipped_with_its_deletion_is_undecided(world):
    shared = acts(held="push v1, push v2", idle="push v1, push v2, delete v2")
    lost = acts(held="retire v2, delete v2, push v3", idle="undelete v2, retire v2, delete v2")
    lose_and_replay(world, shared, lost, acts(held="push v3 other"), 3, '"modelsUndecided":["t/held@v2","t/idle@v2"]',
                    ["--json"])


def test_a_move_is_replayed_whole_or_not_at_all(world):
    """Only `idle` meets no change. The primary has moved `there`, and has deleted the moved version since."""
    names = ("tagged", "taken", "merged", "idle", "there")
    lost = acts(tagged="move a", a="commit, delete v1", taken="move b", b="push v2, delete v1, move c",
                merged="move d", d="push v4", idle="move e", e="push v2, delete v1", there="push v5")
    meanwhile = acts(tagged="tag x", c="push v2 other", d="push v3", there="move f", f="push v2, delete v1")
    new = lose_and_replay(world, acts(**dict.fromkeys(names, "push v1")), lost, meanwhile, 3, "moved t/there to t/f")
    expect_mains(new, tagged="v1", a=404, taken="v1", merged="v1", d="v3", idle=404, e="v2")


def test_a_replay_takes_neither_the_last_copy_nor_what_the_primary_has_brought_back(world):
    shared = acts(copy="push v1, tag a, push v2", back="push v1, push v2")
    lose_and_replay(world, shared, acts(copy="delete a", back="retire v1"),
                    acts(copy="delete v1", back="delete v1, undelete v1"), 3,
                    '"modelsUndecided":["t/back@v1","t/copy@a"]', ["--json"])


def test_a_move_at_both_sites_is_undecided_unless_the_results_are_equal(world):
    shared = acts(**dict.fromkeys(("here", "there", "equal"), "push v1, push v2, main v1"), gone="push v1, push v2")
    lost = acts(here="main, move a", there="move b", gone="move c", c="delete v2", equal="move d")
    meanwhile = acts(here="move a", there="main, move b", gone="move c", equal="move d")
    new = lose_and_replay(world, shared, lost, meanwhile, 3, '"modelsUndecided":["t/a","t/b","t/b@main","t/c"]',
                          ["--json"])
    expect_mains(new, a="v1", b="v2", c="v2", d="v1")
