"""The stages of Tests/run, and the order in which they run."""

import dataclasses
import enum
import os
from collections.abc import Callable

import suites
import swift_tests
from parts import BUILT, OPTIMISED, Part

BUILD_SECONDS_MAX = 3600
PROCESSORS = len(os.sched_getaffinity(0))
# The short form leaves out these stages, which check no safety rule or have only long tests. The last table names them.
IS_SHORT = os.environ.get("HOLDFAST_SHORT") == "1"
BY_HAND = ("examples", "tour", "release", "heavy")
# The short form keeps the files of these stages in memory. The other stages cover writes to a disk.
IN_MEMORY = ("bucket", "backups", "gateways", "attacks")


class Phase(enum.IntEnum):
    """The phases run one after the other. The parts of one phase run side by side, in lanes."""

    BUILD = enum.auto()
    # These keep a processor busy. None of them may start the program, which `optimised` links again meanwhile.
    COMPUTE = enum.auto()
    # These have deadlines, and mostly wait.
    WAIT = enum.auto()
    # Two suites at a time, so that one uses the processors while the other waits for its last tests.
    PAIRED = enum.auto()
    # These fill the processors, and have deadlines too.
    ALONE = enum.auto()
    # These run beside the other phases, as soon as their builds have ended. Their long parts yield.
    BACKGROUND = enum.auto()

    @property
    def lanes(self):
        return {Phase.COMPUTE: PROCESSORS, Phase.WAIT: min(2 * PROCESSORS + 1, 8), Phase.PAIRED: 2,
                Phase.BACKGROUND: PROCESSORS}.get(self, 1)


@dataclasses.dataclass(frozen=True)
class Stage:
    name: str
    what: str
    phase: Phase
    parts: Callable[[], list[Part]]
    # The builds that must have passed.
    needs: tuple[str, ...] = ()
    # Debian's packages. They are installed before any stage begins, because sudo cannot ask for a password later.
    packages: tuple[str, ...] = ()


def script(*command, programs=None, **options):
    """The parts of a stage that is one command."""
    environment = {"HOLDFAST_BIN": str(programs)} if programs else {}
    return lambda: [Part(list(command), environment=environment, **options)]


def style():
    return [
        Part(["swift", "format", "lint", "--strict", "-r", "Sources", "Tests", "Package.swift"], yields=True),
        Part(["Tests/lint"]),
        Part(["Tests/layers"]),
        Part(["Tests/links"]),
        Part(["Tests/mutations", "--list"]),
        Part(["Tests/pytest", "-q", "Tests/Runner"]),
    ]


def seeds():
    return [Part(["Tests/Runner/seeds", kind], environment={"HOLDFAST_BIN": str(OPTIMISED)}, yields=True)
            for kind in ("one", "two", "spares", "bucket", "buckets")]


def campaign():
    minutes = os.environ.get("HOLDFAST_CAMPAIGN_MINUTES", "2")
    if minutes == "0":
        return []
    return script("Tests/campaign", "--minutes", minutes, programs=BUILT, seconds_max=1200 + 60 * float(minutes))()


def examples():
    return [Part([f"Cluster/examples/{name}/run"], environment={"HOLDFAST_BIN": str(OPTIMISED)})
            for name in ("serve", "compute", "federated", "train")]


def heavy():
    """One test at a time. pytest prints nothing during a test, and the longest allows each command an hour."""
    parts = suites.parts("Everyday", "--seed", "1", "-m", "heavy", "-n", "1", report_name="heavy")
    return [dataclasses.replace(part, seconds_max=3600) for part in parts]


def tests(name, what, phase, program=BUILT, **options):
    """A stage of Swift tests. `swift_tests.HOMES` says which tests it has."""
    needs = ("build", "optimised") if program == OPTIMISED else ("build",)
    return Stage(name, what, phase, lambda: swift_tests.parts(name, program / "holdfast"), needs, **options)


def outside(name, what, *command, phase=Phase.WAIT, packages=(), **options):
    """A stage that checks the optimised program from outside."""
    return Stage(name, what, phase, script(*command, programs=OPTIMISED, **options), ("optimised",), packages)


def suite(name, what, folder, *options, phase=Phase.ALONE, packages=()):
    """A stage that is a suite of Tests/Acceptance."""
    return Stage(name, what, phase, lambda: suites.parts(folder, *options, in_memory=IS_SHORT and name in IN_MEMORY),
                 ("optimised",), ("python3-venv", *packages))


def paired(name, what, folder, *options, workers=3, packages=()):
    """A suite that runs beside another. `workers` is its number of tests at a time for two processors."""
    count = workers * min(PROCESSORS, 4) // 2
    return suite(name, what, folder, *options, "-n", str(count), phase=Phase.PAIRED, packages=packages)


