"""Models and keys."""

from __future__ import annotations

import base64
import builtins
import contextlib
import dataclasses
import inspect
import operator
import os
import time
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, Union, overload

from . import _safetensors
from ._checker import Trial
from ._child import Document, Path, Variables, absolute, option, run
from ._content import Content, Files
from ._errors import Error, InvalidArgument, NotFound, log, log_warnings
from ._follow import Directory, Following, Value
from ._model import Model
from ._pipe import Pipe
from ._progress import Bar
from ._pulled import pulled_model
from ._records import AliasMove, Entry, Follower, Part, Rollout, Serving, TensorInfo, Version, version_from
from ._stream import Stream
from ._watch import Watch

if TYPE_CHECKING:
    import torch

Data = Union[str, bytes, bytearray, memoryview]
# NAME, NAME@VERSION or NAME@ALIAS. A name alone means its latest version.
Reference = Union[str, Version]
Source = Union[Path, Mapping[str, Any], "torch.nn.Module"]

# How often a store that is in use asks for the addresses of the members.
_LEARNING_SECONDS = 10


class Store:
    """A cluster or a store in a directory. Get one from connect() or open().

    Threads may share it, and it survives a fork. A pickled Store includes its token only if that was an argument.
    Where a method has `progress`, None draws a bar in a terminal or a notebook, and nowhere else. A `stale`
    read takes what one node has, also at a standby. It needs no quorum, but its answer may be old.
    """

    def __init__(self, variables: Variables) -> None:
        # The pipe, the watches and the followers share this dict, so each new child gets the members' addresses.
        self._variables = dict(variables)
        self._pipe = Pipe(self._variables)
        self._given, self._next_learning = variables.get("HOLDFAST_ENDPOINT"), time.monotonic()
        self._streams: builtins.list[weakref.ref[Following[Any] | Watch]] = []
        self._is_closed = False
        # At exit only the children end, so a handler that runs later can still use the store.
        weakref.finalize(self, self._pipe.close)

    # Models

    def push(self, name: str, source: Source, *, files: Files = (), labels: Mapping[str, object] | None = None,
             message: str | None = None, include: Sequence[str] = (), exclude: Sequence[str] = (),
             base: Reference | None = None, keep: int | None = None, now: bool = False,
             follow_links: bool = False, allow_credentials: bool = False, allow_incomplete: bool = False,
             latest: bool = True, progress: bool | None = None) -> Version:
        """Publishes a directory, a file, a dict of arrays or a module as NAME@VERSION, or as the next version of NAME.

        A dict may have NumPy's arrays and PyTorch's tensors, and a module of PyTorch stands for its state_dict(). They
        become model.safetensors, without a temporary file. `files` adds others: a list of paths, or a dict from
        names to paths or bytes. Only bytes that the store lacks are sent. If nothing has changed, the result is the
        version that exists. `include` and `exclude` are patterns for the files of a directory, such as "*.bin", or
        else for the names of tensors. A link that leaves the directory needs `follow_links`, and a file that seems to
        hold a token or a private key needs `allow_credentials`. A model with a cut or missing file raises
        InvalidArgument, unless you give `allow_incomplete`. So does a pattern of `include` that matches nothing.

        A new version becomes `latest`, whatever it is called, unless `latest` is False.

        A standby gets the new version as its difference to the newest one of NAME, or to `base`, such as the model
        that a fine-tune began with. With `keep`, all but the newest so many versions are then deleted, except those
        with an alias. Their bytes are freed after a day, or at once with `now`. If that fails, the version is
        published all the same, and the push raises KeepFailed.
        """
        texts, options = _publishing(labels, message, keep, now)
        options += option("base", base and _text(base)) + _taking(follow_links, allow_credentials)
        options += ["--allow-incomplete"] * allow_incomplete + ["--no-latest"] * (not latest)
        row = self._push(name, source, options, "model.safetensors", files, include, exclude, progress)
        version = version_from({"labels": texts, "aliases": (), "message": message or "", **row})
        if row["unchanged"]:
            # The push has succeeded, also if what the old version says cannot be read.
            version = dataclasses.replace(version, labels={}, message="")
            try:
                version = self.resolve(version)
            except Error as error:
                log.info("The message and the labels of %s could not be read. %s", version.reference, error)
        if texts.items() - version.labels.items() or message not in (None, version.message):
            log.warning("%s has the same content, so the message and labels were not saved. To save them, push as "
                        "NAME@VERSION.", version.reference)
        return version

    def push_part(self, name: str, source: Source, *, folder: str, part: int, attempt: str | None = None,
                  files: Files = (), include: Sequence[str] = (), exclude: Sequence[str] = (),
                  follow_links: bool = False, allow_credentials: bool = False, allow_incomplete: bool = False,
                  progress: bool | None = None) -> Part:
        """Stores one writer's share of a version, which nobody sees until commit(). Parts count from 0, as ranks do.

        Every part needs `attempt`, which names this run of the job, so that no part of a crashed run fills a gap. The
        other arguments are as for push(), but the tensors of part 3 become model-00003.safetensors.
        """
        options = option("folder", folder) + option("part", part := operator.index(part)) + option("attempt", attempt)
        options += _taking(follow_links, allow_credentials) + ["--allow-incomplete"] * allow_incomplete
        row = self._push(name, source, options, f"model-{part:05}.safetensors", files, include, exclude, progress)
        return Part(row["name"], row["folder"], row["part"], row.get("attempt"), row["bytes"], row["newBytes"])

    def commit(self, name: str, *, folder: str, parts: int, attempt: str | None = None,
               labels: Mapping[str, object] | None = None, message: str | None = None, keep: int | None = None,
               now: bool = False, allow_incomplete: bool = False) -> Version:
        """Publishes the parts 0 to `parts` - 1 of a folder as a new version, with the label `folder`.

        It raises NotFound if a part is missing, and Conflict if one is left over or from another attempt. The other
        arguments are as for push().
        """
        texts, options = _publishing(labels, message, keep, now)
        options += option("folder", folder) + option("parts", parts) + option("attempt", attempt)
        options += ["--allow-incomplete"] * allow_incomplete
        log_warnings(row := self._run("model commit", options, name, is_write=True))
        return version_from({"labels": {**texts, "folder": folder}, "aliases": (), "message": message or "", **row})

    def pull(self, reference: Reference, directory: Path, *, files: Sequence[str] = (), force: bool = False,
             stale: bool = False, progress: bool | None = None) -> Model:
        """Updates a directory to a version, or only these `files`. With `force`, it also replaces edited files,
        and files for an incomplete version."""
        path, version = absolute(directory), self.resolve(reference, stale=stale)
        options = option("file", *_listed(files)) + ["--force"] * force + ["--stale"] * stale
        with Bar(f"pull {version.reference}", progress) as bar:
            row = self._run("model pull", [*options, "--cached"], version.reference, path, on_progress=bar.update)
        if version.incomplete:
            log.warning("%s is incomplete, and may not load. %s", version.reference, version.incomplete)
        return pulled_model(path, version, row["files"])

    @overload
    def follow(self, reference: Reference, directory: Path, *, layout: Literal["plain", "hf", "triton"] = ...,
               stale: bool = ..., progress: bool | None = ..., load: None = ...,
               check: Callable[[Model], object] | None = ..., check_every: float | None = ...,
               name: str | None = ..., group: str | None = ..., allow_incomplete: bool = ...) -> Following[Model]: ...

    @overload
    def follow(self, reference: Reference, directory: Path, *, layout: Literal["plain", "hf", "triton"] = ...,
               stale: bool = ..., progress: bool | None = ..., load: Callable[[Model], Value],
               check: Callable[[Value], object] | None = ..., check_every: float | None = ...,
               name: str | None = ..., group: str | None = ..., allow_incomplete: bool = ...) -> Following[Value]: ...

    def follow(self, reference: Reference, directory: Path, *, layout: Literal["plain", "hf", "triton"] = "plain",
               stale: bool = False, progress: bool | None = None, load: Callable[[Model], object] | None = None,
               check: Callable[[Any], object] | None = None, check_every: float | None = None,
               name: str | None = None, group: str | None = None, allow_incomplete: bool = False) -> Following[Any]:
        """Keeps a directory in step with NAME@ALIAS, and yields each version when all its files are there.

        Many processes can follow the same name in one directory, and share one copy. If the directory has a version,
        this works with the cluster down. Errors are raised until the first version is there. Later ones are logged,
        and following goes on. With `stale`, it follows a standby without asking the primary.

        `load(model)` runs in a thread, once for each version, and its result is yielded in place of the Model.
        `check` gets the same result before it is yielded, and then every `check_every` seconds (5). If `load` raises,
        or the first check does not return True or None, no process gets that version. Any failure undoes a rollout.
        `name` and `group` are those of the follower, if this process runs it. So is `allow_incomplete`, without which
        it takes no version that is `incomplete`.
        """
        self._require_open()
        for word, function in (("load", load), ("check", check)):
            if function is not None and (not callable(function) or inspect.iscoroutinefunction(function)):
                raise InvalidArgument(f"{word} must be a plain function that takes a Model.")
        options = ["--stale"] * stale + option("check-every", check_every)
        options += option("name", name) + option("group", group) + ["--allow-incomplete"] * allow_incomplete
        place = Directory(_text(reference), absolute(directory), layout)
        if not place.current(place.state()):
            self._require_target(place, stale)
        following: Following[Any] = Following(place, self._variables, progress, options, Trial(load, check))
        self._streams.append(weakref.ref(following, self._streams.remove))
        return following

    def resolve(self, reference: Reference, *, stale: bool = False) -> Version:
        """The version that a reference names now."""
        return version_from(self._run("model show", ["--stale"] * stale, _text(reference)))

    def versions(self, name: str | None = None, *, stale: bool = False) -> builtins.list[Version]:
        """The versions of a model, oldest first, or those of all models. An unknown name raises NotFound."""
        rows = self._run("model list", ["--stale"] * stale, *([] if name is None else [name]))["models"]
        return sorted(map(version_from, rows), key=lambda version: (version.name, version.revision))

    def delete_version(self, name: str, version: str | int | Version, *, force: bool = False) -> None:
        """Deletes a version. Its bytes are freed after a day. With `force`, its aliases are deleted too."""
        self._run("model delete", ["--force"] * force, f"{name}@{_word(name, version)}", is_write=True)

    def set_alias(self, name: str, alias: str, version: str | int | Version, *, together: bool = False,
                  expect: int | None = None, skip_silent: bool = False, timeout: float | None = None,
                  if_version: str | int | None = None, allow_incomplete: bool = False) -> AliasMove:
        """Makes an alias, or moves it. With `if_version`, it raises Conflict unless the alias names that version.

        With `together`, it first waits until all followers, and at least `expect` of them, have the version's files.
        After `timeout` seconds, else the store's timeout, else ten minutes, it raises Unavailable, and the
        alias stays. `skip_silent` leaves out silent followers. A version that is `incomplete` raises
        InvalidArgument, unless you give `allow_incomplete`.
        """
        options = ["--together"] * together + ["--skip-silent"] * skip_silent + option("expect", expect)
        options += option("timeout", timeout) + option("if", if_version) + ["--allow-incomplete"] * allow_incomplete
        return _move(self._run("model alias set", options, name, alias, _word(name, version), is_write=True))

    def rollback(self, name: str, alias: str, *, if_version: str | int | None = None,
                 allow_incomplete: bool = False) -> AliasMove:
        """Moves an alias back to the version that it named before. The options are as for set_alias().

        During a rollout, it undoes that rollout instead. The alias stays, so the result's `previous` equals its
        `version`. `if_version` may then also be the rollout's version.
        """
        options = option("if", if_version) + ["--allow-incomplete"] * allow_incomplete
        return _move(self._run("model rollback", options, name, alias, is_write=True))

    def rollout(self, name: str, alias: str, version: str | int | Version, *, at_once: int | str | None = None,
                soak: float | None = None, deadline: float | None = None, skip_silent: bool = False,
                wait: bool = True, allow_incomplete: bool = False) -> Rollout:
        """Gives a version to one follower, then to waves of `at_once` ("25%"), and moves the alias last.

        Each wave must stay healthy for `soak` seconds (60), and may take `deadline` seconds (600) more. If a follower
        fails, all go back, and this raises Conflict. The cluster drives the rollout, also if this process ends.
        """
        options = option("at-once", at_once) + option("soak", soak) + option("deadline", deadline)
        options += ["--skip-silent"] * skip_silent + ["--no-wait"] * (not wait)
        options += ["--allow-incomplete"] * allow_incomplete
        return _rollout(self._run("model rollout start", options, name, alias, _word(name, version), is_write=True))

    def rollout_status(self, name: str, alias: str, *, wait: bool = False) -> Rollout:
        """The last rollout of an alias. With `wait`, it ends as rollout() does."""
        return _rollout(self._run("model rollout status", ["--wait"] * wait, name, alias))

    def abort_rollout(self, name: str, alias: str) -> Rollout:
        """Undoes the rollout that is under way, and waits until the followers are back."""
        return _rollout(self._run("model rollout abort", [], name, alias, is_write=True))

    def serving(self, name: str | None = None) -> Serving:
        """Which follower serves which version, of one model or of all."""
        answer = self._run("model serving", [], *([] if name is None else [name]))
        followers = (Follower(row["name"], row["directory"], row["model"], row["alias"], row.get("version"),
                              (since := row.get("sinceMilliseconds")) and since / 1000, row.get("error"),
                              row["isSilent"], row["isBehind"]) for row in answer["followers"])
        return Serving(tuple(followers), tuple(gap["text"] for gap in answer["gaps"]))

    def tensors(self, reference: Reference, *, stale: bool = False) -> builtins.list[TensorInfo]:
        """Describes the tensors of a version, without pulling it."""
        return [TensorInfo(row["name"], row["dtype"], tuple(row["shape"]), row["bytes"], row["file"])
                for row in self._run("tensor list", ["--stale"] * stale, _text(reference))["tensors"]]

    def tensor(self, reference: Reference, name: str, *, file: str | None = None, rows: slice | range | None = None,
               stale: bool = False) -> _safetensors.Array:
        """Reads one tensor into a new array. `file` says which one, if several files have that name.

        With `rows`, such as slice(100, 200), it fetches only that part of the first dimension.
        """
        request = {"op": "tensor", "reference": _text(reference), "name": name, "file": file}
        row = self._ask({**request, **_rows(rows), "consistency": "stale" if stale else None})
        return _safetensors.view(name, row["dtype"], row["shape"], row["data"])

    # Keys

    def get(self, key: Data, *, stale: bool = False) -> Entry | None:
        """Reads a key."""
        row = self._ask({"op": "get", "key": _encoded(key), "consistency": "stale" if stale else None})["entry"]
        return _entry(row) if row else None

    def put(self, key: Data, value: Data, *, if_revision: int | None = None) -> int:
        """Writes a key, and returns the revision. Text is stored as UTF-8.

        With `if_revision`, it raises Conflict unless the key is at that revision. 0 means that the key does not exist.
        """
        request = {"op": "put", "key": _encoded(key), "value": _encoded(value), "ifRevision": _number(if_revision)}
        return int(self._ask(request, is_write=True)["revision"])

    def delete(self, key: Data, *, if_revision: int | None = None) -> int | None:
        """Deletes a key, and returns the revision. None means that there was no such key."""
        request = {"op": "delete", "key": _encoded(key), "ifRevision": _number(if_revision)}
        revision: int | None = self._ask(request, is_write=True)["revision"]
        return revision

    def list(self, prefix: Data = "", *, limit: int | None = None, stale: bool = False) -> builtins.list[Entry]:
        """The keys that begin with `prefix`, in order, as they were at one moment."""
        request: Document = {"op": "list", "prefix": _encoded(prefix), "consistency": "stale" if stale else None}
        entries: builtins.list[Entry] = []
        while len(entries) != limit:
            page = self._ask({**request, "limit": limit and _number(limit - len(entries))})
            entries += map(_entry, page["entries"])
            if not page["hasMore"]:
                break
            request.update(after=page["entries"][-1]["key"], revision=page["revision"])
        return entries

    def watch(self, prefix: Data = "", *, from_revision: int | None = None) -> Watch:
        """Yields the changes of the keys that begin with `prefix`: those after this call, or from a revision on.

        It raises Compacted if that revision is no longer kept, or if a failover has lost changes that it has yielded.
        """
        now = self._ask({"op": "list", "prefix": _encoded(prefix), "limit": 1})["revision"]
        first = now + 1 if from_revision is None else max(1, operator.index(from_revision))
        watch = Watch(_bytes(prefix).decode(errors="surrogateescape"), first, self._variables)
        self._streams.append(weakref.ref(watch, self._streams.remove))
        return watch

    # Life

    def close(self) -> None:
        """Ends the store's watches, followers and children. Models stay valid."""
        self._is_closed = True
        for reference in self._streams[:]:
            if stream := reference():
                stream.close()
        self._pipe.close()

    def __enter__(self) -> Store:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[type[Store], tuple[Variables]]:
        return Store, (self._variables,)

    def __repr__(self) -> str:
        names = ("HOLDFAST_ENDPOINT", "HOLDFAST_LOCAL", "HOLDFAST_LOGIN")
        return f"<holdfast.Store {next(filter(None, map(self._variables.get, names)), 'of the current login')}>"

    def _require_open(self) -> None:
        if self._is_closed:
            raise InvalidArgument("The store is closed.")

    def _require_target(self, place: Directory, stale: bool) -> None:
        """Raises for a mistyped name or alias, for which the follower would wait."""
        if not stale:
            # A follower needs no primary if the node has the version. Otherwise the up-to-date read says what is wrong.
            with contextlib.suppress(Error):
                self.resolve(place.reference, stale=True)
                return
        try:
            self.resolve(place.reference, stale=stale)
        except NotFound as error:
            aliases = {"latest"}.union(*(version.aliases for version in self.versions(place.name, stale=stale)))
            raise NotFound(f"{place.name} has no alias or version '{place.alias}'. Its aliases are: "
                           f"{', '.join(sorted(aliases))}.") from error

    def _push(self, name: str, source: Source, options: builtins.list[str], weights: str, files: Files,
              include: Sequence[str], exclude: Sequence[str], progress: bool | None) -> Document:
        """`weights` is the file for the tensors of a dict or a module."""
        self._require_open()
        include, exclude = _listed(include), _listed(exclude)
        with Bar(f"push {name}", progress) as bar:
            if not isinstance(source, (str, bytes, os.PathLike)):
                may_lack = "--allow-incomplete" in options or "--part" in options
                content = Content(source, weights, files, include, exclude, may_lack)
                with contextlib.closing(Stream(name, options, content.lengths, self._variables, bar.update)) as stream:
                    content.write(stream)
                    row = stream.finish()
                self._learn_members()
            elif files:
                raise InvalidArgument("The argument files goes with a dict or a module. Put the files into the "
                                      "directory.")
            else:
                options = options + option("include", *include) + option("exclude", *exclude)
                path = absolute(os.fsdecode(source))
                row = self._run("model push", options, name, path, is_write=True, on_progress=bar.update)
        log_warnings(row)
        return row

    def _run(self, verb: str, options: Sequence[str], *arguments: str, is_write: bool = False,
             line: Document | None = None, on_progress: Callable[[Document], None] | None = None) -> Document:
        self._require_open()
        words = [*verb.split(), *options, "--", *arguments]
        answer = run(words, self._variables, is_write=is_write, line=line, on_progress=on_progress)
        self._learn_members()
        return answer

    def _ask(self, request: Document, *, is_write: bool = False, into: memoryview | None = None) -> Document:
        self._require_open()
        answer = self._pipe.ask(request, is_write=is_write, into=into)
        self._learn_members()
        return answer

    def _learn_members(self) -> None:
        """Lets later children outlive the nodes that the caller gave. A login learns its members by itself."""
        if not self._given or time.monotonic() < self._next_learning:
            return
        self._next_learning = time.monotonic() + _LEARNING_SECONDS
        try:
            # A new child finds the same cluster as the next push. An old one may wait for a cluster that is gone.
            with contextlib.closing(Pipe(self._variables)) as pipe:
                members = pipe.ask({"op": "members"})["endpoints"]
        except Error as error:  # The caller's request has succeeded, and the known addresses stay in use.
            log.info("The store could not learn the addresses of the members. %s", error)
            return
        # A single node has no other to take its place, and its own address may be one that only it can reach.
        # The given nodes come first, because after a recovery the others may belong to the old cluster.
        if len(members) > 1:
            self._variables["HOLDFAST_LEARNT_ENDPOINTS"] = ",".join(members)
        else:
            self._variables.pop("HOLDFAST_LEARNT_ENDPOINTS", None)


