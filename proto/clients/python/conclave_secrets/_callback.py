"""Runs an `on_change` callback on its own thread, so that it cannot stall the watch."""

from __future__ import annotations

import inspect
import logging
import threading
import traceback
from collections.abc import Callable

from ._entry import Entry
from ._failover import backoff
from ._secret import Secret

# The longest delay before a failed callback is called again, in seconds.
_MAX_BACKOFF = 60.0

_log = logging.getLogger(__package__)


class Callback:
    """Passes the latest version to a function, one call at a time. Retries until the function returns normally."""

    def __init__(
        self, entry: Entry, function: Callable[[Secret], object], version_id: str, on_return: Callable[[], None]
    ) -> None:
        self.entry = entry
        # The version that the function last applied, followed by the one that it is applying, if any.
        self.held: tuple[str, ...] = (version_id,)
        self._on_return = on_return
        self._function = function
        self._delivered: str | None = version_id
        self._is_stopped = False
        self._wake = threading.Event()
        entry.listeners.append(lambda: self._wake.set())
        self.start()

    def start(self) -> None:
        self._wake = threading.Event()
        threading.Thread(target=self._run, args=(self._wake,), name="conclave-on-change", daemon=True).start()

    def stop(self) -> None:
        self._is_stopped = True
        self._wake.set()

    def _run(self, wake: threading.Event) -> None:
        failures = 0
        # A restart replaces the event. Under gevent, the previous thread outlives it.
        while wake is self._wake and not self._is_stopped:
            failures = 0 if self._deliver() else failures + 1
            wake.wait(backoff(failures + 2, _MAX_BACKOFF) if failures else None)
            wake.clear()

    def _deliver(self) -> bool:
        secret = self.entry.value
        if not isinstance(secret, Secret):
            # Report the return of access, even with the same version.
            self._delivered = None
        elif secret.version_id != self._delivered:
            self.held = (self.held[0], secret.version_id)
            try:
                result = self._function(secret)
            except Exception as error:
                # The exception's message may contain the secret, for example in a connection string.
                stack = "".join(traceback.format_tb(error.__traceback__)).rstrip()
                _log.error("on_change for %s raised %s; retrying\n%s", secret.name, type(error).__name__, stack)
                self.held = self.held[:1]
                self._on_return()
                return False
            if inspect.iscoroutine(result):
                result.close()
                _log.error("on_change for %s returned a coroutine: use asyncio.run_coroutine_threadsafe", secret.name)
            else:
                self.held = (secret.version_id,)
            self._delivered = secret.version_id
            self._on_return()
        return True
