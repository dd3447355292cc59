"""A follower as it is deployed: on a slow link, as process 1, beside other users, and with Python in its directory."""

import itertools
import os
import pathlib
import shlex
import shutil
import signal
import subprocess

import pytest

from harness.checks import expect, same
from harness.libraries import INTERPOSER, compiled
from harness.pairs import follow
from harness.waits import eventually, until

from .follower_life import COMMAND, MODEL, PROD, has, is_gone, move, release, serves
from .following import PATIENCE, Follower, environment_of, python

READER = """
    import sys, holdfast
    for model in holdfast.connect().follow(sys.argv[1], sys.argv[2]):
        open(sys.argv[3], "a").write(model.version)
    """


def text_of(file):
    try:
        return file.read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def needs_namespaces():
    if subprocess.run(["unshare", "--mount", "--pid", "--fork", "true"], capture_output=True).returncode:
        pytest.skip("this user may not make namespaces")


def test_a_slow_follower_gets_versions_while_a_trainer_frees_them(world):
    """Its fetch stands still while six steps are pushed with --keep 2 --now. An explicit deletion ends the hold."""
    site, rules = world.site(), world.work / "rules"
    numbers = itertools.count(1)

    def step():
        folder = world.path("step")
        folder.mkdir()
        (folder / "weights").write_bytes(os.urandom(100_000))
        site("model", "push", f"{MODEL}@{next(numbers)}", folder, "--keep", 2, "--now")

    def versions(): return [each["version"] for each in site.json("model", "list", MODEL)["models"]]

    def fetching(version):
        return until(f"version {version} was fetched", lambda: list(follower.directory.glob(".holdfast/work/*/files")),
                     PATIENCE)

    def is_held():
        step()
        return len(versions()) == 4  # It also serves version 1.

    step()
    follower = Follower(site, MODEL, LD_PRELOAD=compiled(INTERPOSER, world.work), HOLDFAST_INTERPOSER=world.work)
    follower.serves("1")
    eventually("it had reported", lambda: any("root" in each for each in site.json("model", "serving")["followers"]))
    rules.write_text("write .holdfast/work/ stall\n")
    step()
    fetching("2")
    until("a version was held", is_held, PATIENCE)
    held = sorted(versions(), key=int)[1]
    expect(all(is_held() for _ in range(3)) and held in versions(), f"version {held} has gone: {versions()}")
    site("model", "delete", f"{MODEL}@{held}", "--now")
    newest = max(versions(), key=int)
    rules.write_text("")
    follower.serves(newest)
    expect(held not in [each.get("version") for each in follower.events if each["event"] == "switched"], follower.text)


def test_keep_spares_what_a_follower_serves_also_when_its_node_has_forgotten_it(world):
    """One follower is pinned. The cluster restarts just before the second push."""
    site = world.site()
    site.publish(f"{MODEL}@release-1.0")
    follower = Follower(site, f"{MODEL}@release-1.0")
    follower.serves("release-1.0")
    eventually("it had reported", lambda: site.json("model", "serving")["followers"])

    def push(version):
        site("model", "push", f"{MODEL}@{version}", __file__, "--keep", 1, "--now")
        return sorted(each["version"] for each in site.json("model", "list", MODEL)["models"])

    same(push("release-2.0"), ["release-1.0", "release-2.0"], "the versions are")
    site.nodes[0].kill()
    site.start(site.nodes[0])
    same(push("release-3.0"), ["release-1.0", "release-3.0"], "after the restart, the versions are")
    follower.stop()
    same(push("release-4.0"), ["release-4.0"], "without the follower, the versions are")


