"""The part of the table that every CI run includes."""

import table


def load_tests(loader, *_):
    return table.tests(loader, is_slow=False)
