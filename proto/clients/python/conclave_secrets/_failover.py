"""Retries a call that is safe to repeat on one node after another."""

from __future__ import annotations

import random
import time

from google.protobuf.message import Message

from ._credentials import AccessKey
from ._errors import UnavailableError
from ._nodes import M, Nodes, decode

# All durations are in seconds.
DEFAULT_TIMEOUT = 15.0
_ATTEMPT_TIMEOUT = 2.0
_INITIAL_BACKOFF = 0.05
_MAX_BACKOFF = 1.0


def read(nodes: Nodes, path: str, request: Message, response: type[M], key: AccessKey | None, deadline: float) -> M:
    """Returns the first response. At `deadline`, on the monotonic clock, raises the most informative failure."""
    best = UnavailableError("the timeout expired before a node responded")
    body, attempt = request.SerializeToString(), 0
    while (remaining := deadline - time.monotonic()) > 0:
        # Each round waits longer, so that a slow cluster can still respond.
        rounds = attempt // len(nodes.addresses)
        try:
            return decode(response, nodes.unary(path, body, key, min(remaining, _ATTEMPT_TIMEOUT * (1 + rounds))))
        except UnavailableError as error:
            # A node's reason, such as a lost quorum, says more than a failed connection to another node.
            if error.code or not best.code:
                best = error
            attempt += 1
            untried = 0 if error.code == "ThrottlingException" else len(nodes.addresses)
        time.sleep(max(0, min(backoff(attempt - untried, _MAX_BACKOFF), deadline - time.monotonic())))
    message = f"no node could serve the request: {best.message}"
    raise UnavailableError(message, code=best.code, request_id=best.request_id, cause=best.cause)


def backoff(retries: int, longest: float) -> float:
    """Returns an exponential delay with jitter, or zero if `retries` is negative."""
    return 0 if retries < 0 else random.uniform(0.5, 1) * min(longest, _INITIAL_BACKOFF * 2.0 ** min(retries, 16))
