"""The end of a certificate's access, CA replacement, token backups and the audit trail."""

import hashlib
import json
import pathlib
import shutil
import subprocess
import time

from harness import certificates
from harness.case import Case
from harness.embedded import EmbeddedCluster
from harness.http import SECURITY, Connection, request
from harness.joining import join


class Certificates(Case):
    def test_only_members_have_access(self):
        cluster = self.start(EmbeddedCluster, nodes=4, secure=True)
        self.kv("put", "key", "secret")
        (self.folder / "spare.invite.new").write_text("the user's")
        self.kv("invite", "spare", "--address", "127.0.0.1")
        self.assertEqual((self.folder / "spare.invite.new").read_text(), "the user's")
        member, removed, spare = (certificates.context(self.security, n) for n in ("worker2", "worker4", "spare"))
        ports = [addresses[name] for addresses in (cluster.http, cluster.control) for name in ("worker1", "worker3")]
        self.assertEqual([certificates.status(port, spare, "/kv/key") for port in ports], [403] * 4)
        self.kv("remove", "spare")

        opened = [self.enterContext(certificates.connect(port, removed)) for port in ports]
        self.assertEqual([certificates.ask(connection, "/kv/key")[0] for connection in opened], [200] * 4)
        opened[0].request("GET", "/watch?key=key")
        self.remove("worker4")
        for connection in opened:
            certificates.await_close(connection)
        for port in ports:
            self.assertEqual(certificates.status(port, member, "/backup"), 200)
            for path in ("/kv/key", "/keys", "/backup", "/metrics", "/map", "/events", "/join?name=new"):
                self.assertEqual([certificates.status(port, tls, path) for tls in (removed, spare)], [403, 403], path)
        with certificates.connect(cluster.control["worker1"], removed) as connection:
            self.assertEqual(certificates.ask(connection, "/health"), (200, '{"cluster":""}\n'))

    def test_a_reused_name_does_not_revive_its_earlier_certificate(self):
        cluster = self.start(EmbeddedCluster, nodes=1, secure=True)
        self.kv("put", "key", "secret")
        self.kv("invite", "extra", "--address", "127.0.0.1")
        withdrawn, issued = certificates.context(self.security, "extra"), int(time.time())
        self.kv("remove", "extra")
        self.until(lambda: int(time.time()) > issued, "a later second, which is the resolution of a certificate")
        self.kv("invite", "extra", "--address", "127.0.0.1")
        join(cluster, "extra", "extra.invite")
        self.await_leading("extra")
        current = certificates.context(self.security, "extra")
        self.kv("security", "init", "--renew", "--config", cluster.path)
        renewed = certificates.context(self.security, "extra")
        for port in (cluster.http["worker1"], cluster.control["worker1"], cluster.http["extra"]):
            statuses = [certificates.status(port, tls, "/kv/key") for tls in (withdrawn, current, renewed)]
            self.assertEqual(statuses, [403, 200, 200])
        with certificates.connect(cluster.control["worker1"], withdrawn) as connection:
            self.assertEqual(certificates.ask(connection, "/internal/heartbeat", "POST")[0], 403)

    def test_the_ca_is_replaced_without_a_restart(self):
        cluster = self.start(EmbeddedCluster, nodes=2, secure=True)
        self.kv("put", "key", "value")
        old, bundle, port = self.folder / "old", self.security / "ca.crt", cluster.http["worker1"]
        shutil.copytree(self.security, old)
        config = ("--config", cluster.path)

        def change(*command):
            logs = [pathlib.Path(server.log) for server in cluster.servers.values()]
            before = [log.read_text().count("certificate reloaded") for log in logs]
            command[0](*command[1:])
            self.until(
                lambda: all(
                    log.read_text().count("certificate reloaded") > n for log, n in zip(logs, before, strict=True)
                ),
                "the reload",
            )
            SECURITY.use(self.security)

        shorten = ["openssl", "x509", "-in", old / "ca.crt", "-signkey", old / "ca.key", "-days", "1", "-out", bundle]
        change(subprocess.check_output, shorten)
        self.until(lambda: "replace-ca" in self.kv("status"), "the warning")
        metrics = dict(line.rsplit(" ", 1) for line in request(port, "GET", "/metrics")[2].decode().splitlines())
        self.assertEqual(metrics["kv_certificate_end_timestamp_seconds"], metrics["kv_ca_end_timestamp_seconds"])
        self.assertIn("the CA expires", cluster.kv("security", "init", *config).stderr)

        change(self.kv, "security", "replace-ca", *config)
        self.kv("security", "replace-ca", "--finish", *config, fails="init --renew")
        former = certificates.context(old, "worker2", bundle)
        opened = self.enterContext(certificates.connect(port, former))
        change(self.kv, "security", "init", "--renew", *config)
        self.assertEqual(certificates.ask(opened, "/kv/key")[0], 200)

        change(self.kv, "security", "replace-ca", "--finish", *config)
        certificates.await_close(opened)
        self.assertIsNone(certificates.status(port, former, "/kv/key"))
        cluster.await_healthy()
        self.until(lambda: request(port, "GET", "/kv/key")[0] == 200, "the key")
        self.until(lambda: not any("CA" in note for note in cluster.ask("/health")["notes"]), "the end of the warning")


