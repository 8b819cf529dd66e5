"""Repairs objects in a forked child, which inherits locks and sockets but not the threads that were using them."""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Callable
from typing import Protocol


class _Forkable(Protocol):
    def _after_fork(self) -> None: ...


_registered: weakref.WeakSet[_Forkable] = weakref.WeakSet()
_deferred: list[Callable[[], None]] = []
_process = os.getpid()
"""The process for which the registered objects are valid."""
_repairing: dict[int, threading.RLock] = {}
"""A lock for each process, because a child can inherit a lock that is held."""


def register(instance: _Forkable) -> None:
    """Calls the instance's `_after_fork` in every forked child, while the instance exists."""
    repair()
    _registered.add(instance)


def after_repairs(action: Callable[[], None]) -> None:
    """For an `_after_fork` that starts a thread, which must not use other objects before they are repaired."""
    _deferred.append(action)


def repair() -> None:
    """Repairs the objects if this is a new process.

    Call it before using one, because a server that forks in C, such as uWSGI, runs no hooks.
    """
    global _process
    if (process := os.getpid()) == _process:
        return
    with _repairing.setdefault(process, threading.RLock()):
        if process == _process:
            return
        for instance in list(_registered):
            instance._after_fork()
        _process = process
        while _deferred:
            _deferred.pop()()


if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=repair)
