"""Tests of the benchmarks' arithmetic and command lines. They start no servers."""

import contextlib
import io
import os
import pathlib
import sys
import tempfile
import types
import unittest
from unittest import mock

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

import client_threads
import failover
import generator
import load
import report
import scenarios
import secured
import speed_loads
import speed_report
import speed_systems
from etcd import Etcd
from harness.http import SECURITY
from harness.program import ROOT
from machine import BenchError
from probe import Client, Probe, longest_gap
from rounds import alternate
from servers import Credentials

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

    def test_outage_lasts_from_the_kill_to_the_new_leader(self):
        writer = client([(9, "a"), (11, "a"), (13, "b")], [(8, "timeout"), (11.5, "503"), (12, "503")])
        self.assertTrue(failover.has_new_leader(writer))
        self.assertFalse(failover.has_new_leader(client([(9, "a"), (11, "a")])))
        self.assertEqual(failover.outage([writer], 10), {"seconds": [3], "failures": ["503"]})

    def test_trouble_before_the_kill_invalidates_the_outage(self):
        for writer in (client([(9, "a"), (13, "b")], [(8, "503")]), client([(8, "a"), (9, "b")])):
            self.assertRaises(BenchError, failover.outage, [writer], 10)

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
    def test_ratios_are_taken_within_a_round(self):
        cells = report.compared([10, 40, 90], [10, 80, 30])
        self.assertEqual(cells, ("40 (10 to 90)", "30 (10 to 80)", "1.00 (0.50 to 3.00)"))
        self.assertEqual(report.compared([2000], [3000]), ("2,000", "3,000", "0.67"))

    def test_percentiles(self):
        self.assertEqual([report.percentile(range(200, 0, -1), share) for share in (0.5, 0.99, 1)], [101, 199, 200])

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

    def test_availability_summary(self):
        cases = ((True, 4), (True, 1), (False, 0.5), (True, 2))
        seen = [{"kind": "put", "led": led, "seconds": gap, "quiet_seconds": gap / 4} for led, gap in cases]
        rows = scenarios.module("availability").summarize({"lmdb": [{"clients": seen}]})
        self.assertEqual(
            [list(row.values()) for row in rows],
            [
                ["lmdb", 1, "put", "led by the victim", 3, 2000, 4000, 4000, 500, 1000],
                ["lmdb", 1, "put", "others", 1, 500, 500, 500, 125, 125],
            ],
        )


class SpeedTests(unittest.TestCase):
    def test_each_peer_gets_its_durable_equivalent(self) -> None:
        plan = speed_loads.plan(speed_loads.LOADS, speed_loads.SYSTEMS)
        protocols = {name: {case.system: case.load.protocol for case in cases} for name, cases in plan.items()}
        ours = {"baseline": "resp", "kv": "resp"}
        self.assertEqual(protocols["resp-pipeline"], ours | {"redis": "resp-wait", "valkey": "resp-waitaof"})
        self.assertEqual(protocols["resp-get"], ours | {"redis": "resp", "valkey": "resp"})
        self.assertEqual(list(protocols["python-put"]), ["baseline", "kv", "baseline-client"])
        self.assertEqual({case.load.depth for case in plan["resp-pipeline"]}, {16})
        self.assertEqual(plan["batch-put"][-1], plan["put"][-1])

    def test_tls_and_far_loads_do_not_share_the_plain_cases(self) -> None:
        plan = speed_loads.plan(speed_loads.LOADS, speed_loads.SYSTEMS)
        for name in ("tls-put", "tls-get", "far-put", "far-get"):
            deployment, what = name.split("-")
            expected = [(system, plain._replace(deployment=deployment)) for system, plain in plan[what]]
            self.assertEqual(plan[name], expected)
            self.assertEqual([case.system for case in plan[name]], ["baseline", "kv", "etcd"])

    def test_only_the_deployments_of_the_selected_loads_start(self) -> None:
        scenario, given = scenarios.parse(["speed", "--rounds", "1"])
        for loads, expected in ((["put"], ["plain"]), (["far-get", "tls-put", "far-put"], ["tls", "far"])):
            names = {cases[0]: name for name, cases in speed_loads.plan(loads, ["kv"]).items()}
            with mock.patch.object(scenario, "run_deployment", side_effect=lambda *words: [words[-1]]) as run:
                self.assertEqual(scenario.run_rounds(given, "unused", names), [names])
            self.assertEqual([call.args[2] for call in run.call_args_list], expected)

    def test_server_cpu_time_excludes_the_handshakes(self) -> None:
        found = {"requests": 1_000_000, "cpu_seconds": 1, "handshake_server_cpu_seconds": 2}
        with mock.patch("generator.cpu_seconds", side_effect=[10, 15]):
            self.assertEqual(generator.with_cpu_time(mock.Mock(), found.copy)["server_cpu_micros_per_operation"], 3)

    def test_etcd_members_advertise_the_relay_and_keep_their_listeners(self) -> None:
        etcd = Etcd("etcd", f"{self.enterContext(tempfile.TemporaryDirectory())}/etcd")
        peers = etcd.peers
        etcd.advertise([("relay", port) for port in (1, 2, 3)])
        options = etcd.options(etcd.servers[1])
        self.assertEqual((etcd.peers, options["initial-advertise-peer-urls"]), (peers, "http://relay:2"))
        self.assertEqual(options["initial-cluster"], ",".join(f"member{n}=http://relay:{n}" for n in (1, 2, 3)))

    @mock.patch("ssl.create_default_context", mock.Mock())
    def test_a_cluster_that_needs_no_token_fails_the_run(self) -> None:
        cluster = mock.Mock(credentials=Credentials("ca.crt", "token"), ports=[1], **{"request.return_value": ()})
        with mock.patch("secured.request", lambda _: (200 if SECURITY.headers else 401, {}, b"")):
            secured.check_requires_token(cluster)
        with mock.patch("secured.request", return_value=(200, {}, b"")):
            self.assertRaisesRegex(BenchError, "without a token", secured.check_requires_token, cluster)
        self.assertEqual((SECURITY.context, SECURITY.headers), (None, {}))

    def test_ratios_divide_kv_by_the_other_system(self) -> None:
        def run(rate: float) -> dict[str, object]:
            latency = {"p50": 1e6 / rate, "p99": 5_000}
            return {"per_second": rate, "server_cpu_micros_per_operation": rate**2, "latency_micros": latency}

        plan = speed_loads.plan(["put"], ["kv", "etcd"])
        rounds = [dict(zip(plan["put"], (run(200), run(100)), strict=True))]
        rows = [["put", "kv / etcd", "2.00", "4.00", "0.50", "1.00"]]
        self.assertEqual(list(speed_report.ratios(plan, rounds)), rows)

    def test_client_threads_fail_on_a_missing_or_wrong_value(self) -> None:
        for entry in (None, types.SimpleNamespace(value=b"short")):
            library = mock.Mock(**{"get.return_value": entry})
            self.assertRaises(ValueError, client_threads.work, library, "get", 10, float("inf"))


