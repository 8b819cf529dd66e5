"""Backends that are rewritten while their nodes serve, and nodes that are killed in the middle of that."""

import time

from cluster import BACKENDS
from fault import Fault, Impossible


class Rewrite(Fault):
    def interrupt(self, name):
        """Half of the time, kills the node once it has reached one of the two copies."""
        if self.rng.random() < 0.5:
            return ""
        is_staged, end = self.rng.random() < 0.5, time.monotonic() + 1.5
        while self.cluster.copy_in_progress(name) != ("second" if is_staged else "first") and time.monotonic() < end:
            time.sleep(0.002)
        self.server(name).kill()
        stage = self.cluster.copy_in_progress(name)
        self.server(name).start()
        return f", {name} killed {f'during its {stage} copy' if stage else 'outside a copy'}"

    def heal(self):
        """The nodes finish by themselves, and the cluster is not whole until they have."""


class ChangeBackend(Rewrite):
    """One node or all of them restart with another backend type."""

    name = "change-backend"

    def inject(self):
        victims = self.pick(self.rng.choice((1, 1, len(self.cluster.present))))
        for name in victims:
            others = [backend for backend in BACKENDS["mixed"] if backend != self.cluster.backends[name]]
            self.cluster.backends[name] = self.rng.choice(others)
            self.server(name).kill()
        self.cluster.write_configuration()
        for name in victims:
            self.server(name).start()
        changes = ", ".join(f"{name} to {self.cluster.backends[name]}" for name in victims)
        return changes + self.interrupt(victims[-1])


class Compact(Rewrite):
    name = "compact"

    def inject(self):
        (victim,) = self.pick()
        try:
            self.cluster.ask(f"/nodes/{victim}/compact", method="POST")
        except OSError as error:
            raise Impossible(str(error)) from error
        return victim + self.interrupt(victim)


FAULTS = (ChangeBackend, Compact)
