"""The requests: every operation with success, and with the errors that are easily provoked."""

import json

from harness.waiting import eventually

PATHS = {
    # Sources/Node/HTTP/NodeRoutes.swift
    "/ttl/{key}", "/count", "/session", "/top",
    "/kv/{key}", "/kv/{key}/increment", "/keys", "/batch", "/txn", "/replicas", "/watch",
    "/backup", "/backup/page", "/backup/cut", "/backup/scans", "/backup/report", "/restore/floor",
    "/livez", "/readyz", "/health", "/metrics", "/version", "/whoami", "/openapi.json",
    # Sources/Controller/HTTP/ControllerRoutes.swift, without /internal/heartbeat, which only nodes send
    "/nodes/{name}", "/nodes/{name}/dispensable", "/nodes/{name}/drain", "/nodes/{name}/undrain", "/alarm/acknowledge",
    "/nodes/{name}/hand-over", "/nodes/{name}/compact",
    "/policy", "/policy/plan", "/upgrade", "/upgrade/finish", "/recover", "/controller/retire", "/bootstrap",
    "/readyz/rollout",
    "/nodes", "/partitions", "/map", "/events", "/stream", "/history", "/redis/describe", "/",
}
"""What the servers' code tells apart."""
JSON = {"Content-Type": "application/json"}
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def refusals(ask, tags):
    """What every path refuses alike: other methods, unknown parameters, unsupported headers and bodies."""
    document = ask.record.document
    for (method, path), operation in document.operations.items():
        if not tags & set(operation["tags"]):
            continue
        target = path.replace("{key}", "refused").replace("{name}", "worker1")
        if method != "HEAD" and path != "/":
            ask(method, target + "?nonsense=1", 400, "unknown_parameter")
            ask(method, target, 400, "bad_condition", headers={"If-Unmodified-Since": "Thu, 01 Jan 2015 00:00:00 GMT"})
            ask(method, target, 400, "unsupported_header", headers={"KV-Expires-At": "1"})
            if path != "/kv/{key}":
                if path != "/ttl/{key}" or method == "GET":
                    ask(method, target, 400, "bad_condition", headers={"If-Match": '"9.9.9"'})
                ask(method, target, 400, "bad_condition", headers={"If-None-Match": "*"})
            if path not in ("/watch", "/events", "/stream"):
                ask(method, target, 400, "unsupported_header", headers={"Last-Event-ID": "1"})
            if "requestBody" not in operation:
                ask(method, target, 400, "unexpected_body", body=b'{"plan": true}', headers=JSON)
        allowed = ask("PATCH", target, 405, "method_not_allowed").headers.get("Allow", "")
        fitting = {other for other, template in document.operations if template in document.paths_of(target)}
        fitting |= {"HEAD"} if "GET" in fitting else set()
        if set(allowed.split(", ")) != fitting:
            ask.note(f"PATCH {path}", f"Allow is {allowed}, documented are {', '.join(sorted(fitting))}")


def every_server(ask):
    for (method, path), operation in ask.record.document.operations.items():
        if "every server" in operation["tags"]:
            ask(method, path, 200)
    ask("GET", "/nothing", 404, "unknown_path")
    ask("GET", "/version", 403, "foreign_host", headers={"Host": "kv.example.com"})
    ask("GET", "/version", 421, "wrong_cluster", headers={"KV-Cluster-ID": "1"})
    ask("GET", "/version", 431, "headers_too_large", headers={"Long": "long" * 10_000})


