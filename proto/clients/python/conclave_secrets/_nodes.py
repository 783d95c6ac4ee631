"""One channel per node, and single attempts of calls on them."""

from __future__ import annotations

import os
import random
import re
import socket
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import NamedTuple, TypeVar

import grpc
from google.protobuf.message import DecodeError, Message

from . import _errors, _fork, _instance, _redact
from ._call_limit import CallLimit
from ._credentials import AccessKey
from ._errors import ConfigError, Error, UnauthenticatedError, UnavailableError
from ._hedge_budget import HedgeBudget
from ._signer import sign
from ._tls import TlsFiles

M = TypeVar("M", bound=Message)

_MAX_ENDPOINTS = 64
# How long a fork waits for calls in flight, in seconds, before it cancels them.
_FORK_TIMEOUT = 2.0
# Seconds between checks whether a node trusts the client certificate. Each costs the node a handshake.
_TRUST_CHECK_INTERVAL = 1.0
_CHANNEL_OPTIONS = {
    # Detect a hung node. A busy one acknowledges pings ahead of the requests that wait for it.
    # Depending on its version, gRPC applies one timeout or the other.
    "grpc.keepalive_time_ms": 3_000,
    "grpc.keepalive_timeout_ms": 3_000,
    "grpc.http2.ping_timeout_ms": 3_000,
    "grpc.http2.max_pings_without_data": 0,
    "grpc.initial_reconnect_backoff_ms": 100,
    "grpc.max_reconnect_backoff_ms": 1_000,
    "grpc.dns_min_time_between_resolutions_ms": 1_000,
    # Despite its name, this is the connection timeout. A handshake may wait this long on a busy node.
    "grpc.min_reconnect_backoff_ms": 10_000,
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    # A retry policy from DNS must not repeat writes.
    "grpc.service_config_disable_resolution": 1,
}
# Channels that a child process has inherited. Destroying one could block, or disturb the parent's connection.
_inherited: list[grpc.Channel] = []
# One channel per process ID that never connects. gRPC shuts down in the background when its last channel closes, and
# a fork during that shutdown can crash the parent or deadlock the child.
_unused_channels: dict[int, grpc.Channel] = {}


class CancelledError(UnavailableError):
    """This process closed the call's channel. The node is not at fault."""


class Stream(NamedTuple):
    """The serialized messages of a streaming call. `cancel` may be called from any thread."""

    node: int
    messages: Generator[bytes, None, None]
    cancel: Callable[[], object]


class Attempt(NamedTuple):
    """A unary call in flight. `close` cancels it if necessary, and must be called."""

    node: int
    # Waits for the serialized response.
    result: Callable[[], bytes]
    close: Callable[[], object]


def decode(kind: type[M], data: bytes) -> M:
    try:
        return kind.FromString(data)
    except DecodeError:
        raise Error(f"the response is not a valid {kind.__name__}", outcome_unknown=True) from None


