"""The requests for invitations and tokens, which need a secured cluster."""

import http.client
import os

from caller import Caller
from harness.cluster import Cluster
from harness.http import SECURITY
from harness.program import executable
from harness.waiting import eventually


class AdminCaller(Caller):
    def _connect(self):
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=self.patience, context=SECURITY.context)

    def _ask(self, method, target, body, headers):
        return super()._ask(method, target, body, SECURITY.headers | headers)


def ask_everything(folder, record):
    security = os.path.join(folder, "security")
    cluster = Cluster(executable(), folder, nodes=1, settings={"security_folder": security})
    cluster.command("security", "init")
    SECURITY.use(security)
    with cluster:
        ask = AdminCaller("controller", cluster.http["controller"][1], record)
        ask("POST", "/join?name=configured-node&configured=true", 200)
        invited = ask("POST", "/join?name=new&ttl=600&replace=false", 200).content
        ask("GET", "/join?name=new&cluster_id={cluster_id}&invitation={invitation}".format(**invited), 200)
        ask("GET", "/join?name=new&invitation=1", 400, "bad_parameter")
        ask("GET", "/join?name=other&replace=false", 200)
        ask("GET", "/join?name=other&replace=true", 409, "conflict")
        ask("POST", "/join?name=worker1", 409, "conflict")
        eventually(lambda: ask.look("/tokens").status == 200, "the first tokens")
        reader = ask("POST", "/tokens?name=app&rights=read&prefix=jobs/", 200).content["token"]
        ask("POST", "/tokens?name=app&rights=admin&prefix=jobs/", 400, "bad_parameter")
        eventually(lambda: not ask("GET", "/tokens", 200).content["lagging"], "the new token")
        for method, target in (("GET", "/tokens"), ("POST", "/tokens?name=more"), ("POST", "/join?name=more")):
            ask(method, target, 403, "forbidden", headers={"Authorization": f"Bearer {reader}"})
        backup = ask("GET", "/tokens/backup", 200).content
        app = next(token for token in backup["tokens"] if token["name"] == "app")
        ask("DELETE", f"/tokens?name=app&id={app['sha256'][:16]}", 200)
        ask("POST", "/tokens/restore", 200, body=backup)
        ask("GET", "/events", 200)
        ask("DELETE", "/tokens?name=app", 409, "conflict")
