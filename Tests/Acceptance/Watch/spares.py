"""Spares take the place of lost voters, and one command pauses what is automatic."""

import json
import signal

from harness.checks import expect, same
from harness.commands import new_token
from harness.node import Node
from harness.pairs import follow
from harness.ports import free_ports
from harness.waits import eventually

QUICK = {"replaceAfterMilliseconds": "2s"}


def add_spare(site):
    node = Node(len(site.nodes) + 1, *free_ports(), site.path("spare"))
    token = site("access", "token", "create", "--join").output.decode().strip()
    arguments = ["--spare", "--join", site.nodes[0].endpoint, "--join-token", token, "--listen", node.endpoint]
    node.start(site.program, arguments=arguments, environment=site.options["environment"])
    eventually("the spare was ready", lambda: "ready node=" in node.log.read_text() or node.ended)
    expect(not node.ended, f"the spare has ended: {node.log.read_text()[-1000:]}")
    site.nodes.append(node)
    return node


def voters(site):
    """Empty during an election, and while the voters change."""
    command = site.begin("cluster", "members", "--json").end(None)
    if command.status or command.json["changing"]:
        return []
    return [member["id"] for member in command.json["members"] if member["role"] == "voter"]


def silence(site, node, says):
    """Waits until the condition of a silent node says this about its future, and returns it."""
    def find():
        about = [each for each in site.status()["conditions"] if each.get("node") == node.number]
        return next((each for each in about if each["id"] == "node-silent" and says in each.get("automatic", "")), None)
    return eventually(f"the status said '{says}'", find)


def events(site, kind):
    return [each for each in map(json.loads, site("events", "--json").output.splitlines()) if each["kind"] == kind]


def test_a_spare_replaces_one_lost_voter(world):
    """Two spares do not vote. One replaces a lost voter once the pause is over, and the other waits for an hour."""
    site = world.site(3, settings=QUICK)
    site.publish("team/m@v1")
    site.write("before")
    first, second = add_spare(site), add_spare(site)
    site("cluster", "status", "--wait", "complete")
    same(voters(site), [1, 2, 3], "the voters are")
    same(site.json("automation", "status"), {"isPaused": False, "spares": [4, 5]}, "automation is")
    site("cluster", "members", says="Nodes 4, 5 are spares.")
    # A spare needs neither its token nor its flag again.
    first.kill()
    eventually("the silent spare was reported", lambda: site.condition("node-silent"))
    site.start(first)
    site("cluster", "status", "--wait", "complete")

    site("automation", "pause", "--reason", "new rack", says="Elections, renewals")
    same(len(events(site, "pause")), 1, "the events of the pause are")
    lost = site.leader()
    lost.kill()
    silence(site, lost, "because automation is paused")
    same(voters(site), [1, 2, 3], "during the pause, the voters are")
    site("automation", "resume", says="Automation is on.")
    rest = sorted({1, 2, 3} - {lost.number})
    eventually("the spare had its place", lambda: voters(site) == [*rest, 4])
    site.write("after")
    eventually("the events told it", lambda: events(site, "replaced"))
    decision = events(site, "replace")[0]
    witnesses = f"None of nodes {rest[0]}, {rest[1]} can reach it"
    expect(decision["isAutomatic"] and witnesses in " ".join(decision["reasons"]), decision)
    same(len(events(site, "resume")), 1, "the events of the end of the pause are")

    other = site.nodes[rest[0] - 1]
    other.kill()
    command = silence(site, other, "Node 5 (spare) takes its place at")["command"]
    same(command, f"holdfast cluster replace {other.number} 5={second.endpoint}", "the command is")
    site(*command.split()[1:])
    same((voters(site), site.json("automation", "status")["spares"]), ([rest[1], 4, 5], []), "at the end")
    site.holds(site.state)

    site.start(lost)
    eventually("the replaced node knew it", lambda: f"Node {lost.number} was removed" in lost.log.read_text())
    lost.kill()


