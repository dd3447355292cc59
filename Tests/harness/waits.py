"""Waits for a condition, with a deadline."""

import time
from collections.abc import Callable
from typing import TypeVar

from harness.checks import Broken

__tracebackhide__ = True

# An attack may cause a change of leader, or fill a queue for a moment, but nothing worse.
SOON = 20

Value = TypeVar("Value")


def until(what: str, condition: Callable[[], Value], seconds: float = SOON, pause: float = 0.02) -> Value:
    """Waits for a condition, and returns the value that fulfilled it."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Broken(f"{seconds} s were not enough until {what}")
        time.sleep(pause)
    return value


def eventually(what: str, condition: Callable[[], Value]) -> Value:
    """For conditions that start a process, and work that shares its processors with other tests."""
    return until(what, condition, 60, pause=0.25)


def seldom(what: str, condition: Callable[[], Value]) -> Value:
    """Like `eventually`, with fewer processes: a node looks for its conditions only once a second."""
    return until(what, condition, 60, pause=1)
