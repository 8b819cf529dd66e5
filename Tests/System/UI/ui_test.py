#!/usr/bin/env python3
"""Uses the web page of a running cluster as a person would, in a headless Chromium.

    ui_test.py BASE_URL [--screenshots FOLDER]

Needs python3 and Chromium (found by name, or named in CHROMIUM), nothing else. Writes, reads and deletes keys that
start with "ui-test/" and a number of its own; leaves none behind when it passes. Prints one line per test and
`N passed, N failed`; exits 0 when all passed, 1 otherwise.
"""

import argparse
import json
import os
import sys
import time
import traceback
import urllib.error
import urllib.request
from urllib.parse import quote

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cdp import Browser, BrowserError

HOSTILE_KEY = '<img src=x onerror="window.owned=1">&\'"/../?#%41'
HOSTILE_VALUE = "<script>window.owned=1</script>\nsecond line"

# Answers in the place of the cluster: the page's own calls are real everywhere else.
INTERCEPT = """(() => {
  window.realFetch ??= window.fetch;
  const answers = %s;
  window.fetch = (path, init) => {
    const fits = ([part, without]) => String(path).includes(part) && !(without && String(path).includes(without));
    const found = answers.find(fits);
    if (!found) return window.realFetch(path, init);
    const [, , status, body] = found;
    const headers = { "Content-Type": "application/json" };
    return Promise.resolve(new Response(JSON.stringify(body), { status, headers }));
  };
})()"""


class Page:
    """What a person does with the page, and what other clients do meanwhile."""

    def __init__(self, browser, base):
        self.browser, self.base = browser, base.rstrip("/")
        self.prefix = f"ui-test/{time.time_ns()}/"

    def fetch(self, path, method="GET", body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.base + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=20) as response:
            text = response.read()
            return json.loads(text) if text else None

    def put(self, key, value, **more):
        return self.fetch("/kv/" + quote(key, safe=""), "PUT", {"value": value, **more})

    def get(self, key):
        try:
            return self.fetch("/kv/" + quote(key, safe=""))
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return None
            raise

    def open(self, view="#/"):
        """Loads the page anew."""
        self.browser.call("Page.navigate", url="about:blank")
        self.browser.call("Page.navigate", url=f"{self.base}/{view}")
        self.wait(
            "document.readyState === 'complete' && ['live', 'polling'].includes(document.body.dataset.connection)"
        )
        self.wait("document.querySelector('main h1')")

    def open_key(self, key):
        self.open("#/key/" + quote(key, safe=""))
        self.wait("document.querySelector('.value, #value, .answer .notice')")

    def wait(self, expression, seconds=15):
        self.browser.wait(expression, seconds)

    def see(self, selector, text, seconds=15):
        """Waits until an element contains the text."""
        self.wait(f"document.querySelector({json.dumps(selector)})?.innerText.includes({json.dumps(text)})", seconds)

    def text(self, selector):
        return self.browser.run(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''")

    def texts(self, selector):
        return self.browser.run(f"[...document.querySelectorAll({json.dumps(selector)})].map(each => each.textContent)")

    def click(self, selector):
        """Clicks once it is possible: a button that has not done its work yet takes nothing."""
        self.wait(f"document.querySelector({json.dumps(selector + ':not([aria-busy=true])')})")
        self.browser.run(f"document.querySelector({json.dumps(selector)}).click()")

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
        self.browser.run(
            f"(() => {{ const field = document.getElementById({json.dumps(field)}); field.value = {json.dumps(value)};"
            " field.dispatchEvent(new Event('change', {bubbles: true})); })()"
        )

    def press(self, name, code=0, text=""):
        self.browser.key(name, code, text)

    def intercept(self, *answers):
        self.browser.run(INTERCEPT % json.dumps(answers))


def test_the_sentence_says_what_clients_feel(page):
    page.see("main h1", "All keys can be read and written.")
    health = page.fetch("/health")
    assert page.text("#cluster-name") == health["cluster"]


def test_the_matrix_has_a_row_for_each_node_in_order(page):
    names = sorted(node["name"] for node in page.fetch("/nodes")["nodes"])
    assert page.texts(".matrix-name") == names, page.texts(".matrix-name")
    page.wait("document.querySelectorAll('.matrix-row path[data-role=leads][d^=M]').length > 0")


def test_a_partition_names_its_nodes(page):
    page.browser.run("document.querySelector('.chooser').focus()")
    page.press("Home", 36)
    page.press("ArrowRight", 39)
    page.see(".matrix-said", "Partition 1")
    (partition,) = [one for one in page.fetch("/partitions")["partitions"] if one["partition"] == 1]
    assert f"{partition['leader']} leads" in page.text(".matrix-said"), page.text(".matrix-said")
    page.press("Escape", 27)
    page.see(".matrix-said", "Point at")


def test_places_stay_and_nothing_is_lost_when_a_node_is_away(page):
    page.open()
    before = page.texts(".matrix-name")
    told = page.browser.run(
        """Promise.all(["./live.js", "./sentence.js"].map((path) => import(path))).then(([live, sentence]) => {
          const [first] = live.cluster.nodes;
          const { state } = first;
          first.state = "down";
          const [said, rows] = [sentence.sentence(), live.cluster.nodes.map((node) => node.name)];
          first.state = state;
          return [said.title, said.detail, rows];
        })"""
    )
    assert told[0] == "All keys can be read and written.", told
    assert before[0] in told[1] and told[2] == before, told


def test_one_incident_is_one_line(page):
    events = [
        ("failure_detected", "warning", 0, 48),
        ("rereplication_started", "warning", 5, 48),
        ("rereplication_finished", "info", 7, 48),
        ("node_returned", "info", 12, 0),
    ]
    made = [
        {"id": at, "kind": kind, "severity": severity, "time": f"2026-03-01T10:00:{at:02}Z", "node": "worker2"}
        | {"message": kind, "partitions": partitions}
        for kind, severity, at, partitions in events
    ]
    lines = page.browser.run(
        f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}).map((i) => [i.title, ...i.parts]))"
    )
    wanted = ["worker2 lost", "48 replicas", "all replicas made again after 7.0 s", "back after 12 s"]
    assert lines == [wanted], lines


