"""The calls behind the generated stub."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Generator

from google.protobuf.message import Message

from ._cluster import Cluster
from ._failover import DEFAULT_TIMEOUT
from ._nodes import M, decode


class Stub:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def _unary(self, path: str, request: Message, response: type[M], timeout: float | None) -> M:
        deadline = time.monotonic() + (DEFAULT_TIMEOUT if timeout is None else timeout)
        with self._cluster.key_for_call(deadline) as key:
            body = request.SerializeToString()
            return decode(response, self._cluster.nodes.unary(path, body, key, deadline - time.monotonic()))

    def _stream(self, path: str, request: Message, response: type[M]) -> Generator[M, None, None]:
        with self._cluster.key_for_call(time.monotonic() + DEFAULT_TIMEOUT) as key:
            stream = self._cluster.nodes.stream(path, request.SerializeToString(), key)
            with contextlib.closing(stream.messages):
                for message in stream.messages:
                    yield decode(response, message)
