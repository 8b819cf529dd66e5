"""A browser and a cluster for the web console's tests and screenshots."""

import contextlib
import os
import tempfile

from cdp import Browser
from harness.cluster import Cluster
from harness.program import ROOT, executable

DEMO = {"name": "demo", "partitions": 64}
INSTALLED = os.path.join(ROOT, ".build/browser/bin/chromium")


@contextlib.contextmanager
def open_console(settings):
    if os.path.exists(INSTALLED):
        os.environ.setdefault("CHROMIUM", INSTALLED)
    with (
        tempfile.TemporaryDirectory(prefix="kv-console-") as folder,
        Browser() as browser,
        Cluster(executable(build=False), folder, nodes=4, settings=settings) as cluster,
    ):
        browser.open_window()
        # A test may leave unsaved text in the editor.
        browser.handlers["Page.javascriptDialogOpening"] = lambda _: browser.send(
            "Page.handleJavaScriptDialog", accept=True
        )
        yield browser, cluster
