"""Unmodified clients: Debian's libraries for Node, Ruby and PHP, Flask-Session and `limits`."""

import json
import pathlib

import flask
import flask_session
import limits
import redis
from support import SharedCase

CLIENTS = pathlib.Path(__file__).parent / "clients"
RESULTS = {
    "transaction": [1, 3],
    "string": "h\u00e9llo",
    "hash": {"a": "1", "b": "2"},
    "score": 0.1,
    "job": "first",
    "script": 4,
}


class LanguageTests(SharedCase):
    def check(self, *command, **more):
        self.assertEqual(json.loads(self.output(*command, *self.address)), RESULTS | more)
        self.assertEqual(self.redis.pipeline([["SELECT", 2], ["LRANGE", "jobs", 0, -1]]), ["OK", [b"second"]])

    def test_node(self):
        # Only Debian's own build of Node searches this directory.
        self.check("env", "NODE_PATH=/usr/share/nodejs", "node", CLIENTS / "node.js", message="extra")

    def test_ruby(self):
        self.check("/usr/bin/ruby", CLIENTS / "ruby.rb", message="extra")

    def test_php(self):
        self.check("/usr/bin/php", CLIENTS / "php.php", session="ada")
        self.assertEqual(self.redis.pipeline([["SELECT", 3], ["DBSIZE"]]), ["OK", 1])


class PythonTests(SharedCase):
    def browser(self, name):
        """A test client of a web application that keeps its sessions on this node."""
        app = flask.Flask(name)
        client = self.enterContext(redis.Redis(*self.cluster.redis(name), socket_timeout=120))
        app.config.update(TESTING=True, SESSION_TYPE="redis", SESSION_REDIS=client)
        flask_session.Session(app)

        @app.get("/visit")
        def visit():
            flask.session["visits"] = flask.session.get("visits", 0) + 1
            return str(flask.session["visits"])

        @app.get("/logout")
        def logout():
            flask.session.clear()
            return ""

        return app.test_client()

    def test_flask_sessions_are_shared_between_nodes(self):
        first, second = map(self.browser, self.cluster.nodes[:2])
        self.assertEqual(first.get("/visit").text, "1")
        second.set_cookie("session", first.get_cookie("session").value)
        self.assertEqual([second.get("/visit").text, first.get("/visit").text], ["2", "3"])
        (key,) = self.redis.call("KEYS", "*")
        self.assertGreater(self.redis.call("TTL", key), 0)
        second.get("/logout")
        self.assertEqual(self.redis.call("DBSIZE"), 0)

    def test_rate_limits_are_shared_between_nodes(self):
        urls = ["redis://{}:{}".format(*self.cluster.redis(name)) for name in self.cluster.nodes]
        storages = [limits.storage.storage_from_string(url, socket_timeout=120) for url in urls]
        limit = limits.parse("5/day")
        for name, strategy in limits.strategies.STRATEGIES.items():
            with self.subTest(name):
                limiters = [strategy(storage) for storage in storages]
                self.assertEqual([limiter.hit(limit, name) for limiter in limiters * 3], [True] * 5 + [False] * 4)
                self.assertEqual(limiters[0].get_window_stats(limit, name).remaining, 0)
                limiters[1].clear(limit, name)
                self.assertTrue(limiters[2].hit(limit, name))
        storages[0].reset()
        self.assertEqual(self.redis.call("DBSIZE"), 0)
