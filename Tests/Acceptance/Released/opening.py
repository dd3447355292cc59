"""Opens the stores of a release with today's program. Each function gets the unpacked store, and its record."""

import contextlib

from harness.checks import expect, same
from harness.folders import write_files
from harness.pairs import await_refs
from harness.waits import eventually

from . import contents, doors
from .buckets import Bucket, await_stored, evict, make_original
from .samples import Writer, hashes, model, part, read_files


def start(world, recorded):
    nodes = [world.node(name, host) for name, host in recorded["nodes"].items()]
    for node in nodes:
        make_original(node.directory)
    world.start(*nodes)
    return nodes


def is_whole(store, recorded):
    contents.compare(store, recorded)
    contents.takes_writes(store, recorded)


def is_restored(world, directory, recorded):
    """A restore makes a new site, so it leaves out the tokens that belong to the old site alone."""
    listed = recorded["answers"]["access token list"][0]
    listed["tokens"] = [token for token in listed["tokens"] if not token["isLocal"]]
    with world.held_open(directory) as store:
        is_whole(store, recorded)


def is_undamaged(client):
    """A node that mends itself from the others would hide that it cannot read its own files."""
    for found in client.lines("cluster", "scrub"):
        expect(not (found["badChunks"] or found["rowsBad"] or found["missingChunks"]), f"the scrub found {found}")


def local(world, recorded):
    """A local store is whole. Its present values also stay when the usual settings remove the old ones."""
    with world.held_open("store") as store:
        contents.compare(store, recorded)
    usual = store.changed(HOLDFAST_HISTORY_MILLISECONDS="1d", HOLDFAST_AUDIT_MILLISECONDS="366d")
    # A command removes what has expired when it ends.
    usual("key", "list")
    present = {question: recorded["answers"][question] for question in ("key list", "model list", "model log tiny")}
    contents.compare_answers(usual, present)
    contents.takes_writes(usual, recorded)


def deleted(world, recorded):
    """A version that was deleted just before the upgrade can be brought back."""
    store = world.local("store")
    for version in recorded["deletedFiles"]:
        store("model", "undelete", version)
    contents.compare_files(store, recorded["deletedFiles"])


def cluster(world, recorded):
    """Each of three nodes has everything, and the saved login and the tokens work."""
    nodes = start(world, recorded)
    client = world.client(*nodes)
    client("cluster", "status", "--wait", "complete")
    is_undamaged(client)
    for node in nodes:
        contents.compare_node(client.changed(HOLDFAST_ENDPOINT=node.endpoint), recorded)
        repairs = list(node.directory.glob("quarantine/*"))
        expect(not repairs, f"{node} has put {[path.name for path in repairs]} aside as damaged")
    contents.compare_tokens(client, recorded)
    is_whole(world.run, recorded)


def crashed(world, recorded):
    """A node that was killed has every write that it had acknowledged."""
    client = world.client(*start(world, recorded))
    contents.compare_tokens(client, recorded)
    is_whole(client, recorded)
    is_undamaged(client)


def sites(world, recorded):
    """Both sites have everything, the standby follows again, and the sites can swap their roles."""
    nodes = start(world, recorded)
    # The token of the first primary works at both sites.
    token = (world.work / "standby/admin.token").read_text().strip()
    primary, standby = (world.client(node, token=token) for node in nodes)
    eventually("the sites were connected", lambda: standby.json("site", "status")["link"] == "connected")
    await_refs(primary, "tiny")
    contents.compare_node(standby, recorded)
    contents.compare_files(standby, recorded["files"], "--stale")
    contents.compare_answers(standby, recorded["standby"])
    contents.compare_tokens(primary, recorded)
    contents.compare(primary, recorded)
    standby("key", "list", "--min-revision", contents.takes_writes(primary, recorded))
    standby("site", "verify", "--all")
    if "orphanFiles" in recorded:
        standby("site", "orphans", "replay", "--if-unchanged")
        contents.compare_files(primary, recorded["orphanFiles"])
        same(primary("key", "get", "orphan").output, b"only the old primary has this", "the replayed key has")
    primary("site", "switchover")
    expect(standby.json("site", "status")["role"] == "primary", "the standby has not taken over")
    primary("key", "list", "--min-revision", standby.json("key", "put", "swapped", "yes")["revision"])


