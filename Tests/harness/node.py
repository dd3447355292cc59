"""One process of the built program, its directory, and what others can see of it."""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

# An attack may cause a change of leader, or fill a queue for a moment, but nothing worse.
SOON = 20
# Swift's report of a trap, kept short so that it is quick.
BACKTRACE = {"SWIFT_BACKTRACE": "threads=crashed,registers=none,images=none,symbolicate=fast"}

# Every process that was started here.
processes = []


class Broken(Exception):
    """A rule did not hold."""


def in_full(what):
    """Whether this run has `what`. The short form, HOLDFAST_SHORT=1, leaves it out and says so."""
    is_short = os.environ.get("HOLDFAST_SHORT") == "1"
    if is_short:
        print(f"SKIPPED         {what}: the short form leaves it out", flush=True)
    return not is_short


def program():
    """The program of HOLDFAST_BIN, else the debug build."""
    place = os.environ.get("HOLDFAST_BIN")
    if not place:
        repository = pathlib.Path(__file__).resolve().parents[2]
        place = subprocess.run(["swift", "build", "--show-bin-path"], cwd=repository, check=True, capture_output=True,
                               text=True).stdout.strip()
    path = pathlib.Path(place).resolve() / "holdfast"
    if not path.exists():
        sys.exit(f"there is no {path}; run 'swift build --product holdfast', or set HOLDFAST_BIN to its directory")
    return path


def until(what, condition, seconds=SOON, pause=0.02):
    """Waits for a condition, and returns the value that fulfilled it."""
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise Broken(f"{seconds} s were not enough until {what}")
        time.sleep(pause)


def end_all():
    """Kills all processes that still run, whatever happened to the clusters."""
    for process in processes:
        if process.poll() is None:
            process.kill()
            process.wait()


class Node:
    def __init__(self, number, port, directory):
        self.number, self.endpoint, self.directory = number, f"127.0.0.1:{port}", directory
        self.log = directory.with_suffix(".log")
        self.process = None

    def __str__(self): return f"node {self.number}"

    def start(self, program, files=None, unread=False, arguments=(), environment=None):
        """`files` limits its open files. With `unread`, its standard error is a pipe that nobody reads."""
        command = [program, "serve", "--data", self.directory, *arguments]
        if files:
            command = ["sh", "-c", f'ulimit -n {files} && exec "$0" "$@"', *command]
        environment = os.environ | BACKTRACE | {"XDG_CONFIG_HOME": str(self.directory.parent)} | (environment or {})
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, env=environment,
                                            stderr=subprocess.PIPE if unread else log)
        processes.append(self.process)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def remove(self): shutil.rmtree(self.directory, ignore_errors=True)

    @property
    def runs(self): return self.process is not None and self.process.poll() is None

    @property
    def ended(self):
        """Whether the process ended without being killed."""
        return self.process is not None and self.process.poll() is not None

    def last_words(self):
        """Why the process ended, in one line if possible."""
        status = self.process.returncode
        lines = self.log.read_text(errors="replace").splitlines()
        if status >= 0:
            said = [line for line in lines if line.startswith("holdfast: ")]
            return f"status {status}" + (f": {said[-1][:300]}" if said else "")
        # The first function of our own code in the thread that was trapped.
        frames = [line for line in lines
                  if " in holdfast at " in line and "/Sources/" in line and "/checkouts/" not in line]
        where = f" in {frames[0].split(' 0x')[-1][17:].replace(' in holdfast', '')}" if frames else ""
        return f"signal {signal.Signals(-status).name}{where}"

    def memory_mib(self, line="VmRSS"):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(line + ":")[1].split()[0]) >> 10

    def forget_peak(self):
        """Makes the kernel measure the peak of its memory from now on."""
        pathlib.Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
