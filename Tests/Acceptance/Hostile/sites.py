"""Two sites, and attackers with a token, with a false certificate, or with a stolen key of the other site."""

import json
import os

import pytest

from harness.checks import Broken
from harness.pairs import follow, site_status
from harness.waits import until
from harness.wire import (BULK, CALL, CLIENT, CONSENSUS, REQUEST, Closed, Refused, Silence, call, envelope, text, u8,
                          u32, v)

from .boundaries import prepare, send_forms
from .impostors import ANSWERS, Impostor
from .keys import Keys
from .kinds import MESSAGES, NOWHERE

EPOCHS = (2, 3, 65_534, 65_535, 2**63, 2**64 - 1)
# These requests may rightly switch over, promote or pause a site.
BY_RIGHT = ("switchover", "promote", "rejoin", "pause", "pace", "limit")
# Only the other site may send these, so an administrator's forms would never reach their handlers.
OF_THE_LINK = ("vouch", "missingVersions", "trouble", "hashes", "uploads", "pairs", "sitePoll", "siteChunks",
               "siteSeed", "siteRows")
PERMISSION_DENIED = 6


def node_of(site, stolen=True):
    """How a node of `site` says hello to its other site."""
    return CLIENT.but(keys=Keys(site.nodes[0], stolen))


def expect_denied(cluster, identity, kind, body, purpose=REQUEST):
    with cluster.connect(purpose=purpose, identity=identity) as connection:
        try:
            connection.ask(kind, u32(5000) + body)
        except Refused as refusal:
            if refusal.code == PERMISSION_DENIED:
                return
            raise
    raise Broken(f"a request of kind {kind} was answered: {body[:30]}")


def expect_no_welcome(cluster, identity, purpose, who):
    try:
        cluster.connect(purpose=purpose, identity=identity).close()
    except Closed:
        return
    raise Broken(f"{who} was let in")


def report(site, lineage, epoch, seen, role=2):
    """What a site reports about itself: role 1 is a primary, 2 a standby."""
    return site + u8(role) + v(epoch) + v(seen) + lineage + v(0) + bytes(32)


def claim(epoch, lineage, site):
    """The request with which a client says that it has seen an epoch."""
    word = {"epoch": epoch, "lineage": lineage.hex(), "site": site.hex()}
    return text("site.epoch") + u8(1) + json.dumps(word).encode()


def say(cluster, kind, bodies, identity=CLIENT):
    """Sends all these requests to every node at once, and waits for the answers."""
    for node in cluster.nodes:
        with cluster.connect(node, identity=identity) as connection:
            try:
                for body in bodies:
                    connection.send(kind, u32(2000) + body)
                for _ in bodies:
                    connection.receive(5)
            except (Closed, Silence):
                pass
        cluster.check_life(node, "what a liar said of a site")


def pair_still_works(primary, standby):
    """The primary accepts writes, and they reach the standby."""
    primary.put("after", os.urandom(8).hex())
    revision = site_status(primary)["revision"]
    until("the standby followed", lambda: site_status(standby)["revision"] >= revision)


@pytest.mark.own_cluster(members=1)
def test_epochs_that_a_client_has_heard_of(cluster):
    """A client who claims a higher epoch cannot stop the writes of either site, whatever names he uses."""
    standby = cluster.another(members=1, writes=False)
    follow(standby, cluster)
    here, there = (site.identity(site.nodes[0]).lineage for site in (cluster, standby))
    for site in (cluster, standby):
        say(site, CALL, [claim(epoch, here, name) for epoch in EPOCHS for name in (os.urandom(16), here, there)])
    pair_still_works(cluster, standby)


