"""When the clients' writes were sent and acknowledged. The journal never reads from ipamd.

A state is a dict of facts, such as {"claim acme/web": "10.0.0.2/32"}. A write sets some facts, or removes them with None.
Times are those of the wall clock, which the follower's marks use too.
"""

import math
from collections import defaultdict
from dataclasses import dataclass


@dataclass
class Write:
    value: object
    sent: float
    acknowledged: float


class Journal:
    def __init__(self):
        # Each fact has one writer, so its writes are in order.
        self.writes = defaultdict(list)

    def add(self, facts, sent, acknowledged=math.inf):
        for fact, value in facts.items():
            self.writes[fact].append(Write(value, sent, acknowledged))

    def possible_values(self, complete_until, ended):
        """A backup has each fact's last write that was acknowledged in time, or a later one sent before the backup ended."""
        possible = {}
        for fact, writes in self.writes.items():
            certain = [None, *(write.value for write in writes if write.acknowledged < complete_until)]
            later = [write.value for write in writes if write.acknowledged >= complete_until and write.sent < ended]
            possible[fact] = [certain[-1], *later]
        return possible

    def differences(self, state, complete_until, ended):
        return [
            f"{fact} is {state.get(fact)}, and not one of {values}"
            for fact, values in self.possible_values(complete_until, ended).items()
            if state.get(fact) not in values
        ]

    def certain_addresses(self, complete_until, ended):
        """The blocks of the claims that the backup must have."""
        possible = self.possible_values(complete_until, ended)
        return {values[0] for fact, values in possible.items() if fact.startswith("claim ") and len(values) == 1} - {None}
