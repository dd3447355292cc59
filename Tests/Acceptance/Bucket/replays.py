"""Old versions that come back take nothing away."""

import json
import os

from harness.checks import expect, same
from harness.folders import files_in
from harness.homes import QUICK, cached, drop_cache
from harness.pairs import await_standby, follow
from harness.waits import eventually

from .doubles import attached, names_only, new_repository, owner_of, restored
from .orphans import fail_over, parted


def push(site, name, *options, files=("w.bin",)):
    directory = site.path("model")
    for file in files:
        (directory / file).parent.mkdir(parents=True, exist_ok=True)
        (directory / file).write_bytes(os.urandom(5000))
    done = site("model", "push", name, directory, *options, "--json")
    return f"{name}@" + json.loads(done.output.splitlines()[-1])["version"]


def replay(old, *options): return old.json("site", "orphans", "replay", "--if-unchanged", *options)


def rescued(old):
    directory = old.path("rescued")
    replay(old, "--save-skipped", directory)
    return [files_in(each) for each in directory.iterdir()]


def keeps_the_newest(site, newest):
    for _ in range(3):
        newest.append(push(site, "m", "--keep", 3, "--now"))
        expect(set(newest[-3:]) <= set(site.versions()), f"of {newest}, only {list(site.versions())} are left")
    same([each for each in site.versions() if each != "base@1"], newest[-3:], "in the end, the versions are")


def test_keep_spares_the_newest_after_an_import(world):
    """Only their times show that the imported versions are old."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    place, state = names_only(site), site.state
    for version in ("m@0-a", "m@0-b"):
        home.store(site, version)
    site.nodes[0].kill()
    new = attached(restored(world, place, state, settings=QUICK), home)
    new("bucket", "take-over")
    newest = [push(new, "m"), push(new, "m")]
    new("bucket", "import", home.url, "m@0-a", "m@0-b", "--key", home.key)
    keeps_the_newest(new, newest)


def test_keep_spares_the_newest_after_a_replay(world):
    """The replayed versions have higher numbers, and arrive last."""
    old, new, _ = parted(world)
    for number in (8, 9, 10, 11):
        old.publish(f"m@{number}")
    fail_over(old, new)
    newest = [push(new, "m"), push(new, "m")]
    replay(old)
    keeps_the_newest(new, newest)


def test_a_replay_keeps_every_file(world):
    """A push leaves some names out, unless it is told otherwise."""
    old, new, _ = parted(world)
    version = push(old, "m", "--include", "*", "--include", ".dvc", files=("w.bin", "data/.dvc/config"))
    before = old.pull(version)
    fail_over(old, new)
    old("site", "orphans", "export", old.path("orphans"), says="names 1 model version, but has no weights")
    replay(old)
    same(new.pull(version), before, "the files are")


def test_an_orphaned_undelete_keeps_its_chunks_until_it_is_dropped(world):
    """The new primary frees the version."""
    old, new = world.site(settings={"sweepMilliseconds": 500}), world.site()
    follow(new, old)
    content = old.publish("m@1")
    old.publish("large@1", size=1_000_000)
    old("model", "delete", "m@1")
    await_standby(old, new)
    new.token = old.token
    new.nodes[0].kill()
    old("model", "undelete", "m@1")
    fail_over(old, new)
    for version in ("m@1", "large@1"):
        new("model", "delete", version, "--now")
    eventually("the old site had swept", lambda: cached(old.nodes[0]) < 1_000_000)
    same(rescued(old), [content], "the saved files are")
    old("site", "orphans", "drop", "--through", 10**15, "--yes")
    eventually("the chunks were gone", lambda: cached(old.nodes[0]) == 0)


def test_a_snapshot_tells_of_an_orphan_that_it_lacks(world):
    """The operator is about to erase this site."""
    old, new, home = parted(world)
    objects = home.store(old, "o@1")
    fail_over(old, new)
    drop_cache(old, old.nodes[0])
    home.liar.change(dict.fromkeys(objects))
    file = old.path("saved")
    old("snapshot", "save", file, "--stale", status=1, says="lacks parts of an orphan")
    same(list(file.parent.glob(file.name + "*")), [], "the files are")
    saved = old.json("snapshot", "save", file, "--stale", "--allow-incomplete")
    same(saved["lackingModels"], ["an orphan"], "the file lacks")
    old("snapshot", "inspect", file, status=1, says="is incomplete")
    old("snapshot", "restore", file, "--data", old.path("restored"), "--listen", "127.0.0.1:1", says="an orphan")


def test_a_backup_and_its_restore_tell_of_an_orphan_that_they_lack(world):
    """The site with the orphan is the primary again."""
    old, new, home = parted(world)
    objects = home.store(old, "o@1")
    fail_over(old, new)
    await_standby(new, old)
    new("site", "switchover")
    place = new_repository(old, "main")
    restore = ("backup", "restore", "--listen", "127.0.0.1:1", *place.options, "--data")
    expect("lacksOrphan" not in old.json("backup", "run"), "a whole backup lacks an orphan")
    expect("lacksOrphan" not in old.json(*restore, old.path("whole")), "a whole restore lacks an orphan")
    without = names_only(old, "names")
    old("backup", "restore", "--listen", "127.0.0.1:1", *without.options, "--data", old.path("moved"),
        "--bucket", home.liar.url("new"), status="failure", says="an orphan")
    drop_cache(old, old.nodes[0])
    home.liar.change(dict.fromkeys(objects))
    place = new_repository(old, "second")
    old("backup", "run", "--repository", "second", says="lacks the weights of an orphan")
    old("backup", "list", "--repository", "second", says="lacks the weights of an orphan")
    old("backup", "restore", "--listen", "127.0.0.1:1", *place.options, "--data", old.path("lacking"),
        says="lacks the weights of an orphan")
