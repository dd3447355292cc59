"""Remembers that loading a version has killed workers, so that their restarts do not load it for ever."""

from __future__ import annotations

import contextlib
import fcntl
import glob
import os
import uuid
from collections.abc import Iterator

from ._errors import InvalidArgument

# One death may be a restart that came at a bad moment.
_DEATHS_MAX = 2


def _is_abandoned(path: str) -> bool:
    try:
        with open(path, "rb") as mark:
            fcntl.flock(mark, fcntl.LOCK_SH | fcntl.LOCK_NB)
            return True
    except (BlockingIOError, FileNotFoundError):
        return False


@contextlib.contextmanager
def surviving(folder: str, root: str) -> Iterator[None]:
    """Holds a locked mark in `folder` while the body runs. Raises if the body has killed workers twice in a row.

    The mark's name counts the deaths before it, so workers that die together count once.
    """
    stem = f"{folder}/.load-{root}-"
    left = [path for path in glob.glob(glob.escape(stem) + "*") if _is_abandoned(path)]
    deaths = max((int(path.removeprefix(stem).partition("-")[0]) + 1 for path in left), default=0)
    if deaths >= _DEATHS_MAX:
        raise InvalidArgument(f"Its load or first check has killed workers {deaths} times in a row. To try it again, "
                              f"remove {stem}* and restart a worker.")
    name = uuid.uuid4().hex
    with open(f"{folder}/.{name}", "xb") as mark:
        # Others see the mark only once it is locked.
        fcntl.flock(mark, fcntl.LOCK_EX)
        os.rename(mark.name, own := f"{stem}{deaths}-{name}")
        try:
            yield
        finally:
            for path in [*left, own]:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
