"""A faster check of histories with many unanswered blind writes, each of which fits anywhere in the order."""

from history import NEVER, linearizable
from transactions import Transactions, writes_of


class PrunedHistory(Transactions):
    def is_right(self):
        """An unanswered call need not have happened, so an order without some of them explains the history too."""
        answered = [call for call in self.history if call.returned != NEVER]
        unanswered = [call for call in self.history if call.returned == NEVER and writes_of(call)]
        seen = {value for call in answered if isinstance(call.result, tuple) for value in call.result} - {None}
        read = [call for call in unanswered if seen.intersection(writes_of(call).values())]
        rest = [call for call in unanswered if call not in read]
        attempts = [read, *([*read, call] for call in rest), unanswered]
        return any(linearizable(answered + calls, self.client_keys) for calls in attempts)
