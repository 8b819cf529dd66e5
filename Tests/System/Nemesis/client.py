"""Translates between a history's operations and HTTP requests and responses."""

import json


def request_of(operation):
    """Method, path, headers and body that ask for a history's operation."""
    path, headers, body = f"/kv/{operation.key}?timeout=2000", {}, None
    if operation.op in ("put", "cas", "create"):
        method, body = "PUT", operation.value.encode()
        headers["Content-Type"] = "application/octet-stream"
    elif operation.op == "increment":
        method, path = "POST", f"/kv/{operation.key}/increment?timeout=2000"
        headers["Content-Type"] = "application/json"
        body = json.dumps({"by": operation.by}).encode()
    else:
        method = "GET" if operation.op == "get" else "DELETE"
    if operation.op == "create":
        headers["If-None-Match"] = "*"
    elif operation.expected is not None:
        headers["If-Match"] = f'"{operation.expected}"'
    return method, path, headers, body


def record_answer(operation, status, headers, body):
    """Writes into the operation what the answer says. Returns a sentence when no server should answer so."""
    operation.status = status
    # The JSON form of a value has a tag of its own.
    tag = headers.get("etag", "").strip('"').removesuffix("-json") or None
    document = _document(headers, body)
    if status in (200, 201):
        operation.outcome, operation.version = "ok", tag
        if operation.op in ("get", "increment"):
            operation.value = document.get("value")
        if tag is None or document.get("version") != tag or operation.value is None:
            return f"a {status} without value or version: {body[:200]!r}"
        if operation.is_write and document.get("acks", 0) < document.get("required", 1):
            return f"acknowledged with {document.get('acks')} of {document.get('required')}"
    elif status == 204 and operation.op == "delete":
        operation.outcome, operation.version = "ok", tag
    elif status == 404 and operation.op == "get":
        operation.outcome = "absent"
    elif status == 412 and operation.op in ("cas", "create", "delete"):
        operation.outcome, operation.version = "condition_failed", tag
    elif status in (503, 504, 507):
        said = document.get("outcome")
        if (operation.is_write and said not in ("not_applied", "unknown")) or (status == 504 and said == "not_applied"):
            return f"a {status} that says no outcome: {body[:200]!r}"
        operation.outcome = said if operation.is_write else "unknown"
    else:
        return f"status {status} for {operation.op}: {body[:300]!r}"
    return None


def _document(headers, body):
    if "json" not in headers.get("content-type", "") or not body:
        return {}
    try:
        document = json.loads(body)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}
