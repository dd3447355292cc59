"""Who serves what, moving an alias together with its followers, and which member a follower uses."""

import json
import os
import signal
import socket
import subprocess

from harness import wire
from harness.checks import expect, same
from harness.commands import new_token
from harness.pairs import follow
from harness.sites import Local
from harness.times import now
from harness.waits import eventually, until

from .following import PATIENCE, Follower

GET_CHUNK = 58
REPORTS_MAX = 3072


def ask(connection, name, /, **fields):
    return json.loads(connection.ask(wire.CALL, wire.u32(30_000) + wire.call(name, **fields), 60))


def report(connection, name, **fields):
    """Sends what a follower of team/m@prod would."""
    ask(connection, "model.report", **{"id": name, "name": name, "directory": "/d", "model": "team/m", "alias": "prod",
                                       "isLeaving": False, "sentMilliseconds": now()} | fields)


def refusal(action):
    try:
        action()
    except wire.Refused as refused:
        return refused.message
    return ""


def line(site, token=None, node=None): return site.connect(node, identity=wire.CLIENT.but(token=token), seconds=60)


def followers(store, *arguments, **environment):
    return store.json("model", "serving", *arguments, **environment)["followers"]


def names(store, *arguments, **environment):
    return [each["name"] for each in followers(store, *arguments, **environment)]


def aliases(store):
    return {each["alias"]: each["version"] for each in store.json("model", "alias", "list", "team/m")["aliases"]
            if each["alias"] != "latest"}


def metric(connection, name):
    lines = ask(connection, "node.metrics")["text"].splitlines()
    values = [float(each.split()[-1]) for each in lines if each.startswith(f"holdfast_{name}")]
    expect(values, f"there is no metric {name}")
    return sum(values)


def with_versions(store, count=2):
    """Publishes team/m, makes prod name version 1, and returns the roots."""
    for number in range(1, count + 1):
        store.publish(f"team/m@{number}", files=1)
    store("model", "alias", "set", "team/m", "prod", "1")
    return {each["version"]: each["root"] for each in store.versions().values()}


def together(version, *options): return "model", "alias", "set", "team/m", "prod", version, "--together", *options


def test_reports_stay_within_their_token(world):
    """A token reports and sees only its models. It neither replaces nor crowds out the followers of another token."""
    site = world.site()
    roots = with_versions(site)
    team, other = new_token(site, "team", "reader", "--models", "team/*"), new_token(site, "other")
    with line(site, team) as own, line(site, other) as foreign:
        expect("lacks" in refusal(lambda: report(own, "x", model="secret")), "a token reported for a hidden model")
        expect("not a version" in refusal(lambda: report(own, "x", alias="a b")), "a report named no alias")
        report(foreign, "hidden", model="secret")
        hour = 3_600_000
        before = now()
        report(own, "gpu\x1b[2J\u202e", id="a", servedVersion="1", servedRoot=roots["1"], error="\x9b" + "x" * 5000,
               sentMilliseconds=before + hour, sinceMilliseconds=before + hour - 600_000)
        first, = followers(site, HOLDFAST_TOKEN=team)
        expect(before - 600_000 <= first["sinceMilliseconds"] <= now() - 600_000, f"a wrong clock shows: {first}")
        same((first["version"], first["isBehind"], first["isSilent"], len(first["error"].encode())),
             ("1", False, False, 400), "the follower is")
        shown = site("model", "serving", "team/m@prod", says="current").output.decode()
        expect(not set(shown) & set("\x1b\x9b\u202e"), f"a report controls the terminal: {shown!r}")
        site("model", "serving", "secret", status=77, HOLDFAST_TOKEN=team)
        site("model", "serving", "team/typo", status=3, says="There is no model")

        report(foreign, "forged", id="a", isLeaving=True)
        same(names(site, "team/m"), [first["name"]], "after another token has said goodbye, the followers are")
        report(foreign, "renewed", id="a")
        same([each["isBehind"] for each in followers(site, "team/m")], [False, True], "behind are")

        with line(site) as third:
            for number in range(REPORTS_MAX):
                refusal(lambda number=number: report(third, f"f{number}", model="flood"))
            same(len(ask(third, "model.followers")["heard"]), REPORTS_MAX, "the node keeps")
        report(own, "late")
        same(names(site, HOLDFAST_TOKEN=team), [first["name"], "late", "renewed"], "after a flood the followers are")
        report(foreign, "renewed", id="a")
        site("access", "token", "revoke", "team")
        same(names(site, "team/m"), ["late", "renewed"], "after the old token has ended, the followers are")