def test_a_pause_is_kept_and_holds_suspensions_back(world):
    """A pause makes no revision, needs the right to change members, outlasts a restart, and is in the audit trail."""
    site = world.site(serve=["--auto-suspend"])
    reader, operator = new_token(site, "ci"), new_token(site, "night-shift", "administrator")
    revision = site.status()["revision"]
    site("automation", "pause", HOLDFAST_TOKEN=reader, status="failure", says="members")
    site("automation", "pause", "--reason", "x" * 201, status="failure", says="at most 200 bytes")
    paused = site.json("automation", "pause", "--reason", "a\x1b[2Jb", HOLDFAST_TOKEN=operator)
    expect(paused["isPaused"] and "night-shift" in paused["by"], paused)
    same(site.json("automation", "pause"), paused, "a second pause gives")
    expect(b"\x1b" not in site("automation", "status").output, "the reason reaches the terminal as it is")
    site.nodes[0].kill()
    site.start(site.nodes[0])
    expect("night-shift" not in site.condition("automation-paused"), "the status names a token")
    same((site.json("automation", "status"), site.status()["revision"]), (paused, revision), "after a restart")
    site("audit", says="automation.pause")

    def state():
        return next(each["state"] for each in site.json("access", "token", "list")["tokens"] if each["name"] == "ci")
    for _ in range(100):
        site("automation", "resume", HOLDFAST_TOKEN=reader, status="failure")
    eventually("the refusals were noticed", lambda: site.condition("many-refusals"))
    same(state(), "active", "during the pause, the token is")
    site("automation", "resume")
    eventually("the token was suspended", lambda: state() == "suspended")
    eventually("the events told it", lambda: events(site, "suspend"))


def test_a_spare_is_refused_where_it_cannot_work(world):
    """Without a cluster, and beside --replace, a spare ends and says what to do."""
    spare = ["serve", "--data", world.path("spare"), "--spare", "--listen", "127.0.0.1:0"]
    world(*spare, status="failure", says="Add --join")
    site = world.site()
    spare += ["--join", site.nodes[0].endpoint, "--join-token", site.token]
    world(*spare, "--replace", 1, status="failure", says="Leave out --replace or --spare")
    site("automation", "resume", says="There is no spare.")


def test_a_standby_replaces_a_voter_that_hangs(world):
    """A standby has its own spares and its own pause. A process that hangs counts as gone."""
    primary, standby = world.site(), world.site(3, settings=QUICK)
    follow(standby, primary)
    primary.publish("team/m@v1")
    primary("automation", "pause")
    add_spare(standby)
    hanging = standby.leader()
    hanging.process.send_signal(signal.SIGSTOP)
    eventually("the spare had its place", lambda: voters(standby) == sorted({1, 2, 3, 4} - {hanging.number}))
    hanging.kill()
    standby("automation", "pause", says="is paused")
    primary("automation", "resume")
    expect(standby.json("automation", "status")["isPaused"], "the primary has ended the standby's pause")
    eventually("the standby had the model", lambda: "team/m@v1" in standby.versions("--stale"))


def test_a_lost_quorum_is_left_to_a_person(world):
    """Spares repair no lost quorum, but a person can recover the cluster from one."""
    site = world.site(3, settings=QUICK)
    site.publish("team/m@v1")
    spare = add_spare(site)
    site("cluster", "status", "--wait", "complete")
    for node in site.nodes[:2]:
        node.kill()
    same(site.json("automation", "status"), {"isPaused": False, "spares": [4]}, "without a quorum")
    for node in site.nodes:
        node.kill()
    world("cluster", "recover", "--from-survivors", "--data", spare.directory, "--yes")
    site.start(spare)
    site("cluster", "status", "--wait", "ready")
    same((voters(site), site.json("automation", "status")["spares"]), ([4], []), "after the recovery")
    site.holds(site.state)
