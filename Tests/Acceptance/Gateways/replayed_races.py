"""The primary takes writes while a replay copies a version."""

import json

from harness.checks import same
from harness.fake_hub import FakeHub
from harness.homes import QUICK, Home, drop_cache, stored
from harness.pairs import follow

from .replayed_choices import acts, expect_mains
from .replayed_names import lose
from .slow_upstream import imports

# The steps at both sites, the lost version, and the primary's step during its copy.
CASES = {
    "back": ("push v1, push v5", "v2", "delete v5"),
    "word": ("push v1", "main", "commit"),
    "unpin": ("push v1, main v1", "v2", "main"),
    "guarded": ("push v1", "v2", "commit"),
    "busy": ("push v1, push v5", "v2", "push v6, delete v1"),
}


def test_a_write_during_a_copy_stays_main_or_makes_the_model_undecided(world):
    """The lost versions are only in the bucket, so its first read shows that a copy has begun."""
    old, new = world.site(settings=QUICK), world.site()
    home, objects = Home(old), {}
    acts(**{name: case[0] for name, case in CASES.items()})(old)
    stored(old)
    follow(new, old)
    new.token = old.token

    def lost(site):
        for name, (_, version, _) in CASES.items():
            objects[name] = home.store(site, f"t/{name}@{version}")

    lose(old, new, lost, acts())
    drop_cache(old, old.nodes[0])

    def write(request):
        for name in CASES:
            if request.method == "GET" and request.name in objects.get(name, ()) and objects.pop(name, None):
                acts(**{name: CASES[name][2]})(new)

    home.liar.hook = write
    document = json.loads(old("site", "orphans", "replay", "--if-unchanged", "--json", status=3).output.splitlines()[0])
    same((objects, document["modelsUndecided"], document["modelsLacking"]),
         ({}, ["t/back", "t/unpin", "t/word"], ["t/guarded@v2"]), "the unread, undecided and lacking models are")
    expect_mains(new, guarded="commit", busy="v6")


def test_a_fetch_during_the_copy_of_a_listing_makes_its_branch_undecided(world):
    hub, old, new = FakeHub(world), world.site(settings=QUICK), world.site()
    home, waiting = Home(old), [new]
    follow(new, old)
    new.token = old.token

    def fetch(site):
        hub.commit("t/m", {"w": b"new" if site is new else b"old"})
        imports(site, hub, name="t/m")

    lose(old, new, lambda site: (fetch(site), stored(site)), acts())
    drop_cache(old, old.nodes[0])
    objects = set(home.largest(100))

    def write(request):
        if request.method == "GET" and request.name in objects and waiting:
            fetch(waiting.pop())

    home.liar.hook = write
    old("site", "orphans", "replay", "--if-unchanged", "--json", status=3, says='"modelsUndecided":["t/m@main"]')
    imports(new, hub, name="t/m")
    old("site", "orphans", "replay", "--if-unchanged")
    expect_mains(new, m="new")
