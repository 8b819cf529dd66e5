"""A replaced token or certificate keeps what the old one had."""

import json
import re
import shlex
import ssl
import subprocess

from harness import processes
from harness.case import Case
from harness.http import request


class ReplacingTests(Case):
    def shell(self, line):
        done = subprocess.run(
            ["bash", "-c", f'kv() {{ "$0" "$@"; }}; {line}', self.cluster.executable],
            env=processes.inherited() | self.environment,
            cwd=self.folder,
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip(), done.stderr

    def scope(self, token):
        self.await_token(token, valid=True)
        grant = json.loads(
            request(self.cluster.http["worker1"], "GET", "/whoami", {"Authorization": f"Bearer {token}"})[2]
        )
        return grant["rights"], grant["prefix"]

    def test_tokens(self):
        self.start(nodes=1, secure=True)
        self.kv("security", "rotate", "billing", fails="there is no token")
        first, note = self.shell("kv security add billing --permissions write --prefix bill/")
        self.assertNotIn("scope", note)
        second, note = self.shell("kv security rotate billing --overlap")
        self.assertEqual([self.scope(first), self.scope(second)], [("write", "bill/")] * 2)
        self.kv(*shlex.split(re.search("kv (security remove .*)", note)[1]))
        for _ in range(50):
            self.assertEqual(self.status(first, "worker1"), 401)
        self.status("mistyped-secret", "worker1")
        log = self.folder / "worker1.log"
        self.until(
            lambda: re.search(r"rejected a revoked token.*127\.0\.0\.1.*billing", log.read_text()), "the log line"
        )
        self.assertLessEqual(log.read_text().count("revoked token"), log.read_text().count("with invalid tokens"))
        self.assertNotRegex(log.read_text(), f"mistyped-secret|{first}")

        self.assertEqual(self.scope(second), ("write", "bill/"))
        # The files of this configuration know no token that was added through the cluster.
        self.shell("sed 's,/data/,/elsewhere/,' cluster.json >outdated.json && ! cmp cluster.json outdated.json")
        third, _ = self.shell("KV_CONFIG=outdated.json kv security rotate billing")
        self.assertEqual(self.scope(third), ("write", "bill/"))
        self.await_token(second, valid=False)
        self.kv("security", "rotate", "billing", "--config", "outdated.json", fails="Unknown option")
        for options in ((), ("--config", "cluster.json")):
            self.until(lambda: "bill/" in self.cluster.command("security", "list"), "the saved tokens")
            self.kv("security", "add", "billing", *options, fails="add --force")
        self.assertEqual(self.scope(third), ("write", "bill/"))
        token = self.kv("security", "add", "billing", "--force")
        self.assertEqual((self.scope(token), self.status(third, "worker1")), (("write", "bill/"), 401))
        token = self.kv("security", "add", "billing", "--permissions", "read", "--force")
        self.assertEqual(self.scope(token), ("read", "bill/"))
        token = self.kv("security", "add", "billing", "--prefix", "other/", "--force")
        self.assertEqual(self.scope(token), ("read", "other/"))
        self.assertIn("2 valid tokens", self.shell("kv security save t && kv security restore <(cat t)")[1])

    def test_concurrent_edits_of_the_file_keep_every_token(self):
        self.start(nodes=1, secure=True)
        tokens, _ = self.shell("for n in $(seq 8); do kv security add t$n --config cluster.json & done; wait")
        self.assertEqual([self.scope(token)[0] for token in tokens.split()], ["read"] * 8)

    def test_a_token_is_revoked_only_after_its_replacement_is_delivered(self):
        self.start(nodes=1, secure=True)
        first, force = self.environment["KV_TOKEN"], "add admin --permissions admin --force"
        self.kv("security", "add", "admin", "--permissions", "read", "--force", fails="no admin token")
        for command in ("rotate admin", force, f"{force} --config cluster.json", "add other"):
            self.assertIn("cannot write the new token", self.shell(f"! kv security {command} >/dev/full")[1])
            self.assertEqual([token["name"] for token in self.cluster.ask("/tokens")["tokens"]], ["admin"])
            self.assertEqual(self.status(first, "worker1"), 200)
        for command in ("rotate admin", force, f"{force} --config cluster.json"):
            old = self.environment["KV_TOKEN"]
            self.use(self.shell(f"kv security {command} --timeout 60s >new && cat new")[0])
            self.assertEqual([self.status(each, "worker1") for each in (old, self.environment["KV_TOKEN"])], [401, 200])

    def test_certificates(self):
        self.start(nodes=1, secure=True).kill()
        renew = "security", "init", "--renew", "--config", "cluster.json"

        def files():
            return {path.name: path.read_bytes() for path in self.security.iterdir() if path.name != "ca.key"}

        before = files()
        self.shell("cp security/ca.key good.key; mv security/ca.crt moved.crt")
        self.kv(*renew, fails="copy it back")
        self.shell("cmp security/ca.key good.key && mv moved.crt security/ca.crt")
        self.shell("cp security/worker1.key security/ca.key")
        self.kv(*renew, fails="openssl ca failed")
        self.shell("openssl pkey -in good.key -aes256 -passout pass:secret -out security/ca.key")
        self.kv(*renew, fails="has a passphrase")
        self.assertEqual(files(), before)

        self.shell("cd security; openssl pkey -in ca.key -passin pass:secret >plain; mv plain ca.key")
        self.shell("cp security/controller.key security/worker1.key")
        self.assertIn("worker1.crt", self.shell("kv security init --config cluster.json")[1])
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(
            self.security / "worker1.crt", self.security / "worker1.key"
        )
        self.assertEqual(files()["controller.crt"], before["controller.crt"])
        self.shell("rm security/tokens.json; kv security init --config cluster.json")
        self.assertEqual(files()["admin.token.old-1"], before["admin.token"])

        configuration = json.loads((self.folder / "cluster.json").read_text())
        configuration["cluster"] |= {"name": "n" * 63, "security_folder": "long"}
        (self.folder / "long.json").write_text(json.dumps(configuration))
        self.assertIn("is ready", self.shell("kv security init --config long.json")[1])
