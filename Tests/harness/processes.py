"""Starts processes, and makes sure that none outlives its test."""

import os
import pathlib
import signal
import subprocess
from collections.abc import Iterable, Mapping
from typing import Any

# Swift's report of a trap, kept short so that it is quick.
BACKTRACE = {"SWIFT_BACKTRACE": "threads=crashed,registers=none,images=none,symbolicate=fast"}

started: list[subprocess.Popen[bytes]] = []


def spawn(words: Iterable[object], **options: Any) -> subprocess.Popen[bytes]:
    """Starts a process that `end_all` ends. The options are those of `Popen`. By default it has no input."""
    process = subprocess.Popen(list(map(str, words)), **{"stdin": subprocess.DEVNULL} | options)
    started.append(process)
    return process


def end_all() -> None:
    """Kills all processes that still run, whatever happened to their clusters."""
    while started:
        process = started.pop()
        process.kill()
        process.wait()


def present(values: Mapping[str, object]) -> dict[str, str | bytes]:
    """Headers or variables as text, without those that are None."""
    return {name: value if isinstance(value, bytes) else str(value)
            for name, value in values.items() if value is not None}


class Server:
    """A process of the program that must not end by itself, and its log."""

    def __init__(self, log: pathlib.Path) -> None:
        self.log = log
        self.process: Any = None

    def launch(self, words: Iterable[object], environment: Mapping[str, object], cwd: pathlib.Path | None = None,
               unread: bool = False) -> None:
        """With `unread`, its standard error is a pipe that nobody reads."""
        with open(self.log, "ab") as log:
            self.process = spawn(words, stdout=log, stderr=subprocess.PIPE if unread else log, cwd=cwd,
                                 env=present({**environment, **BACKTRACE}))

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    @property
    def runs(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def ended(self) -> bool:
        """Whether the process ended without being killed."""
        return self.process is not None and self.process.poll() is not None

    def last_words(self) -> str:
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

    def memory_bytes(self, line: str = "VmRSS") -> int:
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(line + ":")[1].split()[0]) << 10

    def memory_mib(self, line: str = "VmRSS") -> int:
        return self.memory_bytes(line) >> 20

    def forget_peak(self) -> None:
        """Makes the kernel measure the peak of its memory from now on."""
        pathlib.Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")

    def processor_seconds(self) -> float:
        # Counted after the name, which may hold spaces.
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(") ")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def endings(servers: Iterable[Server]) -> list[str]:
    """The last words of those that have ended by themselves."""
    return [f"{server} ended by {server.last_words()}" for server in servers if server.ended]
