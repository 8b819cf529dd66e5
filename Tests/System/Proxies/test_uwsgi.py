"""A view that a WSGI module opens on import follows the cluster in uWSGI's workers, which are forked without hooks."""

import contextlib
import os
import pathlib
import shutil
import signal
import tempfile
import unittest

import kvstore
from harness import processes
from harness.cluster import Cluster
from harness.http import request
from harness.ports import free_address, host_port
from harness.program import executable
from harness.waiting import await_ready, eventually

APPLICATION = """import contextlib, os, kvstore
held = contextlib.ExitStack()
view = held.enter_context(kvstore.Client({url!r}, timeout=60).view("flags/"))
def application(environ, respond):
    body = b"%s %r %d" % (view["flags/a"].value, view.is_current, os.getpid())
    respond("200 OK", [("Content-Length", str(len(body)))])
    return [body]
"""


class ViewTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-uwsgi-")))
        cls.cluster = cls.enterClassContext(Cluster(executable(build=False), cls.folder, 1, settings={"partitions": 2}))
        cls.store = cls.enterClassContext(kvstore.Client(cls.cluster.url(), timeout=60))

    @contextlib.contextmanager
    def uwsgi(self, options):
        """Yields a function that returns a worker's value, whether its view is current, and its process ID."""
        program, address, module = shutil.which("uwsgi"), free_address(), self.folder / "application.py"
        self.assertTrue(program, "uwsgi is missing; run .ci/install-dependencies proxies")
        module.write_text(APPLICATION.format(url=self.cluster.url()))
        command = [program, "--plugin", "python3", "--master", "--need-app", "--die-on-term", *options]
        command += ["--http-socket", host_port(address), "--wsgi-file", str(module)]
        command += ["--pythonpath", str(pathlib.Path(kvstore.__file__).parent.parent)]
        server = processes.Server("uwsgi", command, str(self.folder / "uwsgi.log"), {"PYTHONDONTWRITEBYTECODE": "1"})
        server.start()
        try:
            await_ready([server], lambda: None if request(address, "GET", "/")[0] == 200 else "not ready", 90)
            yield lambda: request(address, "GET", "/")[2].decode().split()
        finally:
            server.stop()

    def follow(self, page, value):
        self.store.put("flags/a", value.encode())
        eventually(lambda: page()[:2] == [value, "True"], f"the worker's view has {value}")

    def test_workers_follow_changes_also_after_a_restart(self):
        for options in ([], ["--enable-threads"]):
            self.store.put("flags/a", b"initial")
            with self.subTest(options=options), self.uwsgi(options) as page:
                self.follow(page, "first")
                self.follow(page, "second")
                os.kill(worker := int(page()[2]), signal.SIGKILL)
                eventually(lambda worker=worker: not os.path.exists(f"/proc/{worker}"), "the worker has exited")
                self.follow(page, "third")
