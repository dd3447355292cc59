"""What two sites say about the link between them."""

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.pairs import follow, pause_link
from harness.ports import free_ports
from harness.waits import eventually


def pair(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.write("key")
    return primary, standby


def recover(site):
    """Returns what the command has printed."""
    node = site.nodes[0]
    node.kill()
    said = site.world("cluster", "recover", "--from-survivors", "--data", node.directory, "--yes").text
    site.start(node)
    return said


def expect_broken(site, cause):
    condition(site, "link-broken", says=cause)
    status = site.json("site", "status")
    expect(status["link"] == "unreachable" and cause in status["linkFault"], status)
    site("site", "status", says="link BROKEN.")
    site("node", "metrics", says='holdfast_condition{id="link-broken",severity="critical"} 1')


def test_a_recovered_primary_has_no_link(world):
    """The recovery warns of it, both sites name the cause, and a new standby ends the condition."""
    primary, standby = pair(world)
    standby("cluster", "status", says="site standby")
    same(primary.status()["siteRole"], "primary", "the role is")
    warning = recover(primary)
    expect("consider promoting it" in warning and standby.nodes[0].endpoint in warning, warning)
    expect_broken(primary, "This cluster was recovered")
    primary("site", "switchover", status=2, says="Set up a new standby")
    expect_broken(standby, "If that site was recovered")
    follow(world.site(), primary)
    no_condition(primary, "link-broken")
    same(primary.json("site", "status")["link"], "connected", "the link is")


def test_a_recovered_standby_has_no_link(world):
    """Both sites name the cause, and neither says that the other is silent."""
    primary, standby = pair(world)
    recover(standby)
    expect_broken(standby, "This cluster was recovered")
    expect_broken(primary, "If that site was recovered")
    for site in (primary, standby):
        no_condition(site, "site-silent")


def test_a_link_that_works_in_one_direction_is_not_connected(world):
    """The primary reaches the standby, which asks at an address that the primary has left."""
    primary, standby = pair(world)
    node, old = primary.nodes[0], primary.nodes[0].endpoint
    node.kill()
    node.endpoint = f"127.0.0.1:{free_ports()[0]}"
    node.start(world.program, arguments=["--listen", node.endpoint])
    expect_broken(primary, f"The standby gets no answer from {old}")
    expect(standby.condition("site-silent"), "the standby has no condition")


def test_a_verification_checks_what_it_has_waited_for(world):
    """The first key reaches the standby only after the command has begun. On a slow machine the wait may end first."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    pause_link(standby)
    primary.write("key")
    verify = standby.begin("site", "verify")
    eventually("the standby had the request",
               lambda: standby.metric(standby.nodes[0], 'requests_total request="site.compare"}') > 0)
    standby("site", "resume")
    expect(verify.end(None).status == 0 or "The standby has only revision" in verify.text, verify.text)


def test_a_failover_suggests_only_what_can_help(world):
    """No drill is suggested or recorded without a primary. The promotion names the backups, and orphans speak JSON."""
    primary, standby = pair(world)
    primary.nodes[0].kill()
    condition(standby, "site-silent")
    standby("site", "drill", status=1, says="The primary does not answer")
    objections = standby.json("site", "status", "--why-not-promote", status=2)["objections"]
    same([(each["id"], each["code"], each.get("command")) for each in objections if "drill" in each["id"]],
         [("never-drilled", "drill", None)], "the objections about drills are")
    standby("site", "promote", "--force", "--accept-loss", "unknown", says="holdfast backup list")
    for name in ("log_fsync", "chunks_write"):
        standby("node", "metrics", says=f"# TYPE holdfast_{name}_seconds histogram")
    file = str(world.path("orphans"))
    same(standby.json("site", "orphans", "export", file), {"file": file, "orphans": 0}, "the export says")
    same(standby.json("site", "orphans", "drop", "--through", 1), {"nextGroup": None}, "the drop says")
