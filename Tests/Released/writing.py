"""Writes the stores of a release. Each function returns the paths to pack, and what they must hold."""

import os

import contents
from samples import Writer, model
from world import eventually, expect


def hosts(nodes):
    return {node.number: node.endpoint.split(":")[0] for node in nodes}


def local(world):
    return ["store"], contents.record(Writer(world.local("store")).fill())


def cluster(world):
    """Three nodes, a paused schedule of backups, and the login that the first node has saved."""
    nodes = [world.node(f"node-{number}", f"127.94.1.{number}") for number in (1, 2, 3)]
    client = world.found(*nodes)
    writer = Writer(client).fill()
    client("cluster", "transfer-leader", 2)
    writer.put("second-leader", b"written in another term")
    client("backup", "init", f"file://{world.work}/repository", "--name", "main", "--paused")
    client("backup", "schedule", "set", "--repository", "main", "--every", "6h", "--keep-daily", 30)
    client("cluster", "status", "--wait", "complete")
    record = contents.record(writer, ["cluster members", "backup schedule show"])
    world.stop(*nodes)
    return [*hosts(nodes), "config"], record | {"nodes": hosts(nodes)}


def crashed(world):
    """A node that was killed. Its last writes are acknowledged, and only its log has them."""
    node = world.node("node", "127.94.2.1")
    writer = Writer(world.found(node)).fill()
    world.stop(node)
    world.start(node)
    mark = os.urandom(16).hex().encode()
    writer.push("late", model(9))
    writer.store("model", "alias", "set", "late", "prod", 1)
    writer.delete("long")
    writer.put("late", mark)
    record = contents.record(writer)
    node.kill()
    holders = {path.relative_to(node.directory).parts[0] for path in node.directory.rglob("*")
               if path.is_file() and mark in path.read_bytes()}
    expect(holders == {"log"}, f"the last write must be only in the log, but it is in {holders}")
    return ["node"], record | {"nodes": hosts([node])}


def sites(world):
    """Two sites after a failover. The old primary is the standby, and keeps one write as an orphan."""
    old, new = world.node("standby", "127.94.3.1"), world.node("primary", "127.94.3.2")
    at_old, at_new = world.found(old), world.found(new)
    at_new("site", "follow", "--primary", old.endpoint, "--token", at_old("site", "enroll").stdout.decode().strip())
    writer = Writer(at_old).fill()
    at_new("key", "list", "--min-revision", writer.put("before", b"the failover"))
    world.stop(new)
    at_old("key", "put", "orphan", "only the old primary has this")
    world.stop(old)
    world.start(new)
    at_new("site", "promote", "--force", "--accept-loss", "unknown")
    world.start(old)
    eventually("the old primary knew of the new one", lambda: at_old.json("site", "status")["role"] != "primary")
    at_old("site", "rejoin")
    writer.store = at_new
    writer.push("after", model(9))
    at_old("key", "list", "--min-revision", writer.put("after", b"the failover"))
    record = contents.record(writer) | {"standby": contents.answers(at_old, ["site orphans list"])}
    world.stop(old, new)
    return ["primary", "standby"], record | {"nodes": hosts([new, old])}


def snapshot(world):
    writer = Writer(world.local("store")).fill()
    record = contents.record(writer)
    writer.store("snapshot", "save", "snapshot.hfs")
    return ["snapshot.hfs"], record | {"file": contents.answers(world.run, ["snapshot inspect snapshot.hfs"])}


def repository(world):
    """An encrypted repository with a backup, and with later writes that only its archive has."""
    node = world.node("node", "127.94.4.1")
    client = world.found(node)
    # Encrypted bytes cannot be compressed.
    writer = Writer(client).fill(large_bytes=70_000)
    key = client.json("backup", "init", f"file://{world.work}/repository", "--name", "main", "--paused")["key"]
    (world.work / "backup.key").write_text(key + "\n")
    client("backup", "schedule", "set", "--archive-every", "1s", "--verify-every", 0, "--drill-every", 0)
    client("backup", "schedule", "resume")
    eventually("the schedule had made a backup", lambda: client.json("backup", "list")["backups"])
    backup = client.json("backup", "run", "--kind", "full")
    client("backup", "verify", backup["id"], "--level", "all")
    keys_of_backup = contents.answers(client, ["key list"])
    writer.delete("long")
    revision = writer.put("late", b"only in the archive")
    record = contents.record(writer)
    eventually("the archive had the last write", lambda: any(
        each["throughRevision"] >= revision for each in client.json("backup", "list")["ranges"]))
    world.stop(node)
    return ["repository", "backup.key"], record | {"backup": backup["id"], "keysOfBackup": keys_of_backup}


STORES = [local, cluster, crashed, sites, snapshot, repository]