def test_an_alias_moves_when_all_are_prepared(world):
    """--together waits for every follower, heeds conditions and policies, and protects its version if it gives up."""
    site = world.site()
    roots = with_versions(site, 3)
    key = world.path("key")
    subprocess.check_call(f"openssl ecparam -name prime256v1 -genkey | openssl pkey -pubout -out {key}", shell=True)
    site("model", "policy", "set", "team/m", "--signer", key, "--signed-alias", "prod")
    site(*together(2), status=2, says="sign")
    site("model", "policy", "delete", "team/m")
    site(*together(2, "--if", 3), status=2, says="names version 1")
    site(*together(2, "--if-absent"), status=2, says="names version 1")
    site(*together(9), status=3)
    site(*together(1), says="already")
    site(*together(2)[:-1], "--expect", 1, status=64, says="only with --together")
    for alias, says in [("latest", "Every push moves"), ("7", "not a number")]:
        site("model", "alias", "set", "team/m", alias, 2, "--together", status=64, says=says)
    same(aliases(site), {"prod": "1"}, "after the refusals the aliases are")
    site(*together(2, "--if", 1), says="No follower")
    same(aliases(site), {"prod": "2"}, "without followers the aliases are")

    def waiting(version, *options):
        command = site.begin(*together(version, *options, "--timeout", PATIENCE))
        question = {"name": "team/m", "isNewestFirst": False, "resolving": "prod", "withRollout": True}
        eventually("the move was prepared",
                   lambda: ask(connection, "model.log", **question).get("rolledOut", {}).get("version") == str(version))
        return command

    with line(site) as connection:
        report(connection, "a", servedRoot=roots["2"], preparedRoot=roots["3"])
        report(connection, "b", servedRoot=roots["2"], error="The disk is full.")
        report(connection, "canary", alias="canary")
        late = site(*together(3, "--expect", 3, "--timeout", 5), status=69, says="b (/d) has failed (The disk is full")
        expect("2 of 3" in late.text and "follower a" not in late.text, late.text)
        same(aliases(site), {"prod": "2"}, "after a timeout the aliases are")
        site("model", "delete", "team/m@3", status=2, says="holdfast model alias set team/m prod 2")

        first = waiting(1)
        second = waiting(3)
        first.end(2, "Somebody else has changed team/m@prod")
        site("model", "alias", "set", "team/m", "prod", 1)
        second.end(2, "Somebody else has changed team/m@prod")
        same(aliases(site), {"prod": "1"}, "after another move the aliases are")

        report(connection, "a", servedRoot=roots["1"], preparedRoot=roots["2"])
        report(connection, "b", servedRoot=roots["1"])
        command = waiting(2, "--expect", 2)
        report(connection, "b", servedRoot=roots["1"], preparedRoot=roots["2"])
        command.end(0, "prepared by 2 followers")
        same(aliases(site), {"prod": "2"}, "in the end the aliases are")


def test_a_restart_hides_no_follower(world):
    """After a restart, followers get time to report. A silent follower stops the move, unless it is skipped."""
    site = world.site()
    with_versions(site)
    follower = Follower(site, "team/m@prod", None, "--name", "real")
    follower.serves("1")
    follower.process.send_signal(signal.SIGSTOP)
    site.nodes[0].kill()
    site.start(site.nodes[0])
    site.status()
    early = site(*together(2, "--timeout", 2), status=None)
    # On a slow machine, the node's first 15 seconds may be over by now.
    expect(early.status == 69 or not site.json("model", "serving")["gaps"], f"the alias moved at once: {early.text}")
    with line(site) as connection:
        report(connection, "gone")
    follower.process.send_signal(signal.SIGCONT)
    until("one follower was silent", lambda: any(each["isSilent"] for each in followers(site)), PATIENCE, pause=5)
    site("model", "serving", says="gone (/d) has not reported for")
    site("model", "alias", "set", "team/m", "prod", 1)
    site(*together(2), status=69, says="add --skip-silent", HOLDFAST_TIMEOUT="")
    site(*together(2, "--skip-silent", "--expect", 1, "--timeout", PATIENCE), says="prepared by 1 follower.")
    eventually("the follower served version 2", lambda: followers(site)[1]["version"] == "2")
    follower.stop()
    same(names(site), ["gone"], "after a follower has ended, the followers are")


