"""Scenarios for background tasks. Once faults end, each becomes current, or its owner has been told that it ended."""

import contextlib
import json
import os
import random
import signal
import time

import kvstore
from harness.waiting import eventually

FIRST_SEED = int(os.environ.get("TEST_SEED", "1"))
ROUNDS = 8


def response(status, body=b"<html>", kind="text/html"):
    return b"HTTP/1.1 %d X\r\nContent-Type: %b\r\nContent-Length: %d\r\n\r\n%b" % (
        status,
        kind.encode(),
        len(body),
        body,
    )


def problem(status, code):
    document = {"type": f"urn:kv:problem:{code}", "title": code, "status": status, "detail": code, "code": code}
    return response(status, json.dumps(document).encode(), "application/problem+json")


FATES = [
    *(response(status) for status in (200, 302, 403, 404, 502)),
    problem(401, "unauthorized"),
    problem(400, "bad_parameter"),
    response(200, b"event: put\ndata: []\n\n", "text/event-stream"),
    "hold",
    "cut",
    0.4,
]


def disturb(trial, each_round=lambda number: None):
    """Writes keys under faults, and then ends the faults. Returns the keys that were written, and the final values."""
    draw, written, values = random.Random(FIRST_SEED), set(), {}

    def write(name, value):
        key = f"{trial.key}/{name}"
        trial.put(key, value)
        written.add(key)
        values[key] = value

    for number, fate in enumerate(draw.sample(FATES, ROUNDS)):
        # Probes pass in some rounds, as they do if a token is rejected.
        spared = draw.choice([(), (b"GET /map", b"GET /health")])
        trial.front.disturb = lambda request, fate=fate, spared=spared: None if request.startswith(spared) else fate
        trial.front.cut()
        if is_paused := draw.random() < 0.3:
            trial.signal(signal.SIGSTOP)
        for _ in range(5):
            write(draw.randrange(20), f"{number}")
        time.sleep(1.1)
        if is_paused:
            trial.signal(signal.SIGCONT)
        each_round(number)
    trial.front.disturb = lambda request: None
    trial.front.cut()
    return written, values, write


def state(trial):
    return json.loads(trial.run("state", "/"))


def await_state(trial, condition):
    eventually(lambda: condition(state(trial)), lambda: f"seed {FIRST_SEED}: {state(trial)}", 60)


def start_watch(trial):
    trial.run("follow", "/")
    await_state(trial, lambda state: state["resets"] == 1)


def passing_faults(trial):
    trial.repeat("view", "done", suffix="/")
    start_watch(trial)
    trial.run("session", ".s 600")
    trial.front.disturb = lambda request: "hold" if b"/session" in request else None
    eventually(lambda: trial.run("register", ".s first") and trial.front.held, "a held put")

    written, values, write = disturb(trial, lambda number: number % 4 or trial.run("register", f".s {number}"))
    trial.repeat("register", "done", suffix=".s last")
    trial.front.release()
    trial.test.assertEqual(trial.get(trial.key + ".s"), "last")
    await_state(trial, lambda state: state["is_current"] and state["view"] == values and not state["lost"])
    await_state(trial, lambda state: state["resets"] > 1 or written == set(state["watched"]))
    write("final", "1")
    await_state(trial, lambda state: state["view"] == values and f"{trial.key}/final" in state["watched"])


def passing_faults_of_commands(trial):
    view, events = trial.directory / "view.json", trial.directory / "events"
    prefix, registration = trial.key + "/", trial.key + ".s"
    follower = trial.kv("watch", "--view", prefix, "--exec", f"sleep 0.2; cat >{view}.new && mv {view}.new {view}")
    watch = trial.kv("watch", prefix, "--exec", f'sleep 0.01; echo "${{KV_WATCH_KEY:-reset}}" >>{events}')
    session = trial.kv("session", "--keep-running", "--ttl", "4", f"{registration}=up", "--", "sleep", "600")
    eventually(lambda: view.exists() and events.exists() and trial.get(registration), "the commands have started")

    written, values, _ = disturb(trial)
    trial.front.release()
    eventually(
        lambda: {item["key"]: item["value"] for item in json.loads(view.read_text())["keys"]} == values, "a view"
    )

    def has_watched_everything():
        seen = events.read_text().split()[1:]
        return "reset" in seen or written == set(seen)

    eventually(lambda: watch.poll() == 1 or has_watched_everything(), "the watch is current or has failed")
    eventually(lambda: trial.get(registration) == "up", "the key is registered again")
    trial.test.assertEqual((follower.poll(), session.poll()), (None, None))


