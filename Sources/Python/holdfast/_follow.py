"""Follows a name in a directory, together with any other processes that do the same.

One of them runs the follower as its child. The others read the state that the follower writes, and look whether its
lock is free. A thread does this, so the directory stays in step while the caller does something else.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import json
import os
import re
import threading
import time
import weakref
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from typing import TypeVar, cast

from ._checker import Checker, Loaded, Trial
from ._child import Child, Document, Variables, option
from ._errors import Conflict, Error, InvalidArgument, Unavailable, error_from, log, plain
from ._model import Hold, Model
from ._progress import Bar

_LOOK_SECONDS = 0.05
_PAUSE_SECONDS_MAX = 10
# A new follower has the lock for a moment before its state says what it follows.
_HANDOVER_SECONDS = 3

Value = TypeVar("Value")


class Directory:
    """What a follower keeps for one model, in one of its layouts."""

    def __init__(self, reference: str, path: str, layout: str) -> None:
        self.reference, self.path, self.layout = reference, path, layout
        self.name, self.alias = _parts(reference)
        homes = {"plain": "", "hf": "models--" + self.name.replace("/", "--"), "triton": self.name.rpartition("/")[2]}
        if layout not in homes:
            raise InvalidArgument(f"'{layout}' is no layout. Use plain, hf or triton.")
        self._home = os.path.join(path, homes[layout])
        self._own = os.path.join(self._home, "_holdfast" if layout == "triton" else ".holdfast")

    def state(self) -> Document:
        """Empty if it cannot be read. The follower then says what is wrong."""
        try:
            with open(f"{self._own}/state.json", "rb") as file:
                state = json.load(file)
        except (OSError, ValueError):
            return {}
        return state if isinstance(state, dict) else {}

    def is_ours(self, state: Document) -> bool:
        return _parts(state.get("reference", "")) == [self.name, self.alias] and state.get("layout") == self.layout

    def current(self, state: Document) -> Document | None:
        """The accepted version, as in the follower's events. While a new one is on trial, that is the previous one."""
        position = state.get("position") or {}
        if not self.is_ours(state) or position.get("alias", self.alias) != self.alias:
            return None
        for version in (state.get("current"), state.get("previous")):
            if version and (not position or position.get("accepted") == f"{version['version']} {version['root']}"):
                return {**version, "path": os.path.realpath(os.path.join(self._home, version["path"]))}
        return None

    def is_read_only(self) -> bool:
        """Whether a follower has been here, and this process cannot be the next one."""
        return os.path.isdir(self._own) and not os.access(self._own, os.W_OK, effective_ids=True)

    def checker(self, trial: Trial, on_pass: Callable[[], None]) -> Checker:
        """In a new directory, it registers before any follower starts, so that it has a say in the first version."""
        with contextlib.suppress(OSError):  # The follower says what is wrong with the directory.
            if not os.path.exists(self.path) or not os.listdir(self.path):
                os.makedirs(self._own, exist_ok=True)
        return Checker(self._home, self._own, trial, on_pass)

    def follower(self) -> bytes | None:
        """What the follower has written into its lock, or None if no follower runs."""
        with contextlib.suppress(OSError), open(f"{self._own}/lock", "rb", buffering=0) as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return file.read()
            fcntl.flock(file, fcntl.LOCK_UN)  # A fork may have copied the descriptor.
        return None


def _parts(reference: str) -> list[str]:
    return [*re.split("[@:]", reference, maxsplit=1), "latest"][:2]


class _Changes(threading.Condition):
    """A condition that tasks of asyncio can wait for too."""

    def __init__(self) -> None:
        super().__init__()
        self._tasks: dict[asyncio.Event, asyncio.AbstractEventLoop] = {}

    def notify_all(self) -> None:
        super().notify_all()
        for event, loop in self._tasks.items():
            if not loop.is_closed():
                loop.call_soon_threadsafe(event.set)

    @contextlib.contextmanager
    def event(self) -> Iterator[asyncio.Event]:
        """An event of the running loop, which each notification sets."""
        event = asyncio.Event()
        with self:
            self._tasks[event] = asyncio.get_running_loop()
        try:
            yield event
        finally:
            with self:
                del self._tasks[event]


