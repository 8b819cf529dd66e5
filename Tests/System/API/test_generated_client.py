"""A client that openapi-python-client generates from the repository's openapi.json, against a real cluster."""

import importlib
import json
import os
import pathlib
import pkgutil
import subprocess
import sys
import tempfile
import typing
import unittest

from harness.cluster import Cluster
from harness.program import ROOT, executable

DOCUMENT = pathlib.Path(ROOT, "Sources/Network/HTTP/Assets/openapi.json")
METHODS = ("get", "head", "put", "post", "delete")


class GeneratedClientTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-generated-"))
        cls.cluster = Cluster(executable(build=False), directory + "/cluster", 1, settings={"partitions": 4})
        cls.addClassCleanup(cls.cluster.kill)
        cls.cluster.start(wait=False)
        # The generator runs ruff, which is installed in the same environment.
        tools = os.path.dirname(sys.executable)
        command = [f"{tools}/openapi-python-client", "generate", "--path", DOCUMENT, "--meta", "none"]
        environment = os.environ | {"PATH": tools + os.pathsep + os.environ["PATH"]}
        subprocess.run([*command, "--output-path", "generated"], cwd=directory, env=environment, check=True)
        sys.path.append(directory)
        generated = importlib.import_module("generated")
        names = [found.name for found in pkgutil.walk_packages(generated.__path__, "generated.")]
        modules = [importlib.import_module(name) for name in names]
        cls.operations = {each.__name__.split(".")[-1]: each for each in modules if hasattr(each, "sync_detailed")}
        cls.models = sys.modules["generated.models"]
        cls.client = cls.enterClassContext(generated.Client(cls.cluster.url()))
        cls.cluster.await_healthy()

    def call(self, name, *arguments, status=200, **options):
        response = self.operations[name].sync_detailed(*arguments, client=self.client, **options)
        self.assertEqual(response.status_code, status, response.content)
        return response.parsed

    def put(self, key, value, **options):
        return self.call("put_key", key, body=self.models.NewValue(value), **options)

    def operation(self, name, key, **fields):
        return self.models.BatchOperation(self.models.BatchOperationOp(name), key, **fields)

    def test_every_operation_is_generated(self):
        paths = json.loads(DOCUMENT.read_text())["paths"].values()
        expected = [item[method]["operationId"].lower() for item in paths for method in METHODS if method in item]
        self.assertCountEqual([name.replace("_", "") for name in self.operations], expected)

    def test_a_key_is_written_read_and_deleted(self):
        if_absent = {"if_none_match": self.models.PutKeyIfNoneMatch("*")}
        version = self.put("a/b c", "é", status=201, **if_absent).version
        entry = self.call("get_key", "a/b c")
        self.assertEqual((entry.key, entry.value, entry.version), ("a/b c", "é", version))
        self.assertEqual(self.put("a/b c", "", status=412, **if_absent).code, "condition_failed")
        self.call("delete_key", "a/b c", if_match=f'"{version}"', status=204)
        self.assertEqual(self.call("get_key", "a/b c", status=404).code, "not_found")

    def test_a_listing_has_previews(self):
        self.put("preview/1", "abcdef")
        self.assertEqual([each.value for each in self.call("list_keys", prefix="preview/", preview=2).keys], ["ab"])

    def test_an_increment_accepts_a_null_ttl(self):
        self.assertIsInstance(None, typing.get_type_hints(self.models.IncrementKeyBody)["ttl"])
        body = self.models.IncrementKeyBody(by=2, ttl=None)
        self.assertEqual(self.call("increment_key", "number", body=body).value, "2")

    def test_batches_and_transactions_accept_every_kind_of_operation(self):
        operations = [self.operation("put", "{t}1", value="v")]
        operations += [self.operation(name, "{t}" + name) for name in ("increment", "get", "delete")]
        self.call("run_batch", body=self.models.RunBatchBody(operations))
        body = self.models.Transaction(if_=[{"key": "{t}1", "exists": True}], then=operations)
        self.call("run_transaction", body=body)
        self.assertEqual(self.call("get_key", "{t}increment").value, "2")

    def test_the_tag_of_the_compressed_console_is_documented(self):
        response = self.operations["get_page"].sync_detailed(client=self.client)
        self.assertEqual(response.headers["Content-Encoding"], "gzip")
        schema = json.loads(DOCUMENT.read_text())["components"]["headers"]["PageTag"]["schema"]
        self.assertRegex(response.headers["ETag"], schema["pattern"])

    def test_the_state_of_the_cluster_is_parsed(self):
        for name in ("get_health", "get_map", "list_nodes", "list_partitions", "list_events", "get_version"):
            with self.subTest(name):
                self.assertIsNotNone(self.call(name))
