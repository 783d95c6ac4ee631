"""Reads secrets from a Conclave cluster over gRPC, and keeps cached values current.

    client = Client.from_env()
    token = client.get("prod/api").string
    db = client.cached("prod/db", on_change=reconnect)
    password = db.current().json()["password"]

`messages` holds the request and response types for `Client.secrets`. Warnings go to the logger `conclave_secrets`.
"""

from ._cached import Cached
from ._client import Client
from ._credentials import AccessKey, Certificate, WebIdentity
from ._errors import (
    AccessDeniedError,
    ConfigError,
    Error,
    NotFoundError,
    StaleError,
    UnauthenticatedError,
    UnavailableError,
)
from ._generated import secrets_pb2 as messages
from ._generated.secrets_stub import SecretsStub
from ._secret import Secret

__all__ = [
    "AccessDeniedError",
    "AccessKey",
    "Cached",
    "Certificate",
    "Client",
    "ConfigError",
    "Error",
    "NotFoundError",
    "Secret",
    "SecretsStub",
    "StaleError",
    "UnauthenticatedError",
    "UnavailableError",
    "WebIdentity",
    "messages",
]
