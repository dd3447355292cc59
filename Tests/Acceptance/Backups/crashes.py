"""A backup, a sweep and a restore are killed or stopped at every request that they send."""

import collections
import hashlib
import itertools
import shutil
import signal
import threading
import time

from harness.checks import Broken, expect, same
from harness.waits import until


class Scene:
    """A bucket with two backups. Only `old` needs the model 'gone' and the model 'kept'. The cluster has moved on."""

    def __init__(self, world):
        self.world, self.site, self.base = world, world.site(), world.bucket()
        site, self.hashes, self.states = self.site, {}, {}
        site.write("first")
        site.publish("gone@1", files=1)
        site.publish("kept@1", files=1)
        self.old = self.note(site.back_up(*self.base.options))
        site.delete("gone@1")
        self.note(site.back_up(*self.base.options, "--exclude", "*"))
        site.write("second")
        site.publish("new@1", files=1)
        self.note(site.back_up(*self.base.copy().options))

    def note(self, backup):
        self.hashes[backup["revision"]], self.states[backup["revision"]] = backup["hash"], self.site.state
        return backup

    def check(self, directory, result, backup):
        """The directory has the recorded hash, and every file of every model. Opening it would take much longer."""
        same(result["hash"], self.hashes[backup["revision"]], "the restored hash is")
        for version, files in ({} if backup["exclude"] else self.states[backup["revision"]].models).items():
            for data in files.values():
                name = hashlib.sha256(data).hexdigest()
                path = directory / "chunks" / name[:2] / name[2:]
                expect(path.exists() and path.read_bytes() == data, f"the restore of {backup['id']} lacks a part of {version}")
        shutil.rmtree(directory)

    def restores(self, place, backup):
        directory = self.world.path("restored")
        self.check(directory, self.world.json("backup", "restore", backup["id"], "--data", directory, *place.options), backup)

    def all_restore(self, place, known=()):
        catalog = self.world.catalog(place)
        same(catalog["unreadable"], [], "the unreadable backups are")
        for backup in catalog["backups"]:
            if f"backups/{backup['id']}" not in known:
                self.restores(place, backup)
        return [backup["id"] for backup in catalog["backups"]]


def interrupt(place, begin, step, act):
    """Begins a command, and lets `act(process, request)` answer its request number `step`. Returns the command and the
    request, which is None if the command needs fewer requests."""
    numbers, begun, reached, found = itertools.count(1), threading.Event(), threading.Event(), []

    def hook(request):
        if (request.name or request.prefix).startswith(place.prefix) and next(numbers) == step:
            begun.wait()
            found.append(request)
            return act(command.process, request, reached)
    place.liar.hook = hook
    command = begin()
    begun.set()
    until("the command came to that step", lambda: reached.wait(0.02) or (not found and command.process.poll() is not None), 90)
    place.liar.hook = None
    return command, found[0] if found else None


def kill_at_every_step(scene, begin, judge):
    """Kills before and after the server carries each request out. Calls `judge` after each kill that leaves something
    new: a kill at a read leaves what the kill before it left."""
    liar, judged, request = scene.base.liar, set(), None
    for step, is_carried_out in ((step, is_late) for step in itertools.count(1) for is_late in (True, False)):
        # A read changes nothing, and its answer never arrives. So the kill after it was also the kill before it.
        if not is_carried_out and request.method in ("GET", "LIST"):
            continue

        def kill(process, request, reached):
            if is_carried_out:
                with liar.lock:
                    liar.carry_out(request, None, {})
            process.kill()
            reached.set()
            return "hang-up"
        place, directory = scene.base.copy(), scene.world.path("directory")
        command, request = interrupt(place, lambda: begin(place, directory), step, kill)
        command.end(-signal.SIGKILL if request else 0)
        folders = collections.Counter(name.split("/")[0] for name in place.names())
        left = (frozenset(folders.items()), sum(path.is_file() for path in directory.rglob("*")))
        try:
            if left not in judged:
                judged.add(left)
                judge(place, directory)
        except Broken as broken:
            raise Broken(f"killed {'after' if is_carried_out else 'before'} {request}: {broken}") from None
        place.drop()
        if not request:
            return expect(step > 10 and len(judged) > 2, f"only {step} steps left {len(judged)} different states")