def test_clones_of_a_machine_are_followers_of_their_own(world):
    """Three copies of a directory run under one host name and path. All are killed and started again."""
    needs_namespaces()
    site, path = world.site(), world.path("followed")
    release(site, "1")
    site.publish(f"{MODEL}@2")
    site("model", "follow", PROD, path, "--once")
    copies = [shutil.copytree(path, world.path("clone"), symlinks=True) for _ in range(3)]

    def start(copy):
        script = 'mount --bind "$1" "$2" && exec "$3" model follow "$4" "$2"'
        return world.spawn(["unshare", "--mount", "sh", "-c", script, "sh", copy, path, world.program, PROD],
                           env=environment_of(site), stdout=subprocess.DEVNULL)

    def served():
        return sorted(each["version"] for each in site.json("model", "serving")["followers"] if "root" in each)

    clones = [start(copy) for copy in copies]
    eventually("all three had reported", lambda: served() == ["1", "1", "1"])
    site("model", "rollout", "start", MODEL, "prod", "2", "--at-once", 1, "--soak", "1h", "--no-wait")
    eventually("one had switched", lambda: served() == ["1", "1", "2"])
    same(site.json("model", "rollout", "status", MODEL, "prod")["admitted"], 1, "the first wave has")
    for clone in clones:
        clone.kill()
        clone.wait()
    site("model", "alias", "set", MODEL, "prod", "2")
    for copy in copies:
        start(copy)
    eventually("each counted once", lambda: served() == ["2", "2", "2"])


@pytest.mark.parametrize("wrapper", [
    "eval {}", "exec timeout 1h sh -c {}", "(timeout 1h sh -c {} &) 2>&1 | cat",
    "timeout 1h env -u HOLDFAST_COMMAND_RUN timeout 1h sh -c {}; exit $?"])
def test_a_rollback_ends_a_command_that_hangs(world, wrapper):
    """Meanwhile the report names the version in force. After a restart, the command runs on request.

    `timeout` makes a process group of its own.
    """
    site, work = world.site(), world.work
    release(site, "1")
    follower = Follower(site, PROD, None, "--exec", wrapper.format(shlex.quote(COMMAND)))
    serves(follower, site, "1")
    (work / "hang-2").touch()
    release(site, "2")
    until("the command hung", (work / "child").exists, PATIENCE)
    eventually("the report named version 2", lambda: [(each.get("version"), each["isBehind"]) for each in site.json(
        "model", "serving")["followers"]] == [("2", True)])
    site("model", "rollback", MODEL, "prod")
    until("the command ran for version 1", lambda: text_of(work / "calls").split() == ["1", "2", "1"], PATIENCE)
    until("the hanging command was gone", lambda: is_gone(int((work / "child").read_text())), PATIENCE)
    has(follower, site, "1")
    eventually("it was current", lambda: not site.json("model", "serving")["followers"][0]["isBehind"])
    follower.stop()
    Follower(site, PROD, follower.directory, "--exec", COMMAND, "--exec-at-start").serves("1")
    same(text_of(work / "calls").split(), ["1", "2", "1", "1"], "the calls are")


def test_python_gets_only_what_the_command_accepts_and_gives_the_directory_back(world):
    site, work, seen = world.site(), world.work, world.path("seen")
    release(site, "1")
    follower = Follower(site, PROD, None, "--exec", "sleep 0.3;" + COMMAND)
    serves(follower, site, "1")
    python(site, READER, PROD, follower.directory, seen)
    until("Python had version 1", lambda: text_of(seen) == "1", PATIENCE)
    (work / "fail-2").touch()
    release(site, "2")
    follower.wait("failed", version="2")
    follower.kill()
    lock = follower.directory / ".holdfast/lock"
    until("Python followed", lambda: lock.read_text().endswith("for Python\n"), PATIENCE)
    has(follower, site, "1")
    follower = Follower(site, PROD, follower.directory, "--exec", COMMAND)
    follower.wait("failed", version="2")
    release(site, "3")
    serves(follower, site, "3")
    until("Python had version 3", lambda: text_of(seen).endswith("3"), PATIENCE)
    same(text_of(seen), "13", "Python got")


