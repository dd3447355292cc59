"""No success rests on an object that nobody has read."""

import os
import subprocess
import threading

from harness.checks import expect, same
from harness.doors import node_door
from harness.homes import QUICK, Home, drop_cache, runs_out, stored
from harness.hub_commits import address, by_hash, commit
from harness.pairs import await_standby, follow
from harness.waits import eventually, seldom

from .newcomers import replace_only_node


def flipped(data): return data[:500] + bytes([data[500] ^ 1]) + data[501:]


def flip(home, name): home.liar.change({name: flipped(home.liar.objects[name])})


def uneven(): return {f"{number}.bin": os.urandom(20_000 + 5_000 * number) for number in range(4)}


def with_version(world, files, members=1, is_cold=True):
    site = world.site(members, settings=QUICK)
    home = Home(site)
    site.publish("m@1", content=files)
    stored(site)
    for node in site.nodes if is_cold else []:
        drop_cache(site, node)
    return site, home


def test_no_node_leaves_with_the_last_copy(world):
    """The object has a wrong bit, which no listing shows."""
    site, home = with_version(world, uneven(), is_cold=False)
    flip(home, *home.largest(1))
    replace_only_node(site)
    site.holds(site.state)


def evict(node, bytes_max):
    for file in node.directory.glob("chunks/??/*"):
        if 20_000 <= file.stat().st_size < bytes_max:
            file.unlink()


def with_two_holders(world):
    """Only the two followers have the largest chunk, and its object is damaged."""
    site, home = with_version(world, uneven(), 3, is_cold=False)
    site("cluster", "status", "--wait", "complete")
    leader = site.nodes[site.status()["leader"] - 1]
    evict(leader, 40_000)
    flip(home, *home.largest(1))
    return site, home, *(node for node in site.nodes if node is not leader)


def await_end(site, node):
    eventually(f"{node} had left", lambda: node.ended)
    site.nodes.remove(node)


def stall(home, name):
    has_begun, may_end = threading.Event(), threading.Event()

    def hook(request):
        if request.name == name and not request.range:
            has_begun.set()
            may_end.wait(50)
    home.liar.hook = hook
    return has_begun, may_end


def test_two_leaving_nodes_do_not_rely_on_each_other(world):
    """The first removal runs out of time, and is repeated after the second."""
    site, home, first, second = with_two_holders(world)
    evict(second, 30_000)
    has_begun, may_end = stall(home, home.largest(3)[0])
    eventually("the check had begun", lambda: (
        site("cluster", "remove", first.number, "--timeout", 3, status="failure") and has_begun.is_set()))
    may_end.set()
    for node in (second, first):
        site("cluster", "remove", node.number, "--timeout", 60)
        await_end(site, node)
    site.holds(site.state)


def test_a_restart_of_a_leaving_node_does_not_end_its_check(world):
    """The removal waits for it, even at another leader."""
    site, home, leaver, other = with_two_holders(world)
    evict(other, 40_000)
    has_begun, may_end = stall(home, *home.largest(1))
    removal = ("cluster", "remove", leaver.number, "--timeout")
    eventually("the check had begun", lambda: site(*removal, 3, status="failure") and has_begun.is_set())
    leaver.kill()
    site("cluster", "transfer-leader", other.number)
    site(*removal, 4, status="failure")
    site.start(leaver)
    may_end.set()
    site(*removal, 60)
    await_end(site, leaver)
    site.holds(site.state)


def test_a_leaving_node_catches_up_before_it_checks_its_cache(world):
    """It was down while the bucket was set, and has a long log to apply."""
    site = world.site(3, settings=QUICK)
    site.publish("m@1", content=uneven())
    site("cluster", "status", "--wait", "complete")
    eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 5)
    *staying, leaver = site.nodes
    leaver.kill()
    site("bench", "fill", "--rows", 60_000, "--clients", 64, "--value-bytes", 8)
    home = Home(site)
    stored(site)
    for node in staying:
        evict(node, 40_000)
    flip(home, *home.largest(1))
    before = {node: node.log.read_text().count("connected to node 3") for node in staying}
    site.start(leaver)
    eventually("the node was back", lambda: all(
        node.log.read_text().count("connected to node 3") > count for node, count in before.items()))
    site("cluster", "remove", leaver.number, "--timeout", 60)
    await_end(site, leaver)
    expect(site.pull("m@1") == site.state.models["m@1"], "the version has other bytes")


def test_the_disk_of_a_node_that_left_unchecked_repairs_the_bucket(world):
    """The steps of ReplaceNode.md."""
    site, _, leaver, other = with_two_holders(world)
    evict(other, 40_000)
    leaver.kill()
    site.nodes.remove(leaver)
    site("cluster", "remove", leaver.number, "--timeout", 60, says="bucket check --all")
    site("bucket", "check", "--all", status="failure")
    other.kill()
    subprocess.run(["cp", "-an", leaver.directory / "chunks", other.directory], check=True)
    site.start(other)
    stored(site)
    site.holds(site.state)


