"""Small libraries that a test loads into the program with LD_PRELOAD."""

import shutil
import subprocess

from harness.paths import REPOSITORY

# Each backup hashes the whole program, and each verification reads it. That would be most of the work of the tests.
STAND_IN = REPOSITORY / "Tests/harness/stand-in.c"
# It makes writes fail or stall, moves the clock, and chooses the address from which connections begin.
INTERPOSER = REPOSITORY / "Tests/FaultTests/Interposer/interposer.c"


def compiled(source, directory, *options):
    """The library of this source, which is compiled once for each directory."""
    library = directory / f"{source.stem}.so"
    if not library.exists():
        compiler = shutil.which("cc") or "clang"
        subprocess.run([compiler, "-shared", "-fPIC", *options, "-o", library, source, "-ldl"], check=True)
    return library
