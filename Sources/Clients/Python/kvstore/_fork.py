"""Repairs objects in a forked child, which inherits locks and sockets but not the threads that were using them."""

from __future__ import annotations

import os
import weakref
from typing import Protocol


class _Forkable(Protocol):
    def _after_fork(self) -> None: ...


_registered: weakref.WeakSet[_Forkable] = weakref.WeakSet()


def register(instance: _Forkable) -> None:
    """Calls the instance's `_after_fork` in every forked child, while the instance exists."""
    _registered.add(instance)


def _repair() -> None:
    for instance in list(_registered):
        instance._after_fork()


if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_repair)