def test_no_wait_ends_as_complete_after_a_node_was_down_and_left_with_the_last_copy(world):
    """The operator erases the old disk when this wait ends."""
    site, home, leaver, other = with_two_holders(world)
    evict(other, 40_000)
    leaver.kill()
    site.nodes.remove(leaver)
    home.liar.change(dict.fromkeys(home.largest(1)))
    site("cluster", "remove", leaver.number, "--timeout", 60)
    site("cluster", "status", "--wait", "complete", "--timeout", 3, status=69)
    seldom("the status named the version", lambda: "m@1" in site("status", status=None).text)


def test_a_put_to_the_old_address_does_not_count_for_the_new_one(world):
    """It ends after the move."""
    site, home = with_version(world, uneven(), is_cold=False)
    has_begun, may_end = threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and request.name.startswith("home/chunks/"):
            has_begun.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.publish("n@1", files=1)
    eventually("a put had arrived", has_begun.is_set)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    site("bucket", "set", home.liar.url("new"))
    may_end.set()
    stored(site)
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def test_a_slow_object_is_downloaded_once_for_a_receipt(world):
    """It takes longer than a node waits at a time. The publish reads the file's first chunk once more."""
    site, home = with_version(world, {"w.dat": os.urandom(8 * 2**20 + 300_000)})
    names, since = home.largest(2), len(home.liar.requests)
    home.liar.hook = lambda request: "hang-up" if request.name in names and home.liar.stopped.wait(9) else None
    site("model", "copy", "m@1", "copy@1", "--timeout", 60)
    counts = [sum(each.name == name and not each.range for each in home.liar.requests[since:]) for name in names]
    same(min(counts), 1, "the downloads of the middle chunk are")


def test_what_a_push_has_sent_reaches_a_quorum(world):
    """The object is damaged, and only short reads of it get through."""
    files = uneven()
    site, home = with_version(world, files, 3)
    name, = home.largest(1)
    flip(home, name)
    home.liar.hook = lambda request: "slow-down" if request.name == name and not request.range else None
    site.publish("n@1", content=files)
    holders = [node for node in site.nodes
               if any(file.stat().st_size >= 35_000 for file in node.directory.glob("chunks/??/*"))]
    expect(len(holders) >= 2, f"only {holders} has the chunk")


def test_a_hub_upload_of_the_same_files_repairs_them(world):
    """Nobody has noticed the loss yet."""
    files = uneven()
    site, home = with_version(world, files)
    home.liar.change(dict.fromkeys(home.largest(1)))
    door = node_door(site)
    for data in files.values():
        if place := address(door, "m", data):
            door.request("PUT", place, data)
    commit(door, "m", *(by_hash(*each) for each in files.items()))
    site.holds(site.state)


def test_an_unchanged_commit_to_an_evicted_branch_makes_no_version(world):
    """So `latest` stays where it is."""
    files = uneven()
    site, _ = with_version(world, files, is_cold=False)
    site("model", "alias", "set", "m", "dev", "1")
    site.publish("m@2")
    stored(site)
    drop_cache(site, site.nodes[0])
    commit(node_door(site), "m", *(by_hash(*each) for each in files.items()), branch="dev")
    same(sorted(site.versions()), ["m@1", "m@2"], "the versions are")
    expect(site.pull("m") == site.state.models["m@2"], "latest has moved")


def test_a_copy_of_a_damaged_version_fails(world):
    """The last chunk of a file has a wrong bit."""
    site, home = with_version(world, {"w.dat": os.urandom(8 * 2**20 + 300_000)})
    flip(home, home.largest(3)[0])
    site("model", "copy", "m@1", "copy@1", "--timeout", 3, status="failure")
    same(list(site.versions()), ["m@1"], "the versions are")


def test_an_object_whose_reads_break_off_is_repaired(world):
    """A backup has the chunk."""
    site, home = with_version(world, uneven(), is_cold=False)
    site.adopt(world.folder())
    site.back_up()
    drop_cache(site, site.nodes[0])
    name, = home.largest(1)
    head = b"HTTP/1.1 200 OK\r\nContent-Length: 35000\r\n\r\n"
    home.liar.hook = lambda request: head if request.name.startswith(name) else None
    seldom("the pull worked", lambda: site("model", "pull", "m@1", world.path("pulled"), status=None).status == 0)
    site.holds(site.state)


def test_a_restore_refuses_an_undeleted_version_that_its_backup_could_not_read(world):
    """The object was archived during the backup, and came back."""
    site, home = with_version(world, uneven())
    site("model", "delete", "m@1")
    home.liar.archived |= set(home.largest(1))
    place = world.folder()
    site.adopt(place, "--archive-every", "1s")
    eventually("there was a backup", lambda: world.listed(place))
    site("model", "undelete", "m@1")
    site.archived(place)
    world("backup", "restore", "--data", world.path("restored"), *place.options, status="failure", says="m@1")
    home.liar.archived.clear()
    site("bucket", "check", status=None)
    seldom("a backup had saved the version", lambda: world(
        "backup", "restore", "--data", world.path("restored"), *place.options, status=None).status == 0)


