"""The requests for every operation of openapi.json, and the data that they use.

An operation's first request is also sent by many clients concurrently. Every operation also gets that request with
headers beyond their limit. `#` in a target is the client's number."""

import base64
import json
from dataclasses import dataclass, field

from cases import MIB, VALUE_BYTES

JSON = {"Content-Type": "application/json"}
RAW = {"Content-Type": "application/octet-stream"}
EVENTS = {"Accept": "text/event-stream"}
BODY_BYTES = 2 * VALUE_BYTES + MIB
LONGEST_KEY = "k" * 480
LARGE = "%7Blarge%7D"
REDIS_VALUE_BYTES = 8 * MIB
REDIS_RECORD = "%7Brestored%7D0/"


@dataclass(frozen=True)
class Request:
    target: str
    body: object = None
    """Bytes, or a JSON document."""
    headers: dict = field(default_factory=dict)
    status: int = 200
    """Any 2xx status counts as 200."""
    code: str = ""
    """The error code, if the request is beyond a limit."""
    needs: str = ""
    """The name of its data."""
    is_stream: bool = False
    departs: bool = False
    """Many clients send it and reset their connections without waiting, repeatedly."""


def beyond(status, code, target, body=None, headers=None, needs=""):
    return Request(target, body, headers or {}, status, code, needs)


def padded(document, length):
    return json.dumps(document).encode().ljust(length)


def puts(prefix, numbers, value):
    return [{"op": "put", "key": f"{prefix}{number}", "value": value} for number in numbers]


def gets(prefix, count):
    return [{"op": "get", "key": f"{prefix}{number}"} for number in range(count)]


def batches(prefix, count, value, step=1_000):
    for first in range(0, count, step):
        yield "POST", Request("/batch", {"operations": puts(prefix, range(first, min(first + step, count)), value)})


