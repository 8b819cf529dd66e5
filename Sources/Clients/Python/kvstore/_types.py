"""Operations and their results."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Literal

from ._errors import StoreError

Kind = Literal["put", "delete", "expire"]


@dataclass(frozen=True, slots=True)
class Entry:
    """A key and its value. `expires_at` is Unix time in milliseconds, or None if the key does not expire."""

    key: str
    value: bytes
    version: str
    expires_at: int | None = None


@dataclass(frozen=True, slots=True)
class Change:
    """A change delivered by a watch.

    `value` is None for a deletion, or if values were not requested. The changes of a transaction are delivered
    consecutively and share the same `transaction`. `last` is true for the last of them, and for a change outside a
    transaction.
    """

    kind: Kind
    key: str
    value: bytes | None
    version: str
    expires_at: int | None = None
    transaction: str | None = None
    last: bool = field(default=True, compare=False)


@dataclass(frozen=True, slots=True)
class Reset:
    """Earlier changes may have been missed, so list the keys now. All later changes are delivered."""


@dataclass(frozen=True, slots=True)
class Get:
    """Reads a key, in a batch or a transaction."""

    key: str | bytes


@dataclass(frozen=True, slots=True)
class Put:
    """Writes a key, in a batch or a transaction. `ttl` is in seconds, or a timedelta.

    `keep_ttl` keeps the key's expiry instead of removing it. It excludes `ttl`.
    """

    key: str | bytes
    value: bytes
    ttl: float | timedelta | None = None
    keep_ttl: bool = False


@dataclass(frozen=True, slots=True)
class Delete:
    """Deletes a key, in a batch or a transaction."""

    key: str | bytes


@dataclass(frozen=True, slots=True)
class Increment:
    """Adds to an integer, in a batch or a transaction. See `Client.increment`."""

    key: str | bytes
    by: int = 1
    ttl: float | timedelta | None = None


@dataclass(frozen=True, slots=True)
class Result:
    """The result of one operation in a batch or a transaction.

    `error` is None on success. `entry` is the result of a Get, or None if the key does not exist. `version` is the
    version written by a Put or an Increment, and `number` is the new value of an Increment.
    """

    entry: Entry | None = None
    version: str | None = None
    error: StoreError | None = None
    number: int | None = None


@dataclass(frozen=True, slots=True)
class Comparison:
    """A condition of a transaction. Set exactly one of `version`, `value` and `exists`."""

    key: str | bytes
    version: str | None = None
    value: bytes | None = None
    exists: bool | None = None


@dataclass(frozen=True, slots=True)
class Transacted:
    """The result of a transaction.

    `committed` is true if every comparison succeeded and `then` ran. `results` has one item, without an error, for each
    operation that ran, in order.
    """

    committed: bool
    results: list[Result]


Operation = Get | Put | Delete | Increment
