"""Save writes what was shown, and the editor's tools."""

import base64
import pathlib

from page import key_view


def edit(page, value, **more):
    key = page.prefix + "edited"
    page.put(key, value, **more)
    page.open_key(key)
    page.click("#edit")
    return key


def typed(page):
    return page.browser.run("document.getElementById('value').value")


def test_an_empty_or_invalid_expiry_is_not_saved(page):
    key = edit(page, "old")
    before = page.get(key)
    page.choose("expiry", "after")
    for seconds in ("", "0", "-5", "1e30"):
        page.fill("seconds", seconds)
        page.click("#save")
        assert page.browser.run("document.activeElement.id") == "seconds"
        assert not page.browser.run("!!document.querySelector('.key-pane :disabled')")
    page.click("[data-view=nodes]")
    page.answer_dialog("#dialog-cancel")
    assert page.get(key) == before


def test_a_conflict_shows_a_late_difference_and_keeps_their_expiry(page):
    text = "".join(f"flag{number}=öff\n" for number in range(7000))
    key = edit(page, text)
    page.browser.run("document.getElementById('value').value += 'mine'")
    page.put(key, text + "theirs", ttl=600)
    theirs = page.get(key)
    page.click("#save")
    page.see(".conflict", "Its expiry has changed")
    assert page.texts(".compare mark") == ["theirs\n", "mine\n"]
    assert page.text(".conflict").count("Expires at") == 2
    page.click("#overwrite")
    page.see("#done", "Saved")
    assert page.get(key) | {"version": ""} == theirs | {"value": text + "mine", "version": ""}


def test_a_key_that_expired_is_not_recreated_without_a_choice(page):
    key = edit(page, "old", ttl=100)
    page.fetch("/kv/" + key, "DELETE")
    page.click("#save")
    page.see(".conflict", "deleted this key")
    page.browser.run("{ const now = Date.now; Date.now = () => now() + 200_000; }")
    page.click("#overwrite")
    page.wait("document.getElementById('expiry').validationMessage.includes('has passed')")
    assert page.get(key) is None
    page.choose("expiry", "never")
    page.click("#overwrite")
    page.see("#done", "Created")
    assert "expires_at" not in page.get(key)


def test_a_pending_save_is_sent_once(page):
    key = edit(page, "old")
    page.fill("value", "new")
    with page.slow_link(200):
        page.browser.run("for (const _ of [1, 2, 3]) document.querySelector('.editor').requestSubmit()")
        page.browser.type("typed too late")
        assert typed(page) == "new"
        page.see("#done", "Saved")
    assert page.browser.run("performance.getEntries().filter(e => e.name.includes('trace=true')).length") == 1
    assert page.get(key)["value"] == "new" and "Not saved" not in page.text("main")


def test_json_is_formatted_and_checked(page):
    key = edit(page, '{"b":1.0,"10":1e400,"a":[12345678901234567890]}')
    page.click("#format")
    assert typed(page) == '{\n  "b": 1.0,\n  "10": 1e400,\n  "a": [\n    12345678901234567890\n  ]\n}'
    page.fill("value", '{\n  "😀": 1,\n}')
    page.click("#save")
    parse = "JSON.parse(document.getElementById('value').value)"
    cause = page.browser.run(f"(() => {{ try {{ {parse} }} catch (error) {{ return error.message }} }})()")
    page.see("#editor-warning", cause)
    assert page.get(key)["value"].startswith('{"b"')
    page.click("#save-anyway")
    page.see("#done", "Saved")
    assert page.get(key)["value"] == '{\n  "😀": 1,\n}'


def test_a_file_is_uploaded_unchanged_and_its_expiry_can_change(page):
    key, path = page.sample(), pathlib.Path(page.cluster.folder, "upload")
    page.open_key(key)
    for content in (b"\xef\xbb\xbftext\n", b"a\r\nb", bytes(range(256)) * 1000):
        path.write_bytes(content)
        page.upload(path)
        page.wait("document.getElementById('value')?.hidden || document.getElementById('value')?.value.length === 6")
        page.click("#save")
        page.wait("document.getElementById('rename') && document.activeElement.closest('#done')")
        stored = page.get(key)
        assert (base64.b64decode if "encoding" in stored else str.encode)(stored["value"]) == content
    page.click("#set-expiry")
    page.choose("expiry", "after")
    page.click("#save")
    page.wait("document.activeElement.closest('#done')")
    assert page.get(key)["value"] == stored["value"] and "expires_at" in page.get(key)
    page.click("#undo")
    page.see("#done", "Undone")
    assert page.get(key) | {"version": ""} == stored | {"version": ""}


