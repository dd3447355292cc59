"""A cluster whose models are only in its bucket goes through a rolling upgrade."""

import pytest

from harness.checks import expect, same
from harness.homes import QUICK, stored, within
from harness.waits import eventually

from .rolling import Client, await_restart, previous


def await_features(site):
    """Waits until the cluster uses all that its nodes know, and returns that feature version."""
    def risen():
        status = site.status()
        return all(each.get("featureVersion") == status["featureVersion"] for each in status["nodes"]) and status
    return eventually("the feature version rose", risen)["featureVersion"]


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


def test_evicted_models_stay_readable_and_get_their_records(world):
    """Either release leads meanwhile, and one node goes back. At the end, the bucket and its key are enough."""
    with previous(world) as old:
        site = old.site(3, settings=QUICK | {"cacheBytes": 1})
        if await_features(site) < 4:
            pytest.skip("release 0.1.0 has no bucket")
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


def test_a_check_names_what_the_older_release_had_not_finished_deleting(world):
    """That release forgets a chunk before it deletes its object."""
    with previous(world) as old:
        site = old.site(1, settings=QUICK | {"cacheBytes": 1})
        if await_features(site) < 4:
            pytest.skip("release 0.1.0 has no bucket")
        liar, refused = world.liar(), []
        old.environment |= liar.environment
        site("bucket", "set", liar.url("home"))
        site.publish("m@1")
        stored(site)
        liar.hook = lambda each: refused.append(each) or "slow-down" if each.method == "DELETE" else None
        site.delete("m@1")
        eventually("it had tried to delete a chunk", lambda: any("chunks/" in each.name for each in list(refused)))
        site.nodes[0].kill()
        liar.hook, site.world = None, world
        restart(site, site.nodes[0], world)
        await_features(site)
        said = site("bucket", "check", says="NOT erased").text
        expect("m@1 is erased" not in said, said)
        site("bucket", "purge", "--yes")
        same([name for name in list(liar.objects) if "chunks/" in name], [], "the objects are")
