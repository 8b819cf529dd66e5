"""`kv watch` with --initial, --exec, --view and --heartbeat."""

import json
import os
import pathlib
import signal
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from subprocess import Popen

from harness.waiting import eventually
from support import LockCase


class ResettingNode(BaseHTTPRequestHandler):
    """Resets its watch twice, and then sends one event from before its listing and one from after it."""

    def do_GET(self) -> None:
        old, listed, new = ({"key": "k", "value": str(n), "version": f"1.1.{n}"} for n in (1, 2, 3))
        kind, body = "application/json", json.dumps({"cluster": "test", "node": "n"})
        if self.path.startswith("/keys"):
            body = json.dumps({"keys": [listed], "prefixes": [], "incomplete": []})
        elif self.path.startswith("/watch"):
            events = [("reset", {}), ("reset", {}), ("put", old), ("put", new)]
            kind = "text/event-stream"
            body = "".join(f"event: {name}\ndata: {json.dumps(data)}\n\n" for name, data in events)
        self.send_response_only(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


class WatchCommandTests(LockCase):
    def watch(self, *words: str, before: tuple[str, ...] = ()) -> Popen[bytes]:
        return self.spawn([*before, self.cluster.executable, "watch", "--url", self.url, "--count", "1", *words])

    def test_the_current_keys_come_first_and_do_not_count(self) -> None:
        self.store.put(self.name, b"1")
        self.store.put(self.name + "/b", b"2")
        raw = self.watch(self.name, "--initial", "--heartbeat", "1m")
        single = self.watch("--key", self.name, "--initial", "-o", "json")
        self.assertEqual(
            [self.line(raw) for _ in range(3)], ["reset", f"put\t{self.name}\t1", f"put\t{self.name}/b\t2"]
        )
        self.assertEqual(json.loads(self.line(single)), {"event": "reset"})
        self.assertEqual(json.loads(self.line(single))["value"], "1")
        self.store.delete(self.name)
        self.assertEqual(self.line(raw), f"delete\t{self.name}")
        self.assertEqual(json.loads(self.line(single))["event"], "delete")
        self.exits(raw, 0)

    def use_resetting_node(self) -> None:
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), ResettingNode))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"

    def test_a_gap_is_marked_in_the_output(self) -> None:
        self.use_resetting_node()
        self.assertEqual(self.watch().communicate(timeout=120)[0], b"reset\nput\tk\t1\n")
        lines = self.watch("-o", "json").communicate(timeout=120)[0].splitlines()
        self.assertEqual([json.loads(line)["event"] for line in lines], ["reset", "put"])

    def test_each_reset_lists_again_and_older_events_are_skipped(self) -> None:
        self.use_resetting_node()
        output, errors = self.watch("--initial", "--exec", "echo ran").communicate(timeout=120)
        self.assertEqual(output, b"reset\nput\tk\t2\nran\n" * 2 + b"put\tk\t3\nran\n", errors)

    def test_the_command_gets_keys_and_values_as_text(self) -> None:
        script = 'echo "$KV_WATCH_EVENT|$KV_WATCH_KEY|$KV_WATCH_VERSION|$(cat)"; ls -m /proc/$$/fd; true'
        watch = self.watch(self.name, "--exec", script)
        self.assertEqual([self.line(watch), self.line(watch)], ["reset|||", "0, 1, 2"])
        key, value = self.name + "/'\"; $(echo x)", "`echo y` *"
        version = self.store.put(key, value.encode())
        self.assertEqual([self.line(watch), self.line(watch)], [f"put\t{key}\t{value}", f"put|{key}|{version}|{value}"])
        self.exits(watch, 0)

    def test_a_failed_command_is_repeated_for_the_same_change(self) -> None:
        marker = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "failed")
        script = f"[ $KV_WATCH_EVENT = reset ] || [ -e {marker} ] || {{ touch {marker}; exit 3; }}; wc -c"
        watch = self.watch(self.name, "--exec", script)
        self.assertEqual(self.line(watch), "0")
        self.store.put(self.name, b"v" * 100_000)
        output, errors = watch.communicate(timeout=120)
        self.assertEqual((watch.returncode, errors.count(b"exited with status 3; retrying")), (0, 1))
        self.assertEqual(output.splitlines()[1:], [b"100000"])

    def test_a_signal_reaches_the_children_of_the_command(self) -> None:
        script = """sh -c 'trap "echo stopped; exit" TERM; echo ready; while :; do sleep 0.1; done'; true"""
        for words in ([], ["--view"]):
            watch = self.watch(self.name, *words, "--exec", script)
            self.assertEqual(self.line(watch), "ready")
            watch.terminate()
            self.assertEqual(self.line(watch), "stopped")
            self.exits(watch, -signal.SIGTERM)

    def test_the_status_of_the_command_is_right_if_sigchld_is_ignored(self) -> None:
        marker = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "failed")
        script = f"[ -e {marker} ] || {{ touch {marker}; exit 3; }}"
        watch = self.watch("--view", self.name, "--exec", script, before=("env", "--ignore-signal=CHLD"))
        self.assertEqual(self.exits(watch, 0).count("exited with status 3; retrying"), 1)

    def test_the_command_inherits_nohup_and_need_not_read_its_input(self) -> None:
        self.store.put(self.name, b"v" * 500_000)
        script = "exec <&-; sleep 0.2; sh -c 'kill -HUP $$; echo alive'"
        watch = self.watch("--view", self.name, "--exec", script, before=("nohup",))
        self.assertEqual(self.line(watch), "alive")
        self.assertNotIn("retrying", self.exits(watch, 0))

    def test_a_view_prints_only_changed_values(self) -> None:
        self.store.put(self.name, b"\xff")
        self.store.put(self.name + "/b", b'"\n')
        first = {"key": self.name, "value": "/w==", "encoding": "base64"}
        whole, single = (self.watch("--view", "--count", "2", *words) for words in ([self.name], ["--key", self.name]))
        self.assertEqual(json.loads(self.line(whole)), {"keys": [first, {"key": self.name + "/b", "value": '"\n'}]})
        self.assertEqual(json.loads(self.line(single)), {"keys": [first]})
        self.store.put(self.name, b"\xff", ttl=600)
        self.store.delete(self.name + "/b")
        self.assertEqual(json.loads(self.line(whole)), {"keys": [first]})
        self.store.delete(self.name)
        self.assertEqual(json.loads(self.line(single)), {"keys": []})
        self.exits(single, 0)

    def test_a_view_keeps_the_mode_of_its_file_and_retries_with_the_latest_state(self) -> None:
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "view.json")
        path.touch()
        path.chmod(0o640)
        watch = self.watch("--view", self.name, "--file", str(path), "--exec", f"cmp - {path} && grep good {path}")
        eventually(path.read_text, "the first document")
        self.store.put(self.name, b"good")
        self.assertEqual(json.loads(self.line(watch)), {"keys": [{"key": self.name, "value": "good"}]})
        self.assertIn("exited with status 1; retrying", self.exits(watch, 0))
        self.assertEqual((path.stat().st_mode & 0o777, os.listdir(path.parent)), (0o640, ["view.json"]))

    def test_a_view_reports_a_command_that_hangs(self) -> None:
        watch = self.watch("--view", self.name, "--exec", "exec sleep 600")
        self.assertEqual(watch.stderr.readline(), b"watching\n")
        self.assertIn(b"later changes wait for it", watch.stderr.readline())
        watch.terminate()
        self.exits(watch, -signal.SIGTERM)

    def test_a_view_rejects_an_unusable_file(self) -> None:
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.assertIn("not a regular file", self.exits(self.watch("--view", self.name, "--file", directory), 1))
        self.assertIn("cannot write", self.exits(self.watch("--view", self.name, "--file", directory + "/a/b"), 1))
        self.assertIn("requires --view", self.exits(self.watch("--file", directory + "/a"), 64))

    def test_invalid_heartbeats(self) -> None:
        for heartbeat in ("0", "61", "1.5"):
            self.assertIn("--heartbeat must", self.exits(self.watch("--heartbeat", heartbeat), 64))
