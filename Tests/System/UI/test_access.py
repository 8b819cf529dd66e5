"""The console on a cluster with TLS and tokens."""

import os
from contextlib import contextmanager

from harness.cluster import Cluster
from harness.http import SECURITY
from page import Page


class Prompt:
    """Answers the browser's sign-in prompt with `token`, or cancels it while that is None."""

    def __init__(self, browser, token):
        self.browser, self.token = browser, token
        browser.handlers["Fetch.requestPaused"] = self.resume
        browser.handlers["Fetch.authRequired"] = self.answer

    def resume(self, event):
        self.browser.send("Fetch.continueRequest", requestId=event["requestId"])

    def answer(self, event):
        credentials = {"response": "ProvideCredentials", "username": "user", "password": self.token}
        response = credentials if self.token else {"response": "CancelAuth"}
        self.browser.send("Fetch.continueWithAuth", requestId=event["requestId"], authChallengeResponse=response)


@contextmanager
def secured(page):
    """Yields a page of a second cluster, and its tokens `reader` and `writer`, both restricted to `jobs/`."""
    folder = os.path.join(page.cluster.folder, "secured")
    security = os.path.join(folder, "security")
    cluster = Cluster(page.cluster.executable, folder, nodes=1, settings={"security_folder": security})
    cluster.command("security", "init")
    tokens = {
        name: cluster.command("security", "add", name, "--permissions", rights, "--prefix", "jobs/").strip()
        for name, rights in (("reader", "read"), ("writer", "write"))
    }
    SECURITY.use(security)
    # The browser does not know the CA that this test has just created.
    page.browser.call("Security.setIgnoreCertificateErrors", ignore=True)
    page.browser.call("Fetch.enable", handleAuthRequests=True)
    try:
        with cluster:
            secure = Page(page.browser, cluster)
            secure.base = secure.base.replace("http:", "https:")
            yield secure, tokens
    finally:
        SECURITY.context, SECURITY.headers = None, {}
        page.browser.call("Fetch.disable")


def test_a_revoked_token_leads_to_signing_in_again(page):
    with secured(page) as (page, tokens):
        page.put("jobs/1", "x")
        prompt = Prompt(page.browser, tokens["reader"])
        page.open()
        page.see(".quick", "Your token is read-only.")
        page.see("#who", "reader: read-only under jobs/")
        page.click("#list-all")
        page.see(".keys tbody", "jobs/1")
        page.go("#/")
        prompt.token = None
        page.cluster.command("security", "remove", "reader")
        page.see("main h1", "Sign in to see the cluster state.")
        page.see("#health", "State unknown")
        prompt.token = tokens["writer"]
        page.click("#sign-in")
        page.see("#health", "Healthy")
        page.see("#who", "writer: read and write under jobs/")
        assert page.shows("#write") and not page.shows("#banner")
