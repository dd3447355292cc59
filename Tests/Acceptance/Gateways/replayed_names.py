"""A replay of lost deletions and moves undoes nothing that the new primary has done."""

import pytest

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline
from harness.pairs import await_site, await_standby, follow

from .slow_upstream import NAME, imports


def pair(world):
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    return old, new


def lose(old, new, lost, meanwhile):
    """Makes orphans of what `lost` does at the old primary, and calls `meanwhile` with the new one."""
    await_standby(old, new)
    new.kill_all()
    lost(old)
    old.kill_all()
    new.start_all()
    new("site", "promote", "--force", "--accept-loss", "unknown")
    meanwhile(new)
    old.start_all()
    await_site(old, "fenced", lambda status: status["role"] == "fenced")
    old("site", "rejoin")
    await_standby(new, old)


def lose_and_replay(world, shared, lost, meanwhile, status=0, says="", options=()):
    """Calls the first two functions with the old primary, and the last with the new one, which it returns."""
    old, new = pair(world)
    shared(old)
    lose(old, new, lost, meanwhile)
    old("site", "orphans", "replay", "--if-unchanged", *options, status=status, says=says)
    return new


def test_a_replay_does_not_take_main_from_what_the_primary_has_chosen(world):
    """Each model meets another orphan. Only the last has pushes at both sites, and there the names decide."""
    hub, names = FakeHub(world), ("alias", "push", "retire", "delete", "named")
    hub.commit("t/private", {"w": b"stranger"})

    def shared(site):
        for name in names:
            for version in ("v1", "v2"):
                site.publish(f"t/{name}@{version}", content={"w": version.encode()})

    def lost(site):
        site("model", "alias", "set", "t/alias", "main", "v1")
        for name in ("push", "named"):
            site.publish(f"t/{name}@v4", content={"w": b"orphan"})
        for name in ("retire", "delete"):
            site("model", "delete", f"t/{name}@v1")
        site("model", "import", "hf://t/private", "--upstream", hub.url)

    def meanwhile(site):
        for name in ("alias", "push"):
            commit(node_door(site), f"t/{name}", inline("w", b"fixed"))
        for verb in ("retire", "delete"):
            site("model", verb, f"t/{verb}@v2")
        site.publish("t/named@v3")
        site.publish("T/Private@1", content={"w": b"private"})

    new = lose_and_replay(world, shared, lost, meanwhile, 3, "The latest version of t/named was v3, and is now v4")
    same([node_door(new).get(f"/t/{name}/resolve/main/w").body for name in names],
         [b"fixed", b"fixed", b"v1", b"v1", b"orphan"], "the branches main have")
    same(new.pull("t/private"), {"w": b"private"}, "the other spelling has")


def test_a_replay_undoes_no_withdrawal_and_gives_way_to_no_fetch(world):
    hub, names = FakeHub(world), ("undelete", "both", "retire", "gone")
    commits = []

    def shared(site):
        for name in names:
            for version in ("v1", "v2"):
                site.publish(f"t/{name}@{version}", content={"w": version.encode()})
        site("model", "delete", "t/undelete@v2")
        for content in (b"A", b"B"):
            commits.append(hub.commit(NAME, {"w": content}))
            imports(site, hub)

    def lost(site):
        site("model", "undelete", "t/undelete@v2")
        site("model", "delete", "t/both", "--all")
        site("model", "retire", "t/retire@v1")
        site("model", "delete", f"{NAME}@{commits[0]}")
        for name in ("gone", "private"):
            commit(node_door(site), f"t/{name}", inline("w", b"own"))

    def meanwhile(site):
        commit(node_door(site), "t/undelete", inline("w", b"fixed"))
        for reference in ("t/both@v2", "t/retire@v2", "t/gone", f"{NAME}@{commits[1]}"):
            site("model", "delete", reference, *["--all"] * ("@" not in reference))
        hub.commit("t/private", {"w": b"stranger"})
        imports(site, hub, name="t/private")

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3))
    wanted = {"t/undelete": b"fixed", "t/both": b"v1", "t/retire": b"v1", NAME: b"A", "t/private": b"own"}
    same({name: door.get(f"/{name}/resolve/main/w").body for name in wanted}, wanted, "the branches main have")
    door.get("/t/gone/resolve/main/w", status=404)