def keys(ask, node):
    """Values, conditions and numbers. `node` is one that `node=` may name."""
    key, same = f"/kv/api/{ask.name}/a%20key", f"?timeout=5000&node={node}"
    ask("GET", key, 404, "not_found")
    ask("GET", key + "?wait=1ms", 304)
    ask("GET", key + "?wait=5m", 404, "not_found", headers={"If-None-Match": '"9.9.9"'})
    for query in ("wait", "wait=30", "wait=1.5s", "wait=-1s", "wait=301s", f"wait={'9' * 30}m", "%77ait=1s"):
        ask("GET", f"{key}?{query}", 400, "bad_parameter")
    ask("GET", key + "?wait=1s&wait=1s", 400, "duplicate_parameter")
    ask("GET", key + "?wait=1s&consistency=local", 400, "bad_parameter")
    for headers in ({"If-Match": '"9.9.9"'}, {"If-None-Match": "*"}, {"If-None-Match": "no tag"}):
        ask("GET", key + "?wait=1s", 400, "bad_condition", headers=headers)
    ask("DELETE", key + "?wait=1s", 400, "unknown_parameter")
    ask("GET", "/kv/", 400, "bad_key")
    first = ask("PUT", key + same, 201, body={"value": "one"}, headers={"If-None-Match": "*"}).headers["ETag"]
    ask("PUT", key, 412, "condition_failed", body={"value": "two"}, headers={"If-None-Match": "*"})
    changed = {"value": "/w==", "encoding": "base64", "ttl": 600}
    second = ask("PUT", key, 200, body=changed, headers={"If-Match": first}).headers["ETag"]
    ask("GET", key + same + "&consistency=linearizable", 200, headers={"If-Match": second, "If-None-Match": first})
    ask("GET", key, 200, headers={"Accept": "application/octet-stream"})
    ask("GET", key, 304, headers={"Accept": "application/octet-stream", "If-None-Match": second})
    ask("GET", key, 304, headers={"If-None-Match": ask("GET", key, 200).headers["ETag"]})
    ask("GET", key, 412, "condition_failed", headers={"If-Match": first})
    ask("GET", key, 400, "bad_condition", headers={"If-Match": "no tag"})
    ask("PUT", key + "?expires_at=4102444800000", 200, body=b"raw", headers={"Content-Type": "text/plain"})
    ask("PUT", key + "?keep_ttl=true", 200, body=b"raw", headers={"Content-Type": "text/plain"})
    assert ask("GET", key, 200).content["expires_at"] == 4102444800000
    ask("PUT", key + "?ttl=600", 200, body=b"raw", headers={"Content-Type": "text/plain"})
    ask("PUT", key + "?trace=true", 200, body={"value": "traced", "keep_ttl": True})
    ask("PUT", key, 400, "malformed_json", body={"value": "two", "ttl": 1, "keep_ttl": True})
    ask("PUT", key, 400, "malformed_json", body=b"{", headers=JSON)
    ask("PUT", key, 403, "foreign_origin", body={"value": ""}, headers={"Origin": "http://kv.example.com"})
    ask("PUT", key, 413, "value_too_large", body={"value": "v" * (1 << 20 | 1)})
    ask("POST", key + "/increment", 409, "not_a_number")
    ask("POST", key + "/increment", 413, "body_too_large", body=b" " * 2_000, headers=JSON)
    ask("POST", key + "/increment", 415, "form_body", body=b"by=1", headers=FORM)
    ask("DELETE", key, 412, "condition_failed", headers={"If-Match": first})
    ask("DELETE", key + same, 204, headers={"If-Match": "*"})
    ask("DELETE", key, 204, headers={"If-None-Match": "*"})
    ask("POST", key + "/increment" + same, 200, body={"by": -2, "ttl": 600})


def named_nodes(controller, nodes):
    """What single nodes hold."""
    controller("PUT", "/kv/a", 200, body={"value": "one"})
    place = controller("GET", "/map?key=a", 200).content
    stranger = next(node for node in nodes if node.name not in place["replicas"])
    controller("GET", f"/kv/a?consistency=local&node={place['leader']}", 200)
    controller("GET", f"/kv/a?consistency=local&node={stranger.name}", 404, "not_a_member")
    controller("GET", "/kv/a?node=nobody", 404, "unknown_node")
    stranger("GET", f"/kv/a?node={place['leader']}", 400, "another_node")


