"""A process of the program.

1. A child ends when Python closes its pipes: by itself at the end of its input, or else the system kills it. That
   holds however Python ends.
2. So only the process that started a child has its pipes. A fork closes them at once.
3. Python decides what a signal ends. A child has a session of its own, and ignores what a scheduler sends to all
   processes of a job. Only a follower stops then, and is started again.
4. Only output says what happened. Servers such as gunicorn collect the exit status of any child.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import io
import json
import os
import select
import signal
import subprocess
import threading
import weakref
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Union

from . import _program
from ._errors import Error, InvalidArgument, OutcomeUnknown, Unavailable, error_from, log, plain

Document = dict[str, Any]
Path = Union[str, "os.PathLike[str]"]
# Changes to the environment of a child. None removes a variable.
Variables = Mapping[str, Union[str, None]]

# Python names it only from 3.10 on.
_F_SETPIPE_SZ = 1031
_JOB_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2,
                signal.SIGALRM, signal.SIGXCPU)

_starting = threading.RLock()
_children: weakref.WeakSet[Child] = weakref.WeakSet()


class Child:
    """One thread at a time may read and write. Any thread may call `stop`."""

    def __init__(self, words: Sequence[str], variables: Variables, *, ends_itself: bool = False,
                 on_progress: Callable[[Document], None] | None = None) -> None:
        """Starts the program. Unless it `ends_itself` at the end of its input, it is tied to Python at once."""
        self._files: list[io.FileIO] = []
        self._process: subprocess.Popen[bytes] | None = None
        self.variables, self._on_progress = dict(variables), on_progress
        self._unread, self._unread_errors = bytearray(), b""
        self._last_words: deque[str] = deque(maxlen=3)
        self._error: Error | None = None
        ignored = () if list(words[:2]) == ["model", "follow"] else _JOB_SIGNALS
        environment = {**os.environ, **variables, "HOLDFAST_PROGRESS": "json",
                       "HOLDFAST_SIGNALS": "ignore" if ignored else None}
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
        with _starting:  # Keeps (2).
            theirs: list[io.FileIO] = []
            try:
                # The input, a line on which nothing is ever sent, the output and the errors.
                for mode in "wwrr":
                    read, write = map(io.FileIO, os.pipe(), "rw")
                    self._files.append(write if mode == "w" else read)
                    theirs.append(read if mode == "w" else write)
                self._lifeline = theirs.pop(1)
                self._files.append(self._lifeline)
                _children.add(self)
                # The child inherits the mask, which keeps (3) until the program has begun.
                signal.pthread_sigmask(signal.SIG_BLOCK, ignored)
                self._process = subprocess.Popen(
                    [_program.find(), "--json", *(word.encode(errors="surrogateescape") for word in words)],
                    stdin=theirs[0], stdout=theirs[1], stderr=theirs[2], pass_fds=[self._lifeline.fileno()],
                    start_new_session=True,
                    env={name: value for name, value in environment.items() if value is not None})
                if not ends_itself:
                    self.tie()
            except ValueError:
                raise InvalidArgument("An argument has a zero byte, or is not valid Unicode.") from None
            except OSError as error:
                raise Error(f"Holdfast cannot start its program. {error}") from error
            finally:
                for file in theirs:
                    file.close()
                signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        self._input, _, self._output, self._errors, _ = self._files
        os.set_blocking(self._input.fileno(), False)
        self._poll = select.poll()
        self._poll.register(self._output, select.POLLIN)
        self._poll.register(self._errors, select.POLLIN)

    def tie(self) -> None:
        """From now on, the system kills the child when it is stopped, or when Python ends."""
        if self._process:  # Keeps (1): a pipe that closes sends a signal to the owner of its other end.
            fcntl.fcntl(self._lifeline, fcntl.F_SETOWN, self._process.pid)
            fcntl.fcntl(self._lifeline, fcntl.F_SETSIG, signal.SIGKILL)
            fcntl.fcntl(self._lifeline, fcntl.F_SETFL, os.O_ASYNC)

    def widen_input(self) -> None:
        """Makes long input about a quarter faster. The system refuses this to a user who has many wide pipes."""
        with contextlib.suppress(PermissionError):
            fcntl.fcntl(self._input, _F_SETPIPE_SZ, 256 << 10)

    def send(self, document: Document) -> bool:
        """Writes one line. False means that the child has ended without getting all of it."""
        return self.write(json.dumps(document).encode() + b"\n")

    def write(self, data: bytes | memoryview) -> bool:
        """The same for raw bytes."""
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[self._input.write(rest) or 0:]
            except (BrokenPipeError, ValueError):
                return False
            if rest:
                # The child may wait until its progress is read.
                poll = select.poll()
                poll.register(self._input, select.POLLOUT)
                poll.register(self._errors, select.POLLIN)
                if self._errors.fileno() in dict(poll.poll()):
                    self._read_errors()
        return True

    def result(self, *, is_write: bool = False) -> Document:
        """The last answer of a verb, which then has ended."""
        documents = [each for each in iter(self.receive, None) if each.get("event") != "progress"]
        if not documents:
            raise self.failure(is_write=is_write)
        return documents[-1]

    def receive(self) -> Document | None:
        """The next line of output, or None if the child has ended."""
        searched = 0
        while (end := self._unread.find(b"\n", searched)) < 0:
            searched = len(self._unread)
            self._wait_for_output()
            if not (more := self._output.read(1 << 16)):
                return None
            self._unread += more
        line = self._unread[:end]
        del self._unread[:end + 1]
        try:
            document: Document = json.loads(line)
        except ValueError:
            raise Error(f"The program has printed something that is not JSON: {bytes(line[:80])!r}") from None
        return document

    async def await_line(self) -> None:
        """Returns when `receive` need not wait. A cancellation loses no output."""
        loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
        files = [self._output, self._errors]
        for file in files:
            loop.add_reader(file, is_readable.set)
        try:
            while b"\n" not in self._unread:
                await is_readable.wait()
                is_readable.clear()
                ready = dict(self._poll.poll(0))
                if self._errors.fileno() in ready:
                    self._take_errors()
                if self._output.fileno() in ready:
                    if not (more := self._output.read(1 << 16)):
                        return
                    self._unread += more
        finally:
            for file in files:
                loop.remove_reader(file)

    def receive_into(self, room: memoryview) -> bool:
        """Fills `room` with output. False means that the child has ended first."""
        done = min(len(self._unread), len(room))
        room[:done] = self._unread[:done]
        del self._unread[:done]
        while done < len(room):
            self._wait_for_output()
            if not (count := self._output.readinto(room[done:])):
                return False
            done += count
        return True

    def failure(self, *, is_write: bool = False) -> Error:
        """Why the output has ended."""
        while self._read_errors():
            pass
        if self._error:
            return self._error
        words = plain(" ".join(["The program ended before it answered.", *self._last_words]))
        return OutcomeUnknown(f"{words} The write may have happened.") if is_write else Unavailable(words)

    def stop(self, seconds: float = 5) -> None:
        """Ends the child, which may take so long to finish its work."""
        for file in self._files[:2]:
            file.close()
        if process := self._process:
            try:
                process.wait(seconds)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def __del__(self) -> None:
        # Another thread may still read after `stop`, so only now can the numbers of the files be given back.
        self.stop()
        for file in self._files:
            file.close()

    def _wait_for_output(self) -> None:
        while self._errors.fileno() in dict(self._poll.poll()):
            self._take_errors()

    def _take_errors(self) -> None:
        if not self._read_errors():
            self._poll.unregister(self._errors)

    def _read_errors(self) -> bool:
        more = self._errors.read(1 << 16)
        *lines, self._unread_errors = (self._unread_errors + more).split(b"\n")
        for line in lines:
            if line.startswith(b'{"error"'):
                self._error = error_from(json.loads(line)["error"])
            elif not line.startswith(b'{"progress"'):
                self._last_words.append(line.decode(errors="replace")[:300])
                log.info("%s", line.decode(errors="replace"))
            elif self._on_progress:
                self._on_progress(json.loads(line)["progress"])
        return bool(more)


def _disown_children() -> None:
    for child in list(_children):
        for file in child._files:
            file.close()
        if child._process:
            child._process.returncode = 0  # It is not this process' to wait for or to kill.
    _starting.release()


os.register_at_fork(before=_starting.acquire, after_in_parent=_starting.release, after_in_child=_disown_children)


def run(words: Sequence[str], variables: Variables, *, is_write: bool = False, line: Document | None = None,
        on_progress: Callable[[Document], None] | None = None) -> Document:
    """Runs a verb, which gets `line` as its input, and returns its answer."""
    child = Child(words, variables, on_progress=on_progress)
    try:
        if line is not None:
            if not child.send(line):
                raise child.failure()
            child._input.close()
        return child.result(is_write=is_write)
    finally:
        child.stop()


def option(name: str, *values: object) -> list[str]:
    """The words for an option, once for each value that is not None."""
    texts = [str(value) for value in values if value is not None]
    return [word for text in texts for word in ([f"--{name}={text}"] if text.startswith("-") else [f"--{name}", text])]


def absolute(path: Path) -> str:
    """A path that means the same after a change of directory."""
    if not (text := os.fsdecode(path)):
        raise InvalidArgument("The path is empty.")
    if "://" in text and not os.path.lexists(text):
        raise InvalidArgument(f"'{text}' is a URL. Give a path on this machine.")
    text = os.path.expanduser(text)
    # Not abspath, which would take 'link/..' for '.'.
    return text if os.path.isabs(text) else os.path.join(os.getcwd(), text.removeprefix("./"))
