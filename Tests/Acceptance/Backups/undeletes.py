"""An undelete finds the bytes of a freed version wherever they are, and undoes the whole deletion."""

import hashlib

from harness.checks import expect, same
from harness.homes import QUICK, Home
from harness.pairs import await_standby, follow, pause_link
from harness.sites import Site
from harness.waits import eventually
from harness.world import World

from .stories import lose_chunk


def comes_back(site: Site, version: str, source: str) -> None:
    """The version was the latest one."""
    name, word = version.split("@")
    same(site.json("model", "undelete", version)["sources"], {word: source}, "the bytes came from")
    expect(site.pull(name) == site.written.models[version], "the latest version has other bytes")


def test_from_the_nodes_and_from_a_backup(world: World) -> None:
    site, place = world.site(), world.folder()
    site.publish("m@1")
    digest = hashlib.sha256(site.publish("m@2")["0.bin"]).hexdigest()
    site("model", "alias", "set", "m", "prod", 2)
    site("model", "alias", "set", "m", "v2", 2, "--tag")
    site("model", "copy", "m@2", "twin@1")
    site("model", "delete", "m@2", "--now", "--force")
    comes_back(site, "m@2", "nodes")

    site("model", "delete", "twin@1", "--now")
    site.back_up(*place.options)
    site("model", "delete", "m", "--all", "--now", "--force")
    chunk = site.nodes[0].directory / "chunks" / digest[:2] / digest[2:]
    eventually("the chunk was removed", lambda: not chunk.exists())
    site("model", "undelete", "m@2", status=3, says="in the nodes' storage")
    site.adopt(place)
    site("model", "undelete", "m", says="The bytes of m@2 came from the backups in 'main'.")
    same(sorted(site.versions()), ["m@1", "m@2"], "the versions are")
    for name in ("m", "m@prod", "m@v2"):
        expect(site.pull(name) == site.written.models["m@2"], f"{name} has other bytes")


def test_from_the_other_site(world: World) -> None:
    """The standby has not heard of the deletion, and the primary has lost a chunk."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    files = primary.publish("m@1")
    await_standby(primary, standby)
    pause_link(standby)
    primary("model", "delete", "m@1", "--now")
    lose_chunk(primary, files["0.bin"])
    comes_back(primary, "m@1", "site")


def test_from_the_bucket(world: World) -> None:
    site = world.site(settings=QUICK)
    home = Home(site)
    site.publish("m@1")
    home.store(site, "m@2")
    site("bucket", "check")
    site("model", "delete", "m@2", "--now")
    comes_back(site, "m@2", "bucket")
