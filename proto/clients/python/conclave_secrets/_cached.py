"""The handle to a cached value."""

from . import _errors, _fork, _rotation_gap
from ._cache import Cache
from ._entry import Entry
from ._secret import Secret

# Seconds between the reads that `refresh` sends.
_MIN_REFRESH_INTERVAL = 1.0


class Cached:
    """The current version of a secret, kept up to date until the client is closed. Created by `Client.cached`."""

    def __init__(self, cache: Cache, entry: Entry, max_stale: float) -> None:
        self._cache = cache
        self._entry = entry
        self._max_stale = max_stale

    def current(self) -> Secret:
        """Returns the cached value. It never blocks, so asyncio programs can call it.

        Raises the cluster's error while access is refused, and `StaleError` after an outage of `max_stale` seconds.
        """
        _fork.restart_if_forked()
        if self._cache.is_closed:
            raise _errors.closed()
        return self._entry.current(self._max_stale)

    def accepted(self) -> list[Secret]:
        """Returns the versions that a verifier should accept: the current one and, until retired, the previous one.

        A pending version that `refresh` has just returned comes last. Call `refresh` before rejecting a token.

        The first call blocks while it reads `AWSPREVIOUS`, and later calls use the cache. A version that the caller may
        not read is left out. Raises the same errors as `current`.
        """
        self.current()
        return self._entry.accepted(self._max_stale)

    def refresh(self) -> Secret:
        """Reads the value now, for example after a database has rejected the password.

        Concurrent callers share one read, and at most one is sent per second. If it fails because of an outage,
        `current` still returns the last value.

        While a rotation is changing the password in the database, this polls for up to five seconds. Once it has
        changed, this returns the pending version, although `current` does so only when the rotation finishes.
        """
        _fork.restart_if_forked()
        return _rotation_gap.cross(self._read, self._entry.read_pending, _MIN_REFRESH_INTERVAL)

    def _read(self, min_interval: float) -> Secret:
        self._entry.read(min_interval)
        return self.current()

    def __repr__(self) -> str:
        return f"Cached({self._entry.secret_id!r})"
