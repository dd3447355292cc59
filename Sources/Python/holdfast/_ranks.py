"""Makes a load of torch.distributed.checkpoint fail if its ranks have found different versions at one URL.

Each rank has its own file system, which knows neither the other ranks of the load nor whether there are any. But dcp
gathers the plans of exactly those ranks before it reads a tensor, and a reader may add its own data to a plan. dcp
chooses the reader by itself, so these two steps are added to its class. They leave other file systems alone.
"""

from __future__ import annotations

import dataclasses
import functools
import sys
from typing import Any, NamedTuple

from ._errors import Conflict


class _Found(NamedTuple):
    url: str
    root: str | None


def compare_in_loads(kind: type) -> None:
    """Covers the loads from this class of file system. dcp has imported its reader before it makes a file system."""
    module = sys.modules.get("torch.distributed.checkpoint._fsspec_filesystem")
    if reader := getattr(module, "FsspecReader", None):
        _extend(reader, kind)


@functools.cache
def _extend(reader: Any, kind: type) -> None:
    prepare_local, prepare_global = reader.prepare_local_plan, reader.prepare_global_plan

    def prepare_local_plan(self: Any, plan: Any) -> Any:
        if isinstance(self.fs.fs, kind):
            system: Any = self.fs.fs
            url = system.unstrip_protocol(system._strip_protocol(self.path))
            plan = dataclasses.replace(plan, storage_data=_Found(url, system.info(url).get("root")))
        return prepare_local(self, plan)

    def prepare_global_plan(self: Any, plans: list[Any]) -> Any:
        roots: dict[str, str | None] = {}
        for found in (plan.storage_data for plan in plans):
            if isinstance(found, _Found) and roots.setdefault(found.url, found.root) != found.root:
                raise Conflict(f"'{found.url}' moved to another version while the ranks looked it up, so nothing was "
                               "loaded. Load again, or name one version: holdfast://NAME@VERSION")
        return prepare_global(self, plans)

    reader.prepare_local_plan, reader.prepare_global_plan = prepare_local_plan, prepare_global_plan
