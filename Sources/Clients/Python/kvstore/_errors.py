"""Exceptions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from ._types import Result

Outcome = Literal["not_applied", "unknown"]


class StoreError(Exception):
    """The base class of all errors that a request can raise.

    `code` is the server's stable error code, or empty if there is none. `outcome` is "not_applied" if nothing was or
    will be written, and "unknown" if a write may take effect now, later or never.
    """

    def __init__(self, message: str, *, code: str = "", outcome: Outcome = "not_applied") -> None:
        super().__init__(message)
        self.code = code
        self.outcome: Outcome = outcome


class NotApplied(StoreError):
    """The write was not applied before the timeout and never will be. It is safe to retry."""


class OutcomeUnknown(StoreError):
    """The write may take effect now, later or never. Read the key before deciding to retry."""

    def __init__(self, message: str, *, code: str = "") -> None:
        super().__init__(message, code=code, outcome="unknown")


class Conflict(StoreError):
    """The condition of a write failed. Nothing was written.

    `version` is the key's current version, or None if the key does not exist.
    """

    def __init__(self, message: str, version: str | None) -> None:
        super().__init__(message, code="condition_failed")
        self.version = version

    def __reduce__(self) -> tuple[Any, ...]:
        # The default passes only the message to __init__, so unpickling would fail.
        return type(self), (str(self), self.version), self.__dict__


class BatchError(StoreError):
    """At least one operation of a batch failed.

    `results` has the results of all operations in order, each with its own `error`. `code` is the first failure's.
    `outcome` is "unknown" if any write was or may be applied, so retry only the operations that were not.
    """

    def __init__(self, message: str, results: list[Result], *, code: str = "", outcome: Outcome = "unknown") -> None:
        super().__init__(message, code=code, outcome=outcome)
        self.results = results

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.results), self.__dict__


class Unavailable(StoreError):
    """A read did not complete before the timeout. It is safe to retry."""


class Refused(StoreError):
    """The cluster denied access. The request had no effect.

    The token is missing, invalid or lacks permission, the cluster requires https://, or it rejects the host name.
    """


class NotThisStore(StoreError):
    """The response came from another server, such as a proxy or a login page.

    After a write, check `outcome`: it is "unknown" if the request was sent.
    """


class Invalid(StoreError, ValueError):
    """A key, value or parameter is invalid. The request had no effect."""


class _Missing(StoreError):
    """The key does not exist."""


class _Garbled(Exception):
    """A response is malformed or exceeds a size limit."""


def _closed() -> Invalid:
    return Invalid("the client is closed; create a new AsyncClient", code="client_closed")


def _reason(error: BaseException) -> str:
    return getattr(error, "strerror", None) or str(error) or type(error).__name__
