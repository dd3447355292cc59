"""A real SeaweedFS loses its volume files. It still lists every object, and fails each read."""

from harness.checks import expect, same
from harness.homes import QUICK, drop_cache, stored
from harness.seaweed import Seaweed

from .doubles import fresh


def test_a_check_names_what_a_server_has_lost_with_its_volumes(world):
    """The leader stores the cached version again with its record, so an import brings that one back."""
    with Seaweed() as seaweed:
        world.environment |= seaweed.environment
        site, url = world.site(settings=QUICK), seaweed.url("home")
        key = world.key_file(site.json("bucket", "set", url)["key"])
        site.publish("cold@1", files=1)
        stored(site)
        drop_cache(site, site.nodes[0])
        files = site.publish("hot@1", files=1)
        stored(site)
        seaweed.kill()
        for file in seaweed.directory.glob("bucket_*"):
            file.unlink()
        seaweed.start()
        check = site("bucket", "check", status="failure", says="cold@1 cannot be pulled")
        expect("hot@1 cannot" not in check.text, check.text)
        site.nodes[0].kill()
        heir = fresh(world, QUICK)
        heir("bucket", "import", url, "--key", key, status="failure", says="FAILED: cold@1")
        same(list(heir.versions()), ["hot@1"], "the versions are")
        expect(heir.pull("hot") == files, "the version has other bytes")
