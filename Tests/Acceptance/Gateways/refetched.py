"""A commit that was deleted and fetched again comes back from a recovery without its deleted copies."""

import struct

import pytest

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.homes import QUICK, Home, stored
from harness.libraries import INTERPOSER, compiled
from harness.sites import Site

from .names import NAME, gateway, imports, load, model
from .replayed_names import lose_and_replay


def replay(world, fetch): return lose_and_replay(world, lambda site: None, fetch, lambda site: None)


def bucket_import(world, fetch):
    site, fresh = world.site(settings=QUICK), world.site(settings=QUICK)
    home = Home(site)
    fetch(site)
    stored(site)
    site("bucket", "check")
    site.kill_all()
    fresh("bucket", "import", home.url, "--key", home.key)
    return fresh


def extract(world, fetch):
    site, fresh, place = world.site(), world.site(settings=QUICK), world.folder()
    fetch(site)
    site.adopt(place)
    site.back_up()
    fresh("backup", "extract", "--model", NAME, *place.options)
    return fresh


@pytest.mark.parametrize(("recover", "deletions"), [(replay, 1), (bucket_import, 2), (extract, 1)])
def test_a_recovered_commit_loads_and_follows_a_rollback_of_the_upstream(world, recover, deletions):
    hub, files = FakeHub(world), model("first")
    first = hub.commit(NAME, files)

    def fetch(site):
        for _ in range(deletions):
            imports(site, hub, NAME)
            site("model", "delete", f"{NAME}@latest")
        imports(site, hub, NAME)

    site = recover(world, fetch)
    door = node_door(site)
    gateway(site, hub).get(f"/api/models/{NAME}")
    same([load(door, NAME), load(door, NAME, first)], [files, files], "the recovered commit has")
    site("model", "delete", f"{NAME}@latest")
    site("model", "undelete", f"{NAME}@{first}")
    same(site.pull(NAME), files, "the undeleted commit has")
    for _ in range(2):
        hub.commit(NAME, later := model("later"))
        imports(site, hub, NAME)
        same(load(door, NAME), later, "the next commit has")
        hub.branches[NAME, "main"] = first
        imports(site, hub, NAME)
        same([load(door, NAME), site.pull(NAME)], [files, files], "after the rollback, main and latest have")
    site("model", "retire", f"{NAME}@{first}")
    same(site.pull(NAME), later, "after the retirement, latest has")


def test_an_import_from_a_bucket_brings_back_no_commit_that_only_this_cluster_has_deleted(world):
    """The deletion of t/kept is in the backup, and the owner has fetched that commit again."""
    hub, site, place = FakeHub(world), world.site(settings=QUICK), world.folder()
    home, commits = Home(site), {}

    def fetch_and_delete(site, name, revision="main"):
        imports(site, hub, f"{name}@{revision}")
        site("model", "delete", f"{name}@{commits[name]}")

    for name in ("t/kept", "t/gone"):
        hub.commit(name, {"w": b"A"})
        imports(site, hub, name)
        commits[name] = hub.commit(name, {"w": b"B"})
    fetch_and_delete(site, "t/kept")
    site.adopt(place)
    site.back_up()
    fetch_and_delete(site, "t/gone")
    for name in commits:
        imports(site, hub, name)
    stored(site)
    site("bucket", "check")
    site.kill_all()
    heir = Site.restore(world, place)
    fetch_and_delete(heir, "t/gone", commits["t/gone"])
    heir("bucket", "import", home.url, "t/gone", "--key", home.key, status=1, says="has deleted its commit")
    heir("bucket", "import", home.url, "t/kept", "--key", home.key, says="had fetched t/kept too")
    same([heir.pull(name)["w"] for name in commits], [b"B", b"A"], "the latest versions have")
    node_door(heir).get(f"/t/gone/resolve/{commits['t/gone']}/w", status=404)


def test_an_import_from_a_bucket_brings_no_part_of_an_erased_commit(world):
    """The cluster had one commit in another letter case, and the other without its listing."""
    hub, site, other, place = FakeHub(world), world.site(settings=QUICK), world.site(settings=QUICK), world.folder()
    home = Home(site)
    for name in ("t/case", "t/extract"):
        hub.commit(name, model(name))
    imports(other, hub, "t/CASE")
    for name in ("t/case", "t/extract"):
        imports(site, hub, name)
    site.adopt(place)
    site.back_up()
    stored(site)
    site("bucket", "check")
    other("backup", "extract", "--model", "t/extract", *place.options)
    for name in ("t/CASE", "t/extract"):
        other("model", "delete", name, "--all", "--now")
    other("bucket", "import", home.url, "--key", home.key, "--json", status=1, says='"imported":[]')
    for name in ("t/case", "t/extract"):
        gateway(other, hub).get(f"/api/models/{name}/revision/{hub.branches[name, 'main']}")
    other("bucket", "import", home.url, "--key", home.key, "--json", status=1, says='"imported":[]')
    for name in ("t/case", "t/extract"):
        node_door(other).get(f"/{name}/resolve/main/weights.bin", status=404)


