"""`kv session`, which runs its command as `kv lock` does."""

from subprocess import Popen

from harness.waiting import eventually
from support import LockCase


class SessionCommandTests(LockCase):
    def session(self, *words: str, script: str = "echo ${KV_FENCING_TOKEN-none}; cat; exit 42") -> Popen[bytes]:
        return self.spawn([self.cluster.executable, "session", "--url", self.url, *words, "--", "sh", "-c", script])

    def test_the_keys_exist_while_the_command_runs(self) -> None:
        holder = self.session("--ttl", "10m", f"{self.name}/a=x=$y", f"{self.name}/b=")
        self.assertEqual(self.line(holder), "none")
        self.assertEqual([self.store.get(key).value for key in self.keys()], [b"x=$y", b""])
        self.finish(holder, 42)
        self.assertEqual(self.keys(), [])

    def test_the_arguments_of_the_command_are_not_parsed(self) -> None:
        words = ["--help", "--", "", "a=b", "--ttl", "-h", "--=", "---x"]
        start = [self.cluster.executable, "--url", self.url, "session", f"{self.name}=v", "--ttl", "10m", "--"]
        printer = self.spawn([*start, "printf", "%s|", *words])
        self.assertEqual(self.line(printer), "|".join(words) + "|")
        self.exits(printer, 0)

    def test_a_signal_reaches_the_command_and_the_keys_are_deleted(self) -> None:
        holder = self.session("--ttl", "10m", f"{self.name}=v", script="echo ready; exec cat")
        self.line(holder)
        holder.terminate()
        self.exits(holder, 143)
        self.assertEqual(self.keys(), [])

    def test_the_keys_outlive_their_ttl_until_they_are_replaced_or_kv_is_killed(self) -> None:
        holder, killed = (self.session("--ttl", "4", f"{self.name}{suffix}=v") for suffix in ("", "/killed"))
        self.line(holder)
        self.line(killed)
        killed.kill()
        eventually(lambda: self.keys() == [self.name], "the expiry")
        self.store.put(self.name, b"other")
        self.assertIn("replaced by another writer", self.exits(holder, 7))
        self.assertEqual(self.store.get(self.name).value, b"other")

    def test_a_command_that_keeps_running_is_registered_again_until_it_is_stopped(self) -> None:
        script = "trap '' TERM; echo ready; cat; exit 42"
        holder = self.session("--keep-running", "--ttl", "4", f"{self.name}=v", script=script)
        self.line(holder)
        self.store.delete(self.name)
        eventually(self.keys, "the second registration")
        holder.terminate()
        eventually(lambda: not self.keys(), "the deregistration")
        self.assertIsNone(holder.poll())
        self.finish(holder, 42)

    def test_usage_errors(self) -> None:
        for words in ([], ["k"], ["=v"], ["k=1", "k=2"], ["--ttl", "0.5", "k=v"], ["k=" + "v" * 65537]):
            self.assertIn("Usage: kv session", self.exits(self.session(*words), 64))
