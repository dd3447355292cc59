"""A primary site and its standby."""

import json
from collections.abc import Callable
from typing import Any

from harness.checks import Broken
from harness.cluster import Cluster
from harness.waits import SOON, until


def site_status(cluster: Cluster) -> Any:
    return cluster.document("site", "status")


def follow(standby: Cluster, primary: Cluster) -> None:
    """Makes one cluster the standby of another, as an operator does."""
    token = primary.run("site", "enroll").stdout.decode().strip()
    standby.run("site", "follow", "--primary", ",".join(map(primary.address_of, primary.nodes)), "--token", token)
    await_site(standby, "connected", lambda status: status["link"] == "connected", SOON)


def await_site(site: Cluster, what: str, condition: Callable[[Any], object], seconds: float = 120) -> Any:
    """Waits until `site status` fulfils the condition, and returns that status."""
    last = None

    def holds() -> object:
        nonlocal last
        answer = site.run("site", "status", "--json", check=False)
        return answer.returncode == 0 and condition(last := json.loads(answer.stdout))
    try:
        until(f"site {site.name} was {what}", holds, seconds, pause=0.05)
    except Broken as broken:
        raise Broken(f"{broken}: {last}") from None
    return last


def pause_link(standby: Cluster) -> None:
    """Also waits for the poll that is under way, which would bring the next write."""
    standby.run("site", "pause")
    await_site(standby, "paused", lambda status: status["link"] == "paused")


def start_pair(program, work, network):
    """Starts two new sites of three nodes. The second follows the first, and clients have only the first's token."""
    first, second = sites = [Cluster(program, work / name, prefix=network.prefix(place))
                             for place, name in enumerate(("first", "second"))]
    for site, host in zip(sites, network.hosts, strict=True):
        site.command_seconds = 120
        site.format(3, site.work.name, host)
        site.start_all("--timeout", 60)
    follow(second, first)
    await_site(second, "in step", lambda status: status["revision"] > 0)
    second.token = first.token
    return first, second


def await_standby(primary, standby):
    """A standby applies a publish only when it has the chunks."""
    standby("key", "list", "nothing", "--min-revision", primary.json("site", "status")["revision"], "--timeout", 80)


def await_refs(primary: Callable[..., object], model: str) -> None:
    """Waits until an upgraded primary knows that its standby has risen too. Then this command changes nothing."""
    primary("model", "alias", "set", model, "latest", "latest", "--timeout", 60)


def switch_over(primary, standby):
    primary("site", "switchover")
    standby.written, standby.token = primary.written, primary.token