def test_a_key_is_made_and_read(page):
    key = page.prefix + "folder/plain"
    page.open("#/keys/")
    page.click("#new")
    page.fill("new-key", key)
    page.press("Enter", 13, "\r")
    page.see(".sentence", "This key has no value.")
    page.fill("value", "hello, wörld")
    page.click("#save")
    page.see(".value", "hello, wörld")
    page.see(".sentence", "hold this version. Written in")
    assert page.get(key)["value"] == "hello, wörld"


def test_a_reload_and_a_way_back_keep_the_place(page):
    page.open_key(page.prefix + "folder/plain")
    assert "folder/plain" in page.text("main h1")
    page.click("main h1 a:last-of-type")
    page.see("main h1", "folder/")
    page.wait("document.querySelector('.keys tbody a')?.textContent === 'plain'")
    page.browser.run("history.back()")
    page.see(".value", "hello")


def test_every_member_is_shown_with_what_it_holds(page):
    key = page.prefix + "folder/plain"
    page.open_key(key)
    place = page.fetch("/map?key=" + quote(key, safe=""))
    page.wait(f"document.querySelectorAll('.members li').length === {len(place['replicas'])}")
    page.wait("[...document.querySelectorAll('.members li')].every(card => card.innerText.includes('has the value'))")
    assert page.texts(".member-who a") == sorted(place["replicas"])
    assert f"{place['leader']}\nleads this key" in page.text(".members").replace("\n\n", "\n"), page.text(".members")


def test_a_node_that_is_no_member_is_not_said_to_lack_the_key(page):
    key = page.prefix + "folder/plain"
    members = page.fetch("/map?key=" + quote(key, safe=""))["replicas"]
    others = [node["name"] for node in page.fetch("/nodes")["nodes"] if node["name"] not in members]
    page.open_key(key)
    if others:
        page.see(".members-others", others[0])
    assert "has no value" not in page.text("main")


def test_editing_keeps_what_others_wrote(page):
    key = page.prefix + "contested"
    page.put(key, "first\nsame")
    page.open_key(key)
    page.click("#edit")
    page.put(key, "theirs\nsame")
    page.fill("value", "mine\nsame")
    page.click("#save")
    page.wait("document.querySelector('#overwrite')")
    assert page.texts(".compare pre") == ["theirs\nsame\n", "mine\nsame\n"], page.texts(".compare pre")
    assert page.texts(".compare mark") == ["theirs\n", "mine\n"], page.texts(".compare mark")
    assert page.get(key)["value"] == "theirs\nsame"
    page.click("#overwrite")
    page.wait("!document.querySelector('#value')")
    assert page.get(key)["value"] == "mine\nsame"


