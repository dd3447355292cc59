"""Timed pushes and pulls: what the figures of weights, buckets and transfers share. Imported, never run."""

import contextlib
import filecmp
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from harness.checks import expect
from harness.cluster import Cluster
from harness.links import Link

MEBIBYTE = 1 << 20
PATIENCE_SECONDS = 180


class Cost(NamedTuple):
    seconds: float
    processor_seconds: float
    peak_megabytes: float


def median(costs: Iterable[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def processor_seconds(cluster: Cluster | None) -> float:
    return sum(node.processor_seconds() for node in cluster.nodes) if cluster else 0


def timed(cluster: Cluster | None, script: str, *words: str | Path) -> Cost:
    """Runs a script of the shell, in which $0 is the program. The peak is that of its largest process."""
    os.sync()
    before, begun = processor_seconds(cluster), time.monotonic()
    shell = subprocess.Popen(["sh", "-ec", script, os.environ["HOLDFAST_PROGRAM"], *words], stdout=subprocess.DEVNULL,
                             env=cluster.environment | {"HOLDFAST_ENDPOINT": cluster.endpoints} if cluster else None)
    _, status, usage = os.wait4(shell.pid, 0)
    seconds, shell.returncode = time.monotonic() - begun, os.waitstatus_to_exitcode(status)
    expect(shell.returncode == 0, f"`{script}` ended with {shell.returncode}")
    return Cost(seconds, processor_seconds(cluster) - before + usage.ru_utime + usage.ru_stime,
                usage.ru_maxrss * 1024 / 1e6)


def push(cluster: Cluster, name: str, file: Path) -> Cost:
    return timed(cluster, '"$0" model push "$1" "$2"; "$0" cluster status --wait complete', name, file)


def pull(cluster: Cluster, name: str, file: Path) -> Cost:
    with tempfile.TemporaryDirectory() as folder:
        cost = timed(cluster, '"$0" model pull "$1" "$2"; sync "$2/$3"', name, folder, file.name)
        expect(filecmp.cmp(file, Path(folder, file.name), shallow=False), "a pull gave other bytes than were pushed")
    return cost


def write_random(file: Path, size: int) -> Path:
    with open(file, "wb") as opened:
        for offset in range(0, size, MEBIBYTE):
            opened.write(os.urandom(min(MEBIBYTE, size - offset)))
    return file


def chunks(directory: Path) -> list[Path]:
    return list(directory.glob("chunks/??/*"))


@contextlib.contextmanager
def workplace(program: str, directory: Path) -> Iterator[Path]:
    """A new folder below `directory`. The user's own cluster and logins stay untouched."""
    tempfile.tempdir = str(directory.resolve())
    for variable in [each for each in os.environ if each.startswith("HOLDFAST_")]:
        del os.environ[variable]
    with tempfile.TemporaryDirectory() as work:
        os.environ.update(HOLDFAST_PROGRAM=program, HOLDFAST_TIMEOUT="600", XDG_CONFIG_HOME=work)
        yield Path(work)


@contextlib.contextmanager
def new_cluster(name: str, *options: str, members: int = 3, link: Link | None = None,
                host: str = "127.0.0.1") -> Iterator[Cluster]:
    """Its nodes start with these options of `serve`."""
    with (tempfile.TemporaryDirectory() as folder,
          contextlib.closing(Cluster(os.environ["HOLDFAST_PROGRAM"], Path(folder), arguments=options)) as cluster):
        cluster.command_seconds = 3600
        cluster.format(members, name, host, link)
        cluster.start_all("--timeout", 60)
        yield cluster
