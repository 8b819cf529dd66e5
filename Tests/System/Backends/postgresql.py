"""A private PostgreSQL server on a Unix socket, and the test backend for it."""

import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from harness import processes
from harness.program import ROOT
from harness.waiting import eventually

PASSWORD = "correct-horse"


def output(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, **options).stdout.strip()


class PostgreSQL:
    def __init__(self):
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="kv-postgresql-"))
        self.library = str(self.directory / "libkv_postgresql.so")
        self.address = f"host={self.directory} user=kv dbname=postgres password={PASSWORD}"
        self.programs = pathlib.Path(output("pg_config", "--bindir"))
        # PostgreSQL refuses to run as root. A change of the user clears the signal for the parent's death.
        as_owner = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=QUIT"]
        self.as_owner = as_owner if os.geteuid() == 0 else []
        command = [self.programs / "postgres", "-D", "data", "-k", self.directory, "-c", "listen_addresses="]
        self.server = processes.Server("postgres", [*self.as_owner, *map(str, command)], f"{self.directory}/log")

    def __enter__(self):
        flags = output("pkg-config", "--cflags", "--libs", "libpq").split()
        source, headers = f"{ROOT}/Tests/Support/Plugins/postgresql.c", f"{ROOT}/Sources/Backends/CPlugin"
        output("cc", "-O1", "-Wall", "-Werror", "-shared", "-fPIC", "-I", headers, source, *flags, "-o", self.library)
        (self.directory / "password").write_text(PASSWORD)
        if self.as_owner:
            shutil.chown(self.directory, "postgres")
        options = ["-D", "data", "-U", "kv", "--auth=password", "--pwfile=password", "--no-locale"]
        output(*self.as_owner, self.programs / "initdb", *options, cwd=self.directory)
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.directory)

    def start(self):
        self.server.start()
        probe = [self.programs / "pg_isready", "--quiet", "--dbname", self.address]
        eventually(lambda: subprocess.run(probe).returncode == 0, self.server.log_end)

    def stop(self, *, crashes=False):
        """After a crash, the next start recovers from the write-ahead log."""
        self.server.process.send_signal(signal.SIGQUIT if crashes else signal.SIGINT)
        self.server.await_exit(120)

    def query(self, text):
        return output(self.programs / "psql", "--no-psqlrc", "-At", "--dbname", self.address, "--command", text)

    def tables(self):
        return self.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1").split()

    def digest(self, table):
        return self.query(f"SELECT md5(string_agg(md5(t::text), '' ORDER BY place, key)) FROM {table} t")

    def backend(self, table):
        return {"type": "plugin", "library": self.library, "options": {"address": self.address, "table": table}}

    def flags(self, table, prefix="--"):
        options = [f"{prefix}option", f"address={self.address}", f"{prefix}option", f"table={table}"]
        return [f"{prefix}plugin", self.library, *options]