def test_theirs_can_be_taken(page):
    key = page.prefix + "contested"
    page.open_key(key)
    page.click("#edit")
    page.put(key, "theirs again")
    page.fill("value", "mine again")
    page.click("#save")
    page.click("#take")
    page.see(".value", "theirs again")
    assert page.get(key)["value"] == "theirs again"


def test_a_change_by_others_is_told_and_not_forced(page):
    key = page.prefix + "contested"
    page.open_key(key)
    page.put(key, "newer")
    page.see(".answer", "Changed just now")
    assert "newer" not in page.text(".value")
    page.click("#show-new")
    page.see(".value", "newer")
    page.click("#follow")
    page.put(key, "newest")
    page.see(".value", "newest")


def test_editing_keeps_the_expiry(page):
    key = page.prefix + "expiring"
    page.put(key, "one hour", ttl=3600)
    before = page.get(key)["expires_at"]
    page.open_key(key)
    page.see(".sentence", "expires in")
    page.click("#edit")
    page.fill("value", "still one hour")
    page.click("#save")
    page.wait("!document.querySelector('#value')")
    after = page.get(key)
    assert after["value"] == "still one hour" and abs(after["expires_at"] - before) < 2000, (before, after)


def test_comparing_keeps_what_was_entered(page):
    key = page.prefix + "compared"
    page.put(key, "first")
    page.open_key(key)
    page.click("#edit")
    page.fill("value", "mine for ten minutes")
    page.choose("expiry", "after")
    page.fill("seconds", "600")
    page.put(key, "theirs")
    page.see(".answer", "Changed just now")
    page.click(".answer .notice button")
    page.see(".conflict", "theirs")
    page.click("#overwrite")
    page.wait("!document.querySelector('#value')")
    after = page.get(key)
    assert after["value"] == "mine for ten minutes" and "expires_at" in after, after


def test_an_expiry_counts_down_and_ends(page):
    key = page.prefix + "short"
    page.put(key, "soon gone", ttl=5)
    page.open_key(key)
    page.see(".sentence", "expires in 3 s")
    page.see(".sentence", "its time was over", 20)
    assert "soon gone" not in page.text("main")


def test_deletion_asks_first_and_spares_what_changed(page):
    key = page.prefix + "contested"
    page.open_key(key)
    page.click("#delete")
    page.wait("document.getElementById('dialog').open")
    page.click("#dialog-cancel")
    assert page.get(key)
    page.put(key, "changed since")
    page.click("#delete")
    page.click("#dialog-confirm")
    page.see(".answer + .answer", "Not deleted")
    page.open_key(key)
    page.click("#delete")
    page.click("#dialog-confirm")
    page.see(".sentence", "This key has no value.")
    assert page.get(key) is None


def test_markup_in_keys_and_values_stays_text(page):
    key = page.prefix + HOSTILE_KEY
    page.put(key, HOSTILE_VALUE)
    page.open_key(key)
    page.wait("document.querySelector('.value')")
    assert page.texts(".value") == [HOSTILE_VALUE], page.texts(".value")
    page.open("#/keys/" + quote(page.prefix))
    page.wait("document.querySelector('.folders a')")
    page.open("#/keys/" + quote(key))
    page.wait("document.querySelectorAll('.keys tbody tr').length === 1")
    assert page.browser.run("window.owned === undefined && !document.querySelector('main img, main script')")


def test_binary_and_invisible_text_can_be_read(page):
    binary, odd = page.prefix + "binary", page.prefix + "odd\u202e\u0007"
    page.put(binary, "AP8Q", encoding="base64")
    page.put(odd, "line\r\nends")
    page.open_key(binary)
    page.see(".value", "000000  00 ff 10")
    assert not page.browser.run("document.getElementById('edit')"), "a binary value can't be edited as text"
    page.open_key(odd)
    page.see("main h1", "odd\\u{202e}\\u{7}")
    page.see("main", "line ends")
    assert not page.browser.run("document.getElementById('edit')")


def test_large_numbers_stay_as_they_are(page):
    key = page.prefix + "json"
    page.put(key, '{"id":12345678901234567890,"tags":["a, b",{}]}')
    page.open_key(key)
    wanted = '{\n  "id": 12345678901234567890,\n  "tags": [\n    "a, b",\n    {}\n  ]\n}'
    assert page.texts(".value") == [wanted], page.texts(".value")


