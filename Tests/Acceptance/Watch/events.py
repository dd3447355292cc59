"""`holdfast events`, and the setting alertCommand."""

import json
import shlex
import signal

import pytest

from harness.checks import expect, in_full, same
from harness.waits import eventually, until


def events(caller, *options, **environment):
    return [json.loads(line) for line in caller("events", "--json", *options, **environment).output.splitlines()]


class Alerts:
    """A file that the command appends to."""

    def __init__(self, world):
        self.file = world.path("it's the alerts")
        self.file.touch()
        self.command = f"cat >>{shlex.quote(str(self.file))}"

    def of(self, name, node=None):
        found = map(json.loads, self.file.read_text().split("\n")[:-1])
        return [each for each in found if (each["id"], each.get("node")) == (name, node)]

    def states(self, name, node=None): return [each["state"] for each in self.of(name, node)]

    def wait(self, state, name, node=None):
        until(f"{name} {state}", lambda: self.states(name, node)[-1:] == [state], 120, pause=0.1)
        return self.of(name, node)[-1]


def pause_backups(world, site):
    """Raises `backup-stopped`, which only a leader knows."""
    site("backup", "init", f"file://{world.path('repository')}", "--name", "main", "--paused", "--no-encryption")


def test_events_and_alerts_outlast_leaders_and_the_quorum(world):
    """Each change alerts once. A new leader neither repeats nor ends a condition, and a dead node's events stay."""
    alerts = Alerts(world)
    site = world.site(3, settings={"alertCommand": alerts.command})
    pause_backups(world, site)
    began = alerts.wait("began", "backup-stopped")
    same((began["cluster"], began["severity"], began["command"]),
         (site.name, "warning", "holdfast backup schedule resume"), "the alert has")
    for node in site.nodes:
        kinds = [each["kind"] for each in events(site, HOLDFAST_ENDPOINT=node.endpoint)]
        expect("condition-began" in kinds, f"{node} lacks the event")
    watch = site.begin("events", "--watch", "--json")

    first = site.leader()
    first.kill()
    alerts.wait("began", "node-silent", first.number)
    second = site.leader()
    events(site, HOLDFAST_ENDPOINT=next(node for node in site.nodes if node.runs and node is not second).endpoint)
    second.kill()
    same(alerts.wait("began", "no-quorum")["severity"], "critical", "a lost quorum is")
    listed = events(site)
    same({each["node"] for each in listed if each["kind"] == "start"}, {1, 2, 3}, "the starts are those of")
    expect({each["node"] for each in listed if each["kind"] == "leader"} >= {first.number, second.number}, listed)
    expect(any(each["text"] == "These members vote: node 1, node 2, node 3." for each in listed), listed)
    site("events", says="critical Only 1 of 3 nodes answers")

    for node in (first, second):
        site.start(node)
    alerts.wait("ended", "no-quorum")
    alerts.wait("ended", "node-silent", first.number)
    same(alerts.states("node-silent", first.number), ["began", "ended"], "the alerts about the first leader are")
    same(alerts.states("backup-stopped"), ["began"], "the alerts about the backups are")
    watch.process.send_signal(signal.SIGINT)
    watched = [(each["node"], each["number"]) for each in map(json.loads, watch.end().output.splitlines())]
    same(len(watched), len(set(watched)), "with repetitions, the number of watched events is")
    expect({(each["node"], each["number"]) for each in listed} <= set(watched), "the watch has missed events")

    if in_full("the end of the alert about backups"):
        site("backup", "schedule", "resume")
        alerts.wait("ended", "backup-stopped")
        same(alerts.states("backup-stopped"), ["began", "ended"], "the alerts about the backups are")


