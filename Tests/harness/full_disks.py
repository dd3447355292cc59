"""Disks that another program has filled. A preloaded library reports them as full, so nothing must be mounted."""

import subprocess

from harness.waits import seldom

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
        script.write_text(lines)
        script.chmod(0o755)
        node.kill()
        node.start(script)
    site("cluster", "status", "--wait", "complete")
    return site


def fill(site, node):
    ballast(node).touch()
    seldom(f"{node} was full", lambda: site.status()["nodes"][node.number - 1]["full"])
