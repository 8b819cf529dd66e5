"""Seeded random data for every front end, and what clients can read of a cluster."""

import base64
import hashlib
import time
import urllib.parse

from harness.http import Rejected, request
from harness.resp import Connection, Error
from harness.waiting import eventually

DATABASES = ("redis", "other")
MAGIC = b"\xffkvredis\x01"
REDIS_VALUE_BYTES = 8 << 20
LARGEST_ELEMENT = REDIS_VALUE_BYTES - (128 << 10)
"""Leaves room for a header with the longest key."""
CENTURY = 3_153_600_000
HTTP_KEYS = [
    *(f"app/{number}" for number in range(12)),
    *("k" * 480, "€" * 160, "app/" + "😀" * 119, "\ufeffmark", "\u00e9", "e\u0301", "\U0010ffff"),
    *(".", "..", "/", "a//b/../c", "a/increment", " ", "%", "%00", "a+b?c#d&e", '"\\', "\x01\t\n\r\x1b[2J\x7f\x85"),
    *("{}", "{cart}0/item", "{cart}!root", "{cart}!p/1/1", "{Redis}0/key", "{redis"),
]
REDIS_KEYS = [
    *(b"key:%d" % number for number in range(8)),
    *(b"", b"\0", b"%", b"%#", b"\xff\xfe", b"!root", b"{tag}", "\ufeff€".encode(), b"k" * 400, b"k" * 401),
    b"\xfe" * 30_000,
]
SCRIPTS = [b"return %d" % number for number in range(4)]
READS = {
    "string": ["GET"],
    "list": ["LRANGE", 0, -1],
    "set": ["SMEMBERS"],
    "hash": ["HGETALL"],
    "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
    "stream": ["XRANGE", "-", "+"],
}


def checked(connection, commands):
    replies = connection.pipeline(commands)
    for reply in replies:
        if isinstance(reply, Error):
            raise AssertionError(reply.text)
    return replies


class Writer:
    """Two runs use the same keys, so the second one overwrites, deletes and adds."""

    def __init__(self, random, largest=(1 << 20) + 1):
        """`largest` is the size of the largest Redis values."""
        self.random, self.largest = random, largest

    def write(self, cluster):
        for _ in range(30):
            self.random.choice([self.put] * 4 + [self.transact, self.count, self.change])(cluster)
        for database in DATABASES:
            with Connection(cluster.redis(self.random.choice(cluster.nodes), database)) as connection:
                for _ in range(self.random.choice([0, 3, 20, 20])):
                    checked(connection, self.redis_commands())

    def value(self, largest):
        pick = self.random
        if pick.random() < 0.02:
            return pick.randbytes(largest)
        special = [b"", b"\0", MAGIC, MAGIC + b"\x11", b"\xef\xbb\xbftext", b'{"value":"x"}']
        return pick.choice([*special, *(pick.randbytes(pick.randrange(size)) for size in (10, 10, 100, 5_000))])

    def ttl(self):
        return self.random.choice([None, None, None, 0.001, 0.3, 86_400.001, CENTURY])

    def ask(self, cluster, method, path, body=None, allowed=()):
        headers = {"Content-Type": "application/octet-stream"} if body is not None else {}
        status, _, answer = request(cluster.http[self.random.choice(cluster.nodes)], method, path, headers, body)
        if status >= 300 and status not in allowed:
            raise Rejected(path, status, answer)

    def path(self, root="kv"):
        return f"/{root}/{urllib.parse.quote(self.random.choice(HTTP_KEYS), safe='')}?timeout=25000"

    def put(self, cluster):
        ttl = self.ttl()
        self.ask(cluster, "PUT", self.path() + (f"&ttl={ttl}" if ttl else ""), self.value(1 << 20))

    def change(self, cluster):
        self.ask(cluster, "DELETE", self.path(self.random.choice(["kv", "ttl"])), allowed=[404])

    def transact(self, cluster):
        def operation(number):
            key, value = f"{{account}}{number}", base64.b64encode(self.value(100_000)).decode()
            put = {"op": "put", "key": key, "value": value, "encoding": "base64", "ttl": self.ttl()}
            return self.random.choice([put, put, {"op": "delete", "key": key}])

        operations = [operation(number) for number in self.random.sample(range(8), 3)]
        cluster.ask("/txn?timeout=25000", method="POST", document={"then": operations})

    def count(self, cluster):
        key, by = f"counter/{self.random.randrange(4)}", self.random.choice([1, -1, 2**63 - 1, -(2**63)])
        operations = [{"op": "increment", "key": key, "by": by, "ttl": self.ttl()}]
        cluster.ask("/batch?timeout=25000", method="POST", document={"operations": operations})

    def redis_commands(self):
        pick = self.random
        key, other = pick.sample(REDIS_KEYS, 2)
        if pick.random() < 0.15:
            rare = [["FLUSHDB"], ["FLUSHALL"], ["SWAPDB", 0, 15], ["SCRIPT", "FLUSH"], ["DEL", key]]
            return [pick.choice([*rare, *(["SCRIPT", "LOAD", script] for script in SCRIPTS)])]
        commands = [["SELECT", pick.choice([0, 0, 1, 15])], ["DEL", key], *self.filling(key)]
        commands += pick.choice([[], [], [["RENAME", key, other], ["COPY", other, key]]])
        expiries = [["PEXPIRE", 1], ["PEXPIRE", 300], ["EXPIRE", 86_400], ["EXPIRE", 9_999_999_999]]
        expiries += [["EXPIREAT", 253_402_300_799], ["PEXPIREAT", 2**63 - 1]]
        name, *when = pick.choice(expiries + [["PERSIST"]] * 6)
        return [*commands, [name, key, *when]]

    def filling(self, key):
        """A collection has pages from 2 KiB on, and long elements have their own."""
        pick = self.random
        items = [b"%d" % number + pick.randbytes(20) for number in range(pick.choice([1, 3, 150]))]
        items.append(self.value(self.largest))
        scores = ["-inf", "inf", 0, 1e-300, -1.5, 2**53]
        return pick.choice(
            [
                [["SET", key, self.value(self.largest)]],
                [["INCRBY", key, pick.choice([1, 2**63 - 1])]],
                [["RPUSH", key, *items]],
                [["SADD", key, *items]],
                [["HSET", key, *(word for item in items for word in (item, item[:30]))]],
                [["ZADD", key, *(word for item in items for word in (pick.choice(scores), item))]],
                [["XADD", key, f"{number + 1}-{2**64 - 1}", "f", item] for number, item in enumerate(items)],
            ]
        )


