"""Rollouts through real followers, whose engines are shell commands. The tests follow Docs/Operations/Rollouts.md."""

import signal

import pytest

from harness.checks import expect, same
from harness.commands import new_token
from harness.node import Node
from harness.pairs import follow
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually, until

from .follower_life import MODEL, PROD, has, move, release
from .following import PATIENCE, Follower, python
from .serving import line, report, with_versions

# Files in the working directory make a version fail, or wait, at all followers or at one.
LOAD = """echo "$WHO $HOLDFAST_MODEL_VERSION" >>loads; echo + >>busy
while test -e "wait-$HOLDFAST_MODEL_VERSION"; do sleep 0.05; done; echo - >>busy
test ! -e "broken-$HOLDFAST_MODEL_VERSION" """
CHECK = """test ! -e "sick-$HOLDFAST_MODEL_VERSION" -a ! -e "sick-$HOLDFAST_MODEL_VERSION-$WHO" """
# The beginning of a Python program that starts rollouts.
SETTLE = """
        import os, signal, sys, time, holdfast
        store = holdfast.connect()
        def settle():
            while [(each.is_behind, each.error) for each in store.serving().followers] != [(False, None)]:
                time.sleep(0.1)"""


class Fleet:
    """Followers of version 1. Version 2 is published."""

    def __init__(self, site, count, groups=None):
        self.site, self.work = site, site.world.work
        release(site, "1")
        site.publish(f"{MODEL}@2")
        self.followers = {}
        for number in range(count):
            self.add(f"f{number}", *(["--group", f"g{number % groups}"] if groups else []))
        self.settle("1")

    def add(self, name, *options, **variables):
        self.followers[name] = Follower(
            self.site, PROD, self.work / name, "--name", name, "--exec", LOAD, "--check", CHECK,
            "--check-every", 0.1, "--check-grace", 0, *options, WHO=name, **variables)

    def settle(self, version, site=None):
        def is_settled():
            known = (site or self.site).json("model", "serving")["followers"]
            return {each["name"] for each in known if each.get("version") == version and not each["isBehind"]
                    and "error" not in each} >= self.followers.keys()
        eventually(f"all followers served version {version}", is_settled)
        for follower in self.followers.values():
            has(follower, self.site, version)

    def begin(self, *options, **variables):
        return self.site.begin("model", "rollout", "start", MODEL, "prod", "2", "--soak", 0, *options, **variables)

    def hold(self, *options):
        """Starts a rollout whose first follower goes on loading until `go`. Returns that follower's name."""
        (self.work / "wait-2").touch()
        before = len(self.loads("2"))
        self.command = self.begin(*options)
        return until("the first follower loaded", lambda: self.loads("2")[before:], PATIENCE)[0]

    def go(self): (self.work / "wait-2").unlink()

    def loads(self, version):
        lines = map(str.split, (self.work / "loads").read_text().splitlines())
        return [who for who, loaded in lines if loaded == version]

    def status(self, site=None): return (site or self.site).json("model", "rollout", "status", MODEL, "prod")

    def ends(self, state, site=None):
        site = site or self.site
        eventually("the rollout ended", lambda: not self.status(site)["isActive"])
        same(self.status(site)["state"], state, "the rollout is")
        same(site.json("model", "show", PROD)["version"], "2" if state == "done" else "1", "the alias names")
        site("model", "show", f"{PROD}-next", status=3)


def test_a_bad_version_is_undone_and_a_good_one_goes_out_in_waves(world):
    """It cannot load; it fails in the third wave; it is good. Twelve followers go in waves of three."""
    fleet = Fleet(world.site(), 12)
    site, work = fleet.site, world.work
    (work / "broken-2").touch()
    said = fleet.begin().end(1, says="is undone").text
    expect(len(fleet.loads("2")) == 1 and f"follower {fleet.loads('2')[0]} (" in " ".join(said.split()), said)
    fleet.settle("1")
    eventually("the status warned", lambda: "status 1" in (site.condition("rollout-failed") or ""))
    site("model", "rollout", "abort", MODEL, "prod")
    eventually("the warning ended", lambda: not site.condition("rollout-failed"))
    (work / "broken-2").unlink()

    fleet.hold()
    order = [each["name"] for each in fleet.status()["followers"]]
    (work / f"sick-2-{order[8]}").touch()
    fleet.go()
    fleet.command.end(1, says="3 times in a row")
    expect(set(order[:7]) < set(fleet.loads("2")) <= set(order[:10]), f"{fleet.loads('2')} of {order}")
    fleet.settle("1")
    (work / f"sick-2-{order[8]}").unlink()

    (work / "busy").write_text("")
    fleet.begin("--at-once", "25%").end(0, says="is done")
    fleet.ends("done")
    fleet.settle("2")
    marks = (work / "busy").read_text().split()
    same(len(marks), 24, "the number of beginnings and ends of loads is")
    expect(max(2 * marks[:end].count("+") - end for end in range(25)) <= 3, f"too many have loaded at once: {marks}")
    site("model", "rollout", "abort", MODEL, "prod", status=2, says="model rollback")
    site("model", "rollout", "status", MODEL, "prod", "1", "--wait", status=3, says="of version 2")
    site("model", "rollback", MODEL, "prod")
    site("model", "rollout", "status", MODEL, "prod", "2", "--wait", status=1, says="moved since")