def lists(ask, node):
    """Pages, batches, members. `node` is one that `node=` may name."""
    prefix = f"lists/{ask.name}/"
    puts = [{"op": "put", "key": f"{prefix}{name}", "value": name, "ttl": 600} for name in ("a/1", "a/2", "b", "c")]
    puts += [{"op": "increment", "key": f"{prefix}number"}, {"op": "increment", "key": f"{prefix}number", "by": 2}]
    others = [{"op": op, "key": f"{prefix}{name}"} for op in ("get", "delete") for name in ("c", "nothing")]
    ask("POST", f"/batch?timeout=5000&node={node}", 200, body={"operations": puts + others})
    # This comes first, because the tombstone is soon purged.
    ask("GET", f"/replicas?key={prefix}c", 200)
    ask("POST", "/batch?stream=true", 200, body={"operations": [{"op": "get", "key": f"{prefix}number"}]})
    ask("POST", "/batch", 400, "malformed_json", body={"operations": [{"op": "put", "key": "a"}]})
    ask("POST", "/batch", 413, "body_too_large", body=b" " * (4 << 20), headers=JSON)
    ask("POST", "/batch", 415, "form_body", body=b"a=b", headers=FORM)
    page = ask("GET", f"/keys?prefix={prefix}&delimiter=/&limit=1", 200).content
    ask("GET", f"/keys?values=true&limit=2&node={node}&cursor={page['next_cursor']}", 200)
    ask("GET", f"/keys?consistency=local&node={node}", 200)
    ask("GET", f"/keys?preview=1&prefix={prefix}", 200)
    ask("GET", f"/keys?match=*&prefix={prefix}", 200)
    ask("GET", f"/keys?partial=true&prefix={prefix}", 200)
    known = {"If-None-Match": ask("GET", f"/keys?prefix={prefix}&wait=5m", 200).headers["ETag"]}
    ask("GET", f"/keys?prefix={prefix}", 304, headers=known)
    ask("GET", f"/keys?prefix={prefix}&wait=1ms", 304, headers=known)
    for query in ("wait=6m", "wait=1s&partial=true", "wait=1s&consistency=local"):
        ask("GET", f"/keys?{query}", 400, "bad_parameter")
    ask("GET", "/keys?limit=0", 400, "bad_parameter")
    ask("GET", "/keys?cursor=no+cursor", 400, "bad_cursor")
    ask("GET", f"/replicas?key={prefix}b&node={node}", 200)
    ask("GET", "/replicas?key=nothing", 404, "not_found")
    ask("GET", "/replicas", 400, "missing_parameter")
    transactions(ask, node, "{" + prefix + "}")
    ttls(ask, node, f"/ttl/{prefix}b")
    prefixes(ask, node, prefix)


def ttls(ask, node, path):
    query = f"?timeout=5000&node={node}"
    ask("GET", path + query, 200)
    ask("GET", "/ttl/nothing", 404, "not_found")
    for method, content in (("PUT", {"body": {"ttl": 600}}), ("DELETE", {})):
        ask(method, path + query, 200, headers={"If-Match": "*"}, **content)
        ask(method, path, 412, "condition_failed", headers={"If-Match": '"9.9.9"'}, **content)
        ask(method, "/ttl/nothing", 404, "not_found", **content)
    for body in (b"", b"{}", b'{"ttl":null}', b'{"ttl":0}', b'{"ttl":1,"value":"x"}'):
        ask("PUT", path, 400, "malformed_json", body=body, headers=JSON)
    ask("PUT", path, 413, "body_too_large", body=b" " * 2000, headers=JSON)


def ranges(ask, prefix):
    for name in "abc":
        ask("PUT", f"/kv/{prefix}{name}", 200, body={"value": name})
    bounds = f"?start={prefix}b&end={prefix}c"
    found = (
        [entry["key"] for entry in ask("GET", "/keys" + bounds, 200).content["keys"]],
        ask("GET", "/count" + bounds, 200).content["count"],
        ask("GET", f"/kv/{prefix}b?raw=true", 200).content,
    )
    if found != ([f"{prefix}b"], 1, b"b"):
        ask.note("the range from b to c", f"its keys, count and raw value are {found}")
    ask("DELETE", f"/keys{bounds}&prefix={prefix}", 400, "unknown_parameter")


