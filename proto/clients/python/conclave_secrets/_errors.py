"""The library's exceptions, and their conversion from gRPC statuses."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

import grpc
from google.protobuf.message import DecodeError

from . import _redact
from ._generated.status_pb2 import ErrorInfo, Status


class Error(Exception):
    """The base class of the library's errors.

    Attributes:
        code: The AWS error code, such as `ResourceNotFoundException`. None if the error did not come from a node.
        request_id: The ID under which the node recorded the request.
        cause: A more specific reason than the code, such as `Sealed` or `KeyDisabled`.
        outcome_unknown: True if the request, if it was a write, may have been applied despite the error.
    """

    def __init__(
        self,
        message: str,
        *,
        code: str | None = None,
        request_id: str | None = None,
        cause: str | None = None,
        outcome_unknown: bool = False,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.request_id = request_id
        self.cause = cause
        self.outcome_unknown = outcome_unknown

    def __str__(self) -> str:
        text = f"{self.code}: {self.message}" if self.code else self.message
        return f"{text} (request {self.request_id})" if self.request_id else text


class ConfigError(Error):
    """A setting is missing or invalid, or a file cannot be used."""


class NotFoundError(Error):
    """The secret or version does not exist."""


class AccessDeniedError(Error):
    """The caller's policies do not allow the request."""


class UnauthenticatedError(Error):
    """The cluster rejected the certificate, access key, session or web identity token."""


class UnavailableError(Error):
    """The cluster could not serve the request. A later attempt may succeed."""


class StaleError(UnavailableError):
    """No node has confirmed a cached value for too long."""


_CLASSES: dict[grpc.StatusCode, type[Error]] = {
    grpc.StatusCode.NOT_FOUND: NotFoundError,
    grpc.StatusCode.PERMISSION_DENIED: AccessDeniedError,
    grpc.StatusCode.UNAUTHENTICATED: UnauthenticatedError,
    grpc.StatusCode.UNAVAILABLE: UnavailableError,
    grpc.StatusCode.UNKNOWN: UnavailableError,
}
# Errors that say nothing about the caller's access. An invalid signature can result from a wrong clock.
_INCONCLUSIVE = {"InternalServiceError", "InvalidSignatureException", "RequestEntityTooLargeException"}


def from_status(status: grpc.RpcError, address: str) -> Error:
    """Converts the failure of a call to the node at `address`."""
    message = _redact.message(status.details() or status.code().name)
    info = _error_info(status)
    if info is None:
        # The status comes from the connection or a proxy, so it is no verdict on the request.
        return UnavailableError(f"{address}: {message}", outcome_unknown=True)
    kind = UnavailableError if info.reason == "ThrottlingException" else _CLASSES.get(status.code(), Error)
    return kind(
        message,
        code=info.reason,
        request_id=info.metadata.get("request_id") or None,
        cause=info.metadata.get("cause"),
        outcome_unknown=info.metadata.get("outcome") == "unknown",
    )


def is_refusal(error: Error) -> bool:
    """Returns whether the cluster decided against the request, as opposed to being unable to decide."""
    return error.code is not None and error.code not in _INCONCLUSIVE and not isinstance(error, UnavailableError)


def closed() -> Error:
    return Error("the client is closed")


def _error_info(status: grpc.RpcError) -> ErrorInfo | None:
    for key, value in cast("Iterable[tuple[str, bytes]]", status.trailing_metadata() or ()):
        if key != "grpc-status-details-bin":
            continue
        try:
            details = Status.FromString(value).details
            infos = [ErrorInfo.FromString(d.value) for d in details if d.type_url.endswith("/google.rpc.ErrorInfo")]
        except DecodeError:
            return None
        return next((info for info in infos if info.domain == "conclave"), None)
    return None