def test_folders_list_all_keys_and_filter(page):
    folder = page.prefix + "many/"
    for start in range(0, 250, 50):
        operations = [{"op": "put", "key": f"{folder}{index:03}", "value": "x"} for index in range(start, start + 50)]
        page.fetch("/batch", "POST", {"operations": operations})
    page.open("#/keys/" + quote(folder))
    page.see(".foot", "200 keys shown; there are more.")
    page.click("#more")
    page.see(".foot", "250 keys")
    names = page.texts(".keys tbody a")
    assert names == [f"{index:03}" for index in range(250)], names
    # Somebody who types and presses Enter at once gets what starts like this, from its first key on.
    page.fill("filter", "24")
    page.press("Enter", 13, "\r")
    page.see(".foot", "10 keys")
    assert page.browser.run("location.hash").endswith("/many/24")
    page.fill("filter", "nothing")
    page.see(".foot", "No key starts with")


def test_without_a_quorum_the_nodes_are_still_shown(page):
    key = page.prefix + "folder/plain"
    members = page.fetch("/map?key=" + quote(key, safe=""))["replicas"]
    version = page.get(key)["version"]
    held = {"state": "ok", "role": "member", "agrees": False, "version": version, "size": 5, "hash": "0badcafe"}
    lost = {"state": "unreachable", "role": "member", "agrees": False}
    replicas = [{"node": name, **(lost if index else held)} for index, name in enumerate(members)]
    refusal = {"title": "Service Unavailable", "status": 503, "code": "no_quorum", "detail": "1 of 3 members answer"}
    page.open("#/keys/")
    page.intercept(
        ["replicas?", "", 200, {"key": key, "leader": None, "partition": 1, "replicas": replicas}],
        ["kv/", "consistency=local", 503, refusal],
    )
    page.browser.run(f"location.hash = '#/key/' + encodeURIComponent({json.dumps(key)})")
    page.see(".sentence", f"1 of {len(members)} nodes answer, 2 are needed")
    page.see("main", f"This is what {members[0]} holds.")
    page.see(".value", "hello")
    assert page.texts(".members strong").count("does not answer") == len(members) - 1
    assert not page.browser.run("document.getElementById('edit') || document.getElementById('delete')")


def test_a_token_that_may_only_read_is_offered_nothing_else(page):
    page.open("#/keys/")
    allowed = (
        "import('./live.js').then((m) => { m.cluster.who = { name: 'viewer', rights: 'read', prefix: '' }; m.tell(); })"
    )
    page.browser.run(allowed)
    page.browser.run(f"location.hash = '#/key/' + encodeURIComponent({json.dumps(page.prefix + 'folder/plain')})")
    page.see(".value", "hello")
    assert not page.browser.run("document.getElementById('edit') || document.getElementById('delete')")
    page.browser.run("location.hash = '#/keys/'")
    page.see("main h1", "Keys")
    assert not page.browser.run("document.getElementById('new')")
    node = page.fetch("/nodes")["nodes"][0]["name"]
    page.browser.run(f"location.hash = '#/nodes/{node}'")
    page.see("main h1", node)
    assert not page.browser.run("document.getElementById('drain')?.checkVisibility()")


def test_nodes_are_compared_and_one_is_opened(page):
    names = sorted(node["name"] for node in page.fetch("/nodes")["nodes"])
    page.open("#/nodes")
    page.wait(f"document.querySelectorAll('.nodes tbody tr').length === {len(names)}")
    assert page.texts(".nodes tbody th") == names
    page.click(".nodes tbody a")
    page.see("main h1", f"{names[0]} serves.")


def test_emptying_a_node_looks_ahead_and_can_be_taken_back(page):
    names = sorted(node["name"] for node in page.fetch("/nodes")["nodes"])
    page.open(f"#/nodes/{names[-1]}")
    page.click("#drain")
    page.wait("document.getElementById('dialog').open")
    assert page.text("#dialog-title") == f"Empty {names[-1]}?"
    if page.browser.run("document.getElementById('dialog-confirm').hidden"):
        page.see("#dialog-content", "be done now")
        page.click("#dialog-cancel")
        return
    page.click("#dialog-confirm")
    page.see("main h1", "is being emptied")
    page.click("#undrain")
    page.see("main h1", "serves.")


def test_events_are_filtered(page):
    page.open("#/events")
    page.wait("document.querySelector('.incidents summary')")
    page.click(".incidents summary")
    page.wait("document.querySelector('.inner time')")
    page.choose("events-severity", "error")
    page.wait(
        "[...document.querySelectorAll('.days .incidents:not(.inner) > li')].every(i => i.dataset.severity === 'error')"
    )


