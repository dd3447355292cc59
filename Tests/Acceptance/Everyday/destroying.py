"""Nothing is destroyed that nobody has asked for."""

import json
import struct

from harness.checks import expect, same
from harness.conditions import condition
from harness.libraries import INTERPOSER, compiled
from harness.node import stop
from harness.pairs import await_standby, follow
from harness.sites import Local, Site
from harness.waits import eventually

DAY = 86_400


def test_a_missing_or_empty_argument_never_means_all(world):
    store = Local(world)
    for version in ("m@1", "m@2"):
        store.publish(version)
    store.write("key")
    for words in (["m"], ["m@"], ["m", "--version", ""], ["m@1", "--all"]):
        store("model", "delete", *words, "--now", status=64)
    for keys in ({"prefix": ""}, {"from": "", "below": "z"}):
        file = world.path("transaction")
        file.write_text(json.dumps({"then": [{"op": "delete"} | keys]}))
        store("key", "transaction", file, status=64, says="not empty")
    store.holds(store.state)
    same(store.json("model", "delete", "m", "--all")["versions"], ["1", "2"], "--all has deleted")


def test_forgetting_a_backup_asks_for_what_a_recovery_has_lost(world):
    """The survivor is an old disk. A backup that only has deleted versions of its own goes without a question."""
    site, place = world.site(), world.folder()
    site.publish("kept@1")
    site.publish("deleted@1")
    first = site.back_up(*place.options)["id"]
    site.delete("deleted@1")
    node = site.nodes[0]
    stop([node], 30)
    old = world.path("old")
    world.spawn(["cp", "-a", node.directory, old]).wait()
    site.start(node)
    site.publish("lost@1")
    second = site.back_up(*place.options)["id"]
    node.kill()
    node.directory = old
    world("cluster", "recover", "--from-survivors", "--data", old, "--listen", node.endpoint, "--yes")
    site.start(node)
    site.back_up(*place.options)
    world("backup", "forget", first, *place.options)
    said = world("backup", "forget", second, *place.options, status=2, says="lost@1").text
    expect("kept@1" not in said and second in world.listed(place), said)
    world("backup", "forget", second, *place.options, "--yes", says="lost@1")
    expect(second not in world.listed(place), "the backup is still there")


def test_dropping_orphans_asks_until_they_are_replayed(world):
    old, new = world.site(), world.site()
    follow(new, old)
    old("access", "token", "create", "leaked", "--role", "reader")
    await_standby(old, new)
    new.token = old.token
    new.nodes[0].kill()
    old("access", "token", "revoke", "leaked")
    old.publish("only@1")
    old("model", "alias", "set", "only", "prod", "1")
    old.write("key")
    old.nodes[0].kill()
    new.start(new.nodes[0])
    new("site", "promote", "--force", "--accept-loss", "unknown")
    old.start(old.nodes[0])
    condition(old, "site-fenced")
    old("site", "rejoin", "--timeout", 60)
    drop = ("site", "orphans", "drop", "--through", 10**15)
    said = old(*drop, status=2, says="--yes").text
    expect(all(each in said for each in ("only@1", "only@prod", "'key'", "token leaked")), said)
    old("site", "orphans", "replay", "--if-unchanged", status=3, says="alias set only prod 1 --if-absent")
    new("model", "alias", "set", "only", "prod", "1")
    old(*drop, says="No orphans are left")
    old("site", "orphans", "list", says="no orphans")


def test_a_compaction_asks_only_beyond_the_archive(world):
    site, place = world.site(), world.folder()
    site("key", "compact", site.write("key", "before any backup"))
    site.adopt(place, "--archive-every", "1s")
    archived = site.write("key", "archived")
    site.archived(place)
    site("backup", "schedule", "pause")
    last = [site.write("key", str(number)) for number in range(3)][-1]
    site("key", "compact", last, status=2, says="not yet archived")
    site("key", "compact", archived)
    site("key", "compact", last, "--yes")


def history_after(world, days, directory):
    """How many values of a key are left after two reads of a directory, so many days from now."""
    (world.work / "clock").write_bytes(struct.pack("<qq", days * DAY * 10**9, 0))
    later = {"LD_PRELOAD": str(compiled(INTERPOSER, world.work)), "HOLDFAST_INTERPOSER": str(world.work)}
    for _ in range(2):
        world("model", "list", "--local", directory, **later)
    return len(world.json("key", "history", "key", "--local", directory)["changes"])


def test_a_process_without_the_settings_keeps_what_the_cluster_has_stored(world):
    """The stopped node's directory is read two years later, and so is a restore of it."""
    site, place = world.site(settings={"historyMilliseconds": "10y", "auditMilliseconds": "10y"}), world.folder()
    for value in "abc":
        site.write("key", value)
    site.back_up(*place.options)
    events = site("audit", "--json", "--kind", "change").output
    stop(site.nodes, 30)
    restored = Site.restore(world, place)
    restored.kill_all()
    for each in (site, restored):
        same(history_after(world, 730, each.nodes[0].directory), 3, "the number of values is")
    expect(events in world("audit", "--json", "--kind", "change", "--local", site.nodes[0].directory).output,
           "the audit trail was cut")


def test_a_new_store_without_settings_forgets_old_values_and_an_upgraded_one_does_not(world):
    """Nobody knows what the node of the upgraded one was told."""
    new, site = world.path("store"), world.site(serve=["--feature-version-max", "5"])
    eventually("the feature version rose", lambda: site.status()["featureVersion"] == 5)
    for value in "abc":
        world("key", "put", "key", value, "--local", new)
        site.write("key", value)
    stop(site.nodes, 30)
    same([history_after(world, 2, each) for each in (new, site.nodes[0].directory)], [1, 3], "the values left are")
