"""Orphans of the older release record no move of `latest`, and their tags are versions."""

from harness.checks import same
from harness.doors import node_door
from harness.hub_commits import commit, inline
from harness.pairs import await_standby

from ..Gateways.replayed_names import REPLAY, lose, pair, type_in
from .evicted import restart
from .rolling import await_features, previous


def test_orphans_of_the_older_release_are_replayed(world):
    def lost(site):
        for version in ("pushed@v2", "both@v2"):
            site.publish(version, content={"w": b"lost"})
        commit(node_door(site), "t/new", inline("w", b"commit"))
        node_door(site).request("POST", "/api/models/t/new/tag/main", {"tag": "best"})

    def latest(): return [primary.pull(name)["w"] for name in ("pushed", "both", "t/new")]

    with previous(world) as release:
        standby, primary = pair(release)
        await_features(standby)
        for version in ("pushed@v1", "both@v0"):
            standby.publish(version, content={"w": b"shared"})
        lose(standby, primary, lost, lambda site: site.publish("both@v1", content={"w": b"chosen"}))
        for site in (standby, primary):
            restart(site, site.nodes[0], world)
            site.world = world
        await_features(primary)
        await_standby(primary, standby)
        replay = standby.json(*REPLAY, status=3)
        same(replay["modelsUndecided"], ["pushed@latest"], "a person must decide about")
        same(latest(), [b"shared", b"chosen", b"commit"], "latest has")
        same(node_door(primary).get("/t/new/resolve/best/w").body, b"commit", "the tag has")
        type_in(standby, replay["commands"])
        same(latest(), [b"lost", b"lost", b"commit"], "after the commands, latest has")
