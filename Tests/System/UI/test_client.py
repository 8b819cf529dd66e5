"""The JavaScript client in a browser, as the controller serves it."""

import json


def run(page, script):
    """Runs the body of a function that has `client`, the test's `prefix` and `failure(promise)`."""
    page.open()
    return page.browser.run(
        f"""import("./kvstore.js").then(async ({{ Client }}) => {{
          const client = new Client(location.origin, {{ timeoutMs: 30_000 }});
          const prefix = {json.dumps(page.prefix)};
          const failure = (promise) => promise.then(() => "succeeded", (error) => [error.code, error.outcome]);
          {script}
        }})"""
    )


def test_the_client_reads_and_writes(page):
    results = run(
        page,
        """const key = `${prefix}../{a} b+%2F`;
        const { version } = await client.put(key, new Uint8Array([0, 255]), { ifAbsent: true, ttl: 600 });
        const entry = await client.get(key);
        const results = [[...entry.bytes], entry.version === version, entry.expiresAt > 0];
        results.push(await failure(client.put(key, "other", { ifAbsent: true })));
        await client.batch([{ op: "put", key: `${prefix}n`, value: "4" }]);
        results.push(await client.increment(`${prefix}n`, 3));
        const { committed } = await client.transaction({ if: [{ key, exists: true }], then: [{ op: "delete", key }] });
        results.push(committed, await client.get(key));
        for await (const each of client.entries(prefix)) results.push([each.key, each.value]);
        return results;""",
    )
    conflict = ["condition_failed", "not_applied"]
    assert results == [[0, 255], True, True, conflict, 7, True, None, [page.prefix + "n", "7"]]


def test_the_client_follows_a_prefix_until_it_is_aborted(page):
    states = run(
        page,
        """const stop = new AbortController();
        const follower = client.follow(prefix, { signal: stop.signal });
        const values = async (next) => [...(await next).value.values()].map((entry) => entry.value);
        const states = [await values(follower.next())];
        const key = `${prefix}a`;
        for (const change of [() => client.put(key, "1"), () => client.put(key, "2"), () => client.delete(key)])
          states.push((await Promise.all([values(follower.next()), change()]))[0]);
        const waiting = follower.next().catch((error) => error.name);
        await client.get(key);
        stop.abort();
        return [...states, await waiting];""",
    )
    assert states == [[], ["1"], ["2"], [], "AbortError"]


def test_the_clients_lock_has_one_holder(page):
    results = run(
        page,
        """const name = `${prefix}lock`;
        const first = await client.lock(name, { ttl: 600 });
        const waiting = client.lock(name, { ttl: 600 });
        const results = [await failure(client.lock(name, { waitMs: 0 })), await first.release()];
        const second = await waiting;
        const isLater = second.fixedWidthToken > first.fixedWidthToken;
        return [...results, first.signal.aborted, isLater, await second.release()];""",
    )
    assert results == [["lock_held", "not_applied"], True, True, True, True]
    assert page.get(page.prefix + "lock") is None


def test_the_client_never_repeats_a_write_whose_response_is_lost(page):
    browser = page.browser
    browser.handlers["Fetch.requestPaused"] = lambda event: browser.send(
        "Fetch.failRequest", requestId=event["requestId"], errorReason="ConnectionReset"
    )
    browser.call("Fetch.enable", patterns=[{"urlPattern": "*/kv/*", "requestStage": "Response"}])
    try:
        assert run(page, "return failure(client.increment(`${prefix}n`));") == ["connection_failed", "unknown"]
        page.fill("write-key", page.prefix + "typed")
        page.fill("write-value", "1")
        page.click("#write")
        page.see("#write-result [data-outcome=unknown]", "Cannot reach the controller")
    finally:
        browser.call("Fetch.disable")
    assert [page.get(page.prefix + name)["value"] for name in ("n", "typed")] == ["1", "1"]
