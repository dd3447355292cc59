"""The files of Cluster/monitoring, with Debian's Prometheus."""

import fcntl
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import urllib.error
import urllib.parse
import urllib.request

from harness.checks import expect, in_full, same
from harness.clients import CACHE, Missing, call
from harness.paths import REPOSITORY
from harness.ports import free_ports
from harness.waits import eventually, until

FILES = REPOSITORY / "Cluster/monitoring"


def prometheus_program(name):
    """`prometheus` or `promtool`. The package is only unpacked, because an installation would start a server."""
    if found := shutil.which(name):
        return found
    place = CACHE / "prometheus"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(place.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not place.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as work:
                download = ("env", "-C", work, "apt-get", "download", "prometheus")
                try:
                    call(*download)
                except Missing:
                    call("apt-get", "update")
                    call(*download)
                call("dpkg", "-x", *pathlib.Path(work).glob("*.deb"), f"{work}/files")
                os.rename(f"{work}/files/usr/bin", place)
    return place / name


def promtool(*words, text=""):
    done = subprocess.run([prometheus_program("promtool"), *words], input=text, capture_output=True, text=True)
    expect(done.returncode == 0, f"promtool {words[0]} {words[1]}: {done.stdout} {done.stderr}")


class Prometheus:
    """A server with the example's configuration. Only its targets and its times are changed."""

    def __init__(self, world, east, west):
        work, self.address = world.path("prometheus"), f"127.0.0.1:{free_ports()[0]}"
        work.mkdir()
        east("access", "role", "set", "monitor", "metrics")
        token = east("access", "token", "create", "prometheus", "--role", "monitor").output
        (work / "prometheus.token").write_bytes(token)
        (work / "ca.pem").write_bytes(east("access", "certificate").output + west("access", "certificate").output)
        text = re.sub(r"alerting:\n( .*\n)+", "", (FILES / "prometheus.yml").read_text()).replace("15s", "1s")
        for name, site in (("east", east), ("west", west)):
            text = re.sub(rf'\["hf1\.{name}.*\]', json.dumps([node.endpoint for node in site.nodes]), text)
        expect(".example" not in text and "9093" not in text, f"an address of the example is left: {text}")
        (work / "prometheus.yml").write_text(text)
        rules = (FILES / "alerts.yml").read_text()
        if not in_full("the alerts' real waiting times"):
            rules = re.sub(r"for: [12]m", "for: 2s", rules)
        (work / "alerts.yml").write_text(rules)
        with open(work / "log", "w") as log:
            world.spawn(
                [prometheus_program("prometheus"), f"--config.file={work}/prometheus.yml",
                 f"--storage.tsdb.path={work}/data", f"--web.listen-address={self.address}"], stdout=log, stderr=log)

    def query(self, expression):
        """No series while the server starts."""
        url = f"http://{self.address}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as answer:
                return json.load(answer)["data"]["result"]
        except urllib.error.HTTPError as error:
            expect(error.code == 503, f"Prometheus refuses {expression}: {error.read()}")
        except urllib.error.URLError as error:
            expect(isinstance(error.reason, ConnectionRefusedError), error)
        return []

    def pages(self):
        firing = self.query('ALERTS{alertstate="firing", severity="critical"}')
        return {(each["metric"]["alertname"], each["metric"].get("site")) for each in firing}


def test_each_alert_rule_fires_and_is_silent(world):
    """promtool accepts the files, and each rule has a case in which it fires and one in which it does not."""
    promtool("check", "config", "--syntax-only", FILES / "prometheus.yml")
    promtool("test", "rules", FILES / "alerts-test.yml")
    rules = set(re.findall(r"- alert: (\w+)", (FILES / "alerts.yml").read_text()))
    cases = (FILES / "alerts-test.yml").read_text()
    same(set(re.findall(r"alertname: (\w+), eval_time: \w+, exp_alerts: \[\]", cases)), rules, "the silent rules are")
    same(set(re.findall(r"alertname: (\w+)\n.*\n +exp_alerts:\n", cases)), rules, "the firing rules are")


def test_a_dead_primary_site_pages(world):
    """Prometheus and alertCommand both tell of it. The rules and the dashboard use only metrics that the nodes have."""
    prometheus_program("prometheus")
    alerts = world.path("alerts")
    alerts.touch()
    east, west = world.site(), world.site(settings={"alertCommand": f"cat >>{alerts}"})
    token = east.json("site", "enroll")["token"]
    west("site", "follow", "--primary", east.nodes[0].endpoint, "--token", token)
    server = Prometheus(world, east, west)
    east("backup", "init", f"file://{world.path('repository')}", "--name", "main", "--paused", "--no-encryption")
    east.publish("model@1")
    # promtool objects to the unit in this released name, which has to stay.
    promtool("check", "metrics", text=re.sub(r"(?m)^(# \w+ )?holdfast_certificate_days_left .*\n", "",
                                             east("node", "metrics").output.decode()))
    eventually("Prometheus saw both sites, and a recovery point", lambda: len(server.query("up == 1")) == 2
               and server.query("holdfast_site_recovery_point_seconds >= 0"))
    for panel in json.loads((FILES / "dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            expression = target["expr"].replace("$site", ".*").replace("$__rate_interval", "1m")
            eventually(f"the panel '{panel['title']}' had data", lambda expression=expression: server.query(expression))
    for name in set(re.findall(r"holdfast_\w+", (FILES / "alerts.yml").read_text())):
        expect(server.query(name), f"a rule uses {name}, which no node has")
    eventually("nothing paged", lambda: not server.pages())

    alerts.write_text("")
    east.nodes[0].kill()
    wanted = {("HoldfastPrimaryDown", "west"), ("HoldfastNoLeader", "east"), ("HoldfastNodeDown", "east")}
    if in_full("the alert about the RPO"):
        wanted.add(("HoldfastRecoveryPointBeyondGoal", "west"))
    until("the dead primary paged", lambda: server.pages() >= wanted, 400, pause=0.5)
    expect(("HoldfastNoLeader", "west") not in server.pages(), "the standby has a leader")
    eventually("the standby ran its command", lambda: '"id":"site-silent","severity":"critical"' in alerts.read_text())
    west("events", says="This site is the standby")
