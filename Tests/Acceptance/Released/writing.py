"""Writes the stores of a release. Each function returns the paths to pack, and what they must hold."""

import contextlib
import os

from harness.checks import expect
from harness.folders import write_files
from harness.hub_commits import body_of, inline
from harness.waits import eventually

from . import contents, doors
from .buckets import Bucket, await_stored, evict
from .samples import Writer, hashes, model, part, weights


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
    """Two sites after a failover. The old primary is the standby, and keeps a key and a model as orphans."""
    old, new = world.node("standby", "127.94.3.1"), world.node("primary", "127.94.3.2")
    at_old, at_new = world.found(old), world.found(new)
    at_new("site", "follow", "--primary", old.endpoint, "--token", at_old("site", "enroll").output.decode().strip())
    writer = Writer(at_old).fill()
    at_new("key", "list", "--min-revision", writer.put("before", b"the failover"))
    world.stop(new)
    at_old("key", "put", "orphan", "only the old primary has this")
    lost = Writer(at_old)
    lost.push("orphan", model(8))
    world.stop(old)
    world.start(new)
    at_new("site", "promote", "--force", "--accept-loss", "unknown")
    world.start(old)
    eventually("the old primary knew of the new one", lambda: at_old.json("site", "status")["role"] != "primary")
    at_old("site", "rejoin")
    writer.store = at_new
    writer.push("after", model(9))
    at_old("key", "list", "--min-revision", writer.put("after", b"the failover"))
    record = contents.record(writer) | {
        "standby": contents.answers(at_old, ["site orphans list"]), "orphanFiles": lost.files}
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


def add_repository(world, client):
    """Returns the options that name it."""
    url = f"file://{world.work}/repository"
    (world.work / "backup.key").write_text(client.json("backup", "init", url, "--paused")["key"] + "\n")
    return ["--repository", url, "--key", "backup.key"]


def packed(world):
    """Packed chunks beside raw ones, a spare, paused automation, and packed weights in a repository of format 2."""
    node, spare = world.node("node", "127.94.9.1"), world.node("spare", "127.94.9.2")
    world.environment["HOLDFAST_CHUNK_FORM"] = "packed"
    client = world.found_with_features(node)
    token = client.json("access", "token", "create", "--join")["token"]
    world.start(spare, options=["--spare", "--listen", spare.endpoint, "--join", node.endpoint, "--join-token", token])
    client("automation", "pause", "--reason", "Moving rack 7")
    writer = Writer(client)
    writer.push("m", weights(1), "--version", "1.0")
    writer.push("m", weights(1) | model(1), "--version", "1.0-rc1", "--base", "m@1.0")
    client("cluster", "status", "--wait", "complete")
    client("cluster", "scrub")
    expect(len(list(node.directory.glob("chunks/*/*.p"))) >= 3, "the chunks are not packed")
    add_repository(world, client)
    client("backup", "run")
    expect(b'"format":2' in (world.work / "repository/repository").read_bytes(), "the repository is not packed")
    record = contents.record_models(writer, ["model show m", "automation status", "cluster members"])
    world.stop(node, spare)
    return ["node", "spare", "repository", "backup.key"], record | {"nodes": hosts([node, spare])}


def fill_bucket(world, node, home):
    """Two evicted versions, and a backup that has only their names. One reached the bucket after that backup."""
    client = world.found_with_features(node)
    writer = Writer(client)
    writer.push("cold", weights(1), "--message", "The first one", "--label", "stage=test")
    client("model", "alias", "set", "cold", "prod", 1)
    Writer(client).push("freed", model(2))
    (world.work / "bucket.key").write_text(client.json("bucket", "set", home.url)["key"] + "\n")
    await_stored(client)
    client("model", "delete", "freed@1", "--now")
    writer.push("team/late", model(1))
    place = add_repository(world, client)
    client("backup", "run", "--exclude", "*")
    evict(world, node)
    return writer, place


