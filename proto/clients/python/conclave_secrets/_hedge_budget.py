"""Limits how many slow calls are sent to a second node. The Rust and Go libraries have the same rules.

A hedge helps if one node is slow, and only adds load if all of them are. Only prompt responses refill the budget, so
any number of calls can leave a paused node, while a stall or an overload gets no more than a full budget of hedges.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

MAX_HEDGES = 5


class HedgeBudget:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._hedges = MAX_HEDGES
        # An ordered set of the requests that wait.
        self._requests: dict[Callable[[], object], None] = {}

    def request(self, grant: Callable[[], object]) -> None:
        """Spends one hedge as soon as there is one, and then calls `grant`, which must not block."""
        with self._lock:
            self._requests[grant] = None
            self._grant_oldest()

    def withdraw(self, grant: Callable[[], object]) -> None:
        with self._lock:
            self._requests.pop(grant, None)

    def refill(self) -> None:
        """Adds one hedge, unless the budget is full."""
        with self._lock:
            self._hedges = min(MAX_HEDGES, self._hedges + 1)
            self._grant_oldest()

    def _grant_oldest(self) -> None:
        if self._hedges and self._requests:
            self._hedges -= 1
            grant = next(iter(self._requests))
            del self._requests[grant]
            grant()
