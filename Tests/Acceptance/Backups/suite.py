"""Runs the tests that have registered with `world.test`, side by side."""

import argparse
import concurrent.futures
import functools
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import unittest

from node import Broken, end_all, in_full, program
from seaweed import Seaweed
from world import TESTS, World, make_seed


def once(make):
    """A function that calls `make` when the first thread needs its result."""
    lock, cached = threading.Lock(), functools.cache(make)

    def result():
        with lock:
            return cached()
    return result


def use_stand_in(work):
    """Makes the program put a small file into its backups in place of itself. See `World.use_real_program`.

    Each backup hashes the whole program, and each verification reads it. That would be most of the work of the tests.
    """
    source = pathlib.Path(__file__).resolve().parents[2] / "harness/stand-in.c"
    library, stand_in = work / "stand-in.so", work / "stand-in"
    compiler = shutil.which("cc") or "clang"
    subprocess.run([compiler, "-shared", "-fPIC", "-DKEEPS_HOST_NAME", "-o", library, source, "-ldl"], check=True)
    stand_in.write_text("This file stands in for the program.\n" * 2000)
    os.environ.update(LD_PRELOAD=str(library), HOLDFAST_STAND_IN=str(stand_in))


def run_test(test, world):
    """Prints the test's line, and returns whether it has passed. None means that it was skipped."""
    if getattr(test.run, "is_long", False) and not in_full(test.name):
        world.close()
        return None
    begin, why = time.monotonic(), None
    try:
        test.run(world)
    except unittest.SkipTest as error:
        why = str(error)
        if os.environ.get("HOLDFAST_EVERY_SUITE") != "1":
            world.close()
            print(f"SKIPPED         {test.name}: {why}", flush=True)
            return None
    except Exception as error:
        frames = traceback.extract_tb(error.__traceback__)
        places = [each for each in frames if each.filename.endswith(f"/{test.file}.py")]
        why = f"{test.file}.py:{places[-1].lineno}: " + (str(error) if isinstance(error, Broken) else repr(error))
    why = "; ".join(filter(None, [why, *world.close()]))
    seconds = time.monotonic() - begin
    print(f"{'FAILED' if why else 'ok    '} {seconds:5.1f} s  {test.name}{why and ': '}{why}", flush=True)
    return not why


def run_all(tests, work, options):
    path = program()
    use_stand_in(work)
    # The tests wait for elections, schedules and disks about as long as they compute.
    with concurrent.futures.ThreadPoolExecutor(1) as early, \
            concurrent.futures.ThreadPoolExecutor(min(3 * os.cpu_count(), 12)) as pool:
        seaweed = early.submit(Seaweed) if any(test.run in options.with_seaweed for test in tests) else None
        try:
            seed = once(lambda: make_seed(World(path, work / "seed")))

            def run(test):
                world = World(path, work / test.name, seed, seaweed, options.keep)
                world.random.seed(f"{options.seed} {test.name}")
                return run_test(test, world)
            return list(pool.map(run, tests))
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            end_all()
            if seaweed and not seaweed.exception():
                seaweed.result().stop()


def main(description, with_seaweed=()):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", metavar="NAME")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--keep", action="store_true")
    parser.set_defaults(with_seaweed=with_seaweed)
    options = parser.parse_args()
    # A file of one suite may import from a file of another, which registers its tests too.
    own = [test for test in TESTS if (pathlib.Path(sys.argv[0]).resolve().parent / f"{test.file}.py").exists()]
    chosen = [test for test in own
              if not options.only or any(name in test.name or name == test.file for name in options.only)]
    if options.list:
        for test in chosen:
            print(f"{test.name}: {test.rule}")
        return 0
    if not chosen:
        sys.exit("no test has such a name; --list shows all")
    print(f"seed {options.seed}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    work = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-backups-"))
    try:
        passed = run_all(chosen, work, options)
    finally:
        end_all()
        if options.keep:
            print(f"logs and data are in {work}", file=sys.stderr, flush=True)
        else:
            shutil.rmtree(work, ignore_errors=True)
    skipped = passed.count(None)
    print(f"{passed.count(True)} passed, {passed.count(False)} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if False in passed else 0