def prefixes(ask, node, prefix):
    ranges(ask, f"{prefix}range/")
    query = f"?prefix={prefix}&timeout=5000&node={node}&cursor=AA"
    ask("GET", "/count" + query, 200)
    ask("DELETE", "/keys?all=true&dry_run=true", 200)
    ask("DELETE", "/keys" + query, 200)
    for empty in ("", "?prefix=", "?all=false", "?prefix=&all="):
        ask("DELETE", "/keys" + empty, 400, "missing_parameter")
    ask("DELETE", "/keys?prefix=%C3", 400, "bad_parameter")
    ask("GET", "/count?cursor=no+cursor", 400, "bad_cursor")
    ask("GET", f"/top?limit=100&node={node}", 200)
    ask("GET", "/top?limit=0", 400, "bad_parameter")


def transactions(ask, node, key):
    """All or nothing. `key` begins the names of keys of one slot."""
    both = {"then": [{"op": "put", "key": f"{key}{name}", "value": name} for name in "ab"]}
    ask("POST", f"/txn?timeout=5000&node={node}", 200, body=both)
    reads = {"else": [{"op": "get", "key": f"{key}{name}"} for name in "ac"]}
    ask("POST", "/txn", 200, body={"if": [{"key": f"{key}a", "value": "b"}, {"key": f"{key}c", "absent": True}], **reads})
    ask("POST", "/txn", 409, "not_a_number", body={"then": [{"op": "increment", "key": f"{key}a"}]})
    ask("POST", "/txn", 400, "different_slots", body={"then": [{"op": "get", "key": "a"}, {"op": "get", "key": "b"}]})
    ask("POST", "/txn", 400, "duplicate_key", body={"then": [{"op": "get", "key": "a"}, {"op": "get", "key": "a"}]})
    long = [{"op": "put", "key": f"{key}{name}", "value": "v" * 600_000} for name in "ab"]
    ask("POST", "/txn", 413, "transaction_too_large", body={"then": long})
    ask("POST", "/txn", 415, "form_body", body=b"a=b", headers=FORM)
    ask("POST", "/txn", 413, "body_too_large", body=b" " * (9 << 20), headers=JSON)


def sessions(ask, node):
    def send(op, status, ttl=600, **fields):
        body = {"ttl": ttl, "operations": [{"op": op, "key": "session", **fields}]}
        (result,) = ask("POST", f"/session?timeout=5000&node={node}", 200, body=body).content["results"]
        assert result["status"] == status, result
        return result.get("receipt")

    first = send("put", 200, value="one")
    second = send("renew", 200, ttl=700, receipt=first)
    assert send("renew", 409, receipt=first) == second
    third = send("put", 200, value="two")
    send("delete", 412, receipt=second)
    send("delete", 204, receipt=third)
    send("renew", 404, receipt=third)
    ask("POST", "/session", 400, "malformed_json", body={"operations": []})
    ask("POST", "/session", 415, "form_body", body=b"a=b", headers=FORM)
    ask("POST", "/session", 413, "body_too_large", body=b" " * (9 << 20), headers=JSON)


def backups(ask, node):
    ask("GET", f"/backup?node={node}", 200)
    scan = f"/backup/page?partition=0&id={ask.port}&prefix=api&node={node}"
    cursor = json.loads(ask("GET", scan, 200).content.partition(b"\n")[0])["cursor"]
    ask("GET", f"{scan}&cursor={cursor}", 200)
    ask("GET", f"{scan}&cursor=1", 400, "bad_cursor")
    ask("GET", "/backup/page?partition=0", 400, "missing_parameter")
    ask("GET", "/backup/page?partition=9999&id=1", 400, "bad_parameter")
    backup = f"id={ask.port}&prefix=%7Bapi%7D&node={node}"
    for partition in ask("POST", f"/backup/cut?{backup}", 200).content["unavailable"]:
        ask("GET", f"/backup/page?{backup}&partition={partition}&pass=0", 200)
    ask("POST", f"/backup/cut?{backup}", 200)
    ask("GET", f"/backup/scans?{backup}", 200)
    ask("DELETE", f"/backup/scans?{backup}", 204)
    ask("POST", "/backup/cut", 400, "missing_parameter")
    counts = "written=1&present=0&deleted=0&skipped=0&rejected=0"
    ask("POST", f"/backup/report?action=save&outcome=ok&keys=1&bytes=2&prefix=a&node={node}", 204)
    ask("POST", f"/backup/report?action=restore&outcome=failed&mode=keep&partitions=0-3,7&{counts}", 204)
    ask("POST", "/backup/report?action=restore&outcome=ok&mode=keep&partitions=1+prefix=", 400, "bad_parameter")
    ask("POST", "/backup/report?action=restore&outcome=ok", 400, "bad_parameter")
    ask("POST", f"/restore/floor?partition=0&counter=1&prefix=a&partitions=0&node={node}", 200)
    ask("POST", f"/restore/floor?partition=0&counter={2**61 + 1}", 400, "bad_parameter")


