"""Two sites get refs by a rolling upgrade, while a gateway and a follower of the previous release keep running."""

import concurrent.futures
import threading

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.pairs import await_refs, await_standby, follow
from harness.waits import eventually

from ..Followers.following import Follower
from .evicted import restart
from .rolling import Client, previous

FILES = {"/org/m/resolve/main/f": b"highest", "/org/m/resolve/v1/f": b"last", "/pub/x/resolve/main/f": b"mirrored"}


def read_until(door, is_over):
    """A node that restarts may fail a read, but no name is lost or gives other bytes. Returns how many were read."""
    count = 0
    while not is_over.wait(0.05):
        for path, wanted in FILES.items():
            answer = door.get(path, status=None)
            expect(answer.status >= 500 or answer.body == wanted, f"{path} got {answer.status}: {answer.body[:200]}")
            count += answer.status == 200
    return count


def has_files(door, files):
    same({path: door.get(path).body for path in files}, files, "the files are")


def test_names_keep_their_bytes_and_then_latest_is_the_last_push(world):
    hub = FakeHub(world)
    hub.commit("pub/x", {"f": b"mirrored"})
    with previous(world) as old:
        primary, standby = old.site(3), old.site()
        follow(standby, primary)
        standby.token = primary.token
        eventually("both had feature version 5",
                   lambda: all(site.status()["featureVersion"] == 5 for site in (primary, standby)))
        primary.publish("org/m@f3a9c1e", content={"f": b"highest"})
        primary.publish("org/m@a7b20d4", content={"f": b"last"})
        gateway = Gateway(primary, "--upstream", hub.url, is_open=False).acting(primary.token)
        gateway.request("POST", "/api/models/org/m/tag/a7b20d4", {"tag": "v1"})
        eventually("the file was fetched", lambda: gateway.get("/pub/x/resolve/main/f", status=None).status == 200)
        eventually("the commit was whole", lambda: any(each.startswith("pub/x@") for each in primary.versions()))
        await_standby(primary, standby)
        follower = Follower(primary, "org/m@latest")
        follower.serves("f3a9c1e")

        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            reads = pool.submit(read_until, gateway, is_over)
            try:
                for site in (standby, primary):
                    for node in site.nodes:
                        restart(site, node, world)
                        has_files(node_door(site, node), FILES)
                await_refs(Client(world, primary), "org/m")
                has_files(gateway, FILES)
            finally:
                is_over.set()
            expect(reads.result(), "the gateway has served nothing during the upgrade")

        primary.publish("org/m@b000000", content={"f": b"a fix by an old client"})
        has_files(gateway, FILES)
        primary.world = world
        primary.publish("org/m@c5d6e7f", content={"f": b"new"})
        follower.serves("c5d6e7f")
        await_standby(primary, standby)
        for door in (gateway, node_door(primary), node_door(standby)):
            has_files(door, FILES | {"/org/m/resolve/main/f": b"new"})
        same(Client(world, primary).pull("org/m"), {"f": b"new"}, "latest has")
