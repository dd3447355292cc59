"""The fsspec file system holdfast://. Only fsspec imports this file, so the package works without fsspec."""

from __future__ import annotations

import contextlib
import errno
import functools
import io
import os
import pickle
import re
from collections.abc import Container, Iterable, Sequence
from typing import Any

from fsspec import AbstractFileSystem, config

from . import _ranks
from ._child import Document, Path, option
from ._claims import Claim
from ._errors import Conflict, Error, InvalidArgument, NotFound, log_warnings
from ._files import MemoryWriter, PartWriter, Reader
from ._opening import variables_for
from ._records import Version, version_from
from ._store import Store
from ._stream import Stream

# The files of torch.distributed.checkpoint, "dcp" for short.
_METADATA, _DRAFT, _SHARD = ".metadata", ".metadata.tmp", re.compile(r"__\d+_\d+\.distcp")
_BLOCK_BYTES = 256 << 10


class FileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Reads any version, and saves the checkpoints of torch.distributed.checkpoint.

        holdfast://NAME@VERSION/PATH        or NAME@ALIAS/PATH
        holdfast://NAME@/FOLDER/PATH        the newest version with the label folder=FOLDER

    An alias or a folder keeps the version that this object has found first, until invalidate_cache() or the object's
    own write to that model. So does a pickled copy. An outage raises holdfast.Unavailable, also from exists(), isdir()
    and isfile(). That is no OSError, which fsspec would swallow.
    """

    protocol = "holdfast"
    # Each load of dcp gets its own object, and so its own fixed version. The objects share their Store.
    cachable = False

    def __init__(self, endpoints: str | Sequence[str] | None = None, *, token: str | None = None,
                 token_file: Path | None = None, login: str | None = None, timeout: float | None = None,
                 stale: bool = False, now: bool = False) -> None:
        """As connect(). With `stale`, it reads what one node has. With `now`, rm() frees the bytes at once."""
        super().__init__()
        if not (isinstance(stale, bool) and isinstance(now, bool)):  # fsspec passes a variable's "false" on as text.
            raise InvalidArgument("The options stale and now must be True or False.")
        self._store = _shared_store(*variables_for(endpoints, token, token_file, login, timeout).items())
        self._consistency, self._frees_now = "stale" if stale else None, now
        # The version of each NAME@ALIAS and NAME@/FOLDER that was looked into.
        self._fixed: dict[str, Version] = {}
        self._drafts: dict[str, bytes] = {}
        self._claims: dict[str, Claim] = {}
        # For each folder: the uploads of the parts that lay there when a save began.
        self._leftovers: dict[str, set[str]] = {}
        self._listed: tuple[str, dict[str, int]] = ("", {})
        _ranks.compare_in_loads(FileSystem)

    def __reduce__(self) -> tuple[Any, ...]:
        make, (kind, arguments, options) = super().__reduce__()
        # fsspec has added its configuration, such as FSSPEC_HOLDFAST_TOKEN, to the arguments.
        if "token" in options and options["token"] == config.conf.get("holdfast", {}).get("token"):
            options = {name: value for name, value in options.items() if name != "token"}
        return make, (kind, arguments, options), {"_fixed": dict(self._fixed)}

    # Looking

    def ls(self, path: str, detail: bool = True, **kwargs: Any) -> list[Any]:
        path = self._strip_protocol(path)
        own, below = self._look(path)
        entries = [own] if own["type"] == "file" else sorted(below, key=lambda entry: entry["name"])
        return entries if detail else [entry["name"] for entry in entries]

    def info(self, path: str, **kwargs: Any) -> Document:
        return self._look(self._strip_protocol(path))[0]

    def exists(self, path: str, **kwargs: Any) -> bool:
        return self._type(path) is not None

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    def glob(self, path: str, maxdepth: int | None = None, **kwargs: Any) -> Any:
        """Refuses brackets that also fit a name as they stand. Otherwise get() and cat() of 'a[1]' would give 'a1'."""
        if "[" in path and (names := super().glob(escaped := _with_plain_brackets(path), maxdepth)):
            raise InvalidArgument(f"The brackets in '{path}' make a pattern, but they also fit the name '{names[0]}'. "
                                  f"For that name, write '{escaped}'.")
        return super().glob(path, maxdepth, **kwargs)

    def invalidate_cache(self, path: str | None = None) -> None:
        """Looks the aliases and folders up again: those of the models in or above `path`, or of all."""
        name = self._strip_protocol(path or "").partition("@")[0]
        for top in list(self._fixed):
            if not name or _is_within(top.partition("@")[0], name):
                self._fixed.pop(top, None)

    # Reading and writing

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        with self.open(path, "rb", **kwargs) as file:
            wanted = range(file.size)[start:end]
            file.seek(wanted.start)
            return bytes(file.read(len(wanted)))

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """A folder needs no making. But dcp calls this before any rank writes, so it shows what other saves left."""
        name, folder, _ = _in_folder(f"{self._strip_protocol(path)}/")
        if folder:
            self._leftovers[f"{name}@/{folder}"] = {part["upload"] for part in self._parts(name, folder)}

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        raise _unwritable(path2, "Copy a whole version with: holdfast model copy")

    def pipe_file(self, path: str, *others: Any, **kwargs: Any) -> None:
        raise _unwritable(path)

    def put_file(self, lpath: str, rpath: str, *others: Any, **kwargs: Any) -> None:
        raise _unwritable(rpath)

    def _open(self, path: str, mode: str = "rb", block_size: int | str | None = None, autocommit: bool = True,
              **hints: Any) -> io.IOBase:
        if mode == "rb":
            return self._reader(path, block_size if isinstance(block_size, int) and block_size > 0 else _BLOCK_BYTES)
        _, folder, file = _in_folder(path)
        if mode == "wb" and autocommit and folder:
            if file == _DRAFT:
                self._drafts.pop(path, None)
                return MemoryWriter(functools.partial(self._drafts.__setitem__, path))
            if _SHARD.fullmatch(file):
                return self._writer(path)
        if file.endswith(_DRAFT) and file != _DRAFT:
            raise _unwritable(path, "Save without use_collectives=False.")
        if "//" in path:
            raise InvalidArgument(f"'{path}' cannot be written, because it has two slashes in a row.")
        raise _unwritable(path)

    def mv(self, path1: str, path2: str, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """Commits a checkpoint, which dcp ends by renaming its metadata."""
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if source not in self._drafts or target + ".tmp" != source:
            raise InvalidArgument(f"'{source}' cannot be moved, because a version never changes.")
        name, folder, _ = _in_folder(target)
        draft = self._drafts[source]
        # This process has just written these bytes. Stored bytes are never unpickled.
        lengths = {_METADATA: len(draft), **_shard_lengths(pickle.loads(draft))}
        with self._writer(target) as file:
            file.write(draft)
        options = ["--files", *option("folder", folder)]
        with contextlib.ExitStack() as steps:
            for own in filter(None, (self._claims.get(f"{name}@/{folder}/{each}") for each in sorted(lengths))):
                steps.enter_context(own.step())
            self._refuse_strangers(name, folder, lengths)
            log_warnings(self._store._run("model commit", options, name, is_write=True, line={"files": lengths}))
        del self._drafts[source]
        for each in lengths:
            self._claims.pop(f"{name}@/{folder}/{each}", None)
        self.invalidate_cache(name)
        self._leftovers.pop(f"{name}@/{folder}", None)

    def rm(self, path: str | Sequence[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Deletes a version, or all versions in and below a folder. Only a save can replace a `.metadata`."""
        if maxdepth is not None:
            raise InvalidArgument("A version is deleted as a whole, so rm() takes no maxdepth.")
        found: list[str] = []
        for pattern in [path] if isinstance(path, (str, os.PathLike)) else path:
            pattern = self._strip_protocol(pattern)
            # Brackets make no pattern here, or a second removal of the folder 'a[1]' would take 'a1'.
            is_pattern = ("*" in pattern or "?" in pattern) and not self.exists(pattern)
            paths = self.glob(_with_plain_brackets(pattern)) if is_pattern else [pattern]
            if not paths:
                raise _missing(pattern)
            found += paths
        self._remove(found, recursive)

    def rm_file(self, path: str) -> None:
        self._remove([self._strip_protocol(path)], False)

    rmdir = rm_file

    # Within

    def _parts(self, name: str, folder: str) -> list[Document]:
        """The files that wait in a folder for a commit."""
        parts = self._store._ask({"op": "parts", "name": name})["parts"]
        return [part for part in parts if part["folder"] == folder and "file" in part]

    def _refuse_strangers(self, name: str, folder: str, files: Container[str]) -> None:
        """Raises if another save's file waits in place of one that a rank has written to another URL or site."""
        top = f"{name}@/{folder}"
        parts = [part for part in self._parts(name, folder) if part["file"] in files]
        for part in parts:
            # The IDs of other ranks' shards are not known here. One is old if it waited before this save began.
            is_old = part["upload"] in self._leftovers.get(top, ())
            own = self._claims.get(path := f"{top}/{part['file']}")
            if own.upload != part["upload"] if own else is_old:
                raise Conflict(f"'{path}' is from another save, so this one was not committed. All ranks must give the "
                               "same URL, and reach the same cluster.")

    def _remove(self, paths: list[str], is_recursive: bool) -> None:
        """Checks all paths before it deletes any version."""
        versions = {each.reference: each for path in paths for each in self._versions_to_remove(path, is_recursive)}
        if named := next((each for each in versions.values() if each.aliases), None):
            raise Conflict(f"Nothing was removed, because the alias '{named.aliases[0]}' names {named.reference}. "
                           "Move or delete that alias first.")
        for name in {each.name for each in versions.values()}:
            self.invalidate_cache(name)
        # The oldest goes first, so that a failure does not bring an older checkpoint back.
        for version in sorted(versions.values(), key=lambda each: each.revision):
            self._store._run("model delete", ["--now"] * self._frees_now, version.reference, is_write=True)

    def _versions_to_remove(self, path: str, is_recursive: bool) -> list[Version]:
        # dcp removes the old metadata before its commit. The old checkpoint must outlast a crash in between.
        if self._drafts.pop(path, None) is not None:
            return []
        if f"{path}.tmp" in self._drafts:
            return []
        if path.rstrip("/").endswith("@"):
            raise InvalidArgument(f"'{path}' names no version and no folder, so nothing was removed. To remove all "
                                  f"folders, name '{path.rstrip('/')}/*'.")
        if self._consistency:
            raise InvalidArgument(f"'{path}' cannot be removed with stale=True, which may miss its newest versions.")
        if self.info(path)["type"] == "directory" and not is_recursive:
            raise IsADirectoryError(errno.EISDIR, "Remove it with recursive=True", path)
        versions = [each for top, each, _ in self._tops(path) if _is_within(top, path)] if "@" in path else []
        if not versions:
            raise InvalidArgument(f"'{path}' cannot be removed. Name a whole version or a whole folder.")
        return versions

    def _reader(self, path: str, block_size: int) -> Reader:
        found = _owner(path, self._shown(path))
        if not found or (size := self._files(found[1]).get(found[2])) is None:
            raise IsADirectoryError(errno.EISDIR, "It is a directory", path) if self.isdir(path) else _missing(path)
        _, version, file = found
        request = {"op": "read", "path": file, **self._source(version)}
        return Reader(lambda part, room: self._store._ask({**request, **part}, into=room), path, size, block_size)

    def _writer(self, path: str) -> PartWriter:
        name, folder, file = _in_folder(path)
        claim = self._claims[path] = Claim((os.getpid(), id(self._store), path), path)
        return PartWriter(path, Stream(name, option("folder", folder), {file: None}, self._store._variables), claim)

    def _type(self, path: str) -> str | None:
        with contextlib.suppress(FileNotFoundError):
            return str(self.info(path)["type"])
        return None

    def _look(self, path: str) -> tuple[Document, Iterable[Document]]:
        """The entry of a path, and those directly below it."""
        tops = self._shown(path)
        paths: dict[str, int | None] = dict.fromkeys(tops)
        if found := _owner(path, tops):
            top, version, file = found
            if (size := (files := self._files(version)).get(file)) is not None:
                return {"name": path, "size": size, "type": "file", "root": version.root}, ()
            paths.update((f"{top}/{each}", size) for each, size in files.items())
        if path and not any(_is_within(each, path) for each in paths):
            raise _missing(path)
        prefix, below = path and f"{path}/", {}
        for each, size in paths.items():
            if each.startswith(prefix):
                child = prefix + each[len(prefix):].partition("/")[0]
                is_file = found and child == each and size is not None
                below[child] = ({"name": child, "size": size, "type": "file", "root": version.root} if is_file
                                else _directory(child))
        return _directory(path) | ({"root": version.root} if found else {}), below.values()

    def _tops(self, path: str) -> list[tuple[str, Version, bool]]:
        """The versions that may lie above or below a path, oldest first: the directory, and whether it is shown."""
        name, at, rest = path.partition("@")
        if word := rest.partition("/")[0]:
            if known := self._fixed.get(f"{name}@{word}"):
                return [(f"{name}@{word}", known, True)]
            try:
                row = self._store._ask({"op": "resolve", "reference": f"{name}@{word}",
                                        "consistency": self._consistency})
            except NotFound:
                return []
            return [(f"{name}@{word}", version_from(row), True)]
        request = {"op": "versions", "name": name if at else None, "consistency": self._consistency}
        tops = []
        for row in self._store._ask(request)["models"]:
            version = version_from(row)
            if not at:
                tops.append((version.reference, version, True))
            if all((folder := version.labels.get("folder", "")).split("/")):
                tops.append((f"{version.name}@/{folder}", version, not row["retired"]))
        return tops

    def _shown(self, path: str) -> dict[str, Version]:
        """The version of each directory that may lie above or below a path. It fixes the one that has the path."""
        if _owner(path, fixed := dict(self._fixed)):
            return fixed
        tops = {top: version for top, version, is_shown in self._tops(path) if is_shown}
        if not (found := _owner(path, tops)) or found[0] == found[1].reference:
            return tops
        # The folders inside it too, because the next look does not ask. Another thread may have been quicker.
        for top in sorted((each for each in tops if _is_within(each, found[0])), key=len, reverse=True):
            tops[top] = self._fixed.setdefault(top, tops[top])
        return tops

    def _files(self, version: Version) -> dict[str, int]:
        """The length of each file."""
        root, files = self._listed
        if root != version.root:
            rows = self._store._ask({"op": "files", **self._source(version)})["files"]
            files = {row["path"]: row["bytes"] for row in rows}
            self._listed = version.root, files
        return files

    def _source(self, version: Version) -> Document:
        return {"reference": version.reference, "root": version.root, "consistency": self._consistency}


