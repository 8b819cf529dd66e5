"""One round corrupts one node's backend and waits until the cluster has repaired it."""

import dataclasses
import json
import os
import statistics
import time

import injections
from backend_images import read_image
from cold_keys import PREFIX
from harness.program import say

CHANGED_KEYS, PROBED_KEYS = 30, 30
FLUSH_SECONDS, EXPOSURE_SECONDS = 0.5, 2


@dataclasses.dataclass
class Round:
    victim: str
    kind: str
    led: int
    """The number of partitions that the victim led."""
    injected: int = 0
    hits: int = 0
    quarantines: int = 0
    mismatches: int = 0
    rejoins: int = 0
    online_seconds: float | None = None
    """From injection to repair. None if the running node showed no symptom, or was restarted immediately."""
    restart_seconds: float | None = None


class Rounds:
    def __init__(self, cluster, cold, rng, patience):
        self.cluster, self.cold, self.rng, self.patience = cluster, cold, rng, patience
        self.all = []

    @property
    def injected(self):
        return sum(each.injected for each in self.all)

    def run(self, kind, count):
        cluster = self.cluster
        leaders = [partition["leader"] for partition in cluster.ask("/partitions")["partitions"]]
        cluster.victim = victim = self.rng.choice([name for name in cluster.present if name in leaders])
        current = Round(victim, kind, leaders.count(victim))
        self.all.append(current)
        before = {name: self.counters(name) for name in cluster.present}
        exits = cluster.exits
        began, suspects = self.inject(current, count)
        # Some rounds leave detection to the scrub, and some to the checks at startup.
        self.cold.suspects = suspects if len(self.all) % 3 else []
        if len(self.all) % 7:
            current.online_seconds = self.await_repair(suspects, began, EXPOSURE_SECONDS)
            self.count(current, before[victim] if cluster.exits == exits else (0, 0))
        # Caches and open descriptors can hide a fault. It must not surface later, while another node is the victim.
        server = cluster.servers[victim]
        server.kill() if self.rng.random() < 0.5 else server.stop(10)
        server.start()
        current.restart_seconds = self.await_repair(suspects, time.monotonic(), EXPOSURE_SECONDS)
        self.count(current, (0, 0))
        current.rejoins = cluster.remove_old_data()
        self.cold.each("get", suspects)
        say(json.dumps(dataclasses.asdict(current)))
        for name in cluster.present:
            if name != victim and self.counters(name)[0] > before[name][0]:
                raise OSError(f"{name} quarantined a partition, but only {victim} was corrupted")

    def counters(self, name):
        return [self.cluster.metric(name, f"kv_{what}_total") for what in ("quarantines", "verification_mismatches")]

    def count(self, current, before):
        try:
            quarantines, mismatches = self.counters(current.victim)
        except OSError as error:
            say(f"counters of this round are incomplete: {error}")
            return
        current.quarantines += max(0, quarantines - before[0])
        current.mismatches += max(0, mismatches - before[1])

    def inject(self, current, count):
        """Returns the time of the injections, and some of the cold keys that they hit."""
        backend = self.cluster.backends[current.victim]
        with self.cluster.frozen() as directory:
            older = read_image(directory)
        self.cold.change_some(CHANGED_KEYS, self.rng)
        time.sleep(FLUSH_SECONDS)
        with self.cluster.frozen() as directory:
            image = read_image(directory)
            planned = injections.plan(backend, current.kind, image, older, count, self.rng)
            for injection in planned:
                injection.inject(directory)
        began = time.monotonic()
        effects = list(injections.effects(backend, image, planned))
        current.injected, current.hits = len(planned), sum(map(bool, effects))
        with open(os.path.join(self.cluster.folder, "injections.jsonl"), "a") as log:
            for injection, names in zip(planned, effects, strict=True):
                line = {"time": int(began * 1e9), "round": len(self.all), "node": current.victim}
                line |= {"fault": str(injection), "changed": len(names), "entries": sorted(map(repr, names))[:20]}
                print(json.dumps(line), file=log)
        changed = set().union(*effects)
        keys = [key for key in self.cold.keys if key.encode() in changed]
        return began, self.rng.sample(keys, min(len(keys), PROBED_KEYS))

    def await_repair(self, keys, began, at_least=0, prefix=PREFIX):
        """Seconds from `began` until the last symptom was gone, or None if there was no symptom."""
        repaired_at, symptom, clean = None, None, 0
        while clean < 2 or time.monotonic() < began + at_least:
            self.cluster.supervise()
            now = time.monotonic()
            if problem := self.cluster.unrepaired(prefix, keys):
                repaired_at, symptom, clean = None, problem, 0
                if now > began + self.patience:
                    raise OSError(f"{self.cluster.victim} was not repaired in {self.patience} s: {symptom}")
            else:
                repaired_at, clean = repaired_at or now, clean + 1
            time.sleep(0.3)
        return round(repaired_at - began, 1) if symptom else None

    def summary(self):
        def total(field, kind=None):
            return sum(getattr(each, field) for each in self.all if kind in (None, each.kind))

        def times(field):
            found = [getattr(each, field) for each in self.all if getattr(each, field) is not None]
            if not found:
                return "not measured"
            return f"median {statistics.median(found):.1f} s, max {max(found):.1f} s ({len(found)} rounds)"

        return [
            f"{self.injected} injections in {len(self.all)} rounds, {total('hits')} hit live data",
            *(f"  {kind}: {total('hits', kind)} of {total('injected', kind)} hit" for kind in injections.KINDS),
            f"time to repair, where the running node showed symptoms: {times('online_seconds')}",
            f"time to full health after the restart that ends a round: {times('restart_seconds')}",
            f"victims: {self.cluster.exits} exits, {total('rejoins')} empty rejoins, "
            f"at least {total('quarantines')} quarantines and {total('mismatches')} verification mismatches",
        ]
