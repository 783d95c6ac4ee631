"""A cached value, its freshness, and when to read it again."""

from __future__ import annotations

import copy
import logging
import os
import random
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from . import _clock, _rotation_gap
from ._cluster import Cluster
from ._errors import AccessDeniedError, Error, StaleError, is_refusal
from ._generated.secrets_pb2 import Changed, GetSecretValueRequest
from ._other_versions import PENDING, PREVIOUS, OtherVersions
from ._secret import Secret
from ._shared_read import SharedRead

# All durations are in seconds. A value is read again when nothing has confirmed it for this long.
POLL_INTERVAL = 60.0
_OUTAGE_RETRY_INTERVAL = 5.0
# The maximum age of a value that only the parent process has confirmed. It exceeds the longest poll interval.
MAX_INHERITED_AGE = 90.0

_log = logging.getLogger(__package__)


class _State(NamedTuple):
    """Replaced as a whole, so that readers need no lock."""

    value: Secret | Error
    confirmed_at: float
    confirmed_by: int


class Version(NamedTuple):
    """The last version that was read. The application may still use it after access was refused."""

    read_at: float
    arn: str
    version_id: str


class Entry:
    """The watch only signals changes. Values come from one read at a time, so none can replace a newer one."""

    def __init__(self, cluster: Cluster, secret_id: str, wake_poller: Callable[[], None]) -> None:
        """Reads the first value."""
        self.secret_id = secret_id
        self.listeners: list[Callable[[], None]] = []
        self._cluster = cluster
        self._wake_poller = wake_poller
        self._request = GetSecretValueRequest(secret_id=secret_id)
        self._last_read_at = _clock.now()
        # Once it is known that no watch covers the secret, reads show the cluster which version is held.
        self._is_unwatchable = False
        secret = self._get(self._request)
        self.version = Version(self._last_read_at, secret.arn, secret.version_id)
        self._others = OtherVersions()
        # Only a full ARN excludes a later secret of the same name.
        self._full_arn = secret_id if secret_id == secret.arn else None
        self._partial_arn = _partial_arn(secret.arn)
        self._state = _State(secret, self._last_read_at, os.getpid())
        self.due = _after(POLL_INTERVAL)
        self._is_watched = self._is_outdated = self._has_warned = False
        self._events = self._denials = 0
        self.reset_locks()

    def reset_locks(self) -> None:
        self._lock = threading.Lock()
        self._reads = SharedRead()
        self._pending_reads = SharedRead()

    @property
    def value(self) -> Secret | Error:
        return self._state.value

    def current(self, max_stale: float) -> Secret:
        value, confirmed_at, confirmed_by = self._state
        if isinstance(value, Error):
            # Raising the same object repeatedly would grow its traceback.
            raise copy.copy(value)
        age = _clock.now() - confirmed_at
        if age > max_stale:
            if self.due <= _clock.now():
                # The poller's timer stops during a suspension.
                self._wake_poller()
            raise StaleError(f"{self.secret_id} is too old: no node has confirmed it for {age:.0f} seconds")
        if age > MAX_INHERITED_AGE and confirmed_by != os.getpid():
            raise StaleError(
                f"{self.secret_id} is too old: this process has not reached a node since it was forked. "
                "If the cluster is available, create the client after the fork"
            )
        return value

    def accepted(self, max_stale: float) -> list[Secret]:
        """Returns the current version and the others that are valid. The first call makes reads include them."""
        if not self._others.is_known:
            self._others.is_wanted = True
            self.read()
        with self._lock:
            return self._others.after(self.current(max_stale))

    def read(self, min_interval: float = 0) -> None:
        """Reads the value. Callers share a read that starts after they called."""

        def pause() -> None:
            is_changing = _rotation_gap.is_changing(self.value)
            interval = min(min_interval, _rotation_gap.POLL_INTERVAL) if is_changing else min_interval
            time.sleep(max(0, self._last_read_at + interval - _clock.now()))

        self._reads.run(self._read, pause)

    def read_pending(self) -> Secret | None:
        """Reads `AWSPENDING`, and returns it if the rotation's target has that value."""
        self._pending_reads.run(lambda: self._read_label(PENDING, self._others.on_pending))
        return self._others.pending

    def matches(self, arn: str) -> bool:
        if self._full_arn:
            return arn == self._full_arn
        return _partial_arn(arn) == self._partial_arn

    def on_changed(self, changed: Changed, is_initial: bool) -> None:
        with self._lock:
            self._events += 1
            self._is_watched, self._has_warned = True, False
            self._is_unwatchable = False
            if changed.value_refused:
                self._denials += 1
                if isinstance(self.value, Secret):
                    # The read that follows supplies the actual reason.
                    message = f"the value of {self.secret_id} is no longer readable"
                    self._state = self._state._replace(value=AccessDeniedError(message, code="AccessDeniedException"))
                    self._others.clear()
            value = self.value
            is_same = isinstance(value, Secret) and value.version_id == changed.current_version_id
            if not is_same or self._others.is_outdated_by(changed, is_initial):
                self._read_soon()

    def on_unwatched(self, is_lasting: bool = True) -> None:
        """Handles the loss of the watch's coverage. Only a read shows whether the caller has also lost access."""
        with self._lock:
            self._events += 1
            self._is_watched = False
            self._is_unwatchable |= is_lasting
            self._read_soon()

    def on_not_reported(self) -> None:
        """Handles an initial state that lacks the secret."""
        self.on_unwatched()
        if not self._has_warned:
            self._has_warned = True
            _log.warning(
                "cannot watch %s: it is missing or not permitted. Polling it every %.0f seconds instead",
                self.secret_id,
                POLL_INTERVAL,
            )

    def on_progress(self) -> None:
        """Handles the confirmation that the watch has missed no change."""
        with self._lock:
            if self._is_watched and not self._is_outdated and isinstance(self.value, Secret):
                self._state = _State(self.value, _clock.now(), os.getpid())
                self.due = _after(POLL_INTERVAL)

    def _read(self) -> Error | None:
        with self._lock:
            events, denials = self._events, self._denials
            reads = self._reads
        self._last_read_at = _clock.now()
        try:
            result: Secret | Error = self._get(self._request)
        except Error as error:
            result = copy.copy(error)
        with self._lock:
            if reads is not self._reads:
                # Under gevent, a read can outlive a restart, and may have been overtaken since.
                return result if isinstance(result, Error) else None
            if isinstance(result, Error) and not is_refusal(result):
                self.due = _after(_OUTAGE_RETRY_INTERVAL)
                return result
            # A value that was read before a denial must not undo it.
            if isinstance(result, Error) or denials == self._denials:
                self._store(result)
            self._is_outdated, self.due = False, _after(POLL_INTERVAL)
            if events != self._events:
                self._read_soon()
        for listener in self.listeners:
            listener()
        if isinstance(result, Error):
            return result
        return self._read_previous() if self._others.is_wanted and PREVIOUS not in result.version_stages else None

    def _store(self, result: Secret | Error) -> None:
        if isinstance(result, Secret):
            self._others.on_current(result, self.value)
            self.version = Version(self._last_read_at, result.arn, result.version_id)
        else:
            self._others.clear()
        self._state = _State(result, self._last_read_at, os.getpid())

    def _read_previous(self) -> Error | None:
        if error := self._read_label(PREVIOUS, self._others.on_previous):
            with self._lock:
                self._is_outdated = True
                self.due = min(self.due, _after(_OUTAGE_RETRY_INTERVAL))
            self._wake_poller()
        return error

    def _read_label(self, label: str, store: Callable[[Secret | None], None]) -> Error | None:
        """Stores the version with a label, or None if it is missing or denied. Returns any other error."""
        secret = None
        try:
            secret = self._get(GetSecretValueRequest(secret_id=self.secret_id, version_stage=label))
        except Error as error:
            if not is_refusal(error):
                return copy.copy(error)
        with self._lock:
            if isinstance(self.value, Secret):
                store(secret)
        return None

    def _get(self, request: GetSecretValueRequest) -> Secret:
        return self._cluster.get(request, is_watching=not self._is_unwatchable)

    def _read_soon(self) -> None:
        self._is_outdated, self.due = True, 0.0
        self._wake_poller()


def _partial_arn(arn: str) -> str:
    """Removes the random suffix. Unlike the name, the result differs between accounts."""
    return arn[: -len("-AbCdEf")]


def _after(interval: float) -> float:
    """Returns a time about `interval` from now. The jitter keeps clients from polling in lockstep."""
    return _clock.now() + interval * random.uniform(0.8, 1.2)
