"""Runs calls.mjs against three nodes with TLS and tokens, and checks the client's lock against the other clients'."""

import contextlib
import pathlib
import subprocess

import kvstore
from harness.case import Case
from harness.drivers import Driver
from harness.processes import inherited


class CallTests(Case):
    def test_calls(self):
        cluster = self.start(secure=True)
        cluster.await_settled()
        self.environment["NODE_EXTRA_CA_CERTS"] = self.environment["KV_CA"]
        with self.subTest("calls.mjs"):
            urls = [self.url(cluster.http[name]) for name in ("controller", *cluster.nodes)]
            command = ["node", pathlib.Path(__file__).with_name("calls.mjs"), *urls]
            subprocess.run(command, env=inherited() | self.environment, check=True, timeout=600)
        with self.subTest("locks"):
            self.check_locks()

    def check_locks(self):
        url, token, ca = (self.environment[name] for name in ("KV_URL", "KV_TOKEN", "KV_CA"))
        python = self.enterContext(kvstore.Client(url, token=token, ca=ca, timeout=60))
        javascript = self.enterContext(contextlib.closing(Driver("javascript", 60, [url], self.environment)))
        tokens = [self.kv("lock", "shared", "--", "printenv", "KV_FENCING_TOKEN")]
        tokens.append(javascript.run("lock shared 600").removeprefix("ok "))
        self.kv("lock", "shared", "--wait", "0", "--", "true", fails="shared")
        with self.assertRaises(kvstore.LockTimeout):
            self.enterContext(python.lock("shared", wait=0.2))
        self.assertEqual(javascript.run("unlock"), "ok")
        with python.lock("shared", ttl=600, wait=60) as lock:
            tokens.append(str(lock.token))
        tokens = [kvstore.FencingToken.parse(token) for token in tokens]
        self.assertEqual(tokens, sorted(set(tokens)))
