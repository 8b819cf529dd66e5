#!/usr/bin/env python3
"""The system partition's leader runs the controller, whose cached state can outlive the node's leadership.

    embedded_controller.py SEEDS [FIRST] [BREAK=RULE]

acknowledged  publishes a map before its write is acknowledged
condition     writes the state unconditionally
reread        treats an unknown outcome as a success instead of reading the state again
"""

import sys

import seeds
from history import NEVER
from system_partition import Controller, SystemPartition

# The cost of the linearizability check grows exponentially with the length of the history.
MAXIMUM_CALLS = 14


class EmbeddedController(SystemPartition):
    rules = ("acknowledged", "condition", "reread")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.sizes_kind = "majority"
        self.hosted = {name: Controller() for name in self.nodes}
        self.rates["reconfigure"] = self.random.choice([2, 5, 10])

    def reconfigure(self):
        host = self.any_node()
        controller = self.hosted[host.name]
        if controller.call is not None:
            call = self.history[controller.call]
            self.hear_answer(controller)
            if "reread" in self.broken and controller.call is None and call.kind == "cas" and call.returned == NEVER:
                self.publish(self.memberships[controller.proposed])
        elif host.role == "leader" and len(self.calls_of("m")) < MAXIMUM_CALLS:
            if not controller.fresh:
                self.submit(host, "get", None)
            elif membership := self.another(self.memberships[controller.known]):
                self.swap(host, membership)

    def swap(self, host, membership):
        controller = self.hosted[host.name]
        controller.proposed = self.new_value()
        self.memberships[controller.proposed] = membership
        if "acknowledged" in self.broken:
            self.publish(membership)
        if "condition" in self.broken:
            self.submit(host, "put", controller.proposed)
        else:
            self.submit(host, "cas", (controller.known, controller.proposed))

    def submit(self, host, kind, argument):
        self.hosted[host.name].call = len(self.history)
        self.start(host, kind, ("m",), argument)


if __name__ == "__main__":
    sys.exit(seeds.main(EmbeddedController, sys.argv[1:]))
