"""Runs the stages that Tests/run was asked for. A stage that fails does not stop the others."""

import concurrent.futures
import dataclasses
import math
import os
import re
import signal
import subprocess
import sys
import textwrap
import time

import parts
import report
import stages
import swift_tests
from parts import LOGS
from stages import Phase, Stage

# How much of the output of a failed part is shown. Its log has the rest.
SHOWN_LINES_MAX = 150


def say(text):
    print(f"{time.strftime('%H:%M:%S')}  {text}", flush=True)


def run_part(stage, part, shows_output):
    if parts.is_interrupted.is_set():
        return parts.Outcome(time.time(), time.time(), 0, "", [f"{part} did not run: the run was interrupted"], [])
    log = LOGS / (re.sub(r"[^\w.+]+", "-", f"{stage.name}-{part}")[:100] + ".log")
    shows_output = shows_output and stage.phase != Phase.BACKGROUND
    outcome = part.run(log, shows_output)
    text = f"{'FAILED' if outcome.failures else 'passed'} {outcome.ended - outcome.began:4.0f} s  {stage.name}: {part}"
    if outcome.failures and not shows_output:
        lines = [line for line in outcome.output.splitlines() if not line.startswith(("◇", "✔"))]
        text += "\n" + "\n".join([*lines[-SHOWN_LINES_MAX:], f"The whole output is in {log}"])
    say(text)
    return outcome


def run_phase(chosen, lanes, failed):
    """Runs stages side by side, and returns a row for each. `failed` names the stages that have failed before."""
    rows, work = {}, []
    for stage in chosen:
        try:
            if lacking := failed & set(stage.needs):
                raise LookupError(f"the stage {min(lacking)} failed")
            work += [(stage, part) for part in stage.parts()]
        except (LookupError, OSError, subprocess.CalledProcessError) as error:
            rows[stage.name] = report.Row(stage.name, time.time(), time.time(), failures=[f"did not run: {error}"])
    # A part with a long deadline takes long, so it begins first.
    work.sort(key=lambda each: -each[1].seconds_max)
    with concurrent.futures.ThreadPoolExecutor(lanes) as pool:
        outcomes = pool.map(lambda each: run_part(*each, lanes == 1 or len(work) == 1), work)
        for (stage, _), outcome in zip(work, outcomes, strict=True):
            rows.setdefault(stage.name, report.Row(stage.name, outcome.began, outcome.ended)).add(outcome)
    return [rows[stage.name] for stage in chosen if stage.name in rows]


def run(chosen):
    """Runs the stages, and returns a row for each."""
    rows, later = [], []
    waiting = [stage for stage in chosen if stage.phase == Phase.BACKGROUND]
    parts.has_foreground.set()
    with concurrent.futures.ThreadPoolExecutor() as background:
        try:
            for phase in Phase:
                failed = {row.stage for row in rows if row.failures}
                for stage in [each for each in waiting if set(each.needs) <= {row.stage for row in rows}]:
                    say(f"{stage.name}, in the background")
                    later.append(background.submit(run_phase, [stage], stage.phase.lanes, failed))
                    waiting.remove(stage)
                if phase != Phase.BACKGROUND and (now := [stage for stage in chosen if stage.phase == phase]):
                    say(", ".join(stage.name for stage in now))
                    rows += run_phase(now, phase.lanes, failed)
        finally:
            parts.has_foreground.clear()
    if waiting:
        raise ValueError(f"the stage {waiting[0].name} needs one that does not run in the foreground")
    return rows + [row for each in later for row in each.result()]


def filtered(options):
    """A stage that passes these options to `swift test`."""
    def made():
        flags = subprocess.run(["Cluster/build", "--flags"], capture_output=True, text=True, check=True).stdout.split()
        program = os.environ.get("HOLDFAST_PROGRAM", str(parts.BUILT / "holdfast"))
        command = ["swift", "test", "--skip-build", *flags, *options]
        part = swift_tests.part(command, "swift test", program, swift_tests.matching(options), is_exact=False)
        return [dataclasses.replace(part, seconds_max=math.inf)]

    return Stage("tests", "", Phase.ALONE, made, ("build",), ("openssl", "age"))


def choose(arguments):
    if not arguments:
        return stages.SHORT
    if arguments[0].startswith("-"):
        return [stages.ALL["build"], stages.ALL["style"], filtered(arguments)]
    if unknown := [name for name in arguments if name not in stages.ALL and name not in ("long", "all")]:
        print(f"There is no stage '{unknown[0]}'. See: Tests/run --list", file=sys.stderr)
        sys.exit(64)
    named = [stages.ALL[name] for name in arguments if name in stages.ALL]
    long = [stage for stage in stages.LONG if not (stages.IS_SHORT and stage.name in stages.BY_HAND)]
    groups = {"long": long, "all": stages.SHORT + long}
    return stages.with_needs(named + [stage for name in arguments for stage in groups.get(name, [])])


def listing(chosen):
    return "\n".join(f"  {stage.name:<12}{stage.what}" for stage in chosen)


def main(arguments):
    if arguments == ["--list"]:
        print(f"Tests/run:\n{listing(stages.SHORT)}\nTests/run long:\n{listing(stages.LONG)}")
        print(f"Only by its name:\n{listing([stages.QUICKSTART])}")
        return 0
    chosen = choose(arguments)
    swift_tests.find_peers()
    packages = sorted({package for stage in chosen for package in stage.packages})
    install = ["bash", "-c", 'source Cluster/cluster.bash && need_packages "$@"', "bash", *packages]
    if subprocess.run(install).returncode:
        return 1
    LOGS.mkdir(parents=True, exist_ok=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, parts.interrupt)
    parts.schedule_as_batch()
    rows = run(chosen)
    print(report.text(rows, stages.left_out(chosen)))
    if passed := [row.stage for row in rows if not row.failures]:
        print("\n" + textwrap.fill(f"Passed: {', '.join(passed)}.", 80))
    if not arguments:
        print("`Tests/run long` runs the stages that were left out.")
    return 1 if any(row.failures for row in rows) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
