"""A damaged file is no copy."""

import contextlib
import os

from harness.checks import Broken
from harness.doors import node_door
from harness.homes import QUICK, Home, stored
from harness.hub_commits import address, by_hash, commit
from harness.pairs import await_standby, follow
from harness.waits import eventually

from .last_copies import flip, flipped, with_version
from .whereabouts import places


def long_file(): return {"w.dat": os.urandom(4 * 2**20 + 300_000)}


def tail(node):
    file = sorted(node.directory.glob("chunks/??/*"), key=lambda file: file.stat().st_size)[-2]
    file.chmod(0o600)
    return file


def test_a_standby_with_a_cut_file_does_not_take_over(world):
    """Its bucket has lost that object, which a listing would show."""
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    primary.publish("m@1", content=long_file())
    await_standby(primary, standby)
    stored(standby)
    standby("bucket", "check")
    os.truncate(tail(standby.nodes[0]), 1000)
    home.liar.change({home.largest(2)[0]: None})
    eventually("the sites switched over", lambda: primary("site", "switchover", status=None).status == 0)
    primary.nodes[0].kill()
    standby.token = primary.token
    standby.holds(primary.state)


def test_a_leaver_relies_on_no_unread_file(world):
    """The object and the other holder's file each have a wrong bit."""
    site, home = with_version(world, long_file(), 3, is_cold=False)
    site("cluster", "status", "--wait", "complete")
    leader = site.nodes[site.status()["leader"] - 1]
    leaver, other = (node for node in site.nodes if node is not leader)
    for file in leader.directory.glob("chunks/??/*"):
        file.unlink()
    tail(other).write_bytes(flipped(tail(other).read_bytes()))
    flip(home, home.largest(2)[0])
    site("cluster", "remove", leaver.number, "--timeout", 40)
    eventually("the node had left", lambda: leaver.ended)
    site.nodes.remove(leaver)
    site("cluster", "status", "--wait", "complete")
    site.holds(site.state)


def test_a_receipt_rests_on_no_cut_file(world):
    """Two of three voters have one, and the object has a wrong bit. The publish does not read that chunk."""
    data = os.urandom(12 * 2**20 + 300_000)
    site, home = with_version(world, {"w.dat": data}, 3, is_cold=False)
    site("cluster", "status", "--wait", "complete")
    site("cluster", "transfer-leader", 1)
    for node in site.nodes:
        file, = (each for each in node.directory.glob("chunks/??/*") if data[6 * 2**20:][:64] in each.read_bytes())
        file.chmod(0o600)
        file.unlink() if node.number == 3 else os.truncate(file, 1000)
    for name in home.largest(3):
        flip(home, name)
    site.publish("n@1", content={"w.dat": data})
    site.pull("n@1")


def test_a_cut_file_is_not_whole_beside_a_bucket(world):
    """The bucket has the whole version."""
    site, _ = with_version(world, long_file(), is_cold=False)
    os.truncate(tail(site.nodes[0]), 1000)
    eventually("the node noticed the cut", lambda: places(site, "m@1")["node"][0] == "evicted")


def test_a_hub_upload_of_the_same_files_succeeds_only_if_they_can_be_pulled(world):
    """The only node has a wrong bit. The first attempt finds it, and a later one sends the file."""
    site, files = world.site(), long_file()
    site.publish("m@1", content=files)
    site("cluster", "status", "--wait", "complete")
    file, door = tail(site.nodes[0]), node_door(site)
    file.write_bytes(flipped(file.read_bytes()))

    def upload():
        if place := address(door, "m", files["w.dat"]):
            door.request("PUT", place, files["w.dat"])
        with contextlib.suppress(Broken):
            commit(door, "m", by_hash("w.dat", files["w.dat"]))
            return True
    eventually("an upload succeeded", upload)
    site.holds(site.state)
