"""Finds the password that a target accepts while a rotation has changed it, but has not moved AWSCURRENT yet."""

from __future__ import annotations

import time
from collections.abc import Callable

from ._secret import Secret

# Seconds between reads while a rotation is changing the target, and how long a caller waits for that change.
POLL_INTERVAL = 0.2
_POLL_TIMEOUT = 5.0


def is_changing(secret: object) -> bool:
    """Returns whether the target may have either password."""
    return isinstance(secret, Secret) and secret.rotation_step == "setSecret"


def is_changed(secret: Secret) -> bool:
    """Returns whether the target has the pending password."""
    return secret.rotation_step in ("testSecret", "finishSecret")


def cross(
    read_current: Callable[[float], Secret], read_pending: Callable[[], Secret | None], min_interval: float
) -> Secret:
    """Returns the version that the target accepts. `read_current` takes the minimum time since the last read."""
    deadline = time.monotonic() + _POLL_TIMEOUT
    current = read_current(min_interval)
    while True:
        if is_changing(current) and time.monotonic() < deadline:
            current = read_current(POLL_INTERVAL)
            continue
        if not is_changed(current):
            return current
        if pending := read_pending():
            return pending
        # The rotation has finished or was rolled back since the last read, or AWSPENDING is denied.
        earlier = current
        current = read_current(POLL_INTERVAL)
        is_denied = is_changed(current) and current.version_id == earlier.version_id
        if is_denied or time.monotonic() >= deadline:
            return current
