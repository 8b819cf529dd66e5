"""`kv undo`. KV_TEST_UNDO_SEEDS and KV_TEST_UNDO_KEYS enlarge the model test and the bulk test."""

import contextlib
import json
import os
import pathlib
import pty
import random
import re
import shlex
import socket
import subprocess
import threading
import time
import unittest

from fixture import BackupCase, entries, fill, put
from harness.cluster import Cluster
from harness.disks import fill_disk
from harness.http import request
from harness.interceptor import Interceptor
from harness.ports import free_address, host_port
from harness.processes import inherited, output
from harness.resp import Connection
from harness.waiting import eventually


class UndoCase(BackupCase):
    def use(self, store):
        self.store, self.url = store, store.url("worker1")
        self.directory = pathlib.Path(self.folder, "state/kv/undo")

    def kv(self, line, status=0, typed=b"", **variables):
        """Runs a command at a terminal. Returns its redirected output, and keeps its messages in `notes`."""
        ours, theirs = pty.openpty()
        environment = inherited() | {"KV_URL": self.url, "XDG_STATE_HOME": f"{self.folder}/state"} | variables
        options = {"stdin": theirs, "stderr": theirs, "stdout": subprocess.PIPE, "cwd": self.folder, "text": True}
        with subprocess.Popen([self.binary, *shlex.split(line)], env=environment, **options) as self.process:
            os.close(theirs)
            os.write(ours, typed)
            self.notes = ""
            # Linux reports the end with EIO.
            with open(ours, "rb", buffering=0) as terminal, contextlib.suppress(OSError):
                while part := terminal.read(4096):
                    self.notes += part.decode(errors="replace")
            printed = self.process.stdout.read()
        if status is not None:
            self.assertEqual(self.process.returncode, status, printed + self.notes)
        return printed

    def content(self):
        return {key: (entry["value"], entry.get("expires_at")) for key, entry in entries(self.store).items()}

    def write_import(self, lines):
        pathlib.Path(self.folder, "in.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))

    def mount(self, name, options):
        disk = pathlib.Path(self.folder, name)
        disk.mkdir()
        try:
            output(["mount", "-t", "tmpfs", "-o", options, "none", disk])
        except OSError as error:
            self.skipTest(str(error))
        self.addCleanup(output, ["umount", "--lazy", disk])
        return disk

    def intercept(self):
        proxy = self.enterContext(Interceptor(self.store.http["worker1"]))
        self.url = proxy.url
        return proxy


class UndoTests(UndoCase):
    def test_commands_are_reversed_newest_first_after_a_restart(self):
        self.use(self.cluster())
        fill(self.store, {"app/a": b"1", "app2": b"", "z": b"3"})
        put(self.store, "app/t", ttl=1000)
        self.write_import([{"key": key, "value": value} for key, value in ("z4", "y5", "z6")])
        history = []
        for line, printed in (
            ("put app/a secret --ttl 500", r"[\d.]+\n"),
            ("put app/t new --keep-ttl", r"[\d.]+\n"),
            ("put fresh 1 --if-absent", r"[\d.]+\n"),
            ("del fresh", ""),
            ("import --overwrite in.jsonl", "(?s:.*)"),
            ("del --prefix app", "3\n"),
            ("put z typo --ttl 1ms", r"[\d.]+\n"),
        ):
            history.append(self.content())
            self.assertRegex(self.kv(line), f"^{printed}$")
            self.assertIn("`kv undo` restores it", self.notes)
        self.assertEqual({path.stat().st_mode & 0o777 for path in self.directory.iterdir()}, {0o600})
        self.assertNotIn("secret", self.kv("undo --list"))
        self.store.kill()
        self.store.start()
        self.kv("undo", status=1, typed=b"\n")
        self.assertRegex(self.kv("undo --dry-run"), r"kv put z, at .*\n.*\nrestore +1 +z")
        while history:
            self.kv("undo", typed=b"y\n")
            self.assertEqual(self.content(), history.pop())
        self.kv("undo --yes", status=1)

    def test_later_changes_and_other_clusters_are_left_alone(self):
        self.use(self.cluster())
        put(self.store, "a", "old")
        self.kv("put a new --ttl 1000")
        self.kv(f"undo --yes --url {self.cluster().url()}", status=1)
        self.assertIn("another cluster", self.notes)
        put(self.store, "a", "new", ttl=1001)
        self.kv("undo --yes", status=4)
        self.assertIn('skipped "a"', self.notes)
        file = re.search(r"kv snapshot get (\S+) KEY", self.notes)[1]
        self.assertEqual((self.kv(f"snapshot get {file} a"), self.kv("get a")), ("old", "new"))
        self.kv(f"snapshot restore --replace --yes {file}", status=1)
        self.kv(f"snapshot diff {file}", status=1)
        self.assertRegex(self.kv(f"undo --dry-run {file}"), r"changed since\) +1 +a")

    def test_repeating_an_undo_that_kept_a_key_reverses_no_earlier_command(self):
        self.use(self.cluster())
        self.kv("put earlier wanted")
        self.kv("put a new")
        put(self.store, "a", "newer")
        listed = self.kv("undo --list")
        file, earlier = re.findall(r"\S+\.kvsnap", listed)
        for argument in (file, file, "", ""):
            self.kv(f"undo --yes {argument}", status=4)
            self.assertIn("name its file from `kv undo --list`", self.notes)
        self.assertEqual((self.kv("undo --list"), self.kv("get earlier")), (listed, "wanted"))
        self.kv(f"undo --yes {earlier}")
        self.assertEqual(self.content(), {"a": ("newer", None)})

    def test_an_immediate_renewal_is_a_later_change(self):
        self.use(self.cluster())
        self.write_import([{"key": "a", "value": "new", "expires_at": int(time.time() + 1000) * 1000}])

        def renew(body, send):
            response = send()
            if b'"get"' not in body:
                put(self.store, "a", "new", ttl=5000)
            return response

        self.intercept().on_write = renew
        for line in ("put a new --ttl 1000", "import --overwrite in.jsonl"):
            put(self.store, "a", "old")
            self.kv(line)
            self.kv("undo --yes", status=4)

    def test_an_early_interruption_does_not_expose_the_previous_command(self):
        self.use(self.cluster())
        self.kv("put a wanted")
        with socket.create_server(("127.0.0.1", 0)) as silent:

            def interrupt():
                with silent.accept()[0]:
                    self.process.kill()

            threading.Thread(target=interrupt, daemon=True).start()
            self.kv(f"del b --url http://{host_port(silent.getsockname())}", status=-9)
        self.kv("undo --yes", status=1)
        self.assertEqual(self.content(), {"a": ("wanted", None)})
        self.kv(f"undo --yes {self.kv('undo --list').split()[-1]}")
        self.assertEqual(self.content(), {})

    def test_no_command_that_writes_exposes_the_previous_one(self):
        self.use(self.cluster())
        self.kv("put n 1")
        self.kv("snapshot save a.kvsnap")
        self.kv("put other 1 --undo-file other.kvsnap")
        self.write_import([{"key": "imported", "value": "1"}])
        pathlib.Path(self.folder, "txn.json").write_text('{"then": [{"op": "put", "key": "n", "value": "5"}]}')
        writes = (
            *("incr n", "ttl n 1000", "ttl n --remove", "txn --put n=2", "txn txn.json", "import in.jsonl"),
            *("put n 3 --no-undo", "put n 4 --undo-file u.kvsnap", "del absent", "del --prefix absent"),
            *("snapshot restore --overwrite a.kvsnap", "undo --yes other.kvsnap", "lock l -- true"),
            *("session s=1 -- true", "in a script"),
        )
        for line in writes:
            self.kv("put good first")
            self.kv("put good wanted")
            if line == "in a script":
                self.shell(self.url, "kv put n 1; kv put n 2", XDG_STATE_HOME=f"{self.folder}/state")
            else:
                self.kv(line)
            self.kv("undo --yes", status=1)
            self.assertIn("the last write command", self.notes, line)
            # Stepping back stops there too.
            self.kv("put good later")
            self.kv("undo --yes")
            self.kv("undo --yes", status=1)
            self.assertEqual(self.kv("get good"), "wanted", line)
        # The script's two commands share a mark, and the first --undo-file has one too.
        self.assertEqual(len(list(self.directory.glob("*.unsaved"))), len(writes) + 1)
        self.kv("put good mistake")
        for line in ("get n", "ttl n", "txn --get n", "del --all --dry-run", "import --dry-run in.jsonl"):
            self.kv(line)
        self.kv("undo --yes")
        self.assertEqual(self.kv("get good"), "wanted")

    def test_a_rejected_write_command_does_not_expose_the_previous_one(self):
        self.use(self.cluster())
        for line, name in (
            ("put n x --tll 5", "put"),
            ("--timeout 5s put n x --ttl bogus", "put"),
            ("del --prefix=", "del"),
            ("snapshot restore", "snapshot restore"),
        ):
            self.kv("put good wanted")
            self.kv(line, status=64)
            self.kv("undo --yes", status=1)
            self.assertIn(f"the last write command, `kv {name}`,", self.notes, line)
            self.assertEqual(self.kv("get good"), "wanted", line)
        self.kv("put good mistake")
        self.kv("put --help")
        for line in ("get --typo", "undo --typo", "typo"):
            self.kv(line, status=64)
        self.kv("undo --yes")
        self.assertEqual(self.kv("get good"), "wanted")

    def test_a_full_state_disk_does_not_expose_the_previous_command(self):
        self.use(self.cluster())
        for size, inodes in ((2 << 20, 100), (0, 10)):
            state = self.mount(f"state{size}", f"size=1m,nr_inodes={inodes},mode=700")
            self.kv("put a wanted", XDG_STATE_HOME=str(state))
            with contextlib.suppress(OSError):
                for number in range(inodes):
                    (state / f"filler{number}").write_bytes(bytes(size))
            self.kv("put b mistake", typed=b"y\n", XDG_STATE_HOME=str(state))
            self.assertIn("cannot be undone", self.notes)
            for filler in state.glob("filler*"):
                filler.unlink()
            self.kv("undo --yes", status=1, XDG_STATE_HOME=str(state))
            self.assertEqual(self.content(), {"a": ("wanted", None), "b": ("mistake", None)})
            self.kv("del --all --no-undo")

    def test_repeated_and_expiring_keys_do_not_rewrite_the_file(self):
        self.use(self.cluster())
        keys = [f"k{number}" for number in range(60)]
        fill(self.store, dict.fromkeys(keys[:40], b"old"))
        before, rewrites = self.content(), set()
        for key in keys[50:]:
            put(self.store, key, ttl=2)
        self.write_import({"key": key, "value": value} for value in ("one", "two", "three") for key in keys)

        def observe(body, send):
            if os.path.exists(self.file):
                eventually(lambda: all(expiry is None for _, expiry in self.content().values()), "the expiries")
                # While the file is open, no successor gets its inode number.
                rewrites.add(os.fstat(self.enterContext(open(self.file, "rb")).fileno()).st_ino)
            return send()

        proxy = self.intercept()
        proxy.on_write = observe
        self.kv(f"import --overwrite in.jsonl --undo-file {self.file}")
        self.assertEqual((len(rewrites), self.content()), (1, dict.fromkeys(keys, ("three", None))))
        proxy.on_write = lambda _, send: send()
        self.kv(f"undo --yes {self.file}")
        self.assertEqual(self.content(), before)

    def test_an_import_that_is_killed_at_a_repeated_key_is_reversed(self):
        self.use(self.cluster())
        self.write_import({"key": "a", "value": value} for value in ("one", "two"))
        proxy = self.intercept()
        for arrives in (False, True):

            def kill(_, send, arrives=arrives):
                if self.content()["a"][0] != "one":
                    return send()
                if arrives:
                    send()
                return self.process.kill()

            put(self.store, "a", "old")
            proxy.on_write = kill
            self.kv("import --overwrite in.jsonl", status=-9)
            proxy.on_write = lambda _, send: send()
            file = self.kv("undo --list").split()[-1]
            self.assertEqual(self.kv(f"snapshot get {file} a"), "old")
            with open(file, "ab") as torn:
                torn.write(b"KVSNAP1\n\1")
            self.kv("undo --yes")
            self.assertEqual(self.content(), {"a": ("old", None)})

    def test_released_results_are_kept(self):
        self.use(self.cluster())
        self.shell(self.url, "kv put a 1", XDG_STATE_HOME=f"{self.folder}/state")
        self.kv("put a 2 --no-undo")
        self.kv("put a 3", KV_UNDO="off")
        self.kv("put a 4 --if-absent", status=4)
        self.kv("del a --if-version 1.1.99", status=4)
        self.kv("del absent")
        self.assertEqual(self.kv("del --prefix a --dry-run"), "1\n")
        self.assertEqual(list(self.directory.glob("*")), [])
        self.assertEqual([self.kv("del --prefix a") for _ in range(2)], ["1\n", "0\n"])
        eventually(lambda: self.kv("events").count("all=false prefix=a") == 2, "two audit records")
        self.store.kill()
        self.kv("put a 5", status=1)
        self.assertNotIn("undo", self.notes)

    def test_a_failure_to_save_stops_a_script_and_asks_a_person(self):
        self.use(self.cluster())
        self.write_import([{"key": "a", "value": "new"}])
        proxy = self.intercept()

        def contend(_, send):
            put(self.store, "a", f"old{time.monotonic()}")
            return send()

        for line in ("put a new", "del a", "del --prefix a", "import --overwrite in.jsonl"):
            cases = [("/dev/null", lambda _, send: send()), (self.folder, contend)]
            for directory, proxy.on_write in cases[: 1 if "import" in line else 2]:
                put(self.store, "a", "old")
                self.kv(f"{line} --undo-file {directory}/u.kvsnap", status=1)
                self.assertIn("old", str(self.content()))
                self.kv(line, status=1, typed=b"\n", XDG_STATE_HOME=f"{directory}/state")
                self.assertIn("old", str(self.content()))
                self.kv(line, typed=b"y\n", XDG_STATE_HOME=f"{directory}/state")
                self.assertIn("warning: this change cannot be undone", self.notes)
                self.assertNotIn("old", str(self.content()))
        self.assertEqual(list(self.directory.glob("*.kvsnap")), [])
        self.shell(self.url, "kv del --all --undo-file u.kvsnap; kv undo --yes u.kvsnap", HOME="")
        self.kv("del a --undo-file u.kvsnap", status=1)
        self.assertEqual(self.content(), {"a": ("new", None)})

    def test_a_command_that_reads_a_pipe_asks_at_its_terminal(self):
        self.use(self.cluster())
        environment = inherited() | {"KV_URL": self.url, "XDG_STATE_HOME": "/dev/null/state"}
        command = ["setsid", "--ctty", "--wait", "sh", "-c", 'printf new | "$0" put a', self.binary]
        for typed, status, content in ((b"n\n", 1, {}), (b"y\n", 0, {"a": ("new", None)})):
            ours, theirs = pty.openpty()
            with open(ours, "wb", buffering=0) as keyboard, open(theirs, "wb") as terminal:
                keyboard.write(typed)
                done = subprocess.run(command, env=environment, stdin=terminal, stdout=terminal, stderr=terminal)
            self.assertEqual((done.returncode, self.content()), (status, content))

    def test_old_files_are_deleted(self):
        self.use(self.cluster())
        self.directory.mkdir(parents=True, mode=0o700)
        (self.directory / "mine.kvsnap").touch()
        now = int(time.time() * 1000)
        for sizes in ({8 * 86_400_000: 1}, {1: 200 << 20, 2: 200 << 20}):
            for age, size in sizes.items():
                with open(self.directory / f"{now - age}-1.kvsnap", "wb") as file:
                    file.truncate(size)
            self.kv("put a 1")
            self.assertEqual(
                [age for age in sizes if (self.directory / f"{now - age}-1.kvsnap").exists()], [*sizes][:-1]
            )
            self.assertTrue((self.directory / "mine.kvsnap").exists())

    def test_every_command_deletes_expired_files(self):
        self.directory = pathlib.Path(self.folder, "kv/undo")
        self.directory.mkdir(parents=True, mode=0o700)
        now, week = int(time.time() * 1000), 7 * 86_400_000
        recent = self.directory / f"{now - week + 3_600_000}-1-1.kvsnap"
        recent.touch()
        for line in ("version", "--help", "get 2>/dev/null || true"):
            for suffix in ("kvsnap", "undone.kvsnap", "kvsnap.x.kv-partial", "txn.unsaved"):
                (self.directory / f"{now - week}-1.{suffix}").touch()
            # This one is from a time when the clock was ahead.
            (ahead := self.directory / f"{now + week}-1.kvsnap").touch()
            os.utime(ahead, ((now - week) / 1000,) * 2)
            self.shell("", f"kv {line}", XDG_STATE_HOME=self.folder)
            self.assertEqual(list(self.directory.iterdir()), [recent])

    def test_small_changes_do_not_evict_a_large_one(self):
        self.use(self.cluster())
        fill(self.store, {f"orders/{number}": b"paid" for number in range(20)})
        before = self.content()
        self.kv("del --prefix orders/")
        (large,) = self.directory.iterdir()
        start = int(large.name[:13]) + 1
        for count, size in ((1000, 2000), (500, 1_000_000)):
            for number in range(count):
                with open(self.directory / f"{start + number}-{count}-1.kvsnap", "wb") as file:
                    file.truncate(size)
            self.kv("put a 1")
            self.kv("undo --yes")
            files = list(self.directory.iterdir())
            self.assertLessEqual(len(files), 1000)
            self.assertLess(sum(file.stat().st_size for file in files), 385 << 20)
        for file in set(files) - {large}:
            file.unlink()
        self.kv("undo --yes", status=1)
        self.assertIn("has no undo file", self.notes)
        self.kv(f"undo --yes {large}")
        self.assertEqual(self.content(), before)

    @unittest.skipUnless(os.geteuid() == 0, "only root can create another user's directory")
    def test_nothing_is_created_in_another_users_home(self):
        self.use(self.cluster())
        home = pathlib.Path(self.folder, "home")
        home.mkdir()
        os.chown(home, 65534, 65534)
        for state in ("", f"{home}/state"):
            self.kv("put a 1", HOME=str(home), XDG_STATE_HOME=state)
            file = re.search(r"/tmp/kv-undo-0/\S+", self.kv("undo --list", HOME=str(home), XDG_STATE_HOME=state))[0]
            os.unlink(file)
            self.assertEqual(list(home.iterdir()), [])

    def test_a_large_redis_collection_is_deleted_after_a_question(self):
        address = free_address()
        listeners = {"worker1": {"redis": [{"listen": host_port(address)}]}}
        self.use(self.enterContext(Cluster(self.binary, self.folder, 1, extra=lambda name: listeners.get(name, {}))))
        with Connection(address) as redis:
            redis.call("SET", "text", "x")
            self.kv("del {redis}0/text")
            self.kv("undo --yes")
            self.assertEqual(redis.call("GET", "text"), b"x")
            for line in ("del {redis}0/list", "del --prefix {redis}0/l", "del --prefix {redis}"):
                redis.call("RPUSH", "list", *range(3000))
                self.kv(f"{line} --undo-file u.kvsnap", status=1)
                self.assertEqual(redis.call("LLEN", "list"), 3000)
                self.kv(line, typed=b"y\n")
                self.assertRegex(self.notes, "cannot be undone: .*Redis")
                self.assertEqual(redis.call("LLEN", "list"), 0)
            redis.call("RPUSH", "list", *range(3000))
            self.kv("snapshot save a.kvsnap")
            redis.call("DEL", "list")
            self.kv("snapshot restore --key {redis}0/list a.kvsnap", status=1)
            self.assertIn("restore the whole prefix", self.notes)
            self.assertEqual(redis.call("EXISTS", "list"), 0)

    def test_deletes_work_on_a_full_disk_and_beyond_the_size_limit(self):
        disk = self.mount("disk", "size=700m")
        self.use(self.enterContext(Cluster(self.binary, disk, 1, settings={"partitions": 4})))

        def status_of_put(key, size):
            headers = {"Content-Type": "application/octet-stream"}
            return request(self.store.http["worker1"], "PUT", f"/kv/{key}", headers, b"x" * size)[0]

        def is_flushed():
            # The last heartbeat may be older than the writes.
            node = self.store.ask("/nodes/worker1")
            return (node["keys"], node["unflushed"]) == (len(keys), 0)

        keys = ("a", "b/1", "b/2", *(f"c/{number}" for number in range(129)))
        for key in keys:
            eventually(lambda key=key: status_of_put(key, 1 << 20) == 200, "a write")
        eventually(is_flushed, "a flush")
        fill_disk(disk, leave=30 << 20)
        eventually(lambda: status_of_put("a", 1) == 507, "a full disk")
        for line, printed, note in (
            ("a", "", "1 key;"),
            ("--prefix b", "2\n", "2 keys;"),
            ("--all", "129\n", "128 MiB"),
        ):
            self.assertEqual(self.kv(f"del {line}", typed=b"y\n"), printed)
            self.assertIn(note, self.notes)
        self.kv("undo --yes", status=1)
        self.assertIn("`kv del`, saved nothing", self.notes)
        self.assertEqual(self.content(), {})

    def test_many_keys_return_after_a_failover(self):
        self.use(self.cluster(nodes=3, partitions=16))
        count = int(os.environ.get("KV_TEST_UNDO_KEYS", 2500))
        fill(self.store, {f"app/{number}": b"%100d" % number for number in range(count)})
        digest = self.shell(self.url, "kv export | cut -d, -f1,2 | sha1sum")
        self.write_import({"key": f"app/{number}", "value": "new"} for number in range(count))
        self.kv("import --overwrite in.jsonl")
        self.assertEqual(self.kv("del --prefix app"), f"{count}\n")
        self.store.servers["worker3"].kill()
        for _ in range(2):
            self.kv("undo --yes --timeout 30s")
        self.assertEqual(self.shell(self.url, "kv export | cut -d, -f1,2 | sha1sum"), digest)


class ModelTests(UndoCase):
    """Another client writes just before and after the command's requests, and both commands are killed at random.

    The model ignores the command: after the undo, each key must have what the other client wrote last."""

    KEYS = tuple(f"{{m}}{number}" if number < 3 else f"m{number}" for number in range(6))

    def test_only_the_other_clients_writes_remain(self):
        self.use(self.cluster())
        self.lock, self.model = threading.Lock(), {}
        self.intercept().on_write = self.disturb
        for seed in range(int(os.environ.get("KV_TEST_UNDO_SEEDS", 40))):
            self.chance, self.kills = random.Random(seed), 2
            self.run_seed(f"{seed}.kvsnap")
            with self.lock:
                self.assertEqual(self.content(), self.model, f"seed {seed}: {self.notes}")

    def write(self):
        key = self.chance.choice(self.KEYS)
        put(self.store, key, str(time.monotonic()), ttl=self.chance.choice([None, 10_000]))
        self.model[key] = self.content()[key]

    def disturb(self, _, send):
        process = self.process
        with self.lock:
            if process.poll() is not None:
                return None
            if self.chance.random() < 0.3:
                self.write()
            fault = self.chance.choice([None] * 6 + ["kill before", "kill after", "lose"]) if self.kills else None
            response = None if fault == "kill before" else send()
            if self.chance.random() < 0.2:
                self.write()
            self.kills -= bool(fault)
            if fault in ("kill before", "kill after"):
                process.kill()
                process.wait()
            return None if fault else response

    def run_seed(self, file):
        chance = self.chance
        key, absent = chance.choices(self.KEYS, k=2)
        request(self.store.http["worker1"], "DELETE", f"/kv/{absent}".replace("{", "%7B").replace("}", "%7D"))
        self.model.pop(absent, None)
        self.write()
        expiry = chance.choice([{}, {"expires_at": int(time.time() + 5000) * 1000}])
        self.write_import({"key": name, "value": file} | expiry for name in chance.sample(self.KEYS, 4))
        puts = [f"put {key} {file} {option}" for option in ("", "--ttl 5000", "--keep-ttl")]
        line = chance.choice([chance.choice(puts), f"del {key}", "del --all", "import --overwrite in.jsonl"])
        self.kv(f"{line} --undo-file {file}", status=None)
        self.assertTrue(self.process.returncode in (0, 6, -9) or "keep changing" in self.notes, self.notes)
        while os.path.exists(f"{self.folder}/{file}"):
            self.kv(f"undo --yes {file}", status=None)
            if self.process.returncode != -9:
                self.assertIn(self.process.returncode, (0, 4), self.notes)
                return