def test_followers_spare_the_leader(world):
    """Followers that know only the leader get no chunk from it, also after an election and the loss of a node."""
    site = world.site(3)
    with_versions(site, 3)
    eventually("all nodes had all versions", lambda: all(each.get("complete") for each in site.status()["nodes"]))
    lines = {node: line(site, node=node) for node in site.nodes}

    def spares(leader, action):
        def seen(): return metric(lines[leader], 'requests_total{request="chunk.get"'), site.status()["term"]
        (before, term), _, (after, later) = seen(), action(), seen()
        expect(before == after or term != later, f"the leader has sent {after - before} chunks")

    def begin():
        for name in "abc":
            group.append(Follower(site, "team/m@prod", None, "--name", name, HOLDFAST_ENDPOINT=first.endpoint))
        for each in group:
            each.serves("1")

    def move(version, *options):
        site("model", "alias", "set", "team/m", "prod", version, *options)
        for each in group:
            each.serves(version)

    first, group = site.leader(), []
    spares(first, begin)
    eventually("all followers had reported", lambda: names(site) == list("abc"))
    second = next(node for node in site.nodes if node is not first)
    site("cluster", "transfer-leader", second.number)
    spares(site.leader(), lambda: move("2"))
    same(names(site), list("abc"), "after an election the followers are")
    lost = next(node for node in site.nodes if node is not site.leader())
    lost.kill()
    spares(site.leader(), lambda: move("3", "--together", "--expect", 3, "--timeout", PATIENCE))
    site("model", "serving", says=f"Node {lost.number} does not answer")
    same(names(site), list("abc"), "after the loss of a node the followers are")


def test_a_follower_waits_for_a_bulk_connection(world):
    """If a node has no bulk connection left, a follower waits without an error. It hangs up when it has the version."""
    site = world.site()
    with_versions(site, 1)
    node, taken = site.nodes[0], []
    identity = wire.CLIENT.at(node.endpoint)

    def refused():
        for each in taken:  # A node closes an idle connection for a new one.
            each.send(GET_CHUNK, wire.u32(2000))
        return metric(connection, "connections_refused")

    with line(site) as connection:
        for _ in range(48):
            plain = socket.create_connection(wire.address(node.endpoint), 60)
            taken.append(wire.Connection.accepted(wire.secured(plain, wire.BULK, identity)))
            taken[-1].greet(wire.hello(wire.BULK, identity), 60)
        before = refused()
        follower = Follower(site, "team/m@prod")
        until("the node had refused the follower twice", lambda: refused() >= before + 2, PATIENCE, pause=0.5)
        for each in taken:
            each.close()
        follower.serves("1")
    same([event for event in follower.events if event["event"] == "failed"], [], "the failures are")

    def sockets():
        folder = f"/proc/{follower.process.pid}/fd"
        return sum(os.path.realpath(f"{folder}/{name}").count("socket:") for name in os.listdir(folder))
    until("the follower had one connection", lambda: sockets() == 1, PATIENCE, pause=0.2)


def test_both_sites_and_a_local_store_know_their_followers(world):
    """The primary sees and waits for a follower at the standby. With --local, the follower's own process answers."""
    site, standby, local = world.site(), world.site(), Local(world)
    roots = with_versions(site)
    follow(standby, site)
    eventually("the standby had the models", lambda: len(standby.versions("--stale")) == 2)
    with line(standby, site.token) as connection:
        report(connection, "far", servedRoot=roots["1"])
        same([(each["name"], each["isOfOtherSite"]) for each in followers(site)], [("far", True)], "the primary sees")
        site(*together(2, "--timeout", 5), status=69, says="far (/d) is not prepared")
        report(connection, "far", servedRoot=roots["1"], preparedRoot=roots["2"])
        standby(*together(2, "--timeout", PATIENCE), says="prepared by 1 follower.", HOLDFAST_TOKEN=site.token)
    standby.nodes[0].kill()
    site("model", "serving", says="The other site does not answer")

    with_versions(local)
    follower = Follower(local, "team/m@prod")
    follower.serves("1")
    local(*together(2, "--expect", 1, "--timeout", PATIENCE), says="prepared by 1 follower.")
    follower.serves("2")
    same(names(local), [socket.gethostname()], "the followers of the local store are")
