"""Twelve ways in which backups of other systems have failed. Story 3 is in crashes.py."""

import concurrent.futures
import hashlib
import hmac
import itertools
import json
import re
import shutil
import threading

from harness.checks import expect, same
from harness.places import Folder, unpack
from harness.sites import Site, State
from harness.times import moment, now
from harness.waits import eventually, until


def lose_chunk(site, data):
    """Removes a chunk from all nodes."""
    site("cluster", "status", "--wait", "complete")
    name = hashlib.sha256(data).hexdigest()
    for node in site.nodes:
        (node.directory / "chunks" / name[:2] / name[2:]).unlink()


def test_a_warning_tells_the_age_of_the_newest_proven_backup(world):
    """Story 1: the target refuses the credentials. After 1.5 intervals the leader warns, and so does the next one."""
    site, place, is_refusing = world.site(3), world.bucket(), threading.Event()
    site.write("key")
    site.adopt(place, "--every", "3s", "--verify-every", "1h")
    eventually("a backup was proven", lambda: world.catalog(place)["provenMilliseconds"])

    def refuse(request):
        # From the beginning of a backup on, so that the cluster has seen the one before.
        if place.asks(request, "PUT", "needs/"):
            is_refusing.set()
        return "denied" if is_refusing.is_set() and place.prefix in request.name + request.prefix else None
    place.liar.hook = refuse
    expect(is_refusing.wait(60), "no further backup began")
    truth = world.catalog(place.copy())
    times = [truth["backups"][-1]["timeMilliseconds"], truth["provenMilliseconds"]["existence"]]
    for kills_leader in (False, True):
        if kills_leader:
            site.leader().kill()
        before, text = eventually("the leader warned", lambda: (lambda *both: both[1] and both)(now(), site.condition("backup-old")))
        ages = list(map(int, re.findall(r"is (\d+) seconds old", text)))
        # A status may be a few seconds old.
        expect(len(ages) == 2 and all(before - time - 3000 <= age * 1000 <= now() - time + 1000 for age, time in zip(ages, times)),
               f"'{text}', but the ages are {[now() - time for time in times]} ms")
    place.liar.hook = None
    eventually("the backups went on", lambda: len(place.names("backups/")) > len(truth["backups"]))


def test_a_lost_or_cut_upload_is_never_a_listed_backup(world):
    """Story 2: the server answers 200, and loses one upload and cuts another. Then it does so with every upload."""
    site, place = world.site(), world.bucket()
    site.publish("model@1", files=4)
    base, faults = place.copy(), iter(["lose", "cut"])
    place.liar.hook = lambda request: next(faults, None) if place.asks(request, "PUT", "objects/") else None
    site.back_up(*place.options)
    world.restores(place, site.state)
    for fault, folder in itertools.product(("lose", "cut"), ("objects/", "needs/", "backups/")):
        place = base.copy()
        place.liar.hook = lambda request: fault if place.asks(request, "PUT", folder) else None
        site("backup", "run", *place.options, status="failure")
        catalog = world.catalog(place)
        same(catalog["backups"] + catalog["unreadable"], [], f"after '{fault}' in {folder}, the backups are")


def test_a_backup_beside_pushes_compactions_and_elections_is_one_state(world):
    """Story 4: each backup has exactly the keys and the models of its revision, and the recorded hash."""
    site, place, writes, backups = world.site(3), world.folder(), [], []
    site.adopt(place)

    def disturb():
        for number in range(4):
            site.publish(f"model@{number + 1}", size=500_000)
            writes.append((site.write(f"key{number % 2}", str(number)), f"key{number % 2}", str(number)))
            site("key", "compact", writes[-1][0], "--yes")
            site("cluster", "transfer-leader", site.leader().number % 3 + 1)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        work = pool.submit(disturb)
        while not work.done():
            backups.append(site.back_up(*(place.options if len(backups) % 2 else [])))
        work.result()
    published = site.versions()
    for revision, backup in {backup["revision"]: backup for backup in backups}.items():
        state = State({key: value for at, key, value in writes if at <= revision},
                      {name: files for name, files in site.state.models.items() if published[name]["revision"] <= revision})
        same(world.restores(place, state, backup["id"])["hash"], backup["hash"], "the hash is")


