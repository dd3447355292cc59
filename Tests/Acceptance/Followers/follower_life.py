"""A follower among failures: of its command, its disk, its token, itself, and the cluster."""

import hashlib
import json
import os
import pathlib
import shutil
import signal
import subprocess

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import node_door
from harness.folders import files_in
from harness.hub_commits import commit, inline
from harness.libraries import INTERPOSER, compiled
from harness.node import Node
from harness.pairs import follow
from harness.ports import free_ports
from harness.sites import Local, Site
from harness.waits import eventually, until

from .following import PATIENCE, Follower, environment_of

MODEL = "team/model"
PROD = f"{MODEL}@prod"
# It notes each call. A file named for a version makes it fail or hang.
COMMAND = """
echo "$HOLDFAST_MODEL_VERSION" >>calls; echo noise
test "$(readlink -f "$HOLDFAST_MODEL_PATH/../../current")" = "$HOLDFAST_MODEL_PATH" || exit 9
echo "$HOLDFAST_MODEL_NAME $HOLDFAST_MODEL_ROOT" >given; ls /proc/self/fd >files
if test -e "hang-$HOLDFAST_MODEL_VERSION"; then sleep 600 & echo $! >pid; mv pid child; wait; fi
test ! -e "fail-$HOLDFAST_MODEL_VERSION"
"""


def release(store, version, alias="prod", **options):
    """Pushes a version, and moves an alias to it."""
    store.publish(f"{MODEL}@{version}", **options)
    move(store, version, alias)


def move(store, version, alias="prod"): store("model", "alias", "set", MODEL, alias, version)


def has(follower, store, version):
    expect(files_in(follower.directory / "current") == store.written.models[f"{MODEL}@{version}"],
           f"'current' is not version {version}: {follower.text[-1200:]}")


def serves(follower, store, version):
    event = follower.serves(version)
    has(follower, store, version)
    return event


def count(follower, kind): return sum(event["event"] == kind for event in follower.events)