def test_a_save_waits_for_a_file_that_is_still_being_read(page):
    key, path = page.sample(), pathlib.Path(page.cluster.folder, "slow-upload")
    path.write_text("from the file")
    page.open_key(key)
    before = page.get(key)
    page.browser.run(
        """{ const read = Blob.prototype.arrayBuffer;
          Blob.prototype.arrayBuffer = function () {
            return new Promise((resolve, reject) => {
              window.pending = { finish: () => resolve(read.call(this)), fail: () => reject(new Error('unplugged')) };
            });
          };
        }"""
    )

    def save_while_reading(ending):
        page.browser.run("window.pending = null")
        page.upload(path)
        page.wait("window.pending")
        page.click("#save")
        page.browser.run(f"window.pending.{ending}()")

    save_while_reading("fail")
    page.see("#editor-warning", "unplugged")
    assert page.get(key) == before
    save_while_reading("finish")
    page.see("#done", "Saved")
    assert page.get(key)["value"] == "from the file"


def test_a_rename_keeps_a_source_that_changes_after_the_copy(page):
    key = page.sample()
    page.open_key(key)
    browser = page.browser

    def change_before_delete(event):
        if event["request"]["method"] == "DELETE":
            page.put(key, "later")
        browser.send("Fetch.continueRequest", requestId=event["requestId"])

    browser.handlers["Fetch.requestPaused"] = change_before_delete
    browser.call("Fetch.enable", patterns=[{"urlPattern": "*/kv/*"}])
    try:
        page.click("#rename")
        page.fill("target", key + "2")
        page.click("#target-submit")
        page.see("#done", "was not deleted: another client changed it")
    finally:
        browser.call("Fetch.disable")
    assert [page.get(name)["value"] for name in (key, key + "2")] == ["later", "hello"]


def test_redis_records_are_neither_copied_nor_created(page):
    internal, head = "{copies}!p/0123456789abcdef/1", "{copies}0/list"
    envelope = base64.b64encode(b"\xffkvredis\x01").decode()
    page.put(head, envelope, encoding="base64")
    page.open_key(head)
    page.see("main", "Use a Redis client")
    assert not page.shows("#copy, #rename, #upload, #set-expiry")
    page.fetch("/kv/" + key_view(head)[6:], "DELETE")
    source = page.prefix + "downloaded"
    page.put(source, envelope, encoding="base64")
    for key, target in ((page.sample(), internal), (source, head)):
        page.open_key(key)
        page.click("#rename")
        page.fill("target", target)
        page.click("#target-submit")
        page.see("#done", "internal record of a Redis database")
        assert page.get(target) is None and page.get(key)


def test_leaving_a_key_closes_its_delete_dialog(page):
    key = page.sample()
    page.open_key(key)
    page.click("#delete")
    page.see("#dialog", "Delete this key?")
    page.go("#/nodes")
    assert not page.shows("#dialog")
    assert page.get(key)["value"] == "hello"


def test_an_upload_asks_before_it_replaces_typed_text(page):
    path = pathlib.Path(page.cluster.folder, "upload")
    path.write_text("file")
    edit(page, "old")
    page.fill("value", "draft")
    page.upload(path)
    page.answer_dialog("#dialog-cancel")
    assert typed(page) == "draft"
    page.upload(path)
    page.answer_dialog("#dialog-confirm")
    page.wait("document.getElementById('value').value === 'file'")


def test_a_poll_that_overlaps_a_save_reports_no_change(page):
    key = edit(page, "old", ttl=600)
    page.browser.run("""{
        const fetchNow = fetch;
        window.polls = { held: [], answered: 0, holds: true };
        window.fetch = async (url, ...rest) => {
            if (!String(url).includes("replicas")) return fetchNow(url, ...rest);
            if (polls.holds) await new Promise((resume) => polls.held.push(resume));
            return fetchNow(url, ...rest).finally(() => polls.answered++);
        };
    }""")
    page.wait("polls.held.length")
    page.browser.run("polls.holds = false")
    page.fill("value", "new")
    page.click("#save")
    page.see("#done", "Saved")
    # The poll after the held one starts only when that one has been handled.
    page.browser.run("polls.answered = -polls.held.length; polls.held.forEach((resume) => resume())")
    page.wait("polls.answered > 0")
    assert "just now" not in page.text("main")
    assert page.get(key)["value"] == "new"
