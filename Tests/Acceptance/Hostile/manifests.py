"""Versions that a client uploads correctly, but whose manifests break the rules. The leader publishes none of them."""

import contextlib
import hashlib
import os

from harness.checks import Broken
from harness.wire import BULK, CALL, Refused, call, text, u8, u32, u64, v

from .fields import LAST

CONTENT = b"weights"
ELSEWHERE = "/tmp/escaped-from-holdfast"


def digest(data): return hashlib.sha256(data).digest()


def manifest(path="weights.bin", kind=0, size=len(CONTENT), first=0, count=1, notes=v(0), files=None,
             length=len(CONTENT), tensors=v(0), more=b""):
    """The bytes of a manifest with one file of one chunk, as DataFormat.md describes them."""
    file = text(path) + u8(kind) + v(size) + digest(CONTENT) + v(first) + v(count) + notes
    chunks = v(1) + digest(CONTENT) + v(length)
    return b"HFMF" + u8(1) + chunks + (v(1) + file if files is None else files(file)) + tensors + more


def tensor(name="t", form=5, shape=(7,), file=0, offset=0, size=7):
    return text(name) + u8(form) + v(len(shape)) + b"".join(map(v, shape)) + v(file) + v(offset) + v(size)


def root(of, length=None, parts=1):
    return b"HFRT" + u8(1) + v(len(of) if length is None else length) + v(parts) + digest(of) * min(parts, 9)


HONEST = manifest()
VERSIONS = {
    "honest": (HONEST, root(HONEST)),
    **{what: (odd, root(odd)) for what, odd in {
        "a path that goes up": manifest("../escaped"),
        "a path that goes up inside": manifest("a/../../escaped"),
        "an absolute path": manifest(ELSEWHERE),
        "no path": manifest(""),
        "a path of a pull": manifest(".holdfast-pull"),
        "a path with a zero byte": manifest("a\0b"),
        "a path without end": manifest("a/" * 4000 + "a"),
        "the same path twice": manifest(files=lambda file: v(2) + file * 2),
        "files without end": manifest(files=lambda file: v(LAST) + file),
        "a file of 2^64-1 bytes": manifest(size=LAST),
        "a file of an exabyte in one chunk": manifest(size=2**60, length=2**60),
        "chunks from the last on": manifest(first=LAST),
        "chunks beyond the last": manifest(count=LAST),
        "notes without end": manifest(kind=1, notes=v(LAST)),
        "a tensor behind its file": manifest(kind=1, tensors=v(1) + tensor(offset=LAST)),
        "a tensor whose size is no number": manifest(kind=1, tensors=v(1) + tensor(shape=(2**32,) * 3, size=0)),
        "a tensor of another file": manifest(kind=1, tensors=v(1) + tensor(file=LAST)),
        "dimensions without end": manifest(kind=1, tensors=v(1) + text("t") + u8(5) + v(LAST)),
        "tensors without end": manifest(kind=1, tensors=v(LAST)),
        "more than a manifest": manifest(more=b"x"),
        "no manifest": os.urandom(100),
    }.items()},
    "a root of a longer manifest": (HONEST, root(HONEST, length=LAST)),
    "a root of a manifest of 256 MiB": (HONEST, root(HONEST, length=1 << 28, parts=64)),
    "a root of parts without end": (HONEST, root(HONEST, parts=LAST)),
    "no root": (HONEST, os.urandom(50)),
}


def publish(cluster, name, chunks):
    """Publishes a version whose first chunk is its root, as an honest client does."""
    upload = os.urandom(16)
    cluster.command(u8(8) + upload + text(name) + u8(0))
    cluster.command(u8(9) + upload + v(0) + v(len(chunks)) + b"".join(map(digest, chunks)))
    for node in cluster.nodes:
        with cluster.connect(node, BULK) as connection:
            for ordinal, chunk in enumerate(chunks):
                connection.ask(57, u32(9000) + upload + u64(ordinal) + digest(chunk) + chunk)
    version = call("model.publish", upload=upload.hex(), name=name, version="1", root=digest(chunks[0]).hex(),
                   bytes=len(CONTENT), files=1, chunks=len(chunks))
    cluster.ask(CALL, version, [cluster.leader()])


def test_manifests_that_break_the_rules(cluster):
    """The leader refuses a version whose manifest is wrong, or names a chunk that the upload does not have."""
    uploads = {what: list(dict.fromkeys([top, parts, CONTENT])) for what, (parts, top) in VERSIONS.items()}
    uploads["a chunk of another upload"] = [root(HONEST), HONEST]
    published = []
    for number, (what, chunks) in enumerate(uploads.items()):
        with contextlib.suppress(Refused):
            publish(cluster, f"stranger{number}", chunks)
            published.append(what)
    if published != ["honest"]:
        raise Broken(f"these versions were published: {published}")
    cluster.run("model", "verify", "stranger0")
