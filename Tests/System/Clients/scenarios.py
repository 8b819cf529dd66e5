"""The table of connection scenarios. Each is a function of a `Trial`, and holds for every client.

Delays are longer than the short deadlines, so that a connection which depends on one call is never completed."""

import dataclasses
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import followers
from harness.waiting import eventually

PATIENCE = 30
SHORT, SLOW = 0.3, 0.6
BURST = " ".join(sorted("1234" * 50))
"""The results of 200 increments of 50 keys, if none is lost or repeated."""
FEW_CONNECTIONS = 50
LIBRARIES = ("swift", "blocking", "asyncio")
WAITING_READERS = ("go",) if "GO_DRIVER" in os.environ else ("javascript",)


@dataclasses.dataclass
class Scenario:
    play: Callable
    timeout: float = PATIENCE
    slow: str = ""
    """`names` or `handshakes`."""
    host: str = "localhost"
    clients: tuple[str, ...] = LIBRARIES


def short_deadlines(trial):
    for _ in range(2):
        trial.repeat("get", until="absent")
        trial.front.cut()


def cancelled_calls(trial):
    trial.expect("get", "absent")
    trial.front.cut()
    trial.repeat("cancel", until="done")


def cancelled_after_sending(trial):
    """No new connection can be opened, so the last call needs one that the cancelled calls have used."""

    def has_kept_a_connection():
        trial.front.handshake_seconds = trial.front.response_seconds = 0
        trial.front.cut()
        trial.repeat("get", until="absent")
        trial.front.handshake_seconds, trial.front.response_seconds = PATIENCE, SHORT
        for _ in range(3):
            trial.expect("cancel", "cancelled|failed: .*")
            time.sleep(SLOW)
        return trial.run("get") == "absent"

    eventually(has_kept_a_connection, "a connection outlives a cancelled call", PATIENCE)


def hung_name(trial):
    trial.hung_names.touch()
    for _ in range(2):
        trial.expect("incr", "failed: .*")
    trial.hung_names.unlink()
    trial.repeat("get", until="absent")


def first_burst(trial):
    trial.expect("burst", BURST)
    trial.test.assertLessEqual(trial.front.connections, FEW_CONNECTIONS)


def burst_after_a_cut(trial):
    trial.expect("get", "absent")
    trial.front.cut()
    trial.await_noticed_cut()
    first_burst(trial)


def retried_burst(trial):
    trial.front.rejections = 400
    first_burst(trial)
    trial.test.assertLessEqual(trial.front.rejections, 0)


def idle_period(trial):
    trial.expect("incr", "1")
    time.sleep(5.2)  # Python does not reuse a connection after 5 s.
    trial.expect("incr", "2")


def watch_after_a_cut(trial):
    def await_request(count):
        requests = trial.front.requests
        eventually(lambda: sum("/watch" in line for line in requests) >= count, "a watch request", PATIENCE)

    with ThreadPoolExecutor() as pool:
        change = pool.submit(trial.run, "watch")
        await_request(1)
        time.sleep(0.2)  # The asyncio driver polls only once its watch has started.
        trial.front.response_seconds = SHORT
        trial.front.cut()
        await_request(2)
        while not change.done():
            trial.put()
            time.sleep(SHORT)
        trial.test.assertEqual(change.result(), trial.key)


def replaced_ca(trial):
    """The steps of docs/security.md. The file is replaced by a rename, and then in place."""
    trial.expect("incr", "1")
    staged = trial.ca.with_suffix(".new")
    staged.write_text(trial.new_ca + trial.old_ca)
    staged.replace(trial.ca)
    trial.present("new")
    trial.repeat("get", until="1")
    trial.ca.write_text(trial.new_ca)
    trial.present("new")
    trial.repeat("get", until="1")


def removed_ca(trial):
    trial.repeat("get", until="absent")
    trial.ca.write_text(trial.new_ca)
    trial.repeat("get", until="failed: .*", before=trial.front.cut)
    trial.expect_no_request()
    trial.present("new")
    trial.repeat("get", until="absent")


def broken_files(trial):
    """Puts the CA file into each state that a replacement can pass through."""
    for content in ("", trial.new_ca[: len(trial.new_ca) // 2], "not a certificate\n"):
        trial.ca.write_text(content)
        yield
    trial.ca.unlink()
    yield


def broken_ca_file(trial):
    trial.expect("get", "absent")
    for _ in broken_files(trial):
        trial.front.cut()
        trial.expect("get", "absent")
    trial.ca.write_text(trial.new_ca)
    trial.present("new")
    trial.repeat("get", until="absent")


def untrusted_server(trial):
    """The system's trust store has the server's CA, so a fallback to it would be noticed too."""
    trial.repeat("get", until="absent")
    trial.present("new")
    trial.expect_no_request()
    for _ in broken_files(trial):
        trial.expect_no_request()


def wrong_host_name(trial):
    trial.expect_no_request()


SCENARIOS = {
    "short_deadlines_and_slow_names": Scenario(short_deadlines, SHORT, "names"),
    "short_deadlines_and_slow_handshakes": Scenario(short_deadlines, SHORT, "handshakes"),
    "cancelled_calls_and_slow_names": Scenario(cancelled_calls, slow="names"),
    "cancelled_calls_and_slow_handshakes": Scenario(cancelled_calls, slow="handshakes"),
    "cancelled_after_sending": Scenario(cancelled_after_sending, 5),
    "hung_name": Scenario(hung_name, SHORT),
    "first_burst": Scenario(first_burst, slow="handshakes"),
    "burst_after_a_cut": Scenario(burst_after_a_cut, slow="names"),
    "retried_burst": Scenario(retried_burst, slow="handshakes"),
    "idle_period": Scenario(idle_period, clients=(*LIBRARIES, "javascript")),
    "watch_after_a_cut": Scenario(watch_after_a_cut, slow="handshakes"),
    "replaced_ca": Scenario(replaced_ca, 5),
    "removed_ca": Scenario(removed_ca, SHORT),
    "broken_ca_file": Scenario(broken_ca_file, 5),
    "untrusted_server": Scenario(untrusted_server, SHORT),
    "wrong_host_name": Scenario(wrong_host_name, SHORT, host="127.0.0.2"),
    "passing_faults": Scenario(followers.passing_faults, 2),
    "passing_faults_of_commands": Scenario(followers.passing_faults_of_commands, clients=("cli",)),
    "passing_faults_of_waiting_reads": Scenario(followers.passing_faults_of_waiting_reads, 1, clients=WAITING_READERS),
    "slow_consumer": Scenario(followers.slow_consumer),
    "slow_renewals": Scenario(followers.slow_renewals),
}
