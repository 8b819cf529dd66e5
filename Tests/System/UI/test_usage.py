"""The busiest and the largest keys."""


def test_usage_shows_the_largest_and_the_busiest_keys(page):
    for key, value in (("usage/<b>/1", "x" * 2_048), ("usage/<b>/2", "y"), ("usage/c:1", "z")):
        page.put(key, value)
    page.open("#/usage")
    page.wait("document.getElementById('usage-prefix')")
    page.fill("usage-prefix", "usage/")
    page.browser.run("document.getElementById('usage-prefix').form.requestSubmit()")
    page.see("#usage-status", "3 keys with 2.0 KiB, for one replica")

    def rows(table):
        cells = "[...row.cells].map((cell) => cell.textContent)"
        return page.browser.run(f"[...document.querySelectorAll('#{table} tbody tr')].map((row) => {cells})")

    assert rows("usage-prefixes") == [["usage/<b>/", "2", "2.0 KiB"], ["usage/c:", "1", "10 B"]]
    assert rows("usage-values")[0] == ["usage/<b>/1", "2.0 KiB"]
    widths = "[...document.querySelectorAll('#usage-prefixes .share span')].map((bar) => bar.style.width)"
    assert page.browser.run(widths) == ["99.5%", "0.5%"]
    page.click("#usage-prefixes a")
    page.see("#usage-status", "2 keys with 2.0 KiB, for one replica")
    page.put("usage/later", "x")
    page.browser.run("history.back()")
    page.see("#usage-status", "3 keys with 2.0 KiB, for one replica")
    page.browser.run("document.getElementById('usage-prefix').form.requestSubmit()")
    page.see("#usage-status", "4 keys with 2.0 KiB, for one replica")
    assert rows("usage-prefixes")[-1] == [" other keys", "1", "12 B"]
    for _ in range(100):
        page.fetch("/kv/usage/c:1")
    page.wait("document.querySelector('#top-keys tbody a[href$=\"c%3A1\"]')")
    assert rows("top-clients")[0][0] == "127.0.0.1"
