"""Timed pushes and pulls: what weight-figures and bucket-figures share. Imported, never run."""

import contextlib
import filecmp
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from nodes import Cluster, check

MEBIBYTE = 1 << 20


class Cost(NamedTuple):
    seconds: float
    processor_seconds: float
    peak_megabytes: float


def figure(name: str, value: float, unit: str, limit: float | None = None, floor: str = "-") -> None:
    print(name, value, unit, "-" if limit is None else round(limit, 3), floor, "-", file=sys.__stdout__, flush=True)


def median(costs: Iterable[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def processor_seconds(cluster: Cluster | None) -> float:
    # Counted after the name, which may hold spaces.
    rows = [Path(f"/proc/{node.pid}/stat").read_text().rpartition(") ")[2].split()
            for node in (cluster.nodes.values() if cluster else ())]
    return sum(int(row[11]) + int(row[12]) for row in rows) / os.sysconf("SC_CLK_TCK")


def timed(cluster: Cluster | None, script: str, *words: str | Path) -> Cost:
    """Runs a script of the shell, in which $0 is the program. The peak is that of its largest process."""
    os.sync()
    before, begun = processor_seconds(cluster), time.monotonic()
    shell = subprocess.Popen(["sh", "-ec", script, os.environ["HOLDFAST_PROGRAM"], *words], stdout=subprocess.DEVNULL,
                             env=os.environ | (cluster.variables if cluster else {}))
    _, status, usage = os.wait4(shell.pid, 0)
    seconds, shell.returncode = time.monotonic() - begun, os.waitstatus_to_exitcode(status)
    check(shell.returncode == 0, f"`{script}` ended with {shell.returncode}")
    return Cost(seconds, processor_seconds(cluster) - before + usage.ru_utime + usage.ru_stime,
                usage.ru_maxrss * 1024 / 1e6)


def push(cluster: Cluster, name: str, file: Path) -> Cost:
    return timed(cluster, '"$0" model push "$1" "$2"; "$0" cluster status --wait complete', name, file)


def pull(cluster: Cluster, name: str, file: Path) -> Cost:
    with tempfile.TemporaryDirectory() as folder:
        cost = timed(cluster, '"$0" model pull "$1" "$2"; sync "$2/$3"', name, folder, file.name)
        check(filecmp.cmp(file, Path(folder, file.name), shallow=False), "a pull gave other bytes than were pushed")
    return cost


def write_random(file: Path, size: int) -> Path:
    with open(file, "wb") as opened:
        for offset in range(0, size, MEBIBYTE):
            opened.write(os.urandom(min(MEBIBYTE, size - offset)))
    return file


def chunks(directory: Path) -> list[Path]:
    return list(directory.glob("chunks/??/*"))


@contextlib.contextmanager
def one_node(name: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder))
        endpoint = cluster.variables["HOLDFAST_ENDPOINT"] = cluster.endpoints[1]
        cluster.call("node", "secret", f"{folder}/secret")
        cluster.call("node", "format", "--data", cluster.directory(1), "--id", "1", "--cluster", name,
                     "--members", f"1={endpoint}", "--secret-file", f"{folder}/secret")
        cluster.start(1)
        try:
            cluster.wait("ready")
            yield cluster
        finally:
            cluster.kill(1)
