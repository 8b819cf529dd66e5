"""Revocations that must reach processes in unusual states."""

import json
import shutil

from harness import certificates
from harness.case import Case
from harness.embedded import EmbeddedCluster


class Revocation(Case):
    def test_a_removed_node_that_returns_with_its_data(self):
        cluster = self.start(nodes=4, secure=True)
        app = self.kv("security", "add", "app", "--timeout", "60s")
        server = cluster.servers["worker4"]
        server.kill()
        self.remove("worker4")
        self.kv("security", "remove", "app")
        cluster.servers["worker4"] = server
        server.start()
        self.await_token(app, False)

    def test_a_revocation_fails_until_every_process_has_confirmed_it(self):
        cluster = self.start(nodes=2, secure=True)
        tokens = [self.kv("security", "add", name, "--timeout", "60s") for name in "abcde"]
        self.until(lambda: "\ne " in cluster.command("security", "list"), "the saved tokens")
        fingerprint = next(token["id"] for token in cluster.ask("/tokens")["tokens"] if token["name"] == "d")
        (self.folder / "saved.json").write_text(json.dumps({"tokens": [], "revoked": [fingerprint]}))
        cluster.servers["worker2"].kill()
        for command in (
            "remove a",
            "rotate b",
            "add c --force",
            "restore saved.json",
            "remove e --config cluster.json",
        ):
            self.kv("security", *command.split(), "--timeout", "2s", fails="not confirmed")
        cluster.servers["worker2"].start()
        for token in tokens:
            self.await_token(token, False)
        self.kv("security", "remove", "b", "--config", "cluster.json", "--timeout", "60s")

    def test_a_revocation_in_a_file_that_no_process_reads_fails(self):
        self.start(nodes=1, secure=True).kill()
        self.cluster.command("security", "add", "app")
        self.kv("security", "remove", "app", "--config", "cluster.json", "--timeout", "1s", fails="Use --url")

    def test_a_wiped_node_while_no_controller_is_active(self):
        cluster = self.start(EmbeddedCluster, secure=True)
        admin = self.environment["KV_TOKEN"]
        self.use(self.kv("security", "add", "root", "--permissions", "admin", "--timeout", "60s"))
        self.kv("security", "remove", "admin", "--timeout", "60s")
        for name in ("worker1", "worker2"):
            cluster.servers[name].kill()
        del cluster.servers["worker2"]
        shutil.rmtree(cluster.data("worker1"))
        cluster.servers["worker1"].start()
        self.await_token(admin, False)

    def test_a_removed_node_cannot_revoke_tokens_through_a_wiped_node(self):
        cluster = self.start(EmbeddedCluster, nodes=4, secure=True)
        admin, removed = self.environment["KV_TOKEN"], certificates.context(self.security, "worker4")
        self.remove("worker4")
        for server in cluster.servers.values():
            server.kill()
        shutil.rmtree(cluster.data("worker1"))
        cluster.servers["worker1"].start()
        self.await_token(admin, True)
        revoked = [token["sha256"][:16] for token in json.loads((self.security / "tokens.json").read_text())["tokens"]]
        heartbeat = dict.fromkeys(("node", "cluster", "map_epoch", "keys", "bytes_on_disk"), 0) | {
            "name": "worker4",
            "incarnation": 7,
            "boot": 1,
            "durable": 1,
            "address": "127.0.0.1:1",
            "peer_address": "127.0.0.1:2",
            "zone": "",
            "backend": "lmdb",
            "health": {"ok": True, "reasons": []},
            "leading": [],
            "version": "0.6.0",
            "level": 11,
            "tokens": {"digest": "0", "saved": True, "ledger": {"tokens": [], "revoked": revoked}},
        }
        with certificates.connect(cluster.control["worker1"], removed) as connection:
            connection.request("POST", "/internal/heartbeat", json.dumps(heartbeat))
            connection.getresponse().read()
        self.await_token(admin, False)
        for name in ("worker2", "worker3"):
            cluster.servers[name].start()
        self.await_token(admin, True)

    def test_an_entry_deleted_from_an_older_copy_of_the_file(self):
        cluster = self.start(nodes=1, secure=True)
        file = self.security / "tokens.json"
        leaked = cluster.command("security", "add", "leaked").strip()
        self.await_token(leaked, True)
        self.until(lambda: not cluster.ask("/tokens")["lagging"], "the saved tokens")
        copy = json.loads(file.read_text())
        newer = cluster.command("security", "add", "newer").strip()
        self.await_token(newer, True)
        copy["tokens"] = [token for token in copy["tokens"] if token["name"] != "leaked"]
        file.write_text(json.dumps(copy))
        self.await_token(leaked, False)
        self.assertEqual(self.status(newer, "worker1"), 200)
