"""The three ways to authenticate."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from typing import Union

from . import _redact
from ._errors import ConfigError

FilePath = Union[str, os.PathLike[str]]

_MAX_FILE_BYTES = 1 << 20


@dataclass(frozen=True)
class Certificate:
    """The paths of a client certificate and its private key, in PEM format. Renewed files take effect by themselves."""

    certificate_file: FilePath
    key_file: FilePath

    def __repr__(self) -> str:
        certificate_file = _redact.setting(self.certificate_file)
        key_file = _redact.setting(self.key_file)
        return f"Certificate({certificate_file=}, {key_file=})"


@dataclass(frozen=True)
class AccessKey:
    """An access key, which signs each call. Temporary credentials also have a session token."""

    access_key_id: str
    secret_access_key: str = field(repr=False)
    session_token: str | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        # gRPC would reject invalid metadata with a message that contains it.
        is_token_valid = re.fullmatch(r"[!-~]*", self.session_token or "")
        if not (re.fullmatch(r"[A-Za-z0-9]+", self.access_key_id) and self.secret_access_key and is_token_valid):
            raise ConfigError("invalid access key: the ID, secret or session token is empty or has invalid characters")


@dataclass(frozen=True)
class WebIdentity:
    """A role, and the path of an OIDC token that may assume it. The file is read again for each session."""

    role_arn: str
    token_file: FilePath
    session_name: str = "conclave-python"

    def __repr__(self) -> str:
        role_arn = _redact.message(self.role_arn)
        token_file = _redact.setting(self.token_file)
        session_name = _redact.message(self.session_name)
        return f"WebIdentity({role_arn=}, {token_file=}, {session_name=})"


Credentials = Union[Certificate, AccessKey, WebIdentity]


def from_env() -> Credentials:
    """Returns the first kind of credentials that has a variable set. An incomplete pair is an error."""
    if pair := _pair("CONCLAVE_CERT", "CONCLAVE_KEY"):
        return Certificate(*pair)
    if pair := _pair("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        return AccessKey(*pair, os.environ.get("AWS_SESSION_TOKEN") or None)
    if pair := _pair("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"):
        return WebIdentity(*pair, os.environ.get("AWS_ROLE_SESSION_NAME") or WebIdentity.session_name)
    raise ConfigError(
        "no credentials: set CONCLAVE_CERT and CONCLAVE_KEY, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
        "or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE"
    )


def read_file(path: FilePath, what: str) -> bytes:
    try:
        with open(path, "rb") as file:
            size = os.fstat(file.fileno()).st_size
            if not 0 < size <= _MAX_FILE_BYTES:
                raise ConfigError(f"the {what} in {path} is {'larger than 1 MiB' if size else 'empty'}")
            return file.read(size)
    except OSError as error:
        reason = error.strerror
    # Raised outside the handler, so that it keeps no reference to the original error, which quotes the path.
    raise ConfigError(f"cannot read the {what} in {_redact.setting(path)}: {reason}")


def _pair(first: str, second: str) -> tuple[str, str] | None:
    for present, missing in (first, second), (second, first):
        if os.environ.get(present) and not os.environ.get(missing):
            raise ConfigError(f"the environment variable {missing} is not set, but {present} requires it")
    return (os.environ[first], os.environ[second]) if os.environ.get(first) else None