def test_retiring_a_commit_succeeds_only_if_its_id_cannot_bring_it_back(world):
    hub, site = FakeHub(world), world.site()
    for name, verbs, status in (("t/deleted", ["delete"], "failure"), ("t/retired", ["retire", "delete"], 0)):
        for content in (b"A", b"B"):
            last = hub.commit(name, {"w": content, "x": content * 2})
            imports(site, hub, name)
        for verb in verbs:
            site("model", verb, f"{name}@{last}")
        imports(site, hub, name, "--exclude", "x")
        site("model", "retire", f"{name}@{last}", status=3, says="only partly fetched")
        imports(site, hub, name)
        site("model", "retire", f"{name}@{last}", status=status)
        same(site.pull(name)["w"], b"B" if status else b"A", f"the latest version of {name} has")


def test_a_commit_that_the_owner_of_a_bucket_has_extracted_stays_erased(world):
    """The bucket has no record of its listing, although the owner has deleted nothing."""
    hub, other = FakeHub(world), world.site(settings=QUICK)
    hub.commit(NAME, model("erased"))
    imports(other, hub, NAME, "--include", "config.json")
    other("model", "delete", NAME, "--all", "--now")
    home = Home(owner := extract(world, lambda site: imports(site, hub, NAME)))
    stored(owner)
    owner("bucket", "check")
    other("bucket", "import", home.url, "--key", home.key, status=1, says="has deleted its commit")
    same(other.versions(), {}, "the versions are")


def undo_of(site, version):
    """Deletes it, and returns what the command says to undelete."""
    said = site("model", "delete", version, *["--all"] * ("@" not in version)).output.decode()
    return said.split("holdfast model undelete ")[1].split()[0]


def test_an_undelete_undoes_one_deletion_of_a_commit_and_names_the_others(world):
    hub, site = FakeHub(world), world.site()
    for content in (b"A", b"B"):
        last = hub.commit(NAME, {"w": content, "x": content * 2})
        imports(site, hub, NAME)
    pinned = f"{NAME}@{last}"
    site("model", "delete", pinned)
    imports(site, hub, pinned, "--exclude", "x")
    undo = undo_of(site, pinned)
    same(site.json("model", "undelete", undo)["stillDeleted"], [last], "the deletions that are left are")
    same(node_door(site).get(f"/{NAME}/resolve/{last}/w").body, b"B", "the undeleted part has")
    same(site.pull(NAME)["w"], b"A", "after the undo of the later deletion, latest has")

    site("model", "delete", pinned, "--now")
    imports(site, hub, NAME)
    site("model", "delete", f"{NAME}@latest")
    imports(site, hub, pinned)
    site("model", "undelete", pinned)
    same(site.pull(NAME)["w"], b"B", "after an undelete beside a copy that was fetched by its ID, latest has")


def test_erasing_a_commit_leaves_a_shared_file_to_one_that_was_deleted_whole_and_fetched_in_part(world):
    hub, site = FakeHub(world), world.site()
    for name, is_deleted_again in (("t/live", False), ("t/undone", True)):
        kept = hub.commit(name, {"shared": b"S", "x": b"B"})
        imports(site, hub, name)
        site("model", "delete", f"{name}@{kept}")
        erased = hub.commit(name, {"shared": b"S", "x": b"C"})
        imports(site, hub, name)
        imports(site, hub, f"{name}@{kept}", "--exclude", "x")
        undo = undo_of(site, f"{name}@{kept}") if is_deleted_again else None
        site("model", "delete", f"{name}@{erased}", "--now", says="Single files")
        if undo:
            site("model", "undelete", undo)
        same(node_door(site).get(f"/{name}/resolve/{kept}/shared").body, b"S", f"the shared file of {name} has")
        node_door(site).get(f"/{name}/resolve/{kept}/x", status=503)


def test_an_undo_leaves_an_extracted_commit_deleted(world):
    """That commit has no listing, so a later deletion of one could pass for its last step."""
    hub = FakeHub(world)
    pinned = f"{NAME}@{hub.commit(NAME, model('withdrawn'))}"
    site = extract(world, lambda site: imports(site, hub, NAME))
    site("model", "delete", pinned)
    imports(site, hub, pinned, "--include", "config.json")
    site("model", "undelete", undo_of(site, pinned), says="stays deleted")
    same(site.versions(), {}, "the whole versions are")


def test_a_shared_file_is_erased_with_the_last_commit_that_had_it(world):
    hub, site, commits = FakeHub(world), world.site(), []
    for content in (b"A", b"B"):
        commits.append(hub.commit(NAME, {"shared": b"S", "x": content}))
        imports(site, hub, NAME, "--exclude", "x")
    for commit, *options in ((commits[0], "--now"), (commits[1],), (commits[1], "--now")):
        site("model", "delete", f"{NAME}@{commit}", *options)
    site("model", "undelete", NAME, status=3, says="can be undeleted")