def snapshot(world, recorded):
    """A snapshot file restores everything."""
    contents.compare_answers(world.run, recorded["file"])
    world.run("snapshot", "restore", "snapshot.hfs", "--data", "restored")
    is_restored(world, "restored", recorded)


def repository(world, recorded):
    """An encrypted repository restores its backup and its last moment, and takes a new backup."""
    place = ["--repository", f"file://{world.work}/repository", "--key", "backup.key"]
    world.run("backup", "verify", "--level", "all", *place)
    world.run("backup", "restore", recorded["backup"], "--data", "backup", *place)
    contents.compare_answers(world.local("backup"), recorded["keysOfBackup"])
    world.run("backup", "restore", "--data", "restored", *place)
    is_restored(world, "restored", recorded)
    made = world.local("restored").json("backup", "run", *place)
    world.run("backup", "verify", made["id"], "--level", "all", *place)


def restore(world, *options):
    world.run("backup", "restore", "--data", "restored", "--repository", f"file://{world.work}/repository",
              "--key", "backup.key", *options)


def packed(world, recorded):
    """Packed chunks and a repository of format 2 give the weights back. A spare and a pause stay what they were."""
    client = world.client(*start(world, recorded))
    contents.compare(client, recorded)
    is_undamaged(client)
    restore(world)
    contents.compare_files(world.local("restored"), recorded["files"])


def start_without_records(world, recorded, home):
    """Release 0.2.0 wrote no records of versions, so each version waits for one."""
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    node, = start(world, recorded)
    eventually("the leader had tried to write a record", lambda: any(
        each.method == "PUT" and "versions/" in each.name for each in list(home.liar.requests)))
    expect(world.client(node).json("bucket", "status")["bucket"]["waitingBytes"],
           "nothing waits, although no version has a record")
    home.liar.hook = None
    return [node]


def goes_on_with_bucket(world, recorded, home):
    """The node is still the owner, and a check costs it nothing. Then the bucket and its key alone have all models."""
    has_records = any("versions/" in name for name in home.liar.objects)
    node, = start(world, recorded) if has_records else start_without_records(world, recorded, home)
    client = world.client(node)
    contents.compare(client, recorded)
    writer = Writer(client)
    writer.push("new", model(5))
    files = recorded["files"] | writer.files
    evict(world, node)
    client("bucket", "check", "--all")
    expect(await_stored(client)["isOwn"], "the cluster only reads its bucket")
    contents.compare_files(client, files)
    world.stop(node)
    empty = world.found_with_features(world.node("empty", home.neighbour(3)))
    empty("bucket", "import", home.url, "--key", "bucket.key")
    listed = {f"{each['name']}@{each['version']}" for each in empty.json("model", "list")["models"]}
    expect(listed == files.keys(), f"the import has brought {sorted(listed)} instead of {sorted(files)}")
    contents.compare_files(empty, files)


def bucket(world, recorded):
    """Evicted versions come from the bucket: at their node, after an import, and after a restore of only names."""
    home = Bucket(world, recorded["bucket"])
    goes_on_with_bucket(world, recorded, home)
    node = world.node("restored", home.neighbour(2))
    restore(world, "--listen", node.endpoint)
    world.start(node)
    client = world.client(node)
    client("bucket", "set", home.url, "--key", "bucket.key")
    contents.compare_files(client, recorded["filesOfBackup"])


def successor(world, recorded):
    """A cluster that had taken a bucket over keeps the versions that the former owner stored."""
    goes_on_with_bucket(world, recorded, Bucket(world, recorded["bucket"]))


def followers(world, recorded):
    """A follower goes on in its directory without fetching anything, and switches. A pull updates its directory."""
    def follow(layout, version):
        event = store.json("model", "follow", "team/m@prod", layout, "--layout", layout, "--once")
        found = hashes(read_files(world.work / event["path"]))
        expect(found == (recorded["files"] | writer.files)[version], f"'{layout}' has {found} for {version}")
        return event
    store = world.local("store")
    # The watch keeps the store open for the other commands.
    with store.running("model", "watch", "team/m", "--from", "1"):
        writer = Writer(store)
        for layout, path in recorded["paths"].items():
            event = follow(layout, "team/m@2")
            expect(event["fetchedBytes"] == 0 and (world.work / path).samefile(event["path"]), event)
        writer.push("team/m", model(3))
        store("model", "alias", "set", "team/m", "prod", 3)
        for layout in recorded["paths"]:
            follow(layout, "team/m@3")
        store("model", "pull", "team/m@3", "pulled")
    expect(read_files(world.work / "pulled") == model(3), "the pull has left other files")


