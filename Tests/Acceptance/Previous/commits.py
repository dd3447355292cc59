"""Hub clients commit at upgraded nodes, while an older member keeps the feature version down."""

import concurrent.futures

from harness.checks import same
from harness.doors import node_door
from harness.hub_commits import commit, inline

from .rolling import await_features, previous


def test_a_commit_that_loses_its_race_deletes_no_version_that_was_latest(world):
    with previous(world) as old:
        site = old.site(3)
        await_features(site)
        site.publish("org/m@1", content={"f": b"1"})
        site("model", "alias", "set", "org/m", "dev", 1)
        for node in site.nodes[:2]:
            node.kill()
            node.start(world.program)
            site("cluster", "status", "--wait", "ready")
        doors = [node_door(site, node) for node in site.nodes[:2]]

        def write(number):
            for step in range(12):
                commit(doors[number], "org/m", inline(f"{number}-{step}", b"x"), branch="dev")

        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(write, range(2)))
        same(len(doors[0].get("/api/models/org/m/tree/dev").json), 25, "the number of files of the branch is")
        deleted = site.json("model", "list", "--deleted")["models"]
        same([each for each in deleted if each["labels"].get("holdfast.ref") != "refs/heads/dev"], [],
             "besides the commits that have lost, the deleted versions are")
        same(site.pull("org/m"), {"f": b"1"}, "latest has")