FAKE_DRIVER = """#!/bin/sh
echo "$@" > "$0.log"
cat >> "$0.log"
echo '{"cpu_seconds": 1, "requests": 10, "per_second": 5, "latency_micros": {"p50": 8, "p99": 9}}'
echo '{"cpu_seconds": 2, "requests": 30, "per_second": 15, "latency_micros": {"p50": 3, "p99": 4}}'
"""


class SwiftLoadTests(unittest.TestCase):
    def setUp(self) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.driver, self.old = folder / "kv-client-driver", folder / "old"
        for path in (self.driver, self.old):
            path.write_text(FAKE_DRIVER)
            path.chmod(0o755)
        self.enterContext(mock.patch("client_tasks.kv_binary", return_value=str(folder / "kv")))
        self.enterContext(mock.patch("machine.install"))

    def generate(self, system: str) -> dict[str, object]:
        _, given = scenarios.parse(["speed", "--baseline-driver", str(self.old), "--keys", "7"])
        case = speed_loads.Case(system, speed_loads.LOADS["swift-get"])
        return speed_systems.Systems(given, "unused").generate(CLUSTER, case, 2, [1, 2], b"")

    def selected(self, *words: str) -> list[list[str]]:
        scenario, given = scenarios.parse(["speed", "--loads", "python-put", "swift-put", *words])
        return [[case.system for case in cases] for cases in scenario.select(given).values()]

    def test_each_system_runs_its_driver_and_only_the_totals_include_the_warm_up(self) -> None:
        expected = {"cpu_seconds": 3, "requests": 40, "per_second": 15, "latency_micros": {"p50": 3, "p99": 4}}
        received = "10 discover 127.0.0.1:1 127.0.0.1:2\nload get 64 7 900\nload get 64 7 2000\n"
        for system, driver in (("kv", self.driver), ("baseline", self.old), ("baseline-client", self.old)):
            with self.subTest(system):
                self.assertEqual(self.generate(system), expected)
                self.assertEqual(driver.with_suffix(".log").read_text(), received)
                driver.with_suffix(".log").unlink()

    def test_a_driver_that_fails_or_lacks_the_load_command_fails_the_run(self) -> None:
        for script, message in (("exit 3", "status 3"), ("echo unknown operation", "rebuild it")):
            self.driver.write_text(f"#!/bin/sh\n{script}\n")
            self.assertRaisesRegex(OSError, message, self.generate, "kv")

    def test_baseline_systems_need_the_old_client_of_the_load(self) -> None:
        server, driver = ("--baseline", str(self.old)), ("--baseline-driver", str(self.old))
        every = ["baseline", "kv", "baseline-client"]
        self.assertEqual(self.selected(*server, "--baseline-client", "HEAD"), [every, ["kv"]])
        self.assertEqual(self.selected(*server, *driver), [every[:2], every])
        self.assertEqual(self.selected(*driver, "--systems", "baseline-client"), [["kv"], every[1:]])

    def test_a_missing_driver_skips_its_loads_unless_there_are_no_others(self) -> None:
        self.driver.unlink()
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            self.assertEqual(self.selected(), [["kv"]])
        self.assertIn("Skipping the Swift loads", printed.getvalue())
        self.assertRaises(BenchError, self.selected, "--loads", "swift-get")


