"""Measures the Redis listener of three nodes, with 50 connections and 100-byte values.

Clients connect to the leader's node, except in the row `follower`. Rounds alternate the order of the loads, and ratios
are taken within a round. Plain Redis has no persistence. Durable Redis has `appendfsync always` and one replica, and
gets `WAIT 1 0` in the same packet as each write. redis-benchmark cannot send that pair, so both sides of the row
`queue` use the generator in redis_load.py. The other rows use redis-benchmark. `run speed` compares SET with durable
Redis.

Needs `.ci/install-redis-clients` and an otherwise idle machine."""

import json

import machine
import options
import redis_large
import redis_ratios
import redis_scale


def add_options(parser):
    modes = parser.add_subparsers(required=True)

    def add_mode(name, text, measure, **numbers):
        mode = modes.add_parser(name, help=text)
        mode.set_defaults(measure=measure)
        options.folder(mode)
        for option, default in numbers.items():
            options.number(mode, f"--{option}", default)
        return mode

    ratios = add_mode("ratios", "throughput ratios", redis_ratios.measure, rounds=5, keys=100_000, elements=1_000_000)
    options.number(ratios, "--seconds", 1.5, "per load and round", minimum=0)
    options.some_of(ratios, "--rows", redis_ratios.ROWS)
    add_mode("memory", "each node's RssAnon with many keys", redis_scale.measure_memory, keys=5_000_000)
    delete = add_mode("delete", "DEL of a large collection", redis_scale.measure_delete, elements=1_000_000)
    options.some_of(delete, "--types", redis_scale.COLLECTIONS)
    jobs = add_mode("jobs", "many jobs through one queue", redis_scale.measure_jobs, jobs=1_000_000, backlog=10_000)
    options.some_of(jobs, "--backends", options.BACKENDS)
    large = add_mode("large", "one MULTI and one DEL of many keys", redis_large.measure, keys=100_000)
    options.some_of(large, "--backends", options.BACKENDS)


def measure(given, folder):
    print(json.dumps(machine.describe(folder)))
    given.measure(given, folder)
