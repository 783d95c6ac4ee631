"""A client's cached values and the threads that keep them current."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable

from . import _clock, _errors, _fork, _runtime
from ._callback import Callback
from ._cluster import Cluster
from ._entry import Entry
from ._errors import Error
from ._secret import Secret
from ._watch import Watch

# The number of secrets that one watch can name.
_MAX_ENTRIES = 1_000


class Cache(_fork.Participant):
    def __init__(self, cluster: Cluster) -> None:
        self.is_closed = False
        self._cluster = cluster
        self._entries: dict[str, Entry] = {}
        self._callbacks: list[Callback] = []
        self._watch: Watch | None = None
        self._lock = threading.Lock()
        self._wake = threading.Event()
        _fork.register(self)

    def entry(self, secret_id: str) -> Entry:
        """Returns the entry for a secret, which is read and watched if it is new."""
        _fork.restart_if_forked()
        if entry := self._entries.get(secret_id):
            return entry
        _runtime.check_can_watch()
        new = Entry(self._cluster, secret_id, lambda: self._wake.set())
        new.listeners.append(self._report)
        with self._lock:
            if self.is_closed:
                raise _errors.closed()
            if secret_id not in self._entries:
                if len(self._entries) >= _MAX_ENTRIES:
                    raise Error(f"a client can cache at most {_MAX_ENTRIES} secrets: use `get`, or another client")
                self._entries[secret_id] = new
                self._restart_watch()
            return self._entries[secret_id]

    def subscribe(self, entry: Entry, on_change: Callable[[Secret], object], version_id: str) -> None:
        """Calls `on_change` whenever the entry has a version other than the last one, initially `version_id`."""
        with self._lock:
            if self.is_closed:
                raise _errors.closed()
            self._callbacks.append(Callback(entry, on_change, version_id, self._report))
        self._report()

    def close(self) -> None:
        with self._lock:
            self.is_closed = True
            self._entries.clear()
            self._wake.set()
            if self._watch:
                self._watch.stop()
            for callback in self._callbacks:
                callback.stop()

    def after_fork_in_child(self) -> None:
        # Restart now instead of on first use, which may come long after the value has changed.
        self._lock, self._wake, self._watch = threading.Lock(), threading.Event(), None
        if not self._entries:
            return
        for entry in self._entries.values():
            entry.reset_locks()
        for callback in self._callbacks:
            callback.start()
        self._restart_watch()

    def after_gevent_patch(self) -> None:
        if self._watch:
            self._watch.stop()
        self.after_fork_in_child()

    def _restart_watch(self) -> None:
        if self._watch:
            self._watch.stop()
        else:
            threading.Thread(target=self._poll, args=(self._wake,), name="conclave-poll", daemon=True).start()
        self._watch = Watch(self._cluster, list(self._entries.values()), self._held_versions)
        self._wake.set()

    def _report(self) -> None:
        if watch := self._watch:
            watch.report()

    def _held_versions(self) -> dict[str, str]:
        """Returns a version for each ARN: an outdated one if any entry or callback still holds one."""
        versions = {entry: entry.version for entry in list(self._entries.values())}
        newest = {version.arn: version.version_id for version in sorted(versions.values())}
        held = [(version.arn, version.version_id) for version in versions.values()]
        for callback in list(self._callbacks):
            if version := versions.get(callback.entry):
                held.extend((version.arn, version_id) for version_id in reversed(callback.held))
        return {**newest, **{arn: version_id for arn, version_id in held if version_id != newest[arn]}}

    def _poll(self, wake: threading.Event) -> None:
        # A restart replaces the event. Under gevent, the previous poller outlives it.
        while wake is self._wake and (entries := list(self._entries.values())):
            entry = min(entries, key=lambda entry: entry.due)
            if (delay := entry.due - _clock.now()) > 0:
                wake.wait(delay)
                wake.clear()
                continue
            # The entry stores the outcome, and schedules its next read.
            with contextlib.suppress(Error):
                entry.read()
