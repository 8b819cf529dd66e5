"""Encodes and sends the requests of redis_cases.py.

Replies are only searched for errors, because parsing millions of elements would take longer than serving them."""

import re
import select
import time

from cases import BEYOND, EITHER, IN_A_CROWD, LEGAL, PATIENCE, Outcome, Result, Step, concurrently, depart_repeatedly
from harness import http, resp
from harness.waiting import eventually
from redis_cases import CASES, CROWDED, DATA, constants

FLUSH_PATIENCE = 4 * PATIENCE
"""For whatever waits for a full write buffer: three `file` nodes on one disk need minutes for 300,000 keys."""
FIRST_NUMBER = 1_000_000
PLACEHOLDER = b"#######"
END = b"end of the replies"
ERROR = re.compile(rb"\n-([A-Z]+ [^\r]*)\r")
LIMIT = re.compile(
    r"nothing was changed|limit|exceed|at most|(longer|more) than|too (long|large|many)|Protocol error|^EXECABORT"
)
OVERLOAD = re.compile(r"(LOADING|UNCERTAIN|ABORTED) ")


def commands(address):
    """The names in the server's command table."""
    with resp.Connection(address) as connection:
        return {row[0].decode() for row in connection.call("COMMAND")}


class Encoder:
    def __init__(self, values):
        self._values = {name: resp.to_bytes(value) for name, value in values.items()}

    def encode(self, request, first=FIRST_NUMBER):
        pipeline = b"".join(self._command(command.strip(), first) for command in request.split(";"))
        return pipeline.replace(PLACEHOLDER, b"%d" % first)

    def count(self, text):
        return int(self._values.get(text.removeprefix("$"), text))

    def _command(self, text, first):
        if repeated := re.fullmatch(r"(?:\+\S+ )*(\S+)\* (.*)", text):
            return self._repeat(self._command(repeated[2], first), self.count(repeated[1]), first)
        count, parts = 0, []
        for group, times, word in re.findall(r"\{(.*?)\}\*(\S+)|(\S+)", text):
            if word[:1] == "+" and word[1:] in DATA:
                continue
            words, times = (group.split(), self.count(times)) if group else ([word], 1)
            encoded = b"".join(map(self._argument, words))
            parts.append(self._repeat(encoded, times, first) if group else encoded)
            count += len(words) * times
        return b"*%d\r\n" % count + b"".join(parts)

    def _argument(self, word):
        text = re.sub("^~", "copy:", word.removeprefix("@")).encode().replace(b"#", PLACEHOLDER)
        text = re.sub(rb"\$(\w+)", lambda name: self._values[name[1].decode()], text)
        return b"$%d\r\n%b\r\n" % (len(text), text)

    @staticmethod
    def _repeat(encoded, count, first):
        pieces = encoded.split(PLACEHOLDER)
        if len(pieces) == 1:
            return encoded * count
        return b"".join((b"%d" % number).join(pieces) for number in range(first, first + count))


def exchange(connection, pipeline, patience):
    """Sends and reads concurrently. Returns the first errors, and whether all replies arrived."""
    unsent, errors, tail = memoryview(pipeline), [], b"\n"
    deadline = time.monotonic() + patience
    connection.setblocking(False)
    while (remaining := deadline - time.monotonic()) > 0:
        readable, writable, _ = select.select([connection], [connection] if unsent else [], [], remaining)
        if readable:
            try:
                received = connection.recv(1 << 20)
            except ConnectionError:
                received = b""
            if not received:
                return errors, False
            # The overlap finds text that spans two reads. An error may be found twice, which does no harm.
            text = tail + received
            if len(errors) < 100 and b"-" in text:
                errors += [error.decode(errors="replace")[:300] for error in ERROR.findall(text)]
            if END in text:
                return errors, True
            tail = text[-1_024:]
        elif writable:
            try:
                unsent = unsent[connection.send(unsent[: 1 << 20]) :]
            except ConnectionError:
                # The server closes the connection after a protocol error, which is still to be read.
                unsent = unsent[:0]
    raise TimeoutError(f"no complete reply within {patience} s")


def send(address, pipeline, patience=PATIENCE, may_block=False):
    try:
        with resp.Connection(address, PATIENCE) as connection:
            errors, is_complete = exchange(connection.socket, pipeline, patience)
    except OSError as error:
        return Result(Outcome.SERVED if may_block and isinstance(error, TimeoutError) else Outcome.WRONG, str(error))
    # The test's cluster has no tokens, so this is the regular reply to AUTH.
    errors = [error for error in errors if "without any password" not in error]
    for error in errors:
        if not LIMIT.search(error) and not OVERLOAD.match(error):
            return Result(Outcome.WRONG, error)
    if errors:
        return Result(Outcome.OVERLOADED if OVERLOAD.match(errors[0]) else Outcome.REJECTED, errors[0])
    if is_complete or pipeline.startswith(resp.encode(["QUIT"])):
        return Result(Outcome.SERVED)
    return Result(Outcome.OVERLOADED, "the server closed the connection without an error")