class _Keeper:
    """The thread of one Following in one process. `changed` guards all that it shares with the caller."""

    def __init__(self, directory: Directory, variables: Variables, options: Sequence[str], trial: Trial,
                 parent: _Keeper | None) -> None:
        self.process = os.getpid()
        self.changed = _Changes()
        self.current: Document | None = None
        self.progress: Document | None = None
        self.error: BaseException | None = None
        self.is_stopped = False
        self._directory, self._variables, self._options = directory, variables, options
        self._child: Child | None = None
        self._had_version, self._warning, self._pause = False, "", _LOOK_SECONDS
        self.checker = directory.checker(trial, self._notify) if trial != (None, None) else None
        if parent:
            # A new worker has what its parent loaded long ago. Its first poll must already tell it of a later version.
            if self.checker and parent.checker:
                self.checker.inherit(parent.checker)
            self._show_accepted(directory.follower(), directory.state())
        for work in (self._keep, self._check) if self.checker else (self._keep,):
            threading.Thread(target=self._run, args=[work], name="holdfast-follow", daemon=True).start()

    def stop(self) -> None:
        if self.process != os.getpid():
            return
        with self.changed:
            self.is_stopped, child = True, self._child
            self.changed.notify_all()
        if child:
            child.stop()
        if self.checker:
            self.checker.close()

    def _run(self, work: Callable[[], None]) -> None:
        try:
            work()
        except BaseException as error:  # The caller gets it.
            with self.changed:
                self.error = error
                self.changed.notify_all()

    def _keep(self) -> None:
        while not self._rests(0):
            try:
                self._watch()
                self._follow()
            except Error as error:
                if error.details.get("reason") != "followed":
                    self._complain(error)
            self._rests(self._pause)
            self._pause = min(2 * self._pause, _PAUSE_SECONDS_MAX)

    def _check(self) -> None:
        while self.checker and not self.is_stopped:
            self.checker.look(self.current)
            self._rests(_LOOK_SECONDS)

    def _notify(self) -> None:
        with self.changed:
            self.changed.notify_all()

    def _watch(self) -> None:
        """Returns when no other process follows the directory, and this one can."""
        agreed = time.monotonic()
        while (follower := self._directory.follower()) is not None or self._directory.is_read_only():
            state = self._directory.state()
            if not state or self._directory.is_ours(state):
                agreed = time.monotonic()
                self._show_accepted(follower, state)
            elif time.monotonic() - agreed > _HANDOVER_SECONDS:
                raise Conflict(f"Another process follows {state.get('reference')} in '{self._directory.path}'. "
                               "Choose another directory.")
            if self._rests(_LOOK_SECONDS):
                return

    def _show_accepted(self, follower: bytes | None, state: Document) -> None:
        # While the follower starts, the version may be damaged or old. On a full disk, its lock is then empty.
        if (follower and not follower.endswith(b"starting\n")) or (follower is None and self._directory.is_read_only()):
            self._show(self._directory.current(state))

    def _follow(self) -> None:
        """Runs the follower until it ends."""
        directory = self._directory
        with self.changed:
            if self.is_stopped:
                return
            child = self._child = Child(
                ["model", "follow", "--until-end-of-input", *option("layout", directory.layout),
                 *self._options, "--", directory.reference, directory.path],
                self._variables, ends_itself=True)
        try:
            for event in iter(child.receive, None):
                if event["event"] in ("ready", "switched"):
                    self._show(event)
                elif event["event"] == "progress":
                    with self.changed:
                        self.progress = event
                        self.changed.notify_all()
                elif event["event"] in ("failed", "waiting"):
                    accepted = directory.current(directory.state())
                    if self.current:  # It may be the version that has failed.
                        self._show(accepted)
                    # With a version on disk, the follower becomes ready after the failure.
                    self._complain(error_from(event), goes_on=bool(accepted))
                elif event["event"] == "notice":
                    log.warning("%s", plain(event["message"]))
            if not self.is_stopped:
                raise child.failure()
        finally:
            child.stop()

    def _show(self, version: Document | None) -> None:
        current = version and {field: version[field] for field in ("name", "version", "root", "path")}
        if current != self.current:
            with self.changed:
                self.current, self.progress = current, None
                self.changed.notify_all()
        if current:
            self._had_version, self._warning, self._pause = True, "", _LOOK_SECONDS

    def _complain(self, error: Error, *, goes_on: bool = False) -> None:
        """Once there is a version, the caller serves it, and no failure may end its loop."""
        # The program also calls a directory that cannot be used unavailable, but waiting does not help there.
        may_pass = isinstance(error, Unavailable) and not {"file", "denied"} & error.details.keys()
        if not (self._had_version or goes_on) and (not may_pass or self._pause >= _PAUSE_SECONDS_MAX / 2):
            raise error
        if str(error) != self._warning:
            self._warning = str(error)
            log.warning("Following %s goes on after a failure. %s", self._directory.reference, error)

    def _rests(self, seconds: float) -> bool:
        """Waits so long, and says whether the thread must end."""
        with self.changed:
            return self.changed.wait_for(lambda: self.is_stopped, seconds)


