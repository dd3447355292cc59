"""Converts between PyTorch's objects and NumPy's arrays. PyTorch stays optional, so it is imported late."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import NDArray

from ._errors import Incompatible, InvalidArgument

if TYPE_CHECKING:
    import torch

# PyTorch cannot exchange BF16 and FP8 with NumPy, so all elements go as integers of the same size.
_INTEGERS = {1: "uint8", 2: "int16", 4: "int32", 8: "int64"}


def is_tensor(value: object) -> bool:
    """Whether this is a tensor of PyTorch."""
    return (library := sys.modules.get("torch")) is not None and isinstance(value, library.Tensor)


def is_sparse(value: Any) -> bool:
    """Whether this is a tensor of PyTorch that must be made dense before it can be cut."""
    return is_tensor(value) and str(value.layout) != "torch.strided"


def is_module(value: object) -> bool:
    """Whether this is a module of PyTorch."""
    return (library := sys.modules.get("torch")) is not None and isinstance(value, library.nn.Module)


def state_of(module: torch.nn.Module) -> dict[str, Any]:
    """The parameters and buffers, under the names that they have without DistributedDataParallel."""
    import torch
    inner = getattr(module, "_orig_mod", module)
    if isinstance(inner, (torch.nn.parallel.DistributedDataParallel, torch.nn.DataParallel)):
        return state_of(inner.module)
    state: dict[str, Any] = module.state_dict()
    return state


def uncompiled(state: Mapping[str, Any]) -> dict[str, Any]:
    """The same values, under the names that they have without torch.compile. No loader knows the others."""
    plain: dict[str, Any] = {}
    for name, value in state.items():
        short = re.sub(r"(?<![^.])_orig_mod\.", "", name) if isinstance(name, str) else name
        if short in plain:
            raise InvalidArgument(f"Two tensors are called '{short}' without the '_orig_mod.' of torch.compile. "
                                  "Rename one of them.")
        plain[short] = value
    return plain


def to_integers(name: str, tensor: torch.Tensor) -> NDArray[Any]:
    """The bits of each element. A dense tensor in the machine's memory is not copied."""
    import torch
    integers = getattr(torch, _INTEGERS[tensor.element_size()])
    try:
        array: NDArray[Any] = tensor.detach().cpu().to_dense().resolve_conj().resolve_neg().view(integers).numpy()
    except (RuntimeError, TypeError) as error:
        raise InvalidArgument(f"The tensor '{name}' cannot be read: {error}") from None
    return array


def from_array(name: str, array: NDArray[Any], kind: str) -> torch.Tensor:
    """A tensor of PyTorch's type `kind` with these bits. It copies the array only if that is unaligned or read-only."""
    try:
        import torch
    except ImportError as error:
        raise Incompatible(f"PyTorch cannot be imported: {error}. Install it, or use model[name] for NumPy.") from error
    if not hasattr(torch, kind):
        raise Incompatible(f"The tensor '{name}' has the type {kind}, which PyTorch {torch.__version__} does not have.")
    integers = np.require(array.view(_INTEGERS[array.itemsize]), requirements=["ALIGNED", "WRITEABLE"])
    return torch.from_numpy(integers).view(getattr(torch, kind))
