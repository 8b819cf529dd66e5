"""Runs the test functions of this directory in headless Chromium, on one cluster. Requires openssl."""

import unittest

import test_access
import test_backends
import test_client
import test_editing
import test_embedded
import test_failures
import test_key
import test_listing
import test_model
import test_overview
import test_proxies
import test_redis
import test_usage
from console import DEMO, open_console
from page import Page

MODULES = (
    test_overview,
    test_key,
    test_editing,
    test_model,
    test_listing,
    test_client,
    test_proxies,
    test_backends,
    test_redis,
    test_usage,
    test_access,
    test_embedded,
    test_failures,
)
# Replicas stay in place while a test keeps a node down, and a busy node is not mistaken for a dead one.
STABLE = DEMO | {"replace_after_ms": 3_600_000, "fail_after_ms": 5000}


class ConsoleTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.browser, cls.cluster = cls.enterClassContext(open_console(STABLE))

    def check(self, test):
        self.cluster.start(wait=False)
        self.cluster.await_settled()
        browser, page = self.browser, Page(self.browser, self.cluster)
        browser.size(1280, 900)
        browser.faults.clear()
        browser.failed_requests.clear()
        try:
            test(page)
            self.assertEqual(browser.faults, [], "the page reported errors")
        except Exception as error:
            error.add_note(f"Page errors: {browser.faults}\nFailed requests: {browser.failed_requests[-10:]}")
            error.add_note(f"Page text: {page.text('body')[:2000]!r}")
            raise


# unittest sorts by name, and the number keeps the order of the modules: those that break the cluster come last.
FUNCTIONS = [test for module in MODULES for name, test in vars(module).items() if name.startswith("test_")]
for number, function in enumerate(FUNCTIONS):
    setattr(ConsoleTests, f"test_{number:02}{function.__name__[4:]}", lambda self, test=function: self.check(test))
