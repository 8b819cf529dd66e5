"""Reading and editing one key."""

import json
from urllib.parse import quote

from page import key_view

HOSTILE_KEY = '<img src=x onerror="window.owned=1">&\'"/../?#%41'
HOSTILE_VALUE = "<script>window.owned=1</script>\nsecond line"


def test_a_key_is_made_and_read(page):
    key = page.prefix + "new"
    page.open("#/keys/")
    page.click("#new")
    page.fill("new-key", key)
    page.press("Enter", 13, "\r")
    page.see(".sentence", "This key does not exist.")
    page.fill("value", "hello, wörld")
    page.click("#save")
    page.see(".value", "hello, wörld")
    page.see(".sentence", "of 3 replicas. Written in")
    assert page.get(key)["value"] == "hello, wörld"


def test_a_reload_and_a_way_back_keep_the_place(page):
    page.open_key(page.sample())
    assert "folder/plain" in page.text("main h1")
    page.click("main h1 a:last-of-type")
    page.see("main h1", "folder/")
    page.wait("document.querySelector('.keys tbody a')?.textContent === 'plain'")
    page.browser.run("history.back()")
    page.see(".value", "hello")


def test_every_member_is_shown_with_what_it_holds(page):
    key = page.sample()
    page.open_key(key)
    place = page.fetch("/map?key=" + quote(key, safe=""))
    page.wait(f"document.querySelectorAll('.members li').length === {len(place['replicas'])}")
    page.wait("[...document.querySelectorAll('.members li')].every(card => card.innerText.includes('up to date'))")
    assert page.texts(".members strong") == sorted(place["replicas"])
    assert f"{place['leader']}\nleader" in page.text(".members").replace("\n\n", "\n"), page.text(".members")
    assert not page.shows(".members button")


def test_a_node_that_is_no_member_is_not_said_to_lack_the_key(page):
    key = page.sample()
    members = page.fetch("/map?key=" + quote(key, safe=""))["replicas"]
    others = [node["name"] for node in page.fetch("/nodes")["nodes"] if node["name"] not in members]
    page.open_key(key)
    if others:
        page.see(".members-others", others[0])
    assert "key not present" not in page.text("main")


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
    key = page.sample()
    page.open_key(key)
    page.click("#edit")
    page.put(key, "theirs again")
    page.fill("value", "mine again")
    page.click("#save")
    page.click("#take")
    page.see(".value", "theirs again")
    assert page.get(key)["value"] == "theirs again"


def test_the_value_follows_changes_but_never_replaces_unsaved_text(page):
    key = page.sample()
    page.open_key(key)
    page.click(".value-place .choice button:last-child")
    page.browser.run("document.getElementById('edit').focus()")
    page.put(key, "newer")
    page.see(".value[data-form=Hex]", "newer")
    assert page.browser.run("document.activeElement.id") == "edit"
    page.click("#edit")
    page.fill("value", "mine")
    page.put(key, "newest")
    page.see(".answer", "Changed just now")
    assert page.browser.run("document.getElementById('value').value") == "mine"
    page.click("#cancel")
    page.answer_dialog("#dialog-confirm")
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
    page.put(key, "soon gone", ttl=100)
    page.open_key(key)
    page.see(".sentence", "expires in")
    first = page.text(".sentence-row p + p")
    page.browser.until(lambda: page.text(".sentence-row p + p") != first)
    # Advancing the page's clock avoids a race between a short TTL and loading the page.
    page.browser.run("{ const now = Date.now; Date.now = () => now() + 200_000; }")
    page.fetch("/kv/" + quote(key, safe=""), "DELETE")
    page.see(".sentence", "This key expired at")
    page.wait("!document.querySelector('.value')")
    assert "soon gone" not in page.text("main")


def test_deletion_asks_first_and_spares_what_changed(page):
    key = page.sample()
    page.open_key(key)
    page.click("#delete")
    page.wait("document.getElementById('dialog').open")
    page.click("#dialog-cancel")
    assert page.get(key)
    page.click("#delete")
    page.put(key, "changed since")
    page.click("#dialog-confirm")
    page.see(".answer + .answer", "Not deleted")
    page.open_key(key)
    page.click("#delete")
    page.click("#dialog-confirm")
    page.see(".sentence", "This key does not exist.")
    assert page.get(key) is None


def test_markup_in_keys_and_values_stays_text(page):
    key = page.prefix + HOSTILE_KEY
    page.put(key, HOSTILE_VALUE)
    page.open_key(key)
    page.wait("document.querySelector('.value')")
    assert page.texts(".value") == [HOSTILE_VALUE], page.texts(".value")
    page.open("#/keys/" + quote(page.prefix))
    page.wait("document.querySelector('.prefix a')")
    page.open("#/keys/" + quote(key))
    page.wait("document.querySelectorAll('.keys tbody tr').length === 1")
    assert page.browser.run("window.owned === undefined && !document.querySelector('main img, main script')")