class Nodes(_fork.Participant):
    """Sends each call to the preferred node. When that node fails, the next one becomes preferred."""

    def __init__(self, endpoints: Sequence[str], tls: TlsFiles, region: str | None) -> None:
        if not 1 <= len(endpoints) <= _MAX_ENDPOINTS:
            raise ConfigError(f"a client needs 1 to {_MAX_ENDPOINTS} endpoints, but {len(endpoints)} were given")
        for endpoint in endpoints:
            match = re.fullmatch(r"(?:[\w.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5})", endpoint, re.ASCII)
            if not match or not 0 < int(match[1]) < 1 << 16:
                raise ConfigError(f"the endpoint {_redact.setting(endpoint)!r} is not host:port")
        if region is not None and not re.fullmatch(r"[a-z0-9-]{1,64}", region):
            raise ConfigError(f"{_redact.setting(region)!r} is not a valid region")
        self.addresses = tuple(endpoints)
        self._tls = tls
        self._metadata = {"conclave-region": region} if region else {}
        self._is_closed = False
        self._reset()
        _fork.register(self)

    def _reset(self) -> None:
        self._user_agent = _instance.new_user_agent()
        self.preferred = random.randrange(len(self.addresses))
        self.hedge_budget, self.call_limit = HedgeBudget(), CallLimit()
        # The number of calls that have succeeded on each node.
        self.served = [0] * len(self.addresses)
        # For each watch stream, a function that ends it, and its node.
        self.watches: dict[Callable[[], object], int] = {}
        self._changed = threading.Condition()
        self._channels: dict[int, tuple[grpc.ChannelCredentials, grpc.Channel]] = {}
        # Includes replaced channels, which close when their last call ends.
        self._open: weakref.WeakSet[grpc.Channel] = weakref.WeakSet()
        self._next_trust_check: dict[str, float] = {}
        self._in_flight = 0
        self._forks = 0

    def unary(self, path: str, body: bytes, key: AccessKey | None, timeout: float) -> bytes:
        with self._channel() as (position, channel):
            method: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(path)
            try:
                return method(body, timeout=timeout, metadata=self._call_metadata(position, path, body, key))
            except (grpc.RpcError, ValueError) as status:
                error = self._failure(position, channel, status)
        raise error

    def start(
        self,
        node: int,
        path: str,
        body: bytes,
        key: AccessKey | None,
        timeout: float,
        on_done: Callable[[], None],
        is_watching: bool,
    ) -> Attempt:
        """Starts a unary call. Calls `on_done` from any thread when its result is ready."""
        with ExitStack() as stack:
            _, channel = stack.enter_context(self._channel(node))
            method: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(path)
            try:
                metadata = self._call_metadata(node, path, body, key, is_watching)
                call = method.future(body, timeout=timeout, metadata=metadata)
            except (grpc.RpcError, ValueError) as status:
                raise self._failure(node, channel, status) from None
            stack.callback(call.cancel)
            call.add_done_callback(lambda _: on_done())

            def result() -> bytes:
                try:
                    return call.result()
                except grpc.RpcError as status:
                    error = self._failure(node, channel, status)
                raise error

            return Attempt(node, result, stack.pop_all().close)

    def stream(self, path: str, body: bytes, key: AccessKey | None) -> Stream:
        with self._channel() as (position, channel):
            method: grpc.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(path)
            try:
                call = method(body, metadata=self._call_metadata(position, path, body, key))
            except (grpc.RpcError, ValueError) as status:
                raise self._failure(position, channel, status) from None

        # The generator holds the channel, which would otherwise close as soon as renewed files replace it.
        def messages(channel: grpc.Channel) -> Generator[bytes, None, None]:
            try:
                yield from call
            except grpc.RpcError as status:
                raise self._failure(position, channel, status) from None
            finally:
                call.cancel()

        return Stream(position, messages(channel), call.cancel)

    def avoid(self, position: int) -> None:
        """Prefers the node after `position`, unless another call has already moved on."""
        with self._changed:
            if self.preferred == position:
                self.preferred = (position + 1) % len(self.addresses)

    def record_overtaken(self, position: int, served: int) -> None:
        """Records that another node has answered a call that was first sent to the node at `position`.

        That node had then served `served` calls. Unless it has served others since, its watches follow.
        """
        if self.served[position] == served:
            for end, node in self.watches.copy().items():
                if node == position:
                    end()

    def close(self) -> None:
        with self._changed:
            self._is_closed = True
            self._close_channels()

    def before_fork(self) -> None:
        """Closes all channels. gRPC cannot prepare for a fork while a thread is waiting for a response."""
        with self._changed:
            self._forks += 1
            self._changed.wait_for(lambda: not self._in_flight, _FORK_TIMEOUT)
            self._close_channels()

    def after_fork_in_parent(self) -> None:
        with self._changed:
            self._forks = max(0, self._forks - 1)
            self._changed.notify_all()

    def after_fork_in_child(self) -> None:
        _inherited.extend(self._open)
        self._reset()

    def after_gevent_patch(self) -> None:
        # gRPC polls each existing channel on a native thread.
        with self._changed:
            self._channels.clear()
        # Waiting for a native lock would block all greenlets.
        self.hedge_budget, self.call_limit = HedgeBudget(), CallLimit()

    @contextmanager
    def _channel(self, node: int | None = None) -> Iterator[tuple[int, grpc.Channel]]:
        """Yields the position of `node`, or of the preferred one, and a channel that uses the current TLS files."""
        _fork.restart_if_forked()
        with self._changed:
            self._changed.wait_for(lambda: not self._forks)
            if self._is_closed:
                raise _errors.closed()
            position = self.preferred if node is None else node
            credentials = self._tls.credentials()
            if position not in self._channels or self._channels[position][0] is not credentials:
                address = self.addresses[position]
                options = [
                    *_CHANNEL_OPTIONS.items(),
                    ("grpc.default_authority", address),
                    ("grpc.primary_user_agent", self._user_agent),
                ]
                self._channels[position] = credentials, grpc.secure_channel(f"dns:///{address}", credentials, options)
                if os.getpid() not in _unused_channels:
                    _unused_channels[os.getpid()] = grpc.secure_channel(f"dns:///{address}", credentials)
                    _fork.install_hooks()
            channel = self._channels[position][1]
            self._open.add(channel)
            self._in_flight += 1
        try:
            yield position, channel
        finally:
            with self._changed:
                self._in_flight -= 1
                self._changed.notify_all()

    def _close_channels(self) -> None:
        channels = list(self._open)
        self._open.clear()
        self._channels.clear()
        for channel in channels:
            channel.close()

    def _call_metadata(
        self, position: int, path: str, body: bytes, key: AccessKey | None, is_watching: bool = False
    ) -> tuple[tuple[str, str], ...]:
        metadata = {**self._metadata, **_instance.WATCHING} if is_watching else self._metadata
        if key:
            metadata = sign(key, self.addresses[position], path, metadata, body)
        return tuple(metadata.items())

    def _failure(self, position: int, channel: grpc.Channel, status: grpc.RpcError | ValueError) -> Error:
        address = self.addresses[position]
        # gRPC raises ValueError for a call on a closed channel.
        if isinstance(status, ValueError) or channel not in self._open:
            return CancelledError(f"{address}: the client was closed, or the process forked", outcome_unknown=True)
        error = _errors.from_status(status, address)
        if isinstance(error, UnavailableError) and status.code() != grpc.StatusCode.CANCELLED:
            self.avoid(position)
        # A node that rejects a certificate only closes the connection. That is a loss of access, not an outage.
        is_disconnected = error.code is None and status.code() == grpc.StatusCode.UNAVAILABLE
        if is_disconnected and (message := self._tls.expiry_message()) and _is_listening(address):
            return UnauthenticatedError(message, code="UnrecognizedClientException", outcome_unknown=True)
        if is_disconnected and self._is_untrusted(address):
            message = f"{address} does not trust the client certificate, for example because its CA was removed"
            return UnauthenticatedError(message, code="UnrecognizedClientException", outcome_unknown=True)
        return error

    def _is_untrusted(self, address: str) -> bool:
        """Each node has its own list of CAs, so a rejection counts only if no other node accepts the certificate."""
        if time.monotonic() < self._next_trust_check.get(address, 0):
            return False
        self._next_trust_check[address] = time.monotonic() + _TRUST_CHECK_INTERVAL
        if self._tls.is_trusted_by(address) is not False:
            return False
        if any(self._tls.is_trusted_by(other) for other in self.addresses if other != address):
            return False
        # Every later failure must report the rejection too.
        self._next_trust_check[address] = 0
        return True


def _is_listening(address: str) -> bool:
    host, _, port = address.rpartition(":")
    try:
        with socket.create_connection((host.strip("[]"), int(port)), timeout=1):
            return True
    except OSError:
        return False