def test_a_backup_is_whole_or_names_what_it_leaves_out(world):
    """Story 5: no node has one chunk. The backup is incomplete and names the model. With --exclude, the restore names it."""
    site, place = world.site(3), world.folder()
    site.publish("sound@1")
    lose_chunk(site, site.publish("broken@1")["0.bin"])
    site.adopt(place)
    for options in ([], place.options):
        site("backup", "run", *options, status=1, says="broken@1")
    same([each["lackingVersions"] for each in world.catalog(place)["backups"]], [["broken@1"]] * 2, "the backups lack")
    incomplete = world.listed(place)
    backup = site.back_up("--exclude", "broken")
    same(site.json("backup", "verify", "--level", "all")["incomplete"], incomplete, "a verification calls incomplete")
    site("backup", "verify", says=f"Backup {incomplete[0]} is incomplete")
    versions = site.json("backup", "show", backup["id"])["versions"]
    same({each["name"]: each["isLeftOut"] for each in versions}, {"broken": True, "sound": False}, "left out are")
    same(world.restores(place, site.state, lacking=["broken@1"])["excludedVersions"], ["broken@1"], "the restore misses")


def test_a_restored_cluster_tells_old_watches_why_they_end(world):
    """Story 6: a client watches from revision N+10, and the cluster is restored at N. The error names the reason."""
    site, place = world.site(), world.folder()
    site.write("key")
    revision = site.back_up(*place.options)["revision"]
    for _ in range(10):
        site.put("key", "later")
    copy = Site.restore(world, place)
    expect(copy.json("cluster", "status")["lineage"] != site.json("cluster", "status")["lineage"], "the lineage is the old one")
    watch = ["key", "watch", "key", "--from", revision + 10, "--count", 1]
    copy(*watch, status="failure", says="restored", HOLDFAST_TOKEN=site.token)
    command = copy.begin(*watch)
    until("the watch from a lost revision ended", lambda: command.process.poll() is not None)
    command.end("failure", says="restore")


def test_a_restored_copy_leaves_the_backups_of_the_original_alone(world):
    """Story 7: the copy writes nothing until somebody allows it. Even then, the original restores without its writes."""
    site, place = world.site(), world.folder()
    site.write("original")
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    [first] = world.listed(place)
    copy = Site.restore(world, place)
    copy.write("copy")
    copy("backup", "run", status=2, says="--key")
    eventually("the copy warned", lambda: copy.condition("backup-stopped"))
    site.write("later")
    site.archived(place)

    def writers(): return len({name.split(".")[0] for name in place.names("marks/")})
    same((world.listed(place), writers()), ([first], 1), "the backups and the number of those who write marks are")
    world.restores(place, site.state)
    copy("backup", "init", place.url, "--key", place.key)
    eventually("the copy used the repository", lambda: len(world.listed(place)) > 1 and writers() > 1)
    copy.write("copy again")
    site.write("last")
    wanted = now()
    eventually("both had archived", lambda: all(each["keysUntilMilliseconds"] > wanted for each in world.catalog(place)["ranges"]))
    world.restores(place, site.state, first, "--at", moment(wanted))
    world.refuses(place, says="Several clusters")


def test_the_url_and_the_printed_key_are_enough(world):
    """Story 8: all nodes and all logins are gone. The key is printed once, and no other key opens the repository."""
    site, directory = world.site(), world.path("repository")
    site.write("key")
    site.publish("model@1")
    [key] = re.findall(r"AGE-SECRET-KEY-\w+", site("backup", "init", f"file://{directory}", "--paused", says="away from").text)
    expect("AGE-SECRET" not in site("backup", "init", f"file://{directory}", "--paused").text, "a key was printed again")
    site.back_up()
    site.close()
    shutil.rmtree(site.work)
    shutil.rmtree(world.work / "config", ignore_errors=True)
    world.refuses(Folder(directory, None), says="--key")
    world.refuses(Folder(directory, world.seed.key), says="does not open")
    Site.restore(world, Folder(directory, world.key_file(key))).holds(site.state)


def test_a_gap_in_the_archive_is_named_until_a_backup_closes_it(world):
    """Story 9: the cluster forgets history while the target is away. No moment in the gap can be restored."""
    site, place = world.site(), world.bucket()
    site.write("key", "before")
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    before, [first] = site.state, world.listed(place)
    place.liar.hook = lambda request: "denied"
    eventually("the archive failed", lambda: site.condition("backup-failed"))
    lost, time = site.write("key", "lost"), now()
    site.write("key", "lost too")
    after = site.write("key", "after")
    site("key", "compact", after, status=2, says="not yet archived")
    site("key", "compact", after, "--yes")
    eventually("the gap was named", lambda: site.condition("archive-gap"))
    place.liar.hook = None
    eventually("the gap was closed", lambda: not site.condition("archive-gap"))
    catalog = world.catalog(place)
    same((len(catalog["backups"]), len(catalog["ranges"])), (2, 2), "the numbers of backups and ranges are")
    world.refuses(place, "--revision", lost, status=3, says="does not have that moment")
    world.refuses(place, "--at", moment(time), status=3, says="does not have that moment")
    world.restores(place, before, first)
    world.restores(place, site.state)