def fetched(world, recorded):
    """Fetched files are not fetched again, also not by an import. S3 keys and an OCI digest still work."""
    node, = start(world, recorded)
    client, hub = world.client(node), doors.upstream(world)
    client("cluster", "status", "--wait", "ready")
    # Single files are no versions. The downloads below show that the cluster has them.
    del recorded["answers"]["model list --partial"]
    contents.compare(client, recorded)
    door = doors.Door.of(node, client.environment["HOLDFAST_TOKEN"])
    doors.pull_image(door, "org/whole", recorded["digest"])
    version = recorded["answers"]["model list"][0]["models"][0]["version"]
    path = f"/models/org/whole%40{version}/config.json"
    answer = door.get(path, door.signed(path, recorded["keys"], world.ahead_seconds))
    expect(answer.body == doors.UPSTREAM["org/whole"]["config.json"], f"S3 has sent {answer.body}")
    with doors.gateway(client, "--upstream", hub.url) as door:
        for name, files in doors.UPSTREAM.items():
            for path, data in files.items():
                expect(door.get(f"/{name}/resolve/main/{path}").body == data, f"{path} of {name} has other bytes")
    same(len(client.json("model", "list")["models"]), 1, "after the reads, the number of versions is")
    client("model", "import", "hf://org/part", "--upstream", hub.url)
    expect(hub.downloads().keys() == {"F32.safetensors", "vocabulary.txt"}, f"it has fetched {hub.downloads()}")
    contents.compare_files(client, {"org/part": hashes(doors.UPSTREAM["org/part"])})


def tags(world, recorded):
    """Each tag and branch has its file, commit ID and ETag, and a pinned commit ID still names the same file."""
    node, = start(world, recorded)
    client = world.client(node)
    # The release kept each tag as a version, and listed it only as that.
    listed = recorded["answers"]["model alias list"][0]["aliases"]
    listed += [{"alias": tag, "version": version, "isTag": True}
               for tag, version in {"again": "again-0.hub.1", "kept": "kept"}.items()]
    listed.sort(key=lambda each: each["alias"])
    contents.compare(client, recorded)
    door = doors.Door.of(node, client.environment["HOLDFAST_TOKEN"])
    for ref, wanted in recorded["refs"].items():
        for revision in (ref, wanted["commit"]):
            answer = door.get(f"/org/m/resolve/{revision}/f")
            same({"text": answer.body.decode(), "commit": answer.headers["X-Repo-Commit"],
                  "tag": answer.headers["ETag"]}, wanted, f"{revision} has")


def parts(world, recorded):
    """A checkpoint that was committed from parts is whole."""
    contents.compare(world.client(*start(world, recorded)), recorded)


def waiting_parts(world, recorded):
    """The parts that waited at the upgrade and a new one make one version."""
    client = world.client(*start(world, recorded))
    folder = ["--folder", "step-2", "--attempt", "job"]
    client("model", "push", "team/run", write_files(world.path("part"), part(2, 2)), *folder, "--part", 2)
    client("model", "commit", "team/run", *folder, "--parts", 3)
    contents.compare_files(client, {"team/run@2": hashes(part(2, 0) | part(2, 1) | part(2, 2))})


def rollout(world, recorded):
    """A rollout that ran at the upgrade goes on in the followers' directories, and moves the alias."""
    client = world.client(*start(world, recorded))
    contents.compare(client, recorded)
    same(client.json("model", "rollout", "status", "team/m", "prod")["state"], "running", "the rollout is")
    with contextlib.ExitStack() as running:
        for name in recorded["followers"]:
            running.enter_context(
                client.running("model", "follow", "team/m@prod", name, "--group", name, "--exec", "true"))
        client("model", "rollout", "status", "team/m", "prod", 2, "--wait")
        for name in recorded["followers"]:
            current = world.work / name / "current"
            eventually(f"'{name}' had version 2", lambda current=current: read_files(current) == model(2))
    contents.compare_files(client, {"team/m@prod": recorded["files"]["team/m@2"]})


STORES = [cluster, sites, bucket, successor, repository, local, snapshot, crashed, packed, followers, fetched, tags,
          parts]
# What lasts only for hours after a store was written, with the name of that store.
PASSING = [("local", deleted), ("parts", waiting_parts), ("rollout", rollout)]