def test_a_rollout_outlives_its_command_and_the_leader(world):
    """Groups go together, and a follower that joins waits for its wave. Without a quorum, everybody stays."""
    site = world.site(3)
    fleet = Fleet(site, 4, groups=2)
    first = int(fleet.hold()[1:])
    fleet.command.process.kill()
    until("the group loaded", lambda: len(fleet.loads("2")) == 2, PATIENCE)
    same(sorted(fleet.loads("2")), [f"f{first % 2}", f"f{first % 2 + 2}"], "the first group is")
    fleet.add("late", "--group", f"g{1 - first % 2}")
    fleet.followers["late"].serves("1")
    site.leader().kill()
    site.status()
    fleet.go()
    site("model", "rollout", "status", MODEL, "prod", "--wait", says="is done")
    fleet.settle("2")
    same(len(fleet.loads("2")), 5, "the number of loads is")


def test_without_a_quorum_a_failed_check_still_points_back(world):
    site = world.site()
    fleet = Fleet(site, 2)
    first = fleet.followers[fleet.hold("--soak", "1h")]
    fleet.go()
    first.serves("2")
    site.nodes[0].kill()
    (world.work / "sick-2").touch()
    first.serves("1")
    site.start(site.nodes[0])
    fleet.ends("undone")
    same(len(fleet.loads("2")), 1, "the number of loads is")


def test_others_cannot_disturb_a_rollout_but_a_move_ends_it(world):
    fleet = Fleet(world.site(), 2)
    site = fleet.site
    fleet.hold()
    for words in (f"rollout start {MODEL} prod 2", f"alias set {MODEL} prod 2 --together",
                  f"delete {MODEL}@2 --now --force",
                  f"delete {MODEL} --all --force"):
        site("model", *words.split(), status=2, says="is under way")
    move(site, "1")
    fleet.command.end(1, says="superseded")
    fleet.settle("1")
    fleet.go()

    fleet.hold()
    site("model", "rollout", "abort", MODEL, "prod", says="is undone")
    fleet.command.end(1, says="aborted")
    fleet.settle("1")
    fleet.go()

    # The starter's rights count at the end too.
    token = new_token(site, "ci", "administrator")
    (world.work / "wait-2").touch()
    fleet.begin("--no-wait", HOLDFAST_TOKEN=token).end(0)
    site("access", "token", "revoke", "ci")
    fleet.go()
    site("model", "rollout", "status", MODEL, "prod", "--wait", status=1, says="may not move")
    fleet.ends("undone")


def test_a_first_follower_that_dies_is_never_a_success(world):
    fleet = Fleet(world.site(), 2)
    for how in (signal.SIGKILL, signal.SIGTERM):
        name = fleet.hold("--deadline", 10)
        fleet.followers[name].stop(how)
        fleet.go()
        fleet.command.end(1, says="deadline")
        fleet.ends("undone")
        fleet.add(name)
        fleet.settle("1")


def test_a_start_is_refused_without_fit_followers(world):
    site = world.site()
    fleet = Fleet(site, 1)
    start = ["model", "rollout", "start", MODEL]
    site(*start, "prod", "9", status=3, says=f"{MODEL}@9")
    site(*start, "prod", "1", status=2, says="already")
    site(*start, "beta", "2", status=3, says="no alias")
    for size in ("0", "101%", "x"):
        site(*start, "prod", "2", "--at-once", size, status=64)
    site(*start, "prod", "2", status=77, HOLDFAST_TOKEN=new_token(site, "reader", "reader"))
    (world.work / "sick-1").touch()
    eventually("the status warned", lambda: site.condition("followers-failing"))
    site("status", status=1, says="f0")
    site(*start, "prod", "2", status=2, says="f0 (")
    fleet.followers["f0"].stop()
    site(*start, "prod", "2", status=2, says="No follower is known")
    site("model", "rollout", "status", MODEL, "prod", status=3)


def test_a_follower_lags_after_a_quarter_of_an_hour(world):
    site = world.site()
    with_versions(site)
    with line(site) as connection:
        report(connection, "slow", behindMilliseconds=900_000)
        report(connection, "quick", behindMilliseconds=899_000)
        text = eventually("the status warned", lambda: site.condition("followers-lagging"))
        expect("slow" in text and "more at node" not in text, f"the condition names other followers: {text}")
        report(connection, "slow")
        eventually("the warning ended", lambda: not site.condition("followers-lagging"))