def test_a_sweep_leaves_what_a_restore_is_reading(world):
    """Story 10: a restore waits while its backup is forgotten and swept. It ends well, and the next sweep frees the space."""
    site, place, waits, goes_on = world.site(), world.bucket(), threading.Event(), threading.Event()
    data = site.publish("model@1")["0.bin"]
    state, old = site.state, site.back_up(*place.options)
    site.delete("model@1")
    other = site.back_up(*place.options)
    [chunk] = place.holding(data)

    def pause(request):
        if place.asks(request, "GET", "objects/") and not waits.is_set():
            waits.set()
            goes_on.wait(90)
    place.liar.hook, directory = pause, world.path("restored")
    restore = world.begin("backup", "restore", old["id"], "--data", directory, *place.options)
    expect(waits.wait(60), "the restore read no object")
    world("backup", "forget", old["id"], *place.options)
    goes_on.set()
    restore.end()
    world.holds(state, "--local", directory)
    world("backup", "forget", other["id"], *place.options, "--yes")
    expect(chunk not in place.names(), "the restore has kept its claim")


def redate(place, name, milliseconds):
    """Makes a manifest of a repository without a key look as if a wrong clock had written it."""
    body = json.dumps(json.loads(place.read(name)[:-66]) | {"time": milliseconds}).encode()
    place.write(name, body + b"\n" + hmac.digest(b"", name.encode() + b"\n" + body, "sha256").hex().encode() + b"\n")


def test_no_policy_and_no_clock_removes_the_newest_proven_backup(world):
    """Story 11: numbers that are 0, empty or huge, and times that are decades off. A policy first says what it removes."""
    site, place = world.site(), Folder(world.path("repository"), None)
    site.publish("model@1")
    site.adopt(place)
    old, proven, state = site.back_up()["id"], site.back_up()["id"], site.state
    site("backup", "verify", proven, "--level", "all")
    site.delete("model@1")
    site.back_up()
    site("backup", "forget", proven, status=2, says="stays")

    def policy(value): return [word for each in ("moments", "daily", "weekly", "monthly") for word in (f"--keep-{each}", value)]
    site("backup", "schedule", "set", "--verify-every", 0, "--drill-every", 0)
    site("backup", "schedule", "set", *policy(0), status="failure", says=old)
    site("backup", "schedule", "set", *policy(0), "--dry-run", says=old)
    site("backup", "schedule", "resume")
    site.back_up()
    expect(old in world.listed(place), "a policy that was not confirmed has removed a backup")
    odd = [policy(""), *([f"--keep-{each}={value}"] for each in ("moments", "daily") for value in (-1, 2**63 - 1, 2**64)),
           ["--keep-moments", "5000w"], ["--keep-moments", f"{2**63}w"], policy(0)]
    for options in odd:
        done = site("backup", "schedule", "set", *options, "--yes", status=None)
        expect(done.status >= 0, f"{options} ended the command: {done.text}")
        if done.status == 0:
            site.back_up()
        expect(proven in world.listed(place), f"{options} has removed the newest proven backup")
    same(len(world.listed(place)), 2, "with zeros, the number of backups is")
    for time in (1000, now() + 50 * 365 * 86_400_000):
        site.nodes[0].kill()
        redate(place, f"backups/{proven}", time)
        site.start(site.nodes[0])
        site.back_up()
        expect(proven in world.listed(place), f"the newest proven backup was removed when its time was {moment(time)}")
    world.restores(place, state, proven)


def test_the_target_sees_no_bytes_and_no_names(world):
    """Story 12: no object has a model's bytes, its name, a key or a chunk's hash. Without encryption, the search finds them."""
    site, data = world.site(), world.random.randbytes(24_000)  # Packing does not hide these.
    site.publish("telling-name@1", content={"telling-file": data})
    words = [data[:48], b"telling-name", b"telling-file", b"telling-key", b"telling-value", hashlib.sha256(data).hexdigest()[:32].encode()]
    places = {"secret": world.bucket(), "open": Folder(world.path("repository"), None)}
    for name, place in places.items():
        site.adopt(place, "--archive-every", "1s", name=name)
        site.archived(place)
    site.write("telling-key", "telling-value")
    for place in places.values():
        site.archived(place)
    site.close()
    for place in places.values():
        everything = b"".join(name.encode() + place.read(name) for name in place.all_names())
        if not place.key:
            everything += b"".join(unpack(place.read(name)) for name in place.names("objects/"))
        same([word for word in words if word in everything], [] if place.key else words, f"{place.url} shows")
