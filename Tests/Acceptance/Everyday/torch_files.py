"""The archives of PyTorch are cut at their tensors. The tests write them as PyTorch does, without it."""

import hashlib
import io
import json
import os
import zipfile

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import node_door
from harness.folders import files_in, write_files
from harness.hub_commits import commit, inline
from harness.sites import Local
from harness.wire import BULK, CALL, call, text, u8, u32, u64, v

from ..Bucket.doubles import wake
from ..Bucket.orphans import fail_over, part, parted

CHUNK = 4 << 20


class Unseekable(io.BytesIO):
    """Makes zipfile put each length behind its member."""

    def seek(self, *_): raise OSError


def saved(*tensors, pickle=b"\x80\x02}.", name="archive", stream=Unseekable, is_zip64=False):
    file = stream()
    with zipfile.ZipFile(file, "w") as archive:
        for path, data in {"data.pkl": pickle, "byteorder": b"little",
                           **{f"data/{at}": tensor for at, tensor in enumerate(tensors)}, "version": b"3\n"}.items():
            with archive.open(zipfile.ZipInfo(f"{name}/{path}"), "w", force_zip64=is_zip64) as member:
                member.write(data)
    return file.getvalue()


def tensors_of(world): return [world.random.randbytes(size) for size in (CHUNK + 5, 300_000, 900_000, 100)]


def result(command): return json.loads(command.output.splitlines()[-1])


def push(store, reference, files, **options):
    return result(store("model", "push", reference, write_files(store.path("model"), files), "--json", **options))


def push_as_0_2_0(site, name, version, data):
    """Publishes one file, w.pt, with a cut every 4 MiB. Returns the version's root."""
    def digest(data): return hashlib.sha256(data).digest()
    parts = [data[at:at + CHUNK] for at in range(0, len(data), CHUNK)]
    manifest = (b"HFMF" + u8(1) + v(len(parts)) + b"".join(digest(part) + v(len(part)) for part in parts) + v(1)
                + text("w.pt") + u8(0) + v(len(data)) + digest(data) + v(0) + v(len(parts)) + v(0) + v(0))
    root = b"HFRT" + u8(1) + v(len(manifest)) + v(1) + digest(manifest)
    chunks, upload = [*parts, manifest, root], os.urandom(16)
    site.command(u8(8) + upload + text(name) + u8(0))
    site.command(u8(9) + upload + v(0) + v(len(chunks)) + b"".join(map(digest, chunks)))
    with site.connect(site.nodes[0], BULK) as connection:
        for ordinal, chunk in enumerate(chunks):
            connection.ask(57, u32(9000) + upload + u64(ordinal) + digest(chunk) + chunk)
    site.ask(CALL, call("model.publish", upload=upload.hex(), name=name, version=version, root=digest(root).hex(),
                        bytes=len(data), files=1, chunks=len(chunks)), [site.leader()])
    return digest(root).hex()


def test_unchanged_weights_are_shared_wherever_they_lie(world):
    store, tensors = Local(world), tensors_of(world)
    push(store, "m", {"w.pt": saved(*tensors)})
    for what, files in {
        "another order": {"w.pt": saved(*reversed(tensors))},
        "a longer pickle": {"step-2.ckpt": saved(*tensors, pickle=bytes(3_001), name="step-2")},
        "lengths in the headers": {"w.bin": saved(*tensors, stream=io.BytesIO)},
        "Zip64": {"w.pth": saved(*tensors, is_zip64=True)},
        "a row of archives": {"row.distcp": b"".join(map(saved, tensors))},
    }.items():
        new_bytes = push(store, "m", files)["newBytes"]
        expect(0 < new_bytes < 10_000, f"with {what}, {new_bytes} bytes are new")
        expect(store.pull("m") == files, f"with {what}, the pull gave other bytes")


def test_a_growing_pickle_does_not_move_the_cuts_among_small_tensors(world):
    store, tensors = Local(world), [world.random.randbytes(100_000) for _ in range(90)]
    push(store, "m", {"w.pt": saved(*tensors)})
    new_bytes = push(store, "m", {"w.pt": saved(*tensors, pickle=bytes(999))})["newBytes"]
    expect(new_bytes < 1_000_000, f"{new_bytes} bytes are new")


def test_a_pull_finds_moved_weights_in_the_old_file(world):
    site, tensors, directory = world.site(), tensors_of(world), world.path("pulled")
    for pickle in (b"1", bytes(777)):
        files = {"w.pt": saved(*tensors, pickle=pickle)}
        push(site, "m", files)
        wire_bytes = result(site("model", "pull", "m", directory, "--json"))["wireBytes"]
    expect(wire_bytes < 10_000 and files_in(directory) == files, f"{wire_bytes} bytes were fetched")


