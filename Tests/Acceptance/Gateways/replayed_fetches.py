"""A replay of fetched commits leaves each model loadable, at a commit where one of the sites has left it."""

import json

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.pairs import await_site, await_standby

from .replayed_choices import acts, expect_mains
from .replayed_names import lose, lose_and_replay, pair
from .slow_upstream import imports

# The steps at both sites, at the lost one and at the primary; then `main`, and whether the model is undecided.
CASES = {
    "overtaken": ("|whole A, whole B|whole B", "B", False),
    "back": ("whole A|whole B, whole A|whole B", "B", False),
    "idle": ("part A|part B, delete A|", "B", False),
    "unrelated": ("|part A|", "A", False),
    "shares": ("part A|part B|delete A", None, True),
    "crossed": ("part A, part B|delete B|delete A", "B", True),
    "completed": ("whole A, part B|whole B|delete B", "A", True),
    "branch": ("whole A|whole B|whole B dev", "A", True),
    "pinned": ("whole A|whole B, whole C|part C id", "A", True),
    "pruned": ("part A|part B, delete A|part B id", "A", True),
    "listed": ("part A|part B, delete A|small C", "A", True),
    "other": ("whole A|whole B, whole C|whole C dev", "A", True),
    "begun": ("whole A|whole B|small C", "A", True),
    "rollback": ("whole A, whole B|whole A, small C|small C", "B", True),
    "hidden": ("part B, whole A id, main A|part C, main -|small D", "A", True),
    "read": ("part A|whole B, whole C|whole A", "C", False),
}


def test_a_replay_mixes_no_histories_of_fetches_and_undoes_no_deletion_of_a_commit(world):
    """All commits of all models share one file."""
    hub, commits, (old, new) = FakeHub(world), {}, pair(world)

    def act(site, part):
        for name, (steps, _, _) in CASES.items():
            for verb, word, *rest in filter(None, map(str.split, steps.split("|")[part].split(","))):
                if verb in ("delete", "main"):
                    acts(**{name: verb if word == "-" else f"{verb} {commits[name, word]}"})(site)
                    continue
                branch, files = (*rest, "main")[0], {"w": word.encode(), "shared": b"1", "x": (name + word).encode()}
                if (name, word) not in commits:
                    commits[name, word] = hub.commit(f"t/{name}", files, branch=branch)
                hub.branches[f"t/{name}", branch] = commits[name, word]
                options = {"whole": [], "part": ["--exclude", "x"], "small": ["--include", "shared"]}[verb]
                revision = commits[name, word] if branch == "id" else branch
                site("model", "import", f"hf://t/{name}@{revision}", "--upstream", hub.url, *options)

    act(old, 0)
    lose(old, new, lambda site: act(site, 1), lambda site: act(site, 2))
    output = old("site", "orphans", "replay", "--if-unchanged", "--json", status=3).output
    undecided = {label.split("@")[0] for label in json.loads(output.splitlines()[0])["modelsUndecided"]}
    door = node_door(new)
    for name, (_, main, is_undecided) in CASES.items():
        answers = [door.get(f"/t/{name}/resolve/main/{path}", status=200 if main else 404) for path in ("w", "shared")]
        same((main and answers[0].body.decode(), f"t/{name}" in undecided), (main, is_undecided), f"{name} has")


def test_a_later_fetch_of_the_old_primary_takes_no_branch_back(world):
    hub, (old, new) = FakeHub(world), pair(world)
    commits = {word: hub.commit("t/m", {"w": word.encode()}) for word in "ABC"}

    def fetch(site, words):
        for word in words:
            hub.branches["t/m", "main"] = commits[word]
            imports(site, hub, name="t/m")

    fetch(old, "A")
    await_standby(old, new)
    old.kill_all()
    new("site", "promote", "--force", "--accept-loss", "unknown")
    fetch(new, "C")
    new.kill_all()
    old.start_all()
    fetch(old, "BC")
    new.start_all()
    await_site(old, "fenced", lambda status: status["role"] == "fenced")
    old("site", "rejoin")
    await_standby(new, old)
    old("site", "orphans", "replay", "--if-unchanged")
    expect_mains(new, m="C")
    same(new.pull(f"t/m@{commits['B']}"), {"w": b"B"}, "the other commit has")


def test_what_later_orphans_have_repeated_and_deleted_does_not_become_main(world):
    hub, (old, new) = FakeHub(world), pair(world)
    hub.commit("t/pr", {"w": b"main"})
    proposed = hub.commit("t/pr", {"w": b"stranger", "x": b"1"}, branch="refs/pr/7")
    spelled = hub.commit("t/case", {"w": b"deleted"})

    def first(site, *options, spelling="t/case"):
        imports(site, hub, *options, name="t/pr@refs/pr/7")
        imports(site, hub, name=spelling)
        acts(upload="commit", tagged="commit")(site)

    def second(site):
        first(site, "--include", "x", spelling="t/CASE")
        acts(pr=f"delete {proposed}", CASE=f"delete {spelled}", upload="delete latest",
             tagged="tag best, delete latest")(site)

    acts(upload="push v1", tagged="push v1")(old)
    lose(old, new, first, acts())
    new("site", "switchover")
    lose(old, new, second, acts())
    old("site", "orphans", "replay", "--if-unchanged", "--save-skipped", world.path("saved"), status=3)
    expect_mains(new, pr=404, case=404, upload="v1", tagged="v1")


def test_a_push_in_another_letter_case_hides_only_a_model_that_the_primary_has_left_alone(world):
    hub = FakeHub(world)
    sha = hub.commit("t/pinned", {"w": b"fetched"})

    def shared(site):
        imports(site, hub, name="t/pinned")
        acts(IDLE="push v1")(site)

    new = lose_and_replay(world, shared, acts(PINNED="push v1", idle="push v2"), acts(pinned=f"main {sha}"), 3,
                          '"modelsUndecided":[]', ["--json"])
    expect_mains(new, pinned="fetched", idle="v2")
