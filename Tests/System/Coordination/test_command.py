"""How `kv lock` runs and stops its command."""

import os
import pty
import select
import signal

from harness.waiting import eventually
from support import LockCase

DETACHED = "(setsid sh -c 'trap \"\" TERM; echo $$; exec sleep 300' &)"
"""An orphan in its own session that ignores SIGTERM."""


def exists(process):
    return os.path.exists(f"/proc/{process}")


class CommandTests(LockCase):
    def test_exit_codes(self):
        self.exits(self.cli("exit 42"), 42)
        self.exits(self.cli("kill -KILL $$"), 137)
        self.exits(self.cli("kill -PIPE $$"), 141)
        self.assertIn("cannot run", self.exits(self.spawn(self.command_line("./no-such-command")), 127))
        self.exits(self.spawn(self.command_line("/")), 126)
        self.assertIn("Usage: kv lock", self.exits(self.spawn(self.command_line()), 64))
        self.assertEqual(self.keys(), [])

    def test_arguments_environment_and_descriptors(self):
        printer = self.spawn(
            self.command_line("printf", "%s|", "--help", "--", "", "a b", "--ttl", "-h", "--=", "---x")
        )
        self.assertEqual(self.line(printer), "--help|--||a b|--ttl|-h|--=|---x|")
        holder = self.cli('echo "$KV_LOCK_OWNER"; ls -m /proc/$$/fd; cat')
        self.assertEqual(self.line(holder), self.store.get(self.name).value.decode())
        self.assertEqual(self.line(holder), "0, 1, 2")
        self.finish(holder)

    def test_the_lock_is_renewed_while_the_command_handles_a_signal(self):
        holder = self.cli("trap 'echo stopping; cat; exit 9' TERM; echo ready; while :; do sleep 0.1; done", ttl=6)
        self.line(holder)
        holder.terminate()
        self.assertEqual(self.line(holder), "stopping")
        self.await_renewal()
        self.finish(holder, 9)
        self.assertEqual(self.keys(), [])

    def test_a_waiter_that_ends_never_runs_its_command(self):
        for number in (signal.SIGTERM, signal.SIGKILL):
            self.name += "x"
            self.store.put(self.name, b"other")
            waiter = self.cli("echo started")
            self.await_waiters(1)
            waiter.send_signal(number)
            # The pipes close only after the watchdog and the process prepared for the command have exited.
            self.assertEqual(waiter.communicate(timeout=120), (b"", b""))

    def test_nohup_is_inherited(self):
        self.exits(self.spawn(["nohup", *self.command_line("sh", "-c", "kill -HUP 0; exit 9")]), 9)

    def test_leftover_processes_stop_before_the_next_holder_starts(self):
        holder = self.cli(DETACHED, ttl=6)
        self.exits(self.cli(f"test ! -e /proc/{self.line(holder)}"), 0)
        self.exits(holder, 0)

    def test_descendants_stop_if_kv_is_killed_or_paused(self):
        holders = []
        for send, number in ((os.kill, signal.SIGKILL), (os.kill, signal.SIGSTOP), (os.killpg, signal.SIGSTOP)):
            self.name += "x"
            holder = self.cli(DETACHED + "; cat", ttl=3)
            holders.append((holder, self.line(holder)))
            send(holder.pid, number)
        eventually(lambda: not any(exists(orphan) for _, orphan in holders), "the descendants to stop")
        for holder, _ in holders[1:]:
            holder.send_signal(signal.SIGCONT)
            self.exits(holder, 7)

    def test_descendants_stop_if_the_watchdog_is_killed(self):
        holder = self.cli(f"echo $PPID; {DETACHED}; cat")
        watchdog, orphan = self.line(holder), self.line(holder)
        with open(f"/proc/{watchdog}/cmdline", "rb") as command_line:
            self.assertEqual(command_line.read().rstrip(b"\0"), b"lock-watchdog")
        os.kill(int(watchdog), signal.SIGKILL)
        self.assertIn("watchdog", self.exits(holder, 1))
        self.assertFalse(exists(orphan))

    def test_terminal_input_and_job_control(self):
        terminal, device = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        # Opening the device makes it the controlling terminal of the new session.
        self.spawn(["sh", "-c", f"HISTFILE= exec bash --norc -i <>{os.ttyname(device)} >&0 2>&0"])
        screen = bytearray()

        def shows(text):
            if select.select([terminal], [], [], 0)[0]:
                screen.extend(os.read(terminal, 4096))
            return text.encode() in screen

        def press(keys, expected):
            screen.clear()
            os.write(terminal, keys.encode())
            eventually(lambda: shows(expected), lambda: f"{expected!r} in {screen}")

        press("PS1='status=$? '\n", "status=0")
        press(" ".join(self.command_line("sh", "-c", "'echo up$?; exec tr a-z A-Z </dev/tty'")) + "\n", "up0")
        press("one\n", "ONE")
        press("\x1a", "status=148")
        press("fg\n", "/dev/tty")
        press("two\n", "TWO")
        press("\x03", "status=130")
        self.assertEqual(self.keys(), [])
