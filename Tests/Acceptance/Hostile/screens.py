"""Names that try to control a reader's terminal, or to forge lines of the log."""

from harness.checks import Broken
from harness.wire import CONSENSUS, REQUEST

from .silence import greeted

ESCAPES = "\x1b]0;mine\x07\x1b[2J\x1b[8m"
VERBS = ("model show screens", "model list", "model verify screens", "model uploads list", "tensor list screens",
         "key list screens/", "cluster members", "cluster status", "site status", "node metrics")


def test_names_that_clear_the_screen(cluster):
    """No command prints the control characters in a stranger's path, key or address."""
    directory = cluster.work / "screens"
    directory.mkdir()
    (directory / f"a{ESCAPES}.bin").write_bytes(b"weights")
    cluster.run("model", "push", "screens", directory)
    cluster.put(f"screens/{ESCAPES}", ESCAPES)
    cluster.run("cluster", "add-learner", f"7={ESCAPES}:80", "--timeout", 2, check=False)
    printed = [verb for verb in VERBS if b"\x1b" in b"".join(output(cluster, verb))]
    if printed:
        raise Broken(f"these verbs print escape sequences as they are: {', '.join(printed)}")


def output(cluster, verb):
    done = cluster.run(*verb.split(), check=False)
    return done.stdout, done.stderr


def test_lines_of_his_own_in_the_log(cluster):
    """A stranger cannot forge a line of the log, or control the terminal of somebody who reads it."""
    forged = "x\n2026-01-01T00:00:00+0000 critical holdfast: forged\x1b[2J"
    member = cluster.stolen(cluster.nodes[0])
    for node in cluster.nodes:
        for identity in (member.but(cluster=forged), member.but(endpoint=forged),
                         member.but(endpoint=forged, node=55, configuration=10**6)):
            for purpose in (CONSENSUS, REQUEST):
                greeted(purpose, identity)(node).close()
    cluster.check_service()
    for node in cluster.nodes:
        log = node.log.read_bytes()
        if b"\x1b" in log or b"\n2026-01-01" in log:
            raise Broken(f"the log of {node} has what a stranger wrote into it")
