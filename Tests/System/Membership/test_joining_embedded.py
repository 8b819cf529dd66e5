"""Clusters with an embedded controller."""

import re
import shlex
import shutil

from harness.case import Case
from harness.embedded import EmbeddedCluster
from harness.joining import join


class Embedded(Case):
    def test_a_joined_node_hosts_the_controller_and_recovers_the_cluster(self):
        cluster = self.start(EmbeddedCluster, nodes=2, secure=True)
        self.kv("put", "key", "value")
        self.kv("invite", "extra", "--address", "127.0.0.1")
        join(cluster, "extra", "extra.invite")
        cluster.await_healthy()
        cluster.ask("/policy", method="PUT", document={"replicas": 3})
        self.until(lambda: not cluster.ask("/policy")["partitions_left"], "three replicas")
        self.await_leading("extra")
        self.until(lambda: "extra" in cluster.ask("/health").get("controller_nodes", []), "a controller replica")
        self.environment["KV_URL"] = self.url(cluster.http["extra"])
        app, admin = self.kv("security", "add", "app", "--permissions", "admin"), self.environment["KV_TOKEN"]
        self.await_token(app, True)
        self.use(app)
        self.kv("security", "remove", "admin")
        self.await_token(admin, False)
        self.assertNotIn("differ", self.kv("status"))

        for name in ("worker1", "worker2"):
            cluster.servers.pop(name).kill()
        cluster.nodes = ("extra",)
        self.until(lambda: "active" not in cluster.ask("/health"), "the loss of the controller")
        self.kv("recover", "--yes", "--accept-loss", "--url", self.url(cluster.control["extra"]))
        self.assertEqual(cluster.await_active(), "extra")
        self.kv("invite", "spare", "--address", "127.0.0.1")
        join(cluster, "spare", "spare.invite")
        self.await_token(app, True)
        self.await_token(admin, False)
        cluster.await_healthy()
        self.assertEqual(self.kv("get", "key"), "value")

    def run_printed(self, output, start, **expected):
        return self.kv(*shlex.split(re.search(f"kv ({start} [^`\n]*)", output)[1]), **expected)

    def grow_from_one_node(self):
        cluster = self.start(EmbeddedCluster, nodes=1, secure=True)
        self.kv("put", "key", "value")
        for name in ("second", "third"):
            self.kv("invite", name, "--address", "127.0.0.1")
            join(cluster, name, f"{name}.invite")
            cluster.await_healthy()
        cluster.ask("/policy", method="PUT", document={"replicas": 3})
        self.until(lambda: not cluster.ask("/policy")["partitions_left"], "three replicas")
        self.until(lambda: len(cluster.ask("/health").get("controller_nodes", [])) == 3, "three controller replicas")
        cluster.await_settled()
        cluster.servers["worker1"].kill()
        shutil.rmtree(cluster.data("worker1"))
        return cluster

    def test_a_wiped_founder_rejoins_through_the_joined_node_that_the_operator_names(self):
        cluster = self.grow_from_one_node()
        active = cluster.await_active()
        cluster.servers["worker1"].start()
        self.until(lambda: "kv bootstrap --from" in str(cluster.ask("/health")["reasons"]), "the advice")
        self.environment["KV_URL"] = self.url(cluster.control["worker1"])
        self.run_printed(self.kv("status"), f"bootstrap --from {active}")
        cluster.await_healthy()
        self.assertEqual(self.kv("get", "key"), "value")

    def test_a_wiped_founder_recovers_from_the_joined_node_that_the_operator_includes(self):
        cluster = self.grow_from_one_node()
        cluster.servers.pop("third").kill()
        cluster.nodes = ("worker1", "second")
        cluster.servers["worker1"].start()
        self.until(lambda: "second of an existing" in str(cluster.ask("/health")["reasons"]), "its heartbeats")
        recover = ("recover", "--yes", "--accept-loss", "--url", self.url(cluster.control["worker1"]))
        self.kv(*recover, fails="cannot be verified as members: second")
        choices = self.kv("recover", *recover[-2:], fails="cannot be verified")
        self.run_printed(choices, "recover --exclude", fails="Cannot recover")
        self.run_printed(self.run_printed(choices, "recover --include"), "recover --yes")
        self.environment["KV_URL"] = self.url(cluster.http["second"])
        self.until(lambda: cluster.ask("/kv/key", "second")["value"] == "value", "the key")
        self.until(lambda: cluster.ask("/kv/key", "worker1")["value"] == "value", "the founder in the cluster")

    def test_joined_nodes_take_over_from_a_retired_controller_and_the_founder(self):
        cluster = self.start(EmbeddedCluster, nodes=1, secure=True, separate=True)
        self.kv("invite", "second", "--address", "127.0.0.1")
        join(cluster, "second", "second.invite")
        cluster.await_healthy()
        self.kv("controller", "retire")
        self.await_token(self.kv("security", "add", "app"), True)
        cluster.embed()

        # The controller's node has no configuration file from which to take a changed setting.
        self.kv("drain", "worker1")
        self.until(lambda: cluster.ask("/health").get("controller_nodes") == ["second"], "the controller's move")
        self.until(lambda: not cluster.ask("/partitions")["work"], "the drain")
        cluster.edit(lambda content: content["cluster"].update(replication={"replicas": 2}))
        cluster.servers["worker1"].stop()
        cluster.start(wait=False)
        self.until(lambda: cluster.ask("/policy")["replicas"] == 2, "the new setting")

        self.kv("invite", "third", "--address", "127.0.0.1")
        cluster.nodes = ("second", "worker1")
        self.remove("worker1")
        join(cluster, "third", "third.invite")
        self.until(lambda: cluster.ask("/nodes/third")["replicas"] == 8, "the replicas")
