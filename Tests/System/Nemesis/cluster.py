"""A controller and five nodes as processes, each with a data folder of its own, and what can be asked of them."""

import itertools
import json
import os
import shutil
import subprocess
import sys
import urllib.parse

import harness.cluster
import network
from harness import configuration, processes
from harness.configuration import CONTROLLER, FAST_DETECTION
from harness.http import SECURITY, get_json, has_status
from harness.ports import LOOPBACK, free_port, host_port
from harness.waiting import await_none, problem_of
from tools import Control

HERE = os.path.dirname(os.path.abspath(__file__))
BACKENDS = {"file": ("file",), "sqlite": ("sqlite",), "lmdb": ("lmdb",), "mixed": ("file", "sqlite", "lmdb")}
NODES = configuration.node_names(5)


class Cluster(harness.cluster.Cluster):
    """`tools` says what this machine offers: see tools.Tools."""

    separate = (CONTROLLER,)
    """The servers that are not nodes."""
    small_disk_bytes = 40 << 20

    def __init__(self, executable, folder, backend, net, tools, uses_proxy, small_disks, is_encrypted=False):
        self.tools, self.small_disks, self.uses_proxy = tools, small_disks, uses_proxy
        self.is_private = isinstance(net, network.PrivateNetwork)
        self.cuts, self.control, self.proxy, self.away = {}, {}, None, {"worker5"}
        """`away`: nodes that nobody expects to be there."""
        self.front = {name: (network.PROXY if self.is_private else LOOPBACK, free_port()) for name in NODES}
        self.is_encrypted, self.security = is_encrypted, os.path.join(folder, "security")
        backends = dict(zip(NODES, itertools.cycle(BACKENDS[backend]))) | {CONTROLLER: BACKENDS[backend][-1]}
        # Times are short, so that much happens in a minute.
        settings = FAST_DETECTION | {"name": "nemesis", "replace_after_ms": 2000, "bootstrap_wait_ms": 2000}
        settings |= {"security_folder": self.security} if is_encrypted else {"allow_insecure_network": self.is_private}
        super().__init__(executable, folder, len(NODES), backends, settings, self.server_settings, net)
        if is_encrypted:
            self.command("security", "init")
            SECURITY.use(self.security)
        for name, server in self.servers.items() if tools.shim else ():
            self.control[name] = Control(os.path.join(self.folder, f"{name}.control"))
            server.environment = {"LD_PRELOAD": tools.shim, "NEMESIS_CONTROL": self.control[name].path}

    # Setting up

    def data(self, name):
        return os.path.join(self.folder, "disks", name, "data")

    def prepare_folders(self):
        for name in (CONTROLLER, *NODES):
            disk = os.path.dirname(self.data(name))
            os.makedirs(disk)
            if name in self.small_disks:
                subprocess.run(["mount", "-t", "tmpfs", f"-osize={self.small_disk_bytes}", "none", disk], check=True)

    def server_settings(self, name):
        """Segments are small, so that they are recycled."""
        settings = {"log": {"level": "info"}}
        if name == CONTROLLER:
            return settings
        settings["limits"] = {
            "max_value_bytes": 65_536,
            "journal_segment_bytes": 1 << 20,
            "overlay_bytes": 1 << 20,
            "disk_reserve_bytes": 0,
        }
        if self.uses_proxy:
            settings["peer_advertise"] = host_port(self.front[name])
        return settings

    def start(self):
        if self.uses_proxy:
            self.start_proxy()
        for name in (*self.separate, *NODES):
            if name not in self.away:
                self.servers[name].start()

    def start_proxy(self):
        sources = {} if not self.is_private else {self.net.addresses[name]: name for name in NODES}
        settings = {
            "listen": self.front[NODES[0]][0],
            "sources": sources,
            "targets": {name: [*self.peers[name], self.front[name][1]] for name in NODES},
        }
        command = [sys.executable, os.path.join(HERE, "proxy.py"), json.dumps(settings)]
        with open(os.path.join(self.folder, "proxy.log"), "ab") as log:
            self.proxy = processes.spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        self.proxy.stdout.readline()

    # Links

    def spoil(self, source, target, fault, value):
        """Tells the proxy what is wrong with the direction from one node to another."""
        command = {"from": source, "to": target, "fault": fault, "value": value}
        self.proxy.stdin.write(json.dumps(command).encode() + b"\n")
        self.proxy.stdin.flush()

    def cut(self, source, target):
        """Nothing from `source` reaches `target`. Cuts are counted: each needs its `mend`."""
        self._change_cut(source, target, 1)

    def mend(self, source, target):
        self._change_cut(source, target, -1)

    def _change_cut(self, source, target, change):
        before = self.cuts.get((source, target), 0)
        self.cuts[source, target] = before + change
        if bool(before) == bool(before + change):
            return
        if self.uses_proxy and CONTROLLER not in (source, target):
            self.spoil(source, target, "hole", 1 if change > 0 else 0)
            # Heartbeats for an embedded controller bypass the proxy.
            if self.separate:
                return
        if change > 0:
            self.net.drop(source, target)
        else:
            self.net.restore(source, target)

    # Data

    def wipe(self, name):
        shutil.rmtree(self.data(name), ignore_errors=True)

    def copy_in_progress(self, name):
        """Which copy of a backend change or compaction the directory shows: "first", "second" or None."""
        hidden = os.path.join(self.data(name), ".kv")
        if not os.path.isdir(os.path.join(hidden, "staging")):
            return None
        with open(os.path.join(hidden, "backend"), "rb") as marker:
            return "second" if b" staged" in marker.readline() else "first"

    def copy_data(self, name, target):
        """A copy of the folder, with holes and attributes; of a server that does not run, or is paused."""
        subprocess.run(["cp", "-a", "--sparse=always", self.data(name), target], check=True)

    def restore_data(self, name, source):
        self.wipe(name)
        subprocess.run(["cp", "-a", "--sparse=always", source, self.data(name)], check=True)

    # Health

    @property
    def present(self):
        return [name for name in NODES if name not in self.away]

    def ask(self, path, *, method="GET"):
        """The controller's JSON. Raises OSError."""
        return get_json(self.http[CONTROLLER], path, method=method)

    def active(self):
        """The server that runs the controller."""
        return CONTROLLER

    def problem(self):
        """Why the cluster isn't whole, or None."""
        return problem_of(self.find_problem)

    def find_problem(self):
        problems = []
        states = {node["name"]: node for node in self.ask("/nodes")["nodes"]}
        for name in self.present:
            node = states.get(name, {"state": "unheard of", "reasons": []})
            if node["state"] != "up":
                problems.append(f"{name} is {node['state']}: {'; '.join(node['reasons'])}")
            elif node.get("backend_change", {}).get("state") == "running":
                problems.append(f"{name} is still rewriting its backend: {node['backend_change']}")
        for partition in self.ask("/partitions")["partitions"]:
            wrong = [] if partition["state"] == "ok" else [partition["state"]]
            wrong += ["lagging"] if partition["lagging"] else []
            wrong += ["not synced"] if not partition["synced"] else []
            wrong += ["members"] if partition["previous"] or len(partition["members"]) != 3 else []
            if wrong:
                problems.append(f"partition {partition['partition']}: {', '.join(wrong)}")
        if problems:
            return "; ".join(problems)
        for name in self.present:
            health = get_json(self.http[name], "/health")
            if health["verdict"] != "ok" or health["partitions"]["leaderless"]:
                return f"{name}: {health['reasons'] or health['partitions']}"
        return None

    def replicas_problem(self, keys):
        """Which key's replicas differ, or None."""
        for key in keys:
            try:
                answer = get_json(self.http[self.present[0]], f"/replicas?key={urllib.parse.quote(key)}")
            except OSError as error:
                if has_status(error, 404):
                    continue
                return str(error)
            if len(answer["replicas"]) != 3 or not all(replica["agrees"] for replica in answer["replicas"]):
                return f"replicas of {key} differ: {json.dumps(answer)}"
        return None

    def await_whole(self, patience, watch=lambda problem: None):
        """Until everything is healthy, three looks in a row: the seconds it took and None, or the problem. `watch` is
        called after each look."""
        return await_none(self.problem, 3, patience, watch)

    def await_equal(self, keys, patience):
        """The same for the replicas of these keys. They differ now and then while somebody writes."""
        return await_none(lambda: self.replicas_problem(keys), 1, patience)