class Administration(Case):
    def test_restored_tokens_stay_revoked(self):
        cluster = self.start(nodes=1, secure=True)
        admin, first = self.environment["KV_TOKEN"], (self.security / "tokens.json").read_text()
        app, later = self.kv("security", "add", "app"), self.kv("security", "add", "later")
        self.use(self.kv("security", "add", "root", "--permissions", "admin", "--timeout", "60s"))
        self.kv("security", "remove", "admin")
        (self.folder / "saved.json.new").write_text("the user's")
        self.kv("security", "save", "saved.json")
        self.assertEqual((self.folder / "saved.json.new").read_text(), "the user's")
        self.assertNotIn(app.partition(".")[2], (self.folder / "saved.json").read_text())
        self.kv("security", "remove", "later")
        self.kv("security", "restore", "saved.json", "--timeout", "60s")
        self.assertEqual([self.status(token, "worker1") for token in (admin, app, later)], [401, 200, 401])
        self.kv("security", "restore", cluster.path, fails="not a file of")

        cluster.kill()
        shutil.rmtree(self.folder / "data")
        (self.security / "tokens.json").write_text(first)
        cluster.command("security", "restore", "saved.json")
        cluster.start()
        self.assertEqual([self.status(token, "worker1") for token in (admin, app)], [401, 200])

    def test_a_snapshot_restores_tokens_into_the_cluster_that_they_belong_to(self):
        cluster = self.start(nodes=1, secure=True)
        admin, first = self.environment["KV_TOKEN"], (self.security / "tokens.json").read_text()
        app, root = self.kv("security", "add", "app"), self.kv("security", "add", "root", "--permissions", "admin")
        self.use(root)
        self.kv("security", "remove", "admin")
        self.kv("put", "key", "value")
        self.kv("snapshot", "save", "all.kvsnap")
        self.assertRegex(self.kv("snapshot", "inspect", "all.kvsnap"), "tokens +2 valid, 1 revoked")
        self.use(app)
        self.kv("snapshot", "save", "keys.kvsnap")
        self.assertRegex(self.kv("snapshot", "inspect", "keys.kvsnap"), "tokens +0 valid, 1 revoked")

        cluster.kill()
        shutil.rmtree(self.folder / "data")
        (self.security / "tokens.json").write_text(first)
        self.use(admin)
        cluster.start()
        restore = ("snapshot", "restore", str(self.folder / "all.kvsnap"), "--timeout", "60s")
        self.kv("snapshot", "restore", "keys.kvsnap", "--tokens", fails="has no tokens")
        self.kv("snapshot", "restore", "keys.kvsnap", "--timeout", "60s", fails="revokes every admin token")
        self.assertIn("add app, root; revoke admin", self.kv(*restore, "--dry-run"))
        self.kv(*restore, "--no-tokens")
        self.kv(*restore, "--prefix", "k")
        self.assertEqual([self.status(token, "worker1") for token in (admin, app)], [200, 401])
        self.kv(*restore)
        self.assertEqual([self.status(token, "worker1") for token in (admin, app, root)], [401, 200, 200])

        cluster.kill()
        self.start(nodes=1, secure=True)
        self.kv(*restore)
        self.assertEqual(self.status(app, "worker1"), 401)
        self.kv(*restore, "--tokens")
        self.assertEqual(self.status(app, "worker1"), 200)

    def test_tokens_of_one_name_are_revoked_separately(self):
        self.start(nodes=1, secure=True)
        first = self.environment["KV_TOKEN"]
        twins = [f"admin.{digit * 64}" for digit in "12"]
        hashes = [hashlib.sha256(twin.encode()).hexdigest() for twin in twins]
        self.until(lambda: self.cluster.ask("/tokens"), "the tokens")
        tokens = self.cluster.ask("/tokens/backup")["tokens"]
        tokens += [tokens[0] | {"sha256": digest} for digest in hashes]
        self.cluster.ask("/tokens/restore", method="POST", document={"tokens": tokens, "revoked": []})
        self.await_token(twins[1], True)
        self.assertIn(f"{hashlib.sha256(first.encode()).hexdigest()[:16]} (KV_TOKEN)", self.kv("security", "list"))
        self.kv("security", "remove", "admin", "--id", "0" * 16, fails="has this ID")
        connection = Connection(self.cluster.http["worker1"])
        self.addCleanup(connection.close)

        def statuses(*sent):
            return [connection.ask("GET", "/kv/absent", {"Authorization": f"Bearer {token}"})[0] for token in sent]

        wrong = twins[1][:-1] + "3"
        self.assertEqual(statuses(twins[1], twins[1], wrong, twins[0], twins[0]), [404, 404, 401, 404, 404])
        self.kv("security", "remove", "admin", "--id", hashes[0][:16], "--timeout", "60s")
        self.assertEqual(statuses(twins[0], twins[1]), [401, 404])
        self.assertEqual([self.status(token, "worker1") for token in (first, *twins)], [200, 401, 200])
        self.cluster.command("security", "remove", "admin", "--id", hashes[1][:16])
        self.await_token(twins[1], False)
        self.assertEqual(self.status(first, "worker1"), 200)

    def test_each_action_is_audited_once_with_its_client(self):
        cluster = self.start(EmbeddedCluster, nodes=2, secure=True)
        active = cluster.await_active()
        other = next(name for name in cluster.nodes if name != active)
        expected, secret = [], self.kv("security", "add", "root", "--permissions", "admin", "--timeout", "60s")
        self.kv("put", "key", "value")
        self.kv("snapshot", "save", "saved.kvsnap")
        self.kv("del", "key")
        self.kv("snapshot", "restore", "saved.kvsnap", "--no-tokens")
        self.kv("put", "key", "changed")
        self.kv("snapshot", "restore", "saved.kvsnap", "--no-tokens", "--keep", fails="skipped 1 existing key")
        self.kv("del", "--prefix", "k", "--dry-run")
        headers = {"Authorization": f"Bearer {secret}", "X-KV-Client": "10.0.0.1:1"}
        for address, call, action, target in (
            (cluster.control[active], "POST /join?name=a", "node.invite", "name=a"),
            (cluster.control[other], "DELETE /nodes/a", "node.remove", "name=a"),
            (cluster.http[other], "DELETE /keys?prefix=b", "keys.delete_prefix", "prefix=b"),
            (cluster.http[other], "DELETE /keys?prefix=c&cursor=Yw", "keys.delete_prefix", "prefix=c"),
            (cluster.control[other], "DELETE /keys?prefix=%0A%3Cb%3E", "keys.delete_prefix", "prefix=\n<b>"),
        ):
            with certificates.connect(address, SECURITY.context) as connection:
                method, path = call.split()
                self.assertLess(certificates.ask(connection, path, method, headers)[0], 300)
                expected.append((action, target, "{}:{}".format(*connection.sock.getsockname())))
        self.assertEqual(request(cluster.http[other], "DELETE", "/keys?prefix=c&cursor=YzE", headers)[0], 200)

        def audited():
            return [event["audit"] for event in cluster.ask("/events")["events"] if event["kind"] == "audit"]

        self.until(lambda: len(audited()) >= 12, "the events")
        by_root = [(each["action"], each["target"], each["client"]) for each in audited() if each["token"] == "root"]
        self.assertCountEqual(by_root, expected)
        by_admin = [
            (each["action"], each["outcome"], each.get("target")) for each in audited() if each["token"] == "admin"
        ]
        self.assertCountEqual(
            by_admin,
            [
                ("token.add", "ok", "name=root rights=admin"),
                ("token.export", "ok", None),
                ("snapshot.save", "ok", "keys=1 bytes=8"),
                *[("snapshot.restore", "started", None)] * 2,
                ("snapshot.restore_end", "ok", "mode=keep written=1 present=0 deleted=0 skipped=0 rejected=0"),
                ("snapshot.restore_end", "failed", "mode=keep written=0 present=0 deleted=0 skipped=1 rejected=0"),
            ],
        )
        logs = "".join(pathlib.Path(server.log).read_text() for server in cluster.servers.values())
        self.assertEqual([logs.count(f"kv.audit={each['id']}") for each in audited()], [1] * 12)
        self.assertEqual(logs.count("NOTICE audit "), 12)
        self.assertNotIn(secret, logs + self.kv("events"))
        self.assertIn("prefix=\\u{a}<b>", self.kv("events"))

        limited = self.kv("security", "add", "limited", "--permissions", "write", "--prefix", "k", "--timeout", "60s")
        request(
            cluster.http[other], "POST", "/restore/floor?partition=0&counter=1", {"Authorization": f"Bearer {limited}"}
        )
        self.until(lambda: "snapshot.restore by the token limited" in self.kv("events"), "the restore without a floor")

    def test_a_restore_with_a_prefix_token_changes_nothing(self):
        self.start(nodes=1, secure=True)
        self.kv("put", "a1", "value")
        self.kv("snapshot", "save", "--prefix", "a", "saved.kvsnap")
        self.kv("del", "a1")
        self.use(self.kv("security", "add", "limited", "--permissions", "write", "--prefix", "a", "--timeout", "60s"))
        self.kv("snapshot", "restore", "saved.kvsnap", fails="write permission for all keys")
        self.assertEqual(self.kv("count", "a"), "0")

    def test_an_import_names_the_key_that_its_token_may_not_write(self):
        self.start(nodes=1, secure=True)
        lines = (json.dumps({"key": key, "value": ""}) for key in ("a1", "b1", "a2"))
        (self.folder / "keys.jsonl").write_text("\n".join(lines))
        self.use(self.kv("security", "add", "limited", "--permissions", "write", "--prefix", "a", "--timeout", "60s"))
        self.kv("import", str(self.folder / "keys.jsonl"), fails='the import stopped at "b1"')

    def test_the_snapshot_of_a_read_only_token_keeps_a_token_revoked(self):
        cluster = self.start(nodes=1, secure=True)
        admin = self.environment["KV_TOKEN"]
        leaked, writer = (cluster.command("security", "add", name, "--permissions", "write").strip() for name in "ab")
        first = (self.security / "tokens.json").read_text()
        self.await_token(writer, True)
        self.until(lambda: "b" in self.kv("security", "list").split(), "the controller to adopt the file's tokens")
        self.kv("security", "remove", "a", "--timeout", "60s")
        self.use(self.kv("security", "add", "backup", "--timeout", "60s"))
        self.kv("snapshot", "save", "nightly.kvsnap")

        cluster.kill()
        shutil.rmtree(self.folder / "data")
        (self.security / "tokens.json").write_text(first)
        self.use(admin)
        cluster.start()
        self.use(writer)
        self.kv("snapshot", "restore", "nightly.kvsnap", fails="Use an admin token")
        self.use(admin)
        self.kv("snapshot", "restore", "nightly.kvsnap", "--timeout", "60s")
        self.assertEqual([self.status(token, "worker1") for token in (leaked, writer)], [401, 200])