def test_a_replay_brings_back_no_withdrawn_weights_and_no_half_of_a_move(world):
    names = ("branch", "tag", "commit", "alias", "old")

    def shared(site):
        for name in names:
            for version in ("v1", "v2"):
                site.publish(f"t/{name}@{version}", content={"w": version.encode()})
            site("model", "alias", "set", f"t/{name}", "prod", "v1")

    def lost(site):
        door = node_door(site)
        for name in ("branch", "alias"):
            site("model", "alias", "set", f"t/{name}", "prod", "v2")
        for text in (b"1", b"2"):
            commit(door, "t/branch", inline("README.md", text), branch="prod")
        door.request("POST", "/api/models/t/tag/tag/main", {"tag": "best"})
        commit(door, "t/commit", inline("README.md", b"1"))
        door.request("POST", "/api/repos/move", {"fromRepo": "t/old", "toRepo": "t/new"})

    def meanwhile(site):
        for verb, name in (("delete", "branch"), ("delete", "tag"), ("retire", "commit"), ("retire", "alias")):
            site("model", verb, f"t/{name}@v2")
        site.publish("t/new@v1", content={"w": b"own"})

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3))
    wanted = {("branch", "prod"): b"v1", ("commit", "main"): b"v1", ("alias", "prod"): b"v1", ("old", "main"): b"v2",
              ("new", "main"): b"own"}
    same({(name, word): door.get(f"/t/{name}/resolve/{word}/w").body for name, word in wanted}, wanted, "they have")
    door.get("/t/tag/resolve/best/w", status=404)


def test_a_replay_repeats_the_commits_after_an_old_retirement(world):
    def shared(site):
        for version in (1, 2):
            site.publish(f"t/m@{version}", content={"w": b"%d" % version, "config.json": b"{}"})
        site("model", "retire", "t/m@2")

    def lost(site):
        for text in (b"fixed", b"better"):
            commit(node_door(site), "t/m", inline("w", text))

    same(lose_and_replay(world, shared, lost, lambda site: None).pull("t/m")["w"], b"better", "latest has")


def test_a_replay_tells_the_primarys_retirements_from_old_ones_and_from_its_own(world):
    names = ("both", "alias", "old", "own")

    def shared(site):
        for name in names:
            for version in ("v1", "v2"):
                site.publish(f"t/{name}@{version}", content={"w": version.encode()})
        site("model", "retire", "t/old@v2")

    def lost(site):
        commit(node_door(site), "t/both", inline("README.md", b"1"))
        for name in ("both", "alias", "own"):
            site("model", "retire", f"t/{name}@v2")
        for name in ("alias", "old", "own"):
            site("model", "alias", "set", f"t/{name}", "prod", "v2")
        for name in ("old", "own"):
            site("model", "delete", f"t/{name}@v1")

    def meanwhile(site):
        for name in ("both", "alias"):
            site("model", "retire", f"t/{name}@v2")

    new = lose_and_replay(world, shared, lost, meanwhile, 3, '"modelsUndecided":["t/alias@prod"]', ["--json"])
    door = node_door(new)
    same(new.pull("t/both"), {"w": b"v1"}, "latest has")
    same([door.get(f"/t/{name}/resolve/prod/w", status=None).status for name in names[1:]], [404, 200, 200], "prod is")
    same({"t/old@v1", "t/own@v1"} & set(new.versions()), set(), "the replay has not deleted")


def test_neither_a_replay_nor_a_move_makes_a_retired_version_latest_for_a_moment(world):
    """The version arrives retired, so the audit trail has no retirement."""
    def lost(site):
        site.publish("t/m@2", content={"w": b"bad"})
        site("model", "retire", "t/m@2")

    new = lose_and_replay(world, lambda site: site.publish("t/m@1", content={"w": b"good"}), lost, lambda site: None)
    node_door(new).request("POST", "/api/repos/move", {"fromRepo": "t/m", "toRepo": "t/n"})
    same([new.pull("t/n"), new.pull("t/n@2")], [{"w": b"good"}, {"w": b"bad"}], "latest and the retired version have")
    new("model", "retire", "t/n@1")
    same(new("audit", "--json").text.count("model.retire"), 1, "the number of retirements is")


