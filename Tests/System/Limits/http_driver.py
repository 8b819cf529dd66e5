"""Sends the requests of http_cases.py with `http.client`, which can discard large responses and leave streams open."""

import contextlib
import dataclasses
import http.client
import json

import http_cases
from cases import BEYOND, IN_A_CROWD, LEGAL, PATIENCE, Outcome, Result, Step, concurrently, depart_repeatedly
from harness.configuration import CONTROLLER
from harness.http import get_json
from harness.waiting import eventually

MAXIMUM_RESPONSE_MIB = 256
OVERLOAD = {"overloaded", "too_many_streams", "timeout", "outcome_unknown", "conflict"}
"""`conflict` is the response to a recovery check while another one runs."""


def operations(address):
    """The tags of each operation in the server's openapi.json, by method and path."""
    paths = get_json(address, "/openapi.json", PATIENCE)["paths"]
    return {
        f"{method.upper()} {path}": operation["tags"]
        for path, methods in paths.items()
        for method, operation in methods.items()
        if method != "parameters"
    }


def encoded(request):
    if request.body is None or isinstance(request.body, bytes):
        return request
    return dataclasses.replace(request, body=json.dumps(request.body).encode(), headers=http_cases.JSON)


def judge(method, request, response):
    if response.status < 300:
        for _ in range(0 if request.is_stream else MAXIMUM_RESPONSE_MIB):
            if not response.read(1 << 20):
                break
        is_expected = request.status == 200 or request.code
        return Result(Outcome.SERVED if is_expected else Outcome.WRONG, f"status {response.status}")
    problem = {"code": request.code, "detail": "-"} if method == "HEAD" else json.loads(response.read(1 << 20))
    detail = f"status {response.status}, {problem['code']}: {problem['detail'][:300]}"
    if response.status == request.status and request.code in problem["code"]:
        return Result(Outcome.REJECTED if request.code else Outcome.SERVED, detail)
    is_overloaded = response.status == 503 if method == "HEAD" else problem["code"] in OVERLOAD
    return Result(Outcome.OVERLOADED if is_overloaded else Outcome.WRONG, detail)


def send(address, method, request, number, connections):
    """The connection stays open until the exit stack `connections` ends."""
    connection = http.client.HTTPConnection(*address, timeout=PATIENCE)
    connections.callback(connection.close)
    try:
        # A server may respond and close the connection before it has read an oversized request.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request(method, request.target.replace("#", str(number)), request.body, request.headers)
        return judge(method, request, connections.enter_context(connection.getresponse()))
    except (OSError, http.client.HTTPException, ValueError, KeyError) as error:
        return Result(Outcome.WRONG, repr(error))


class HTTPDriver:
    """Spreads concurrent clients over all servers that have the operation."""

    def __init__(self, cluster, sizes):
        self._cluster, self._sizes, self._loaded = cluster, sizes, set()
        self._cases, self._data = http_cases.cases(sizes), http_cases.data(sizes)
        self._tags = operations(cluster.http[CONTROLLER])

    def run(self, name):
        """Yields the steps of an operation's case."""
        requests = self._cases[name]
        for request in requests:
            if not request.departs:
                yield self._step(name, request, BEYOND if request.code else LEGAL, 1)
        yield self._step(name, requests[0], IN_A_CROWD, self._sizes["watches" if name == "GET /watch" else "crowd"])
        for request in requests:
            if request.departs:
                yield self._departures(name.split()[0], encoded(request))

    def _departures(self, method, request):
        address, clients = self._cluster.http[self._cluster.nodes[0]], self._sizes["departing_clients"]
        headers = request.headers | {"Host": "localhost", "Content-Length": len(request.body)}
        head = "".join(f"{field}: {value}\r\n" for field, value in headers.items())

        def depart(number):
            text = f"{method} {request.target.replace('#', str(number))} HTTP/1.1\r\n{head}\r\n"
            return depart_repeatedly(address, text.encode() + request.body, self._sizes["departure_seconds"])

        def is_served():
            with contextlib.ExitStack() as stack:
                return send(address, method, request, 0, stack).outcome is Outcome.SERVED

        results = concurrently(clients, depart)
        eventually(is_served, "the request is served after the clients have left", PATIENCE)
        return Step(f"{clients} clients that leave: {method} {request.target}", IN_A_CROWD, results)

    def _step(self, name, request, allowed, clients):
        method, request = name.split()[0], encoded(request)
        servers = [CONTROLLER] if "controller" in self._tags[name] else [*self._cluster.nodes, CONTROLLER]
        addresses = [self._cluster.http[server] for server in servers]
        if request.needs and request.needs not in self._loaded:
            self._load(request.needs)
        with contextlib.ExitStack() as stack:
            results = concurrently(
                clients, lambda number: send(addresses[number % len(addresses)], method, request, number, stack)
            )
            if request.is_stream:
                # The clients do not read these changes, so the servers have to buffer or drop them.
                self._load("watched")
        self._loaded.discard("doomed")
        label = f"{method} {request.target[:70]}" + (f" with {len(request.body)} bytes" if request.body else "")
        return Step(label if clients == 1 else f"{clients} clients: {label}", allowed, results)

    def _load(self, name):
        address = self._cluster.http[self._cluster.nodes[0]]
        for method, request in self._data[name]:
            with contextlib.ExitStack() as stack:
                result = send(address, method, encoded(request), 0, stack)
            if result.outcome is not Outcome.SERVED:
                raise OSError(f"loading {name} failed: {result.detail}")
        self._loaded.add(name)
