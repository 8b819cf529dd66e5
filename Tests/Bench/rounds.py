"""Repeated measurements whose order alternates, so that a drift of the machine's speed favors neither side."""


def alternate(names, count, measure):
    """For each of `count` rounds, the results of `measure(name)` by name."""
    return [{name: measure(name) for name in list(names)[:: -1 if number % 2 else 1]} for number in range(count)]
