"""Role sessions for a web identity, which are renewed before half their lifetime has passed."""

from __future__ import annotations

import logging
import random
import threading
import time

from . import _failover, _fork, _pem
from ._credentials import AccessKey, WebIdentity, read_file
from ._errors import Error, UnavailableError
from ._generated.sessions_pb2 import AssumeRoleWithWebIdentityRequest, AssumeRoleWithWebIdentityResponse
from ._nodes import Nodes

_PATH = "/conclave.identity.v1.Sessions/AssumeRoleWithWebIdentity"
# Seconds between attempts to renew a session that has not been rejected.
_RETRY_INTERVAL = 5.0

_log = logging.getLogger(__package__)


class Session(_fork.Participant):
    def __init__(self, nodes: Nodes, identity: WebIdentity) -> None:
        self._nodes = nodes
        self._identity = identity
        self._key: AccessKey | None = None
        self._renew_at = 0.0
        self._lock = threading.Lock()
        self._read_token()
        _fork.register(self)

    def key(self, deadline: float) -> AccessKey:
        """Returns the session's key. If a renewal fails, the old key is used until the cluster rejects it."""
        key = self._key
        if key is None:
            return self.replace(None, deadline)
        now = time.monotonic()
        lock = self._lock
        if now < self._renew_at or not lock.acquire(blocking=False):
            return key
        try:
            # Leave most of the time to the call that needs the key.
            return self._start(now + (deadline - now) / 3)
        except Error as error:
            self._renew_at = time.monotonic() + _RETRY_INTERVAL * random.uniform(0.8, 1.2)
            _log.warning("cannot renew the session of %s: %s", self._identity.role_arn, error)
            return key
        finally:
            lock.release()

    def latest_key(self) -> AccessKey | None:
        """Returns the key without waiting. A renewal that is due runs in the background."""
        key, now = self._key, time.monotonic()
        if key and now >= self._renew_at:
            deadline = now + _failover.DEFAULT_TIMEOUT
            threading.Thread(target=self.key, args=(deadline,), name="conclave-session", daemon=True).start()
        return key

    def replace(self, rejected: AccessKey | None, deadline: float) -> AccessKey:
        """Returns a key other than `rejected`. Concurrent callers share one new session."""
        lock = self._lock
        if not lock.acquire(timeout=max(0, deadline - time.monotonic())):
            raise UnavailableError("the timeout expired while another call was starting a session")
        try:
            return self._key if self._key and self._key is not rejected else self._start(deadline)
        finally:
            lock.release()

    def after_fork_in_child(self) -> None:
        self._lock = threading.Lock()

    def after_gevent_patch(self) -> None:
        self.after_fork_in_child()

    def _start(self, deadline: float) -> AccessKey:
        request = AssumeRoleWithWebIdentityRequest(
            role_arn=self._identity.role_arn,
            role_session_name=self._identity.session_name,
            web_identity_token=self._read_token(),
        )
        response = _failover.read(self._nodes, _PATH, request, AssumeRoleWithWebIdentityResponse, None, deadline)
        issued = response.credentials
        key = AccessKey(issued.access_key_id, issued.secret_access_key, issued.session_token)
        lifetime = issued.expiration.seconds - time.time()
        # Clients that started together must not renew together.
        delay = lifetime * random.uniform(3 / 8, 1 / 2)
        self._key, self._renew_at = key, time.monotonic() + max(delay, _RETRY_INTERVAL)
        return key

    def _read_token(self) -> str:
        return _pem.to_ascii(read_file(self._identity.token_file, "web identity token")).decode().strip()