def with_cold_standby(world):
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    primary.publish("m@1", content=uneven())
    await_standby(primary, standby)
    stored(standby)
    drop_cache(standby, standby.nodes[0])
    return primary, standby, home


def switch_for_good(primary, standby):
    seldom("the sites switched over", lambda: primary("site", "switchover", status=None).status == 0)
    primary.nodes[0].kill()
    standby.token = primary.token
    standby.holds(primary.state)


def test_a_standby_finds_lost_objects_before_a_switchover(world):
    """It has just started. It fetches them again, so it needs the former primary no longer."""
    primary, standby, home = with_cold_standby(world)
    home.liar.change(dict.fromkeys(home.largest(3)))
    switch_for_good(primary, standby)


def test_a_switchover_needs_a_listing_that_has_succeeded(world):
    """The listing is denied at first. Then it takes longer than one command waits."""
    primary, standby, home = with_cold_standby(world)
    home.liar.hook = lambda request: "denied" if request.prefix == "home/chunks/" else None

    def is_refused():
        return "may lack parts of m@1" in primary("site", "switchover", "--timeout", 30, status="failure").text
    seldom("the switchover named the version", is_refused)
    home.liar.hook = lambda request: (
        "hang-up" if request.prefix == "home/chunks/" and home.liar.stopped.wait(7) else None)
    home.liar.change(dict.fromkeys(home.largest(1)))
    switch_for_good(primary, standby)


def test_the_bucket_does_not_move_to_a_damaged_copy(world):
    """Names and sizes are right."""
    site, home = with_version(world, uneven())
    weights = home.largest(4)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): flipped(data) if name in weights else data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    site("bucket", "set", home.liar.url("new"), status="failure", says="lacks 4 of")
    site.holds(site.state)


def test_the_bucket_does_not_move_without_the_objects_of_a_freed_version(world):
    """No row names them, but a backup may rely on them."""
    site, home = with_version(world, uneven(), is_cold=False)
    site.delete("m@1")
    eventually("the objects were marked", lambda: stored(site)["objects"] == 0)
    left, = home.largest(1)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name and name != left})
    site("bucket", "set", home.liar.url("new"), status="failure", says="lacks 1 of")
    home.liar.change({left.replace("home/", "new/", 1): home.liar.objects[left][:-1]})
    site("bucket", "set", home.liar.url("new"), status="failure", says="lacks 1 of")


def test_the_bucket_does_not_move_while_chunks_go_to_the_old_place(world):
    """A version is stored after the comparison."""
    site, home = with_version(world, uneven(), is_cold=False)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    has_compared, may_end = threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and request.name.startswith("new/"):
            has_compared.set()
            may_end.wait(50)
    home.liar.hook = hook
    move = site.begin("bucket", "set", home.liar.url("new"))
    eventually("the leader had compared both places", has_compared.is_set)
    home.store(site, "n@1", files=1)
    may_end.set()
    move.end("failure")
    same(stored(site)["url"], home.url, "the address is")


def test_a_check_repairs_a_record_and_says_so(world):
    """An import needs it."""
    site, home = with_version(world, uneven(), is_cold=False)
    home.liar.change({name: b"" for name in list(home.liar.objects) if "versions/" in name})
    site("bucket", "check", says="The record of m@1 was damaged")
    site("bucket", "check", says="Nothing is wrong")


def test_no_wait_ends_as_complete_while_a_version_cannot_be_pulled(world):
    """The bucket denies everything."""
    site, home = with_version(world, uneven())
    home.liar.hook = lambda request: "denied"
    site("bucket", "check", status="failure")
    seldom("the status named the version", lambda: "m@1" in site("status", status=None).text)
    runs_out(site, "cluster", "status", "--wait", "complete", status=69, says="m@1")


def test_leaving_the_bucket_relies_on_no_damaged_file(world):
    """The cache has a wrong bit, and the object is sound."""
    site, _ = with_version(world, uneven(), is_cold=False)
    file = max(site.nodes[0].directory.glob("chunks/??/*"), key=lambda each: each.stat().st_size)
    file.chmod(0o600)
    file.write_bytes(flipped(file.read_bytes()))
    site("bucket", "leave")
    site.holds(site.state)


def test_idle_members_and_a_restart_hide_no_denied_objects(world):
    """Only the leader meets the fault by itself."""
    site, home = with_version(world, uneven(), 3)
    site("cluster", "status", "--wait", "complete")
    home.liar.hook = lambda request: "denied" if request.name.startswith("home/chunks/") else None
    site("bucket", "check", "--all", status="failure")
    seldom("the status named the version", lambda: "m@1" in site("status", status=None).text)
    for node in site.nodes:
        node.kill()
    for node in site.nodes:
        site.start(node)
    site("cluster", "status", "--wait", "ready")
    site("cluster", "status", "--wait", "complete", "--timeout", 3, status=69)
    home.liar.hook = None
    site("cluster", "status", "--wait", "complete", "--timeout", 60)
