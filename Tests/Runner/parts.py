"""One command of a stage: how it runs, and what it cost."""

import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
# Where `Cluster/build --tests` puts the tests and their program.
BUILT = REPOSITORY / ".build" / ("release" if os.environ.get("HOLDFAST_ONE_BUILD") == "1" else "debug")
# Copies, so that no later build changes a program while it is tested.
OPTIMISED = REPOSITORY / ".build/optimised"
LOGS = REPOSITORY / ".build/test-logs"

# How the test programs and the scripts name what went wrong.
FAILURE = re.compile(r"^(?:✘ Test .* recorded an issue.*|(?:\S+ +)?FAILED\b.*|.*Fatal error.*|.*: error: .*)$", re.M)

running = set()
is_interrupted = threading.Event()
# While this is set, parts that yield may get no processor time, so their deadlines do not run.
has_foreground = threading.Event()


@dataclasses.dataclass
class Outcome:
    began: float
    ended: float
    processor_seconds: float
    output: str
    failures: list[str]
    skipped: list[str]


@dataclasses.dataclass
class Part:
    command: list[str]
    name: str = ""
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    # A command that runs longer hangs. The run ends it, so that it can report the other stages.
    seconds_max: float = 1200
    # The command prints only when it makes progress, so any output renews its deadline.
    prints_progress: bool = False
    # It gets only the processor time that other parts leave. So it must download nothing, which could time out.
    yields: bool = False
    # Reads the output, and answers what failed although the command did not, and what was skipped.
    judge: Callable[[str], tuple[list[str], list[str]]] = lambda output: ([], re.findall(r"SKIPPED:? +(.*)", output))

    def __str__(self):
        return self.name or " ".join(self.command)

    def run(self, log, shows_output):
        """Runs the command to its end. Its output goes to the file `log`."""
        began = time.time()
        try:
            status, seconds, is_late = self._wait(log, shows_output)
        except OSError as error:
            return Outcome(began, time.time(), 0, "", [f"{self} cannot start: {error}"], [])
        output = log.read_text(encoding="utf-8", errors="replace")
        failures, skipped = self.judge(output)
        if status:
            named = list(dict.fromkeys(line[:300] for line in FAILURE.findall(output)))
            limit = f"{self.seconds_max:.0f} s{' without output' if self.prints_progress else ''}"
            how = f"was ended after {limit}" if is_late else f"ended with status {status}"
            failures = [*named, *failures, f"{self} {how}"]
        return Outcome(began, time.time(), seconds, output, failures, skipped)

    def _wait(self, log, shows_output):
        command = [*lowest_priority(), *self.command] if self.yields else self.command
        # A group of its own, so that all that it has started can be ended with it.
        with log.open("wb") as file:
            process = subprocess.Popen(
                command, cwd=REPOSITORY, env=os.environ | self.environment, stdin=subprocess.DEVNULL,
                stdout=file, stderr=subprocess.STDOUT, process_group=0)
        running.add(process.pid)
        deadline, is_late = time.monotonic() + self.seconds_max, False
        with log.open("rb") as reader:
            while True:
                ended, status, usage = os.wait4(process.pid, os.WNOHANG)
                printed = reader.read()
                if shows_output:
                    sys.stdout.buffer.write(printed)
                    sys.stdout.flush()
                if ended:
                    break
                if (self.prints_progress and printed) or (self.yields and has_foreground.is_set()):
                    deadline = time.monotonic() + self.seconds_max
                elif time.monotonic() > deadline:
                    is_late = True
                    os.killpg(process.pid, signal.SIGKILL)
                time.sleep(0.05)
        running.discard(process.pid)
        process.returncode = os.waitstatus_to_exitcode(status)
        return process.returncode, usage.ru_utime + usage.ru_stime, is_late


def schedule_as_batch():
    """Stops waking threads from preempting others. This saves processor time when many nodes share few cores.

    All parts inherit this policy.
    """
    try:
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    except OSError as error:
        print(f"This system refuses batch scheduling ({error.strerror}), so the run takes a little longer.")


def lowest_priority():
    """The prefix that gives a command the lowest priority. With batch scheduling, `nice` alone is not enough."""
    return ["nice", "-n", "19", *(["chrt", "--idle", "0"] if os.sched_getscheduler(0) == os.SCHED_BATCH else [])]


def interrupt(*_):
    """Ends the commands that run. No further one begins."""
    is_interrupted.set()
    for group in list(running):
        try:
            os.killpg(group, signal.SIGTERM)
        except ProcessLookupError:
            continue  # It has just ended by itself.