class Following(Iterator[Value], AsyncIterator[Value]):
    """Yields the version in force, and then each new one. A caller that is slow skips to the newest.

    Each is a Model, or what `load` has made of it.

    It follows until it is closed or dropped. Any thread may close it, which ends the loop of the thread that waits.
    With `async for`, a cancelled wait loses no version.
    """

    def __init__(self, directory: Directory, variables: Variables, progress: bool | None, options: Sequence[str],
                 trial: Trial) -> None:
        """Use Store.follow() to get one."""
        self._directory, self._variables, self._progress = directory, variables, progress
        self._yielded: Document | None = None
        self._held: Model | None = None
        self._options, self._trial, self._is_closed = options, trial, False
        self._begin()

    def __next__(self) -> Value:
        model = self.poll(None)
        if model is None:
            raise StopIteration
        return model

    async def __anext__(self) -> Value:
        if keeper := self._own_keeper():
            with self._bar() as bar, keeper.changed.event() as changed:
                while not keeper.is_stopped:
                    changed.clear()
                    if (model := self._take(keeper, bar)) is not None:
                        return model
                    await changed.wait()
        raise StopAsyncIteration

    def poll(self, timeout: float | None = 0) -> Value | None:
        """The next version. None if there is none within `timeout` seconds, or if this is closed."""
        if not (keeper := self._own_keeper()):
            return None
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        with self._bar() as bar, keeper.changed:
            while not keeper.is_stopped:
                if (model := self._take(keeper, bar)) is not None:
                    return model
                if (left := deadline - time.monotonic()) <= 0:
                    break
                keeper.changed.wait(min(left, 1))
        return None

    def close(self) -> None:
        """Stops following. Models that were yielded stay valid."""
        self._is_closed, self._held = True, None
        self._stop()

    def __enter__(self) -> Following[Value]:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _begin(self, parent: _Keeper | None = None) -> None:
        self._keeper = _Keeper(self._directory, self._variables, self._options, self._trial, parent)
        self._stop: Callable[[], object] = weakref.finalize(self, self._keeper.stop)

    def _own_keeper(self) -> _Keeper | None:
        """The thread of this process, which begins anew after a fork. None if this is closed."""
        if self._is_closed:
            return None
        if self._keeper.process != os.getpid():
            self._begin(self._keeper)
        return self._keeper

    def _bar(self) -> Bar:
        return Bar(f"follow {self._directory.reference}", self._progress)

    def _take(self, keeper: _Keeper, bar: Bar) -> Value | None:
        """The version in force, unless it was the last one yielded."""
        with keeper.changed:
            if keeper.error:
                self._is_closed = True
                raise keeper.error
            current = keeper.current
            is_due = current and current != self._yielded and (not keeper.checker or keeper.checker.has_passed(current))
            if current and is_due and (loaded := self._result(keeper, current)):
                # What was loaded may still read its files.
                self._yielded, self._held = current, loaded.model if self._trial.load else None
                return cast(Value, loaded.value)
            if keeper.progress:
                bar.update(keeper.progress)
        return None

    def _result(self, keeper: _Keeper, current: Document) -> Loaded | None:
        if keeper.checker and self._trial.load:
            return keeper.checker.loaded(current)
        try:
            model = Model(**current, hold=Hold(current["path"]))
        except FileNotFoundError:  # A newer version has taken its place, and is announced next.
            return None
        return Loaded(model, model)