def test_a_condition_ends_although_its_first_witness_has_lost_the_event(world):
    """The leader crashes before it has saved the beginning, and leads again."""
    alerts = Alerts(world)
    site = world.site(3, settings={"alertCommand": alerts.command})
    leader = site.leader()
    absent, other = (node for node in site.nodes if node is not leader)
    absent.kill()
    alerts.wait("began", "node-silent", absent.number)
    events(site, HOLDFAST_ENDPOINT=other.endpoint)
    leader.kill()
    (leader.directory / "events/list").unlink(missing_ok=True)
    site.start(leader)
    eventually("it led again", lambda: site("cluster", "transfer-leader", leader.number, status=None).status == 0)
    site.start(absent)
    alerts.wait("ended", "node-silent", absent.number)
    same(alerts.states("node-silent", absent.number), ["began", "ended"], "the alerts are")


def test_one_node_keeps_its_events_and_tells_of_a_failed_alert(world):
    """The events outlast a stop and a damaged line. They need the right to see the status. A local store makes none."""
    site = world.site(serve=["--alert-command", "exit 3"])
    node = site.nodes[0]
    pause_backups(world, site)
    failed = eventually("the alert failed", lambda: [each for each in events(site) if each["kind"] == "alert-failed"])
    same(failed[0]["reasons"], ["The command failed with status 3."], "the reasons are")
    site("events", says="- The command failed with status 3.")
    same(len(events(site, "--limit", 2)), 2, "the number of events is")
    same(events(site, "--since", "2999-01-01"), [], "the events of the future are")
    site("events", "--limit", 0, status="failure", says="--limit must be 1 or more")
    site("events", "--since", "then", status="failure", says="then")
    site("access", "role", "set", "monitor", "metrics")
    token = site("access", "token", "create", "monitor", "--role", "monitor").output.decode().strip()
    site("events", status="failure", says="status", HOLDFAST_TOKEN=token)

    before = events(site)
    node.process.terminate()
    same(node.process.wait(timeout=60), 0, "the node ended with")
    with open(node.directory / "events/list", "ab") as file:
        file.write(b'{"kind":\xff\n')
    same(events(world, "--local", node.directory)[-1]["kind"], "stop", "the last event in the directory is")
    site.start(node)
    site("cluster", "status", "--wait", "ready")
    after = events(site)
    same(after[:len(before)], before, "the old events are")
    life = [each["kind"] for each in after if each["kind"] in ("start", "stop")]
    same(life, ["start", "stop", "start"], "the node did")

    store = world.path("store")
    world("key", "put", "a", "b", "--local", store)
    world("events", "--local", store, says="There is no such event.")
    expect(not (store / "events").exists(), "a local store has made a file of events")


def test_an_alert_is_repeated_until_it_is_delivered(world):
    """The receiver is down for longer than the node that has the alert lives."""
    alerts, receiver = Alerts(world), world.path("receiver")
    site = world.site(settings={"alertCommand": f"test -e {receiver} && {alerts.command}"})
    node = site.nodes[0]
    pause_backups(world, site)
    eventually("the failure was saved", lambda: (file := node.directory / "events/list").exists()
               and "alert-failed" in file.read_text())
    node.kill()
    site.start(node)
    receiver.touch()
    eventually("the alert was delivered", lambda: "alert-delivered" in [each["kind"] for each in events(site)])
    same(alerts.states("backup-stopped"), ["began"], "the alerts are")


@pytest.mark.long
def test_one_follower_alerts_for_all_and_survives_a_hanging_command(world):
    """The other members have no command. The first call hangs, is ended and repeated, and holds back no other."""
    alerts, site = Alerts(world), world.site(3)
    leader = site.leader()
    node, other = (each for each in site.nodes if each is not leader)
    node.kill()
    command = f"mkdir {world.path('first')} 2>/dev/null && sleep 999; {alerts.command}"
    node.start(site.program, arguments=["--alert-command", command])
    site("cluster", "status", "--wait", "ready")
    pause_backups(world, site)
    eventually("the command was ended", lambda: "did not end within" in site("events").text)
    other.kill()
    alerts.wait("began", "node-silent", other.number)
    alerts.wait("began", "backup-stopped")