def bucket(world):
    """A node with evicted versions, a deleted one, and one that still waits for the bucket."""
    home, node = Bucket(world, "127.94.10.9"), world.node("node", "127.94.10.1")
    writer, _ = fill_bucket(world, node, home)
    of_backup = dict(writer.files)
    writer.store("model", "copy", "cold@1", "deleted")
    writer.store("model", "delete", "deleted@1")
    world.stop(node)
    world.start(node)
    writer.push("waiting", model(3))
    expect(writer.store.json("bucket", "status")["bucket"]["waitingBytes"], "nothing waits for the bucket")
    record = contents.record_models(writer) | {"nodes": hosts([node]), "bucket": home.host, "filesOfBackup": of_backup}
    world.stop(node)
    return ["node", home.save(), "bucket.key", "repository", "backup.key"], record


def successor(world):
    """A restored node that has taken a bucket over, and was killed. So its log has the commands of the take-over."""
    home = Bucket(world, "127.94.11.9")
    node, former = world.node("node", "127.94.11.1"), world.node("former", "127.94.11.2")
    writer, place = fill_bucket(world, former, home)
    world.stop(former)
    world.run("backup", "restore", "--data", "node", "--listen", node.endpoint, *place)
    world.start(node, options=["--bucket-delay-milliseconds", "1"])
    writer.store = world.client(node)
    writer.store("bucket", "take-over", "--key", "bucket.key")
    writer.push("after", model(3))
    await_stored(writer.store)
    writer.store("bucket", "check")
    record = contents.record_models(writer) | {"nodes": hosts([node]), "bucket": home.host}
    node.kill()
    return ["node", home.save(), "bucket.key"], record


def clear_reserves(world):
    """A follower's reserve only takes room, and its random bytes cannot be compressed."""
    for reserve in world.work.glob("**/[._]holdfast/reserve"):
        reserve.write_bytes(bytes(reserve.stat().st_size))


def followers(world):
    """A follower's directory in each layout, with the version in force and the one before it."""
    writer, layouts = Writer(world.local("store")), ["plain", "hf", "triton"]
    for number in (1, 2):
        writer.push("team/m", model(number))
        writer.store("model", "alias", "set", "team/m", "prod", number)
        paths = {layout: os.path.relpath(writer.store.json(
            "model", "follow", "team/m@prod", layout, "--layout", layout, "--once")["path"], world.work)
            for layout in layouts}
    writer.store("model", "pull", "team/m@1", "pulled")
    clear_reserves(world)
    return ["store", "pulled", *layouts], {"files": writer.files, "paths": paths}


def fetched(world):
    """A node with a model of an upstream, one file of another, S3 keys, and the digests of an OCI image."""
    node = world.node("node", "127.94.12.1")
    client, hub = world.found_with_features(node), doors.upstream(world)
    token = client.json("access", "token", "create", "reader", "--role", "reader", "--expires", "90y")["token"]
    variables = client.changed(HOLDFAST_TOKEN=token).json("env", "s3")["variables"]
    client("model", "import", "hf://org/whole", "--upstream", hub.url)
    with doors.gateway(client, "--upstream", hub.url) as door:
        door.get("/org/part/resolve/main/BF16.safetensors")
        eventually("the file was kept", lambda: any(each["name"] == "org/part" and "partial-file" in each["version"]
                                                    for each in client.json("model", "list", "--partial")["models"]))
    record = {
        "answers": contents.answers(client, ["model list", "model list --partial", "model alias list"]),
        "files": {"org/whole": hashes(doors.UPSTREAM["org/whole"])}, "nodes": hosts([node]),
        "keys": [variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]],
        "digest": doors.Door.of(node, token).get("/v2/org/whole/manifests/latest").headers["Docker-Content-Digest"]}
    world.stop(node)
    return ["node"], record