def test_a_damaged_archive_is_stored_as_it_is(world):
    store, whole = Local(world), saved(*tensors_of(world))
    files = {
        "short.pt": whole[:CHUNK + 50],
        "endless.pt": whole.replace(b"PK\7\10", b"PK\7\11"),
        "headers.pt": whole[:200] + b"PK\3\4" * (CHUNK // 4),
        "signatures.pt": saved(b"PK\7\10" * 10_000 + bytes(CHUNK)),
        "long.pt": whole[:6] + bytes(12) + b"\xff" * 8 + whole[26:],
    }
    store("model", "push", "m", write_files(store.path("model"), files), "--allow-incomplete")
    expect(store.pull("m") == files, "the pull gave other bytes")


def test_files_of_release_0_2_0_are_the_same_content(world):
    """That release cuts them elsewhere, so its versions have other roots."""
    site, place, files = world.site(), world.folder(), {"w.pt": saved(*tensors_of(world))}
    root = push_as_0_2_0(site, "old", "1", files["w.pt"])
    expect(push(site, "new@1", files)["root"] != root, "both have the same cuts")
    for reference in ("old", "old@1"):
        again = push(site, reference, files)
        same((again["unchanged"], again["version"], again["newBytes"]), (True, "1", 0), f"the push of {reference} gave")
    for source, target in (("new@1", "old"), ("new@1", "old@1"), ("old@1", "new")):
        site("model", "copy", source, target)
    site("model", "diff", "old@1", "new@1", says="have the same content")
    site.adopt(place)
    site.back_up()
    for target in ("new", "new@1"):
        site("backup", "extract", "--model", "old@1", "--as", target, says="already")
    site("access", "role", "set", "blind", "push=*")
    blind = push(site, "old@1", files, HOLDFAST_TOKEN=new_token(site, "blind", "blind"))
    same(blind["root"], root, "for a token that may not pull, the root is")
    same(site.json("model", "uploads", "list")["uploads"], [], "the uploads are")
    same(sorted(site.versions()), ["new@1", "old@1"], "the versions are")
    other = write_files(world.path("model"), {"w.pt": saved(*tensors_of(world))})
    site("model", "push", "old@1", other, status="failure", says="other content")


def test_an_unchanged_archive_keeps_its_cuts_beside_a_new_file(world):
    site, data = world.site(), saved(*tensors_of(world))
    push_as_0_2_0(site, "m", "1", data)
    same(push(site, "m", {"w.pt": data, "README.md": b"new"})["newBytes"], 3, "the number of new bytes is")


def test_a_stream_keeps_the_cuts_of_an_unchanged_archive(world):
    site, data = world.site(), saved(*tensors_of(world))
    push(site, "m", {"w.pt": data})
    commit(node_door(site).acting(site.token), "m", inline("w.pt", data), inline("README.md", b"new"))
    same(site.json("model", "diff", "m@1", "m")["newBytes"], 3, "the number of new bytes is")


def test_a_replay_knows_the_same_files_with_other_cuts(world):
    (old, new, _), data = parted(world), saved(*tensors_of(world))
    push_as_0_2_0(old, "m", "1", data)
    fail_over(old, new)
    push(new, "m@1", {"w.pt": data})
    replay = old.json("site", "orphans", "replay", "--if-unchanged")
    same([replay[name] for name in ("models", "modelsPushed", "modelsSkipped")], [1, 0, []], "the replay gave")


def push_and_damage(site, reference, files):
    chunks = site.nodes[0].directory / "chunks"
    before = set(chunks.glob("??/*"))
    push(site, reference, files)
    max(set(chunks.glob("??/*")) - before, key=lambda file: file.stat().st_size).unlink()


def test_a_replay_saves_the_files_that_the_primary_lacks_with_other_cuts(world):
    """No bucket or standby may get the chunk before it is lost, or the primary would repair itself from there."""
    old, new = world.site(), world.site()
    files, saved_to = {"w.pt": saved(*tensors_of(world))}, world.path("rescued")
    part(old, new)
    push_as_0_2_0(old, "m", "1", files["w.pt"])
    fail_over(old, new)
    old.nodes[0].kill()
    push_and_damage(new, "m@1", files)
    wake(old)
    old("site", "orphans", "replay", "--if-unchanged", status="failure", says="lacks some bytes")
    old("site", "orphans", "replay", "--if-unchanged", "--save-skipped", saved_to)
    [file] = saved_to.rglob("w.pt")
    push(new, "m@1", {"w.pt": file.read_bytes()})
    expect(new.pull("m@1") == files, "the push has not repaired the version")


def test_a_damaged_version_with_other_cuts_does_not_stand_in_for_a_copy(world):
    site, files = world.site(), {"w.pt": saved(*tensors_of(world))}
    push_as_0_2_0(site, "old", "1", files["w.pt"])
    push_and_damage(site, "new@1", files)
    site("model", "copy", "old@1", "new@1", status="failure", says="lacks some bytes")
    site("model", "copy", "old@1", "new", says="new@1 stays the latest version")
    expect(site.pull("new@2") == files, "the pull gave other bytes")


def test_an_extract_does_not_claim_to_repair_a_version_with_other_cuts(world):
    site, place, files = world.site(), world.folder(), {"w.pt": saved(*tensors_of(world))}
    push_as_0_2_0(site, "old", "1", files["w.pt"])
    site.adopt(place)
    site.back_up()
    push_and_damage(site, "new@1", files)
    site("backup", "extract", "--model", "old@1", "--as", "new@1", status="failure", says="lacks some bytes")
    push(site, "new@1", site.pull("old@1"))
    expect(site.pull("new@1") == files, "the push has not repaired the version")