@pytest.mark.own_cluster(members=1)
def test_the_link_and_nothing_else_cve_2021_37219(cluster):
    """Only a key of the other site opens the link, until that site is replaced. The key opens nothing else."""
    standby = cluster.another(members=1, writes=False)
    follow(standby, cluster)
    member = cluster.identity(cluster.nodes[0])
    poll = report(standby.identity(standby.nodes[0]).lineage, member.lineage, 1, 1) + v(1000) + v(0) + v(0)
    thief = node_of(standby)
    with cluster.connect(identity=thief) as connection:
        connection.ask(72, u32(5000) + poll)
    expect_denied(cluster, CLIENT, 72, poll)
    expect_denied(cluster, CLIENT, 80, bytes(32), BULK)
    expect_no_welcome(cluster, node_of(standby, stolen=False), REQUEST, "a copy of the standby's chain")
    expect_denied(cluster, thief, 32, envelope(u8(1) + text("key") + text("value") + v(0)))
    expect_denied(cluster, thief, CALL, call("site.enroll", milliseconds=1000))
    newcomer = member.but(node=2, configuration=2**40, keys=Keys(standby.nodes[0], stolen=True, number=2))
    for purpose in (CONSENSUS, REQUEST):
        expect_no_welcome(cluster, newcomer, purpose, "the standby as a member")
    third = cluster.another(members=1, writes=False)
    follow(third, cluster)
    expect_denied(cluster, thief, CALL, call("site.uploads"))
    expect_denied(cluster, thief, 80, bytes(32), BULK)
    pair_still_works(cluster, third)


@pytest.mark.own_cluster(members=1)
def test_polls_of_a_thief(cluster):
    """Somebody who polls with a stolen key of a site cannot stop writes, or take that site's place."""
    standby = cluster.another(members=1, writes=False)
    follow(standby, cluster)
    here, there = (site.identity(site.nodes[0]).lineage for site in (cluster, standby))
    for site, thief in ((cluster, node_of(standby)), (standby, node_of(cluster))):
        for role in (1, 2, 3):
            reports = [report(name, here, epoch, epoch, role)
                       for epoch in EPOCHS for name in (os.urandom(16), here, there)]
            say(site, 72, [each + v(1000) + v(1) + text(NOWHERE) + v(0) for each in reports], thief)
            say(site, 88, reports, thief)
    pair_still_works(cluster, standby)


@pytest.mark.own_cluster(members=1)
def test_a_false_primary(cluster):
    """A false primary never sees the token. One that has the key and answers nonsense changes nothing."""
    standby = cluster.another(members=1, writes=False)
    token = cluster.run("site", "enroll").stdout.decode().strip()

    def hears_hello(identity, answer):
        with Impostor(identity, answer) as impostor:
            standby.run("site", "follow", "--primary", impostor.endpoint, "--token", token, "--timeout", 2, check=False)
            return any(connection.purpose for connection in impostor.connections)

    thief = cluster.stolen(cluster.nodes[0])
    if hears_hello(thief.but(keys=Keys(cluster.nodes[0], stolen=False)), ANSWERS[0]):
        raise Broken("the token went to somebody who has only a copy of the primary's chain")
    if not any([hears_hello(thief, answer) for answer in ANSWERS]):
        raise Broken("the attack never reached the standby")
    if site_status(standby)["role"] != "alone":
        raise Broken(f"the cluster follows a false primary: {site_status(standby)}")


@pytest.mark.own_cluster(members=1)
def test_boundary_values_for_two_sites(cluster):
    """Both sites of a pair answer every boundary value in the messages of sites."""
    standby = cluster.another(members=1, writes=False)
    prepare(cluster)
    follow(standby, cluster)
    for site, thief in ((cluster, node_of(standby)), (standby, node_of(cluster))):
        for message in MESSAGES:
            if message.name.startswith("site") and message.purpose == REQUEST and not message.name.endswith(BY_RIGHT):
                send_forms(site, message.purpose, message.kind, message.field.odd,
                           identity=thief if message.name.endswith(OF_THE_LINK) else CLIENT)
    pair_still_works(cluster, standby)
