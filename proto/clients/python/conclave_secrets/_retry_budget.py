"""Limits a client's retries while the cluster is overloaded. The Rust and Go libraries have the same rules.

The bucket is that of gRPC's retry throttling (gRFC A6), but only throttling and timeouts use it up, so that failover
from a dead node never depends on it. While it is exhausted, one call at a time may still retry.
"""

from __future__ import annotations

import threading
import time

# The size of the bucket. A success adds one token.
_MAX_TOKENS = 100
_FAILURE_COST = 10
# A program cannot start without its secrets, so for this many seconds, reads wait for their turn instead of failing.
_STARTUP_PERIOD = 30.0


class RetryBudget:
    def __init__(self) -> None:
        # Threads may lose an update, which is harmless.
        self._tokens = _MAX_TOKENS
        self._created = time.monotonic()
        # Held by the call that retries while the budget is exhausted.
        self._turn = threading.Lock()

    def record_success(self) -> None:
        self._tokens = min(_MAX_TOKENS, self._tokens + 1)

    def record_overload(self) -> bool:
        """Records an attempt that was throttled or timed out. Returns whether the budget is exhausted."""
        self._tokens = max(0, self._tokens - _FAILURE_COST)
        return self._tokens <= _MAX_TOKENS // 2

    def take_turn(self, reads_value: bool, deadline: float) -> bool:
        """Returns whether the call got the turn, which it must then release.

        If another call has it, a read of a secret's value is refused, because those make up an overload. Other calls
        wait until `deadline`.
        """
        now = time.monotonic()
        is_dispensable = reads_value and now - self._created >= _STARTUP_PERIOD
        return self._turn.acquire(timeout=0 if is_dispensable else max(0, min(deadline - now, threading.TIMEOUT_MAX)))

    def release_turn(self) -> None:
        self._turn.release()