def stop_at_every_step(scene, meanwhile):
    """The request at which the backup stops reaches the server only after `meanwhile`."""
    for step in itertools.count(1):
        place, goes_on = scene.base.copy(), threading.Event()

        def stop(process, request, reached, goes_on=goes_on):
            process.send_signal(signal.SIGSTOP)
            reached.set()
            goes_on.wait(90)
        command, request = interrupt(place, lambda: scene.site.begin("backup", "run", "--json", *place.options), step, stop)
        try:
            meanwhile(place)
            goes_on.set()
            command.process.send_signal(signal.SIGCONT)
            scene.restores(place, command.end().json)
        except Broken as broken:
            raise Broken(f"after a stop at {request}: {broken}") from None
        place.drop()
        if not request:
            return expect(step > 10, f"the backup had only {step} steps")


def test_a_stopped_backup_outlives_a_sweep_that_takes_it_for_dead(world):
    """Story 3: SIGSTOP at every step, a newer backup, a whole sweep. The stopped backup goes on, and restores."""
    scene = Scene(world)

    def overtake(place):
        scene.site.back_up(*place.options, "--exclude", "*")
        world("backup", "forget", scene.old["id"], *place.options, "--yes")
    stop_at_every_step(scene, overtake)


def test_a_stopped_backup_outlives_a_sweep_of_what_it_uses(world):
    """Story 3: SIGSTOP at every step, and the backup whose objects it uses is forgotten and swept. It restores."""
    scene = Scene(world)
    stop_at_every_step(scene, lambda place: world("backup", "forget", scene.old["id"], *place.options, "--yes"))


def test_a_backup_may_be_killed_at_every_request(world):
    """Every listed backup restores, and the next run sends only what is missing."""
    scene = Scene(world)

    def judge(place, _):
        # The older backups have restored after an earlier kill, so it is enough that their objects are unchanged.
        same([name for name in scene.base.names() if name not in place.names() or place.read(name) != scene.base.read(name)],
             [], "the changed objects are")
        scene.all_restore(place, known=scene.base.names("backups/") if place.names() != scene.base.names() else [])
        scene.restores(place, place.sends_only_what_is_missing(lambda: scene.site.back_up(*place.options)))
    kill_at_every_step(scene, lambda place, _: scene.site.begin("backup", "run", *place.options), judge)


def test_a_sweep_may_be_killed_at_every_request(world):
    """Every listed backup restores, the next backup works, and the next sweep frees the space."""
    scene = Scene(world)
    [unneeded] = scene.base.holding(scene.states[scene.old["revision"]].models["gone@1"]["0.bin"])

    def judge(place, _):
        listed = scene.all_restore(place)
        expect(set(listed) - {scene.old["id"]}, "the other backup is gone")
        new = scene.site.back_up(*place.options)
        for each in listed:
            world("backup", "forget", each, *place.options)
        scene.restores(place, new)
        expect(unneeded not in place.names(), "the next sweep has left an object that nobody needs")
        same(place.names("deleting/") + place.names("needs/"), [f"needs/{new['id']}"], "the records and claims are")
    kill_at_every_step(
        scene, lambda place, _: world.begin("backup", "forget", scene.old["id"], "--yes", *place.options), judge)


def test_a_restore_may_be_killed_at_every_request(world):
    """The same command then finishes the restore, unless the directory is whole already."""
    scene = Scene(world)

    def begin(place, directory): return world.begin("backup", "restore", scene.old["id"], "--data", directory, *place.options)

    def judge(place, directory):
        if not (directory / "identity").exists():
            begin(place, directory).end()
        world.holds(scene.states[scene.old["revision"]], "--local", directory)
    kill_at_every_step(scene, begin, judge)


def test_a_restore_may_be_killed_at_any_moment_on_disk(world):
    """Kills at random moments, one after the other. No half directory passes for a store, and the restore goes on."""
    site, place = world.site(), world.folder()
    site.write("key")
    site.publish("model@1", files=12, size=200_000)
    site.back_up(*place.options)

    def begin(directory):
        command = world.begin("backup", "restore", "--data", directory, *place.options)
        while not directory.exists() and command.process.poll() is None:
            time.sleep(0.001)
        return command, time.monotonic()
    command, begun = begin(world.path("whole"))
    command.end()
    seconds = time.monotonic() - begun
    for _ in range(8):
        directory = world.path("restored")
        for _ in range(3):
            if not (directory / "identity").exists():
                command, _ = begin(directory)
                time.sleep(world.random.uniform(0, seconds))
                command.process.kill()
                expect(command.end(None).status <= 0, f"the restore did not go on: {command.text}")
        if not (directory / "identity").exists():
            world("key", "list", "--local", directory, status="failure")
            begin(directory)[0].end()
        expect((directory / "admin.token").exists(), "the restored directory has no administrator's token")
        world.holds(site.state, "--local", directory)
