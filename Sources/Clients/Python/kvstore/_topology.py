"""The addresses of a cluster's servers and the leaders of its keys."""

from __future__ import annotations

import binascii
import contextlib
import random
import re
from typing import Any

from ._errors import Invalid
from ._routing import _Address
from ._validation import _documents, _text

_SLOTS = 16_384


class _Topology:
    """A client's view of the cluster. Not thread-safe."""

    def __init__(self, given: list[_Address], has_token: bool, discovers: bool) -> None:
        self.given = list(dict.fromkeys(given))
        """The addresses from the application. They define which cluster is meant."""
        self.discovers = discovers
        self.all = self.given
        """Every address once, those of nodes first."""
        self.nodes: dict[str, list[_Address]] = {}
        """Each node's addresses in order of preference."""
        self.identified: set[_Address] = set()
        """The given addresses that have responded as a server of the store."""
        self._has_token = has_token
        self._given_nodes: dict[_Address, str] = {}
        self._discovered: dict[str, list[_Address]] = {}
        self._cluster_id: str | None = None
        self._leaders = [""] * _SLOTS
        """By partition, or by slot until the number of partitions is known."""

    @property
    def map_sources(self) -> list[_Address]:
        """The given addresses that are, or may be, controllers."""
        return [address for address in self.given if address not in self._given_nodes]

    def required_id(self, address: _Address) -> str | None:
        """The cluster ID that a discovered address must have, or None for a given address."""
        return None if address in self.given else self._cluster_id

    def preferred(self, key: str | None, spread: int) -> list[_Address]:
        """The addresses of the key's leader, or else of the node that `spread` selects."""
        if key is not None and (leader := self.nodes.get(self._leaders[self._index(key)])):
            return leader
        return list(self.nodes.values())[spread % len(self.nodes)] if self.nodes else []

    def leader(self, key: str) -> _Address | None:
        """The preferred address of the key's leader, if it is known. Other threads may be changing the topology."""
        leaders = self._leaders
        addresses = self.nodes.get(leaders[_slot(key.encode()) * len(leaders) // _SLOTS])
        return addresses[0] if addresses else None

    def note_leader(self, key: str, leader: str) -> None:
        self._leaders[self._index(key)] = leader if leader in self.nodes else ""

    def take_node(self, name: str, address: _Address) -> None:
        self._given_nodes[address] = name
        self._rebuild(address)

    def take_map(self, document: dict[str, Any], address: _Address) -> None:
        """Adopts a controller's map, without the addresses that are malformed or would expose the token."""
        partitions = _documents(document, "partitions")
        if len(partitions) not in (1 << power for power in range(15)):
            raise ValueError("the number of partitions must be a power of two up to 16384")
        leaders = ["" if entry["leader"] is None else _text(entry, "leader") for entry in partitions]
        discovered: dict[str, list[_Address]] = {}
        # Without an ID, a node cannot be distinguished from one of another cluster.
        if self.discovers and re.fullmatch(r"[0-9]{1,20}", document.get("cluster_id", "")):
            for node in _documents(document, "nodes"):
                for text in (_text(node, "address"), node.get("public_url", "")):
                    with contextlib.suppress(Invalid):
                        found = _Address.parse(text, address.is_encrypted)
                        if (found.is_private or not self._has_token) and found.is_encrypted >= address.is_encrypted:
                            discovered.setdefault(_text(node, "name"), []).append(found)
            self._cluster_id = document["cluster_id"]
        self._discovered, self._leaders = discovered, leaders
        self._rebuild(address)

    def _rebuild(self, identified: _Address) -> None:
        nodes = dict(self._discovered)
        for address, name in self._given_nodes.items():
            nodes[name] = list(dict.fromkeys([address, *nodes.get(name, [])]))
        shuffled = [address for addresses in random.sample(list(nodes.values()), len(nodes)) for address in addresses]
        self.nodes, self.all = nodes, list(dict.fromkeys(shuffled + self.given))
        self.identified.add(identified)

    def _index(self, key: str) -> int:
        return _slot(key.encode()) // (_SLOTS // len(self._leaders))


def _slot(key: bytes) -> int:
    """The slot of the key's hash tag, or of the whole key if it has none, as in Redis Cluster."""
    start = key.find(b"{")
    end = key.find(b"}", start + 1) if start >= 0 else -1
    tag = key[start + 1 : end] if end > start + 1 else key
    return binascii.crc_hqx(tag, 0) % _SLOTS
