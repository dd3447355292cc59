"""What a script needs that pytest does not run: a benchmark, or Cluster/two-sites."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from harness.checks import Broken, expect
from harness.paths import REPOSITORY, built_program
from harness.processes import end_all

began = time.monotonic()


def say(text: str) -> None:
    print(f"{time.monotonic() - began:8.2f} s  {text}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def script() -> Iterator[None]:
    """Ends all nodes on the way out, also after SIGTERM. A broken rule gives one line, and status 1."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        yield
    except Broken as broken:
        sys.exit(f"FAILED: {broken}")
    finally:
        end_all()


@contextlib.contextmanager
def work_directory(name: str, below: str | None = None) -> Iterator[pathlib.Path]:
    """A new directory, which stays only after a failure."""
    work = pathlib.Path(tempfile.mkdtemp(prefix=f"holdfast-{name}-", dir=below))
    try:
        yield work
    except BaseException:
        say(f"the directories and logs of this run are kept in {work}")
        raise
    finally:
        end_all()
    shutil.rmtree(work)


def optimised_program() -> pathlib.Path:
    """The program of HOLDFAST_BIN. Without that variable, this builds the optimised program."""
    if os.environ.get("HOLDFAST_BIN"):
        return built_program()
    done = subprocess.run([REPOSITORY / "Cluster/build", "--optimised"], stdout=subprocess.PIPE, text=True)
    expect(done.returncode == 0, "the program cannot be built")
    return pathlib.Path(done.stdout.strip(), "holdfast")


def run(*words: object, **variables: str) -> str:
    """Runs any program, which must succeed, and returns its output."""
    done = subprocess.run(list(map(str, words)), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          env=os.environ | variables)
    expect(done.returncode == 0, f"{words[0]} ended with status {done.returncode}: {done.stderr[-1000:]}")
    return done.stdout


@contextlib.contextmanager
def running(*words: object, output: int = subprocess.PIPE) -> Iterator[subprocess.Popen[str]]:
    """A program that gets SIGTERM at the end of the block."""
    with subprocess.Popen(list(map(str, words)), stdin=subprocess.PIPE, stdout=output, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()