def test_python_reads_behind_a_read_only_mount(world):
    """An init container has filled the directory, and the follower comes later."""
    needs_namespaces()
    site, directory, seen = world.site(), world.path("followed"), world.path("seen")
    release(site, "1")
    site("model", "follow", PROD, directory, "--once")
    mount = """
    import ctypes, subprocess, sys
    assert ctypes.CDLL(None).unshare(0x20000) == 0
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "--bind", "-o", "ro", sys.argv[2], sys.argv[2]], check=True)"""
    site("model", "follow", f"{MODEL}@prd", directory, "--once", status=3)
    python(site, mount + """
    from holdfast._follow import Directory
    place = Directory(sys.argv[1], sys.argv[2], "plain")
    assert place.current(place.state()) is None, "it would yield the version of another alias"
    """, f"{MODEL}@prd", directory).end()
    site("model", "follow", PROD, directory, "--once")
    python(site, mount + READER, PROD, directory, seen)
    until("Python had version 1", lambda: text_of(seen) == "1", PATIENCE)
    Follower(site, PROD, directory)
    release(site, "2")
    until("Python had version 2", lambda: text_of(seen) == "12", PATIENCE)


def test_process_one_leaves_no_zombies_and_ends_at_sigterm(world):
    needs_namespaces()
    site, calls = world.site(), world.work / "calls"
    release(site, "1")
    process = world.spawn(
        ["unshare", "--pid", "--kill-child", "--mount-proc", world.program, "model", "follow", PROD,
         world.path("followed"), "--check", "(true &); echo >>calls", "--check-every", "0.02"],
        env=environment_of(site), cwd=world.work, stdout=subprocess.DEVNULL)
    until("30 checks had run", lambda: len(text_of(calls)) >= 30, PATIENCE)

    def children(pid):
        return " ".join(map(text_of, pathlib.Path(f"/proc/{pid}/task").glob("*/children"))).split()

    follower, = children(process.pid)
    until("the orphans were reaped", lambda: len(children(follower)) < 10, PATIENCE)
    os.kill(int(follower), signal.SIGTERM)
    same(process.wait(PATIENCE), 0, "the status is")


