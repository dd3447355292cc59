"""Two sites, and strangers who tell one of them lies about the other. A site does not stop because of such a claim."""

import json
import os

from attacks import attack
from boundaries import prepare, send_forms
from impostors import ANSWERS, Impostor
from kinds import MESSAGES, NOWHERE
from node import Broken, until
from wire import CALL, REQUEST, Closed, Silence, text, u8, u32, v

EPOCHS = (2, 3, 65_534, 65_535, 2**63, 2**64 - 1)
# These requests may rightly switch over, promote or pause a site.
BY_RIGHT = ("switchover", "promote", "rejoin", "pause", "pace", "limit")


def site_status(cluster): return json.loads(cluster.run("site", "status", "--json").stdout)


def follow(standby, primary):
    """Makes one cluster the standby of another, as an operator does."""
    token = primary.run("site", "enroll").stdout.decode().strip()
    standby.run("site", "follow", "--primary", ",".join(node.endpoint for node in primary.nodes), "--token", token)
    until("the link was connected", lambda: site_status(standby)["link"] == "connected")


def report(site, lineage, epoch, seen, role=2):
    """What a site reports about itself: role 1 is a primary, 2 a standby."""
    return site + u8(role) + v(epoch) + v(seen) + lineage + v(0) + bytes(32)


def claim(epoch, lineage, site):
    """The request with which a client says that it has seen an epoch."""
    word = {"epoch": epoch, "lineage": lineage.hex(), "site": site.hex()}
    return text("site.epoch") + u8(1) + json.dumps(word).encode()


def say(cluster, kind, bodies):
    """Sends all these requests to every node at once, and waits for the answers."""
    for node in cluster.nodes:
        try:
            with cluster.connect(node) as connection:
                for body in bodies:
                    connection.send(kind, u32(2000) + body)
                for _ in bodies:
                    connection.receive(5)
        except (Closed, Silence):
            pass
        cluster.check_life(node, "what a stranger said of a site")


def pair_still_works(primary, standby):
    """The primary accepts writes, and they reach the standby."""
    primary.put("after", os.urandom(8).hex())
    revision = site_status(primary)["revision"]
    until("the standby followed", lambda: site_status(standby)["revision"] >= revision)


@attack(members=1)
def epochs_that_a_stranger_has_heard_of(cluster):
    """A stranger who claims a higher epoch cannot stop the writes of either site, whatever names he uses."""
    standby = cluster.another(members=1, writes=False)
    follow(standby, cluster)
    here, there = (site.identity(site.nodes[0]).lineage for site in (cluster, standby))
    for site in (cluster, standby):
        say(site, CALL, [claim(epoch, here, name) for epoch in EPOCHS for name in (os.urandom(16), here, there)])
    pair_still_works(cluster, standby)


@attack(members=1)
def polls_of_a_stranger(cluster):
    """A stranger who polls in a site's name cannot stop writes, or take that site's place."""
    standby = cluster.another(members=1, writes=False)
    follow(standby, cluster)
    here, there = (site.identity(site.nodes[0]).lineage for site in (cluster, standby))
    for site in (cluster, standby):
        for role in (1, 2, 3):
            reports = [report(name, here, epoch, epoch, role)
                       for epoch in EPOCHS for name in (os.urandom(16), here, there)]
            say(site, 72, [each + v(1000) + v(1) + text(NOWHERE) for each in reports])
            say(site, 88, reports)
    pair_still_works(cluster, standby)


@attack(members=1)
def a_false_primary(cluster):
    """If a cluster is told to follow somebody who answers nonsense, it does not change."""
    for answer in ANSWERS:
        with Impostor(cluster.identity(cluster.nodes[0]), answer) as impostor:
            cluster.run("site", "follow", "--primary", impostor.endpoint, "--token", "x" * 32, "--timeout", 2,
                        check=False)
    if site_status(cluster)["role"] != "alone":
        raise Broken(f"the cluster follows a false primary: {site_status(cluster)}")


@attack(members=1)
def boundary_values_for_two_sites(cluster):
    """Both sites of a pair answer every boundary value in the messages of sites."""
    standby = cluster.another(members=1, writes=False)
    prepare(cluster)
    follow(standby, cluster)
    for site in (cluster, standby):
        for message in MESSAGES:
            if message.name.startswith("site") and message.purpose == REQUEST and not message.name.endswith(BY_RIGHT):
                send_forms(site, message.purpose, message.kind, message.field.odd)
    pair_still_works(cluster, standby)
