"""The part of the table that only the CI step `slow` runs."""

import table


def load_tests(loader, *_):
    return table.tests(loader, is_slow=True)
