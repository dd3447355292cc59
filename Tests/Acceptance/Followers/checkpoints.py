"""The file system holdfast://, from outside. The programs that use it are in python_ranks.py."""

import signal

import pytest

from harness.checks import IS_SHORT, expect, same
from harness.clients import find
from harness.commands import Client, new_token
from harness.paths import REPOSITORY
from harness.sites import Local
from harness.waits import until

from .following import PATIENCE, python
from .python_package import USERS, Partner, lives, run

RANKS = USERS.with_name("python_ranks.py")


def test_the_wheel_registers_the_file_system(world):
    words = [find("arrays/python"), REPOSITORY / "Sources/Python/build_backend.py", "/bin/true", world.work, "any"]
    wheel = world.work / Client(world, words, world.environment).end().text
    store = Local(world)
    store.publish("m@1", content={"a": b"text"})
    script = 'import fsspec; print(fsspec.open("holdfast://m@1/a").open().read())'
    same(python(store, script, PYTHONPATH=wheel, HOLDFAST_LOCAL=store.directory).end().text, "b'text'", "the file is")


def test_a_checkpoint_is_whole_or_absent(world):
    """The calls of dcp make one version. After a failure of a rank or the coordinator, the previous one loads."""
    site = world.site()
    run(site, "saves", script=RANKS, HOLDFAST_TOKEN=new_token(site, "trainer", "publisher", "--models", "team/*"))
    site("model", "policy", "set", "team/*", "--code", "refuse")
    run(site, "forbidden", script=RANKS)


def test_two_saves_of_one_process_commit_no_shard_of_each_other(world):
    run(world.site(), "overlaps", script=RANKS)


def test_a_crashed_save_does_not_stand_in_for_a_rank_that_writes_elsewhere(world):
    run(world.site(), "strays", script=RANKS)


def test_a_file_system_looks_an_alias_or_a_folder_up_once(world):
    run(Local(world), "pins", script=RANKS, HOLDFAST_LOCAL="store")


def test_a_pickle_has_only_a_token_that_was_an_argument(world):
    run(world.site(), "pickles", script=RANKS)


def test_a_signal_to_the_whole_job_ends_no_save_and_no_child_outlives_python(world):
    site = world.site()
    job = Partner(site, "signals", script=RANKS)
    job.says("saved")
    site.nodes[0].process.send_signal(signal.SIGSTOP)
    job.go_on()
    children = job.says("children")
    job.process.kill()
    until("the children had ended", lambda: not any(map(lives, children)), PATIENCE)


def test_many_ranks_save_one_checkpoint(world):
    run(world.site(), "many", "20" if IS_SHORT else "300", script=RANKS)


def test_fsspec_lists_reads_and_removes_versions_and_folders(world):
    run(Local(world), "looks", script=RANKS, HOLDFAST_LOCAL="store")


def test_a_rank_fetches_little_more_than_its_share(world):
    site = world.site()
    run(site, "shares", "save", script=RANKS)
    before = site.metric(site.nodes[0], "chunks_served_bytes")
    run(site, "shares", "load", script=RANKS)
    share = (site.metric(site.nodes[0], "chunks_served_bytes") - before) / (64 << 20)
    expect(1 <= share <= 1.2, f"the rank has fetched {share:.2f} times its share")


def test_a_save_outlives_its_node_and_an_outage_never_looks_like_no_checkpoint(world):
    site = world.site(3)
    job = Partner(site, "outage", site.nodes[0].endpoint, script=RANKS)
    for node, word in zip(site.nodes, ("begun", "saved"), strict=False):
        job.says(word)
        node.kill()
        job.go_on()
    job.says("done")


def test_a_store_forgets_the_old_members_after_a_recovery(world):
    site = world.site(3)
    node, others = site.nodes[2], site.endpoints.rpartition(",")[0]
    site("key", "get", "key", "--min-revision", site.write("key"), "--stale", HOLDFAST_ENDPOINT=node.endpoint)
    job = Partner(site, "recovery", node.endpoint, script=RANKS)
    job.says("begun")
    node.kill()
    world("cluster", "recover", "--from-survivors", "--data", node.directory, "--yes")
    site.start(node)
    site("cluster", "status", "--wait", "ready", HOLDFAST_ENDPOINT=node.endpoint)
    job.go_on()
    job.says("recovered")
    node.kill()
    site("key", "put", "key", "the old cluster still takes writes", HOLDFAST_ENDPOINT=others)
    job.go_on()
    job.says("done")


@pytest.mark.long
@pytest.mark.parametrize("name", ["dcp", "page", "late_rank"])
def test_pytorch_saves_and_loads_unmodified(world, name):
    """Also with `async_save`, with threads, and as Checkpoints.md says. No two ranks load different versions."""
    run(world.site(), name, next(find("torch/python").parents[1].glob("lib/*/site-packages")), script=RANKS)
