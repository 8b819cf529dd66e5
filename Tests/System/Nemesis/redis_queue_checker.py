"""Checks the history of a Redis list as a FIFO queue of unique elements.

A `push` has its element as the argument. A `pop` (BRPOP) or `move` (BLMOVE to a second list) returns an element, or
None at its timeout. Only an uncertain `pop` can explain a missing element, because a `move` leaves it in the second
list."""

import collections
import math

from redis_history import REJECTED, UNCERTAIN, Call, RunningMaximum, select


def check_queue(calls, remaining, moved):
    """Yields the violations. `remaining` and `moved` are the final contents of the two lists, oldest first."""
    pushes = {call.argument: call for call in calls if call.kind == "push"}
    problems = list(check_elements(calls, pushes, remaining, moved))
    yield from problems
    if problems:
        return
    # An element that is still queued leaves after every call.
    exits = {element: Call("remain", math.inf, math.inf, result=element) for element in remaining}
    exits |= {call.result: call for call in select(calls, "pop move") if call.result is not None}
    yield from check_order(calls, pushes, exits)
    for elements in (remaining, moved):
        yield from check_sequence([pushes[element] for element in elements])
    missing = [call for call in select(calls, "push") if call.argument not in exits]
    unreported = set(moved) - exits.keys()
    if len(unreported) > len(select(calls, "move", (UNCERTAIN,))):
        yield f"rejected but applied: too few uncertain moves explain {sorted(unreported)}"
    yield from check_losses(calls, pushes, exits, [call for call in missing if call.argument not in unreported])


def check_elements(calls, pushes, remaining, moved):
    popped, reported = (
        [call.result for call in select(calls, kind) if call.result is not None] for kind in ("pop", "move")
    )
    for element, count in (collections.Counter(popped + remaining + moved) | collections.Counter(reported)).items():
        if element not in pushes:
            yield f"invented: {element}"
        elif pushes[element].outcome == REJECTED:
            yield f"rejected but applied: {pushes[element]}"
        elif count > 1:
            yield f"duplicate: {pushes[element]} appears {count} times"
    for element in sorted(set(reported) - set(moved)):
        yield f"lost: the move of {element}"


def check_order(calls, pushes, exits):
    # Among the elements that were certainly pushed before a moment: the latest start of a call that took one.
    queued_until = RunningMaximum(((pushes[name].deadline, call.start) for name, call in exits.items()), -math.inf)
    for call in select(calls, "pop move"):
        if call.result is None:
            if queued_until.before(call.start) > call.end:
                yield f"stale: the queue was not empty during {call}"
        elif pushes[call.result].start > call.end:
            yield f"invented: {call} precedes {pushes[call.result]}"
        elif queued_until.before(pushes[call.result].start) > call.end:
            yield f"reordered: an older element was still queued after {call}"


def check_sequence(pushes):
    latest_start = -math.inf
    for push in pushes:
        if push.deadline < latest_start:
            yield f"reordered: {push} is stored after a newer element"
        latest_start = max(latest_start, push.start)


def check_losses(calls, pushes, exits, missing):
    """Each missing element needs its own uncertain pop, which started before any newer element was delivered."""
    # With negated times, the maximum before a moment is the minimum after it.
    overtaken = RunningMaximum(((-pushes[name].start, -call.end) for name, call in exits.items()), -math.inf)
    starts = collections.deque(sorted(call.start for call in select(calls, "pop", (UNCERTAIN,))))
    for push in sorted(missing, key=lambda call: call.end):
        if starts and starts[0] <= -overtaken.before(-push.end):
            starts.popleft()
        else:
            yield f"lost: {push}"
