"""Tests of the benchmarks' arithmetic and command lines. They start no servers."""

import contextlib
import io
import pathlib
import sys
import tempfile
import types
import unittest
from unittest import mock

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

import generator
import report
import scenarios
import secured
import speed_bulk
import speed_loads
import speed_report
from harness.http import SECURITY
from harness.program import ROOT
from machine import BenchError
from probe import Client, Probe, longest_gap
from rounds import alternate
from servers import Credentials, Store
from speed_loads import Case

CLUSTER = types.SimpleNamespace(name="fake", check=lambda: None)


def client(successes, failures=()):
    found = Client(None)
    found.successes, found.failures = list(successes), list(failures)
    return found


def succeeding_at(*moments):
    return client((moment, None) for moment in moments)


class ProbeTests(unittest.TestCase):
    def test_gap_ignores_successes_outside_the_window(self):
        self.assertEqual(longest_gap([succeeding_at(-50, 1, 2, 7, 9, 90)], 0, 10), 5)

    def test_gap_ends_with_a_success_of_any_client(self):
        self.assertEqual(longest_gap([succeeding_at(1, 9), succeeding_at(4)], 0, 10), 5)

    def test_gap_includes_an_outage_at_either_end(self):
        self.assertEqual(longest_gap([succeeding_at(1, 2)], 0, 10), 8)
        self.assertEqual(longest_gap([succeeding_at(7, 9)], 0, 10), 7)
        self.assertEqual(longest_gap([succeeding_at()], 0, 10), 10)

    def test_clock_starts_before_the_fault(self):
        now = [100]

        def fault():
            now[0] += 2

        def recover():
            now[0] += 3
            return now[0] >= 109

        with mock.patch("time.monotonic", lambda: now[0]):
            probe = Probe(CLUSTER)
            now[0] += 1
            self.assertEqual(probe.inject(fault).seconds_until(recover, "recovery", interval=0), 8)
            self.assertRaises(TimeoutError, probe.seconds_until, lambda: not recover(), "nothing", 10, 0)

    def test_clients_record_outcomes_and_their_errors_reach_the_caller(self):
        def requests():
            yield from ((True, 1), (False, "503"), (True, 2))
            raise KeyError

        one = Client(requests())
        with self.assertRaises(KeyError), Probe(CLUSTER, [one]) as probe:
            probe.seconds_until(lambda: one.requests.gi_frame is None, "the last request")
        self.assertEqual([detail for _, detail in one.successes + one.failures], [1, 2, "503"])

    def test_a_prediction_must_match_the_ratios_and_the_best_backend(self):
        judge = scenarios.module("choice").judge
        self.assertEqual(judge("a", {"a": 10, "b": 6}, {"a": 200, "b": 100}), ["0.60, 0.50", "20%", "a", "1.00", "ok"])
        self.assertEqual(judge("a", {"a": 10, "b": 7}, {"a": 200, "b": 100})[-1], "MISSED")
        self.assertEqual(judge("a", {"a": 10, "b": 10}, {"a": 85, "b": 100})[-1], "MISSED")

    def test_redis_counts(self):
        count = scenarios.module("redis-failover").count
        clients = [
            client([(0, 1), (1, 2)], [(2, "uncertain"), (3, "unreachable")]),
            client([(4, 2)], [(5, "rejected")]),
        ]
        expected = {"acknowledged": 3, "lost": 1, "duplicates": 1, "excess": 0, "rejected": 1, "uncertain": 1}
        self.assertEqual(count(clients, 2), expected)
        self.assertEqual(count(clients, 6), expected | {"lost": 0, "excess": 2})


class ReportTests(unittest.TestCase):
    def test_rows_survive_a_failure(self):
        def rows():
            yield "put", 1234
            raise BenchError

        printed = io.StringIO()
        with contextlib.redirect_stdout(printed), mock.patch("report.say"), self.assertRaises(BenchError):
            report.show(["a", "b"], rows())
        self.assertEqual(printed.getvalue(), "| a   | b    |\n| --- | ---- |\n| put | 1234 |\n\n")

    def test_order_alternates(self):
        positions = iter(range(6))
        rounds = alternate("ab", 3, lambda _: next(positions))
        self.assertEqual(rounds, [{"a": 0, "b": 1}, {"b": 2, "a": 3}, {"a": 4, "b": 5}])


