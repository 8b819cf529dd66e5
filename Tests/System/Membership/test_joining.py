"""Clusters with a separate controller."""

import json
import pathlib
import shutil

from harness.case import Case
from harness.cluster import Cluster
from harness.joining import join
from harness.ports import host_port
from harness.processes import Server
from harness.program import ROOT


class Joining(Case):
    def test_a_node_joins_restarts_changes_its_backend_and_leaves(self):
        cluster = self.start(nodes=2)
        self.kv("put", "key", "value")
        command = [cluster.executable, "node", "--join", cluster.url(), "--name", "extra", "--data-dir", "extra"]
        options = ["--backend", "file", "--zone", "rack2/m7", "--weight", "150"]
        server = cluster.servers["extra"] = Server("extra", command + options, self.folder / "extra.log")
        server.start()
        node = self.await_leading("extra")
        self.assertEqual((node["backend"], node["zone"], node["weight"]), ("file", "rack2/m7", 150))
        self.rejected("is taken", cluster.url(), "--name", "extra")

        cluster.servers["controller"].kill()
        server.kill()
        server.start()
        cluster.http["extra"] = ("127.0.0.1", int(node["address"].split(":")[1]))
        self.until(lambda: cluster.ask("/kv/key", "extra")["value"] == "value", "a start without the controller")
        self.assertEqual(server.stop(), 0)

        with Cluster(cluster.executable, self.folder / "other", 1) as other:
            self.kv("node", "--join", other.url(), "--data-dir", "extra", fails="another cluster")
        self.kv("backend", "convert", "--from", "extra", "--to", "lmdb:converted")
        (self.folder / "converted").rename(self.folder / "moved")
        server.command = [cluster.executable, "node", "--data-dir", "moved"]
        cluster.nodes += ("extra",)
        cluster.start()
        after = cluster.ask("/nodes/extra")
        self.assertEqual((after["id"], after["backend"], after["zone"]), (node["id"], "lmdb", "rack2/m7"))

        self.remove("extra")
        join(cluster, "extra", cluster.url("worker2"))
        self.assertGreater(self.await_leading("extra")["id"], node["id"])

    def test_a_joined_node_keeps_its_plugin_and_options(self):
        cluster = self.start(nodes=1)
        shutil.copy(f"{ROOT}/.build/plugins/libkv_rocksdb.so", self.folder)
        plugin = ["--plugin", "./libkv_rocksdb.so"]
        server = join(cluster, "extra", cluster.url(), *plugin, "--option", "cache_bytes=16MiB")
        self.await_leading("extra")
        self.assertEqual(server.stop(), 0)
        file = pathlib.Path(cluster.data("extra"), ".kv/join/cluster.json")
        saved = file.read_text()
        self.assertEqual(json.loads(saved)["nodes"][0]["backend"]["library"], f"{self.folder}/libkv_rocksdb.so")

        again = ["node", "--data-dir", cluster.data("extra"), "--join", cluster.url()]
        self.kv(*again, "--plugin", "./missing.so", fails="no library")
        self.kv(*again, *plugin, "--option", "cache_bytes=5s", fails="cache_bytes")
        server.command = [cluster.executable, *again, *plugin]
        server.start()
        cluster.await_settled()
        self.assertEqual(file.read_text(), saved)

    def test_only_force_overwrites_a_file_of_another_kind(self):
        self.start(nodes=1, secure=True)
        file = self.folder / "precious"
        for command in (["security", "save"], ["invite", "new", "--address", "127.0.0.1", "--file"], ["init"]):
            file.write_text('{"precious": true}')
            self.kv(*command, file, fails="pass --force")
            self.assertEqual(file.read_text(), '{"precious": true}')
            self.kv(*command, file, "--force")
            self.assertNotIn("precious", file.read_text())
            self.kv(*command, file, fails="already exists" if command == ["init"] else None)

    def test_a_rejected_join_changes_nothing(self):
        cluster = self.start(nodes=1)
        url = cluster.url()
        self.rejected("is taken", url, "--name", "worker1")
        self.rejected("requires --name", url)
        self.rejected("cannot be ca", url, "--name", "ca")
        self.rejected("unknown backend", url, "--name", "new", "--backend", "rocks")
        self.rejected("no library", url, "--name", "new", "--plugin", "./missing.so")
        self.rejected("map_bytes", url, "--name", "new", "--option", "map_bytes=64x")
        self.rejected("separated by /", url, "--name", "new", "--zone", "rack/")
        self.rejected("another node", url, "--name", "new", "--listen", host_port(cluster.http["worker1"]))
        self.rejected("not a valid invitation", cluster.path)
        self.kv("node", "--join", url, "--name", "new", "--data-dir", cluster.data("worker1"), fails="not empty")
        self.kv("invite", "new", "--file", "missing/new.invite", fails="missing")
        self.assertNotIn("invited", self.kv("events"))

        self.kv("invite", "new", "--ttl", "1")
        self.until(lambda: "invited" not in self.kv("status"), "the expiry")
        self.rejected("expired", "new.invite")
        self.kv("invite", "new")
        self.assertIn("new is invited", self.kv("status"))
        self.kv("remove", "new")
        self.rejected("withdrawn", "new.invite")

        cluster.kill()
        shutil.rmtree(self.folder / "data")
        cluster.start()
        self.rejected("another cluster", "new.invite")

    def test_tokens_and_an_invited_node_survive_stale_files_and_recovery(self):
        cluster = self.start(nodes=2, secure=True)
        file, admin = self.security / "tokens.json", self.environment["KV_TOKEN"]
        self.rejected("kv invite", self.environment["KV_URL"], "--name", "extra")
        self.kv("invite", "extra", "--address", "127.0.0.1")
        self.assertEqual((self.folder / "extra.invite").stat().st_mode & 0o777, 0o600)
        extra = join(cluster, "extra", "extra.invite")
        node = self.await_leading("extra")
        (self.folder / "extra.invite").unlink()

        # The invited node has its own token file, so it can learn of these changes only from the cluster.
        old = cluster.command("security", "add", "old").strip()
        stale = file.read_text()
        new = cluster.command("security", "add", "new").strip()
        app = self.kv("security", "add", "app", "--permissions", "write", "--prefix", "jobs/")
        for token in (old, new, app):
            self.await_token(token, True)
        self.until(lambda: "jobs/" in cluster.command("security", "list"), "the saved tokens")
        cluster.command("security", "remove", "app")
        self.await_token(app, False)

        self.kv("security", "remove", "admin", fails="no admin token")
        root = self.kv("security", "add", "root", "--permissions", "admin")
        self.await_token(root, True)
        self.use(root)
        extra.kill()
        for name in ("old", "admin"):
            cluster.ask(f"/tokens?name={name}", method="DELETE")
        self.until(lambda: cluster.ask("/tokens")["lagging"] == ["extra"], "the other processes")
        self.assertIn("not confirmed by extra,", self.kv("status"))

        cluster.kill()
        file.write_text(stale)
        shutil.rmtree(cluster.data("controller"))
        cluster.servers["worker1"].start()
        self.await_token(root, True)
        self.assertEqual([self.status(token, "worker1") for token in (old, admin, new)], [401, 401, 200])
        cluster.start(wait=False)
        self.await_token(root, True)
        self.kv("recover", "--yes", "--url", self.url(cluster.http["controller"]))
        cluster.await_healthy()
        self.assertEqual(cluster.ask("/nodes/extra")["id"], node["id"])
        self.assertEqual([token["name"] for token in cluster.ask("/tokens")["tokens"]], ["new", "root"])
        for token in (old, admin, app):
            self.await_token(token, False)
        self.assertNotIn(root, json.dumps(cluster.ask("/events")))

        certificate = (self.security / "extra.crt").read_text()
        cluster.command("security", "init", "--renew")
        self.assertNotEqual((self.security / "extra.crt").read_text(), certificate)
