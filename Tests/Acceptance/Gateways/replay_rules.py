"""Random changes at two sites that have parted, against the rules of a replay.

1. A lost change is repeated, or the replay names it. If the primary has left the model alone, the replay then fails.
2. `main` and `latest` end where one of the sites had them.
3. What the primary has changed stays.
4. Files that both sites have kept stay.
5. A second replay changes nothing.
"""

import collections
import json
import re

from harness.checks import expect, in_full, same
from harness.doors import node_door
from harness.hub_commits import commit, inline
from harness.small_models import folder

from .replayed_names import lose, pair

VERBS = {"push": 6, "commit": 3, "tag": 2, "untag": 1, "alias": 3, "unalias": 1, "copy": 1, "delete": 4, "undelete": 2,
         "retire": 1, "move": 0.5}


def step(world, site, name, verb):
    """Returns what was done, or None if the site has refused it."""
    dice, door = world.random, node_door(site)
    version, other = (f"v{dice.randrange(1, 5)}" for _ in range(2))
    alias, tag, data = dice.choice(["main", "main", "prod"]), dice.choice(["a", "a", other]), dice.randbytes(8)
    old = dice.choice([version, version, "latest"])
    requests = {"tag": ("POST", f"/api/models/{name}/tag/{old}", {"tag": tag}),
                "untag": ("DELETE", f"/api/models/{name}/tag/{tag}"),
                "move": ("POST", "/api/repos/move", {"fromRepo": name, "toRepo": f"{name}-n"})}
    if verb == "commit":
        return (verb, alias) if commit(door, name, inline("w", data), branch=alias, status=None).status == 200 else None
    if verb in requests:
        return requests[verb] if door.request(*requests[verb], status=None).status == 200 else None
    words = {"alias": ("alias", "set", name, alias, old), "unalias": ("alias", "delete", name, alias),
             "copy": (verb, f"{name}@{old}", f"{name}@{other}"),
             "delete": (verb, f"{name}@{old}", "--force")}.get(verb, (verb, f"{name}@{version}"))
    files = [folder(world, {"w": data})] if verb == "push" else []
    return words if site("model", *words, *files, status=None).status == 0 else None


def family(label): return label.split("@")[0].split("-")[0]


class Picture:
    """What a site serves."""

    def __init__(self, site):
        self.items, self.heads, door = {}, {}, node_door(site)
        models = site.json("model", "list")["models"]
        for each in models:
            self.items[f"{each['name']}@{each['version']}"] = (each["root"], each["retired"])
            self.items |= {f"{each['name']}@{alias}": (each["version"], each["root"]) for alias in each["aliases"]}
        self.roots = {each["root"] for each in models}
        for name in {each["name"] for each in models}:
            for word in ("main", "latest"):
                if (answer := door.get(f"/{name}/resolve/{word}/w", status=None)).status == 200:
                    self.heads[f"{name}@{word}"] = answer.body

    def changed(self, other):
        return {label for label in self.items | other.items if self.items.get(label) != other.items.get(label)}


def test_a_replay_keeps_its_rules_whatever_the_sites_have_done(world):
    """The primary leaves every second model alone. A failure prints the model's steps."""
    names = [f"t/m{number}" for number in range(60 if in_full("48 of 60 random models") else 12)]
    stories, pictures = collections.defaultdict(list), []

    def act(site, chosen, first, steps_max):
        for name in chosen:
            stories[name].append(story := [])
            for verb in first + world.random.choices([*VERBS], [*VERBS.values()], k=world.random.randint(1, steps_max)):
                moves = sum("/api/repos/move" in each for part in (stories[name][:-1][:1] + [story]) for each in part)
                story += filter(None, [step(world, site, name + "-n" * moves, verb)])
        pictures.append(Picture(site))

    def replay():
        done = old("site", "orphans", "replay", "--if-unchanged", "--json", "--save-skipped", saved, status=None)
        document = json.loads(done.output.splitlines()[0])
        same((done.status, document["modelsLacking"]), (3 if document["modelsUndecided"] else 0, []), "it ended with")
        return done.text, set(map(family, document["modelsUndecided"])), Picture(new)

    def check(holds, label, what):
        lines = [line for line in re.split("(?=Skipped)", said) if re.match(rf"[a-zS ]*{family(label)}\b", line)]
        expect(holds, f"{label} {what}: {stories[family(label)]} {lines}")

    (old, new), saved = pair(world), world.path("saved")
    act(old, names, ["push", "push"], 4)
    lose(old, new, lambda site: act(site, names, [], 9), lambda site: act(site, names[::2], [], 4))
    (shared, lost, primary), (said, undecided, after) = pictures, replay()
    expect(primary.changed(after), "the replay has done nothing")
    for label in shared.changed(lost) & lost.changed(after):
        check(f"{label}." in said, label, "is left out in silence")
        check(family(label) in undecided or family(label) in names[::2], label, "is left out without a failure")
    for label in primary.heads | after.heads:
        check(after.heads.get(label) in (primary.heads.get(label), lost.heads.get(label)), label, "is nobody's choice")
    for label in shared.changed(primary) & primary.changed(after):
        # One site has retired the version, and the other one has deleted or undeleted it.
        is_retired = any(each.items.get(label, ())[1:] == (True,) for each in (primary, after))
        check(is_retired, label, "has lost the primary's change")
    same(primary.roots & lost.roots - after.roots, set(), "the lost files are")
    for label in after.changed(replay()[2]):
        check(False, label, "was changed by a second replay")
