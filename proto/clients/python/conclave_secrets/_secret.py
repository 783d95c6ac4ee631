"""A secret value that does not leak through printing, logging or serialization."""

from __future__ import annotations

import builtins
import contextlib
import json
from collections.abc import Callable
from typing import Any, NoReturn

from ._errors import Error
from ._generated.secrets_pb2 import GetSecretValueResponse


class Secret:
    """One version of a secret. Only `string`, `bytes` and `json()` reveal the value."""

    __slots__ = ("_reveal", "arn", "name", "rotation_step", "version_id", "version_stages")

    def __init__(self, response: GetSecretValueResponse) -> None:
        self.name: str = response.name
        self.arn: str = response.arn
        self.version_id: str = response.version_id
        self.version_stages: tuple[str, ...] = tuple(response.version_stages)
        # The step that an unfinished rotation had reached at the time of the read, such as `setSecret`.
        self.rotation_step: str | None = response.rotation_step or None
        value = response.secret_binary if response.HasField("secret_binary") else response.secret_string
        # A closure hides the value from debuggers and error reporters, which print an object's attributes.
        self._reveal: Callable[[], str | builtins.bytes] = lambda: value

    @property
    def string(self) -> str:
        """The value of a text secret. Raises `Error` if the secret is binary."""
        if isinstance(self._reveal(), builtins.bytes):
            raise Error(f"the secret {self.name} is binary: use `bytes` instead of `string`")
        return str(self._reveal())

    @property
    def bytes(self) -> builtins.bytes:
        """The value of a binary secret, or the UTF-8 encoding of a text secret."""
        value = self._reveal()
        return value.encode() if isinstance(value, str) else value

    def json(self) -> Any:
        """Parses the value as JSON, ignoring a byte-order mark. Raises `Error` if it is not valid JSON."""
        # The parser's exception holds the document, so it must not become the context of ours.
        with contextlib.suppress(ValueError, RecursionError):
            return json.loads(self.string.lstrip("\ufeff") if isinstance(self._reveal(), str) else self.bytes)
        raise Error(f"the secret {self.name} is not valid JSON")

    def __repr__(self) -> str:
        return f"Secret(name={self.name!r}, version_id={self.version_id!r})"

    def __deepcopy__(self, memo: object) -> Secret:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"cannot pickle the secret {self.name}: read it in the process that needs it")
