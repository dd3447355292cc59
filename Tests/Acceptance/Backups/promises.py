"""Holdfast says that a server or a directory can do something only after it has tried it."""

import pathlib

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.homes import QUICK, Home, cached, stored
from harness.node import Node
from harness.places import Bucket
from harness.sites import Site
from harness.waits import eventually
from harness.world import World


def test_a_rule_that_expires_objects_is_refused_and_is_a_condition_if_it_comes_later(world: World) -> None:
    site, liar = world.site(settings=QUICK | {"bucketGraceMilliseconds": "10s"}), world.liar()
    place = Bucket(liar, None, {})
    for_chunks = "<Rule><ID>tidy</ID><Status>Enabled</Status><Prefix>home/chunks/</Prefix>"
    liar.lifecycle = for_chunks + "<Expiration><Days>30</Days></Expiration></Rule>"
    site("bucket", "set", liar.url("home"), status=2, says='rule "tidy" expires')
    liar.lifecycle, liar.expiry_rule = "", "tidy"
    for words in (["bucket", "set"], ["backup", "init"], ["backup", "init", "--standalone"]):
        site(*words, place.url, status=2, says='rule "tidy" expires')
    same(liar.objects, {}, "the objects are")

    liar.expiry_rule = None
    site.adopt(place, "--archive-every", "1s")
    Home(site, liar)
    liar.expiry_rule = "later"
    for name in ("backup-expiring", "bucket-expiring"):
        condition(site, name, says='"later"')
    liar.expiry_rule = None
    for name in ("backup-expiring", "bucket-expiring"):
        no_condition(site, name)


def test_init_promises_a_way_back_only_after_it_has_read_a_deleted_object(world: World) -> None:
    liar = world.liar()
    liar.names_versions = True
    said = world("backup", "init", liar.url("named"), "--standalone", says="It allows deletions").text
    expect("as-of" not in said and "keeps versions" not in said, said)
    liar.keeps_versions = True
    world("backup", "init", liar.url("kept"), "--standalone", says="as-of=TIME")
    liar.hook = lambda request: "denied" if request.version else None
    said = world("backup", "init", liar.url("denied"), "--standalone", says="s3:GetObjectVersion").text
    expect("as-of" not in said, said)


def test_a_server_that_denies_missing_keys_and_refuses_sha256_holds_models_and_backups(world: World) -> None:
    site, liar = world.site(settings=QUICK | {"cacheBytes": 1_000_000}), world.liar()
    liar.denies_missing, liar.knows_sha256 = True, False
    Home(site, liar)
    files = site.publish("m@1", files=4, size=1_000_000)
    stored(site)
    eventually("the node freed its disk", lambda: cached(site.nodes[0]) <= 1_000_000)
    expect(site.pull("m@1") == files, "the model has other bytes")
    site.adopt(Bucket(liar, None, {}))
    site.back_up()
    site("backup", "verify", "--level", "all")
    same(site.condition("bucket-unavailable"), None, "the condition is")


def restart_in(site: Site, node: Node, directory: pathlib.Path) -> None:
    """Gives /proc/self/cwd this meaning for one node, as a mount would."""
    directory.mkdir(exist_ok=True)
    node.kill()
    node.start(site.program, **site.options | {"prefix": ["env", "-C", str(directory)]})


def test_a_directory_must_be_the_same_for_all_members(world: World) -> None:
    site, url = world.site(3), "file:///proc/self/cwd/backups"
    shared, own = world.path("shared"), world.path("own")
    (own / "backups").mkdir(parents=True)
    for node, directory in zip(site.nodes, (shared, shared, own), strict=True):
        restart_in(site, node, directory)
    site("cluster", "status", "--wait", "ready")
    eventually("the feature version rose", lambda: site.metric(site.leader(), "feature_version") >= 6)
    site("backup", "init", url, "--paused", status=2, says="does not share the directory")
    same([path for top in (shared, own) for path in top.rglob("*") if path.is_file()], [], "the files are")

    # A member that is down prevents no backups, and is asked when it is back.
    site.nodes[2].kill()
    site.write("key")
    site("backup", "init", url, "--paused", says="Node 3 cannot use it now")
    restart_in(site, site.nodes[2], own)
    condition(site, "backup-failed", says="check of the directory")
    site("backup", "list", says="Node 3 does not share the directory")
    (own / "backups").rename(own / "former")
    (own / "backups").symlink_to(shared / "backups")
    no_condition(site, "backup-failed")
