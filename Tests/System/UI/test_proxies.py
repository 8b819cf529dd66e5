"""The console behind real proxies, and a page of another origin."""

import json
import os
from urllib.parse import quote

from harness import proxies
from harness.cluster import Cluster
from harness.ports import free_address, host_port
from page import Page, key_view


def single_node(page, name, **settings):
    folder = os.path.join(page.cluster.folder, name)
    return Cluster(page.cluster.executable, folder, nodes=1, settings={"partitions": 2} | settings)


def stored(page):
    return {entry["key"]: entry["value"] for entry in page.fetch("/keys?values=true")["keys"]}


def test_every_proxy_gets_live_updates_and_the_right_keys(page):
    keys = proxies.awkward_keys(int(os.environ.get("TEST_SEED", "1")), 10)
    with single_node(page, "proxied") as cluster:
        page = Page(page.browser, cluster)
        for name in proxies.NAMES:
            with proxies.proxy(name, cluster.http["controller"]) as url:
                for path in proxies.PATHS:
                    page.base = url + path
                    page.put_all(["app/db"])
                    page.open(key_view("/app/db"))
                    page.see("#connection", "live")
                    page.fill("value", "meant")
                    page.click("#save")
                    page.see(".value", "meant")
                    page.click("#delete")
                    page.click("#dialog-confirm")
                    page.see("#done", "Deleted")
                    assert stored(page) == {"app/db": "x"} and not page.shows("#proxy-warning")
                    page.fetch("/kv/app/db", "DELETE")
                    each_key = f"import('./record.js').then(async (m) => {{ for (const key of {json.dumps(keys)}) "
                    page.browser.run(each_key + "await m.write(key, {bytes: new TextEncoder().encode(key)}); })")
                    assert stored(page) == {key: key for key in keys}
                    version = "(await m.read(key, null, new AbortController().signal)).version"
                    changed = f"(await m.setExpiry(key, {version}, 600)).body.version"
                    page.browser.run(each_key + f"await m.remove(key, {changed}); }})")
                    assert stored(page) == {}


def test_a_proxy_that_rewrites_the_host_works_with_the_setting_that_is_shown(page):
    address = free_address()
    with proxies.proxy("nginx", page.cluster.http["controller"], address, keeps_host=False) as page.base:
        page.open()
        page.see("#proxy-warning", "allowed_origins")
        setting = json.loads("{" + page.text("#proxy-setting") + "}")
    with (
        single_node(page, "allowing", **setting) as cluster,
        proxies.proxy("nginx", cluster.http["controller"], address, keeps_host=False),
    ):
        page.open()
        page.fill("write-key", "a")
        page.fill("write-value", "1")
        page.click("#write")
        page.see("#write-result", "Wrote a")
        assert not page.shows("#proxy-warning")


def test_a_page_of_a_listed_origin_uses_the_api(page):
    with single_node(page, "shared", allowed_origins=[page.base]) as cluster:
        page.browser.call("Page.setBypassCSP", enabled=True)
        try:
            page.open()
            tag = page.browser.run(
                f"""fetch('http://{host_port(cluster.http["worker1"])}/kv/?key={quote("/a", safe="")}', {{
                  method: 'PUT', body: '{{"value": "1"}}',
                  headers: {{'Content-Type': 'application/json', 'If-None-Match': '*', Authorization: 'Bearer x'}},
                }}).then((response) => response.headers.get('ETag'))"""
            )
        finally:
            page.browser.call("Page.setBypassCSP", enabled=False)
        assert tag == json.dumps(cluster.ask("/kv//a")["version"])
