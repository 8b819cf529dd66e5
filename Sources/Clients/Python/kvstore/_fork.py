"""Repairs objects in a forked child, which inherits locks and sockets but not the threads that were using them."""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable
from typing import Protocol


class _Forkable(Protocol):
    def _after_fork(self) -> None: ...


_registered: weakref.WeakSet[_Forkable] = weakref.WeakSet()
_deferred: list[Callable[[], None]] = []


def register(instance: _Forkable) -> None:
    """Calls the instance's `_after_fork` in every forked child, while the instance exists."""
    _registered.add(instance)


def after_repairs(action: Callable[[], None]) -> None:
    """For an `_after_fork` that starts a thread, which must not use other objects before they are repaired."""
    _deferred.append(action)


def _repair() -> None:
    for instance in list(_registered):
        instance._after_fork()
    while _deferred:
        _deferred.pop()()


if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_repair)
