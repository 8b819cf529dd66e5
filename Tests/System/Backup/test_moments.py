"""A bank whose accounts are spread over the partitions, and whose transfers use no transactions.

A transfer records an order, debits, credits and deletes the order, each after the previous acknowledgement. After a
crash at any point the order says what is still owed, so every state that has ever existed has the same total."""

import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor

from fixture import BackupCase, fill
from harness import snapshots
from harness.http import Rejected
from harness.waiting import eventually

TELLERS, ACCOUNTS, BALANCE = 6, 4, 100
SNAPSHOTS, LISTINGS, TRANSFERS = 4, 300, 300


def total(values):
    """The money in the accounts, plus that of the orders that are debited but not credited."""
    state = {key: json.loads(value) for key, value in values.items()}
    money = sum(entry["balance"] for key, entry in state.items() if key.startswith("bank/account/"))
    for key, order in state.items():
        if key.startswith("bank/order/") and state[order["from"]]["order"] == key != state[order["to"]]["order"]:
            money += order["amount"]
    return money


class MomentTests(BackupCase):
    def write(self, key, value=None):
        """Repeats a write through a failover. That is safe, because no other client writes the key."""

        def is_written():
            document = None if value is None else {"value": json.dumps(value)}
            try:
                self.bank.ask(f"/kv/{key}?timeout=25000", self.bank.nodes[0], "PUT" if document else "DELETE", document)
            except Rejected as error:
                if error.status in (503, 504):
                    return False
                if error.status != 404:
                    raise
            return True

        eventually(is_written, f"{key} is written")

    def transfer(self, teller):
        pick, number = random.Random(teller), 0
        balances = {f"bank/account/{teller}-{index}": BALANCE for index in range(ACCOUNTS)}
        while not self.is_over.is_set():
            number += 1
            order, (source, target) = f"bank/order/{teller}-{number}", pick.sample(sorted(balances), 2)
            amount = pick.randrange(1, 1_000_000)
            self.write(order, {"from": source, "to": target, "amount": amount})
            for account, change in ((source, -amount), (target, amount)):
                balances[account] += change
                self.write(account, {"balance": balances[account], "order": order})
            self.write(order)
            self.transfers[teller] = number

    def audit(self, node):
        while not self.is_over.is_set():
            try:
                page = self.bank.ask("/keys?prefix=bank/&values=true&limit=1000", node)
            except Rejected as error:
                if error.status != 503:
                    raise
                continue
            if page["next_cursor"] is None:
                self.check({entry["key"]: entry["value"] for entry in page["keys"]})
                self.listings[node] += 1

    def stall(self, server):
        """Stops a node for 20 ms at a time, as a CPU limit does, so that the leaders read at different times."""
        while not self.is_over.wait(0.01):
            with self.faults:
                server.pause()
                self.is_over.wait(0.02)
                server.resume()

    def check(self, values):
        self.assertEqual(total(values), TELLERS * ACCOUNTS * BALANCE, values)

    def test_every_listing_and_snapshot_has_all_the_money(self):
        self.bank = self.cluster(nodes=3, partitions=16)
        self.is_over, self.faults = threading.Event(), threading.Lock()
        self.transfers, self.listings = [0] * TELLERS, dict.fromkeys(self.bank.nodes[:2], 0)
        for teller in range(TELLERS):
            for index in range(ACCOUNTS):
                self.write(f"bank/account/{teller}-{index}", {"balance": BALANCE, "order": None})
        victim = self.bank.servers[self.bank.nodes[2]]
        with ThreadPoolExecutor(TELLERS + 3) as pool:
            tasks = [pool.submit(self.transfer, teller) for teller in range(TELLERS)]
            tasks += [pool.submit(self.audit, node) for node in self.listings] + [pool.submit(self.stall, victim)]
            try:
                self.save_until_enough_is_checked(victim, tasks)
            finally:
                self.is_over.set()
        for task in tasks:
            task.result()

    def save_until_enough_is_checked(self, victim, tasks):
        saves = 0
        while saves < SNAPSHOTS or sum(self.listings.values()) < LISTINGS or sum(self.transfers) < TRANSFERS:
            if any(task.done() for task in tasks):
                return
            self.assertLess(saves, 500, f"too few listings or transfers: {self.listings}, {self.transfers}")
            if saves == SNAPSHOTS // 2:
                with self.faults:
                    victim.kill()
                    victim.start()
            self.shell(self.bank.url(self.bank.nodes[0]), "kv snapshot save --force --timeout 60s a.kvsnap")
            self.check(snapshots.read(self.file))
            saves += 1


class PageTests(BackupCase):
    def test_a_page_is_full_however_its_keys_are_spread_over_the_leaders(self):
        cluster = self.cluster(nodes=3, partitions=8)
        cluster.await_settled()
        for prefix, form in (("even/", "{}"), ("skewed/", "{{tag}}{}")):
            keys = sorted(prefix + form.format(number) for number in range(1_500))
            fill(cluster, dict.fromkeys(keys, b""))
            for limit in (10, 100, 1_000):
                page = cluster.ask(f"/keys?prefix={prefix}&limit={limit}")
                self.assertEqual([entry["key"] for entry in page["keys"]], keys[:limit])
