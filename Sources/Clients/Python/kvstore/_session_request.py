"""Sends the steps of a session to `POST /session`."""

from __future__ import annotations

import base64
import json
from typing import Any

from ._errors import NotApplied, StoreError, Unavailable
from ._protocol import _Answer, _problem, _Request
from ._router import _Router
from ._routing import _Attempts
from ._session_state import _Reply, _Step
from ._validation import _documents, _text

_OLD_NODE_ATTEMPTS = 8
"""How often a request looks for an upgraded node without a pause. Each attempt selects a random node."""


class _SingleAttempt(_Attempts):
    def share(self, is_write: bool, leaves_time: bool) -> float:
        """The session has already set time aside for other servers."""
        return self.deadline


async def _send(router: _Router, ttl: float, steps: list[_Step], seconds: float) -> list[_Reply | StoreError]:
    """Returns a result for each step within `seconds`. No step is applied twice."""
    body = json.dumps({"ttl": ttl, "operations": [_operation(step) for step in steps]}, ensure_ascii=False).encode()
    request = _Request("POST", "/session", fields={"Content-Type": "application/json"}, body=body, is_write=True)

    def parse(answer: _Answer) -> list[_Reply | StoreError]:
        results = _documents(answer.document(), "results")
        replies = [_reply(step, result) for step, result in zip(steps, results, strict=True)]
        if errors := [reply for reply in replies if isinstance(reply, StoreError)]:
            router.report(answer.address, errors[0])
        return replies

    attempts = _SingleAttempt(seconds)
    for _ in range(_OLD_NODE_ATTEMPTS):
        try:
            return await router.attempt(request, parse, attempts)
        except Unavailable as error:
            return [NotApplied(str(error), code=error.code)] * len(steps)
        except StoreError as error:
            if error.code != "unknown_path":
                return [error] * len(steps)
        if not attempts.has_time(0):
            break
    return [NotApplied("sessions need release 0.5.0 or later; upgrade the nodes", code="unknown_path")] * len(steps)


def _operation(step: _Step) -> dict[str, str]:
    if step.operation == "put":
        return {"op": "put", "key": step.key, "value": base64.b64encode(step.value).decode(), "encoding": "base64"}
    return {"op": step.operation, "key": step.key, "receipt": step.receipt}


def _reply(step: _Step, result: dict[str, Any]) -> _Reply | StoreError:
    if (result["op"], result["key"]) != (step.operation, step.key):
        raise ValueError("the result belongs to a different operation")
    match step.operation, result["status"]:
        case "put" | "renew", 200:
            return _Reply("done", _text(result, "receipt"))
        case "delete", 204:
            return _Reply("done")
        case "renew" | "delete", 404:
            return _Reply("gone")
        case "renew" | "delete", 412:
            return _Reply("replaced")
        case "renew" | "delete", 409 if result["code"] == "receipt_outdated":
            return _Reply("outdated", _text(result, "receipt"))
    return _problem(result, True, None)
