"""Authenticated calls to the cluster."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence

from . import _failover, _fork
from ._credentials import AccessKey, Certificate, Credentials, FilePath, WebIdentity
from ._errors import Error, UnauthenticatedError, is_refusal
from ._generated.secrets_pb2 import GetSecretValueRequest, GetSecretValueResponse
from ._nodes import Nodes
from ._secret import Secret
from ._session import Session
from ._tls import TlsFiles

_GET_SECRET_VALUE = "/conclave.secrets.v1.Secrets/GetSecretValue"


class Cluster:
    def __init__(self, endpoints: Sequence[str], ca: FilePath, credentials: Credentials, region: str | None) -> None:
        tls = TlsFiles(ca, credentials if isinstance(credentials, Certificate) else None)
        self.nodes = Nodes(endpoints, tls, region)
        self._access_key = credentials if isinstance(credentials, AccessKey) else None
        self._session = Session(self.nodes, credentials) if isinstance(credentials, WebIdentity) else None

    def get(
        self, request: GetSecretValueRequest, timeout: float = _failover.DEFAULT_TIMEOUT, *, is_watching: bool = False
    ) -> Secret:
        """Reads a value, with failover. A rejected session is replaced once.

        `is_watching` tells the cluster that a watch, and not this read, shows which version the client holds.
        """
        deadline = time.monotonic() + timeout

        def read(key: AccessKey | None) -> Secret:
            response = _failover.read(
                self.nodes, _GET_SECRET_VALUE, request, GetSecretValueResponse, key, deadline, is_watching
            )
            return Secret(response)

        key = self._key(deadline)
        try:
            return read(key)
        except UnauthenticatedError as rejection:
            return read(self._replace_key(key, rejection, deadline))

    @contextlib.contextmanager
    def key_for_call(self, deadline: float) -> Iterator[AccessKey | None]:
        """Yields the key for a call that is not retried. If its session is rejected, starts one for the next call."""
        key = self._key(deadline)
        try:
            yield key
        except UnauthenticatedError as rejection:
            with contextlib.suppress(Error):
                self._replace_key(key, rejection, time.monotonic() + _failover.DEFAULT_TIMEOUT)
            raise

    def latest_key(self) -> AccessKey | None:
        """Returns the newest key without waiting. Calling this regularly keeps a session renewed."""
        return self._session.latest_key() if self._session else self._access_key

    def _key(self, deadline: float) -> AccessKey | None:
        """Returns the key that signs the next call, or None if the client has a certificate."""
        _fork.restart_if_forked()
        return self._session.key(deadline) if self._session else self._access_key

    def _replace_key(self, key: AccessKey | None, rejection: UnauthenticatedError, deadline: float) -> AccessKey:
        """Returns the key of a new session, or raises the reason why the caller has no access."""
        if not self._session or not is_refusal(rejection):
            raise rejection
        try:
            return self._session.replace(key, deadline)
        except Error as error:
            if is_refusal(error):
                raise
            # Reporting only the failed renewal would make a revocation look like an outage.
            rejection.message += f" (cannot start a new session: {error})"
            raise rejection from None
