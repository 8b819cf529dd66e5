"""Listing, filtering and searching for keys."""

import os
from urllib.parse import quote

from harness.processes import output
from page import key_view, row


def test_folders_list_all_keys_and_filter(page):
    folder = page.prefix + "many/"
    page.put_all(f"{folder}{index:03}" for index in range(250))
    page.open("#/keys/" + quote(folder))
    page.see("#shown", "the first 200 keys")
    page.click("#more")
    page.see("#shown", "250 keys")
    names = page.texts(".keys tbody a")
    assert names == [f"{index:03}" for index in range(250)], names
    # Somebody who types and presses Enter at once gets what starts like this, from its first key on.
    page.fill("filter", folder + "24")
    page.press("Enter", 13, "\r")
    page.see("#shown", "10 keys")
    assert page.browser.run("location.hash").endswith("/many/24")
    page.fill("filter", "nothing")
    page.see("#shown", "No key starts with")


def test_all_keys_are_listed_flat_and_counted(page):
    keys = [f"{page.prefix}user/{index:04}/profile" for index in range(3050)]
    page.put_all(keys)
    page.open()
    page.click("#list-all")
    page.fill("filter", page.prefix)
    page.see(".keys tbody a", keys[0])
    page.click("#more")
    page.see("#shown", "the first 400 keys")
    assert page.texts(".keys tbody a") == keys[:400]
    page.see("#total", "3,050 keys in total.")
    page.click("#grouped")
    page.see("#shown", "Showing 1 prefix.")


def test_prefixes_are_sorted_in_with_the_keys(page):
    names = ["a", "big/", *(f"k{index:03}" for index in range(200)), "user/", "\uff5e/", "\U0001f600"]
    page.put_all(page.prefix + name.replace("/", "/key") for name in names)
    page.open("#/keys/" + page.prefix)
    page.click("#more")
    page.see("#shown", "3 prefixes and 202 keys")
    assert page.texts(".keys tbody a") == names


def test_the_filter_keeps_focus_and_text_across_slashes(page):
    page.put_all([page.prefix + "user/0001/profile", page.prefix + "user/0001/settings"])
    page.open("#/keys/")
    page.fill("filter", page.prefix)
    for part, listed in (("user/", ["0001/"]), ("0001/", ["profile", "settings"]), ("pro", ["profile"])):
        for character in part:
            page.press(character, text=character)
        page.browser.until(lambda listed=listed: page.texts(".keys tbody a") == listed)
    focused = page.browser.run("[document.activeElement.id, document.activeElement.value]")
    assert focused == ["filter", page.prefix + "user/0001/pro"], focused


def test_searching_for_an_absent_key_offers_its_prefix(page):
    page.put(page.prefix + "user/42", "x")
    page.open()
    page.fill("search", page.prefix + "user")
    page.press("Enter", 13, "\r")
    page.see(".similar a", page.prefix + "user/")
    page.click(".similar a")
    page.see(".keys tbody a", "42")


def test_a_prefix_is_deleted_only_after_confirmation(page):
    doomed = page.prefix + "<b>a&b +/"
    page.put_all([*(f"{doomed}{index}" for index in range(30)), doomed[:-1]])
    page.open("#/all/")
    page.wait("document.querySelector('#delete-prefix')?.disabled")
    page.fill("filter", doomed)
    page.see("#shown", "Showing 30 keys")
    for choice in ("#dialog-cancel", "#dialog-confirm"):
        page.click("#delete-prefix")
        page.see("#dialog-title", "Delete 30 keys?")
        page.see("#dialog-content", doomed)
        page.answer_dialog(choice)
    page.see("#deleted", "Deleted 30 keys")
    page.see("#shown", "No key starts with")
    assert page.get(doomed[:-1])["value"] == "x"


def test_the_command_of_a_prefix_delete_saves_its_keys(page):
    prefix = f"-{page.prefix}it's $HOME\t/"
    page.put_all([prefix + "a", prefix[:-1]])
    page.open("#/all/" + quote(prefix))
    page.click("#delete-prefix")
    page.see("#save-command", "kv snapshot save")
    script = f'kv() {{ "$0" "$@"; }}; {page.text("#save-command")}; kv snapshot ls deleted-*.kvsnap'
    os.mkdir(folder := os.path.join(page.cluster.folder, "saved"))
    saved = output(["bash", "-ec", script, page.cluster.executable], cwd=folder)
    page.answer_dialog("#dialog-cancel")
    assert saved.endswith("/a\n") and saved.count("\n") == 1, saved