@functools.lru_cache(maxsize=8)
def _shared_store(*variables: tuple[str, str | None]) -> Store:
    """dcp makes a file system for each save, but what a Store has learnt about the members must last."""
    return Store(dict(variables))


def _shard_lengths(metadata: Any) -> dict[str, int]:
    """The length of each file that the metadata of dcp names."""
    # dcp goes on if one of its writing threads has failed. The metadata then lacks that thread's items.
    written = {(index.fqn, tuple(index.offset or ())) for index in metadata.storage_data}
    for name, item in metadata.state_dict_metadata.items():
        offsets = [tuple(chunk.offsets) for chunk in item.chunks] if hasattr(item, "chunks") else [()]
        if any((name, each) not in written for each in offsets):
            raise Error(f"No rank has written a part of '{name}', so the checkpoint was not committed. The log of "
                        "that rank says why.")
    lengths: dict[str, int] = {}
    for place in metadata.storage_data.values():
        lengths[place.relative_path] = max(lengths.get(place.relative_path, 0), place.offset + place.length)
    return lengths


def _in_folder(path: str) -> tuple[str, str, str]:
    """The pieces of NAME@/FOLDER/FILE. The folder is empty if the path has another form."""
    name, _, rest = path.partition("@/")
    folder, _, file = rest.rpartition("/")
    return name, folder if "@" not in name and all(folder.split("/")) else "", file


def _owner(path: str, tops: dict[str, Version]) -> tuple[str, Version, str] | None:
    """The innermost of these directories that has the path, its version, and the path within that version."""
    top = max((each for each in tops if _is_within(path, each)), key=len, default=None)
    return None if top is None else (top, tops[top], path[len(top) + 1:])


def _with_plain_brackets(pattern: str) -> str:
    return pattern.replace("[", "[[]")


def _is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _directory(path: str) -> Document:
    return {"name": path, "size": 0, "type": "directory"}


def _unwritable(path: str, advice: str = "Publish other files with Store.push().") -> InvalidArgument:
    return InvalidArgument(f"'{path}' cannot be written. A checkpoint needs a URL like holdfast://NAME@/FOLDER, and "
                           f"only torch.distributed.checkpoint can write one. {advice}")


def _missing(path: str) -> FileNotFoundError:
    return FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
