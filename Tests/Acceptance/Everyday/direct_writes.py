"""Who writes past the page cache. The temporary directory must lie on a disk."""

import os
import re
import subprocess

from harness.checks import expect, same
from harness.folders import files_in
from harness.weights import Weights

from .file_systems import injected


def traced_pull(site, directory, fault, *options):
    return injected(site.world, [fault], "model", "pull", "m", directory, *options, HOLDFAST_TOKEN=site.token,
                    HOLDFAST_ENDPOINT=site.nodes[0].endpoint)


def test_a_pull_writes_whole_blocks_directly_where_it_can(world):
    """A refused direct write is repeated through the cache, and any other error ends the pull."""
    site, model = world.site(), world.path("model")
    model.mkdir()
    (model / "a.bin").write_bytes(os.urandom(1_000_000))
    site("model", "push", "m", model)

    def lengths(directory, fault, *options):
        """Of the first two writes. The fault may also hit the pull's record, which another thread writes later."""
        trace = traced_pull(site, directory, fault, *options).end(None).trace.read_text()
        return [int(length) for length in re.findall(r"(\d+), \d+\) += ", trace)[:2]]

    harmless, refused = "pwrite64:error=EIO:when=1000", world.path("pulled")
    same(lengths(world.path("pulled"), harmless), [15 << 16, 16_960], "the writes of a pull are")
    same(lengths(world.path("pulled"), harmless, "--cached")[0], 1_000_000, "the first write with --cached is")
    same(lengths(refused, "pwrite64:error=EINVAL:when=1"), [15 << 16, 1_000_000], "with a refusal, the writes are")
    site("model", "pull", "m", refused)
    expect(files_in(refused) == files_in(model), "the pull gave other bytes than were pushed")
    traced_pull(site, world.path("pulled"), "pwrite64:error=ENOSPC:when=1").end("failure", "No space left")


def test_servers_keep_their_copies_of_a_push_out_of_the_page_cache(world):
    """A node that passes a chunk on has it in memory, and the leader inspects both ends of a file."""
    site, weights = world.site(3), Weights(world)
    site("model", "push", "m", weights.save())
    site("cluster", "status", "--wait", "complete")
    cached = sorted(int(subprocess.check_output(["fincore", "-bno", "RES", weights.chunk_file(node, 1)]))
                    for node in site.nodes)
    expect(cached[0] <= 1 << 16, f"the nodes have {cached} bytes of the chunk in memory")