def watches(ask, other):
    """Changes, made through another server."""
    def change():
        other("PUT", "/kv/watched/a", 200, body={"value": "one"})
        other("DELETE", "/kv/watched/a", 204)
        other("PUT", "/kv/watched/b", 200, body={"value": "two", "ttl": 0.1})

    events = {"reset", "put", "delete", "expire", "heartbeat"}
    found = ask.messages("/watch?prefix=watched/&values=true", events, meanwhile=change)
    ids = [message["id"] for message in found if "id" in message]
    if ids:
        ask.messages("/watch", {"heartbeat"}, headers={"Last-Event-ID": ids[-1]})
    ask.messages("/watch?key=watched/a", {"reset", "put", "delete"}, meanwhile=change)
    ask("GET", "/watch?key=a&prefix=a", 400, "bad_parameter")
    ask.messages("/watch?heartbeat=60", {"reset"})
    ask("GET", "/watch?heartbeat=61", 400, "bad_parameter")
    ask("GET", "/watch?key=", 400, "bad_key")
    ask("GET", "/watch", 400, "bad_event_id", headers={"Last-Event-ID": "none"})


def cluster(ask):
    """The controller's view of a cluster that is well."""
    for path in ("/", "/nodes", "/partitions", "/map", "/map?key=a", "/events?after=0&limit=1000"):
        ask("GET", path, 200)
    page = ask("GET", "/", 200).headers["ETag"]
    ask("GET", "/", 304, headers={"If-None-Match": page})
    ask("GET", "/map?key=", 400, "bad_key")
    ask("GET", "/nodes/worker1", 200)
    ask("GET", "/nodes/nobody", 404, "unknown_node")
    ask("GET", "/nodes/worker1/dispensable", 200)
    ask("GET", "/nodes/nobody/dispensable", 200)
    ask("GET", "/events?limit=0", 400, "bad_parameter")
    ask.messages("/events?after=0", {"cluster_created"})
    ask.messages("/events", {"cluster_created"}, headers={"Last-Event-ID": "0"})
    ask.messages("/stream", {"state"})
    ask.messages("/stream?changes=true", {"state", "changes", "event"}, headers={"Last-Event-ID": "0"})
    ask("GET", "/history", 200)
    ask("GET", "/history?range=7d&node=worker1", 200)
    ask("GET", "/history?node=nobody", 404, "unknown_node")
    ask("GET", "/history?range=1y", 400, "bad_parameter")
    ask("POST", "/alarm/acknowledge", 409, "conflict")
    ask("GET", "/policy", 200)
    ask("GET", "/policy/plan?replicas=2&write_quorum=2&read_quorum=1", 200)
    ask("GET", "/policy/plan?replicas=3&write_quorum=1", 400, "bad_policy")
    ask("GET", "/policy/plan?replicas=9", 409, "conflict")
    ask("PUT", "/policy", 200, body={"replicas": 3, "write_quorum": 2, "read_quorum": 2})
    ask("PUT", "/policy", 400, "bad_policy", body={"replicas": 3, "write_quorum": 1, "read_quorum": 1})
    ask("PUT", "/policy", 400, "bad_policy", body=b"three", headers=JSON)
    ask("PUT", "/policy", 409, "conflict", body={"replicas": 9})
    ask("PUT", "/policy", 413, "body_too_large", body=b" " * (5 << 10), headers=JSON)
    records = [{"key": "{jobs}!root", "value": "/2t2cmVkaXMBEQ=="}, {"key": "plain", "value": "/w=="}]
    ask("POST", "/redis/describe", 200, body={"records": records})
    ask("POST", "/redis/describe", 400, "bad_parameter", body={"records": records * 101})
    ask("POST", "/redis/describe", 400, "malformed_json", body={"records": [{"key": "a", "value": "?"}]})
    ask("GET", "/upgrade", 200)
    ask("POST", "/upgrade/finish", 200)
    ask("POST", "/controller/retire", 409)
    ask("POST", "/bootstrap", 200)
    ask("POST", "/bootstrap?from=joined", 200)
    ask("GET", "/recover?include=worker1&exclude=worker1", 400, "bad_parameter")
    ask("GET", "/readyz/rollout", 200)
    ask("PUT", "/policy", 400, "bad_policy", body=b'{"replicas": 3, "writeQuorum": 3}', headers=JSON)
    plan = ask("GET", "/recover", 200).content["plan"]
    ask("GET", f"/recover?plan={plan}", 200)
    ask("GET", "/recover?restored=worker1&accept_loss=true&include=worker2&exclude=worker3&stopped=worker3", 200)
    ask("GET", "/recover?exclude=nobody", 404, "unknown_node")
    ask("GET", "/recover?restored=nobody", 404, "unknown_node")
    ask("POST", "/recover", 409, "conflict")


