"""A user's actions in the console, and those of other clients of the same cluster."""

import contextlib
import json
import time
from urllib.parse import quote

from cdp import BrowserError
from harness.http import Rejected


class Page:
    def __init__(self, browser, cluster):
        self.browser, self.cluster, self.base = browser, cluster, cluster.url()
        self.prefix = f"ui-test/{time.time_ns()}/"

    def fetch(self, path, method="GET", body=None):
        return self.cluster.ask(path, method=method, document=body)

    def put(self, key, value, **more):
        return self.fetch("/kv/" + quote(key, safe=""), "PUT", {"value": value, **more})

    def put_all(self, keys):
        operations = [{"op": "put", "key": key, "value": "x"} for key in keys]
        for start in range(0, len(operations), 100):
            results = self.fetch("/batch", "POST", {"operations": operations[start : start + 100]})["results"]
            assert all(result["status"] < 300 for result in results), results

    def sample(self):
        """Writes "hello" to a key and returns the key."""
        key = self.prefix + "folder/plain"
        self.put(key, "hello")
        return key

    def get(self, key):
        try:
            return self.fetch("/kv/" + quote(key, safe=""))
        except Rejected as error:
            if error.status == 404:
                return None
            raise

    def replicas(self, key):
        return self.fetch("/map?key=" + quote(key, safe=""))["replicas"]

    def open(self, view="#/"):
        """Loads the console from scratch."""
        self.browser.call("Page.navigate", url="about:blank")
        self.wait("location.href === 'about:blank'")
        self.browser.call("Page.navigate", url=f"{self.base}/{view}")
        self.wait("['live', 'polling'].includes(document.body?.dataset.connection)")
        self.wait("document.querySelector('main h1')")

    def go(self, view):
        """Changes the view without reloading."""
        self.browser.run("window.previous = document.querySelector('main h1'); location.hash = " + json.dumps(view))
        self.wait("document.querySelector('main h1') !== window.previous")

    def open_key(self, key):
        self.open(key_view(key))
        self.wait("document.querySelector('.value, #value, .answer .notice')")

    def wait(self, expression):
        self.browser.wait(expression)

    def see(self, selector, text):
        """Waits until an element is visible and contains the text."""
        element = f"document.querySelector({json.dumps(selector)})"
        self.wait(f"{element}?.checkVisibility() && {element}.innerText.includes({json.dumps(text)})")

    def shows(self, selector):
        """Whether any matching element is visible."""
        return self.browser.run(
            f"[...document.querySelectorAll({json.dumps(selector)})].some(e => e.checkVisibility())"
        )

    def box(self, selector):
        return self.browser.run(f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()")

    def text(self, selector):
        return self.browser.run(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''")

    def texts(self, selector):
        return self.browser.run(f"[...document.querySelectorAll({json.dumps(selector)})].map(each => each.textContent)")

    def click(self, selector):
        """Clicks once it is possible: a button that has not done its work yet takes nothing."""
        self.wait(f"document.querySelector({json.dumps(selector + ':not([aria-busy=true])')})?.checkVisibility()")
        self.browser.run(f"document.querySelector({json.dumps(selector)}).click()")

    def answer_dialog(self, button):
        self.browser.run("window.answered = false; dialog.addEventListener('close', () => { window.answered = true; })")
        self.click(button)
        self.wait("window.answered")

    def fill(self, field, value):
        """Types into a field as a keyboard would; an empty value clears it."""
        self.wait(f"document.getElementById({json.dumps(field)})")
        self.browser.run(f"document.getElementById({json.dumps(field)}).focus()")
        self.browser.run(f"document.getElementById({json.dumps(field)}).select()")
        if value:
            self.browser.type(value)
        else:
            self.browser.key("Delete", 46)

    def choose(self, field, value):
        self.wait(f"document.querySelector('#{field} option[value={json.dumps(value)}]')")
        self.browser.run(
            f"(() => {{ const field = document.getElementById({json.dumps(field)}); field.value = {json.dumps(value)};"
            " field.dispatchEvent(new Event('change', {bubbles: true})); })()"
        )

    def upload(self, path):
        field = self.browser.call("Runtime.evaluate", expression="document.getElementById('file')")["result"]
        self.browser.call("DOM.setFileInputFiles", files=[str(path)], objectId=field["objectId"])

    @contextlib.contextmanager
    def slow_link(self, milliseconds):
        link = {"offline": False, "downloadThroughput": -1, "uploadThroughput": -1}
        self.browser.call("Network.enable")
        self.browser.call("Network.emulateNetworkConditions", latency=milliseconds, **link)
        try:
            yield
        finally:
            self.browser.call("Network.emulateNetworkConditions", latency=0, **link)
            self.browser.call("Network.disable")

    def rows(self):
        """The names in the tree, indented by their depth. A selected key that has been deleted is left out."""
        return self.browser.run(
            "[...document.querySelectorAll('.tree tr:not([data-absent=true]) a')]"
            ".map((a) => ' '.repeat(a.closest('tr').ariaLevel - 1) + a.textContent)"
        )

    def see_rows(self, names):
        try:
            self.browser.until(lambda: self.rows() == names)
        except BrowserError as error:
            raise BrowserError(f"{error}: {self.rows()} instead of {names}") from None

    def selected(self):
        return self.text(".tree [aria-selected=true] a")

    def press(self, name, code=0, text=""):
        self.browser.key(name, code, text)


def key_view(key):
    return "#/key/" + quote(key, safe="")


def row(name):
    """The selector of the tree's row for a key or a directory."""
    return f".tree tr:has(a[title={json.dumps(name)}])"
