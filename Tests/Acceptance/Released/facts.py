"""Turns what the program prints into facts that a script may rely on, such as `.keys[].revision: number`."""

import collections
import json
import re

from harness.checks import expect
from harness.waits import eventually

KINDS = {bool: "boolean", int: "number", float: "number", str: "string", list: "list", dict: "object"}
# The values of these labels are names that an alert may select. Other labels hold data.
NAMING_LABELS = {"holder", "level", "of", "purpose", "reason", "role"}


def of_json(value, place=""):
    # A field that is null may get any type later.
    yield place if value is None else f"{place or '.'}: {KINDS[type(value)]}"
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from of_json(inner, f"{place}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from of_json(inner, f"{place}[]")


def of_command(ended):
    yield f"status {ended.status}"
    for line in ended.output.splitlines():
        yield from of_json(json.loads(line))
    if ended.status and ended.errors.startswith(b"{"):
        error = json.loads(ended.errors.splitlines()[-1])
        yield from of_json(error, "stderr")
        yield from (f"code {code}" for code in re.findall(r'"code": "(\w+)"', json.dumps(error)))


def of_metrics(text):
    yield from (f"{name} is a {kind}" for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE))
    for name, labels in re.findall(r"^(\w+)(\{.*\})? ", text, re.MULTILINE):
        yield name
        for label, value in re.findall(r'(\w+)="([^"]*)"', labels):
            yield f"{name} {label}={value}" if label in NAMING_LABELS else f"{name} {label}"


def broken(found, wanted):
    """The facts of the release that do not hold. A command may offer more than it did, but it must not need more."""
    found = {*found, *(fact.split(": ")[0] for fact in found)}
    needs = {fact for fact in found | set(wanted) if fact.startswith("needs ")}
    return sorted((set(wanted) - found - needs) | (needs - set(wanted)))


class Notes:
    """Collects facts under headings. `wanted` has those of the release, and is empty while a release is recorded."""

    def __init__(self, wanted):
        self.wanted, self.found = wanted, collections.defaultdict(set)

    def add(self, heading, facts):
        self.found[heading].update(facts)

    def note(self, caller, command, *more, status=0, stdin=b"", at_times_null=()):
        """Runs a command with --json, and returns its last document.

        `more` has words that differ from run to run. Of the fields `at_times_null`, it notes only that they are there.
        """
        ended = caller("--json", *command.split(), *more, status=status, stdin=stdin)
        self.add(command, (place if (place := fact.split(": ")[0]) in at_times_null else fact
                           for fact in of_command(ended)))
        return json.loads(ended.output.splitlines()[-1]) if ended.output else None

    def watch(self, heading, look):
        """For facts that come a moment late on a busy machine. It looks until it has seen those of the release."""
        def has_all():
            self.add(heading, look())
            lacking[:] = broken(self.found[heading], self.wanted.get(heading, ()))
            return not lacking
        lacking = []
        try:
            eventually(f"'{heading}' was complete", has_all)
        finally:
            expect(not lacking, f"'{heading}' lacks {', '.join(lacking)}")

    def watch_command(self, caller, command, case=""):
        self.watch(f"{command} {case}".strip(), lambda: of_command(caller("--json", *command.split(), status=None)))