def departures(controller, leaving, staying):
    """One of four nodes is taken out of service; then no other can be."""
    controller("POST", f"/nodes/{leaving.name}/undrain", 409, "conflict")
    controller("POST", f"/nodes/{leaving.name}/drain", 415, "form_body", headers=FORM)
    controller("POST", "/nodes/nobody/drain", 404, "unknown_node")
    controller("POST", f"/nodes/{leaving.name}/drain?plan=true", 200)
    controller("POST", "/nodes/nobody/hand-over", 404, "unknown_node")
    controller("POST", f"/nodes/{staying.name}/hand-over", 202)
    controller("POST", "/nodes/nobody/compact", 404, "unknown_node")
    controller("POST", f"/nodes/{staying.name}/compact", 202)
    for action in ("drain", "undrain"):
        controller("POST", f"/nodes/{leaving.name}/{action}", 202)
        controller("GET", "/partitions", 200)
    controller("DELETE", f"/nodes/{leaving.name}?after_stop=true", 202)
    eventually(lambda: controller.look(f"/nodes/{leaving.name}").content.get("drained"), f"{leaving.name} is drained")
    leaving("PUT", "/kv/drained", 200, body={"value": "one"})
    controller("DELETE", f"/nodes/{leaving.name}", 202)
    controller("DELETE", f"/nodes/{staying.name}", 409, "conflict")
    eventually(lambda: leaving.look("/readyz").status == 503, f"{leaving.name} knows that it was removed")
    leaving("GET", "/readyz", 503, "not_ready")
    leaving("GET", "/health", 503)


def losses(controller, left, dead):
    """Two of three nodes were killed."""
    eventually(lambda: "alarm" in controller.look("/health").content, "the controller has noticed the loss")
    for path in ("/health", "/nodes", f"/nodes/{dead}", "/partitions", "/map", "/map?key=a", "/events"):
        controller("GET", path, 200)
    controller.messages("/stream", {"state"})
    controller("GET", f"/kv/a?node={dead}", 503, "node_unreachable")
    left("GET", "/health", 200)
    left("PUT", "/kv/a?timeout=100", 503, body={"value": "one"})
    left("POST", "/batch?timeout=100", 200, body={"operations": [{"op": "put", "key": "a", "value": "one"}]})
    left("POST", "/txn?timeout=100", 503, body={"then": [{"op": "put", "key": "a", "value": "one"}]})
    left("GET", "/replicas?key=a", 200)
    controller("POST", "/alarm/acknowledge?split=true", 409, "conflict")
    controller("POST", "/alarm/acknowledge?split=false", 200)
    controller("POST", "/recover", 409, "conflict")
    names = f"restored={left.name}&include={left.name}&exclude={dead}&stopped={dead}"
    plan = controller("GET", f"/recover?{names}", 200).content["plan"]
    controller("POST", f"/recover?accept_loss=true&plan=0&{names}", 409, "conflict")
    controller("POST", f"/recover?accept_loss=true&plan={plan}&{names}", 200)
