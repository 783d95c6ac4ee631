"""Limits a client's concurrent calls after a node has throttled it. The Rust and Go libraries have the same rules.

Rejecting a request costs a node about a quarter as much as serving it, so excess calls must wait in the client. Each
throttled attempt lowers the limit by one call, and each success raises it by a tenth. In a lasting overload, nodes
therefore reject about one request for every ten that they serve.
"""

from __future__ import annotations

import threading
import time

_SUCCESSES_PER_CALL = 10
# All durations are in seconds. The limit is lifted after this long without throttling.
_LIFETIME = 30.0
# How long a read of a value waits for a slot. Such reads make up an overload, and their backlog would prolong it.
_READ_WAIT = 3.0
# A program cannot start without its secrets, so a new client's reads wait until their deadline, like other calls.
_STARTUP_PERIOD = 30.0


class CallLimit:
    def __init__(self) -> None:
        self._vacancy = threading.Condition()
        self._calls = 0
        # The limit in tenths of a call. It applies until it expires.
        self._size = 0
        self._created = self._expires = time.monotonic()

    def enter(self, reads_value: bool, deadline: float) -> bool:
        """Returns whether the call got a slot in time. It must then call `leave`."""
        now = time.monotonic()
        is_dispensable = reads_value and now - self._created >= _STARTUP_PERIOD
        timeout = min(deadline - now, _READ_WAIT if is_dispensable else threading.TIMEOUT_MAX)
        with self._vacancy:
            if not self._vacancy.wait_for(self._has_vacancy, timeout):
                return False
            self._calls += 1
            self._wake_next()
            return True

    def leave(self) -> None:
        with self._vacancy:
            self._calls -= 1
            self._wake_next()

    def record_success(self) -> None:
        with self._vacancy:
            self._size += 1

    def record_throttling(self) -> None:
        """Records a throttled attempt of a call that still has its slot."""
        with self._vacancy:
            in_use = self._calls * _SUCCESSES_PER_CALL
            size = min(self._size, in_use) if self._applies() else in_use
            self._size = max(_SUCCESSES_PER_CALL, size - _SUCCESSES_PER_CALL)
            self._expires = time.monotonic() + _LIFETIME

    def _applies(self) -> bool:
        return time.monotonic() < self._expires

    def _has_vacancy(self) -> bool:
        return not self._applies() or self._calls < self._size // _SUCCESSES_PER_CALL

    def _wake_next(self) -> None:
        if self._has_vacancy():
            self._vacancy.notify()
