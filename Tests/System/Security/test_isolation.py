"""No response shows one tenant's key names, values or token name to another tenant or to a metrics token.

The requests are generated from openapi.json. A path of the route tables that the document lacks fails the test, and so
does an operation for which no request passes validation."""

import base64
import contextlib
import http.client
import itertools
import json
import pathlib
import re
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from harness.case import Case
from harness.embedded import EmbeddedCluster
from harness.http import SECURITY, request

SOURCES = pathlib.Path(__file__).resolve().parents[3] / "Sources"
ROUTE_TABLES = (
    "Controller/HTTP/ControllerRoutes.swift",
    "Node/HTTP/NodeRoutes.swift",
    "Network/HTTP/Route+Common.swift",
)
API = json.loads((SOURCES / "Network/HTTP/Assets/openapi.json").read_text())

MARKER = "zq7marker"
# The requests name this key, so only its value has the marker.
GUESSED, OWN = "clinic/guessed", "shop/own"
FOR_METRICS = {"/metrics", "/health", "/version", "/whoami", "/livez", "/readyz", "/readyz/rollout"}
TEXTS = {
    "key": [OWN, GUESSED],
    "prefix": ["shop/", "clinic/", "c", ""],
    "name": ["worker1", "new"],
    "node": ["worker1"],
}
NUMBERS = {"partition": range(8), "limit": [1000]}


def bodies(path, key):
    """The bodies of an operation on `key`. Any other path gets the empty object."""
    get = {"op": "get", "key": key}
    return {
        "/kv/{key}": [{"value": "1"}],
        "/ttl/{key}": [{"ttl": 600}],
        "/batch": [{"operations": [get]}],
        "/txn": [{"then": [get]}],
        "/session": [{"ttl": 600, "operations": [{"op": "put", "key": key, "value": "1"}]}],
        "/redis/describe": [{"records": [{"key": key}]}],
    }.get(path, [{}])


def resolved(item):
    while "$ref" in item:
        reference, item = item["$ref"], API
        for part in reference.split("/")[1:]:
            item = item[part]
    return item


def values(parameter):
    schema, name = resolved(parameter["schema"]), parameter["name"]
    if "enum" in schema:
        return schema["enum"]
    if schema.get("type") == "boolean":
        return ["true"]
    if schema.get("type") in ("integer", "number"):
        return NUMBERS.get(name, [schema.get("default", schema.get("minimum", 1))])
    return TEXTS.get(name, ["1", "clinic/"])


def requests(path, parameters, has_body):
    """Each combination of the required parameters and the prefix, alone and with each optional parameter."""
    choices = {each["name"]: values(each) for each in parameters if each["in"] != "header"}
    required = [each["name"] for each in parameters if each.get("required")]
    bases = [dict(zip(required, chosen, strict=True)) for chosen in itertools.product(*map(choices.get, required))]
    bases += [base | {"prefix": prefix} for base in bases for prefix in choices.get("prefix", [])]
    variants = bases + [base | {name: value} for base in bases for name in choices for value in choices[name]]
    contents = [json.dumps(body) for key in TEXTS["key"] for body in bodies(path, key)] if has_body else [None]
    for variant in variants:
        query = urllib.parse.urlencode({name: value for name, value in variant.items() if f"{{{name}}}" not in path})
        for content in contents:
            yield path.format(**variant) + (f"?{query}" if query else ""), content


def operations():
    """(method, path, whether only control ports serve it, requests), with the reads first."""
    found = []
    for path, item in API["paths"].items():
        for method, operation in item.items():
            if method != "parameters":
                parameters = [resolved(each) for each in item.get("parameters", []) + operation.get("parameters", [])]
                generated = list(dict.fromkeys(requests(path, parameters, "requestBody" in operation)))
                found.append((method.upper(), path, "controller" in operation["tags"], generated))
    return sorted(found, key=lambda operation: operation[0] not in ("GET", "HEAD"))


def has_marker(data):
    """Also finds it in base64, which cursors and binary values use."""
    forms = [base64.b64encode(b"." * shift + MARKER.encode())[4:-4] for shift in range(3)]
    return any(form in data for form in (MARKER.encode(), *forms))


def exchange(address, token, method, target, body):
    """The status, and the response's headers and body. A stream is read from its first event until it pauses."""
    headers = {"Authorization": f"Bearer {token}", "Accept": "application/json"}
    if body is not None:
        headers["Content-Type"] = "application/json"
    if target.startswith("/events") and "limit" not in target and "?" in target:
        headers["Accept"] = "text/event-stream"
    if "changes=true" in target:
        headers["Last-Event-ID"] = "0"
    with contextlib.closing(http.client.HTTPSConnection(*address, timeout=60, context=SECURITY.context)) as connection:
        connection.request(method, target, body, headers)
        socket = connection.sock
        response = connection.getresponse()
        data = str(response.headers).encode()
        if method == "HEAD" or "event-stream" not in response.headers.get("Content-Type", ""):
            return response.status, data + response.read()
        data += response.read1()
        socket.settimeout(0.4)
        with contextlib.suppress(TimeoutError):
            for _ in range(2000):
                data += response.read1()
        return response.status, data


