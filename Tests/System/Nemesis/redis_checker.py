"""Checks histories of Redis counters, pipelines, transfers, locks and additions. Each function yields violations."""

import bisect
import collections

from redis_history import ACKNOWLEDGED, REJECTED, UNCERTAIN, RunningMaximum, select


def check_counter(calls):
    """`incr` and `get` calls on one key. A final `get` bounds the count by the acknowledged and uncertain INCRs."""
    for value, count in collections.Counter(call.result for call in select(calls, "incr")).items():
        if count > 1:
            yield f"duplicate: {count} INCRs returned {value}"
    observed = select(calls, "incr get")
    highest = RunningMaximum(((call.end, call.result) for call in observed), 0)
    starts = sorted(call.start for call in select(calls, "incr", (ACKNOWLEDGED, UNCERTAIN)))
    for call in observed:
        if call.result < (least := highest.before(call.start) + (call.kind == "incr")):
            yield f"lost: expected at least {least}: {call}"
        if call.result > (most := bisect.bisect_right(starts, call.end)):
            yield f"excess: only {most} INCRs can have taken effect: {call}"


def check_pipelines(calls):
    """A pipeline increments new keys in order, with one `step` call each, whose argument is (pipeline, index).

    A `look` returns the values of one pipeline's keys, read atomically or from the last to the first."""
    steps = {call.argument: call for call in calls if call.kind == "step"}
    for step in select(calls, "step"):
        if step.result != 1:
            yield f"duplicate: {step}"
    for look in select(calls, "look"):
        for index, value in enumerate(look.result):
            step = steps[look.argument, index]
            if value > 1:
                yield f"duplicate: {step} in {look}"
            elif value and step.outcome == REJECTED:
                yield f"rejected but applied: {step} in {look}"
            elif not value and step.deadline <= look.start and step.outcome == ACKNOWLEDGED:
                yield f"lost: {step} in {look}"
            elif not value and step.outcome != REJECTED and any(look.result[index + 1 :]):
                yield f"reordered: {step} in {look}"


def check_bank(calls, opening, ledger):
    """Every transfer atomically appends its ID to a list, so `ledger` is the serial order that explains all replies.

    A `transfer` has the argument (ID, source, target, amount). Transfers and `audit`s return the ledger's length
    and all balances."""
    transfers = {call.argument[0]: call for call in calls if call.kind == "transfer"}
    states, counts = [list(opening)], collections.Counter(ledger)
    for name in ledger:
        if name not in transfers:
            yield f"invented: transfer {name}"
            return
        _, source, target, amount = transfers[name].argument
        states.append(list(states[-1]))
        states[-1][source] -= amount
        states[-1][target] += amount
    for name, call in transfers.items():
        if counts[name] > 1:
            yield f"duplicate: {call}"
        elif counts[name] and call.outcome == REJECTED:
            yield f"rejected but applied: {call}"
        elif call.outcome == ACKNOWLEDGED and ledger[call.result[0] - 1 : call.result[0]] != [name]:
            yield f"lost: {call}"
    observed = select(calls, "transfer audit")
    longest = RunningMaximum(((call.end, call.result[0]) for call in observed), 0)
    for call in observed:
        length, balances = call.result
        if sum(balances) != sum(opening):
            yield f"wrong sum: {call}"
        elif states[length : length + 1] != [balances]:
            yield f"wrong balances: the ledger gives {states[length : length + 1]}: {call}"
        if length < longest.before(call.start):
            yield f"stale: {call}"


def check_additions(calls, stored):
    """Each `add` has a unique element as its argument, and nothing is removed. `stored` lists the final elements."""
    counts = collections.Counter(stored)
    for call in calls:
        count = counts.pop(call.argument, 0)
        if count > 1:
            yield f"duplicate: {call}"
        elif count and call.outcome == REJECTED:
            yield f"rejected but applied: {call}"
        elif not count and call.outcome == ACKNOWLEDGED:
            yield f"lost: {call}"
    for element in counts:
        yield f"invented: {element}"


def check_lock(calls, lease):
    """`acquire` and `release` calls have a unique token as their argument, and return whether they succeeded.

    A client holds the lock from its acquisition until it first tries to release it, but no longer than `lease`
    seconds from its request."""
    releases = {}
    for call in sorted(select(calls, "release", (ACKNOWLEDGED, UNCERTAIN)), key=lambda call: call.start):
        releases.setdefault(call.argument, call)
    holder, held_until = None, 0
    for call in sorted((call for call in select(calls, "acquire") if call.result), key=lambda call: call.end):
        if call.end < held_until:
            yield f"overlap: {holder} and {call}"
        until = call.start + lease
        if release := releases.get(call.argument):
            if release.outcome == ACKNOWLEDGED and not release.result and release.end < until:
                yield f"lost: {call} was gone at {release}"
            until = min(until, release.start)
        if until > held_until:
            holder, held_until = call, until