COMMANDS = {
    "run": {"scenario": "suite", "rounds": 5, "missed": 10_000, "json": f"{ROOT}/.build/bench.json"},
    "run out.json --quick --etcd sh": {"json": "out.json", "keys": 5_000, "missed": 200, "etcd": "sh"},
    "run --only throughput --backends lmdb --no-redis --rounds 3 --seconds 3 --warm-up 1": {"redis": False},
    "run --only uncached,catch-up --keys 40000 --memory-keys 10000000": {"only": ["uncached", "catch-up"]},
    "compare /a /b --rounds 2 --mixes put txn": {"old": "/a", "new": "/b", "mixes": ["put", "txn"], "seconds": 3},
    "backup --keys 1000000 --partitions 1 --rate 0 --rounds 1 --seconds 4": {"rate": 0, "partitions": 1},
    "controller takeover restart puts --seconds 3": {"parts": ["takeover", "restart", "puts"], "keys": 20_000},
    "idle a b --warm-up 8": {"binaries": ["a", "b"], "warm_up": 8, "nodes": 50},
    "import": {"keys": 1_000_000, "value_bytes": 100},
    "join --rounds 3": {"rounds": 3, "partitions": 64},
    "compaction --backends lmdb sqlite rocksdb": {"backends": ["lmdb", "sqlite", "rocksdb"], "keys": 1_000_000},
    "coordination --loads keys --systems kv": {"loads": ["keys"], "watchers": 10_000, "rounds": 3},
    "locks --seconds 0.5": {"seconds": 0.5, "contenders": 20},
    "redis-failover --setups redis kv-local --faults kill": {"setups": ["redis", "kv-local"], "faults": ["kill"]},
    "redis-protocol ratios --rounds 3 --rows get queue": {"rows": ["get", "queue"], "seconds": 1.5},
    "redis-protocol memory": {"keys": 5_000_000, "folder": f"{ROOT}/.build"},
    "redis-protocol delete --types zset": {"types": ["zset"], "elements": 1_000_000},
    "redis-protocol jobs": {"backends": ["lmdb", "sqlite", "file"], "backlog": 10_000},
    "redis-protocol large --backends lmdb": {"backends": ["lmdb"], "keys": 100_000},
    "speed": {"rounds": 5, "keys": 100_000, "backend": "lmdb", "baseline": None, "systems": None},
    "speed --baseline /bin/sh --loads put --systems baseline --seconds 0.5": {"loads": ["put"], "seconds": 0.5},
    "../System/Nemesis/availability r.json --etcd-kills 0 --backend mixed": {"json": "r.json", "kills": 100},
}
INVALID = ("run --only latency", "run --keys 5", "run compar", "compare a", "compare a b --rounds 0")
INVALID += ("idle a --nodes 3", "controller", "redis-protocol", "redis-protocol jobs --jobs 0")
INVALID += ("speed --systems baseline", "speed --valkey /missing", "speed --loads txn", "speed --seconds 0")
INVALID += ("speed --systems baseline-client", "speed --baseline-driver /missing")
INVALID += ("coordination --systems baseline", "coordination --etcd /missing")


@mock.patch("os.geteuid", lambda: 0)
@mock.patch.dict(os.environ, KV_EXECUTABLE="kv")
class CommandLineTests(unittest.TestCase):
    def test_each_command_line_selects_its_scenario_and_options(self):
        for command, expected in COMMANDS.items():
            with self.subTest(command):
                program, *words = command.split()
                _, given = scenarios.parse([program, *words])
                self.assertEqual({name: getattr(given, name) for name in expected}, expected)
                name = "suite" if program == "run" else pathlib.Path(program).name
                self.assertEqual(scenarios.parse(["run", name, *words]), (scenarios.module(name), given))
        self.assertTrue(pathlib.Path(ROOT, "Tests/System/Nemesis/availability").samefile(f"{ROOT}/Tests/Bench/run"))

    def test_invalid_command_lines_exit_with_status_2(self):
        for command in INVALID:
            with self.subTest(command), contextlib.redirect_stderr(io.StringIO()):
                with self.assertRaises(SystemExit) as caught:
                    scenarios.parse(command.split())
                self.assertEqual(caught.exception.code, 2)

    def test_generator_options(self):
        with mock.patch("load.generator", "kv"):
            words = load.command([7], warm_up=0, no_load=True, check=False, rate=None)
        self.assertEqual(words, ["kv", "bench", "cluster", "127.0.0.1:7", "--warm-up", "0", "--no-load"])


if __name__ == "__main__":
    unittest.main()