# In each phase, the stages with the longest parts begin first.
SHORT = [
    Stage("build", "the program and the tests", Phase.BUILD,
          script("Cluster/build", "--tests", seconds_max=BUILD_SECONDS_MAX)),
    Stage("style", "format, linters, layers, links, mutation patches", Phase.BACKGROUND, style,
          packages=("patch", "shellcheck", "python3-venv")),
    tests("cores", "Raft, the state machine, the simulator", Phase.COMPUTE),
    tests("storage", "log, rows, chunks, certificates", Phase.COMPUTE, packages=("openssl",)),
    tests("formats", "model files, backups, the gateways' parsers", Phase.COMPUTE, packages=("openssl", "age")),
    tests("cli", "the command line", Phase.WAIT),
    tests("library", "network, chunks, clusters in one process", Phase.WAIT, packages=("openssl", "age")),
]

LONG = [
    Stage("optimised", "the fast program, and a release of it", Phase.COMPUTE,
          script("Tests/Runner/optimise", seconds_max=BUILD_SECONDS_MAX),
          packages=("binutils", "libsnappy-dev", "liblz4-dev", "libbz2-dev", "libgflags-dev")),
    Stage("seeds", "400 simulated clusters, 200 pairs of sites", Phase.BACKGROUND, seeds, ("optimised",)),
    Stage("campaign", "clients and faults on real processes", Phase.WAIT, campaign, ("build",),
          ("iproute2", "nftables")),
    suite("released", "the stores of each release", "Released", phase=Phase.WAIT),
    tests("disasters", "two sites, damage and liars, in one process", Phase.WAIT),
    tests("processes", "real processes, with failing disks and links", Phase.WAIT, OPTIMISED, packages=("openssl",)),
    outside("sites", "a failover between two sites", "Cluster/two-sites", "--seconds", "2", "--model-bytes",
            str(8 << 20), packages=("iproute2", "nftables")),
    outside("rates", "the quickstart with the fast program", "Cluster/quickstart", "--optimised",
            packages=("curl", "python3-venv")),
    outside("release", "the tarball in a bare Debian and Ubuntu", "sh", "-c",
            'exec Tests/release "$HOLDFAST_BIN"/*.tar.gz', packages=("mmdebstrap", "curl", "systemd")),
    paired("bucket", "a bucket as the home of chunks", "Bucket", "--seed", "1", workers=5, packages=("age", "zstd")),
    paired("backups", "backups and restores from outside", "Backups", packages=("age", "zstd")),
    paired("gateways", "the real clients of the Hub, S3 and OCI", "Gateways", packages=("curl", "openssl")),
    paired("everyday", "ordinary folders, text, disks and mishaps", "Everyday", "--seed", "1", "-m", "not heavy",
           packages=("age", "openssl", "strace", "util-linux-extra", "zstd")),
    paired("followers", "followed directories, and the Python package", "Followers", packages=("strace",)),
    suite("watch", "status, slow nodes, spares, alerts, console, image", "Watch",
          packages=("buildah", "chromium-headless-shell", "iproute2", *(() if IS_SHORT else ("mmdebstrap",)))),
    Stage("heavy", "crowds of clients, and a version of 500,000 chunks", Phase.ALONE, heavy, ("optimised",),
          ("python3-venv",)),
    outside("tour", "the whole picture, as a newcomer sees it", "Cluster/tour", phase=Phase.ALONE,
            packages=("curl", "openssl", "python3-venv")),
    Stage("examples", "Flask, Dask, Flower and PyTorch, with real models", Phase.ALONE, examples, ("optimised",),
          ("curl", "python3-venv")),
    suite("attacks", "a hostile client against real nodes", "Hostile", "--seed", "1", packages=("openssl",)),
]

# Only by its name. The stage `rates` runs the same script with the fast program.
QUICKSTART = Stage("quickstart", "a newcomer's first command", Phase.BUILD,
                   script("Cluster/quickstart", seconds_max=BUILD_SECONDS_MAX), packages=("curl", "python3-venv"))

ALL = {stage.name: stage for stage in [QUICKSTART, *SHORT, *LONG]}


def left_out(chosen):
    """A line for each stage that this run does not have, and one for the checks that no stage has."""
    chosen = [stage for stage in chosen if stage.name != "campaign" or campaign()]
    stages = [f"{stage.name}: {stage.what}" for stage in [*SHORT, *LONG] if stage not in chosen]
    return [*stages, "in no stage: Tests/upgrade, Tests/embed, Tests/fuzz, Tests/sanitize, Tests/mutations, "
                     "Tests/soak, Tests/arm64 and Tests/Acceptance/run Kubernetes"]


def with_needs(chosen):
    """These stages and the builds that they need, in the order of `ALL`."""
    names = {name for stage in chosen for name in (stage.name, *stage.needs)}
    return [stage for stage in ALL.values() if stage.name in names]
