"""Where two sites run: both on loopback, or each in a network namespace, with a link that can be cut."""

import os
import shutil
import subprocess

from harness.scripts import run, say


class Loopback:
    """All nodes on one machine's loopback; nothing can be cut."""

    mode, hosts = "loopback", ["127.0.0.1", "127.0.0.1"]

    def prefix(self, place):
        return []

    def close(self):
        pass


class Namespaces:
    """A network namespace for each site, and one link between them."""

    mode, hosts = "namespaces", ["10.231.0.1", "10.231.0.2"]

    def __init__(self):
        self.names = [f"holdfast-{os.getpid()}-{place}" for place in (1, 2)]
        try:
            for name in self.names:
                run("ip", "netns", "add", name)
                run("ip", "-n", name, "link", "set", "lo", "up")
            run("ip", "-n", self.names[0], "link", "add", "sites", "type", "veth", "peer", "name", "sites",
                "netns", self.names[1])
            for host, name in zip(self.hosts, self.names, strict=True):
                run("ip", "-n", name, "address", "add", f"{host}/24", "dev", "sites")
                run("ip", "-n", name, "link", "set", "sites", "up")
        except BaseException:
            self.close()
            raise

    def prefix(self, place):
        return ["ip", "netns", "exec", self.names[place]]

    def cut(self):
        """What comes over the link is dropped in silence, at both ends."""
        rules = ('add table inet cut; add chain inet cut input { type filter hook input priority 0; }; '
                 'add rule inet cut input iifname "sites" drop')
        for place in (0, 1):
            run(*self.prefix(place), "nft", rules)

    def mend(self):
        for place in (0, 1):
            run(*self.prefix(place), "nft", "delete", "table", "inet", "cut")

    def close(self):
        for name in self.names:
            subprocess.run(["ip", "netns", "delete", name], capture_output=True)


def network(only_loopback):
    if only_loopback:
        return Loopback()
    missing = [tool for tool in ("ip", "nft") if not shutil.which(tool)]
    if os.geteuid() != 0:
        missing.append("root")
    if not missing:
        # A container may be root and still not be allowed to.
        probe = f"holdfast-{os.getpid()}-probe"
        if subprocess.run(["ip", "netns", "add", probe], capture_output=True).returncode == 0:
            run("ip", "netns", "delete", probe)
            return Namespaces()
        missing.append("leave to make network namespaces")
    say(f"the link is not cut in this run: it takes {', '.join(missing)}")
    return Loopback()
