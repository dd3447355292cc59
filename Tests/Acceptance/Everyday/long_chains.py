"""Each removal makes a new authority at both sites, and so lengthens their certificate chains."""

from harness.pairs import await_site, follow, switch_over
from harness.ports import free_ports
from harness.waits import SOON, until


def authority(site): return (site.nodes[0].directory / "ca.pem").read_bytes()


def expect_following(primary, standby):
    revision = primary.write("key")
    await_site(standby, "in step", lambda status: status["revision"] >= revision, SOON)


def remove_learner(primary, standby, number):
    """The learner never runs. The standby makes a new authority only if it has heard of the learner's key."""
    address, old = f"127.0.0.1:{free_ports()[0]}", {site: authority(site) for site in (primary, standby)}
    primary("node", "format", "--data", primary.path("learner"), "--id", number, "--join", primary.endpoints,
            "--listen", address)
    primary("cluster", "add-learner", f"{number}={address}")
    expect_following(primary, standby)
    primary("cluster", "remove", number)
    until("both sites had new authorities", lambda: all(authority(site) != old[site] for site in old))


def test_a_standby_dials_its_primary_after_many_removals(world):
    """With the primary's signature, the standby's chain is then over 32 KiB long."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    for number in range(2, 18):
        remove_learner(primary, standby, number)
    standby.kill_all()
    standby.start_all()
    primary.publish("m@1")
    expect_following(primary, standby)
    switch_over(primary, standby)
    standby.holds(standby.state)
