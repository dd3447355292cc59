"""Transfers within a site: deltas between the members, several threads, and crowds."""

import contextlib
import fcntl
import os
import signal
import time
from collections import Counter

import pytest

from harness.checks import expect, same
from harness.commands import Command, new_token
from harness.folders import files_in
from harness.links import Link
from harness.pairs import await_standby, follow
from harness.small_models import folder
from harness.waits import until
from harness.weights import Weights

from .packing import damage


def bulk_bytes_sent(site):
    site("cluster", "status", "--wait", "complete")
    return sum(float(line.split()[-1]) for node in site.nodes
               for line in site("node", "metrics", HOLDFAST_ENDPOINT=node.endpoint).output.decode().splitlines()
               if line.startswith("holdfast_bytes_sent{") and '"bulk"' in line)


def all_nodes_hold(site, weights):
    site("cluster", "status", "--wait", "complete")
    for node in site.nodes:
        for number, tensor in enumerate(weights.tensors):
            expect(weights.chunk_file(node, number).read_bytes() == tensor, f"{node} has a wrong tensor {number}")


def test_the_members_of_both_sites_get_a_step_as_deltas(world):
    """The leader takes the push. Otherwise it may fetch a whole chunk to inspect it, before its delta has come."""
    primary, standby, weights = world.site(3), world.site(3), Weights(world, 6)
    follow(standby, primary)
    sent = []
    for _ in range(2):
        primary("model", "push", "m", weights.step().save(), HOLDFAST_ENDPOINT=primary.leader().endpoint)
        await_standby(primary, standby)
        sent.append(bulk_bytes_sent(primary) + bulk_bytes_sent(standby))
    expect(sent[0] > 4 * weights.size, f"only {sent[0]} bytes were counted for the first version")
    expect(0 < sent[1] - sent[0] < 0.05 * weights.size, f"the nodes sent {sent[1] - sent[0]} bytes for a step")
    for site in (primary, standby):
        all_nodes_hold(site, weights)


def test_the_rate_limit_of_a_site_covers_all_its_connections(world):
    """A slow machine cannot fail this, because it only takes longer. The first chunk crosses without a wait."""
    primary, standby = (world.site(3, settings={"transferThreads": 8}) for _ in range(2))
    rate, files = 4 << 20, {str(number): world.random.randbytes(1 << 20) for number in range(28)}
    follow(standby, primary)
    standby("site", "limit", "--rate", rate)
    model, begun = folder(world, files), time.monotonic()
    primary("model", "push", "m", model)
    await_standby(primary, standby)
    seconds = time.monotonic() - begun
    expect(seconds >= (24 << 20) / rate, f"28 MiB crossed in {seconds:.1f} s")
    expect(standby.pull("m", "--stale") == files, "the pull gave other bytes")


def test_a_damaged_or_missing_base_costs_a_member_only_bytes(world):
    site, weights = world.site(3, settings={"transferThreads": 5}), Weights(world, 6)
    site("model", "push", "m", weights.save())
    all_nodes_hold(site, weights)
    for number, node in enumerate(site.nodes):
        damage(weights.chunk_file(node, number))
        weights.chunk_file(node, 3 + number).unlink()
    site("model", "push", "m", weights.step().save())
    all_nodes_hold(site, weights)


def test_a_wrong_number_of_threads_is_refused(world):
    site = world.site()
    for value in ("0", "65", "many", "2.5"):
        site("model", "list", status="failure", says="from 1 to 64", HOLDFAST_TRANSFER_THREADS=value)


def test_chunk_threads_give_way_to_puts(world):
    site = world.site()
    site("model", "push", "m", folder(world, {"a": world.random.randbytes(8 << 20)}))
    process = site.nodes[0].process.pid
    lowered = Counter()
    for thread in os.listdir(f"/proc/{process}/task"):
        with contextlib.suppress(ProcessLookupError):  # The thread has ended.
            lowered[os.getpriority(os.PRIO_PROCESS, int(thread)) - os.getpriority(os.PRIO_PROCESS, process)] += 1
    expect(lowered[5] >= 2 and lowered[0] >= 4, f"the numbers of threads by their added niceness are {lowered}")


