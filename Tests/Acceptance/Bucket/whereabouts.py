"""Where a model is: what the status, `model show`, a wait and the guards say."""

from harness.checks import expect, same
from harness.commands import new_token
from harness.homes import QUICK, Home, drop_cache, runs_out, stored
from harness.pairs import await_standby, follow
from harness.sites import Site
from harness.waits import eventually


def overview(site, **environment):
    found = site("status", "--json", status=None, **environment).json
    return found | found["holdings"]["copies"] | {
        line["id"]: f"{line['value']} | {line['detail']}" for line in found["lines"]}


def shows(site, part, wanted):
    def ask():
        found = overview(site)
        return (wanted in found[part] if isinstance(wanted, str) else found[part] == wanted) and found
    return eventually(f"the status had {wanted} in '{part}'", ask)


def places(site, version, **options):
    """The state of each place, and whether it was verified."""
    return {each["kind"]: (each["state"], "verifiedMilliseconds" in each)
            for each in site.json("model", "show", version, **options)["copies"]["places"]}


def test_the_status_says_where_the_versions_are_and_names_all_that_cannot_be_pulled(world):
    """An evicted version is not whole on a node. A restored cluster first lacks the key, and then one version."""
    site, place = world.site(settings=QUICK), world.folder()
    home = Home(site)
    site.publish("m@1", size=90_000)
    versions = ["m@1", *(f"other@{number}" for number in range(1, 5))]
    for version in versions[1:]:
        site.publish(version, files=1)
    well = shows(site, "bucket", "5 of 5 versions | verified")
    expect("whole on 1 of 1" in well["models"] and well["summary"].startswith("Everything works"), well)
    site.adopt(place)
    site.back_up()
    same(places(site, "m@1"), {"node": ("whole", True), "bucket": ("whole", True), "backup": ("whole", False)}, "it is")
    site("backup", "verify")
    same(places(site, "m@1")["backup"], ("whole", True), "the backup is")
    away = place.directory.rename(world.path("away"))
    site("backup", "list", status=69)
    same(places(site, "m@1")["backup"], ("unknown", False), "the backup that is away is")
    away.rename(place.directory)

    names = world.folder()
    site("backup", "schedule", "remove", "--repository", "main")
    site.adopt(names, "--exclude", "*")
    site.back_up()
    shows(site, "backups", "without models")
    drop_cache(site, site.nodes[0])
    shows(site, "models", "the nodes need the bucket")
    same(places(site, "m@1"), {"node": ("evicted", False), "bucket": ("whole", True), "backup": ("lacking", False)},
         "it is")
    home.liar.hook = lambda request: "denied" if request.method == "GET" and "chunks/" in request.name else None
    site("model", "pull", "m@1", world.path("pulled"), status="failure")
    shows(site, "unavailable", versions)
    home.liar.hook = None
    shows(site, "unavailable", [])

    site.nodes[0].kill()
    home.liar.change(dict.fromkeys(home.largest(1)))
    copy = Site.restore(world, names)
    keyless = shows(copy, "unavailable", versions)
    expect(keyless["bucket"].startswith("key is missing"), keyless)
    shows(copy, "backups", "stopped")
    copy("status", status=2, says="other@4")
    runs_out(copy, "cluster", "status", "--wait", "complete", status=69, says="m@1")
    limited = new_token(copy, "team", "reader", "--models", "m")
    same(overview(copy, HOLDFAST_TOKEN=limited)["unavailable"], ["m@1"] + 4 * ["(hidden)"], "a limited token sees")
    same(places(copy, "m@1", status="failure")["bucket"], ("unreadable", False), "the bucket is")
    copy("bucket", "set", home.url, "--key", home.key)
    runs_out(copy, "cluster", "status", "--wait", "complete", status=69, says="m@1")
    shows(copy, "unavailable", ["m@1"])


def test_a_standby_that_cannot_read_its_bucket_does_not_take_over(world):
    """The primary tells of it. A paused link is a warning, and a restored primary misses its standby."""
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    standby.token = primary.token
    primary.publish("m@1")
    await_standby(primary, standby)
    stored(standby)
    drop_cache(standby, standby.nodes[0])
    shows(primary, "summary", "Everything works")
    same(places(primary, "m@1")["site"], ("whole", True), "the other site is")
    standby("site", "pause")
    for site in (standby, primary):
        shows(site, "level", "warning")
    standby("site", "resume")
    shows(primary, "summary", "Everything works")

    home.liar.hook = lambda request: "denied"
    primary("site", "switchover", status=2, says="m@1")
    found = shows(primary, "unavailableAtOtherSite", ["m@1"])
    same(found["level"], "warning", f"with {found['conditions']}, the level is")
    home.liar.hook = None
    shows(primary, "unavailableAtOtherSite", [])
    place = world.folder()
    primary.adopt(place)
    primary.back_up()
    primary("site", "switchover")

    copy = Site.restore(world, place)
    shows(copy, "site", "gone")
    copy("site", "enroll")
    eventually("the warning had ended", lambda: not copy.condition("no-standby"))


def test_no_node_leaves_while_the_others_need_a_bucket_that_they_cannot_read(world):
    """It has the only copy within reach."""
    site = world.site(3, settings=QUICK)
    home = Home(site)
    site.publish("m@1")
    stored(site)
    site("cluster", "status", "--wait", "complete")
    for node in site.nodes[:2]:
        for file in node.directory.glob("chunks/??/*"):
            file.unlink()
    shows(site, "models", "whole on 1 of 3")
    home.liar.hook = lambda request: "denied" if request.method == "GET" and "chunks/" in request.name else None
    runs_out(site, "cluster", "remove", 3, status="failure", says="every published model")
    same(overview(site)["unavailable"], [], "the versions that cannot be pulled are")
    home.liar.hook = None
    site("cluster", "remove", 3)
    site.nodes.pop().kill()


def test_the_plan_shows_the_traffic_of_the_scrub(world):
    """At 4 MiB/s with a pause of a week, 10 TB cost almost 9 TB a month. A cluster's own setting counts."""
    def traffic(caller, *options): return caller.json("plan", *options)["setup"]["bucket"]["scrubBytesPerMonth"]

    same(round(traffic(world, "--bucket", "--size", "10TB") / 1e11), 87, "the tenths of a terabyte are")
    site = world.site(settings={"bucketScrubPercent": 0})
    site("bucket", "set", Home(site).url, says="downloads 0 B a month")
    same(traffic(site, "--size", "10TB"), 0, "without a scrub, the traffic is")
    site("plan", says="scrub downloads 0 B a month")


def test_the_status_knows_its_own_site_while_the_other_is_down(world):
    """The node waits for the other site, and the command must wait longer than that."""
    site, standby = world.site(settings=QUICK), world.site()
    follow(standby, site)
    Home(site).store(site, "m@1")
    await_standby(site, standby)
    standby.nodes[0].kill()
    expect("whole on 1 of 1" in shows(site, "bucket", "1 of 1 version")["models"], overview(site))
    same({kind: state for kind, (state, _) in places(site, "m@1").items()},
         {"node": "whole", "bucket": "whole", "site": "unknown"}, "it is")
