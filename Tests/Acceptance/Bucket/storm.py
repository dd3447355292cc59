"""Ten times the cache in a real SeaweedFS, while processes are killed."""

import threading

from harness.checks import expect, same
from harness.homes import MEGABYTE, QUICK, status, stored, within
from harness.seaweed import Seaweed
from harness.waits import eventually

CACHE, VERSIONS = 12 * MEGABYTE, 8


def test_three_nodes_store_ten_times_their_cache(world):
    """Nodes and the bucket are killed in the middle of pushes. Every version is then pulled and compared."""
    world.use_whole_probe()
    with Seaweed() as seaweed:
        world.environment |= seaweed.environment
        site = world.site(3, settings=QUICK | {"cacheBytes": CACHE, "scrubMilliseconds": 4000})
        site.publish("before@1", files=3, size=MEGABYTE)
        site("bucket", "set", seaweed.url("some/prefix"), says="all 200 test objects")
        comeback = None
        for number in range(VERSIONS):
            version, directory = f"m@{number}", world.path("model")
            directory.mkdir()
            # One file has several chunks, and every version is larger than a cache.
            files = {"large.bin": world.random.randbytes(9 * MEGABYTE)}
            files |= {f"{each}.bin": world.random.randbytes(MEGABYTE) for each in range(6)}
            for name, data in files.items():
                (directory / name).write_bytes(data)
            before = status(site)["objects"]
            victim = site.leader() if number % 4 == 1 else world.random.choice(site.nodes)
            push = site.begin("model", "push", version, directory)
            eventually("the push was under way", lambda push=push, before=before: push.process.poll() is not None
                       or status(site)["objects"] > before)
            if number == 4:
                seaweed.kill()
                comeback = threading.Thread(target=seaweed.start)
            elif number % 2:
                victim.kill()
            if push.end(None).status != 0:
                site("model", "push", version, directory)
            site.written.models[version] = files
            if number == 4:
                comeback.start()
            if not victim.runs:
                site.start(victim)
            if number == 5:
                site.delete("m@0")
                site.publish("again@1", content=site.written.models["m@1"])
        comeback.join()
        now = stored(site)
        expect(now["bytes"] > 9 * CACHE, now)
        site.publish("last@1", files=12, size=MEGABYTE)
        expect(stored(site)["bytes"] >= 10 * CACHE, "the bucket has less than ten caches")
        within(site, CACHE)
        eventually("every node read the bucket", lambda: not any(each.get("trouble") for each in status(site)["nodes"]))
        site.holds(site.state)
        same(site.json("bucket", "check", "--all")["badObjects"], 0, "the number of bad objects is")