def test_a_switchover_goes_on_and_a_forced_promotion_undoes(world):
    """One follower reads the standby."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    fleet = Fleet(primary, 0)
    both = ",".join(site.nodes[0].endpoint for site in (primary, standby))
    fleet.add("both", HOLDFAST_ENDPOINT=both)
    eventually("the alias arrived", lambda: standby.begin("model", "show", PROD, "--stale").end(None).status == 0)
    fleet.add("near", "--stale", HOLDFAST_ENDPOINT=standby.nodes[0].endpoint)
    fleet.settle("1")
    fleet.hold()
    primary("site", "switchover")
    fleet.go()
    fleet.command.end(0, says="is done")
    fleet.settle("2")

    move(primary, "1")
    fleet.settle("1")
    fleet.hold()
    eventually("the rollout arrived", lambda: primary.json(
        "model", "rollout", "status", MODEL, "prod", "--stale")["state"] == "running")
    standby.nodes[0].kill()
    fleet.followers.pop("near").kill()
    primary("site", "promote", "--force", "--accept-loss", "unknown")
    fleet.ends("undone")
    expect("forced promotion" in fleet.status()["reason"], fleet.status())
    fleet.settle("1")


def test_a_restore_undoes_a_rollout(world):
    site, snapshot = world.site(), world.path("snapshot")
    fleet = Fleet(site, 1)
    fleet.hold()
    site("snapshot", "save", snapshot)
    node = Node(1, *free_ports(), world.path("restored"))
    world("snapshot", "restore", snapshot, "--data", node.directory, "--listen", node.endpoint)
    fleet.ends("undone", Site.of_restored(world, node))


def test_python_starts_a_rollout_and_one_worker_refuses_it(world):
    """Two workers share a directory. Neither gets the version that one of them refuses."""
    site, directory = world.site(), world.path("followed")
    for version in "123":
        site.publish(f"{MODEL}@{version}")
    move(site, "1")
    worker = """
        import sys, holdfast
        def check(model): return model.version != sys.argv[3]
        for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=check, check_every=0.1):
            open(sys.argv[4], "a").write(model.version)
            if model.version == "3": break
        """
    seen = [world.path("seen") for _ in range(2)]
    workers = [python(site, worker, PROD, directory, refused, file) for refused, file in zip("20", seen, strict=True)]
    until("both had version 1", lambda: all(file.exists() for file in seen), PATIENCE)
    python(site, SETTLE + """
        name = sys.argv[1]
        settle()
        try:
            store.rollout(name, "prod", 2, soak=0)
            sys.exit("it has succeeded")
        except holdfast.Conflict as error:
            assert "returned False" in str(error), error
        assert store.rollout_status(name, "prod").state == "undone"
        settle()
        assert store.rollout(name, "prod", 3, at_once="50%", soak=60, wait=False).previous == "1"
        """, MODEL).end()
    for each in workers:
        each.end()
    same([file.read_text() for file in seen], ["13", "13"], "the workers got")
    python(site, f"import holdfast; assert holdfast.connect().abort_rollout('{MODEL}', 'prod').state == 'undone'").end()


def test_a_late_worker_that_dies_of_its_check_undoes_the_rollout(world):
    fleet = Fleet(world.site(), 1)
    fleet.hold("--soak", "1h")
    fleet.go()
    fleet.followers["f0"].serves("2")
    python(fleet.site, """
        import os, sys, holdfast
        next(holdfast.connect().follow(sys.argv[1], sys.argv[2], check=lambda model: os._exit(7)))
        """, PROD, world.work / "f0").end(7)
    fleet.command.end(1, says="died during its check")
    fleet.settle("1")


@pytest.mark.parametrize(("failure", "reason"), [
    ("crash", "reader"), ("leave", "have ended"), ("later", "returned False"), ("coroutine", "coroutine object")])
def test_a_rollout_is_undone_if_its_only_checking_worker_fails(world, failure, reason):
    """The worker dies in its loop, leaves during its first check, fails all later checks, or forgets an await."""
    site, seen = world.site(), world.path("seen")
    release(site, "1")
    site.publish(f"{MODEL}@2")
    follower = Follower(site, PROD, None, "--check-every", 0.1, "--check-grace", "1h")
    follower.serves("1")
    python(site, """
        import asyncio, os, signal, sys, time, holdfast
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        failure, calls = sys.argv[3], []
        def check(model):
            if model.version == "1": return True
            calls.append(model)
            if failure == "leave":
                os.kill(os.getpid(), signal.SIGTERM)
                time.sleep(3600)
            return asyncio.sleep(0, False) if failure == "coroutine" else failure != "later" or len(calls) == 1
        for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=check):
            open(sys.argv[4], "a").write(model.version)
            if failure == "crash" and model.version == "2": os._exit(1)
        """, PROD, follower.directory, failure, seen)
    until("the worker had version 1", seen.exists, PATIENCE)
    python(site, SETTLE + "\n        settle()").end()
    site("model", "rollout", "start", MODEL, "prod", "2", "--soak", "1h", status=1, says=reason)
    has(follower, site, "1")


@pytest.mark.parametrize("moment", ["load", "soak"])
def test_a_restarted_follower_remembers_that_workers_checked_the_version(world, moment):
    fleet = Fleet(world.site(), 1)
    worker = python(fleet.site, """
        import sys, holdfast
        for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=bool):
            open(sys.argv[3], "a").write(model.version)
        """, PROD, world.work / "f0", world.work / "seen")
    until("the worker had version 1", (world.work / "seen").exists, PATIENCE)
    fleet.hold("--soak", "1h")
    if moment == "soak":
        fleet.go()
        until("the worker had version 2", lambda: (world.work / "seen").read_text() == "12", PATIENCE)
    worker.process.send_signal(signal.SIGSTOP)
    fleet.followers["f0"].kill()
    worker.process.kill()
    if moment == "load":
        fleet.go()
    fleet.add("f0")
    fleet.command.end(1, says="reader")  # It has ended, or it has died in a check.
    fleet.settle("1")


def test_one_failed_check_after_a_pass_undoes_the_rollout(world):
    """The new version fails every second check."""
    site = world.site()
    release(site, "1")
    site.publish(f"{MODEL}@2")
    check = "test $HOLDFAST_MODEL_VERSION = 1 || rmdir turn 2>/dev/null || ! mkdir turn"
    Follower(site, PROD, None, "--check", check, "--check-every", 0.1).serves("1")
    python(site, SETTLE + "\n        settle()").end()
    site("model", "rollout", "start", MODEL, "prod", "2", "--soak", "1h", status=1, says="passed, and then failed")


def test_a_follower_of_another_spelling_counts(world):
    fleet = Fleet(world.site(), 1)
    other = Follower(fleet.site, "Team/Model@prod", None, "--name", "other",
                     "--exec", "test $HOLDFAST_MODEL_VERSION = 1")
    other.serves("1")
    eventually("the node knew both", lambda: [
        each["isBehind"] for each in fleet.site.json("model", "serving", MODEL)["followers"]] == [False, False])
    fleet.begin().end(1, says="follower other (")


def test_a_check_that_kills_the_worker_with_the_follower_refuses_the_version(world):
    """The follower is killed with it, so only the next one can learn of that death."""
    site, directory = world.site(), world.path("followed")
    release(site, "1")
    site.publish(f"{MODEL}@2")
    python(site, SETTLE + """
        def check(model):
            if model.version == "2":
                os.kill(int(open(sys.argv[2] + "/.holdfast/lock").read().split()[1]), signal.SIGKILL)
                os._exit(9)
        models = store.follow(sys.argv[1], sys.argv[2], check=check)
        next(models)
        settle()
        store.rollout("team/model", "prod", 2, soak=0, wait=False)
        next(models)
        """, PROD, directory).end(9)
    Follower(site, PROD, directory)
    site("model", "rollout", "status", MODEL, "prod", "--wait", status=1, says="died during its check")


def test_after_a_restart_a_follower_goes_back_to_the_version_with_equal_files(world):
    """The previous files are those of a version that was rolled back. A crash after the way back loses nothing."""
    fleet = Fleet(world.site(), 1)
    site, follower = fleet.site, fleet.followers["f0"]
    move(site, "2")
    follower.serves("2")
    site("model", "rollback", MODEL, "prod")
    fleet.settle("1")
    site("model", "copy", f"{MODEL}@1", f"{MODEL}@3")
    site("model", "rollout", "start", MODEL, "prod", "3", "--soak", "1h", "--no-wait")
    follower.serves("3")
    follower.stop()
    site.nodes[0].kill()
    (world.work / "sick-3").touch()
    (world.work / "wait-1").touch()
    before = len(fleet.loads("1"))
    fleet.add("f0")
    fleet.followers["f0"].wait("failed", version="3", says="Version 1 is in force again")
    until("version 1 was loading", lambda: len(fleet.loads("1")) > before, PATIENCE)
    fleet.followers["f0"].kill()
    (world.work / "wait-1").rename(world.work / "broken-1")
    fleet.add("f0")
    fleet.followers["f0"].wait("failed", version="1", says="stays in force")
    same(len(fleet.loads("2")), 1, "the number of loads of version 2 is")
