"""Sends the steps of a session to `POST /session`."""

from __future__ import annotations

import base64
import json
from time import monotonic
from typing import Any

from ._errors import NotApplied, StoreError, Unavailable
from ._protocol import _Answer, _problem, _Request
from ._router import _Router
from ._routing import _Attempts
from ._session_state import _ABSENT, _Reply, _Step
from ._validation import _documents, _text, _version


class _SingleAttempt(_Attempts):
    """The server gets `seconds`, and its response may take `extra_seconds` longer."""

    def __init__(self, seconds: float, extra_seconds: float) -> None:
        super().__init__(seconds + extra_seconds)
        self._server_seconds = seconds

    def share(self, is_write: bool, leaves_time: bool) -> float:
        """The session has already set time aside for other servers."""
        return min(self.deadline, monotonic() + self._server_seconds)


async def _send(router: _Router, ttl: float, steps: list[_Step], seconds: float) -> list[_Reply | StoreError]:
    """Returns a result for each step. No step is applied twice.

    The server gets `seconds`, so that an unavailable partition does not hold back the other keys' results. A renewal's
    response is awaited for longer, because it is still useful and holds up nothing.
    """
    is_renewal = all(step.operation == "renew" for step in steps)
    attempts = _SingleAttempt(seconds, min(ttl, 8 * seconds) if is_renewal else 0)

    def parse(answer: _Answer) -> list[_Reply | StoreError]:
        results = _documents(answer.document(), "results")
        replies = [_reply(step, result) for step, result in zip(steps, results, strict=True)]
        if errors := [reply for reply in replies if isinstance(reply, StoreError)]:
            router.report(answer.address, errors[0])
        return replies

    try:
        return await router.attempt(_request(ttl, steps), parse, attempts)
    except Unavailable as error:
        return [NotApplied(str(error), code=error.code)] * len(steps)
    except StoreError as error:
        return [error] * len(steps)


def _request(ttl: float, steps: list[_Step]) -> _Request:
    operations = [_operation(step) for step in steps]
    body = json.dumps({"ttl": ttl, "operations": operations}, ensure_ascii=False).encode()
    return _Request("POST", "/session", fields={"Content-Type": "application/json"}, body=body, is_write=True)


def _operation(step: _Step) -> dict[str, str]:
    if step.operation == "put":
        put = {"op": "put", "key": step.key, "value": base64.b64encode(step.value).decode(), "encoding": "base64"}
        return put | {"if_version": step.if_version}
    return {"op": step.operation, "key": step.key, "receipt": step.receipt}


def _reply(step: _Step, result: dict[str, Any]) -> _Reply | StoreError:
    if (result["op"], result["key"]) != (step.operation, step.key):
        raise ValueError("the result belongs to a different operation")
    version = _version(result) if "version" in result else _ABSENT
    match step.operation, result["status"]:
        case "put" | "renew", 200:
            return _Reply("done", _text(result, "receipt"), version)
        case "put", 412:
            return _Reply("conflict", version=version)
        case "delete", 204:
            return _Reply("done")
        case "renew" | "delete", 404:
            return _Reply("gone")
        case "renew" | "delete", 412:
            return _Reply("replaced")
        case "renew" | "delete", 409 if result["code"] == "receipt_outdated":
            return _Reply("outdated", _text(result, "receipt"))
    return _problem(result, True, None)