def test_a_push_outlives_a_node_that_freezes(world):
    site, files = world.site(3), {"a": world.random.randbytes(24 << 20)}
    push = site.begin("model", "push", "m", folder(world, files), "--rate-limit", "8MB")
    node = until("a node had a chunk", lambda: next(
        (each for each in site.nodes if any(each.directory.glob("chunks/??/*"))), None), pause=0.002)
    node.process.send_signal(signal.SIGSTOP)
    push.end()
    node.kill()
    expect(site.pull("m") == files, "the pull gave other bytes")


def test_a_resume_with_other_files_names_the_remedy(world):
    site, files = world.site(), folder(world, {"a": world.random.randbytes(24 << 20)})
    push = site.begin("model", "push", "m", files, "--rate-limit", "1MB")
    until("a chunk had arrived", lambda: any(site.nodes[0].directory.glob("chunks/??/*")))
    push.process.kill()
    push.end(None)
    (upload,) = site.json("model", "uploads", "list")["uploads"]
    (files / "a").write_bytes(world.random.randbytes(24 << 20))
    site("model", "push", "m", files, "--upload", upload["upload"], status="failure", says="without the upload's ID")


def test_a_pull_needs_few_open_files(world):
    site, target = world.site(), world.path("target")
    files = {f"{number}.txt": b"%d" % number for number in range(300)}
    site("model", "push", "m", folder(world, files))
    Command(world, ["prlimit", "--nofile=64", world.program, "model", "pull", "m", target], world.environment | {
        "HOLDFAST_TOKEN": site.token, "HOLDFAST_ENDPOINT": site.endpoints, "HOLDFAST_TRANSFER_THREADS": "64"}).end()
    same(files_in(target), files, "the files are")


@pytest.mark.long
def test_a_slow_link_drains_a_window_that_compressed_chunks_have_grown(world):
    site, link, target = world.site(settings={"chunkForm": "packed"}), Link(1.4e6), world.path("target")
    world.closing.callback(link.close)
    files = {"a": b"".join(world.random.randbytes(8).ljust(4 << 20, b"\0") for _ in range(11)),
             "b": world.random.randbytes(48 << 20)}
    site("model", "push", "m", folder(world, files))
    site("model", "pull", "m", target, HOLDFAST_ENDPOINT=link.to(site.nodes[0].endpoint))
    expect(files_in(target) == files, "the pull gave other bytes")


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.parametrize("machines", ["one", "many"])
def test_a_crowd_with_one_token_pushes_and_pulls_without_an_election(world, machines):
    """Clients on many machines cannot take turns, and leave the nodes their processors."""
    def machine(number):
        return ["unshare", f"--map-user={1000 + number}", "chrt", "--idle", "0"] if machines == "many" else []

    site, count = world.site(3), 256
    token, term = new_token(site, "crowd", "publisher"), site.status()["term"]
    sources, targets = ([world.path(name) for _ in range(count)] for name in ("source", "target"))
    for source in sources:
        source.mkdir()
        (source / "w").write_bytes(world.random.randbytes(5 << 20))
    # Writing these files back would stall the nodes' logs on the same disk.
    os.sync()
    for verb, folders in (("push", sources), ("pull", targets)):
        with open(world.path("start"), "w") as start:
            # All begin when this lock is released.
            fcntl.flock(start, fcntl.LOCK_EX)
            crowd = [Command(world, ["flock", "-sF", start.name, *machine(number), world.program, "model", verb,
                                     f"m{number}", path],
                             world.environment | {"HOLDFAST_TOKEN": token, "HOLDFAST_ENDPOINT": site.endpoints,
                                           "HOLDFAST_TIMEOUT": ""}) for number, path in enumerate(folders)]
        for client in crowd:
            client.seconds = 900
        failures = Counter(each.text.split("holdfast: ")[-1][:90] for each in crowd if each.end(None).status)
        expect(not failures, f"{verb} has failed: {failures}")
    expect(all(files_in(a) == files_in(b) for a, b in zip(sources, targets, strict=True)), "a pull gave other bytes")
    same(site.status()["term"], term, "the term is")
    peak = max(node.memory_bytes("VmHWM") for node in site.nodes)
    # The limits of Capacity.md for clients, for members, and for 304 connections, and 100 MiB for the node itself.
    expect(peak < (256 + 129 + 190 + 100) << 20, f"a node took {peak >> 20} MiB")