def test_a_replay_gives_way_to_undeletes_and_other_spellings_and_retires_nothing_without_its_successor(world):
    def shared(site):
        for name in ("alias", "commit", "successor", "branch"):
            for version in (1, 2):
                site.publish(f"t/{name}@{version}", content={"w": b"%d" % version})
        for name in ("alias", "commit"):
            site("model", "delete", f"t/{name}@2")
        site("model", "alias", "set", "t/branch", "prod", "1")

    def lost(site):
        door = node_door(site)
        site("model", "alias", "set", "t/alias", "main", "1")
        for name in ("commit", "Twin"):
            commit(door, f"t/{name}", inline("w", b"orphan"))
        site.publish("t/successor@v3")
        site("model", "retire", "t/successor@2")
        site("model", "alias", "set", "t/branch", "prod", "2")
        before = set(site.versions())
        commit(door, "t/branch", inline("README.md", b"1"), branch="prod")
        (first,) = set(site.versions()) - before
        commit(door, "t/branch", inline("README.md", b"2"), branch="prod")
        site("model", "delete", first)

    def meanwhile(site):
        for name in ("alias", "commit"):
            site("model", "undelete", f"t/{name}@2")
        site("model", "alias", "set", "t/successor", "v3", "2")
        site("model", "retire", "t/branch@2")
        commit(node_door(site), "t/twin", inline("w", b"2"))

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3))
    names = ("alias", "commit", "successor", "Twin")
    same({name: door.get(f"/t/{name}/resolve/main/w").body for name in names}, dict.fromkeys(names, b"2"), "main has")
    same(door.get("/t/branch/resolve/prod/w").body, b"1", "prod has")


def test_a_withdrawal_counts_behind_deleted_and_retired_parents_and_behind_a_move_at_either_site(world):
    def move(site, name):
        node_door(site).request("POST", "/api/repos/move", {"fromRepo": f"t/{name}", "toRepo": f"t/{name}2"})

    def shared(site):
        for name in ("delete", "retire", "here", "there"):
            for version in (1, 2):
                site.publish(f"t/{name}@{version}", content={"w": b"%d" % version, "name": name.encode()})
            site("model", "alias", "set", f"t/{name}", "prod", "1")

    def lost(site):
        door = node_door(site)
        for verb in ("delete", "retire"):
            site("model", "alias", "set", f"t/{verb}", "prod", "2")
            for text in (b"3", b"4"):
                commit(door, f"t/{verb}", inline("README.md", text), branch="prod")
            site("model", verb, f"t/{verb}@3")
        move(site, "here")
        commit(door, "t/here2", inline("README.md", b"3"))
        for name in ("here2", "there"):
            site("model", "delete", f"t/{name}@2")

    def meanwhile(site):
        for name, *words in (("delete", "delete", "--now"), ("retire", "retire"), ("here", "delete")):
            site("model", *words, f"t/{name}@2")
            commit(node_door(site), f"t/{name}", inline("w", b"fixed"))
        move(site, "there")

    undecided = '"modelsUndecided":["t/there2"]'
    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3, undecided, ["--json"]))
    same([door.get(f"/t/{name}/resolve/{word}/w").body for name, word in
          (("delete", "prod"), ("retire", "prod"), ("here", "prod"))], [b"1"] * 3, "the branches have")
    door.get("/api/models/t/here2", status=404)