def tags(world):
    """Commits of a Hub client, a branch, a tag that stays, and a tag that was deleted and made again."""
    node, api = world.node("node", "127.94.13.1"), "/api/models/org/m"
    client = world.found_with_features(node)
    door = doors.Door.of(node, client.environment["HOLDFAST_TOKEN"])
    for method, path, body in [
            ("POST", "commit/main", body_of(inline("f", b"first"))), ("POST", "tag/main", {"tag": "kept"}),
            ("POST", "tag/main", {"tag": "again"}), ("POST", "commit/main", body_of(inline("f", b"second"))),
            ("DELETE", "tag/again", None), ("POST", "tag/main", {"tag": "again"}), ("POST", "branch/dev", {}),
            ("POST", "commit/dev", body_of(inline("f", b"branch"))),
            ("POST", "commit/main", body_of(inline("f", b"third")))]:
        answer = door.request(method, f"{api}/{path}", body)
        expect(answer.status == 200, f"{method} {path} got the status {answer.status}: {answer.body}")
    refs = {}
    for ref, text in {"kept": "first", "again": "second", "dev": "branch", "main": "third"}.items():
        answer = door.get(f"/org/m/resolve/{ref}/f")
        expect(answer.body == text.encode(), f"{ref} has {answer.body}")
        refs[ref] = {"text": text, "commit": answer.headers["X-Repo-Commit"], "tag": answer.headers["ETag"]}
    record = contents.record_models(Writer(client), ["model log org/m"]) | {"nodes": hosts([node]), "refs": refs}
    world.stop(node)
    return ["node"], record


def parts(world):
    """A checkpoint that was committed from parts, and one of whose three parts two have arrived."""
    node = world.node("node", "127.94.14.1")
    writer = Writer(world.found_with_features(node))
    for step, arrived in ((1, 3), (2, 2)):
        for number in range(arrived):
            writer.store("model", "push", "team/run", write_files(world.path("part"), part(step, number)),
                         "--folder", f"step-{step}", "--part", number, "--attempt", "job")
    writer.store("model", "commit", "team/run", "--folder", "step-1", "--parts", 3, "--attempt", "job")
    writer.files["team/run@1"] = hashes(part(1, 0) | part(1, 1) | part(1, 2))
    record = contents.record_models(writer) | {"nodes": hosts([node])}
    world.stop(node)
    return ["node"], record


def rollout(world):
    """A rollout in its first wave: one follower has switched and still loads, and the other waits for its turn."""
    node, names = world.node("node", "127.94.15.1"), ["first", "second"]
    writer = Writer(world.found_with_features(node))
    client, loading = writer.store, world.work / "loading"
    for number in (1, 2):
        writer.push("team/m", model(number))
    client("model", "alias", "set", "team/m", "prod", 1)
    load = f'test "$HOLDFAST_MODEL_VERSION" = 1 || {{ touch {loading}; while test -e {loading}; do sleep 0.1; done; }}'
    with contextlib.ExitStack() as running:
        for name in names:
            # A copy of a directory is another follower. Its group gives it the same turn.
            running.enter_context(
                client.running("model", "follow", "team/m@prod", name, "--group", name, "--exec", load))
        eventually("both followers were current", lambda: [
            each["isBehind"] for each in client.json("model", "serving")["followers"]] == [False, False])
        starter = client.begin("model", "rollout", "start", "team/m", "prod", 2, "--at-once", 1, "--soak", 0)
        eventually("a follower was loading", loading.exists)
        starter.process.kill()
        starter.process.wait()
        record = contents.record_models(writer) | {"nodes": hosts([node]), "followers": names}
        expect(client.json("model", "rollout", "status", "team/m", "prod")["state"] == "running", "it does not run")
        world.stop(node)
    clear_reserves(world)
    return ["node", *names], record


STORES = [local, cluster, crashed, sites, snapshot, repository, packed, bucket, successor, followers, fetched, tags,
          parts, rollout]
