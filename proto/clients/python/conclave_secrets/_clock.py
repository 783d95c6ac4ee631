"""The clock that measures the age of cached values."""

import sys
import time


def now() -> float:
    """Returns seconds on a clock that cannot be set. On Linux, it keeps running while the machine is suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()
