"""An interface is a set of one-line facts, of two kinds.

A guarantee, such as `kv put --ttl`, is something that users may rely on. It must not disappear.
An obligation, written `GUARANTEE requires DETAIL`, is something that users must do: pass an argument, stay within a
limit, or handle an enum case. It may disappear, but must not be added to a guarantee that was already released.
"""

import re

LIMIT = re.compile(r"(.* requires (min|max)\w+ )(-?[\d.e+]+)")


def relaxes_a_limit(fact, released):
    if not (match := LIMIT.fullmatch(fact)):
        return False
    limits = [float(old.removeprefix(match[1])) for old in released if old.startswith(match[1])]
    return any(float(match[3]) >= old if match[2] == "max" else float(match[3]) <= old for old in limits)


def breaking_changes(released, current):
    for fact in released - current:
        if " requires " not in fact:
            yield f"removed or changed: {fact}"
    for fact in current - released:
        subject, is_obligation, _ = fact.partition(" requires ")
        if is_obligation and subject in released and not relaxes_a_limit(fact, released):
            yield f"new obligation: {fact}"
