"""Reads PEM files by the command line's rules, and returns them in the canonical form that gRPC requires."""

import base64
import re
from collections.abc import Iterator

_BEGIN = b"-----BEGIN "
_UNCOMMENTED_BEGIN = re.compile(rb"^(?![^\S\n]*(?:#|;|//)).*?" + _BEGIN, re.MULTILINE)
_PRIVATE_KEYS = (b"PRIVATE KEY", b"RSA PRIVATE KEY", b"EC PRIVATE KEY")
_NOT_TEXT = bytes([0, *range(0x80, 0x100)])
_LINE_LENGTH = 64


class PemError(Exception):
    """The message never quotes the file."""


def to_ascii(file: bytes) -> bytes:
    """Drops byte-order marks and the padding of UTF-16 from text that is known to be ASCII."""
    return file.translate(None, _NOT_TEXT)


def certificates(file: bytes) -> list[bytes]:
    if found := [_canonical(label, body) for label, body in _blocks(file) if label == b"CERTIFICATE"]:
        return found
    raise PemError("it has no CERTIFICATE block")


def private_key(file: bytes) -> bytes:
    """Returns the first unencrypted key. The blocks after it must be complete too."""
    for label, body in list(_blocks(file)):
        if label in _PRIVATE_KEYS and b",ENCRYPTED" not in body:
            return _canonical(label, body)
    raise PemError("the key is missing or encrypted")


def _blocks(file: bytes) -> Iterator[tuple[bytes, bytes]]:
    rest = to_ascii(file).replace(b"\r", b"\n")
    while begin := _UNCOMMENTED_BEGIN.search(rest):
        label, _, rest = rest[begin.end() :].partition(b"-----")
        body, end, rest = rest.partition(b"-----END " + label + b"-----")
        if not end or b"\n" in label or _BEGIN in body:
            raise PemError("a BEGIN line has no matching END line")
        if b"\\n" in body or (label != b"CERTIFICATE" and b"\n" not in body):
            raise PemError("a block's line breaks are missing, or are written as a literal \\n")
        yield label, body


def _canonical(label: bytes, body: bytes) -> bytes:
    digits = b"".join(body.split())
    try:
        base64.b64decode(digits, validate=True)
    except ValueError:
        raise PemError("a block is not valid base64") from None
    lines = [digits[start : start + _LINE_LENGTH] for start in range(0, len(digits), _LINE_LENGTH)]
    return b"-----BEGIN %b-----\n%b\n-----END %b-----\n" % (label, b"\n".join(lines), label)
