"""Which backup and which version a command takes if the caller names none."""

from harness.checks import expect, same
from harness.copies import copy_of, start
from harness.pairs import await_standby, follow
from harness.sites import Site
from harness.times import moment, now
from harness.waits import eventually


def test_the_backup_of_an_unrelated_cluster_never_passes_for_ones_own(world):
    staging, production, place = world.site(), world.site(), world.folder()
    staging.adopt(place)
    staging.write("db", "staging")
    first, time = staging.back_up(), now()
    staging.back_up()
    production.adopt(place)
    production.write("db", "production")
    for level in ("all", "drill"):
        production("backup", "verify", "--level", level, says="of another cluster")
    production("backup", "extract", "--keys", "db", "--dry-run", says="of another cluster")
    production.back_up()
    extract = ("backup", "extract", "--keys", "db", "--at", moment(time))
    for options in ((), place.options):
        production(*extract, *options, status="failure", says="Several clusters")
    same(production.keys(), production.state.keys, "the keys are")
    world.restores(place, staging.state, first["id"], "--at", moment(time))


def test_an_extract_takes_no_retired_version_for_the_latest(world):
    site = world.site()
    site.adopt(world.folder())
    files = site.publish("m@1")
    site.publish("m@2")
    site("model", "retire", "m@2")
    site.back_up()
    site("backup", "extract", "--model", "m", "--as", "copy")
    same(site.pull("copy"), files, "the copy has")


def test_an_extract_takes_no_older_meaning_of_a_name(world):
    site = world.site()
    site.adopt(world.folder())
    for version, options in (("1", ()), ("2", ("--exclude", "*"))):
        site.publish(f"m@{version}")
        site("model", "alias", "set", "m", "prod", version)
        site.back_up(*options)
    for name in ("m", "m@prod"):
        site("backup", "extract", "--model", name, "--as", "copy", status=3, says="last meant m@2")
    site("backup", "extract", "--model", "m@1", "--as", "copy")
    same(site.pull("copy@1"), site.state.models["m@1"], "the copy has")


def test_a_restore_says_if_only_the_moment_has_chosen_between_a_cluster_and_its_copy(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.back_up()
    copy, time = start(world, copy_of(site), site), now()
    site.back_up()
    site.kill_all()
    copy("backup", "schedule", "resume")
    copy.back_up()
    warning = world.restores(place, site.state, "--at", moment(time))["warning"]
    expect("Several clusters" in warning, warning)


def test_a_promoted_site_warns_of_the_old_history_before_its_first_backup(world):
    """The repository cannot tell when the other site began to take writes."""
    old, new, place = world.site(), world.site(), world.folder()
    old.adopt(place)
    follow(new, old)
    old.write("key")
    await_standby(old, new)
    eventually("the standby had the key", (new.nodes[0].directory / "backup-secrets").exists)
    old.back_up()
    time = now()
    old.back_up()
    new.kill_all()
    old.write("key", "lost")
    old.back_up()
    old.kill_all()
    new.start(new.nodes[0])
    new("site", "promote", "--force", "--accept-loss", "unknown")
    new("backup", "verify", "--level", "drill", says="given up")
    new("backup", "extract", "--keys", "key", "--dry-run", says="given up")
    new("backup", "extract", "--keys", "key", "--dry-run", "--at", moment(time), says="they are missing here")


def test_a_clones_backup_does_not_pass_for_that_of_its_original(world):
    site = world.site()
    site.adopt(world.folder())
    site.back_up()
    node = copy_of(site)
    (node.directory / "backup-origin").unlink()
    site("backup", "list")
    clone = start(world, node, site)
    clone.write("db", "clone")
    clone.back_up()
    site.write("db", "original")
    site("backup", "extract", "--keys", "db", "--dry-run", says="another history")
    site("backup", "verify", "--level", "drill", says="proves nothing about this cluster")


def test_an_extract_warns_that_an_alias_may_have_moved_since_the_backup(world):
    site = world.site()
    site.adopt(world.folder())
    for version in ("m@1", "m@2"):
        site.publish(version)
    site("model", "alias", "set", "m", "prod", "1")
    site.back_up()
    extract = ("backup", "extract", "--dry-run", "--model")
    same(site.json(*extract, "m@prod").get("warning"), None, "the warning is")
    site("model", "alias", "set", "m", "prod", "2")
    site(*extract, "m@prod", says="may have meant another version later")
    same(site.json(*extract, "m@1").get("warning"), None, "the warning is")


def test_the_latest_moment_of_an_older_backup_names_the_newer_one(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    older, state = site.back_up()["id"], site.state
    site.write("later")
    newer = site.back_up()["id"]
    expect(newer in world.restores(place, state, older, "--at", "latest")["warning"], "the newer backup is not named")
    same(site.json("backup", "verify", older, "--level", "drill").get("warning"), None, "the drill's warning is")


def test_a_practice_copy_does_not_silently_replace_a_quiet_original(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.back_up()
    copy, state = Site.restore(world, place), site.state
    site.write("db")
    time = now()
    last = site.back_up()["id"]
    copy.adopt(place)
    copy.back_up()
    expect("may lack writes" in world.restores(place, state)["warning"], "the restore has another warning")
    copy("backup", "extract", last, "--keys", "db", "--at", moment(time), "--dry-run", says="or a predecessor")