def passing_faults_of_waiting_reads(trial):
    """The client also counts, and holds a lock that a rival without faults takes whenever it can."""
    rival = trial.enter_context(kvstore.Client(trial.test.cluster.url("worker1"), timeout=60))
    counts, name = [], trial.key + ".lock"

    def lock():
        trial.front.disturb = lambda request: None
        trial.repeat("lock", "ok .*", suffix=".lock 2")

    def rival_acquires():
        with contextlib.suppress(kvstore.LockTimeout), rival.lock(name, ttl=600, wait=0):
            trial.test.assertEqual(trial.run("hold", key="0"), "lost", f"seed {FIRST_SEED}: two holders")
            return True
        return False

    def lose_increments(others):
        """Each increment loses its connection, and takes effect at the end. The probe before it passes."""

        def fate(request):
            if b"increment" in request:
                trial.front.held.append(request)
                return "cut"
            return None if request.startswith(b"GET /livez") else others(request)

        trial.front.disturb = fate

    def each_round(number):
        is_lost = rival_acquires()
        trial.put(trial.key + ".followed", str(number))
        trial.expect("read", rf"ok \S+ {number}|failed: .*", suffix=".followed")
        if number % 2:
            lose_increments(trial.front.disturb)
        counts.append(trial.run("add", ".count 1").split()[0])
        if is_lost:
            trial.run("unlock", key="")
            lock()

    trial.run("view", "/")
    if trial.client == "javascript":
        trial.run("follow", ".followed")
    lock()
    _, values, write = disturb(trial, each_round)
    await_state(trial, lambda state: state["view"] == values)
    if trial.client == "javascript":
        await_state(trial, lambda state: state["value"] == str(ROUNDS - 1))
    write("final", "1")
    await_state(trial, lambda state: state["view"] == values)

    # A holder that is paused while its lock expires must notice that as soon as it continues.
    trial.run("unlock", key="")
    lock()
    trial.signal(signal.SIGSTOP)
    with rival.lock(name, ttl=600, wait=60):
        trial.signal(signal.SIGCONT)
        trial.test.assertEqual(trial.run("hold", key="0"), "lost")
        trial.front.held = [request for request in trial.front.held if not request.startswith(b"GET")]
        trial.front.release()
    count = int(trial.get(trial.key + ".count") or 0)
    trial.test.assertIn(count - counts.count("ok"), range(counts.count("unknown:") + 1), counts)


def slow_consumer(trial):
    """The consumer is busy for longer than the silence after which a client reconnects."""
    start_watch(trial)
    keys = [f"{trial.key}/{name}" for name in ("pause", *range(24))]
    for key in keys:
        trial.put(key, "v" * 8_000)
    await_state(trial, lambda state: set(state["watched"]) == set(keys))
    watches = sum("/watch" in line for line in trial.front.requests)
    trial.test.assertEqual((sorted(state(trial)["watched"]), watches), (sorted(keys), 1))


def slow_renewals(trial):
    """Each response takes longer than the quarter of the TTL after which a renewal is repeated."""
    trial.run("session", " 16")
    trial.expect("register", "done", suffix=" up")
    trial.front.disturb = lambda request: 4.2 if b'"renew"' in request else None
    time.sleep(17)
    trial.test.assertEqual((list(state(trial)["lost"]), trial.get(trial.key)), ([], "up"))
