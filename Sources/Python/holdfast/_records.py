"""The values that a store returns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

_INCOMPLETE = "holdfast.incomplete"


@dataclass(frozen=True)
class Version:
    """A version of a model. `root` is the hash of its content, and `bytes` the size of its files."""

    name: str
    version: str
    root: str
    bytes: int
    labels: Mapping[str, str] = field(hash=False)
    aliases: tuple[str, ...]
    message: str
    revision: int

    @property
    def reference(self) -> str:
        """NAME@VERSION."""
        return f"{self.name}@{self.version}"

    @property
    def incomplete(self) -> str | None:
        """Why the version may not load, if its push has found a reason."""
        return self.labels.get(_INCOMPLETE)


def version_from(row: Mapping[str, Any]) -> Version:
    labels = {**row["labels"], _INCOMPLETE: row["incomplete"]} if "incomplete" in row else row["labels"]
    return Version(row["name"], row["version"], row["root"], row["bytes"], labels, tuple(row["aliases"]),
                   row["message"], row["revision"])


@dataclass(frozen=True)
class Part:
    """What one writer has stored for a later commit. `new_bytes` are those that the store did not have."""

    name: str
    folder: str
    part: int
    attempt: str | None
    bytes: int
    new_bytes: int


@dataclass(frozen=True)
class AliasMove:
    """An alias names `version` now. Before, it named `previous`, which is None for a new alias."""

    name: str
    alias: str
    version: str
    previous: str | None


@dataclass(frozen=True)
class Rollout:
    """A move of an alias from `previous` to `version`, which has reached `admitted` followers.

    `state` is preparing, running or undoing, and in the end done, undone or superseded. `reason` explains the last two.
    """

    name: str
    alias: str
    version: str
    previous: str
    state: str
    admitted: int
    reason: str | None


@dataclass(frozen=True)
class Follower:
    """What a follower has last reported. `since` is in seconds as time.time() counts them."""

    name: str
    directory: str
    model: str
    alias: str
    version: str | None
    since: float | None
    error: str | None
    is_silent: bool
    is_behind: bool


@dataclass(frozen=True)
class Serving:
    """The known followers. Each of the `gaps` says why some may be missing."""

    followers: tuple[Follower, ...]
    gaps: tuple[str, ...]


@dataclass(frozen=True)
class TensorInfo:
    """A tensor of a version. `dtype` is the name in its file, such as F32 or BF16."""

    name: str
    dtype: str
    shape: tuple[int, ...]
    bytes: int
    file: str


@dataclass(frozen=True)
class Entry:
    """A key, its value, and the revision that wrote it. Bytes of a key that are not UTF-8 are escaped as in paths."""

    key: str
    value: bytes
    revision: int


@dataclass(frozen=True)
class Change(Entry):
    """A write that a watch has seen. After a deletion, the value is empty."""

    kind: Literal["put", "delete"]
