"""Lets concurrent callers share a read, without giving any of them the result of one that started before it asked."""

from __future__ import annotations

import copy
import threading
from collections.abc import Callable

from ._errors import Error


class SharedRead:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._started = 0
        self._finished = 0
        self._error: Error | None = None

    def run(self, read: Callable[[], Error | None], pause: Callable[[], object] = lambda: None) -> None:
        """Calls `pause` and `read`, unless another caller starts a read first. Raises the error that it returned."""
        too_early = self._started
        with self._lock:
            if self._finished <= too_early:
                pause()
                self._started += 1
                self._error = read()
                self._finished = self._started
            if self._error:
                raise copy.copy(self._error)
