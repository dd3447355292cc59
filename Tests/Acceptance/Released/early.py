"""Upgrades the stores of the early release, commit c1337bc, which `make-early` has recorded."""

import concurrent.futures
import hashlib
import re
import shutil
import subprocess

from harness.checks import expect, in_full
from harness.waits import eventually

from . import archives
from .fixed_world import HERE, KEEP_EVERYTHING

FOLDER = HERE / "c1337bc"
# They were retired, and a compaction has freed their bytes.
FREED = ["tiny@1", "tiny@2"]


def digests(directory):
    return {str(path.relative_to(directory)): hashlib.sha256(path.read_bytes()).hexdigest()
            for path in sorted(directory.rglob("*")) if path.is_file() and not path.name.startswith((".", "segment-"))}


def pulled(store, version, *options):
    directory = store.world.path("pulled")
    store("model", "pull", version, directory, *options)
    return digests(directory)


def includes(found, wanted):
    """Today's documents have more fields."""
    if isinstance(wanted, dict):
        return all(name in found and includes(found[name], each) for name, each in wanted.items())
    if isinstance(wanted, list):
        return len(found) == len(wanted) and all(map(includes, found, wanted))
    return found == wanted


def has_keys(store, recorded, *options):
    for question, wanted in recorded["answers"].items():
        found = store.json(*question.split(), *options)["keys"]
        expect(includes(found, wanted["keys"]), f"'{question}' gives {found} instead of {wanted['keys']}")


def is_whole(store, recorded, *options):
    has_keys(store, recorded, *options)
    versions = store.json("model", "list", *options)["models"]
    expect(includes(versions, recorded["versions"]), f"the versions are {versions}")
    for version, files in recorded["files"].items():
        expect(pulled(store, version, *options) == files, f"{version} has other files")


def chain_hash(store, revision=1):
    """The hash of the node that is asked, once it has this revision."""
    store("key", "list", "--min-revision", revision)
    return store.json("snapshot", "save", store.world.path("saved"), "--without-models", "--stale")["feedHash"]


def is_sound(store):
    """The audit trail fits its hashes, and a scrub finds nothing."""
    store("audit", "--verify")
    for found in store.lines("cluster", "scrub"):
        expect(not (found["badChunks"] or found["rowsBad"] or found["missingChunks"]), f"the scrub found {found}")


def local(world):
    """A local store upgrades itself, keeps its old values and its retired version, and goes on."""
    recorded = archives.unpack(FOLDER, "local", world.work)
    before = digests(world.work / "store")
    refused = world.run("serve", "--data", "store", status=1)
    expect(b"node upgrade" in refused.errors and digests(world.work / "store") == before, refused.errors)
    store = world.local("store").changed(**dict.fromkeys(KEEP_EVERYTHING, ""))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: store("key", "get", "kept"), range(3)))
    expect(int((world.work / "store/identity").read_text().split()[2]) >= 4, "it is not sealed")
    is_whole(store, recorded)
    is_sound(store)
    published = [each["version"] for each in store.json("model", "log", "tiny")["events"]]
    expect(sorted(published) == ["1", "2", "3", "4"], f"the log has {published}")
    (world.work / "new").write_text("new")
    expect(store.json("model", "push", "tiny", "new")["version"] == "5", "a number was used again")
    store("model", "delete", "tiny@4", "--now")
    store("model", "pull", "tiny@4", "deleted", status=3)
    expect(not world.run.json("node", "upgrade", "--data", "store")["upgraded"], "it was upgraded twice")
    world.local("formatted")("key", "put", "first", "value")


