"""Setting a bucket, living with caches, and leaving again."""

import fcntl
import hashlib
import os

from harness.checks import expect, same
from harness.conditions import condition
from harness.doors import node_door
from harness.folders import files_in
from harness.full_disks import ballast, fill, with_fillable_disks
from harness.homes import BRIEF, MEGABYTE, QUICK, Home, cached, drop_cache, status, stored, within
from harness.waits import eventually, seldom
from harness.weights import Weights


def test_a_running_cluster_moves_its_chunks_packed_and_encrypted(world):
    """Old chunks go at once, and new ones wait. The key is shown once. Without a limit, a node drops nothing."""
    site, weights = world.site(3), Weights(world)
    same(status(site), None, "the bucket is")
    site("bucket", "leave", status=3, says="has no bucket")
    directory = weights.save()
    site("model", "push", "m@1", directory)
    site.publish("text@1", content={"a.txt": b"a secret that anybody could read" * 10})
    home = Home(site)
    now = stored(site)
    same(now["objects"], len(home.names), "the number of objects is")
    same(now["storedBytes"], sum(len(home.liar.objects[name]) for name in home.names), "the objects take")
    expect(weights.size < now["bytes"] and now["storedBytes"] < 0.7 * now["bytes"], now)
    chunk = hashlib.sha256(weights.tensors[1]).hexdigest()
    expect(not any(chunk[:12] in name or b"secret" in home.liar.objects[name] for name in home.names), "no secret")
    expect(all(cached(node) > weights.size for node in site.nodes), "a node without a limit has dropped chunks")

    same(site.json("bucket", "set", home.url).get("key"), None, "the second key is")
    site.publish("step@1")
    expect(status(site)["waitingBytes"] >= 40_000, "a new version does not wait")
    site("bucket", "status", says="a version goes after 10m")
    site("audit", says="bucket.set")
    site("plan", says="bucket or its key lost")
    site("bucket", "set", home.liar.url("other"), status="failure", says="Leave it first")
    for place in (site.nodes[0].directory / "rows", site.nodes[0].directory / "log"):
        key = home.key.read_bytes().strip()
        expect(not any(key in data for data in files_in(place).values()), "the log has the key")


def test_a_place_that_does_not_fit_is_refused(world):
    """A used prefix without its key, a directory, wrong credentials, and a store that lies or deletes nothing."""
    first, site = world.site(), world.site()
    home, repository = Home(first), world.bucket()
    first.publish("m@1")
    first("bucket", "set", home.url)
    stored(first)
    eventually("the feature version rose", lambda: site.metric(site.nodes[0], "feature_version") >= 4)
    for words in ([home.url], [repository.url], [repository.url, "--key", repository.key]):
        site("bucket", "set", *words, status="failure", says="Choose an empty prefix")
    site("bucket", "set", f"file://{world.path('folder')}", status=64, says="s3://BUCKET/PREFIX")
    url = home.liar.url("new")
    site("bucket", "set", url, status="failure", says="refuses the credentials", AWS_SECRET_ACCESS_KEY="wrong")
    for method, fault, says in (("DELETE", "denied", "allows no deletions"), ("LIST", "stale", "does not list")):
        home.liar.hook = lambda request, method=method, fault=fault: (
            fault if request.method == method and (request.name or request.prefix).startswith("new/probes") else None)
        site("bucket", "set", url, status="failure", says=says)
    same(status(site), None, "the bucket is")
    reader = first("access", "token", "create", "reader", "--role", "reader").output.decode().strip()
    for verb in ("leave", "check", "take-over", "purge --yes", f"import {home.url} --key {home.key}"):
        first("bucket", *verb.split(), status="failure", says="may not", HOLDFAST_TOKEN=reader)


def test_a_model_larger_than_the_cache_is_pushed_and_read_through_every_door(world):
    """The cache keeps its limit and the version with an alias. No reader needs the model on a disk."""
    limit = 9 * MEGABYTE
    site, weights = world.site(3, serve=["--cache-bytes", "9MB"]), Weights(world, 10)
    home = Home(site)
    served = site.publish("served@1", files=3, size=MEGABYTE)
    site("model", "alias", "set", "served", "prod", "1")
    directory = weights.save()
    push, most = site.begin("model", "push", "team/large@1", directory), 0
    while push.process.poll() is None:
        most = max(most, *map(cached, site.nodes))
    push.end()
    # The files are added up one by one, so a chunk that leaves and one that comes may both count.
    expect(most < limit + 5 * MEGABYTE, f"a cache had {most} bytes")
    within(site, limit)
    files = files_in(directory)
    expect(site.pull("team/large@1") == files, "a pull gave other bytes")
    door = node_door(site, site.nodes[1])
    answer = door.get("/team/large/resolve/1/model.safetensors")
    expect(answer.body == files["model.safetensors"], "the Hub gave other bytes")
    followed = world.path("followed")
    site("model", "follow", "team/large@latest", followed, "--once")
    expect(files_in(followed / "current") == files, "a follower has other bytes")
    for number in (0, 5):
        out = world.path("tensor")
        world("tensor", "read", "team/large@1", f"layer.{number:02}.weight", "--out", out,
              "--local", site.nodes[0].directory)
        expect(out.read_bytes() == weights.tensors[number], "a tensor has other bytes")
    site("model", "copy", "team/large@1", "team/copy@1")
    site("model", "verify", "team/copy@1")
    within(site, limit)
    site("cluster", "scrub")
    nodes = status(site)["nodes"]
    expect(0 < sum(each["bucketReads"] for each in nodes) < sum(each["reads"] for each in nodes), nodes)

    reads = len(home.liar.requests)
    expect(site.pull("served@prod") == served, "the version with the alias has other bytes")
    expect(not any(each.method == "GET" and "chunks/" in each.name and not each.range
                   and len(home.liar.objects.get(each.name, b"")) < 1.1 * MEGABYTE
                   for each in home.liar.requests[reads:]), "the version with the alias has left the cache")
    # A new node needs no chunk to be complete.
    expect(cached(site.join(world.path("new"))) <= limit, "a new node has fetched everything")


