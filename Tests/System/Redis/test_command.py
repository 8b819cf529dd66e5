"""How `kv` shows the records of a Redis database."""

import base64
import contextlib
import json
import pty
import subprocess

from harness.processes import inherited
from support import SharedCase


class CommandTests(SharedCase):
    def kv(self, *arguments, stdout=subprocess.PIPE):
        command = [self.cluster.executable, "--url", self.cluster.url(), "--timeout", "30s", *arguments]
        return subprocess.run(command, stdout=stdout, env=inherited(), timeout=300, check=True).stdout

    def on_terminal(self, *arguments):
        """The lines of the output, which must fit the terminal's buffer."""
        reader, writer = pty.openpty()
        with open(reader, "rb", buffering=0) as terminal:
            with open(writer, "wb") as output:
                self.kv(*arguments, stdout=output)
            data = b""
            # Linux reports the end with EIO.
            with contextlib.suppress(OSError):
                while part := terminal.read(4096):
                    data += part
        return data.decode().splitlines()

    def stored(self, name):
        """FLUSHALL changes the prefix of the stored keys."""
        return next(key for key in self.kv("ls", "{redis}").decode().splitlines() if key.endswith("/" + name))

    def test_a_terminal_gets_the_type_count_and_first_elements(self):
        self.redis.call("RPUSH", "shown-list", *range(3000))
        self.redis.call("ZADD", "shown-zset", 1.5, "\x1b[2J", 2, b"\xff", 3, "é" * 101)
        zset = self.stored("shown-zset")
        self.assertEqual(
            self.on_terminal("get", self.stored("shown-list")),
            ["Redis list, 3000 elements", *map(str, range(20)), "… 2980 more"],
        )
        self.assertEqual(
            self.on_terminal("get", zset),
            ["Redis sorted set, 3 members", "\\u{1b}[2J\t1.5", "\\xff\t2", "é" * 100 + "…\t3"],
        )
        [line] = self.on_terminal("ls", "--values", zset)
        self.assertIn(f"{zset}\tRedis sorted set, 3 members: \\u{{1b}}[2J 1.5, \\xff 2, é", line)
        self.assertEqual(self.on_terminal("get", "{redis}!root"), ["Redis internal record: database directory"])

    def test_pipes_and_json_get_the_stored_bytes(self):
        self.redis.call("HSET", "piped", "a", "b")
        key = self.stored("piped")
        value = self.kv("get", key)
        self.assertTrue(value.startswith(b"\xffkvredis"), value)
        self.assertEqual(self.kv("ls", "--values", key), b"%b\t%b\n" % (key.encode(), value))
        self.assertEqual(base64.b64decode(json.loads(self.kv("get", key, "-o", "json"))["value"]), value)
        self.assertIn(b"Redis hash, 1 field: a b", self.kv("get", key, "-o", "table"))
