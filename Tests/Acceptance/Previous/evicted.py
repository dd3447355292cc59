"""A cluster whose models are only in its bucket goes through a rolling upgrade."""

from harness.checks import expect, same
from harness.homes import QUICK, stored, within

from .rolling import Client, await_features, await_restart, previous


def restart(site, node, release):
    node.kill()
    node.start(release.program, **site.options)
    await_restart(site)


def exchange(site, name, pusher, reader):
    """One release adds a version, and frees another that shares a file with it. The other one reads all."""
    # The site's own commands use the program of its world.
    site.world = pusher
    kept = site.publish(f"{name}@1")
    site.publish(f"{name}@2", content=kept | {"1.bin": name.encode()})
    stored(site)
    site.delete(f"{name}@2")
    for release in (pusher, reader):
        Client(release, site)("bucket", "check", "--all")
    within(site, 0)
    Client(reader, site).holds(site.state)


def test_evicted_models_stay_readable(world):
    """Either release leads meanwhile, and one node goes back. At the end, the bucket and its key are enough."""
    with previous(world) as old:
        site = old.site(3, settings=QUICK | {"cacheBytes": 1})
        await_features(site)
        liar, (first, second, _) = world.liar(), site.nodes
        old.environment |= liar.environment
        key = world.key_file(site.json("bucket", "set", liar.url("home"))["key"])
        exchange(site, "before", old, world)

        restart(site, first, world)
        for leader, pusher, reader in ((second, world, old), (first, old, world)):
            site("cluster", "transfer-leader", leader.number)
            exchange(site, f"led-by-{leader.number}", pusher, reader)
        restart(site, first, old)
        exchange(site, "back", old, old)

        def objects(folder): return {name for name in list(liar.objects) if name.startswith(f"home/{folder}/")}
        before = objects("chunks")
        for node in site.nodes:
            restart(site, node, world)
        await_features(site)
        expect(stored(site)["isOwn"], "the upgraded cluster only reads its bucket")
        expect(len(objects("versions")) >= len(site.state.models), "nothing waits, but a version lacks its record")
        same(objects("chunks"), before, "after the upgrade, the objects are")
        exchange(site, "after", world, old)

        for node in site.nodes:
            node.kill()
        empty = world.site()
        await_features(empty)
        empty("bucket", "import", liar.url("home"), "--key", key)
        empty.holds(site.state)
