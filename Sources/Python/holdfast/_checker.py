"""Loads and checks the versions of a followed directory for a caller, and tells the follower what it has found.

The checker locks a file of its own in the directory. The follower asks all such readers before it switches to a
version, and again every few seconds. Docs/Reference/DataFormat.md has the files.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import threading
import uuid
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

from ._child import Document
from ._deaths import surviving
from ._errors import InvalidArgument, PermissionDenied, log
from ._model import Hold, Model

_checkers: weakref.WeakSet[Checker] = weakref.WeakSet()


class Trial(NamedTuple):
    """The caller's functions. `check` gets what `load` has returned, or the Model if there is no `load`."""

    load: Callable[[Model], object] | None
    check: Callable[[Any], object] | None


class Loaded(NamedTuple):
    """What the caller gets for a version. `model` keeps the version's files on disk."""

    model: Model
    value: Any


def _identity(version: Document) -> tuple[str, str]:
    return version["version"], version["root"]


class Checker:
    """Each check has a thread of its own, so one that hangs does not hold up the rollback from its version."""

    def __init__(self, home: str, own: str, trial: Trial, on_pass: Callable[[], None]) -> None:
        self._home, self._own, self._trial, self._on_pass = home, own, trial, on_pass
        self._path = f"{own}/checkers/{uuid.uuid4().hex}"
        self._lock = threading.Lock()
        self._descriptor, self._is_closed = -1, False
        self._question: Document = {}
        self._answer: Document = {}
        self._running: list[tuple[str, str]] = []
        # Whether a version has passed once. Only the version in force and the one in question are kept.
        self._passed: dict[tuple[str, str], bool] = {}
        self._loaded: dict[tuple[str, str], Loaded] = {}
        # The follower asks again about a version that was refused. The reason is kept, to spare a second load.
        self._refusals: dict[tuple[str, str], str] = {}
        self._in_force: tuple[str, str] | None = None
        _checkers.add(self)
        self._is_registered()

    def has_passed(self, version: Document) -> bool:
        return self._passed.get(_identity(version), False)

    def loaded(self, version: Document) -> Loaded | None:
        """What `load` has made of a version; None if there is no `load`."""
        return self._loaded.get(_identity(version))

    def inherit(self, parent: Checker) -> None:
        """After a fork: what has passed in the parent needs no first check here. Its lock may be held for good."""
        self._passed = {identity: True for identity, passed in parent._passed.items() if passed}
        self._loaded, self._refusals = dict(parent._loaded), dict(parent._refusals)

    def look(self, current: Document | None) -> None:
        """Begins the checks that are due: for a new question, and for a version accepted without this reader."""
        with self._lock:
            if self._is_closed or not self._is_registered():
                return
            if current:
                self._in_force = _identity(current)
                self._refusals.pop(self._in_force, None)
            with contextlib.suppress(OSError, ValueError), open(f"{self._own}/question", "rb") as file:
                question = json.load(file)
                if question["id"] != self._question.get("id") and _identity(question) not in self._running:
                    self._question = question
                    self._begin({**question, "path": os.path.realpath(os.path.join(self._home, question["path"]))})
            if current and _identity(current) not in {*self._passed, *self._running}:
                self._begin(current)
            kept = [self._in_force, _identity(self._question) if self._question else None]
            self._passed = {identity: passed for identity, passed in self._passed.items() if identity in kept}
            self._loaded = {identity: loaded for identity, loaded in self._loaded.items() if identity in self._passed}

    def close(self) -> None:
        with self._lock:
            self._is_closed, self._loaded = True, {}
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self._path)
            self._release()

    def _release(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
        self._descriptor = -1

    def _is_registered(self) -> bool:
        """Registers again if somebody has removed the directory. It makes nothing where no follower has been."""
        if self._descriptor >= 0 and os.path.exists(self._path):
            return True
        self._release()
        if not os.path.isdir(self._own):
            return False
        # The follower has put this question before it knew this reader, perhaps about a version that is refused.
        with contextlib.suppress(OSError, ValueError), open(f"{self._own}/question", "rb") as file:
            self._question = json.load(file)
        folder, name = os.path.split(self._path)
        try:
            with contextlib.suppress(FileExistsError):
                os.mkdir(folder)
            self._descriptor = os.open(f"{folder}/.{name}", os.O_WRONLY | os.O_CREAT, 0o644)
            os.fchmod(self._descriptor, 0o644)
            fcntl.flock(self._descriptor, fcntl.LOCK_EX)
            os.rename(f"{folder}/.{name}", self._path)
        except FileNotFoundError:
            return False
        except OSError as error:
            raise PermissionDenied(f"A check must write into '{folder}', and cannot: {error.strerror}. Allow that, or "
                                   "give --check to the follower of this directory.") from None
        return True

    def _say(self) -> None:
        if self._descriptor >= 0:
            # The follower reads `checking` if the check kills the process.
            work = {"checking": self._running[-1][1] if self._running else None,
                    "loading": [root for version, root in self._running if (version, root) not in self._passed]}
            text = json.dumps(self._answer | work, ensure_ascii=False).encode(errors="replace")
            os.pwrite(self._descriptor, text, 0)
            os.ftruncate(self._descriptor, len(text))

    def _begin(self, version: Document) -> None:
        self._running.append(_identity(version))
        self._say()
        threading.Thread(target=self._run, args=[version], name="holdfast-check", daemon=True).start()

    def _run(self, version: Document) -> None:
        identity = _identity(version)
        loaded, error = self._loaded.get(identity), self._refusals.get(identity)
        try:
            if not error:
                # A worker cannot do without the version in force, so it tries that one at every start.
                is_new = identity != self._in_force and identity not in self._passed
                with surviving(f"{self._own}/checkers", version["root"]) if is_new else contextlib.nullcontext():
                    loaded = loaded or self._load(version)
                    error = _objection(self._trial.check(loaded.value)) if self._trial.check else None
        except BaseException as failure:  # Whatever the caller's code raises refuses the version.
            error = f"{type(failure).__name__}: {failure}"[:1000].rstrip(".") + "."
        with self._lock:
            self._running.remove(identity)
            if error and identity not in self._passed and identity not in self._refusals:
                log.warning("The check refuses %s@%s. %s", version["name"], version["version"], error)
            has_passed = self._passed.get(identity, False) or not error
            if self._trial.load and error and not has_passed and identity != self._in_force:
                self._refusals[identity] = error
            elif self._trial.load and loaded and not self._is_closed:
                self._loaded[identity] = loaded
            self._passed[identity] = has_passed
            if version.get("id", "") == self._question.get("id"):
                self._answer = {"id": version["id"], "error": error, "isFirst": not has_passed}
            self._say()
        self._on_pass()

    def _load(self, version: Document) -> Loaded:
        model = Model(version["path"], version["name"], *_identity(version), hold=Hold(version["path"]))
        value = self._trial.load(model) if self._trial.load else model
        if value is None:
            raise InvalidArgument("load has returned None. Return what it has loaded, so that the loop gets it.")
        return Loaded(model, value)


def _objection(result: object) -> str | None:
    """Why this result of a check refuses a version, if it does."""
    if result is None:
        return None
    # Python takes an exit status, a future or (False, "why") for true. Booleans of NumPy and PyTorch count.
    if not str(getattr(result, "dtype", type(result).__name__)).endswith("bool"):
        return (f"It returned a {type(result).__name__} object, which is no verdict. Return True or False, and load a "
                "model with load=.")
    return None if result else f"It returned {result!r}."


def _disown() -> None:
    """A forked child must not keep its parent's file locked: the follower would wait for a reader that is dead."""
    for checker in list(_checkers):
        checker._release()
        _checkers.discard(checker)


os.register_at_fork(after_in_child=_disown)
