"""Watches keys."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import os
import re
import time
from collections.abc import AsyncIterator, Iterator

from ._child import Child, Variables, option
from ._errors import Unavailable, log
from ._records import Change

# Before a child that has failed starts again.
_PAUSE_SECONDS = 0.5


class Watch(Iterator[Change], AsyncIterator[Change]):
    """Yields the changes of keys, in order, and each once. It waits while the cluster is down.

    One thread or task at a time may read it. Any thread may close it, which ends the loop that waits. With
    `async for`, a cancelled wait loses no change.
    """

    def __init__(self, prefix: str, revision: int, variables: Variables) -> None:
        """Use Store.watch() to get one."""
        self._prefix, self._variables = prefix, variables
        # A transaction has several changes. So a new child begins at the last revision, and its first ones are skipped.
        self._revision, self._seen, self._to_skip = revision, 0, 0
        self._child: Child | None = None
        self._process, self._is_closed = os.getpid(), False
        self._warning = ""

    def __next__(self) -> Change:
        while not self._is_closed:
            if change := self._read(self._own_child()):
                return change
            if not self._child and not self._is_closed:
                time.sleep(_PAUSE_SECONDS)
        raise StopIteration

    async def __anext__(self) -> Change:
        await asyncio.sleep(0)  # Other tasks get their turn, however many changes wait.
        while not self._is_closed:
            child = self._own_child()
            if not self._is_closed:
                with self._dropping(child):
                    await child.await_line()
            if change := self._read(child):
                return change
            if not self._child and not self._is_closed:
                await asyncio.sleep(_PAUSE_SECONDS)
        raise StopAsyncIteration

    def close(self) -> None:
        """Ends the watch."""
        self._is_closed = True
        if child := self._child:
            child.stop()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _own_child(self) -> Child:
        return self._child if self._child and self._process == os.getpid() else self._start()

    @contextlib.contextmanager
    def _dropping(self, child: Child) -> Iterator[None]:
        """Ends the child after an exception such as Ctrl-C, which may have cut a line."""
        try:
            yield
        except asyncio.CancelledError:
            raise
        except BaseException:
            self._child = None
            child.stop()
            raise

    def _read(self, child: Child) -> Change | None:
        """Reads one line. None means that it has no news, or that the child has ended."""
        with self._dropping(child):
            row = None if self._is_closed else child.receive()
        if row is None:
            self._child = None
            child.stop()
            if self._is_closed:
                return None
            if not isinstance(error := child.failure(), Unavailable):
                raise error
            if str(error) != self._warning:
                self._warning = str(error)
                log.warning("The watch goes on after a failure. %s", error)
        elif row["revision"] == self._revision and self._to_skip:
            self._to_skip -= 1
        else:
            self._seen = self._seen + 1 if row["revision"] == self._revision else 1
            self._revision, self._to_skip, self._warning = row["revision"], 0, ""
            key = _decoded(row["key"], row.get("keyEncoding"))
            if key.startswith(self._prefix.encode(errors="surrogateescape")):
                return Change(key.decode(errors="surrogateescape"), _decoded(row["value"], row["encoding"]),
                              row["revision"], row["type"])
        return None

    def _start(self) -> Child:
        # An argument cannot have every byte, so the child may watch more keys than were asked for.
        prefix = re.split("[\0\udc80-\udcff]", self._prefix)[0]
        self._process, self._to_skip = os.getpid(), self._seen
        words = ["key", "watch", *option("prefix", prefix), *option("from", self._revision)]
        self._child = Child(words, self._variables)
        return self._child


def _decoded(text: str, encoding: str | None) -> bytes:
    return base64.b64decode(text) if encoding == "base64" else text.encode()
