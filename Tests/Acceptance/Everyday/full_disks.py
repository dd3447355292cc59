"""Disks that another program has filled. A preloaded library reports them as full, so nothing must be mounted."""

import subprocess

from conditions import condition, no_condition, seldom
from sites import follow
from world import eventually, expect, same, test

LIBRARY = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

int statvfs(const char *path, struct statvfs *status) {
    int (*real)(const char *, struct statvfs *) = dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, status);
    if (result == 0 && access(getenv("FULL_IF"), F_OK) == 0) status->f_bavail = (32 << 20) / status->f_frsize;
    return result;
}
"""


def ballast(node):
    """The node's disk is full while this file exists."""
    return node.directory.with_suffix(".full")


def with_fillable_disks(site):
    library = site.path("library")
    subprocess.run(["gcc", "-shared", "-fPIC", "-x", "c", "-o", library, "-"], input=LIBRARY.encode(), check=True)
    for node in site.nodes:
        script = site.path("program")
        lines = f'#!/bin/sh\nexec env LD_PRELOAD="{library}" FULL_IF="{ballast(node)}" "{site.program}" "$@"\n'
        # If this process wrote the file, a child of another test could hold it open, and it would not start.
        subprocess.run(["install", "/dev/stdin", script], input=lines.encode(), check=True)
        node.kill()
        node.start(script)
    site("cluster", "status", "--wait", "complete")
    return site


def fill(site, node):
    ballast(node).touch()
    seldom(f"{node} was full", lambda: site.status()["nodes"][node.number - 1]["full"])


@test
def one_full_disk_costs_the_cluster_nothing(world):
    """A full leader hands over, and deleted versions stay. When a quorum is full they go, and aliases still move."""
    site = with_fillable_disks(world.site(3))
    site.publish("kept@1")
    site.publish("deleted@1")
    site("model", "delete", "deleted@1")
    site("cluster", "status", "--wait", "complete")
    first = site.leader()
    fill(site, first)
    seldom("another node led", lambda: site.status()["leader"] != first.number)
    site.write("key")
    expect("refused" not in site.condition("disk-full"), site.condition("disk-full"))
    # A node looks for room before it gives up a chunk.
    site.publish("new@1")
    eventually("the full node gave up a chunk", lambda: "could not store it" in first.log.read_text())
    site("model", "undelete", "deleted@1")
    site("model", "delete", "deleted@1")
    fill(site, next(node for node in site.nodes if node not in (first, site.leader())))
    seldom("the deleted version went", lambda: not site.json("model", "list", "--deleted")["models"])
    condition(site, "quorum-disk-full")
    site("key", "put", "key", "other", status=1, says="full")
    site("model", "alias", "set", "kept", "prod", "1")


@test
def a_full_standby_is_stuck_at_both_sites(world):
    """Its progress counts only what it has stored, and nobody advises deleting models."""
    primary, standby = world.site(), with_fillable_disks(world.site())
    follow(standby, primary)
    standby("site", "pause")
    primary.publish("model@1")
    fill(standby, standby.nodes[0])
    standby("site", "resume")
    for site in (standby, primary):
        text = condition(site, "standby-stuck")
        expect("remove other files" in text and "delete" not in text, text)
    expect("delete" not in standby.condition("disk-full"), standby.condition("disk-full"))
    same(standby.json("site", "status")["copying"],
         {"model": "model@1", "bytes": 40_000, "fetchedBytes": 0}, "it copies")
    ballast(standby.nodes[0]).unlink()
    no_condition(primary, "standby-stuck")
    eventually("the standby had the model", lambda: "model@1" in standby.versions("--stale"))
