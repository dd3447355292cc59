"""Opens the stores of a release with today's program. Each function gets the unpacked store, and its record."""

import contents
from world import KEEP_EVERYTHING, eventually, expect


def start(world, recorded):
    nodes = [world.node(name, host) for name, host in recorded["nodes"].items()]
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
    usual = store.changed(**dict.fromkeys(KEEP_EVERYTHING, ""))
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
    contents.compare_node(standby, recorded)
    contents.compare_files(standby, recorded["files"], "--stale")
    contents.compare_answers(standby, recorded["standby"])
    contents.compare_tokens(primary, recorded)
    contents.compare(primary, recorded)
    standby("key", "list", "--min-revision", contents.takes_writes(primary, recorded))
    standby("site", "verify", "--all")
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


STORES = [cluster, sites, repository, local, snapshot, crashed]
