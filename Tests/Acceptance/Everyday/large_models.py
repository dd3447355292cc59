"""Models near the limits of a version. Tiny tensors with long names reach those of the manifest."""

import json
import struct

import pytest
from harness.checks import expect, same
from harness.commands import Command
from harness.doors import Gateway
from harness.folders import files_in, write_files
from harness.homes import QUICK, Home, drop_cache, stored
from harness.manual import extract
from harness.pairs import await_standby, follow
from harness.waits import eventually, until


def model(world, files, tensors, name_bytes=10, dimensions=2):
    """A directory of safetensors files with so many tensors each. A tensor has one byte."""
    def shard(number):
        header = json.dumps({f"{number}.{at}.".ljust(name_bytes, "w"):
                             {"dtype": "U8", "shape": [1] * dimensions, "data_offsets": [at, at + 1]}
                             for at in range(tensors)}, separators=(",", ":")).encode()
        return struct.pack("<Q", len(header)) + header + bytes(at % 256 for at in range(tensors))
    return write_files(world.path("model"), {f"{number}.safetensors": shard(number) for number in range(files)})


def upgraded(world, members=1, **options):
    site = world.site(members, **options)
    eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 5)
    return site


def is_refused_at_once(site, directory, says):
    refusal = site("model", "push", "m", directory, status="failure", says=says)
    expect("damaged" not in refusal.text, refusal.text)
    same(site.json("model", "uploads", "list")["uploads"], [], "the uploads are")
    same([path for path in (site.nodes[0].directory / "chunks").rglob("*/*")], [], "the chunks are")


def test_a_manifest_above_64_mib_is_published_and_pulled(world):
    site, directory = upgraded(world), model(world, 5, 1_400, name_bytes=10_000)
    site("model", "push", "m", directory)
    expect(site.pull("m") == files_in(directory), "the pull gave other files")


def test_a_model_past_a_limit_is_refused_before_its_first_byte(world):
    site, directory = upgraded(world), world.path("sparse")
    directory.mkdir()
    for number in range(17):
        with open(directory / f"{number}.bin", "wb") as file:
            file.truncate(10**12)
    is_refused_at_once(site, directory, says="The model is too large")


@pytest.mark.long
def test_a_manifest_past_a_limit_is_refused_before_its_first_byte(world):
    site = upgraded(world)
    is_refused_at_once(site, model(world, 2, 5_001, dimensions=999), says="and the limit is 10000000")
    is_refused_at_once(site, model(world, 18, 1_500, name_bytes=10_000), says="and the limit is 268435456")


@pytest.mark.long
def test_500000_tensors_pass_every_path(world, monkeypatch):
    """They go to a standby, a gateway, a follower, a copy, a backup and the bucket."""
    monkeypatch.setattr(Command, "seconds", 900)
    site, standby, place = upgraded(world, settings=QUICK), upgraded(world), world.folder()
    follow(standby, site)
    standby.token = site.token
    directory = model(world, 20, 25_000, name_bytes=150, dimensions=4)
    index = {f"{number}.{at}.".ljust(150, "w"): f"{number}.safetensors" for number in range(20) for at in range(25_000)}
    (directory / "model.safetensors.index.json").write_text(json.dumps({"weight_map": index}))
    files = files_in(directory)
    pushed = site("model", "push", "org/m@1", directory)
    expect("cannot be read" not in pushed.text, pushed.text)
    expect(not any(file["marked"] for file in site.json("model", "show", "org/m")["files"]), "a file counts as code")
    same(len(site.json("tensor", "list", "org/m")["tensors"]), 500_000, "the number of tensors is")
    await_standby(site, standby)
    site("site", "switchover")
    expect(standby.pull("org/m") == files, "the other site has other files")
    standby("site", "switchover")
    door = Gateway(site).acting(site.token)
    # A gateway goes on opening a version after the request has run out of time.
    answer = until("the gateway had opened the version", lambda: (
        found := door.get("/org/m/resolve/main/7.safetensors", status=None)).status == 200 and found, 300)
    expect(answer.body == files["7.safetensors"], "the gateway gave other bytes")
    followed = world.path("followed")
    for _ in range(2):
        site("model", "follow", "org/m", followed, "--once")
    expect(files_in(followed / "current") == files, "the follower has other files")
    site.adopt(place)
    site.back_up()
    expect(extract(world, place, "org/m@1") == files, "the manual's script gave other files")
    site("model", "copy", "org/m@1", "copy")
    other = upgraded(world)
    other("backup", "extract", "--model", "org/m@1", *place.options)
    expect(other.pull("org/m") == files, "the backup has other files")
    Home(other)
    stored(other)
    drop_cache(other, other.nodes[0])
    expect(other.pull("org/m") == files, "the bucket has other files")


@pytest.mark.long
@pytest.mark.heavy
def test_a_version_of_500000_chunks_is_published(world, monkeypatch):
    """A model of 2 TB has so many. Here each is a tiny file."""
    monkeypatch.setattr(Command, "seconds", 3_600)
    count = 500_000
    site = upgraded(world, 3)
    directory = write_files(world.path("model"), {f"{at // 1_000}/{at}.bin": b"%d" % at for at in range(count)})
    site("model", "push", "m@1", directory)
    expect(site.versions()["m@1"]["chunks"] > count, "the version has too few chunks")
    site("model", "verify", "m@1")
    site("model", "copy", "m@1", "copy")
    site("model", "delete", "m@1", "--now", "--force")