def test_the_least_recently_read_version_leaves_first(world):
    """A read keeps a version in the cache, also across a restart."""
    site = world.site(settings=QUICK | {"cacheBytes": 9 * MEGABYTE})
    Home(site)
    old, new = site.publish("old@1", files=2, size=MEGABYTE), site.publish("new@1", files=6, size=MEGABYTE)
    stored(site)
    site.pull("old@1")
    node = site.nodes[0]
    node.kill()
    site.start(node)
    site.publish("third@1", files=2, size=MEGABYTE)
    within(site, 9 * MEGABYTE)
    here = {file.parent.name + file.name for file in node.directory.glob("chunks/??/*")}
    kept = [sum(hashlib.sha256(data).hexdigest() in here for data in files.values()) for files in (old, new)]
    # Two chunks must leave. Up to two more may, since the cache counts a chunk twice while its write ends.
    expect(kept[0] == 2 and 2 <= kept[1] <= 4, f"the numbers of cached chunks are {kept}")


def test_mapped_chunks_stay_and_hold_up_no_push(world):
    """They fill the whole cache, and leave when the mapping ends. The test takes the lock that a mapping has."""
    site = world.site(settings={"cacheBytes": 3 * MEGABYTE})
    site.publish("mapped@1", files=4, size=MEGABYTE)
    files = [open(file, "rb") for file in site.nodes[0].directory.glob("chunks/??/*")]  # noqa: SIM115
    for file in files:
        fcntl.flock(file, fcntl.LOCK_SH)
    Home(site)
    stored(site)
    # If each chunk waited in vain for room, this would take longer than the test waits for a command.
    for number in range(5):
        site.publish(f"other@{number}")
    expect(all(os.path.exists(file.name) for file in files), "a mapped chunk has left")
    for file in files:
        file.close()
    within(site, 3 * MEGABYTE)
    site.holds(site.state)


def test_freed_versions_leave_the_bucket_and_strays_only_with_a_purge(world):
    """Shared chunks stay, and so do files that are not ours. A deleted version comes back from the bucket."""
    site = world.site(settings=BRIEF)
    home = Home(site)
    files = site.publish("m@1", files=3)
    site.publish("m@2", content={"0.bin": files["0.bin"]})
    before = stored(site)["objects"]
    site.delete("m@1")
    eventually("the objects were deleted", lambda: len(home.names) == status(site)["objects"] < before)
    stray, foreign = f"home/chunks/{'0' * 48}.{1:016x}.{1:016x}", "home/chunks/notes.txt"
    home.liar.change({stray: b"an upload that was never confirmed", foreign: b"mine"})
    same(site.json("bucket", "purge", "--erased", "--yes")["objects"], 0, "the number of deleted objects is")
    home.outlast_grace(site)
    home.has_not_deleted([stray])
    site("bucket", "purge", "--yes")
    expect(foreign in home.names and stray not in home.names, home.names)
    site("model", "delete", "m@2")
    drop_cache(site, site.nodes[0])
    site("model", "undelete", "m@2")
    site.holds(site.state)


def test_leaving_brings_everything_back_if_it_fits(world):
    """A disk without room refuses it. Afterwards the cluster needs no bucket, and can set another one."""
    site = with_fillable_disks(world.site(3))
    scripts = {node: node.process.args[0] for node in site.nodes}
    for node in site.nodes:
        node.kill()
        node.start(scripts[node], arguments=["--cache-bytes", "3MB"])
    site("cluster", "status", "--wait", "complete")
    home = Home(site)
    site.publish("m@1", files=9, size=MEGABYTE)
    within(site, 3 * MEGABYTE)
    full = next(node for node in site.nodes if node is not site.leader())
    fill(site, full)
    site("bucket", "leave", status="failure", says=f"Node {full.number} needs")
    ballast(full).unlink()
    seldom("the disk had room", lambda: not site.status()["nodes"][full.number - 1]["full"])

    home.liar.hook = lambda request: "denied" if request.method == "GET" else None
    leave = site.begin("bucket", "leave")
    condition(site, "bucket-leaving")
    site.publish("meanwhile@1")
    leader = site.leader()
    leader.kill()
    leader.start(scripts[leader], arguments=["--cache-bytes", "3MB"])
    home.liar.hook = None
    leave.end(says="No node needs the bucket")
    same(status(site), None, "the bucket is")
    expect(all(cached(node) > 9 * MEGABYTE for node in site.nodes), "a node lacks chunks")
    home.has_not_deleted(home.names)
    home.liar.change(dict.fromkeys(home.names))
    site("cluster", "status", "--wait", "complete")
    site.holds(site.state)
    Home(site, home.liar, "second")
    within(site, 3 * MEGABYTE)
    # No node may take its work for the first bucket for this one.
    site("bucket", "leave")
    expect(all(cached(node) > 9 * MEGABYTE for node in site.nodes), "a node lacks chunks after the second bucket")
    site.holds(site.state)
