"""Other programs in the files of a node that runs."""

import os
import sqlite3

from fault import Fault, Impossible


class OpenTransaction(Fault):
    """Somebody looks into a node's database with the sqlite3 shell and forgets a transaction."""

    name = "open-transaction"

    def inject(self):
        (self.victim,) = self.pick(
            among=[name for name in self.cluster.present if self.cluster.backends[name] == "sqlite"]
        )
        begin = self.rng.choice(("BEGIN", "BEGIN IMMEDIATE"))
        file = os.path.join(self.cluster.data(self.victim), "kv.sqlite3")
        try:
            self.shell = sqlite3.connect(f"file:{file}?mode=rw", uri=True, isolation_level=None, timeout=2)
            self.shell.execute(begin)
            self.shell.execute("SELECT COUNT(*) FROM records").fetchall()
        except sqlite3.OperationalError as error:
            raise Impossible from error
        return f"{self.victim}, {begin}"

    def heal(self):
        self.shell.execute("ROLLBACK")
        self.shell.close()


FAULTS = (OpenTransaction,)
