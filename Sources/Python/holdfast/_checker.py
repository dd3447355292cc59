"""Runs a caller's check for the versions of a followed directory, and tells the follower what it has found.

The checker locks a file of its own in the directory. The follower asks all such readers before it accepts a version,
and again every few seconds. Docs/Reference/DataFormat.md has the files.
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

from ._child import Document
from ._errors import PermissionDenied, log
from ._model import Hold, Model

Check = Callable[[Model], object]
_checkers: weakref.WeakSet[Checker] = weakref.WeakSet()


def _identity(version: Document) -> tuple[str, str]:
    return version["version"], version["root"]


class Checker:
    """Each check has a thread of its own, so one that hangs does not hold up the rollback from its version."""

    def __init__(self, home: str, own: str, check: Check, on_pass: Callable[[], None]) -> None:
        self._home, self._own, self._check, self._on_pass = home, own, check, on_pass
        self._path = f"{own}/checkers/{uuid.uuid4().hex}"
        self._lock = threading.Lock()
        self._descriptor, self._is_closed = -1, False
        self._question: Document = {}
        self._answer: Document = {}
        self._running: set[tuple[str, str]] = set()
        # Whether a version has passed once. Only the version in force and the one in question are kept.
        self._passed: dict[tuple[str, str], bool] = {}
        _checkers.add(self)
        self._is_registered()

    def has_passed(self, version: Document) -> bool:
        return self._passed.get(_identity(version), False)

    def inherit(self, parent: Checker) -> None:
        """After a fork: what has passed in the parent needs no first check here. Its lock may be held for good."""
        self._passed = {identity: True for identity, passed in parent._passed.items() if passed}

    def look(self, current: Document | None) -> None:
        """Begins the checks that are due: for a new question, and for a version accepted without this reader."""
        with self._lock:
            if self._is_closed or not self._is_registered():
                return
            with contextlib.suppress(OSError, ValueError), open(f"{self._own}/question", "rb") as file:
                question = json.load(file)
                if question["id"] != self._question.get("id") and _identity(question) not in self._running:
                    self._question = question
                    self._begin({**question, "path": os.path.realpath(os.path.join(self._home, question["path"]))})
            if current and _identity(current) not in {*self._passed, *self._running}:
                self._begin(current)
            kept = [_identity(each) for each in (current, self._question) if each]
            self._passed = {identity: passed for identity, passed in self._passed.items() if identity in kept}

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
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

    def _say(self, answer: Document) -> None:
        if self._descriptor >= 0:
            text = json.dumps(answer, ensure_ascii=False).encode(errors="replace")
            os.pwrite(self._descriptor, text, 0)
            os.ftruncate(self._descriptor, len(text))

    def _begin(self, version: Document) -> None:
        self._running.add(_identity(version))
        # The follower reads this if the check kills the process.
        self._say(self._answer | {"checking": version["root"]})
        threading.Thread(target=self._run, args=[version], name="holdfast-check", daemon=True).start()

    def _run(self, version: Document) -> None:
        error, identity = None, _identity(version)
        try:
            model = Model(version["path"], version["name"], *identity, hold=Hold(version["path"]))
            result = self._check(model)
            # Python takes an exit status, a future or (False, "why") for true. Booleans of NumPy and PyTorch count.
            if result is not None and not str(getattr(result, "dtype", type(result).__name__)).endswith("bool"):
                error = f"It returned a {type(result).__name__} object, which is no verdict. Return True or False."
            elif result is not None and not result:
                error = f"It returned {result!r}."
        except BaseException as failure:  # Whatever the caller's code raises refuses the version.
            error = f"{type(failure).__name__}: {failure}"[:1000].rstrip(".") + "."
        with self._lock:
            self._running.discard(identity)
            if error and identity not in self._passed:
                log.warning("The check refuses %s@%s. %s", version["name"], version["version"], error)
            self._passed[identity] = self._passed.get(identity, False) or not error
            if version.get("id", "") == self._question.get("id"):
                self._answer = {"id": version["id"], "error": error, "isFirst": not self._passed[identity]}
            self._say(self._answer | {"checking": next((root for _, root in self._running), None)})
        self._on_pass()


def _disown() -> None:
    """A forked child must not keep its parent's file locked: the follower would wait for a reader that is dead."""
    for checker in list(_checkers):
        checker._release()
        _checkers.discard(checker)


os.register_at_fork(after_in_child=_disown)
