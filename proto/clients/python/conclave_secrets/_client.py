"""The client."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from . import _credentials, _fork
from ._cache import Cache
from ._cached import Cached
from ._cluster import Cluster
from ._credentials import Credentials, FilePath
from ._errors import ConfigError, Error
from ._failover import DEFAULT_TIMEOUT
from ._generated.secrets_pb2 import GetSecretValueRequest
from ._generated.secrets_stub import SecretsStub
from ._secret import Secret

if TYPE_CHECKING:
    from typing_extensions import Self


class Client:
    """A client for one cluster and region. It is thread-safe, survives `fork`, and connects on first use.

    Args:
        endpoints: The `host:port` addresses of the nodes' client ports.
        ca_file: The path of the PEM certificates that verify the nodes.
        credentials: A `Certificate`, `AccessKey` or `WebIdentity`.
        region: Defaults to the cluster's first region.

    Attributes:
        secrets: The authenticated stub for all other operations. Its responses print the values that they contain.
    """

    def __init__(
        self, endpoints: Sequence[str], *, ca_file: FilePath, credentials: Credentials, region: str | None = None
    ) -> None:
        if isinstance(endpoints, str):
            raise ConfigError("endpoints must be a list of host:port addresses, not a string")
        self._cluster = Cluster(endpoints, ca_file, credentials, region)
        self._cache = Cache(self._cluster)
        self.secrets = SecretsStub(self._cluster)

    @classmethod
    def from_env(cls) -> Self:
        """Creates a client from `CONCLAVE_ENDPOINTS`, `CONCLAVE_CA`, `AWS_REGION` and the first of these credentials:

        1. `CONCLAVE_CERT` and `CONCLAVE_KEY`
        2. `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, optionally with `AWS_SESSION_TOKEN`
        3. `AWS_ROLE_ARN` and `AWS_WEB_IDENTITY_TOKEN_FILE`, optionally with `AWS_ROLE_SESSION_NAME`
        """
        endpoints = [endpoint.strip() for endpoint in _required("CONCLAVE_ENDPOINTS").split(",") if endpoint.strip()]
        ca_file = _required("CONCLAVE_CA")
        region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or None
        return cls(endpoints, ca_file=ca_file, credentials=_credentials.from_env(), region=region)

    def get(
        self,
        secret_id: str,
        *,
        version_id: str | None = None,
        version_stage: str | None = None,
        timeout: float = DEFAULT_TIMEOUT,
    ) -> Secret:
        """Reads a secret by name or ARN, trying the nodes for up to `timeout` seconds."""
        request = GetSecretValueRequest(secret_id=secret_id, version_id=version_id, version_stage=version_stage)
        return self._cluster.get(request, timeout)

    def cached(
        self, secret_id: str, *, on_change: Callable[[Secret], object] | None = None, max_stale: float = 24 * 60 * 60
    ) -> Cached:
        """Reads a secret and keeps it current. Calls for the same secret share one value.

        Args:
            secret_id: A name or ARN.
            on_change: Called on a background thread with each later version, and when lost access returns. Versions
                that are replaced in the meantime are skipped. If it raises an exception, it is called again. The
                cluster lists this client as a consumer of the old version until it returns normally.
            max_stale: How many seconds the last value is served while no node can confirm it.
        """
        if inspect.iscoroutinefunction(on_change):
            raise TypeError("on_change runs on a thread and cannot be async: use asyncio.run_coroutine_threadsafe")
        entry = self._cache.entry(secret_id)
        cached = Cached(self._cache, entry, max_stale)
        try:
            secret = cached.current()
        except Error:
            cached.refresh()
            secret = cached.current()
        if on_change:
            self._cache.subscribe(entry, on_change, secret.version_id)
        return cached

    def close(self) -> None:
        """Stops following secrets and closes all connections. Later calls fail, including `Cached.current`."""
        _fork.restart_if_forked()
        self._cache.close()
        self._cluster.nodes.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _required(name: str) -> str:
    if value := os.environ.get(name):
        return value
    raise ConfigError(f"the environment variable {name} is not set")