def test_binary_and_invisible_text_can_be_read(page):
    binary, odd = page.prefix + "binary", page.prefix + "odd\u202e\u0007"
    page.put(binary, "AP8Q", encoding="base64")
    page.put(odd, "line\r\nends")
    page.open_key(binary)
    page.see(".value", "000000  00 ff 10")
    assert not page.browser.run("!!document.getElementById('edit')"), "a binary value can't be edited as text"
    page.open_key(odd)
    page.see("main h1", "odd\\u{202e}\\u{7}")
    page.see("main", "line endings")
    assert not page.browser.run("!!document.getElementById('edit')")


def test_large_numbers_stay_as_they_are(page):
    key = page.prefix + "json"
    page.put(key, '{"id":12345678901234567890,"tags":["a, b",{}]}')
    page.open_key(key)
    wanted = '{\n  "id": 12345678901234567890,\n  "tags": [\n    "a, b",\n    {}\n  ]\n}'
    assert page.texts(".value") == [wanted], page.texts(".value")
    colours = [page.texts(f".json-{kind}") for kind in ("name", "literal", "string")]
    assert colours == [['"id"', '"tags"'], ["12345678901234567890"], ['"a, b"']], colours
    page.put(key, json.dumps([HOSTILE_VALUE]))
    page.see(".json-string", json.dumps(HOSTILE_VALUE))


def test_a_token_that_may_only_read_is_offered_nothing_else(page):
    page.open("#/keys/")
    allowed = (
        "import('./live.js').then((m) => { m.cluster.who = { name: 'viewer', rights: 'read', prefix: '' }; m.tell(); })"
    )
    page.browser.run(allowed)
    page.browser.run(f"location.hash = '#/key/' + encodeURIComponent({json.dumps(page.sample())})")
    page.see(".value", "hello")
    assert not page.browser.run("!!document.querySelector('#edit, #delete')")
    page.browser.run("location.hash = '#/keys/'")
    page.see("main h1", "Keys")
    assert not page.browser.run("!!document.getElementById('new')")
    node = page.fetch("/nodes")["nodes"][0]["name"]
    page.browser.run(f"location.hash = '#/nodes/{node}'")
    page.see("main h1", node)
    assert not page.browser.run("document.getElementById('drain')?.checkVisibility()")


def test_the_keyboard_is_enough(page):
    key = page.sample()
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


def test_the_key_view_reads_from_every_node_and_replica(page):
    key = page.sample()
    page.open_key(key)
    for node in page.cluster.nodes:
        page.put(key, f"for {node}")
        page.choose("read-from", node)
        page.see(".value", f"for {node}")
        page.see("#served-by", node)
    page.see(".sentence", "on 3 of 3 replicas")
    for node in page.replicas(key):
        page.click(f".members [data-key={node}] summary")
        page.click(f".members [data-key={node}] button")
        page.see(".below h2", f"Local value on {node}")
        page.see(".below .value", "for worker4")
        page.wait(f"performance.getEntries().some(e => e.name.endsWith('consistency=local&node={node}'))")


def test_resolving_a_conflict_writes_the_merged_text(page):
    key = page.sample()
    page.open_key(key)
    page.click("#edit")
    page.fill("value", "retries=9 timeout=5")
    page.put(key, "retries=1 timeout=30")
    page.click("#save")
    page.see(".conflict", "timeout=30")
    page.fill("value", "retries=9 timeout=30")
    page.see(".compare-side + .compare-side", "retries=9 timeout=30")
    page.choose("expiry", "after")
    page.click("#overwrite")
    page.wait("!document.querySelector('#value')")
    assert page.get(key)["value"] == "retries=9 timeout=30" and "expires_at" in page.get(key)


def test_choosing_a_node_while_editing_does_not_hide_a_conflict(page):
    key = page.sample()
    page.open_key(key)
    page.click("#edit")
    page.fill("value", "mine")
    version = page.put(key, "theirs")["version"]
    page.choose("read-from", "worker1")
    page.see(".sentence", f"version {version}")
    page.click("#save")
    page.see(".conflict", "theirs")
    assert page.get(key)["value"] == "theirs"


def test_leaving_the_editor_asks_before_discarding_text(page):
    key = page.sample()
    page.open_key(key)
    page.click("#edit")
    blocks_unload = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))"
    assert not page.browser.run(blocks_unload)
    page.fill("value", "unsaved")
    assert page.browser.run(blocks_unload)
    for way_out in ("[data-view=nodes]", "#cancel"):
        page.click(way_out)
        page.answer_dialog("#dialog-cancel")
        assert page.browser.run("[location.hash, document.querySelector('#value').value]") == [key_view(key), "unsaved"]
    page.click("[data-view=nodes]")
    page.answer_dialog("#dialog-confirm")
    page.see("main h1", "Nodes")
    assert page.get(key)["value"] == "hello" and not page.browser.run(blocks_unload)


def test_a_replica_outside_the_write_quorum_is_not_shown_as_pending(page):
    members = [{"node": name, "on_disk_ms": time} for name, time in (("a", 1), ("b", 2), ("c", None))]
    written = json.dumps({"acks": 2, "required": 2, "path": {"chosen_ms": 2, "members": members}})
    page.open()
    page.browser.run(f"import('./trace.js').then((m) => document.body.append(m.tracePanel({written})))")
    assert page.texts(".trace-time") == ["1.0 ms", "2.0 ms", "not awaited"]
