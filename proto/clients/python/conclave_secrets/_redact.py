"""Keeps a credential out of errors when it is passed in place of a path or another setting."""

from __future__ import annotations

import os
import re

_PLACEHOLDER = "[not shown: looks like a credential or file contents]"
_PEM_OR_TOKEN = re.compile(
    r"-----BEGIN [\w\s+/=\\:,-]+|\b(?:eyJ|cj1\.|hv[sb]\.|gh[ps]_|github_pat_|glpat-)[\w-]{12}[\w.-]*"
)
# Several lines, JSON, a hexadecimal key, or a URL with a password.
_CONTENTS = re.compile(r'\n|^\{.*":|^[0-9a-fA-F]{64}$|://[^/:]*:[^/]*@')
_BASE64 = re.compile(r"[A-Za-z0-9+/_-]{40,}")


def setting(value: str | bytes | os.PathLike[str]) -> str:
    """Returns a setting as an error may quote it."""
    text = os.fsdecode(value)
    is_contents = "\0" in text or _CONTENTS.search(text.strip()) or _PEM_OR_TOKEN.search(text)
    return _PLACEHOLDER if is_contents or any(map(_is_random, _BASE64.findall(text))) else text


def message(text: str) -> str:
    """Removes PEM blocks and tokens from a node's message, which may quote the request."""
    return _PEM_OR_TOKEN.sub(_PLACEHOLDER, text)


def _is_random(run: str) -> bool:
    """In random base64, two in five characters are capitals, and the case changes as often. Names have far fewer."""
    cases = [letter.isupper() for letter in run if letter.isalpha()]
    changes = sum(cases[index - 1] != cases[index] for index in range(1, len(cases)))
    return min(sum(cases), changes) * 5 >= len(run)
