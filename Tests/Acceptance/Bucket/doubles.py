"""Clusters that the bucket can tell apart: originals, clones, restored and recovered ones."""

import os
import pathlib
import pty
import select
import shutil

from harness.copies import UNNEEDED
from harness.homes import BRIEF, Home, drop_cache
from harness.libraries import INTERPOSER, compiled
from harness.node import Node, variables_of
from harness.places import Folder
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually


def apart(world, settings=BRIEF):
    """The environment of a node with these settings, whose connections begin at a loopback address of its own."""
    library = compiled(INTERPOSER, pathlib.Path(os.environ["LD_PRELOAD"]).parent)
    high, low = divmod(next(world.numbers), 250)
    return variables_of(settings) | {
        "LD_PRELOAD": f"{os.environ['LD_PRELOAD']}:{library}", "HOLDFAST_SOURCE": f"127.1.{high}.{low + 1}"}


def source(site): return site.options["environment"]["HOLDFAST_SOURCE"]


def fresh(world, settings=BRIEF):
    """An empty cluster that is ready for a bucket."""
    site = world.site(environment=apart(world, settings))
    eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 4)
    return site


def wake(site):
    for node in site.nodes:
        if not node.runs:
            site.start(node)
    site("cluster", "status", "--wait", "ready")
    return site


def asleep(world, node, token, state, settings):
    """The cluster of a directory. `wake` starts it."""
    return Site(world, [node], token, state, arguments=["--listen", node.endpoint], environment=apart(world, settings))


def copied(site, settings=BRIEF):
    """A copy of the first node's directory, which does not run yet. That node stops for it."""
    node = site.nodes[0]
    copy, ran = Node(node.number, *free_ports(), site.path("copy")), node.runs
    node.kill()
    shutil.copytree(node.directory, copy.directory, ignore=UNNEEDED)
    if ran:
        wake(site)
    return asleep(site.world, copy, site.token, site.state, settings)


def cloned(site, settings=BRIEF):
    """An image of the disk: a copy that nothing tells from its original."""
    clone = copied(site, settings)
    (clone.nodes[0].directory / "bucket-origin").unlink(missing_ok=True)
    return clone


def cloned_with_claims(site, home):
    """Returns a function that starts an image of the disk as the owner: the bucket loses all later claims."""
    def claims(): return {name: data for name, data in dict(home.liar.objects).items() if "owners/" in name}

    def start():
        home.liar.change(dict.fromkeys(claims()) | earlier)
        return wake(image)
    earlier, image = claims(), cloned(site)
    return start


def recovered(site):
    """Makes a new cluster of one that does not run."""
    node = site.nodes[0]
    site.world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint, "--yes")
    return site


def restored(world, place, state, *options, settings=BRIEF):
    """A restored cluster, which does not run yet."""
    node = Node(1, *free_ports(), world.path("restored"))
    world("backup", "restore", *options, "--data", node.directory, "--listen", node.endpoint, *place.options)
    return asleep(world, node, (node.directory / "admin.token").read_text().strip(), state, settings)


def new_repository(site, name):
    """A cluster takes only one of `World.folder`, because all of those have the same ID."""
    place = Folder(site.path("repository"), site.world.seed.key)
    site.adopt(place, name=name)
    return place


def names_only(site, name="main"):
    """Makes a backup without models in a new repository, and returns that."""
    place = new_repository(site, name)
    site.back_up("--repository", name, "--exclude", "*")
    return place


def holding(site, home):
    """Waits until the cluster has written a hold, and returns the cluster."""
    since = len(home.liar.requests)
    eventually("the cluster wrote a hold", lambda: any(
        (each.source, each.method) == (source(site), "PUT") and each.name.startswith(home.prefix + "holds/")
        for each in home.liar.requests[since:]))
    return site


def owner_of(world, *versions, settings=BRIEF):
    """A cluster that has stored these versions, its bucket, and the objects of each version."""
    site = fresh(world, settings)
    home = Home(site)
    return site, home, *(home.store(site, version) for version in versions)


def attached(site, home):
    """Starts a restored cluster, and gives it the key."""
    wake(site)("bucket", "set", home.url, "--key", home.key)
    return site


def reads_all_from_the_bucket(site):
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def in_terminal(site, answer, *words, meanwhile=None):
    """Runs a command for a person who types this answer. Returns its status, and what the person has seen.

    `meanwhile` runs while the command warns that this cannot be undone.
    """
    (screen, terminal), seen = pty.openpty(), bytearray()

    def shown():
        while select.select([screen], [], [], 0)[0]:
            seen.extend(os.read(screen, 4096))
        return " ".join(seen.decode().split())
    try:
        process = site.world.spawn([site.program, *words, "--endpoint", site.nodes[0].endpoint], stdin=terminal,
                                   stdout=terminal, stderr=terminal, env=site.world.environment | site.environment)
        if meanwhile:
            eventually("the command had asked", lambda: "cannot undo" in shown())
            meanwhile()
        os.write(screen, answer.encode() + b"\n")
        return process.wait(90), shown()
    finally:
        os.close(screen)
        os.close(terminal)