def snapshot(world):
    """Snapshot files restore, and a damaged one touches nothing."""
    recorded = archives.unpack(FOLDER, "local", world.work)
    revision = recorded["answers"]["key list"]["revision"]
    expect(world.run.json("snapshot", "inspect", "whole.hfs")["revision"] == revision, "it has another revision")
    world.run("snapshot", "restore", "whole.hfs", "--data", "whole")
    is_whole(world.local("whole"), recorded)
    is_sound(world.local("whole"))
    lacking = world.run.json("snapshot", "restore", "keys.hfs", "--data", "keys")["lackingModels"]
    expect(len(lacking) == len(recorded["versions"]), f"it lacks {lacking}")
    has_keys(world.local("keys"), recorded)
    whole = (world.work / "whole.hfs").read_bytes()
    flipped = [whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:] for at in (15, 40, len(whole) // 2, len(whole) - 1)]
    for damaged in [*flipped, whole[:12], whole[:len(whole) // 2], whole[:-1], whole + b"\0"]:
        (world.work / "damaged.hfs").write_bytes(damaged)
        refused = world.run("snapshot", "restore", "damaged.hfs", "--data", "damaged", status=1)
        expect(b"damaged or cut off" in refused.errors and not (world.work / "damaged").exists(), refused.errors)


def killed(world):
    """An upgrade that is killed before a rename loses nothing: the old rows stay, or the next start ends it."""
    recorded = archives.unpack(FOLDER, "sites", world.work)
    old = digests(world.work / "east-killed")
    trace = world.path("trace")

    def upgrade(directory, *options):
        subprocess.run(["cp", "-a", world.work / "east-killed", directory], check=True)
        return subprocess.run(
            ["strace", "-f", "-o", trace, "-etrace=/^rename", *options, world.program, "node", "upgrade",
             "--data", directory], capture_output=True, check=False)

    whole = world.path("whole")
    expect(upgrade(whole).returncode == 0, "the upgrade fails without a kill")
    renamed = list(dict.fromkeys(re.findall(rf'rename\w*\([^"]*"{re.escape(str(whole))}/([^"]+)"', trace.read_text())))
    before = renamed[:renamed.index("identity.new") + 1]
    main = ["upgrading/node.key.new", "identity.new", "upgrading/log", "upgrading/rows", "upgrading/trust"]
    expect(set(main) <= set(renamed), f"the upgrade renames only {renamed}")
    is_full = in_full(f"kills at {len(renamed) - len(main)} of an upgrade's {len(renamed)} renames")
    for name in renamed if is_full else main:
        directory = world.path("copy")
        ended = upgrade(directory, "-P", directory / name, "-einject=/^rename:signal=KILL")
        expect(ended.returncode in (-9, 137), f"it was not killed at {name}: {ended.stderr}")
        now = digests(directory)
        kept = all(now.get(path) == old[path] for path in old if path.startswith(("rows", "identity")))
        expect(kept == (name in before), f"at {name}, the old files are {'' if kept else 'not '}there")
        found = world.local(directory).json("key", "list")["keys"]
        expect(includes(found, recorded["answers"]["key list"]["keys"]), f"a kill at {name} has left {found}")
        shutil.rmtree(directory)


def cluster(world):
    """Members that stopped at different indexes agree, and one that comes late drops its unconfirmed entry."""
    recorded = archives.unpack(FOLDER, "cluster", world.work)
    nodes = first, second, third = [world.node(name, host) for name, host in recorded["nodes"].items()]
    refused = world.run("node", "upgrade", "--data", third.directory, status=64)
    expect(b"--secret-file" in refused.errors and not (third.directory / "node.key").exists(), refused.errors)
    for name in ("wrong", "secret"):
        world.run("node", "secret", name)
    world.run("node", "upgrade", "--data", third.directory, "--secret-file", "wrong")
    reports = [world.run.json("node", "upgrade", "--data", node.directory, "--secret-file", "secret") for node in nodes]
    expect(len({each["secretID"] for each in reports}) == 1, reports)
    world.start(second, third)
    is_whole(world.client(second, third), recorded)
    world.start(first)
    client = world.client(*nodes)
    client("cluster", "status", "--wait", "complete")
    for node in nodes:
        is_whole(client.changed(HOLDFAST_ENDPOINT=node.endpoint), recorded, "--stale")
    is_sound(client)
    world.stop(second)
    revision = client.json("key", "put", "afterwards", "yes")["revision"]
    hashes = {chain_hash(client.changed(HOLDFAST_ENDPOINT=node.endpoint), revision) for node in (first, third)}
    expect(len(hashes) == 1, f"the members have the hashes {hashes}")
    repairs = [path for node in nodes for place in ("quarantine/*", "repair-*") for path in node.directory.glob(place)]
    expect(not repairs, f"the members had to repair {repairs}")


def sites(world):
    """Each of two sites has everything, also its orphans. Killed or stopped in order, it gets the same chain hash."""
    recorded = archives.unpack(FOLDER, "sites", world.work)
    hashes = set()
    for name in ("east", "east-killed", "west", "west-killed"):
        warnings = " ".join(world.run.json("node", "upgrade", "--data", name)["warnings"])
        wanted = [*FREED, "org/named@latest", "second site" if name.startswith("east") else "no longer follows"]
        expect(all(each in warnings for each in wanted), f"{name} says {warnings}")
        # With these settings, each copy would store its times in a revision of its own.
        store = world.local(name).changed(**dict.fromkeys(KEEP_EVERYTHING, ""))
        is_whole(store, recorded)
        orphans = store.lines("site", "orphans", "list")
        expect(includes(orphans, recorded["orphans"] if name.startswith("west") else []), f"{name} has {orphans}")
        hashes.add(chain_hash(store))
    expect(len(hashes) == 1, f"the copies have the hashes {hashes}")
    primary = world.node("east", recorded["nodes"]["east"])
    world.start(primary)
    standby = world.found(world.node("new", recorded["nodes"]["west"]))
    token = world.client(primary).json("site", "enroll")["token"]
    standby("site", "follow", "--primary", primary.endpoint, "--token", token)
    revision = world.client(primary).json("key", "list")["revision"]
    eventually("the new standby had caught up", lambda: standby.json("site", "status")["revision"] >= revision)
    standby("site", "verify", "--all")


CHECKS = [killed, cluster, sites, local, snapshot]