def _publishing(labels: Mapping[str, object] | None, message: str | None, keep: int | None,
                now: bool) -> tuple[dict[str, str], builtins.list[str]]:
    """The labels as text, and the options that a push and a commit share."""
    texts = {key: str(value) for key, value in (labels or {}).items()}
    if any("=" in key for key in texts):
        raise InvalidArgument("The key of a label cannot have '='.")
    options = option("message", message) + option("label", *(f"{key}={text}" for key, text in texts.items()))
    return texts, options + option("keep", keep) + ["--now"] * now


def _text(reference: Reference) -> str:
    return reference.reference if isinstance(reference, Version) else reference


def _taking(follow_links: bool, allow_credentials: bool) -> list[str]:
    return ["--follow-links"] * bool(follow_links) + ["--allow-credentials"] * bool(allow_credentials)


def _listed(texts: Sequence[str]) -> builtins.list[str]:
    return [texts] if isinstance(texts, str) else list(texts)


def _word(name: str, version: str | int | Version) -> str:
    if isinstance(version, Version) and version.name != name:
        raise InvalidArgument(f"{version.reference} is no version of {name}.")
    return version.version if isinstance(version, Version) else str(version)


def _rollout(row: Document) -> Rollout:
    return Rollout(row["name"], row["alias"], row["version"], row["previous"], row["state"], row["admitted"],
                   row.get("reason"))


def _move(row: Document) -> AliasMove:
    return AliasMove(row["name"], row["alias"], row["version"], row.get("previous"))


def _rows(rows: slice | range | None) -> Document:
    if rows is None:
        return {}
    if isinstance(rows, (slice, range)) and rows.step in (None, 1):
        start, end = _number(rows.start) or 0, _number(rows.stop)
        if min(start, end or 0) >= 0:
            return {"startRow": start, "endRow": None if end is None else max(start, end)}
    raise InvalidArgument("The argument rows takes a slice without a step or negative numbers, such as slice(0, 8).")


def _number(number: int | None) -> int | None:
    return None if number is None else operator.index(number)


def _bytes(data: Data) -> bytes:
    return data.encode(errors="surrogateescape") if isinstance(data, str) else memoryview(data).tobytes()


def _encoded(data: Data) -> str:
    return base64.b64encode(_bytes(data)).decode()


def _entry(row: Document) -> Entry:
    key = base64.b64decode(row["key"]).decode(errors="surrogateescape")
    return Entry(key, base64.b64decode(row["value"]), row["revision"])