class SpeedTests(unittest.TestCase):
    def test_each_row_is_compared_with_the_systems_that_have_an_equivalent(self) -> None:
        for row, expected in {
            "import": "baseline kv",
            "restore": "baseline kv etcd",
            "any-get": "baseline kv-general kv etcd",
            "batch-get": "baseline kv etcd",
            "list-tagged": "baseline kv etcd etcd-separate",
            "reconnect-keys": "baseline kv etcd etcd-separate",
            "resp-get": "baseline kv valkey",
        }.items():
            self.assertEqual(speed_loads.plan([row], speed_loads.SYSTEMS), [(row, name) for name in expected.split()])

    def test_groups_and_rows_are_selected_in_the_order_of_the_table(self) -> None:
        rows = [case.row for case in speed_loads.plan(["tls", "save", "tls-get"], ["kv"])]
        self.assertEqual(rows, ["save", "tls-put", "tls-get", "tls-any-get"])

    def test_a_bulk_command_that_skips_keys_fails_the_run(self) -> None:
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "printed")
        for row, text in (
            ("count", "2\n"),
            ("count", '"Revision" : 3\n"More" : false\n"Count" : 2\n'),
            ("list", "bulk/0/0\n\nbulk/1/1\n\n"),
            ("export", '{"key":"a","value":"b"}\n{"key":"c","value":"d"}\n'),
        ):
            path.write_text(text)
            speed_bulk.check_printed(path, row, 2)
            self.assertRaisesRegex(BenchError, "2 keys instead of 3", speed_bulk.check_printed, path, row, 3)

    def test_threads_of_one_name_are_summed_and_a_new_thread_starts_at_zero(self) -> None:
        before = {("loop-#0", 1): 1, ("loop-#1", 2): 1}
        after = {("loop-#0", 1): 3, ("loop-#1", 2): 5, ("reader", 3): 1}
        store, found = mock.Mock(Store, members=[], pids=[]), {"requests": 1_000_000, "cpu_seconds": 1}
        with mock.patch("generator.thread_seconds", side_effect=[before, after]):
            result = generator.with_cpu_time(store, found.copy)
        head, rows = speed_report.threads([Case("get", "kv")], [{Case("get", "kv"): result}])
        self.assertEqual((head[2:-1], rows), (["loop", "reader"], [["get", "kv", "6.00", "1.00", "4.00"]]))

    def test_server_cpu_time_excludes_the_handshakes(self) -> None:
        found = {"requests": 1_000_000, "cpu_seconds": 1, "handshake_server_cpu_seconds": 2}
        with mock.patch("generator.cpu_seconds", side_effect=[10, 15]):
            self.assertEqual(generator.with_cpu_time(mock.Mock(), found.copy)["server_cpu_micros_per_operation"], 3)

    @mock.patch("ssl.create_default_context", mock.Mock())
    def test_a_cluster_that_needs_no_token_fails_the_run(self) -> None:
        cluster = mock.Mock(credentials=Credentials("ca.crt", "token"), ports=[1], **{"get_request.return_value": ()})
        with mock.patch("secured.request", lambda _: (200 if SECURITY.headers else 401, {}, b"")):
            secured.check_requires_token(cluster)
        with mock.patch("secured.request", return_value=(200, {}, b"")):
            self.assertRaisesRegex(BenchError, "without a token", secured.check_requires_token, cluster)
        self.assertEqual((SECURITY.context, SECURITY.headers), (None, {}))

    def test_ratios_divide_kv_by_the_other_system_within_a_round(self) -> None:
        cases = speed_loads.plan(["import", "save"], ["kv", "etcd"])
        values = ((1, 10, 10), (1, 40, 80), (1, 90, 30))
        rounds = [{case: {"value": value} for case, value in zip(cases, one, strict=True)} for one in values]
        alone, compared = speed_report.comparison(cases, rounds)
        self.assertEqual(alone, ["import", "s", "1.00 (1.00 to 1.00)", *[""] * 5])
        self.assertEqual(compared[:3], ["save", "s", "40.0 (10.0 to 90.0)"])
        self.assertEqual(compared[5:], ["etcd", "30.0 (10.0 to 80.0)", "1.00 (0.50 to 3.00)"])


COMMANDS = {
    "": {"scenario": "speed", "rounds": 5, "bulk_keys": 300_000, "backend": "lmdb", "folder": f"{ROOT}/.build"},
    "--loads bulk put --value-bytes 4096": {"scenario": "speed", "loads": ["bulk", "put"], "value_bytes": 4_096},
    "speed --baseline /bin/sh --systems baseline --seconds 0.5": {"systems": ["baseline"], "seconds": 0.5},
    "redis-failover --setups redis kv-local --faults kill": {"setups": ["redis", "kv-local"], "faults": ["kill"]},
    "idle a b --warm-up 8": {"binaries": ["a", "b"], "warm_up": 8, "nodes": 50},
    "bystander --value-bytes 4096": {"scenario": "bystander", "value_bytes": 4_096, "bulk_keys": 300_000},
    "controller --rounds 2": {"rounds": 2, "partitions": 64},
    "memory --keys 10000000": {"keys": 10_000_000, "backend": "lmdb"},
    "growth --nodes 3 6": {"nodes": [3, 6]},
    "profile": {"seconds": 2},
}
INVALID = ("memroy", "idle a --nodes 3", "--systems baseline", "--valkey /missing", "--loads txn", "--seconds 0")


@mock.patch("os.geteuid", lambda: 0)
class CommandLineTests(unittest.TestCase):
    def test_each_command_line_selects_its_scenario_and_options(self):
        for command, expected in COMMANDS.items():
            with self.subTest(command):
                _, given = scenarios.parse(["run", *command.split()])
                self.assertEqual({name: getattr(given, name) for name in expected}, expected)

    def test_invalid_command_lines_exit_with_status_2(self):
        for command in INVALID:
            with self.subTest(command), contextlib.redirect_stderr(io.StringIO()):
                with self.assertRaises(SystemExit) as caught:
                    scenarios.parse(["run", *command.split()])
                self.assertEqual(caught.exception.code, 2)


if __name__ == "__main__":
    unittest.main()