def test_what_an_engine_has_left_holds_up_no_other_removal(world):
    """The follower may not remove a folder of another user in one version."""
    site = world.site()
    release(site, "0", content={"z": b"0"})
    limits = ["setpriv", "--bounding-set", "-dac_override,-fowner"] if os.getuid() == 0 else []
    directory = world.path("followed")
    world.spawn([*limits, world.program, "model", "follow", PROD, directory], env=environment_of(site),
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    until("version 0 was there", (directory / "current/z").exists, PATIENCE)
    cache = (directory / "current").resolve() / "__pycache__"
    cache.mkdir()
    (cache / "model.pyc").touch()
    cache.chmod(0o555)
    for version in "123456":
        release(site, version, content={"z": version.encode()})
        until("the version was there", lambda version=version: text_of(directory / "current/z") == version, PATIENCE)
    until("two versions were left", lambda: sum(names.count("z") for _, _, names in os.walk(directory)) == 2, PATIENCE)
    next(directory.glob(".holdfast/trash/*/__pycache__")).chmod(0o755)


def test_triton_finds_labels_and_warmup_beside_its_configuration(world):
    site, repository = world.site(), world.path("repository")
    content = {"config.pbtxt": b"c", "labels.txt": b"cat", "warmup/input": b"w", "model.onnx": b"m", "-odd/x": b"x"}
    release(site, "1", content=content)
    follower = Follower(site, PROD, repository, "--layout", "triton")
    follower.serves("1")
    home = repository / "model"
    same(sorted(os.listdir(home)), ["1", "_holdfast", "config.pbtxt", "labels.txt", "model.onnx", "warmup"], "it has")
    # Triton refuses a label file whose real path is outside the model's folder.
    expect((home / "labels.txt").resolve().is_relative_to(home.resolve()), "the labels lie outside")
    same((home / "warmup/input").read_bytes(), b"w", "the warm-up data is")
    release(site, "2", content={"config.pbtxt": b"d", "model.onnx": b"n"})
    follower.serves("2")
    expect(not os.path.lexists(home / "labels.txt"), "the old labels are left")
    move(site, "1")
    follower.serves("1")
    same((home / "labels.txt").read_bytes(), b"cat", "the labels are")


def test_forked_workers_follow_by_polling(world):
    """The recipe for gunicorn's --preload: the master has the first version, and each worker polls in its requests."""
    site = world.site()
    release(site, "1")
    site.publish(f"{MODEL}@2")
    python(site, """
        import os, sys, holdfast
        store = holdfast.connect()
        models = store.follow(sys.argv[1], sys.argv[2], check=lambda model: True)
        assert next(models).version == "1"
        workers = []
        for _ in range(2):
            if not (worker := os.fork()):
                model = models.poll(100)
                models.close()
                os._exit(model.version != "2")
            workers.append(worker)
        store.set_alias("team/model", "prod", 2)
        assert [os.waitpid(worker, 0)[1] for worker in workers] == [0, 0]
        """, PROD, world.path("followed")).end()


def test_a_late_fork_gets_the_version_in_force_from_its_first_poll(world):
    """gunicorn replaces a worker, which inherits the version of the preload. Only the master's check ever ends."""
    site = world.site()
    release(site, "1")
    release(site, "2")
    python(site, """
        import os, sys, time, holdfast
        store, master = holdfast.connect(), os.getpid()
        models = store.follow(sys.argv[1], sys.argv[2], check=lambda _: os.getpid() == master or time.sleep(3600))
        assert next(models).version == "2"
        store.rollback("team/model", "prod")
        keeper = models._keeper
        while not (keeper.current["version"] == "1" and keeper.checker.has_passed(keeper.current)):
            time.sleep(0.02)
        if not (worker := os.fork()):
            model = models.poll()
            os._exit(model is None or model.version != "1")
        assert os.waitpid(worker, 0)[1] == 0
        """, PROD, world.path("followed")).end()


def test_a_check_has_a_say_in_the_first_version_and_holds_up_no_rollback(world):
    """A second reader of the directory has no check. The checking process is frozen during the rollback."""
    site, directory, seen = world.site(), world.path("followed"), world.path("seen")
    release(site, "1")
    checking = python(site, """
        import signal, sys, holdfast
        models = holdfast.connect().follow(sys.argv[1], sys.argv[2], check=lambda model: model.version != "1")
        signal.pause()
        """, PROD, directory)
    until("the check had registered", lambda: list(directory.glob(".holdfast/checkers/[!.]*")), PATIENCE)
    Follower(site, PROD, directory).wait("failed", version="1", says="returned False")
    python(site, READER, PROD, directory, seen)
    for version in "23":
        release(site, version)
        until("the reader had the version", lambda version=version: text_of(seen).endswith(version), PATIENCE)
    checking.process.send_signal(signal.SIGSTOP)
    site("model", "rollback", MODEL, "prod")
    until("the reader had gone back", lambda: len(text_of(seen)) == 3, PATIENCE)
    same(text_of(seen), "232", "the reader got")


@pytest.mark.parametrize("case", ["to a newer version", "in a rollout", "while it is frozen", "and a move after it"])
def test_a_rollback_to_a_version_that_never_served_here_is_checked(world, case):
    """The check passes a version unless a file names it."""
    site, work = world.site(), world.work
    for version in "123":
        site.publish(f"{MODEL}@{version}")
    target, served = {"in a rollout": "12", "and a move after it": "13"}.get(case, "21")
    move(site, target)
    move(site, served)
    follower = Follower(site, PROD)
    follower.serves(served)
    (work / f"bad-{target}").touch()
    python(site, """
        import os, sys, holdfast
        def check(model): return not os.path.exists(f"{sys.argv[3]}/bad-{model.version}")
        for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=check):
            open(f"{sys.argv[3]}/seen", "a").write(model.version)
        """, PROD, follower.directory, work)
    until("the reader had a version", lambda: text_of(work / "seen"), PATIENCE)
    if case == "in a rollout":
        eventually("the follower had reported", lambda: [
            each["isBehind"] for each in site.json("model", "serving")["followers"]] == [False])
        site("model", "rollout", "start", MODEL, "prod", "3", "--soak", "1h", "--no-wait")
        follower.serves("3")
        site("model", "rollback", MODEL, "prod", says="Undid the rollout")
        follower.serves("2")
    elif case != "to a newer version":
        follower.process.send_signal(signal.SIGSTOP)
    site("model", "rollback", MODEL, "prod")
    if case == "and a move after it":
        (work / "bad-2").touch()
        move(site, "2")
    follower.process.send_signal(signal.SIGCONT)
    follower.wait("failed", version="2" if case == "and a move after it" else target, says="returned False")
    expect(target not in [event["version"] for event in follower.events if event["event"] == "switched"], follower.text)
    expect(target not in text_of(work / "seen"), "the reader got a version that its check refuses")


def test_a_refusal_outlasts_the_reader_that_made_it(world):
    """Neither the follower nor an init container takes the version while no reader checks."""
    site, directory = world.site(), world.path("followed")
    release(site, "1")
    site.publish(f"{MODEL}@2")
    python(site, """
        import sys, time, holdfast
        store = holdfast.connect()
        models = store.follow(sys.argv[1], sys.argv[2], check=lambda model: model.version == "1")
        next(models)
        store.set_alias("team/model", "prod", 2)
        while not any(each.error for each in store.serving().followers):
            time.sleep(0.1)
        """, PROD, directory).end()
    site("model", "follow", PROD, directory, "--once", says="was refused here")
    follower = Follower(site, PROD, directory)
    follower.wait("failed", version="2", says="No reader is there")
    has(follower, site, "1")
    python(site, "import sys, holdfast; next(each for each in holdfast.connect().follow("
                 "*sys.argv[1:], check=bool) if each.version == '2')", PROD, directory).end()


@pytest.mark.parametrize("refusals", [0, 1])
def test_a_worker_that_leaves_during_its_first_check_has_not_passed_the_version(world, refusals):
    site, seen = world.site(), world.path("seen")
    release(site, "1")
    follower = Follower(site, PROD)
    follower.serves("1")
    python(site, """
        import os, signal, sys, time, holdfast
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        refusals = [False] * int(sys.argv[4])
        def check(model):
            if model.version == "1": return True
            if refusals: return refusals.pop()
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(3600)
        for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=check):
            open(sys.argv[3], "a").write(model.version)
        """, PROD, follower.directory, seen, refusals)
    until("the worker had version 1", seen.exists, PATIENCE)
    release(site, "2")
    until("the follower waited for a reader", lambda: any(
        "have ended during their checks. No reader is there" in each.get("error", "")
        for each in site.json("model", "serving")["followers"]), PATIENCE, pause=0.2)
    has(follower, site, "1")


def test_an_init_container_respects_the_command_of_its_directory(world):
    """It leaves out a version that the command has refused, and the command runs for one that it brings."""
    site, work = world.site(), world.work
    release(site, "1")
    follower = Follower(site, PROD, None, "--exec", COMMAND)
    serves(follower, site, "1")
    (work / "fail-2").touch()
    release(site, "2")
    follower.wait("failed", version="2")
    follower.stop()
    site("model", "follow", PROD, follower.directory, "--once", says="was refused here")
    has(follower, site, "1")
    release(site, "3")
    site("model", "follow", PROD, follower.directory, "--once")
    Follower(site, PROD, follower.directory, "--exec", COMMAND).serves("3")
    same(text_of(work / "calls").split()[-1], "3", "the last command was for version")


@pytest.mark.long
def test_keep_spares_a_rollback_target_that_arises_while_it_asks_the_followers(world):
    """The other site is frozen, so that question takes two seconds."""
    site, standby = world.site(), world.site()
    follow(standby, site)
    for version in "123":
        release(site, version)
    standby.nodes[0].process.send_signal(signal.SIGSTOP)
    push = site.begin("model", "push", f"{MODEL}@4", __file__, "--keep", 1, "--now")
    eventually("version 4 was there", lambda: len(site.json("model", "list", MODEL)["models"]) == 4)
    site("model", "rollback", MODEL, "prod")
    push.end()
    site("model", "rollback", MODEL, "prod", says="names version 1")