def test_a_deletion_that_an_alias_blocks_is_undecided_and_puts_no_other_version_on_main(world):
    pinned = ("blocked", "gone", "plain", "pushed")

    def shared(site):
        for name in (*pinned, "whole"):
            for version in (1, 2):
                site.publish(f"t/{name}@{version}", content={"w": b"%d" % version})
        for name in pinned:
            site("model", "alias", "set", f"t/{name}", "main", "1")

    def lost(site):
        for name in ("blocked", "plain", "pushed"):
            site("model", "delete", f"t/{name}@2")
            site("model", "alias", "delete", f"t/{name}", "main")
        for name in ("gone", "whole"):
            site("model", "delete", f"t/{name}", "--all", "--force")

    def meanwhile(site):
        site("model", "alias", "set", "t/blocked", "debug", "2")
        site("model", "alias", "set", "t/whole", "baseline", "1")
        site.publish("t/pushed@3", content={"w": b"untested"})

    new = lose_and_replay(world, shared, lost, meanwhile, 3, "The alias debug names it")
    door, wanted = node_door(new), {"blocked": b"1", "plain": b"1", "pushed": b"1", "whole": b"2"}
    same({name: door.get(f"/t/{name}/resolve/main/w").body for name in wanted}, wanted, "main has")
    door.get("/api/models/t/gone", status=404)
    same(new.json("model", "log", "t/plain")["events"][0].get("alias"), "main", "the last change was of the alias")


def test_a_replay_shows_nothing_that_an_alias_main_hid_and_takes_no_tag_for_a_push(world):
    def push(site, name, version): site.publish(f"t/{name}@{version}", content={"w": version.encode()})

    def shared(site):
        for name in ("pin", "push", "delete", "tag"):
            push(site, name, "v1")
        for name in ("push", "delete"):
            push(site, name, "v2")
            site("model", "alias", "set", f"t/{name}", "main", "v1")

    def lost(site):
        site("model", "alias", "set", "t/pin", "main", "v1")
        for name in ("pin", "push", "tag"):
            push(site, name, "v3")
        for reference in ("t/delete@v2", "t/tag@v1"):
            site("model", "delete", reference)

    def meanwhile(site):
        push(site, "pin", "v2")
        for name in ("push", "delete"):
            site("model", "alias", "delete", f"t/{name}", "main")
        site("model", "alias", "set", "t/tag", "dev", "v1")
        commit(door := node_door(site), "t/tag", inline("w", b"v3"), branch="dev")
        door.request("POST", "/api/models/t/tag/tag/dev", {"tag": "v3"})

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3, "only as a tag or on a branch"))
    wanted = {"pin": b"v2", "push": b"v2", "delete": b"v2", "tag": b"v1"}
    same({name: door.get(f"/t/{name}/resolve/main/w").body for name in wanted}, wanted, "main has")


def test_a_replay_takes_no_latest_version_from_a_model_that_the_primary_has_changed(world):
    """Nor does it bring a candidate before the alias `main` that has hidden it, or without that alias."""
    def push(site, name, version): site.publish(f"t/{name}@{version}", content={"w": version.encode()})

    wanted = dict.fromkeys(("delete", "retire", "backport", "pin", "early"), b"v2") | {"same": b"v3"}

    def shared(site):
        for name in wanted:
            for version in ("v1", "v2"):
                push(site, name, version)

    def lost(site):
        for verb, name in (("delete", "delete"), ("retire", "retire"), ("delete", "backport")):
            site("model", verb, f"t/{name}@v2")
        for name, version in (("pin", "v1"), ("early", "v2")):
            site("model", "alias", "set", f"t/{name}", "main", version)
        for name in ("pin", "early", "same"):
            push(site, name, "v3")
        site("model", "retire", "t/same@v3")

    def meanwhile(site):
        for name in ("delete", "retire", "pin"):
            site("model", "delete", f"t/{name}@v1")
        push(site, "backport", "v1.1")
        push(site, "same", "v3")

    door = node_door(new := lose_and_replay(world, shared, lost, meanwhile, 3))
    same({name: door.get(f"/t/{name}/resolve/main/w").body for name in wanted}, wanted, "main has")
    same(new.json("model", "log", "t/early")["events"][0]["version"], "v3", "the last change was of")


