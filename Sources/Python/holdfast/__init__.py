"""Holdfast, a replicated store for AI models and for keys.

    store = holdfast.connect()                  # the login; or holdfast.open("~/store") with no server
    store.push("team/llama", "./weights")
    store.set_alias("team/llama", "prod", "1")
    for model in store.follow("team/llama@prod", "./models"):
        w = model["embeddings.weight"]          # a NumPy view of the mapped file
        engine.load(model.path)

The program `holdfast` does the work, in child processes that end with Python. Warnings go to the logger "holdfast".
"""

from ._errors import (AlreadyExists, Compacted, Conflict, Corrupted, Error, Fenced, Incompatible, InvalidArgument,
                      KeepFailed, NotFound, OutcomeUnknown, PermissionDenied, ResourceExhausted, Unauthenticated,
                      Unavailable)
from ._follow import Following
from ._model import Model
from ._opening import connect, open
from ._records import AliasMove, Change, Entry, Follower, Part, Rollout, Serving, TensorInfo, Version
from ._store import Store
from ._watch import Watch

__all__ = [
    "AliasMove", "AlreadyExists", "Change", "Compacted", "Conflict", "Corrupted", "Entry", "Error", "Fenced",
    "Follower", "Following", "Incompatible", "InvalidArgument", "KeepFailed", "Model", "NotFound", "OutcomeUnknown",
    "Part", "PermissionDenied", "ResourceExhausted", "Rollout", "Serving", "Store", "TensorInfo", "Unauthenticated",
    "Unavailable", "Version", "Watch", "connect", "open",
]

for _kind in (Error, Unauthenticated, AlreadyExists, *Error.__subclasses__()):
    _kind.__module__ = __name__  # Tracebacks then say holdfast.NotFound.