def test_keys_are_grouped_by_colons(page):
    page.put_all(page.prefix + name for name in ("session:1:a", "session:2", "users/1"))
    page.open("#/keys/" + page.prefix)
    page.click("#colon")
    page.see("#shown", "1 prefix and 1 key")
    page.click(".prefix a")
    page.see_rows([page.prefix + "session:", " 1:", " 2", page.prefix + "users/1"])
    page.click(".prefix .enter")
    page.see("main h1", "session:")
    page.browser.until(lambda: page.texts(".keys tbody a") == ["1:", "2"])


def test_a_search_can_be_stopped_and_back_returns_to_the_same_row(page):
    page.put_all(f"{page.prefix}{number:04}/name" for number in range(1200))
    page.open("#/all/" + page.prefix)
    with page.slow_link(60_000):
        page.fill("match", "*/??7?/n*")
        page.see("#total", "Searching")
        page.click("#stop")
        page.see("#stop", "Continue")
    page.click("#stop")
    page.see("#total", "1,200 keys searched")
    page.see("#shown", "Showing 120 keys")
    page.see(".keys .preview", "x")
    assert page.browser.run("document.getElementById('delete-prefix').disabled")
    # Only the visible rows have their previews, and the tree finds those rows by their common height.
    heights = page.browser.run("[...document.querySelector('.keys tbody').rows].map((row) => row.offsetHeight)")
    assert len(set(heights)) == 1, heights
    element = "document.querySelector('.keys tbody').rows[{}]"
    for index in (100, 300):
        page.browser.run(f"{element.format(index)}.focus()")
        place = "[document.activeElement.dataset.key, Math.round(document.activeElement.getBoundingClientRect().top)]"
        before = page.browser.run(place)
        page.press("Enter", 13, "\r")
        page.wait("document.querySelector('.value')")
        page.browser.run("history.back()")
        page.browser.until(lambda before=before, place=place: page.browser.run(place) == before)
        if index == 100:
            page.fill("match", "")
            page.see("#shown", "the first 200 keys")
            page.click("#more")
            page.see("#shown", "the first 400 keys")


def test_the_arrow_keys_move_through_the_tree_and_the_value_follows(page):
    page.put_all(page.prefix + name for name in ("a/1", "a/2", "a/deep/x", "b"))
    page.open("#/keys/" + page.prefix)
    page.see(row(page.prefix + "a/"), "3 keys")
    page.see("#total", "4 keys in total.")
    page.browser.run("document.getElementById('match').focus()")
    page.press("ArrowDown", 40)
    page.press("ArrowRight", 39)
    page.see_rows(["a/", " 1", " 2", " deep/", "b"])
    page.press("ArrowRight", 39)
    page.press("Enter", 13, "\r")
    page.see("main h1", "a/1")
    page.press("ArrowDown", 40)
    page.see("main h1", "a/2")
    assert page.box(".tree")["right"] < page.box(".key-pane")["left"]
    page.press("ArrowLeft", 37)
    page.press("ArrowLeft", 37)
    page.see_rows(["a/", "b"])
    assert page.selected() == "a/"
    page.browser.size(390, 800)
    page.wait("!document.querySelector('.tree').checkVisibility()")
    page.click("#close-key")
    page.see(".tree", "a/")
    assert not page.shows(".key-pane")


def test_a_later_page_follows_changes_and_keeps_the_selection(page):
    names = [f"{number:03}" for number in range(0, 900, 2)]
    page.put_all(page.prefix + name for name in names)
    page.open("#/keys/" + page.prefix)
    page.click("#more")
    page.click(row(page.prefix + "700"))
    page.see(".value", "x")
    page.put(page.prefix + "701", "new")
    page.fetch("/kv/" + page.prefix + "700", "DELETE")
    page.see_rows([name.replace("700", "701") for name in names[:400]])
    page.see(".sentence", "This key does not exist.")
    assert page.selected() == "700" and page.browser.run("document.activeElement.dataset.absent") == "true"
    page.open(key_view(page.prefix + "898"))
    page.browser.until(lambda: page.selected() == "898")
    page.click(".earlier button")
    page.see(row(page.prefix + "000"), "000")