def test_an_undo_brings_back_pushed_versions_whose_names_begin_like_a_commit(world):
    site = world.site()
    for suffix in ("", "-fp16"):
        site.publish(f"m@{'a' * 40}{suffix}")
    before = site.versions()
    site("model", "undelete", undo_of(site, "m"))
    same(site.versions(), before, "after the undo, the versions are")


def test_an_undeleted_branch_does_not_take_main_from_a_fetch_that_stays_deleted(world):
    hub, site, good = FakeHub(world), world.site(), model("good")
    hub.commit(NAME, good)
    bad = hub.commit(NAME, model("bad"), branch="dev")
    for branch in ("main", "dev"):
        imports(site, hub, f"{NAME}@{branch}")
    undo = undo_of(site, f"{NAME}@{bad}")
    hub.branches[NAME, "main"] = bad
    imports(site, hub, NAME)
    site("model", "delete", f"{NAME}@latest")
    site("model", "undelete", undo, says="stays deleted")
    same([site.pull(NAME), load(node_door(site), NAME)], [good, good], "latest and main have")


@pytest.mark.parametrize("recover", [bucket_import, replay])
def test_a_recovery_puts_no_commit_on_main_that_was_deleted_there_and_fetched_for_a_branch(world, recover):
    hub, files = FakeHub(world), model("withdrawn")
    hub.branches[NAME, "dev"] = commit = hub.commit(NAME, files)

    def fetch(site):
        imports(site, hub, NAME)
        site("model", "delete", f"{NAME}@{commit}")
        imports(site, hub, f"{NAME}@dev")

    door = node_door(recover(world, fetch))
    same(load(door, NAME, "dev"), files, "the branch has")
    door.get(f"/{NAME}/resolve/main/weights.bin", status=404)


def test_an_undo_restores_the_files_of_a_partial_commit_after_the_clock_went_back(world):
    hub, clock = FakeHub(world), world.work / "clock"
    clock.write_bytes(struct.pack("<qq", 30 * 10**9, 0))
    site = world.site(
        environment={"LD_PRELOAD": str(compiled(INTERPOSER, world.work)), "HOLDFAST_INTERPOSER": str(world.work)})
    commit = hub.commit(NAME, {"w": b"W", "x": b"never read"})
    imports(site, hub, NAME, "--exclude", "x")
    with open(clock, "r+b") as opened:
        opened.write(bytes(16))
    site("model", "undelete", undo_of(site, f"{NAME}@{commit}"))
    same(node_door(site).get(f"/{NAME}/resolve/main/w").body, b"W", "the undeleted file has")


def test_a_second_recovery_takes_no_branch_from_a_deleted_fetch(world):
    hub, fresh, good = FakeHub(world), world.site(settings=QUICK), model("good")
    hub.commit(NAME, good)
    bad = hub.commit(NAME, model("bad"), branch="dev")
    first, site, place = world.site(), world.site(settings=QUICK), world.folder()
    imports(first, hub, f"{NAME}@dev")
    first.adopt(place)
    first.back_up()
    imports(site, hub, NAME)
    site("backup", "extract", "--model", f"{NAME}@{bad}", *place.options)
    undo = undo_of(site, f"{NAME}@{bad}")
    hub.branches[NAME, "main"] = bad
    imports(site, hub, NAME, "--include", "config.json")
    site("model", "delete", f"{NAME}@{bad}")
    site("model", "undelete", undo)
    home = Home(site)
    stored(site)
    site("bucket", "check")
    fresh("bucket", "import", home.url, f"{NAME}@{bad}", "--key", home.key)
    node_door(fresh).get(f"/{NAME}/resolve/main/weights.bin", status=404)


@pytest.mark.parametrize("way", ["extract", "import"])
def test_a_second_recovery_keeps_a_rollback_of_the_upstream(world, way):
    hub, fresh, good = FakeHub(world), world.site(settings=QUICK), model("good")
    commits = [hub.commit(NAME, good), hub.commit(NAME, model("bad"))]
    site = extract(world, lambda first: imports(first, hub, NAME))
    hub.branches[NAME, "main"] = commits[0]
    imports(site, hub, NAME)
    names = [f"{NAME}@{commit}" for commit in commits]
    if way == "extract":
        place = world.folder()
        site.adopt(place)
        site.back_up()
        for name in names:
            fresh("backup", "extract", "--model", name, *place.options)
    else:
        home = Home(site)
        stored(site)
        site("bucket", "check")
        fresh("bucket", "import", home.url, *names, "--key", home.key)
    same(fresh.pull(NAME), good, "the latest version has")