def records(cluster, prefix=""):
    """The value and the expiry time of each stored key."""
    found, query = {}, {"prefix": prefix, "limit": 1000, "values": "true"}

    def complete_page():
        try:
            page = cluster.ask("/keys?" + urllib.parse.urlencode(query), cluster.nodes[0])
        except Rejected as error:
            if error.status != 503:
                raise
            return None
        return None if page["incomplete"] else page

    while query.get("cursor", "") is not None:
        page = eventually(complete_page, "all partitions are listed")
        for entry in page["keys"]:
            value = base64.b64decode(entry["value"]) if entry.get("encoding") else entry["value"].encode()
            found[entry["key"]] = (value, entry.get("expires_at"))
        query["cursor"] = page["next_cursor"]
    return found


def is_lasting(expires_at):
    return expires_at is None or expires_at > (time.time() + 600) * 1000


def redis_contents(connection):
    scripts = zip(SCRIPTS, stored_scripts(connection), strict=True)
    found = {("script", script): (exists, None) for script, exists in scripts}
    for number in range(16):
        keys = checked(connection, [["SELECT", number], ["KEYS", "*"]])[1]
        for key in keys:
            expiry, kind = checked(connection, [["PEXPIRETIME", key], ["TYPE", key]])
            if expiry == -1 or is_lasting(expiry):
                value = checked(connection, [[READS[kind][0], key, *READS[kind][1:]]])[0]
                found[number, key] = (kind, value, expiry)
    return found


def stored_scripts(connection):
    return checked(connection, [["SCRIPT", "EXISTS", *(hashlib.sha1(script).hexdigest() for script in SCRIPTS)]])[0]


def contents(cluster):
    """Everything that does not expire during a test, by its stored key or its database's prefix, and a detail."""
    prefixes = tuple(f"{{{database}}}" for database in DATABASES)
    found = {
        (key, None): entry
        for key, entry in records(cluster).items()
        if not key.startswith(prefixes) and is_lasting(entry[1])
    }
    for database, prefix in zip(DATABASES, prefixes, strict=True):
        with Connection(cluster.redis(database=database)) as connection:
            found |= {(prefix, name): value for name, value in redis_contents(connection).items()}
    return found


def wipe(cluster):
    """Deduplication records and tasks of the reclaimer can appear during a prefix delete."""
    while records(cluster):
        cluster.ask("/keys?all=true&timeout=60000", method="DELETE")
