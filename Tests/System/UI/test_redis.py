"""Records of a Redis database."""

import tempfile
from urllib.parse import quote

from harness import resp
from harness.redis_servers import RedisCluster
from page import Page

HOSTILE = "<img src=x onerror=window.owned=1>"


def check_internal_records(page, redis):
    """They are hidden and protected, and the Redis view follows the root to the keys."""
    page.open("#/keys/")
    page.see("#total", "3 keys in total.")
    assert page.text("#total") == "3 keys in total."
    assert page.texts(".keys tbody a") == ["{jobs}0/"]
    page.see("#views", "Redis")
    page.open("#/usage/" + quote("{"))
    page.see("#usage-status", "for one replica")
    assert page.text("#usage-status").startswith("3 keys with")
    page.open("#/all/")
    page.see("#shown", "Showing 3 keys.")
    for prefix, reason in (("{jobs}!p/", "internal records"), ("{jobs}0/", "large Redis"), ("{", "Delete that first")):
        page.open("#/all/" + quote(prefix))
        page.click("#delete-prefix")
        page.see("#deleted", reason)
    page.open()
    page.fill("write-key", "{jobs}!root")
    page.click("#write")
    page.see("#write-result", "internal record")
    assert len(redis.call("LRANGE", "queue", 0, -1)) == 2000

    redis.pipeline([("SELECT", 2), ("FLUSHDB",), ("SET", "user:1", "a"), ("SET", "other", "b")])
    page.open("#/redis/")
    page.click(".keys tbody a")
    page.see("#numbers", "DB 2")
    page.see(".keys", "queue")
    assert page.texts(".keys tbody a") == ["binary", "queue", "user"]
    page.go("#/redis/jobs/2")
    page.fill("filter", "user:")
    page.see("#shown", "Showing 1 key.")
    assert page.texts(".keys tbody a") == ["user:1"]

    page.open("#/all/" + quote("{jobs}"))
    page.click("#delete-prefix")
    page.see("#dialog-title", "Delete this Redis database with")
    page.answer_dialog("#dialog-confirm")
    page.see("#deleted", "Deleted 5 keys")
    assert page.fetch("/count")["count"] == 0
    page.open()
    assert page.browser.run("import('./internals.js').then((m) => m.knownDatabases(''))") == []
    assert not page.shows("#to-redis")


def test_redis_collections_show_their_type_count_and_first_elements(page):
    folder = tempfile.mkdtemp(dir=page.cluster.folder)
    with (
        RedisCluster(page.cluster.executable, folder, nodes=1, databases=("jobs",)) as cluster,
        resp.Connection(cluster.redis()) as redis,
    ):
        page = Page(page.browser, cluster)
        jobs = [f"job {number}" for number in range(2000)]
        assert redis.call("RPUSH", "queue", *jobs) == 2000
        assert redis.call("HSET", "user", HOSTILE, b"\xff\x00") == 1
        page.put("{jobs}0/binary", "/w==", encoding="base64")

        page.open("#/all/" + quote("{jobs}!"))
        page.see(".keys", "Redis internal record: part of a large collection")
        page.open("#/all/" + quote("{jobs}0/", safe=""))
        page.see(".keys", "user")
        assert page.texts(".preview") == ["binary", "Redis list, 2000 elements", "Redis hash, 1 field"]

        page.open_key("{jobs}0/queue")
        page.see(".value", "Showing the first 20.")
        assert page.texts(".redis td") == jobs[:20]
        assert not page.shows("#edit, #delete")
        page.click(".members summary")
        page.click(".members li button")
        page.see(".below .value", "job 19")

        page.open_key("{jobs}0/user")
        assert page.texts(".redis td") == [HOSTILE, "\\xff\\x00"]
        assert not page.browser.run("window.owned")
        page.click(".value-place .choice button:last-child")
        page.see(".value", "kvredis")

        page.open()
        page.fill("read-key", "{jobs}0/queue")
        page.click("#read")
        page.see("#read-result .value", "Redis list, 2000 elements\njob 0\n")
        page.fill("write-key", "{jobs}0/queue")
        page.click("#write")
        page.see("#write-result", "already has a value")
        assert not page.shows("#overwrite")
        check_internal_records(page, redis)
        page.browser.call("Page.navigate", url="about:blank")
