"""The exceptions, and how an error of the program becomes one."""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Any

log = logging.getLogger("holdfast")


class Error(Exception):
    """Any failure of Holdfast. `code` is the program's name for its kind, and `details` has facts for programs."""

    code = "failed"

    def __init__(self, message: str, details: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.details = dict(details or {})

    def __str__(self) -> str:
        return str(self.args[0])


class InvalidArgument(Error, ValueError):
    """The request itself is wrong, so sending it again changes nothing."""
    code = "invalidArgument"


class NotFound(Error, LookupError):
    """The model, version, alias or tensor does not exist."""
    code = "notFound"


class NoSuchTensor(NotFound, KeyError):
    """A Model is a mapping, so it must raise a KeyError."""


class Conflict(Error):
    """A condition did not hold, such as the revision of a compare-and-set. Nothing was changed."""
    code = "preconditionFailed"


class AlreadyExists(Conflict):
    """The name is taken by something else."""
    code = "alreadyExists"


class PermissionDenied(Error):
    """The token may not do this."""
    code = "permissionDenied"


class Unauthenticated(PermissionDenied):
    """The token is missing, wrong or expired."""
    code = "unauthenticated"


class Unavailable(Error):
    """No node or no quorum answered in time. A write has not happened, and you can try again."""
    code = "unavailable"


class OutcomeUnknown(Error):
    """A write was sent and no answer came, so it may have happened. Read before you write again."""
    code = "outcomeUnknown"


class Compacted(Error):
    """The revision is no longer kept, or a failover has lost it. Read again, and watch from there."""
    code = "compacted"


class ResourceExhausted(Error):
    """A disk or a quota is full."""
    code = "resourceExhausted"


class Fenced(Error):
    """This site takes no writes."""
    code = "fenced"


class Corrupted(Error):
    """Stored bytes are damaged."""
    code = "corrupted"


class Incompatible(Error):
    """The format, the program or the cluster does not fit."""
    code = "incompatible"


class KeepFailed(Error):
    """The version `details["published"]` is published, but `keep` may have left older ones. `code` says why.

    It has no other kind, so a loop that repeats a push after Unavailable does not publish twice.
    """


_KINDS: dict[str, type[Error]] = {
    **dict.fromkeys(["notLeader", "overloaded", "deadlineExceeded", "sessionExpired"], Unavailable),
    **{kind.code: kind for kind in (InvalidArgument, NotFound, Conflict, AlreadyExists, PermissionDenied, Unavailable,
                                    Unauthenticated, OutcomeUnknown, Compacted, ResourceExhausted, Fenced, Corrupted,
                                    Incompatible)},
}

# What does the work of a command or a flag here. Advice without a counterpart stays as the program gives it.
_METHODS = {"tensor list": "tensors", "model alias list": "versions", "model alias set": "set_alias",
            "model serving": "serving", "model list": "versions"}
_FLAGS = {
    **{f"--{name}": f"{name.replace('-', '_')}=True"
       for name in ("allow-credentials", "allow-incomplete", "follow-links", "force",
                    "now", "together", "skip-silent")},
    **{f"--{name}": f"the argument {name}"
       for name in ("attempt", "exclude", "expect", "file", "folder", "include", "keep", "layout", "message", "part",
                    "parts", "timeout")},
}
# By the detail `reason`.
_MESSAGES = {"noStore": "No cluster is named. Give connect() an address, or set HOLDFAST_ENDPOINT. To save a login, "
                        "see: holdfast login --help"}
# What stands in quotes is the user's own text, and a suggested command is for a shell. Both keep their flags.
_FLAG_OR_VERBATIM = re.compile(r"(?<!\w)'[^']*'|: holdfast .*|(?<![^ ])--[\w-]+", re.DOTALL)


def plain(message: str) -> str:
    """A message of the program, with the arguments of this package in place of its flags."""
    def translated(match: re.Match[str]) -> str:
        words = _FLAGS.get(match[0], match[0])
        return words.capitalize() if match.start() == 0 and words.startswith("the ") else words

    return _FLAG_OR_VERBATIM.sub(translated, message)


def log_warnings(answer: Mapping[str, Any]) -> None:
    """Logs the warnings of a push or a commit."""
    for warning in answer["warnings"]:
        is_note = warning["kind"] in ("leftOut", "noTensorTable")
        (log.info if is_note else log.warning)("%s", plain(warning["message"]))


def error_from(document: Mapping[str, Any]) -> Error:
    """The exception for an object with `code`, `message` and perhaps `details`."""
    code, details = document.get("code", Error.code), document.get("details") or {}
    message, command = _MESSAGES.get(details.get("reason", ""), document.get("message", "")), details.get("command", "")
    for words, method in _METHODS.items():
        if f"{command} ".startswith(f"holdfast {words} "):
            message = f"{message.removesuffix(command)}Store.{method}()"
    if code == Unauthenticated.code and command.startswith("holdfast login add "):
        message += "\nOr give a token to connect()."
    kind = KeepFailed if "published" in details else _KINDS.get(code, Error)
    error = kind(plain(message), details)
    error.code = code
    return error
