"""What a new node must have before it is complete, and restores into a bucket."""

import itertools
import re

from harness.checks import expect, same
from harness.homes import MEGABYTE, QUICK, Home, cached, drop_cache, stored
from harness.node import Node
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually


def replace_only_node(site):
    old, new = site.nodes[0], Node(site.nodes[0].number + 1, *free_ports(), site.path("new"))
    token = site("access", "token", "create", "--join").output.decode().strip()
    new.start(site.program, arguments=["--join", old.endpoint, "--join-token", token, "--listen", new.endpoint,
                                       "--replace", str(old.number)])
    site.nodes.append(new)
    eventually("the old node had left", lambda: old.ended)
    site.nodes.remove(old)


def chunks_in(liar): return {name for name in list(liar.objects) if name.startswith("new/chunks/")}


def test_the_successor_of_the_only_node_has_every_secret(world):
    """First in a cluster without models, and then in one whose models are all in the bucket."""
    site = world.site(settings=QUICK)
    site.adopt(world.folder())
    site("env", "s3")
    s3_secrets = (site.nodes[0].directory / "s3-secrets").read_bytes()
    replace_only_node(site)
    site.back_up()
    same((site.nodes[0].directory / "s3-secrets").read_bytes(), s3_secrets, "the secrets of the S3 keys are")
    site.publish("m@1")
    Home(site)
    stored(site)
    replace_only_node(site)
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def test_a_restored_cluster_grows_without_its_keys(world):
    """No member has the key of the bucket or of the repository."""
    site, place = world.site(settings=QUICK), world.folder()
    home = Home(site)
    site.publish("m@1")
    site("model", "alias", "set", "m", "prod", "1")
    stored(site)
    site.adopt(place)
    site.back_up("--exclude", "*")
    copy = Site.restore(world, place)
    replace_only_node(copy)
    copy("bucket", "set", home.url, "--key", home.key)
    copy.holds(site.state)


def test_a_new_node_fetches_the_versions_with_an_alias(world):
    """It fetches no other version, and stops when its cache is full."""
    site = world.site(settings=QUICK)
    home = Home(site)
    files = site.publish("m@1", files=4, size=MEGABYTE)
    site.publish("m@2", size=MEGABYTE)
    site("model", "alias", "set", "m", "prod", "1")
    stored(site)
    drop_cache(site, site.nodes[0])
    same(cached(site.join(world.path("roomy"))) // MEGABYTE, 4, "the megabytes at the new node are")
    site.options["environment"]["HOLDFAST_CACHE_BYTES"] = str(5 * MEGABYTE // 2)
    same(cached(site.join(world.path("small"))) // MEGABYTE, 2, "the megabytes in the small cache are")
    home.liar.hook = lambda request: "denied"
    expect(site.pull("m@prod") == files, "the version has other bytes")


def test_a_restore_fills_a_bucket_and_goes_on_after_an_interruption(world):
    """The second attempt has the key of the first, and stores no chunk twice. Afterwards the prefix is taken."""
    site, place, liar = world.site(), world.folder(), world.liar()
    site.publish("m@1", files=8)
    site.adopt(place)
    site.back_up()
    node, puts = Node(1, *free_ports(), world.path("restored")), itertools.count()
    restore = ["backup", "restore", "--data", node.directory, "--listen", node.endpoint, "--bucket", liar.url("new"),
               *place.options]
    liar.hook = lambda each: "denied" if each.method == "PUT" and "chunks/" in each.name and next(puts) > 2 else None
    key = re.search(r"AGE-SECRET-KEY-\w+", world(*restore, status="failure").text)[0]
    liar.hook = None
    world.refuses(place, "--bucket", liar.url("new"), says="--bucket-key FILE")
    same(world.json(*restore)["bucketKey"], key, "the key of the second attempt is")
    same(cached(node), 0, "the bytes on the disk are")
    same((node.directory / "backup-secrets").stat().st_mode & 0o777, 0o600, "the mode of the key's file is")
    world.refuses(place, "--bucket", liar.url("new"), "--bucket-key", world.key_file(key), says="empty prefix")
    copy = Site.of_restored(world, node)
    now = stored(copy)
    same((now["isOwn"], now["objects"]), (True, len(chunks_in(liar))), "ownership and objects are")
    copy("bucket", "check", "--all")
    copy.holds(site.state)


def test_a_restore_into_a_bucket_does_not_drop_the_old_one_unasked(world):
    """Only the old bucket has the version that the backup leaves out."""
    site, place = world.site(settings=QUICK), world.folder()
    home = Home(site)
    site.publish("saved@1")
    site.publish("left@1")
    stored(site)
    site.adopt(place)
    site.back_up("--exclude", "left")
    world.refuses(place, "--bucket", home.url, "--bucket-key", home.key, says="Choose an empty prefix")
    options = ["--bucket", home.liar.url("new"), "--bucket-key", home.key]
    world.refuses(place, *options, says="may have the only copy")
    same(chunks_in(home.liar), set(), "the refused restore has stored")
    result = world.restores(place, site.state, *options, "--allow-missing", lacking=["left@1"])
    same(result["excludedVersions"], ["left@1"], "the versions without bytes are")