def test_a_new_key_is_selected_and_counted(page):
    page.put(page.prefix + "a/1", "x")
    page.open("#/keys/" + page.prefix)
    page.see(".count", "1 key")
    page.see("#total", "1 key in total.")
    page.go(key_view(page.prefix + "a/2"))
    page.fill("value", "x")
    page.click("#save")
    page.see(".tree [aria-selected=true] a", "2")
    page.see(".count", "2 keys")
    page.see("#total", "2 keys in total.")


def test_a_directory_is_counted_again_when_it_is_opened(page):
    page.put(page.prefix + "a/1", "x")
    page.open("#/keys/" + page.prefix)
    page.see(".count", "1 key")
    page.put(page.prefix + "a/2", "x")
    page.click(row(page.prefix + "a/"))
    page.see(".count", "2 keys")
    page.see("#total", "2 keys in total.")


def test_counts_can_be_stopped(page):
    page.put_all(page.prefix + name for name in ("a/1", "a/2"))
    page.open()
    page.browser.run("""{
        const fetchNow = window.fetchNow = fetch;
        const held = (signal) => new Promise((_, fail) => signal.addEventListener("abort", () => fail(signal.reason)));
        window.fetch = (url, init) => (String(url).includes("/count") ? held(init.signal) : fetchNow(url, init));
    }""")
    page.go("#/keys/" + page.prefix)
    page.see_rows(["a/"])
    page.see("#total", "Counting")
    page.click("#stop")
    page.see("#stop", "Count all")
    assert page.texts(".count") == [""]
    page.browser.run("void (window.fetch = window.fetchNow)")
    page.click("#stop")
    page.see(".count", "2 keys")


def test_counts_resume_after_an_error(page):
    page.put_all(page.prefix + name for name in ("a/1", "a/2"))
    page.open()
    page.browser.run("""{
        const fetchNow = window.fetchNow = fetch;
        const failed = () => Promise.reject(new TypeError());
        window.fetch = (url, init) => (String(url).includes("/count") ? failed() : fetchNow(url, init));
    }""")
    page.go("#/keys/" + page.prefix)
    page.see("#total", "Cannot count")
    page.browser.run("void (window.fetch = window.fetchNow)")
    page.see(".count", "2 keys")


def test_the_selection_stays_with_an_edit_that_is_kept(page):
    edited, other = (page.prefix + name for name in "ab")
    page.put_all((edited, other))
    page.open_key(edited)
    page.click("#edit")
    page.fill("value", "unsaved")
    for answer, selected in (("#dialog-cancel", "a"), ("#dialog-confirm", "b")):
        page.click(row(other) + " a")
        page.answer_dialog(answer)
        page.see(".tree [aria-selected=true] a", selected)


def test_several_keys_are_deleted_and_restored_unless_they_change(page):
    keys = [page.prefix + name for name in "abcd"]
    page.put_all(keys)
    page.put(keys[0], "AP8Q", encoding="base64", ttl=3600)
    first = page.get(keys[0])
    page.open("#/keys/" + page.prefix)
    for key in keys[:3]:
        page.click(row(key) + " input")
    page.click("#delete-selected")
    page.see("#dialog-title", "Delete 3 keys?")
    page.put(keys[1], "changed")
    page.answer_dialog("#dialog-confirm")
    page.see("#deleted", "Deleted 2 keys")
    page.see("#deleted", f"Skipped {keys[1]}")
    page.see_rows(["b", "d"])
    page.put(keys[2], "recreated")
    page.click("#undo-selected")
    page.see("#deleted", "Restored 1 key")
    assert page.get(keys[0]) | {"version": ""} == first | {"version": ""}
    assert [page.get(key)["value"] for key in keys[1:]] == ["changed", "recreated", "x"]


def test_seven_windows_follow_one_key(page):
    key, browser = page.sample(), page.browser
    sessions, windows = [browser.session], []
    page.open_key(key)
    try:
        for _ in range(6):
            windows.append(browser.open_window())
            sessions.append(browser.session)
            page.open_key(key)
        page.put(key, "seen by all")
        page.put(key + "2", "x")
        for browser.session in sessions:
            page.see(".value", "seen by all")
            page.see(row(key + "2"), "plain2")
    finally:
        browser.session = sessions[0]
        for window in windows:
            browser.call("Target.closeTarget", session=False, targetId=window)
