"""The standby is upgraded first, so its orphans may go to a primary of the older release."""

import pytest

from harness.checks import same
from harness.doors import node_door
from harness.pairs import await_standby

from ..Gateways.replayed_choices import acts, expect_mains
from ..Gateways.replayed_names import lose, pair
from .evicted import restart
from .rolling import await_features, previous


@pytest.mark.parametrize("upgraded", ["no site", "the standby", "both sites"])
def test_orphans_of_the_older_release_are_replayed(world, upgraded):
    with previous(world) as release:
        standby, primary = pair(release)
        await_features(standby)
        two = "push v1, push v2"
        acts(pushed=two, deleted=two, retired=two, pinned=two, both=two, hub="commit", source="push v1",
             aged="push v1, push v2, retire v1")(standby)
        lost = acts(pushed="push v3", deleted="delete v2", retired="retire v2", pinned="main v1", both="push v3",
                    hub="tag best", source="move target", aged="push v3", new="commit")
        lose(standby, primary, lost, acts(both="push v4"))
        for site in {"no site": [], "the standby": [standby], "both sites": [standby, primary]}[upgraded]:
            restart(site, site.nodes[0], world)
        await_standby(primary, standby)
        standby.world = world
        standby("site", "orphans", "replay", "--if-unchanged")
        expect_mains(primary, pushed="v3", deleted="v1", retired="v1", pinned="v1", both="v4", hub="commit",
                     source=404, target="v1", aged="v3", new="commit")
        same(primary.pull("t/both@v3")["w"], b"v3", "the lower version has")
        same(node_door(primary).get("/t/hub/resolve/best/w").body, b"commit", "the tag has")
