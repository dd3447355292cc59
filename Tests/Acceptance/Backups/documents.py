"""What the documentation promises, word for word, and one round against a real S3 server."""

import contextlib
import os
import re
import signal
import subprocess

import pytest

from harness.checks import expect, same
from harness.folders import files_in
from harness.manual import extract, fenced
from harness.paths import DOCS
from harness.places import Folder, Place
from harness.ports import free_ports
from harness.seaweed import Seaweed
from harness.times import moment, now


def test_the_script_gets_a_model_out_without_holdfast(world):
    """It has at most 100 lines, writes exactly the files that were pushed, and fails if an object is damaged."""
    world.use_real_program()
    site, place = world.site(), world.folder()
    one = site.publish("acme/model@1", content={"big.bin": os.urandom(9 << 20), "empty": b"", "deep/er/small": b"small" * 999})
    two = site.publish("acme/model@2")
    site("model", "alias", "set", "acme/model", "prod", 1)
    site.back_up(*place.options)
    for version, files in (("acme/model@1", one), ("acme/model@prod", one), ("acme/model", two)):
        found = extract(world, place, version)
        expect(found == files, f"for {version}, the script gave {found if isinstance(found, str) else sorted(found)}")
    expect(extract(world, place, "--program") == {"holdfast": world.program.read_bytes()}, "the script gave another program")
    world("backup", "verify", "--level", "all", *place.options)
    [name] = place.holding(two["0.bin"])
    place.write(name, place.read(name)[:-1])
    expect("damaged" in extract(world, place, "acme/model@2"), "the script did not notice the damage")


def test_a_snapshot_file_is_a_repository_in_a_tar_file(world):
    """After `tar xf`, the verbs of backups and the script read it."""
    site, place = world.site(), Folder(world.path("unpacked"), None)
    site.write("key")
    files = site.publish("model@1")
    site("snapshot", "save", "saved.hfs")
    place.directory.mkdir()
    subprocess.run(["tar", "xf", world.work / "saved.hfs"], cwd=place.directory, check=True, capture_output=True)
    world("backup", "verify", "--level", "all", *place.options)
    world.restores(place, site.state)
    expect(extract(world, place, "model") == files, "the script gave other files")


def test_the_repository_is_all_that_is_left(world):
    """The commands of Operations/Backup.md lead from an empty machine to a cluster that serves."""
    site, place, machine = world.site(), world.bucket(), world.path("machine")
    files = site.publish("llama@1")
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    site.close()
    section = re.search(r"^## The repository is all that is left\n(.*?)^## ", (DOCS / "Operations/Backup.md").read_text(), re.M | re.S)
    expect(section, "Operations/Backup.md lacks the section")
    commands = "".join(fenced(section[1]))
    for word, value in ((r"s3://[^\s']+", place.url), (r"\bACCESS_KEY\b", place.liar.access_key),
                        (r"\bSECRET_KEY\b", place.liar.secret_key), (r"\bHOST\b", f"127.0.0.1:{free_ports()[0]}")):
        commands, count = re.subn(word, value, commands)
        expect(count, f"the commands have no {word}")
    machine.mkdir()
    (machine / "backup.key").write_bytes(place.key.read_bytes())
    with open(machine / "output", "wb") as output:
        shell = subprocess.Popen(["sh", "-ec", commands], cwd=machine, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                 env={"PATH": f"{world.program.parent}:{os.defpath}", "HOME": str(machine)}, start_new_session=True)
    try:
        expect(shell.wait(90) == 0, " ".join((machine / "output").read_text().split())[-600:])
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    expect(files_in(machine / "llama") == files, "the pulled model has other bytes")


@pytest.fixture
def seaweed():
    with Seaweed() as server:
        yield server


def test_a_whole_round_works_on_seaweedfs(world, seaweed):
    """Init, backups, the archive, verifications, a sweep, an extract and restores, against a real server."""
    site = world.site()
    world.environment |= seaweed.environment
    url = seaweed.url("some/prefix")
    site("backup", "init", url, AWS_SECRET_ACCESS_KEY="wrong", status="failure")
    place = Place(url, world.key_file(site.json("backup", "init", url, "--paused")["key"]))
    site.publish("gone@1", size=5_000_000)
    old = site.back_up()["id"]
    site.delete("gone@1")
    files = site.publish("model@1", size=5_000_000)
    site.back_up()
    expect(site.back_up()["sentBytes"] < 1_000_000, "an unchanged model was sent again")
    site.adopt(place, "--archive-every", "1s")
    site.write("key", "good")
    time, state = now(), site.state
    site.write("key", "bad")
    site.archived(place)
    for level in ("all", "drill"):
        site("backup", "verify", "--level", level)
    expect(site.json("backup", "forget", old)["freedBytes"] > 10_000_000, "the sweep did not free the deleted model")
    world.restores(place, state, "--at", moment(time))
    world.restores(place, site.state)
    site("backup", "extract", "--model", "model", "--as", "copy")
    expect(site.pull("copy") == files, "the extracted model has other bytes")
    same(site.condition("backup-failed"), None, "the warning is")
