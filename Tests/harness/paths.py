"""Where the repository and the built program are."""

import os
import pathlib

from harness.checks import fail

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
DOCS = REPOSITORY / "Docs"
BUILDS = [REPOSITORY / ".build" / name for name in ("debug", "release", "optimised")]


def built_program() -> pathlib.Path:
    """The program in the directory HOLDFAST_BIN. Without that variable, the debug build, or else the optimised one."""
    named = os.environ.get("HOLDFAST_BIN")
    places = [pathlib.Path(named)] if named else BUILDS
    for place in places:
        if (place / "holdfast").is_file():
            return place.resolve() / "holdfast"
    fail(f"There is no program `holdfast` in {' or '.join(map(str, places))}. "
         "Run Cluster/build, or set HOLDFAST_BIN to a directory that has the program.")
