"""The attempts of a call that is safe to repeat: hedging, retries and failover.

An attempt is never cancelled before its call ends, because its node may only be slow. Further attempts run beside it,
and the first response wins. This is gRPC's hedging policy (gRFC A6), which grpcio does not implement.
"""

from __future__ import annotations

import contextlib
import math
import queue
import random
import threading
import time
from typing import NamedTuple

from google.protobuf.message import Message

from ._credentials import AccessKey
from ._errors import UnavailableError
from ._generated.secrets_pb2 import GetSecretValueRequest
from ._nodes import Attempt, M, Nodes, decode

# All durations are in seconds.
DEFAULT_TIMEOUT = 15.0
# How long an attempt may stay unanswered before its call is hedged. A faster response is prompt.
_HEDGE_DELAY = 2.0
_INITIAL_BACKOFF = 0.05
_MAX_BACKOFF = 1.0
_THROTTLING = "ThrottlingException"


def read(
    nodes: Nodes,
    path: str,
    request: Message,
    response: type[M],
    key: AccessKey | None,
    deadline: float,
    is_watching: bool = False,
) -> M:
    """Returns the first response. At `deadline`, on the monotonic clock, raises the most informative failure."""
    with contextlib.closing(_Call(nodes, path, request, key, deadline, is_watching)) as call:
        return decode(response, call.run())


def backoff(retries: int, longest: float) -> float:
    """Returns an exponential delay with jitter, or zero if `retries` is negative."""
    return 0 if retries < 0 else random.uniform(0.5, 1) * min(longest, _INITIAL_BACKOFF * 2.0 ** min(retries, 16))


class _Open(NamedTuple):
    attempt: Attempt
    sent: float
    # The number of calls that the node had served by then.
    served: int


class _Call:
    def __init__(
        self, nodes: Nodes, path: str, request: Message, key: AccessKey | None, deadline: float, is_watching: bool
    ) -> None:
        self._nodes, self._path, self._key, self._deadline = nodes, path, key, deadline
        self._budget, self._limit = nodes.hedge_budget, nodes.call_limit
        self._is_watching = is_watching
        self._body = request.SerializeToString()
        self._reads_value = isinstance(request, GetSecretValueRequest)
        # The attempts that await a response, by node.
        self._open: dict[int, _Open] = {}
        # Receives the node of an attempt that has ended, or None when the budget grants a hedge.
        self._events: queue.Queue[int | None] = queue.Queue()
        self._latest: int | None = None
        self._has_slot = False
        # When the next attempt may be sent. That is a hedge, unless it replaces a failed attempt.
        self._due, self._is_retry = 0.0, True
        self._failures = 0
        self._best: UnavailableError | None = None

    def run(self) -> bytes:
        while (now := time.monotonic()) < self._deadline:
            if now >= self._due:
                self._on_due()
                continue
            try:
                node = self._events.get(timeout=min(self._due - now, self._deadline - now, threading.TIMEOUT_MAX))
            except queue.Empty:
                continue
            if node is None:
                self._send()
                continue
            ended = self._open.pop(node)
            try:
                with contextlib.closing(ended.attempt):
                    data = ended.attempt.result()
            except UnavailableError as error:
                self._on_failure(error)
            else:
                self._record_success(ended)
                return data
        raise self._unavailable(UnavailableError("the timeout expired before a node responded"))

    def close(self) -> None:
        self._budget.withdraw(self._grant_hedge)
        for pending in self._open.values():
            pending.attempt.close()
        self._release_slot()

    def _on_due(self) -> None:
        self._due = math.inf
        if self._is_retry:
            self._send()
        elif len(self._open) < len(self._nodes.addresses):
            self._budget.request(self._grant_hedge)

    def _grant_hedge(self) -> None:
        self._events.put(None)

    def _send(self) -> None:
        """Starts an attempt on the next node that has none."""
        self._has_slot = self._has_slot or self._limit.enter(self._reads_value, self._deadline)
        if not self._has_slot:
            raise self._unavailable(UnavailableError("the cluster is throttling this client", code=_THROTTLING))
        nodes, count = self._nodes, len(self._nodes.addresses)
        first = nodes.preferred if self._latest is None else self._latest + 1
        node = next((n % count for n in range(first, first + count) if n % count not in self._open), None)
        if node is None:
            return
        if self._latest is not None and self._latest in self._open:
            nodes.avoid(self._latest)
        self._latest, sent = node, time.monotonic()
        self._due, self._is_retry = sent + _HEDGE_DELAY, False
        timeout = self._deadline - sent
        try:
            attempt = nodes.start(
                node, self._path, self._body, self._key, timeout, lambda: self._events.put(node), self._is_watching
            )
        except UnavailableError as error:
            self._on_failure(error)
        else:
            self._open[node] = _Open(attempt, sent, nodes.served[node])

    def _record_success(self, winner: _Open) -> None:
        nodes = self._nodes
        nodes.preferred = winner.attempt.node
        # Threads may lose an update, which is harmless.
        nodes.served[winner.attempt.node] += 1
        self._limit.record_success()
        self._budget.withdraw(self._grant_hedge)
        if time.monotonic() - winner.sent < _HEDGE_DELAY:
            self._budget.refill()
        for node, other in self._open.items():
            if other.sent < winner.sent:
                nodes.record_overtaken(node, other.served)

    def _on_failure(self, error: UnavailableError) -> None:
        # A node's reason, such as a lost quorum, says more than a failed connection to another node.
        if error.code or not self._best or not self._best.code:
            self._best = error
        self._failures += 1
        self._budget.withdraw(self._grant_hedge)
        untried = len(self._nodes.addresses)
        if error.code == _THROTTLING:
            self._limit.record_throttling()
            if self._open:
                self._due, self._is_retry = time.monotonic() + _HEDGE_DELAY, False
                return
            self._release_slot()
            untried = 0
        self._due, self._is_retry = time.monotonic() + backoff(self._failures - untried, _MAX_BACKOFF), True

    def _unavailable(self, default: UnavailableError) -> UnavailableError:
        best = self._best or default
        message = f"no node could serve the request: {best.message}"
        return UnavailableError(message, code=best.code, request_id=best.request_id, cause=best.cause)

    def _release_slot(self) -> None:
        if self._has_slot:
            self._has_slot = False
            self._limit.leave()
