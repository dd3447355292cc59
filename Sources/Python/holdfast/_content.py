"""The files of a push that takes tensors instead of a directory."""

from __future__ import annotations

import contextlib
import fnmatch
import os
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Union

from . import _safetensors, _torch
from ._child import Path, absolute
from ._errors import Conflict, Error, InvalidArgument, NotFound, log
from ._stream import Stream

# Paths of files, or a dict from each name in the version to a path or to the content.
Files = Union[Path, Sequence[Path], Mapping[str, Union[Path, bytes]]]

_BLOCK_BYTES = 1 << 20


class Content:
    """The selected tensors as the file `weights`, and other `files`. `lengths` has them all, as a Stream takes it."""

    def __init__(self, source: object, weights: str, files: Files, include: Sequence[str],
                 exclude: Sequence[str], may_lack: bool) -> None:
        self._tensors = _safetensors.NewFile(_selected(_tensors_of(source), include, exclude, may_lack))
        self._files = {name: each if isinstance(each, bytes) else _File(name, each)
                       for name, each in _named(files, weights).items()}
        lengths = {name: len(each) if isinstance(each, bytes) else each.length for name, each in self._files.items()}
        # Code points have the same order as their UTF-8.
        self.lengths = dict(sorted({**lengths, weights: self._tensors.length}.items()))

    def write(self, stream: Stream) -> None:
        """Writes all files. Raises Conflict if a tensor or a file has changed before all were written."""
        contents = [self._files.get(name, self._tensors) for name in self.lengths]
        for content in contents:
            for block in [content] if isinstance(content, bytes) else content.blocks():
                stream.write(block)
            stream.end_file()
        for content in contents:
            if not isinstance(content, bytes):
                content.confirm()


class _File:
    """A file on the disk. It is read twice, because a write through a mapping may change no timestamp."""

    def __init__(self, name: str, path: str) -> None:
        self._name, self._path, self._sum = name, path, 0
        self._identity = self._present_identity()
        self.length = self._identity[0]

    def blocks(self) -> Iterator[bytes]:
        """Yields the file, once."""
        for block in self._read():
            self._sum = zlib.crc32(block, self._sum)
            yield block

    def confirm(self) -> None:
        """Raises Conflict if the file has changed since this object was made."""
        again = 0
        for block in self._read():
            again = zlib.crc32(block, again)
        if again != self._sum or self._present_identity() != self._identity:
            raise self._changed()

    def _read(self) -> Iterator[bytes]:
        with self._reading(), open(self._path, "rb") as file:
            while rest := self.length - file.tell():
                if not (block := file.read(min(_BLOCK_BYTES, rest))):
                    raise self._changed()
                yield block
            if file.read(1):
                raise self._changed()

    def _present_identity(self) -> tuple[int, ...]:
        with self._reading():
            status = os.stat(self._path)
        return status.st_size, status.st_dev, status.st_ino, status.st_mtime_ns, status.st_ctime_ns

    def _changed(self) -> Conflict:
        return Conflict(f"The file '{self._path}' changed during the push, so nothing was published. Push again.")

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Error(f"The file '{self._name}' cannot be read from '{self._path}': {error.strerror}.") from error


def _tensors_of(source: Any) -> Mapping[str, Any]:
    if isinstance(source, Mapping):
        return _torch.uncompiled(source)
    if _torch.is_module(source):
        return _torch.uncompiled(_torch.state_of(source))
    raise InvalidArgument(f"A push cannot take an object of the type {type(source).__name__}. Give it a path, a module "
                          "of PyTorch, or a dict from names to arrays. Save other state to a file, and push that.")


def _selected(tensors: Mapping[str, Any], include: Sequence[str], exclude: Sequence[str],
              may_lack: bool) -> Mapping[str, Any]:
    """`may_lack` allows a pattern of `include` that matches no tensor."""
    unused: list[str] = []

    def matches(patterns: Sequence[str]) -> set[str]:
        found: set[str] = set()
        for pattern in patterns:
            if not (names := [name for name in tensors if fnmatch.fnmatchcase(str(name), pattern)]):
                unused.append(pattern)
            found.update(names)
        return found

    wanted = (matches(include) if include else set(tensors)) - matches(exclude)
    if tensors and not wanted:
        raise InvalidArgument("The arguments include and exclude leave no tensor. Their patterns match the names of "
                              "tensors, such as 'optimizer.*'.")
    for pattern in unused:
        if pattern in include and not may_lack:
            raise InvalidArgument(f"The pattern '{pattern}' of include matches no tensor, so nothing was published. "
                                  "Correct or remove it, or add allow_incomplete=True.")
        log.warning("The pattern '%s' matches no tensor.", pattern)
    return {name: tensors[name] for name in tensors if name in wanted}


def _named(files: Files, weights: str) -> dict[str, str | bytes]:
    """The absolute path or the content for each name in the version."""
    if isinstance(files, Mapping):
        pairs = [(os.fspath(name), _content(each)) for name, each in files.items()]
    else:
        paths = [_existing(each) for each in ([files] if isinstance(files, (str, os.PathLike)) else files)]
        pairs = [(os.path.basename(path), path) for path in paths]
    taken, folders = {weights}, set[str]()
    for name, _ in pairs:
        parts = name.split("/")
        if {"", ".", ".."} & set(parts) or re.search("[\0\ud800-\udfff]", name):
            raise InvalidArgument(f"{name!r} cannot be the name of a file. Use a name such as 'tokenizer/vocab.json'.")
        above = {"/".join(parts[:end]) for end in range(1, len(parts))}
        if name in taken or name in folders or above & taken:
            raise InvalidArgument(f"The name '{name}' clashes with another file of the version. The tensors become "
                                  f"'{weights}'. To rename files, give them as a dict from names to paths.")
        taken.add(name)
        folders |= above
    return dict(pairs)


def _content(file: Path | bytes) -> str | bytes:
    return bytes(file) if isinstance(file, (bytes, bytearray, memoryview)) else _existing(file)


def _existing(file: Path) -> str:
    advice = "The argument files takes paths of files. To give the content, use bytes: files={'name': text.encode()}"
    if not isinstance(file, (str, os.PathLike)):
        raise InvalidArgument(f"An object of the type {type(file).__name__} is no path. {advice}")
    if os.path.isdir(path := absolute(file)):
        raise InvalidArgument(f"'{path}' is a directory. Name each of its files in the argument files.")
    if not os.path.isfile(path):
        raise NotFound(f"There is no file {os.fspath(file)[:200]!r}. {advice}")
    return path
