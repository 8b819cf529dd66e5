"""The loads of the profile scenario that the native generator cannot send."""

import contextlib
import pathlib
import threading
import time
import urllib.request
from collections.abc import Iterator

import coordination_client
from harness import resp
from harness.http import Connection
from harness.ports import LOOPBACK
from harness.processes import output
from machine import BenchError
from redis_load import VALUE, checked
from servers import Store, key_name, kv_binary

ROUNDS = 300
WATCHERS = 300
SCRIPT = "local n = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], 1000) return n"


def redis_round(number: int) -> list[tuple[str | int, ...]]:
    name = f"member{number * 7_919 % 10_007}"
    return [
        *(("SET", name, VALUE, "PX", 500), ("MGET", name, key_name(number)), ("INCR", "counter"), ("TTL", name)),
        *(("HSET", "hash", name, VALUE), ("HGET", "hash", name), ("HINCRBY", "hash", "count", 1)),
        *(("LPUSH", "list", VALUE, VALUE), ("RPOP", "list"), ("LRANGE", "list", 0, 9)),
        *(("SADD", "set", name), ("SISMEMBER", "set", name)),
        *(("ZADD", "sorted", number % 97, name), ("ZRANGE", "sorted", 0, 9, "WITHSCORES"), ("ZRANK", "sorted", name)),
        *(("XADD", "stream", "*", "field", VALUE), ("XREVRANGE", "stream", "+", "-", "COUNT", 5)),
        *(("MULTI",), ("INCR", name + "n"), ("EXPIRE", name + "n", 1), ("EXEC",), ("DEL", name + "n")),
        *(("EVAL", SCRIPT, 1, "limit"), ("PUBLISH", "channel", VALUE)),
    ]


def redis_commands(address: tuple[str, int]) -> None:
    with resp.Connection(address) as subscriber, resp.Connection(address) as connection:
        checked(subscriber.call("SUBSCRIBE", "channel"))
        for number in range(ROUNDS):
            for reply in connection.pipeline(redis_round(number)):
                checked(reply)
            checked(connection.call("BLPOP", "list", 1) if number % 2 else connection.call("SCAN", 0))
            checked(subscriber.read())


def http_requests(store: Store) -> None:
    """Through a node and through the controller, which forwards them."""
    for address in ((LOOPBACK, store.ports[0]), store.cluster.http["controller"]):
        with contextlib.closing(Connection(address)) as client:
            for number in range(ROUNDS):
                value = VALUE * (1_000 if number % 10 == 0 else 1)
                client.json("PUT", f"/kv/short/{number}", {"value": value, "ttl": 0.5 + number % 2 * 60})
                client.json("POST", "/kv/counter/increment", {"by": 1})
                client.json("GET", f"/kv/{key_name(number)}")
                if (status := client.ask("DELETE", f"/kv/short/{number - 1 - number % 2}")[0]) != 204:
                    raise BenchError(f"a delete returned status {status}")
            for number in range(ROUNDS // 10):
                client.json("GET", f"/keys?prefix={key_name(number * 100)[:-2]}")
            client.json("GET", "/count?prefix=bench/")


@contextlib.contextmanager
def watching(store: Store) -> Iterator[None]:
    """Follows all keys of the benchmark. Fails if no event arrives."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    stream = opener.open(f"http://{LOOPBACK}:{store.ports[0]}/watch?prefix=bench/", timeout=60)
    is_over, has_event = threading.Event(), threading.Event()

    def read() -> None:
        with stream:
            while not is_over.is_set() and (line := stream.readline()):
                if line.startswith(b"event: put"):
                    has_event.set()

    threading.Thread(target=read, daemon=True).start()
    try:
        yield
        if not has_event.wait(60):
            raise BenchError("the watch has reported no put")
    finally:
        is_over.set()


def coordinate(store: Store, seconds: float) -> None:
    """Many watchers with events and heartbeats, short and long listings, and a contended lock."""
    for load in ("prefix", "keys"):
        with coordination_client.watching("http", load, f"{load}/", WATCHERS, store.ports) as watchers:
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                watchers(coordination_client.WAVE)
    store.load(10, name="{{tag}}/{}".format)
    listings = [("list", key_name(0)[:-1], 10), ("list", "{tag}/", 10), ("list", key_name(0)[:-3], 1_000)]
    for load, key, count in (*listings, ("lock", "lock", 20)):
        coordination_client.rate("http", load, key, count, seconds / 4, store.ports)


def bulk_commands(store: Store) -> None:
    """Leaves the keys of the benchmark as they were."""
    snapshot, export = f"{store.folder}/backup.kvs", pathlib.Path(store.folder, "export.jsonl")

    def run(*arguments: str) -> str:
        return output([kv_binary(), "--url", store.cluster.url(store.members[0].name), *arguments])

    run("ls", "bench/")
    export.write_text(run("export", "--prefix", "bench/"))
    run("snapshot", "save", "--prefix", "bench/", snapshot)
    for command in (("import", str(export)), ("snapshot", "restore", snapshot)):
        run("del", "--prefix", "bench/")
        run(*command)
        run("count", "bench/")


def repair(store: Store, keys: int) -> None:
    """A node misses a write of every key."""
    node, ports = store.members[-1], store.ports
    node.stop()
    store.ports = ports[:-1]
    store.load(keys)
    store.ports = ports
    node.start()
    store.await_healthy()