def is_gone(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().split()[2] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def test_a_follower_says_what_is_wrong_with_a_name(world):
    """A missing model, a mistyped alias and a deleted version are told once, and the files stay."""
    site, directory = world.site(), world.path("followed")
    site("model", "follow", "a/b/c@prod", directory, status=64, says="not a model name")
    site("model", "follow", PROD, directory, "--layout", "flat", status=64, says="plain, hf or triton")
    site("model", "follow", PROD, directory, "--once", status="failure", says=f"There is no model {MODEL}.")
    follower = Follower(site, PROD)
    follower.wait("waiting", code="notFound")
    release(site, "1", content={"model.py": b"import os\n", "weights.bin": os.urandom(9000)})
    follower.wait("notice", says="'model.py'")
    same(serves(follower, site, "1")["event"], "ready", "the first event is")
    site("model", "follow", f"{MODEL}@prd", directory, "--once", status="failure", says="aliases are: latest, prod.")
    site("model", "policy", "set", MODEL, "--code", "allow")
    said = site("model", "follow", PROD, directory, "--once", says=f"ready with {MODEL}@1").text
    expect("run code" not in said, f"the policy allows code, but: {said}")

    latest = Follower(site, MODEL)
    site.publish(f"{MODEL}@2")
    together = site.begin("model", "alias", "set", MODEL, "prod", 2, "--together", "--expect", 9, "--timeout", PATIENCE)
    expect(follower.wait("prepared", version="2")["fetchedBytes"] > 0, "nothing was fetched for the next version")
    has(follower, site, "1")
    serves(latest, site, "2")
    move(site, "2")
    together.end(0)
    same(serves(follower, site, "2")["fetchedBytes"], 0, "a prepared version has cost")
    site("model", "rollback", MODEL, "prod")
    same(serves(follower, site, "1")["fetchedBytes"], 0, "a rollback has cost")

    site("model", "delete", f"{MODEL}@1", "--force")
    follower.wait("waiting", says="no alias or version 'prod'")
    site("model", "follow", f"{MODEL}@1", world.path("deleted"), "--once", status="failure", says="model undelete")
    has(follower, site, "1")
    move(site, "2")
    serves(follower, site, "2")
    shutil.rmtree(follower.directory.rename(world.path("removed")))
    release(site, "3")
    serves(follower, site, "3")
    same((count(follower, "waiting"), count(follower, "ready")), (2, 1), "the numbers of 'waiting' and 'ready' are")
    follower.stop().end(0)


def test_a_version_stays_only_if_its_command_has_succeeded(world):
    """The command fails, hangs, and loses its follower by SIGTERM and by SIGKILL."""
    site, work = world.site(), world.work

    def calls(): return (work / "calls").read_text().split()

    def start(*options): return Follower(site, PROD, work / "a b;$(c)", "--exec", COMMAND, *options)

    def hanging_child():
        until("the command hung", (work / "child").exists, PATIENCE)
        child = int((work / "child").read_text())
        (work / "child").unlink()
        return child

    release(site, "1")
    (work / "fail-1").touch()
    follower = start("--once").end("failure", says="No version is in force")
    expect(not (follower.directory / "current").exists(), "a first version that has failed is in force")
    (work / "fail-1").rename(work / "fail-2")
    follower = start()
    root = serves(follower, site, "1")["root"]
    same((work / "given").read_text().split(), [MODEL, root], "the command got")
    same((work / "files").read_text().split(), ["0", "1", "2", "3"], "the open files of a child of the command are")

    release(site, "2")
    follower.wait("failed", version="2", says="status 1. Version 1 is in force again")
    until("the command was tried again", lambda: calls()[2:6] == ["2", "1", "2", "1"], PATIENCE)
    (work / "fail-2").unlink()
    serves(follower, site, "2")
    same(count(follower, "failed"), 1, "the number of reports is")

    (work / "hang-3").touch()
    release(site, "3")
    child = hanging_child()
    follower.stop().end(0, says="stopped with the follower")
    has(follower, site, "2")
    until("SIGTERM ended the command", lambda: is_gone(child), PATIENCE)
    follower = start("--once", "--exec-timeout", 2).end("failure", says="did not end within 2")
    has(follower, site, "2")
    (work / "child").unlink(missing_ok=True)

    follower = start()
    child = hanging_child()
    follower.kill()
    until("SIGKILL ended the command", lambda: is_gone(child), PATIENCE)
    has(follower, site, "3")
    site.nodes[0].kill()
    (work / "hang-3").rename(work / "fail-3")
    follower = start()
    follower.wait("failed", version="3")
    serves(follower, site, "2")
    until("the command's success was saved", lambda: not json.loads(
        (follower.directory / ".holdfast/state.json").read_text())["position"]["isCommandOwed"], PATIENCE)
    follower.kill()
    before = calls()
    serves(start("--once").end(0), site, "2")
    same(calls(), before, "after a restart with an accepted version, the calls are")


def test_the_engine_ends_on_the_version_in_force(world):
    """An owed command runs after a restart, and a mended version does not give way to one that was rolled back."""
    site, work, directory = world.site(), world.work, world.path("followed")

    def last_call(): return (work / "calls").read_text().split()[-1]

    def once(status=0, says=""):
        Follower(site, PROD, directory, "--once", "--exec", COMMAND).end(status, says)

    release(site, "1")
    once()
    release(site, "2")
    once()
    (work / "fail-2").touch()
    (work / "fail-3").touch()
    release(site, "3")
    once("failure", "Version 2 is in force again")
    move(site, "2")
    once("failure", "Version 2 was in use already")
    (work / "fail-2").unlink()
    (work / "calls").unlink()
    once()
    same(last_call(), "2", "the last command was for version")

    move(site, "1")
    once()
    next(path for path in (directory / "current").iterdir() if path.is_file()).unlink()
    (work / "fail-1").touch()
    once("failure", "Version 1 was in use already")
    same((files_in(directory / "current"), last_call()), (site.written.models[f"{MODEL}@1"], "1"), "in force is")


def test_a_follower_leaves_what_belongs_to_others(world):
    """Another alias's version is not ready, a user's .holdfast stays, and a move of prod leaves prod-next alone."""
    site, directory, foreign = world.site(), world.path("followed"), world.path("foreign")
    release(site, "1")
    release(site, "2", "prod-next")
    (foreign / ".holdfast").mkdir(parents=True)
    (foreign / ".holdfast/token").write_text("mine")
    site("model", "follow", PROD, foreign, "--once", status="failure", says=".holdfast/token")
    same(os.listdir(foreign / ".holdfast"), ["token"], "the user's folder has")

    canary = Follower(site, f"{MODEL}@prod-next", directory, "--name", "canary")
    canary.serves("2")
    site.publish(f"{MODEL}@3")
    site("model", "alias", "set", MODEL, "prod", "3", "--together", "--timeout", PATIENCE)
    same(site.json("model", "show", f"{MODEL}@prod-next")["version"], "2", "prod-next names")
    canary.stop()
    site.nodes[0].kill()
    Follower(site, PROD, directory, "--once", "--timeout", 1).end("failure")
    Follower(site, f"{MODEL}@prod-next", directory, "--once", "--timeout", 1).end(0).serves("2")


def test_a_follower_outlives_nodes_and_never_goes_back(world):
    """It loses each node in turn, starts without any, meets only one that lags, and returns to a compacted log."""
    site = world.site(3)
    release(site, "0")
    follower = Follower(site, PROD)
    for version, node in enumerate(site.nodes, 1):
        if version > 1:
            site.start(site.nodes[version - 2])
        node.kill()
        site.status()
        release(site, str(version))
        serves(follower, site, str(version))
    follower.kill()
    for node in site.nodes:
        node.kill()
    site.start(site.nodes[2])
    follower = Follower(site, PROD, follower.directory)
    serves(follower, site, "3")
    follower.wait("waiting")
    has(follower, site, "3")
    same(count(follower, "switched"), 0, "with a lagging node, the number of switches is")
    follower.process.send_signal(signal.SIGSTOP)
    site.start(site.nodes[0])
    site.status()
    for version in "45":
        release(site, version)
    site("key", "compact", site.write("later"))
    follower.process.send_signal(signal.SIGCONT)
    serves(follower, site, "5")
    same([event["version"] for event in follower.events if event["event"] == "switched"], ["5"], "the switches are")


def test_a_follower_takes_new_tokens_and_a_restored_cluster(world):
    """A token expires, another is revoked, and then the login names a restored cluster at another address."""
    site, token_file, snapshot = world.site(), world.path("token"), world.path("snapshot")
    release(site, "1")
    site("snapshot", "save", snapshot)
    site("login", "add", "main")
    by_login = Follower(site, PROD, HOLDFAST_TOKEN=None, HOLDFAST_ENDPOINT=None)
    token_file.write_text(new_token(site, "first", "reader", "--models", "team/*"))
    by_file = Follower(site, PROD, None, "--token-file", token_file)
    serves(by_file, site, "1")
    site("access", "token", "revoke", "first")
    by_file.wait("waiting", code="unauthenticated")
    release(site, "2")
    has(by_file, site, "1")
    token_file.write_text(new_token(site, "second", "reader", "--expires", "1s"))
    expired = Follower(site, PROD, HOLDFAST_TOKEN=None, HOLDFAST_TOKEN_FILE=token_file)
    expired.wait("waiting", says="expired")
    token_file.write_text(new_token(site, "third"))
    release(site, "3")
    for follower in (by_file, expired, by_login):
        serves(follower, site, "3")
    expired.kill()

    site.nodes[0].kill()
    node = Node(1, *free_ports(), world.path("restored"))
    world("snapshot", "restore", snapshot, "--data", node.directory, "--listen", node.endpoint)
    restored = Site.of_restored(world, node)
    by_file.kill()
    restored("login", "add", "main")
    by_login.wait("notice", says="may have lost moves")
    serves(by_login, site, "1")
    release(restored, "3")
    serves(by_login, restored, "3")
    serves(Follower(restored, PROD, by_file.directory, "--once").end(0), restored, "3")


def test_a_follower_goes_on_after_a_failover_and_a_recovery(world):
    """The failover loses a move, and the lost name gets other content. One follower reads the standby."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    release(primary, "1")
    both = ",".join(site.nodes[0].endpoint for site in (primary, standby))
    eventually("the alias arrived", lambda: standby.begin("model", "show", PROD, "--stale").end(None).status == 0)
    near = Follower(primary, PROD, None, "--stale", HOLDFAST_ENDPOINT=standby.nodes[0].endpoint)
    follower = Follower(primary, PROD, HOLDFAST_ENDPOINT=both)
    serves(near, primary, "1")
    standby.nodes[0].kill()
    release(primary, "2")
    serves(follower, primary, "2")
    has(near, primary, "1")
    primary.nodes[0].kill()
    standby.start(standby.nodes[0])
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    serves(follower, primary, "1")
    release(standby, "2")
    for each in (follower, near):
        serves(each, standby, "2")

    near.kill()
    standby.nodes[0].kill()
    world("cluster", "recover", "--from-survivors", "--data", standby.nodes[0].directory, "--yes")
    standby.start(standby.nodes[0])
    standby("cluster", "status", "--wait", "ready")
    release(standby, "3")
    serves(follower, standby, "3")


def test_a_full_disk_and_a_stalled_fetch_delay_no_other_version(world):
    """The follower goes on when the disk has room, a move passes a fetch that stands still, and memory comes back."""
    site, rules, library = world.site(), world.work / "rules", compiled(INTERPOSER, world.work)

    def rule(text):
        (world.work / "new").write_text(text)
        (world.work / "new").rename(rules)

    release(site, "1")
    follower = Follower(site, PROD, LD_PRELOAD=library, HOLDFAST_INTERPOSER=world.work)
    serves(follower, site, "1")
    rule("write .holdfast/work/ ENOSPC\n")
    release(site, "2")
    follower.wait("failed", version="2", code="resourceExhausted")
    has(follower, site, "1")
    rule("")
    serves(follower, site, "2")
    same(count(follower, "failed"), 1, "the number of reports is")

    # An unfinished file has the start of its hash in its name.
    stalled = hashlib.sha256(b"stalled").hexdigest()[:32]
    rule(f"write {stalled} stall\n")
    release(site, "3", content={"a": b"stalled", "b": os.urandom(32 << 20)})
    until("the fetch stood still", lambda: any(follower.directory.rglob(f"*{stalled}*")), PATIENCE)
    move(site, "1")
    serves(follower, site, "1")
    rule("")
    move(site, "3")
    serves(follower, site, "3")
    status = pathlib.Path(f"/proc/{follower.process.pid}/status")
    until("the follower gave its buffers back",
          lambda: int(status.read_text().split("RssAnon:")[1].split()[0]) < 15_000, PATIENCE)


def test_a_follower_ends_with_its_input(world):
    """So a program that has started one never leaves it behind. Without --json, it speaks to people."""
    store, directory = Local(world), world.path("followed")
    release(store, "1")
    words = [world.program, "model", "follow", PROD, directory, "--until-end-of-input", "--local", store.directory]
    process = world.spawn(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment_of(store))
    expect(process.stdout.readline().startswith(f"ready with {MODEL}@1 in ".encode()), "the first line is not 'ready'")
    process.communicate(timeout=PATIENCE)
    same(process.returncode, 0, "the status is")


def test_a_follower_never_serves_a_part_of_a_hub_upload(world):
    """An upload has two commits. Followers keep what they have, and they and the status say how to deploy it."""
    site, deploy = world.site(), f"holdfast model alias set {MODEL} latest"
    door, old = node_door(site), {"a.txt": b"old a", "b.txt": b"old b"}
    commit(door, MODEL, *(inline(*file) for file in old.items()))
    site("model", "follow", MODEL, world.path("fresh"), "--once", status="failure", says=f"{deploy} 1")
    follower = Follower(site, f"{MODEL}@main")
    follower.wait("waiting", says=f"{deploy} 1")
    move(site, "1", "latest")
    follower.serves("1")

    for version, path in enumerate(old, 2):
        commit(door, MODEL, inline(path, b"new"))
        follower.wait("notice", says=f"{deploy} {version}")
        same(files_in(follower.directory / "current"), old, "the follower has")
    Follower(site, MODEL, None, "--once").end(0).serves("1")
    eventually("the status named the command", lambda: f"{deploy} 3" in json.dumps(site.status()["conditions"]))
    same([each["isBehind"] for each in site.json("model", "serving")["followers"]], [False], "it is behind")

    site("model", "alias", "set", MODEL, "latest", 3, says="names version 3 now")
    follower.serves("3")
    same([each["version"] for each in follower.events if each["event"] in ("ready", "switched")], ["1", "3"], "it had")
    eventually("the condition ended", lambda: not site.condition("followers-held"))


def test_a_follower_of_latest_leaves_a_retired_version(world):
    site = world.site()
    for version in ("1", "2"):
        release(site, version)
    follower = Follower(site, MODEL)
    serves(follower, site, "2")
    site("model", "retire", f"{MODEL}@2")
    serves(follower, site, "1")