def data(sizes):
    """By name, the methods and requests that load it. JSON needs six bytes for each byte of a large value."""
    large = b"\x01" * sizes["value_bytes"]
    return {
        "large": [("PUT", Request(f"/kv/{LARGE}{number}", large, RAW)) for number in range(5)],
        "record": [("PUT", Request(f"/kv/{REDIS_RECORD}0", b"\x01" * REDIS_VALUE_BYTES, RAW))],
        "page": list(batches("page/", 1_000, "v" * (sizes["value_bytes"] // 256), step=500)),
        "keys": list(batches("keys/", sizes["http_keys"], "v")),
        "doomed": list(batches("doomed/", sizes["http_keys"], "v")),
        "watched": [("PUT", Request(f"/kv/watched/{number}", large[: len(large) // 8], RAW)) for number in range(4)],
    }


def key_cases(sizes):
    value = b"v" * sizes["value_bytes"]
    long_key = beyond(400, "bad_key", f"/kv/{LONGEST_KEY}k")
    long_ttl_key = beyond(400, "bad_key", f"/ttl/{LONGEST_KEY}k")
    large, ttl = f"/kv/{LARGE}0", f"/ttl/{LARGE}0"
    return {
        "GET /kv/{key}": [
            Request(large, needs="large"),
            Request(f"{large}?consistency=local", needs="large"),
            Request(f"/kv/{REDIS_RECORD}0", needs="record"),
            long_key,
        ],
        "HEAD /kv/{key}": [Request(large, needs="large"), long_key],
        "PUT /kv/{key}": [
            Request("/kv/written/#", value, RAW),
            Request("/kv/written/#", value, RAW, departs=True),
            Request(f"/kv/{LONGEST_KEY}", padded({"value": value.decode()}, BODY_BYTES), JSON),
            beyond(413, "value_too_large", "/kv/written", {"value": "v" * (VALUE_BYTES + 1)}),
            beyond(413, "too_large", "/kv/written", b"v" * (BODY_BYTES + 1), RAW),
            Request(f"/kv/{REDIS_RECORD}written", b"v" * REDIS_VALUE_BYTES, RAW),
            beyond(413, "too_large", f"/kv/{REDIS_RECORD}written", b"v" * (REDIS_VALUE_BYTES + 1), RAW),
        ],
        "DELETE /kv/{key}": [Request("/kv/written/#"), Request(f"/kv/{LONGEST_KEY}"), long_key],
        "POST /kv/{key}/increment": [
            Request("/kv/counter/increment", padded({"by": 1}, 1_024), JSON),
            Request(f"{large}/increment", status=409, needs="large"),
            beyond(413, "body_too_large", "/kv/counter/increment", padded({"by": 1}, 2_000), JSON),
        ],
        "GET /ttl/{key}": [Request(ttl, needs="large"), long_ttl_key],
        "PUT /ttl/{key}": [
            Request(ttl, {"ttl": 100_000}, needs="large"),
            beyond(413, "body_too_large", ttl, padded({"ttl": 1}, 2_000), JSON),
        ],
        "DELETE /ttl/{key}": [Request(ttl, needs="large"), long_ttl_key],
        "GET /replicas": [
            Request(f"/replicas?key={LARGE}0", needs="large"),
            beyond(400, "bad_key", f"/replicas?key={LONGEST_KEY}k"),
        ],
    }


def bulk_cases(sizes):
    def transaction(value_bytes):
        absent = [{"key": f"{{txn}}absent{number}", "absent": True} for number in range(128)]
        return {"if": absent, "then": puts("{txn}", range(128), "v" * (value_bytes // 128))}

    many = puts("batch/", range(1_000), "v" * (sizes["value_bytes"] // 350))
    return {
        "GET /keys": [
            Request("/keys?prefix=page/&limit=1000&values=true", needs="page"),
            Request(f"/keys?prefix={LARGE}&values=true", needs="large"),
            Request("/keys?limit=1000&delimiter=/&preview=4096", needs="keys"),
            Request(f"/keys?match={'*?' * 239}no", needs="keys"),
            beyond(400, "bad_parameter", "/keys?limit=1001"),
            beyond(400, "bad_parameter", f"/keys?match={'a' * 481}"),
        ],
        "GET /count": [
            Request("/count?timeout=60000", needs="keys"),
            beyond(400, "bad_parameter", "/count?timeout=60001"),
        ],
        "GET /top": [Request("/top?limit=100"), beyond(400, "bad_parameter", "/top?limit=101")],
        "DELETE /keys": [
            Request("/keys?prefix=doomed/&timeout=60000", needs="doomed"),
            beyond(400, "bad_parameter", "/keys?prefix=doomed/&timeout=60001"),
        ],
        "POST /batch": [
            Request("/batch", {"operations": gets("{large}", 4) * 250}, needs="large"),
            Request("/batch", padded({"operations": many}, BODY_BYTES), JSON),
            Request("/batch", {"operations": many}, departs=True),
            Request("/batch?stream=true", {"operations": gets("{large}", 4) * 250}, needs="large"),
            Request("/batch?stream=true", padded({"operations": many}, BODY_BYTES), JSON),
            beyond(400, "malformed_json", "/batch", {"operations": gets("page/", 1_001)}),
            beyond(413, "body_too_large", "/batch", padded({"operations": []}, BODY_BYTES + 1), JSON),
        ],
        "POST /session": [
            Request("/session", padded({"ttl": 3_600, "operations": many}, BODY_BYTES), JSON),
            beyond(400, "malformed_json", "/session", {"ttl": 60, "operations": puts("page/", range(1_001), "")}),
        ],
        "POST /txn": [
            Request("/txn", transaction(sizes["value_bytes"])),
            Request("/txn", transaction(sizes["value_bytes"]), departs=True),
            Request("/txn", {"then": gets("{large}", 4)}, needs="large"),
            beyond(413, "transaction_too_large", "/txn", {"then": gets("{large}", 5)}, needs="large"),
            beyond(413, "transaction_too_large", "/txn", transaction(MIB + 128)),
        ],
        "GET /backup/page": [
            Request("/backup/page?partition=0&id=#", needs="page"),
            beyond(400, "bad_parameter", "/backup/page?partition=16384&id=1"),
        ],
    }


def controller_cases(sizes):
    def records(count):
        value = base64.b64encode(b"\xffkvredis" + b"\x01" * (sizes["value_bytes"] // 140)).decode()
        return {"records": [{"key": f"{{jobs}}0/{number}", "value": value} for number in range(count)]}

    policy = {"replicas": 3, "write_quorum": 2, "read_quorum": 2}
    return {
        "POST /redis/describe": [
            Request("/redis/describe", records(200)),
            beyond(400, "bad_parameter", "/redis/describe", records(201)),
            beyond(413, "body_too_large", "/redis/describe", padded(records(1), 2 * MIB + 1), JSON),
        ],
        "PUT /policy": [
            Request("/policy", padded(policy, 4 << 10), JSON),
            beyond(413, "body_too_large", "/policy", padded(policy, 5 << 10), JSON),
        ],
        "GET /history": [Request("/history?range=7d")],
        "GET /events": [
            Request("/events?after=0&limit=1000"),
            Request("/events?after=0", headers=EVENTS, is_stream=True),
            beyond(400, "bad_parameter", "/events?limit=1001"),
        ],
        "GET /stream": [Request("/stream", is_stream=True)],
        # This comes last, because closed streams count towards the limit until the server notices.
        "GET /watch": [
            Request("/watch?prefix=watched/", is_stream=True),
            beyond(400, "bad_key", f"/watch?key={LONGEST_KEY}k"),
        ],
    }


TRIVIAL = {
    **{f"GET {path}": (path, 200) for path in ("/", "/livez", "/readyz", "/health", "/metrics", "/version", "/whoami")},
    **{f"GET {path}": (path, 200) for path in ("/openapi.json", "/map", "/nodes", "/partitions", "/policy")},
    **{f"GET {path}": (path, 200) for path in ("/upgrade", "/recover", "/backup")},
    "GET /nodes/{name}": ("/nodes/worker1", 200),
    "GET /nodes/{name}/dispensable": ("/nodes/worker1/dispensable", 200),
    "GET /join": ("/join?name=worker4", 200),
    "POST /join": ("/join?name=worker4", 200),
    "GET /readyz/rollout": ("/readyz/rollout", 200),
    "POST /bootstrap": ("/bootstrap", 200),
    "POST /upgrade/finish": ("/upgrade/finish", 200),
    "GET /policy/plan": ("/policy/plan?replicas=1", 200),
    "POST /backup/report": ("/backup/report?action=save&outcome=ok", 200),
    "POST /backup/cut": ("/backup/cut?id=1", 200),
    "GET /backup/scans": ("/backup/scans?id=1", 200),
    "DELETE /backup/scans": ("/backup/scans?id=1", 200),
    "POST /restore/floor": ("/restore/floor?partition=0&counter=1", 200),
    # These are meant to move leaders or change the cluster, so they get requests that have no effect.
    "DELETE /nodes/{name}": ("/nodes/nobody", 404),
    "POST /nodes/{name}/drain": ("/nodes/nobody/drain", 404),
    "POST /nodes/{name}/undrain": ("/nodes/worker1/undrain", 409),
    "POST /nodes/{name}/compact": ("/nodes/nobody/compact", 404),
    "POST /nodes/{name}/hand-over": ("/nodes/nobody/hand-over", 404),
    "POST /controller/retire": ("/controller/retire", 409),
    "POST /recover": ("/recover", 409),
    "POST /alarm/acknowledge": ("/alarm/acknowledge", 409),
    # The test's cluster has no TLS, which these need.
    "GET /tokens": ("/tokens", 409),
    "GET /tokens/backup": ("/tokens/backup", 409),
    "POST /tokens/restore": ("/tokens/restore", 409),
    "POST /tokens": ("/tokens?name=reader", 409),
    "DELETE /tokens": ("/tokens?name=reader", 409),
}
"""The targets and statuses of operations that have no body, and whose cost does not depend on the stored data."""


def cases(sizes):
    longest = {"Padding": "v" * (31 << 10)}
    trivial = {name: [Request(target, None, longest, status)] for name, (target, status) in TRIVIAL.items()}
    found = trivial | key_cases(sizes) | bulk_cases(sizes) | controller_cases(sizes)
    too_long = {"Padding": "v" * (33 << 10)}
    return {
        name: [*requests, beyond(431, "headers_too_large", requests[0].target, headers=too_long)]
        for name, requests in found.items()
    }
