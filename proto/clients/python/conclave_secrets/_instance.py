"""A client's identity as a consumer of secrets, which it states in its user agent."""

import os
import re
import socket

# gRPC fixes the user agent for each channel, so the node appends the words in this metadata to it.
WATCHING = {"x-user-agent": "watching"}

_MAX_HOST_CHARS = 253


def new_user_agent() -> str:
    """Returns the product and `instance/HOST:PID:RANDOM`."""
    host = re.sub(r"[^A-Za-z0-9._-]", "_", socket.gethostname())[:_MAX_HOST_CHARS] or "unknown"
    return f"conclave-python instance/{host}:{os.getpid()}:{os.urandom(8).hex()}"
