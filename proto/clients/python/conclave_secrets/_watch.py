"""One resumable watch for all cached values of a client."""

from __future__ import annotations

import logging
import os
import queue
import threading
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from ._cluster import Cluster
from ._credentials import AccessKey
from ._entry import Entry
from ._errors import Error, UnauthenticatedError, UnavailableError
from ._failover import DEFAULT_TIMEOUT, backoff
from ._generated.secrets_pb2 import WatchSecretsRequest, WatchSecretsResponse
from ._nodes import CancelledError, Stream, decode

_PATH = "/conclave.secrets.v1.Secrets/WatchSecrets"
# All durations are in seconds. A node that has a quorum sends a message every ten seconds.
IDLE_TIMEOUT = 30.0
_MAX_BACKOFF = 5.0
# Secrets that are added in quick succession share one stream.
_START_DELAY = 0.05
# The minimum time between a stream and the one that replaces it to report other versions.
_REPORT_INTERVAL = 1.0

_log = logging.getLogger(__package__)

if TYPE_CHECKING:
    _Inbox = queue.SimpleQueue[WatchSecretsResponse | Error | None]


class Watch:
    """Reports events to a fixed set of entries from its own thread, until it is stopped.

    Each stream tells the cluster which versions the client holds, as returned by `held_versions`.
    """

    def __init__(self, cluster: Cluster, entries: list[Entry], held_versions: Callable[[], dict[str, str]]) -> None:
        self._cluster = cluster
        self._entries = entries
        self._request = WatchSecretsRequest(secret_ids=[entry.secret_id for entry in entries])
        self._held_versions = held_versions
        # The inbox of the current stream. None asks it to check its report.
        self._inbox: _Inbox = queue.SimpleQueue()
        self._stopped = threading.Event()
        self._cancel: Callable[[], object] = lambda: None
        # The entries that the initial state has not reported yet. None once it is complete.
        self._unreported: set[Entry] | None = None
        self._failures = self._failures_since_sync = 0
        # The refusals since the last complete state, by whether they concern the watch itself.
        self._refusals: set[bool] = set()
        self._has_message = False
        threading.Thread(target=self._run, name="conclave-watch", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        self._cancel()

    def report(self) -> None:
        """Replaces the stream soon if the held versions have changed."""
        self._inbox.put(None)

    def _run(self) -> None:
        delay = _START_DELAY
        # Unlike a thread, a greenlet continues in a forked child, which starts its own watch.
        pid = os.getpid()
        while not self._stopped.wait(delay) and os.getpid() == pid:
            self._has_message = False
            try:
                with self._cluster.key_for_call(time.monotonic() + DEFAULT_TIMEOUT) as key:
                    self._follow(key)
                # A client without a watch counts as gone, so a healthy stream is replaced at once.
                delay = 0
                continue
            except CancelledError:
                pass
            except Error as error:
                if not self._stopped.is_set():
                    self._on_failure(error)
            delay = backoff(self._failures - len(self._cluster.nodes.addresses), _MAX_BACKOFF)

    def _follow(self, key: AccessKey | None) -> None:
        """Handles the messages of one stream until it fails, must be replaced, or the watch is stopped."""
        if not self._request.HasField("after_index"):
            self._request.ClearField("history")
            self._unreported = set(self._entries)
        inbox: _Inbox = queue.SimpleQueue()
        # This precedes the report, so that no later change is missed.
        self._inbox = inbox
        self._request.ClearField("held_versions")
        self._request.held_versions.update(self._held_versions())
        stream = self._cluster.nodes.stream(_PATH, self._request.SerializeToString(), key)
        self._cancel = stream.cancel
        # gRPC has no timeout for a single message, so another thread receives them.
        threading.Thread(target=self._receive, args=(stream, inbox), name="conclave-stream", daemon=True).start()

        def follow_calls() -> None:
            inbox.put(UnavailableError("the node does not respond"))

        watches = self._cluster.nodes.watches
        watches[follow_calls] = stream.node
        try:
            for message in self._messages(inbox):
                self._on_message(message)
                # A stream ends when its session expires, which is the same time for clients that started together.
                if message.HasField("progress") and self._cluster.latest_key() is not key:
                    return
        except queue.Empty:
            self._cluster.nodes.avoid(stream.node)
            raise UnavailableError(f"the node sent no message for {IDLE_TIMEOUT:.0f} seconds") from None
        finally:
            del watches[follow_calls]
            stream.cancel()

    def _messages(self, inbox: _Inbox) -> Iterator[WatchSecretsResponse]:
        """Yields a stream's messages until its report is outdated. Raises `queue.Empty` if the stream is silent."""
        report_at = time.monotonic() + _REPORT_INTERVAL
        silent_at = time.monotonic() + IDLE_TIMEOUT
        may_differ = False
        while not self._stopped.is_set():
            # An incomplete initial state continues, or frequent reports could keep any from completing.
            wants_report = may_differ and self._unreported is None
            if wants_report and time.monotonic() >= report_at:
                if self._held_versions() != dict(self._request.held_versions):
                    return
                may_differ = False
                continue
            wake_at = min(report_at, silent_at) if wants_report else silent_at
            try:
                message = inbox.get(timeout=max(0, wake_at - time.monotonic()))
            except queue.Empty:
                if wake_at == silent_at:
                    raise
                continue
            if isinstance(message, Error):
                raise message
            if message is None:
                may_differ = True
            else:
                yield message
                silent_at = time.monotonic() + IDLE_TIMEOUT

    def _receive(self, stream: Stream, inbox: _Inbox) -> None:
        try:
            for message in stream.messages:
                inbox.put(decode(WatchSecretsResponse, message))
            self._cluster.nodes.avoid(stream.node)
            inbox.put(UnavailableError("the node closed the stream"))
        except Error as error:
            inbox.put(error)

    def _on_message(self, message: WatchSecretsResponse) -> None:
        self._has_message = True
        event = message.WhichOneof("event")
        if event == "changed":
            for entry in self._reported(message.changed.secret.arn):
                entry.on_changed(message.changed, is_initial=self._unreported is not None)
        elif event == "gone":
            for entry in self._reported(message.gone.arn):
                entry.on_unwatched()
        elif event == "reset":
            self._unreported = set(self._entries)
        elif event == "synced":
            for entry in self._unreported or ():
                entry.on_not_reported()
            self._unreported, self._failures_since_sync = None, 0
            self._refusals.clear()
        elif event == "progress":
            # A node that closes each stream right after the initial state must not reset the backoff.
            self._failures = 0

        self._request.history = message.history or self._request.history
        if self._unreported is not None:
            # An incomplete initial state cannot be resumed.
            self._request.ClearField("after_index")
            return
        self._request.after_index = message.index
        if event in ("synced", "progress"):
            for entry in self._entries:
                entry.on_progress()

    def _reported(self, arn: str) -> list[Entry]:
        entries = [entry for entry in self._entries if entry.matches(arn)]
        if self._unreported:
            self._unreported.difference_update(entries)
        return entries

    def _on_failure(self, error: Error) -> None:
        self._failures += 1
        self._failures_since_sync += 1
        if self._failures_since_sync == len(self._cluster.nodes.addresses) + 1:
            _log.warning("cannot watch secrets on any node; cached values may be outdated: %s", error)
        if isinstance(error, UnavailableError):
            return
        # Reads show whether the values must be dropped. A full state will then show when access returns.
        self._request.ClearField("after_index")
        # A stream also ends with its session. A plain read would then count against a client that keeps watching.
        is_lasting = not self._has_message and not isinstance(error, UnauthenticatedError)
        if is_lasting not in self._refusals:
            self._refusals.add(is_lasting)
            for entry in self._entries:
                entry.on_unwatched(is_lasting)
