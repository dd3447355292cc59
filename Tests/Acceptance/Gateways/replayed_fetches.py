"""A replay of fetched commits leaves each model loadable, at the commit that was fetched last."""

import json

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub

from .replayed_names import lose, pair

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
}


def test_a_replay_follows_the_later_fetch_and_undoes_no_deletion_of_a_commit(world):
    """All commits of all models share one file."""
    hub, commits, (old, new) = FakeHub(world), {}, pair(world)

    def act(site, part):
        for name, (steps, _, _) in CASES.items():
            for verb, word, *rest in filter(None, map(str.split, steps.split("|")[part].split(","))):
                if verb == "delete":
                    site("model", "delete", f"t/{name}@{commits[name, word]}")
                    continue
                branch, files = (*rest, "main")[0], {"w": word.encode(), "shared": b"1", "x": (name + word).encode()}
                if (name, word) not in commits:
                    commits[name, word] = hub.commit(f"t/{name}", files, branch=branch)
                hub.branches[f"t/{name}", branch] = commits[name, word]
                options = ["--exclude", "x"] if verb == "part" else []
                site("model", "import", f"hf://t/{name}@{branch}", "--upstream", hub.url, *options)

    act(old, 0)
    lose(old, new, lambda site: act(site, 1), lambda site: act(site, 2))
    output = old("site", "orphans", "replay", "--if-unchanged", "--json", status=3).output
    undecided = {label.split("@")[0] for label in json.loads(output.splitlines()[0])["modelsUndecided"]}
    door = node_door(new)
    for name, (_, main, is_undecided) in CASES.items():
        answers = [door.get(f"/t/{name}/resolve/main/{path}", status=200 if main else 404) for path in ("w", "shared")]
        same((main and answers[0].body.decode(), f"t/{name}" in undecided), (main, is_undecided), f"{name} has")
