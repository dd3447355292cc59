"""How a test or a benchmark says that a rule did not hold, or that it has left something out."""

import os
from typing import NoReturn

# pytest then shows the line that has called a check.
__tracebackhide__ = True

IS_SHORT = os.environ.get("HOLDFAST_SHORT") == "1"
LEFT_OUT = "the short form leaves it out"


class Broken(Exception):
    """A rule did not hold."""


def fail(why: object) -> NoReturn:
    raise Broken(str(why)[:1500])


def expect(holds: object, otherwise: object) -> None:
    if not holds:
        fail(otherwise)


def same(found: object, wanted: object, what: str) -> None:
    expect(found == wanted, f"{what}: {str(found)[:600]} instead of {str(wanted)[:600]}")


def in_full(what: str) -> bool:
    """Whether this run has `what`. The short form, HOLDFAST_SHORT=1, leaves it out and says so."""
    if IS_SHORT:
        print(f"SKIPPED {what}: {LEFT_OUT}", flush=True)
    return not IS_SHORT
