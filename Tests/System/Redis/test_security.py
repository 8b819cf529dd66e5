"""TLS, and AUTH with the store's tokens."""

import os
import ssl

import redis
from harness.http import SECURITY
from harness.resp import Error
from harness.waiting import eventually
from support import Case, new_cluster

TOKENS = {
    "writer": ("--permissions", "write", "--prefix", "{redis}"),
    "reader": ("--permissions", "read", "--prefix", "{redis}"),
    "stranger": ("--permissions", "write", "--prefix", "{other}"),
    "narrow": ("--permissions", "write", "--prefix", "{redis}0/"),
    "metrics": ("--permissions", "metrics"),
    "revoked": ("--permissions", "write"),
}


class SecurityTests(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = new_cluster(2, {"security_folder": "security"})
        cls.cluster.command("security", "init")
        cls.tokens = {name: cls.cluster.command("security", "add", name, *TOKENS[name]).strip() for name in TOKENS}
        cls.ca = os.path.join(cls.cluster.folder, "security", "ca.crt")
        cls.addClassCleanup(SECURITY.__init__)
        SECURITY.use(os.path.dirname(cls.ca))
        cls.enterClassContext(cls.cluster)

    def setUp(self):
        self.address = self.watch(self.cluster).redis(self.cluster.followers()[0])
        self.writer = self.login("writer")
        self.assertEqual(self.writer.pipeline([["FLUSHALL"], ["SET", "k", "secret"]]), ["OK", "OK"])

    def anonymous(self):
        return self.connect(self.address, tls=SECURITY.context)

    def login(self, name):
        connection = self.anonymous()
        self.assertEqual(connection.call("AUTH", self.tokens[name]), "OK")
        return connection

    def test_flushes_are_audited(self):
        self.assertIsInstance(self.login("reader").call("FLUSHDB"), Error)
        self.writer.pipeline([["SELECT", "7"], ["MULTI"], ["FLUSHDB"], ["DISCARD"], ["FLUSHDB", "now"]])
        self.writer.pipeline([["MULTI"], ["SELECT", "5"], ["FLUSHDB"], ["EXEC"]])

        def flushes(action):
            found = [event.get("audit", {}) for event in self.cluster.ask("/events")["events"]]
            return [(each["token"], each["target"]) for each in found if each.get("action") == action]

        self.assertEqual(eventually(lambda: flushes("redis.flushdb"), "the event"), [("writer", "database=redis db=5")])
        self.assertEqual(self.writer.call("EVAL", "if false then redis.call('flushdb') end return 1", 0), 1)
        self.assertIsInstance(self.login("reader").call("EVAL", "redis.call('flushdb')", 0), Error)
        script = "redis.call('select', 9) redis.call('flushdb') return 2"
        self.assertEqual(self.writer.pipeline([["MULTI"], ["EVAL", script, 0], ["EXEC"]])[-1], [2])
        eventually(lambda: len(flushes("redis.flushdb")) > 1, "the script's event")
        self.assertCountEqual(flushes("redis.flushdb"), [("writer", f"database=redis db={n}") for n in (5, 9)])
        self.assertIn(("writer", "database=redis"), flushes("redis.flushall"))

    def test_nothing_works_without_a_token(self):
        connection = self.anonymous()
        self.assert_error(connection.call("AUTH", self.tokens["writer"][:-2]), "WRONGPASS")
        for command in ("GET k", "FLUSHALL", "EVAL return 0", "SUBSCRIBE c", "INFO", "MULTI", "HELLO 3", "WATCH k"):
            self.assert_error(connection.call(*command.split()), "NOAUTH")
        self.assertEqual(self.writer.call("RESET"), "RESET")
        self.assert_error(self.writer.call("GET", "k"), "NOAUTH")

    def test_clients(self):
        host, port = self.address
        for protocol, username in ((2, None), (2, "default"), (3, None), (3, "writer")):
            options = {"protocol": protocol, "username": username, "password": self.tokens["writer"]}
            with redis.Redis(host, port, ssl=True, ssl_ca_certs=self.ca, socket_timeout=120, **options) as client:
                self.assertEqual(client.get("k"), b"secret")
        options = ("-h", host, "-p", port, "--tls", "--cacert", self.ca, "-a", self.tokens["reader"])
        self.assertEqual(self.output("redis-cli", *options, "GET", "k"), "secret\n")

    def test_tls_is_required(self):
        with self.assertRaises(ssl.SSLCertVerificationError):
            self.connect(self.address, tls=ssl.create_default_context())
        plain = self.connect(self.address)
        plain.send(["AUTH", self.tokens["writer"]], ["DEL", "k"])
        with self.assertRaises((ConnectionError, ValueError)):
            while True:
                self.assertIsInstance(plain.read(), Error)
        self.assertEqual(self.writer.call("GET", "k"), b"secret")

    def test_a_token_must_cover_the_whole_database(self):
        for name in ("stranger", "narrow", "metrics"):
            replies = self.anonymous().pipeline([["AUTH", self.tokens[name]], ["GET", "k"], ["DEL", "k"]])
            for reply in replies[1:]:
                self.assertIsInstance(reply, Error)
                self.assertIn(reply.code, ("NOAUTH", "NOPERM"))

    def test_a_read_only_token_changes_nothing(self):
        reader = self.login("reader")
        self.writer.call("RPUSH", "list", 1)
        self.assertEqual(reader.call("GET", "k"), b"secret")
        self.assertEqual(reader.call("EVAL", "return redis.call('get', 'k')", 0), b"secret")
        writes = ("DEL k", "FLUSHDB", "GETEX k PX 1", "BLPOP list 0", "SORT list STORE k", "PUBLISH c m", "SWAPDB 0 1")
        for command in (*writes, "SCRIPT FLUSH"):
            self.assert_error(reader.call(*command.split()), "NOPERM")
        for call in ("call", "pcall"):
            reply = reader.call("EVAL", f"return redis.{call}('del', 'k')", 0)
            self.assertIsInstance(reply, Error)
            self.assertIn("permission", reply.text)
        self.assert_error(reader.pipeline([["MULTI"], ["DEL", "k"], ["EXEC"]])[-1], "EXECABORT")
        self.assertEqual(self.writer.pipeline([["GET", "k"], ["TTL", "k"], ["LLEN", "list"]]), [b"secret", -1, 1])

    def test_revocation_reaches_open_connections(self):
        active, subscriber, waiter = (self.login("revoked") for _ in range(3))
        subscriber.call("SUBSCRIBE", "news")
        waiter.send(["BLPOP", "jobs", 0])
        self.cluster.command("security", "remove", "revoked")

        def is_rejected(connection, *commands):
            try:
                connection.send(*commands)
                return isinstance(connection.read(), Error)
            except (ConnectionError, ssl.SSLError):
                return True

        eventually(lambda: is_rejected(active, ["GET", "k"]), "the connection loses its access")
        self.assertTrue(is_rejected(subscriber))
        self.assertTrue(is_rejected(waiter))
        self.assert_error(self.anonymous().call("AUTH", self.tokens["revoked"]), "WRONGPASS")
        self.assertEqual(self.writer.call("GET", "k"), b"secret")