class Isolation(Case):
    def test_the_document_has_every_route(self):
        documented = {re.sub(r"\{.*", "*", path) for path in API["paths"]}
        served = {path for table in ROUTE_TABLES for path in re.findall(r'"(/[^"]*)"', (SOURCES / table).read_text())}
        # The console's files are static.
        self.assertEqual(served - documented, {"/*", "/internal/heartbeat", "/internal/tokens"})

    def plant(self):
        """Leaves the marker in keys, values, the samples of `kv top`, audit events and an unfinished restore."""
        add = ("security", "add", "--timeout", "60s", "--permissions")
        tokens = {
            "clinic": self.kv(*add, "write", MARKER, "--prefix", "clinic/"),
            "shop": self.kv(*add, "write", "shop", "--prefix", "shop/"),
            "metrics": self.kv(*add, "metrics", "metrics"),
        }
        self.kv("put", OWN, "1")
        self.use_keys(tokens["clinic"])
        for method, target in (
            ("DELETE", f"/keys?prefix=clinic/{MARKER}/old"),
            ("POST", f"/restore/floor?partition=0&counter=1&prefix=clinic/{MARKER}"),
        ):
            exchange(self.cluster.http["worker1"], tokens["clinic"], method, target, None)
        self.until(lambda: "has not reported" in str(self.cluster.ask("/health")), "the unfinished restore")
        return tokens

    def use_keys(self, token):
        for key in [GUESSED, *(f"clinic/{MARKER}/{number}" for number in range(16))]:
            body = json.dumps({"value": MARKER})
            self.assertEqual(exchange(self.cluster.http["worker1"], token, "PUT", f"/kv/{key}", body)[0], 200)

    def test_no_response_has_another_tenants_marker(self):
        cluster = self.start(EmbeddedCluster, nodes=2, secure=True)
        tokens, admin = self.plant(), self.environment["KV_TOKEN"]
        pool, shown_to_admin = self.enterContext(ThreadPoolExecutor(4)), set()
        for method, path, is_control, generated in operations():
            if path == "/top":
                self.use_keys(tokens["clinic"])
            for address in [*cluster.control.values()] + ([] if is_control else [cluster.http["worker1"]]):

                def send(token, address=address, method=method, generated=generated):
                    return list(pool.map(lambda call: exchange(address, token, method, *call), generated))

                with self.subTest(f"{method} {path}", address=address):
                    tenant, metrics = send(tokens["shop"]), send(tokens["metrics"])
                    for each, (_, data) in zip(generated * 2, tenant + metrics, strict=True):
                        self.assertFalse(has_marker(data), f"{each}: {data[:2000]}")
                    self.assertEqual({status for status, _ in metrics} == {403}, path not in FOR_METRICS)
                    statuses = [status for status, _ in tenant]
                    is_exercised = min(statuses) < 300 or statuses.count(403) > len(statuses) / 2
                    self.assertTrue(is_exercised, f"no generated request is valid: {tenant[0]}")
            # This shows that the requests find the marker where it is.
            if method == "GET" and path != "/recover" and any(has_marker(data) for _, data in send(admin)):
                shown_to_admin.add(path)
        self.assertLessEqual({"/kv/{key}", "/keys", "/backup/page", "/events", "/stream", "/top"}, shown_to_admin)

    def test_a_token_sees_its_own_audit_events_behind_those_of_others(self):
        cluster = self.start(nodes=1, secure=True)
        tokens = self.plant()
        for name in ("shop", "clinic", "clinic"):
            request(
                cluster.http["worker1"], "DELETE", f"/keys?prefix={name}/x", {"Authorization": f"Bearer {tokens[name]}"}
            )
        self.until(lambda: self.kv("events").count("prefix=clinic/x") == 2, "the events")
        self.use(tokens["shop"])
        self.assertIn("prefix=shop/x", self.kv("events", "--limit", "2"))

    def test_commands_with_a_metrics_token(self):
        self.start(nodes=1, secure=True)
        self.kv("security", "add", "m", "--permissions", "metrics", "--prefix", "a", fails="--prefix cannot be used")
        self.kv("security", "add", "m", "--permissions", "metrics")
        token = self.kv("security", "rotate", "m", "--timeout", "60s")
        self.assertRegex(self.kv("security", "list"), r"\nm +metrics +none")
        self.use(token)
        self.assertIn("partitions: 8", self.kv("status"))
        self.kv("export", fails="has metrics permission")