class RedisDriver:
    """Loads data when a request first needs it. Single requests go to a follower, so that they are forwarded."""

    def __init__(self, cluster, sizes):
        self._sizes, self._loaded = sizes, set()
        self._http_addresses = [cluster.http[name] for name in cluster.nodes]
        self._encoder = Encoder(sizes | constants(sizes))
        self._addresses = [cluster.redis(name) for name in (*cluster.followers(), cluster.leader())]

    def run(self, name):
        """Yields the steps of a command's case."""
        for request in CASES[name]:
            if request[0] == "^":
                yield self._step(request, IN_A_CROWD, self._sizes["crowd"])
                continue
            if request[0] == "<":
                yield self._departures(request)
                continue
            allowed = {"!": BEYOND, "?": EITHER}.get(request[0], LEGAL)
            yield self._step(request, allowed, 1)
        yield self._step(CASES[name][0], IN_A_CROWD, self._sizes["crowd" if name in CROWDED else "clients"])

    def _step(self, request, allowed, clients):
        needed = self._prepare(request)
        pipeline = self._pipeline(self._encoder.encode(request.lstrip("!?^ ")))
        if allowed is LEGAL:
            eventually(self._has_room, "the write buffers have room", FLUSH_PATIENCE)
        patience = FLUSH_PATIENCE if "staged_keys" in request else PATIENCE
        if blocks := request[0] == "^":
            patience = self._sizes["blocked_seconds"]
        addresses = self._addresses
        results = concurrently(clients, lambda n: send(addresses[n % len(addresses)], pipeline, patience, blocks))
        if re.search("FLUSH(DB|ALL)", request):
            self._loaded.clear()
        elif allowed is BEYOND and results[0].outcome is not Outcome.REJECTED:
            # Only the rejection would have kept the data unchanged.
            self._loaded -= needed
        return Step(request if clients == 1 else f"{clients} clients: {request}", allowed, results)

    def _departures(self, request):
        encoded, clients = self._encoder.encode(request.lstrip("< ")), self._sizes["departing_clients"]
        address, seconds = self._addresses[0], self._sizes["departure_seconds"]
        results = concurrently(clients, lambda _: depart_repeatedly(address, encoded, seconds))
        # The next step must not wait behind what is left of this one.
        probe = self._pipeline(self._encoder.encode("SET out 1; SUBSCRIBE news"))
        eventually(lambda: send(address, probe).outcome is Outcome.SERVED, "the database serves again", PATIENCE)
        return Step(f"{clients} clients: {request}", IN_A_CROWD, results)

    def _has_room(self):
        """A legal request must be served, but not while earlier cases have filled a slow backend's write buffer.

        Overwrites also fill it through the journal, which has no metric, so the flush must have caught up."""
        texts = [http.request(address, "GET", "/metrics")[2] for address in self._http_addresses]
        return all(int(re.search(rb"^kv_overlay_bytes (\d+)$", text, re.M)[1]) < 24 << 20 for text in texts)

    @staticmethod
    def _pipeline(encoded):
        return encoded + resp.encode(["PING", END])

    def _prepare(self, request):
        """Returns the names of the data that the request uses directly."""
        needed = {name for name in re.findall(r"[@+]([\w:]+)", request) if name in DATA}
        for name in sorted(needed):
            self._load(name)
        for name in sorted(set(re.findall(r"~([\w:]+)", request))):
            source = f"small:{name}" if f"small:{name}" in DATA else name
            self._load(source)
            self._require(f"copying {source}", self._encoder.encode(f"COPY {source} ~{name} REPLACE"))
        return needed

    def _load(self, name):
        if name in self._loaded:
            return
        request, count, step = DATA[name]
        count = self._encoder.count(str(count))
        self._require(f"deleting {name}", resp.encode(["DEL", name]))
        for done in range(0, count, step):
            part = request.replace("KEY", name).replace("$step", str(min(step, count - done)))
            self._require(f"loading {name}", self._encoder.encode(part, FIRST_NUMBER + done))
        self._loaded.add(name)

    def _require(self, action, encoded):
        """A slow backend cannot flush as fast as the data arrives, and then rejects a command without applying it."""
        deadline = time.monotonic() + PATIENCE
        result = send(self._addresses[-1], self._pipeline(encoded))
        while (
            result.outcome is Outcome.OVERLOADED and result.detail.startswith("LOADING") and time.monotonic() < deadline
        ):
            time.sleep(0.5)
            result = send(self._addresses[-1], self._pipeline(encoded))
        if result.outcome is not Outcome.SERVED:
            raise OSError(f"{action} failed: {result.detail}")
