"""Listing, filtering and searching for keys."""

import os
from urllib.parse import quote

from harness.processes import output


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
    page.see("#total", "At least")
    page.fill("filter", page.prefix)
    page.see(".keys tbody a", keys[0])
    page.click("#more")
    page.see("#shown", "the first 400 keys")
    assert page.texts(".keys tbody a") == keys[:400]
    page.click("#total button")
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
    page.see("main h1", "session:")
    page.browser.until(lambda: page.texts(".keys tbody a") == ["1:", "2"])


def test_a_search_can_be_stopped_and_back_returns_to_the_same_row(page):
    page.put_all(f"{page.prefix}{number:04}/name" for number in range(1200))
    page.open("#/all/" + page.prefix)
    with page.slow_link(60_000):
        page.fill("match", "*/??7?/n*")
        page.see("#progress", "Searching")
        page.click("#stop")
        page.see("#stop", "Continue")
    page.click("#stop")
    page.see("#progress", "1,200 keys searched")
    page.see("#shown", "Showing 120 keys")
    page.see(".keys .preview", "x")
    assert page.browser.run("document.getElementById('delete-prefix').disabled")
    # Only the visible rows have their previews. A different height would move the rows below them.
    heights = page.browser.run("[...document.querySelector('.keys tbody').rows].map((row) => row.offsetHeight)")
    assert len(set(heights[1:-1])) == 1, heights
    row = "document.querySelector('.keys tbody').rows[{}].querySelector('a')"
    for index in (100, 300):
        page.browser.run(f"{row.format(index)}.focus()")
        place = "[document.activeElement.textContent, Math.round(document.activeElement.getBoundingClientRect().top)]"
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
