"""Models that lie packed on a node's disk and in backups."""

import hashlib
import json
import os
import shutil
import struct

from harness.checks import expect, same
from harness.folders import files_in
from harness.full_disks import ballast, fill, with_fillable_disks
from harness.manual import extract
from harness.pairs import await_standby, follow
from harness.paths import REPOSITORY
from harness.places import Folder
from harness.waits import eventually, seldom

GOLDEN = REPOSITORY / "Tests/BackupTests/Golden"
PACKED = {"chunkForm": "packed"}
# The upper bytes of BF16 values, about as spread as those of real weights.
UPPER = bytes(sign | upper for sign in (0, 0x80) for upper in [0x3C] * 80 + [0x3B] * 28 + [0x3D] * 16 + [0x3A] * 4)


def model(*sizes):
    """A safetensors file with a tensor of each size, a file that does not pack, and a small one."""
    table, data = {}, bytearray()
    for number, size in enumerate(sizes):
        table[f"t{number}"] = {"dtype": "BF16", "shape": [size // 2], "data_offsets": [len(data), len(data) + size]}
        values = bytearray(os.urandom(size))
        values[1::2] = values[1::2].translate(UPPER)
        data += values
    head = json.dumps(table).encode()
    return {"model.safetensors": struct.pack("<Q", len(head)) + head + data, "noise.bin": os.urandom(50_000),
            "config.json": b"{}" + b" " * 300}


def chunks(directory, pattern="*"): return sorted((directory / "chunks").glob(f"??/{pattern}"))


def size_of(paths): return sum(path.stat().st_size for path in paths)


def replace(path, data):
    new = path.parents[2].with_suffix(".new")
    new.write_bytes(data)
    new.rename(path)


def restart(site, node, form):
    node.kill()
    node.start(site.program, arguments=["--chunk-form", form])
    site("cluster", "status", "--wait", "complete")


def wait_for_features(site):
    for node in site.nodes:
        eventually("the feature version rose", lambda node=node: site.metric(node, "feature_version") >= 4)


def test_members_of_both_forms_serve_mend_and_convert(world):
    """A packed node takes less room. It mends damaged files, and a scrub changes the form."""
    site = world.site(2)
    raw, packed = site.nodes
    restart(site, packed, "packed")
    wait_for_features(site)
    files = site.publish("m@1", content=model(4_500_000, 1_200_000, 1_100_000))
    site("cluster", "status", "--wait", "complete")
    same(chunks(raw.directory, "*.p"), [], "the packed files of the raw node are")
    whole = size_of(chunks(raw.directory))
    expect(size_of(chunks(packed.directory)) < whole * 0.72, "the packed node has saved too little")
    noise = hashlib.sha256(files["noise.bin"]).hexdigest()
    expect((packed.directory / "chunks" / noise[:2] / noise[2:]).exists(), "random bytes were not left alone")

    def pulls_from(node):
        directory = world.path("pulled")
        site("model", "pull", "m@1", directory, HOLDFAST_ENDPOINT=node.endpoint)
        expect(files_in(directory) == files, f"{node} gave other bytes")
    pulls_from(packed)

    good = {path: path.read_bytes() for path in chunks(packed.directory, "*.p")}
    cut, flipped, malformed = sorted(good, key=lambda path: len(good[path]))[-3:]

    def is_mended(path):
        return list((packed.directory / "quarantine").glob(f"{path.parent.name}{path.name}.*")) and \
            path.exists() and path.read_bytes() == good[path]
    replace(cut, good[cut][:-1])
    seldom("the regular look had the cut file mended", lambda: is_mended(cut))
    replace(malformed, good[malformed][:9] + bytes(len(good[malformed]) - 9))
    pulls_from(packed)
    eventually("a read had the malformed file mended", lambda: is_mended(malformed))
    replace(flipped, good[flipped][:1000] + bytes([good[flipped][1000] ^ 1]) + good[flipped][1001:])
    site("cluster", "scrub", packed.number)
    expect(is_mended(flipped), "the scrub did not mend the changed file")

    # The nodes change roles. One chunk has both files on each of them, as after a crash in a conversion.
    twin = cut.relative_to(packed.directory)
    shutil.copy(cut, raw.directory / twin)
    shutil.copy(raw.directory / twin.with_suffix(""), cut.with_suffix(""))
    restart(site, raw, "packed")
    restart(site, packed, "raw")
    site("cluster", "scrub")
    raw, packed = packed, raw
    same(size_of(chunks(raw.directory)), whole, "the bytes of the unpacked node are")
    same([path.name for path in chunks(packed.directory, "*.p")], [path.name for path in good], "the packed ones are")
    same(len(chunks(packed.directory)), len(chunks(raw.directory)), "the number of files is")
    same(site.metric(raw, "chunks_fetched") + site.metric(packed, "chunks_fetched"), 0, "the chunks fetched are")

    # A raw node fetches from a packed one.
    for path in chunks(raw.directory):
        path.unlink()
    pulls_from(raw)
    site("model", "delete", "m@1", "--now")
    eventually("both forms were swept", lambda: not chunks(raw.directory) + chunks(packed.directory))


def test_packing_waits_for_the_upgrade_and_makes_room_on_a_full_disk(world):
    """Before feature version 4, disks stay as 0.1.0 reads them. Unpacking stops at a full disk."""
    world("serve", "--data", world.path("node"), "--chunk-form", "small", status=64, says="raw or packed")
    site = world.site(settings=PACKED | {"featureVersionMax": 1})
    [node] = site.nodes
    site.publish("m@1", content=model(300_000))
    site("cluster", "scrub")
    same(chunks(node.directory, "*.p"), [], "the packed files are")

    with_fillable_disks(site)
    wait_for_features(site)
    site.publish("m@2", content=model(300_000))

    script = node.process.args[0]
    fill(site, node)
    node.kill()
    node.start(script, arguments=["--chunk-form", "packed"])
    site("cluster", "scrub")
    same(len(chunks(node.directory, "*.p")), 2, "the number of packed files is")
    node.kill()
    node.start(script)
    site("cluster", "scrub", status="failure", says="keep their old form")
    same(len(chunks(node.directory, "*.p")), 2, "the number of packed files is")
    ballast(node).unlink()
    site.holds(site.state)


def test_packed_models_survive_backups_and_drills(world):
    """A new repository is packed, and restores into either form. The script and later releases read it."""
    site, standby, place = world.site(settings=PACKED), world.site(settings=PACKED), world.folder()
    follow(standby, site)
    wait_for_features(site)
    files = site.publish("m@1", content=model(1_500_000, 1_100_002))
    await_standby(site, standby)
    standby("site", "verify")
    expect(chunks(standby.nodes[0].directory, "*.p"), "the standby has packed nothing")
    standby("site", "drill")

    site.adopt(place)
    backup = site.back_up()
    most = len(files["model.safetensors"]) * 0.75
    expect(backup["bytes"] < most and backup["sentBytes"] < most, f"the backup is not packed: {backup}")
    expect(extract(world, place, "m") == files, "the script gave other files")
    # This node has not opened the repository since its start.
    restart(site, site.nodes[0], "packed")
    for caller, options, form in ((site, [], "raw"), (world, place.options, "packed")):
        directory = world.path("restored")
        caller("backup", "restore", "--data", directory, "--chunk-form", form, *options)
        same(bool(chunks(directory, "*.p")), form == "packed", f"whether the {form} directory has packed files is")
        world.holds(site.state, "--local", directory)
    site("backup", "verify", "--level", "drill")

    golden = Folder(world.path("golden"), GOLDEN / "key")
    shutil.copytree(GOLDEN / "packed", golden.directory)
    world("backup", "verify", "--level", "drill", *golden.options)
    same(hashlib.sha256(extract(world, golden, "tiny")["model.safetensors"]).hexdigest(),
         "2604d5c97e4aa555761fdfa784a8c2ec9889aaaf098862719f3d1a8f21a49893", "the golden model's hash is")

    # Without encryption, only unpacking or the hash can find damage.
    bare = Folder(world.path("repository"), None)
    world("backup", "init", bare.url, "--standalone", "--no-encryption")
    site.back_up(*bare.options)
    name = max(bare.names("objects/"), key=lambda name: len(bare.read(name)))
    bare.write(name, bare.read(name)[:9] + bytes(len(bare.read(name)) - 9))
    world("backup", "verify", "--level", "all", *bare.options, status=1, says="m@1")
    expect("damaged" in extract(world, bare, "m"), "the script did not notice the damage")


def test_push_frees_old_steps_at_once(world):
    """With --keep and --now, old versions are gone for good. One with an alias stays. A local store can pack too."""
    store, file = world.path("store"), world.path("step")
    for step in range(1, 5):
        file.write_bytes(bytes([step]) * 10_000)
        lines = world("model", "push", "m", file, "--keep", 2, "--now", "--local", store, "--json").output.splitlines()
        if step == 1:
            world("model", "alias", "set", "m", "first", 1, "--local", store)
    same(json.loads(lines[-1])["deleted"]["versions"], ["2"], "the deleted versions are")
    same(sorted(world.versions("--local", store)), ["m@1", "m@3", "m@4"], "the versions are")
    steps = {path.read_bytes()[0] for path in chunks(store) if path.stat().st_size == 10_000}
    same(steps, {1, 3, 4}, "the steps on disk are")
    world("model", "undelete", "m@2", "--local", store, status=3)
    world("model", "push", "m", file, "--now", "--local", store, status=64, says="--keep")
    world("cluster", "scrub", "--local", store, HOLDFAST_CHUNK_FORM="packed")
    world("cluster", "scrub", "--local", store)
    same(len(chunks(store, "*.p")), 3, "the number of packed files is")
