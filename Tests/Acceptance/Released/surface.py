"""What scripts can use of the program: verbs, options, settings, JSON fields, exit statuses, metrics and routes."""

import json
import re
import subprocess

from harness.checks import expect
from harness.clients import find

from . import facts, routes, tours
from .fixed_world import HERE, PATIENCE


def facts_of_arguments(arguments):
    positions = 0
    for argument in arguments:
        if argument["kind"] == "positional":
            positions += 1
            names = [f"argument {positions}"]
        else:
            names = [("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"]]
        for name in names:
            yield f"{name} VALUE" if argument["kind"] == "option" else name
            if argument["isRepeating"]:
                yield f"{name} repeats"
            yield from (f"{name}={value}" for value in argument.get("allValues", ()))
        if not argument["isOptional"]:
            yield f"needs {names[0]}"


def verbs(world, notes):
    """Every verb takes the arguments, options and values that it took, and needs no new ones."""
    def visit(command, path):
        notes.add(path, ["exists", *facts_of_arguments(command.get("arguments", ()))])
        if "defaultSubcommand" in command:
            notes.add(path, [f"alone means {command['defaultSubcommand']}"])
        for child in command.get("subcommands", ()):
            for name in (child["commandName"], *child.get("aliases", ())):
                visit(child, f"{path} {name}")
    visit(json.loads(world.run("--experimental-dump-help").output)["command"], "holdfast")
    for short in ("-v", "--version"):
        notes.add(f"holdfast {short}", [f"status {world.run(short, status=None).status}"])


def settings(world, notes):
    """The configuration file takes the names that it took, and the program reads the same variables."""
    def complaint(*command, **environment):
        return world.run.changed(**environment)(*command, status=None).errors

    # No node starts, because this directory cannot be made.
    serve = ["serve", "--data", "stand-in/data"]
    (world.work / "unknown.yaml").write_text("unknownName: 1\n")
    names = re.findall(r"\w+", complaint(*serve, "--config", "unknown.yaml").decode().split("settings are")[1])
    notes.add("file", names)
    variables = ["CONFIG", *(re.sub(r"([A-Z])", r"_\1", name).upper() for name in names)]
    # The program reads a variable if a wrong value changes its complaint.
    for command, candidates in ((serve, variables), (["key", "list"], ["ENDPOINT", "LOCAL", "LOGIN"]),
                                (["key", "list", "--local", "nowhere"], ["TIMEOUT", "LOG_LEVEL"])):
        usual = complaint(*command)
        expect(usual == complaint(*command), f"the complaint of '{command[0]}' changes by itself")
        notes.add(f"variables of {command[0]}", [
            f"HOLDFAST_{name}" for name in candidates
            if complaint(*command, **{f"HOLDFAST_{name}": "wrong:value"}) != usual])


def python(world, notes):
    """The Python package has the names and parameters that it had, and a program gets the same results."""
    client = world.found_with_features(world.node("node", "127.94.16.1"))
    own = {"PYTHONPATH": str(world.tools.package), "HOLDFAST_PROGRAM": str(world.program)}
    ended = subprocess.run([find("arrays/python"), "-B", HERE / "python_user.py"], capture_output=True,
                           env=world.environment | client.environment | own, cwd=world.work, timeout=5 * PATIENCE)
    expect(ended.returncode == 0, ended.stderr.decode()[-1200:])
    for heading, found in json.loads(ended.stdout).items():
        notes.add(heading, found)


PARTS = {
    "output-of-cluster": tours.cluster, "output-of-sites": tours.sites, "output-of-backups": tours.backups,
    "output-of-store": tours.store, "output-of-bucket": tours.bucket, "output-of-serving": tours.serving,
    "routes": routes.tour, "python": python, "verbs": verbs, "settings": settings,
}


def observe(part, world, wanted=None):
    notes = facts.Notes(wanted or {})
    part(world, notes)
    return notes.found


def common(runs):
    return {heading: sorted(set.intersection(*(run[heading] for run in runs))) for heading in runs[0]}


def compare(part, wanted, world):
    found = observe(part, world, wanted)
    broken = {heading: facts.broken(found[heading], each) for heading, each in wanted.items()}
    # In 29448e9 this verb took any words and always failed. It has the arguments of c1337bc, where it worked.
    if "holdfast model retire" in broken:
        broken["holdfast model retire"] = [each for each in broken["holdfast model retire"]
                                           if each not in ("argument 1 repeats", "needs argument 1")]
    expect(not any(broken.values()), "; ".join(
        f"'{heading}' differs from the release in {', '.join(each)}" for heading, each in broken.items() if each))