def test_the_keyboard_is_enough(page):
    key = page.prefix + "folder/plain"
    page.open()
    page.press("/", 191, "/")
    page.wait("document.activeElement.id === 'search'")
    page.browser.type(key)
    page.press("Enter", 13, "\r")
    page.see(".value", "hello")
    # Tab reaches the button that changes the value, and Ctrl+Enter in the field writes it.
    for _ in range(20):
        page.press("Tab", 9)
        if page.browser.run("document.activeElement.id") == "edit":
            break
    page.press("Enter", 13, "\r")
    page.wait("document.activeElement.id === 'value'")
    page.browser.run("document.activeElement.select()")
    page.browser.type("typed")
    page.browser.call("Input.dispatchKeyEvent", type="keyDown", key="Enter", windowsVirtualKeyCode=13, modifiers=2)
    page.see(".value", "typed")
    assert page.get(key)["value"] == "typed"


def test_four_windows_are_live_and_can_still_ask(page):
    browser, first = page.browser, page.browser.session
    targets = []
    try:
        for _ in range(3):
            created = browser.call("Target.createTarget", session=False, url="about:blank", newWindow=True)["targetId"]
            targets.append(created)
            attached = browser.call("Target.attachToTarget", session=False, targetId=created, flatten=True)
            browser.session = attached["sessionId"]
            page.open("#/keys/")
            page.wait("document.body.dataset.connection === 'live' && document.querySelector('.foot p')?.textContent")
        browser.session = first
        page.open("#/keys/")
        page.wait("document.querySelector('.foot p')?.textContent")
    finally:
        browser.session = first
        for target in targets:
            browser.call("Target.closeTarget", session=False, targetId=target)


def test_nothing_sticks_out_of_narrow_and_wide_windows(page):
    key = "#/key/" + quote(page.prefix + "folder/plain", safe="")
    node = page.fetch("/nodes")["nodes"][0]["name"]
    for view in ("#/", "#/keys/", key, "#/nodes", f"#/nodes/{node}", "#/events"):
        page.open(view)
        for width in (320, 380, 768, 1400):
            page.browser.size(width, 900)
            over = page.browser.run("document.documentElement.scrollWidth - document.documentElement.clientWidth")
            assert over <= 0, f"{over} px at {width} in {view}"
    page.browser.size(1400, 1100)


def test_what_was_written_is_removed(page):
    cursor = ""
    while cursor is not None:
        answer = page.fetch(f"/keys?prefix={quote(page.prefix)}&limit=1000" + (f"&cursor={cursor}" if cursor else ""))
        for entry in answer["keys"]:
            page.fetch("/kv/" + quote(entry["key"], safe=""), "DELETE")
        cursor = answer["next_cursor"]
    page.open("#/keys/" + quote(page.prefix))
    page.see(".foot", "No key starts with")


def test_the_page_raised_no_error(page):
    assert page.browser.faults == [], page.browser.faults


def pictures(page, folder):
    os.makedirs(folder, exist_ok=True)
    for width in (1400, 380):
        for scheme in ("light", "dark"):
            page.browser.size(width, 900)
            page.browser.scheme(scheme)
            for view in ("", "keys/", "nodes", "events"):
                page.open(f"#/{view}")
                time.sleep(1)
                name = view.strip("/") or "overview"
                page.browser.screenshot(os.path.join(folder, f"{name}-{width}-{scheme}.png"))


def main():
    arguments = argparse.ArgumentParser(description="Tests the web page of a running cluster.")
    arguments.add_argument("base", help="where the controller listens, such as http://127.0.0.1:8000")
    arguments.add_argument("--screenshots", metavar="FOLDER", help="save pictures of the page there")
    options = arguments.parse_args()
    passed = failed = 0
    tests = [(name[5:].replace("_", " "), test) for name, test in globals().items() if name.startswith("test_")]
    with Browser() as browser:
        page = Page(browser, options.base)
        browser.size(1400, 1100)
        page.open()
        for name, test in tests:
            try:
                test(page)
                passed += 1
                print(f"ok      {name}", flush=True)
            except (AssertionError, BrowserError, OSError, ValueError, KeyError) as error:
                failed += 1
                where = traceback.extract_tb(error.__traceback__)[1]
                print(f"FAILED  {name} (line {where.lineno}): {error}", flush=True)
        if options.screenshots:
            pictures(page, options.screenshots)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (BrowserError, OSError) as error:
        print(f"FAILED  {error}\n0 passed, 1 failed")
        sys.exit(1)
