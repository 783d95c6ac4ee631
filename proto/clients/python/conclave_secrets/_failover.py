"""Retries a call that is safe to repeat on one node after another."""

from __future__ import annotations

import random
import time

from google.protobuf.message import Message

from ._credentials import AccessKey
from ._errors import UnavailableError
from ._generated.secrets_pb2 import GetSecretValueRequest
from ._nodes import M, Nodes, decode

# All durations are in seconds.
DEFAULT_TIMEOUT = 15.0
_ATTEMPT_TIMEOUT = 2.0
# gRPC rounds its deadlines.
_TIMER_TOLERANCE = 0.01
_INITIAL_BACKOFF = 0.05
_MAX_BACKOFF = 1.0


def read(nodes: Nodes, path: str, request: Message, response: type[M], key: AccessKey | None, deadline: float) -> M:
    """Returns the first response. At `deadline`, on the monotonic clock, raises the most informative failure."""
    best = UnavailableError("the timeout expired before a node responded")
    body = request.SerializeToString()
    budget, has_turn = nodes.budget, False
    attempt = timeouts = 0
    try:
        while (began := time.monotonic()) < deadline:
            # Each round waits longer, so that a slow cluster can still respond.
            rounds = attempt // len(nodes.addresses)
            timeout = min(deadline - began, _ATTEMPT_TIMEOUT * (1 + rounds))
            try:
                data = nodes.unary(path, body, key, timeout)
            except UnavailableError as error:
                # A node's reason, such as a lost quorum, says more than a failed connection to another node.
                if error.code or not best.code:
                    best = error
                is_throttled = error.code == "ThrottlingException"
                timed_out = not error.code and time.monotonic() - began >= timeout - _TIMER_TOLERANCE
            else:
                budget.record_success()
                return decode(response, data)

            attempt += 1
            timeouts += timed_out
            is_exhausted = (is_throttled or timed_out) and budget.record_overload()
            # A hung node also times out, so a call may always leave as many nodes as the cluster can lose.
            is_failover = timed_out and timeouts <= max(1, len(nodes.addresses) // 2)
            if is_exhausted and not is_failover and not has_turn:
                has_turn = budget.take_turn(isinstance(request, GetSecretValueRequest), deadline)
                if not has_turn:
                    break
            untried = 0 if is_throttled else len(nodes.addresses)
            time.sleep(max(0, min(backoff(attempt - untried, _MAX_BACKOFF), deadline - time.monotonic())))
    finally:
        if has_turn:
            budget.release_turn()
    message = f"no node could serve the request: {best.message}"
    raise UnavailableError(message, code=best.code, request_id=best.request_id, cause=best.cause)


def backoff(retries: int, longest: float) -> float:
    """Returns an exponential delay with jitter, or zero if `retries` is negative."""
    return 0 if retries < 0 else random.uniform(0.5, 1) * min(longest, _INITIAL_BACKOFF * 2.0 ** min(retries, 16))