def test_a_replay_puts_no_version_on_main_that_the_lost_site_had_left_behind(world):
    def push(site, name, version, text=""):
        site.publish(f"t/{name}@{version}", content={"w": (version + text).encode()})

    def shared(site):
        for name, count in (("retired", 3), ("fixed", 1), ("taken", 1), ("pinned", 3)):
            for number in range(count):
                push(site, name, f"v{number + 1}", name if name == "pinned" else "")
        site("model", "alias", "set", "t/pinned", "main", "v3")

    def lost(site):
        site("model", "delete", "t/retired@v2")
        site("model", "retire", "t/retired@v3")
        for name, version in (("fixed", "v3"), ("taken", "v2"), ("taken", "v3")):
            push(site, name, version)
        commit(node_door(site), "t/fixed", inline("w", b"fixed"))
        site("model", "delete", "t/pinned@v3", "--force")

    def meanwhile(site):
        site("model", "alias", "set", "t/retired", "debug", "v2")
        push(site, "fixed", "v2")
        push(site, "taken", "v3", "other")
        site("model", "delete", "t/taken@v3")

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, 3))
    wanted = {"retired": b"v3", "fixed": b"v2", "taken": b"v1", "pinned": b"v2pinned"}
    same({name: door.get(f"/t/{name}/resolve/main/w").body for name in wanted}, wanted, "main has")


def test_a_replayed_deletion_leaves_the_files_that_a_new_commit_shares(world):
    hub, files = FakeHub(world), {"README.md": b"1", "w.bin": bytes(20_000), "w.onnx": b"1"}
    first = hub.commit(NAME, files)

    def import_next(site):
        hub.commit(NAME, files | {"README.md": b"2", "w.onnx": b"2"})
        imports(site, hub, "--exclude", "*.onnx")

    new = lose_and_replay(world, lambda site: imports(site, hub),
                          lambda site: site("model", "delete", f"{NAME}@{first}"), import_next)
    node_door(new).get(f"/{NAME}/resolve/{hub.branches[NAME, 'main']}/w.bin")
    same(new.versions(), {}, "the whole versions are")


@pytest.mark.parametrize("verb", ["retire", "delete"])
def test_a_replayed_move_brings_back_no_version_that_the_primary_has_withdrawn(world, verb):
    def push(site):
        for version in ("v1", "v2"):
            site.publish(f"org/m@{version}", content={"f": version.encode()})

    def move(site):
        node_door(site).request("POST", "/api/repos/move", {"fromRepo": "org/m", "toRepo": "org/n"})
        commit(node_door(site), "org/n", inline("README.md", b"1"))

    new = lose_and_replay(world, push, move, lambda site: site("model", verb, "org/m@v2"), 3)
    same(node_door(new).get("/org/m/resolve/main/f").body, b"v1", "main has")
    node_door(new).get("/api/models/org/n", status=404)


def test_a_replay_undoes_no_later_import_and_no_rollback_under_the_old_name(world):
    """The import uses the listing that the lost branch has deleted."""
    hub = FakeHub(world)
    hub.commit(NAME, {"README.md": b"1", "w.bin": bytes(20_000), "w.onnx": b"1"})

    def shared(site):
        imports(site, hub, "--include", "README.md")
        for version in ("v1", "v2"):
            site.publish(f"team/m@{version}", content={"f": version.encode()})
        for alias in ("prod", "staging"):
            site("model", "alias", "set", "team/m", alias, "v2")
        site.publish("stage/a@1", content={"f": b"a"})
        site("model", "retire", "stage/a@1")

    def lost(site):
        site("model", "copy", "stage/a@1", "prod/a@1")
        for name in (NAME, "stage/a"):
            site("model", "delete", name, "--all")
        node_door(site).request("POST", "/api/repos/move", {"fromRepo": "team/m", "toRepo": "team/n"})

    def meanwhile(site):
        imports(site, hub, "--exclude", "*.onnx")
        site("model", "alias", "set", "team/m", "prod", "v1")

    door = node_door(lose_and_replay(world, shared, lost, meanwhile, status=3))
    for path in ("README.md", "w.bin"):
        door.get(f"/{NAME}/resolve/main/{path}")
    same(door.get("/team/m/resolve/prod/f").body, b"v1", "prod has")
    same(door.get("/team/m/resolve/staging/f").body, b"v2", "staging has")
    door.get("/api/models/team/n", status=404)
    same(door.get("/prod/a/resolve/main/f").body, b"a", "the copy of a retired version has")
