"""How a download reads its chunks: damage, slow readers and small ranges."""

import hashlib
import os

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.waits import eventually

from .failures import MIB, begin_download, rest_of

CHUNK = 4 * MIB
PATH = "/org/m/resolve/1/weights.bin"


def chunk_file(node, content, number):
    name = hashlib.sha256(content[number * CHUNK:][:CHUNK]).hexdigest()
    return node.directory / "chunks" / name[:2] / name[2:]


def flip_last_bit(path):
    path.chmod(0o600)
    with path.open("r+b") as file:
        file.seek(-1, os.SEEK_END)
        last = file.read(1)[0]
        file.seek(-1, os.SEEK_END)
        file.write(bytes([last ^ 1]))


def test_a_damaged_chunk_is_mended_and_never_sent(world):
    """A node has sent the chunks before they are damaged. If every copy is bad, no byte of that chunk goes out."""
    site = world.site(3)
    content = site.publish("org/m@1", content={"weights.bin": os.urandom(4 * CHUNK + 5)})["weights.bin"]
    site("cluster", "status", "--wait", "complete")
    node, door = site.nodes[0], node_door(site)
    expect(door.get(PATH).body == content, "the first download is wrong")
    flip_last_bit(chunk_file(node, content, 0))
    chunk_file(node, content, 1).chmod(0o600)
    os.truncate(chunk_file(node, content, 1), MIB)
    chunk_file(node, content, 2).unlink()
    expect(door.get(PATH).body == content, "the download of damaged chunks is wrong")
    for number in range(3):
        expect(chunk_file(node, content, number).read_bytes() == content[number * CHUNK:][:CHUNK],
               f"chunk {number} was not mended")

    for each in site.nodes:
        flip_last_bit(chunk_file(each, content, 3))
    for server in (door, Gateway(site)):
        response, first = begin_download(server, PATH)
        arrived = first + rest_of(response)
        expect(len(arrived) <= 3 * CHUNK and content.startswith(arrived), f"{server.url} has sent a damaged chunk")
        status = server.get(PATH, {"Range": f"bytes={3 * CHUNK}-"}, status=None).status
        expect(status >= 500, f"{server.url} answers {status} for a range that begins in a lost chunk")


def test_readers_that_stall_hold_little_and_starve_nobody(world):
    """100 downloads stop in the middle of a chunk. Another one ends meanwhile. Each ends whole or visibly cut."""
    site = world.site()
    content = site.publish("org/m@1", content={"weights.bin": os.urandom(8 * CHUNK)})["weights.bin"]
    node, door = site.nodes[0], node_door(site)
    node.forget_peak()
    before = node.memory_mib()
    stalled = [begin_download(door, PATH) for _ in range(100)]
    expect(door.get(PATH).body == content, "the download beside the stalled ones is wrong")
    added = node.memory_mib("VmHWM") - before
    expect(added < 200, f"100 stalled readers have added {added} MiB to the node")
    # On a slow machine, the node may have cut the first ones by now.
    response, first = stalled[-1]
    expect(first + rest_of(response) == content, "a download that had stalled is wrong")
    for response, first in stalled[:-1]:
        stated, arrived = int(response.headers["Content-Length"]), first + rest_of(response)
        same(stated, len(content), "a client cannot see a cut, because the stated length is")
        expect(content.startswith(arrived), "a download that had stalled has wrong bytes")


def test_small_ranges_fetch_their_chunk_once(world):
    """A gateway keeps the chunk for the caller that has fetched it, and for no other token."""
    site = world.site()
    content = site.publish("org/m@1", content={"weights.bin": os.urandom(2 * CHUNK)})["weights.bin"]
    gateway = Gateway(site)

    def served_chunks(): return site.metric(site.nodes[0], "chunks_served_bytes") // CHUNK

    for count, door in enumerate((gateway, gateway.acting(new_token(site, "other"))), 1):
        for start in range(0, CHUNK - 1000, CHUNK // 20 - 7):
            body = door.get(PATH, {"Range": f"bytes={start}-{start + 999}"}, status=206).body
            expect(body == content[start:start + 1000], f"the range at {start} is wrong")
        eventually("the metric counted the chunk", lambda count=count: served_chunks() >= count)
        same(served_chunks(), count, "the chunks that the node has sent are")
