"""A client for kvstore, a replicated key-value store. Requires Python 3.11 or later and has no dependencies.

    with Client(["127.0.0.1:8001", "127.0.0.1:8002"]) as store:
        store.put("greeting", b"hello")
        entry = store.get("greeting")

AsyncClient has the same operations for asyncio.

Reads and writes are linearizable. Requests that definitely had no effect are retried until the client's timeout. A
write that may have been applied is never retried, and raises OutcomeUnknown. All request errors are StoreErrors.
"""

from datetime import timedelta as timedelta

from . import _async_watch, _errors, _watch
from ._async_client import AsyncClient
from ._async_lock import AsyncHeldLock
from ._async_watch import AsyncWatch
from ._client import Client
from ._errors import (
    BatchError,
    Conflict,
    Invalid,
    NotApplied,
    NotThisStore,
    OutcomeUnknown,
    Refused,
    StoreError,
    Unavailable,
)
from ._errors import Outcome as Outcome
from ._expiry import Expiry
from ._lock import FencingToken, HeldLock, LockLost
from ._lock_waiter import LockTimeout
from ._protocol import Parsed as Parsed
from ._session import AsyncSession, Session
from ._session_state import LossReason as LossReason
from ._types import Change, Comparison, Delete, Entry, Get, Increment, Put, Reset, Result, Transacted
from ._types import Kind as Kind
from ._types import Operation as Operation
from ._validation import LONGEST_KEY as LONGEST_KEY
from ._validation import LONGEST_TIMEOUT as LONGEST_TIMEOUT
from ._validation import LONGEST_TTL as LONGEST_TTL
from ._validation import LONGEST_VALUE as LONGEST_VALUE
from ._validation import version_key
from ._view import AsyncView, View
from ._watch import Watch

__version__ = "0.7.0"

__all__ = [
    "AsyncClient",
    "AsyncHeldLock",
    "AsyncSession",
    "AsyncView",
    "AsyncWatch",
    "BatchError",
    "Change",
    "Client",
    "Comparison",
    "Conflict",
    "Delete",
    "Entry",
    "Expiry",
    "FencingToken",
    "Get",
    "HeldLock",
    "Increment",
    "Invalid",
    "LockLost",
    "LockTimeout",
    "NotApplied",
    "NotThisStore",
    "OutcomeUnknown",
    "Put",
    "Refused",
    "Reset",
    "Result",
    "Session",
    "StoreError",
    "Transacted",
    "Unavailable",
    "View",
    "Watch",
    "version_key",
]

# Pickles and tracebacks use the public name, so that they do not depend on the layout of the private modules.
# `typing.get_type_hints` then looks up the annotations of a class in this module, which therefore imports `timedelta`.
for _name in __all__:
    globals()[_name].__module__ = __name__

# These modules cannot import the classes that their annotations name, because those classes' modules import them.
vars(_errors).update(Result=Result)
vars(_watch).update(Client=Client)
vars(_async_watch).update(AsyncClient=AsyncClient)
