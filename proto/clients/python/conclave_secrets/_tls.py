"""TLS files that may be renewed while the client runs."""

from __future__ import annotations

import base64
import logging
import os
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timezone

import grpc

from . import _pem
from ._credentials import Certificate, FilePath, read_file
from ._errors import ConfigError

_log = logging.getLogger(__package__)
# In seconds. A failed call waits for the probe, so a hung node must not hold it for long.
_PROBE_TIMEOUT = 0.5
# The alerts with which a node rejects a client certificate.
_REJECTIONS = {
    "SSLV3_ALERT_BAD_CERTIFICATE",
    "SSLV3_ALERT_CERTIFICATE_REVOKED",
    "TLSV1_ALERT_DECRYPT_ERROR",
    "TLSV1_ALERT_UNKNOWN_CA",
}


class TlsFiles:
    """The last usable content of the CA, certificate and key files. Not thread-safe."""

    def __init__(self, ca: FilePath, identity: Certificate | None) -> None:
        self._ca = ca
        self._identity = identity
        self._content: list[bytes] = []
        self._canonical: list[bytes] = []
        self._warning = ""
        self._reload()

    def credentials(self) -> grpc.ChannelCredentials:
        """Returns the same object until a file changes."""
        try:
            self._reload()
            self._warning = ""
        except ConfigError as error:
            # A renewal replaces the certificate and its key one after the other.
            if self._warning != error.message:
                self._warning = error.message
                _log.warning("%s; still using the previous TLS files", error)
        return self._credentials

    def expiry_message(self) -> str | None:
        """Describes the client certificate if it has expired. Any thread may call this."""
        if not self._identity or (expiry := _not_after(self._canonical[-1])) > datetime.now(timezone.utc):
            return None
        return f"the client certificate in {self._identity.certificate_file} expired on {expiry:%Y-%m-%dT%H:%M:%SZ}"

    def is_trusted_by(self, address: str) -> bool | None:
        """Connects to learn whether a node accepts the client certificate, which gRPC does not report.

        Returns None if there is no certificate or no verdict. Any thread may call this.
        """
        if not self._identity:
            return None
        host, _, port = address.rpartition(":")
        host = host.strip("[]")
        try:
            with socket.create_connection((host, int(port)), timeout=_PROBE_TIMEOUT) as plain:
                connection = self._context(self._identity).wrap_socket(plain, server_hostname=host)
            with connection:
                return _read_verdict(connection)
        except (OSError, ConfigError):
            return None

    def _context(self, files: Certificate) -> ssl.SSLContext:
        ca, key, chain = self._canonical
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.set_alpn_protocols(["h2"])
        context.load_verify_locations(cadata=ca.decode())
        with _as_path(chain, files.certificate_file) as chain_path, _as_path(key, files.key_file) as key_path:
            context.load_cert_chain(chain_path, key_path, password="")
        return context

    def _reload(self) -> None:
        # Reading again shows whether the validated files are the ones that were read.
        while (content := self._read()) != self._content:
            canonical = self._parse(*content)
            if content == self._read():
                self._content = content
                self._canonical = canonical
                self._credentials = grpc.ssl_channel_credentials(*canonical)

    def _parse(self, ca: bytes, *identity: bytes) -> list[bytes]:
        """Returns canonical PEM, or reports unusable files. gRPC would only fail to connect, without a reason."""
        canonical = [b"".join(_parse_certificates(ca, f"the CA in {self._ca}"))]
        if self._identity:
            canonical += _parse_identity(self._identity, *identity)
        return canonical

    def _read(self) -> list[bytes]:
        content = [read_file(self._ca, "CA")]
        if self._identity:
            content.append(read_file(self._identity.key_file, "private key"))
            content.append(read_file(self._identity.certificate_file, "client certificate"))
        return content


def _read_verdict(connection: ssl.SSLSocket) -> bool | None:
    """In TLS 1.3, a node judges the certificate after the handshake, and then sends an alert or its settings."""
    try:
        return True if connection.recv(1) else None
    except ssl.SSLError as error:
        return False if error.reason in _REJECTIONS else None


def _parse_certificates(file: bytes, what: str) -> list[bytes]:
    try:
        certificates = _pem.certificates(file)
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=b"".join(certificates).decode())
    except _pem.PemError as error:
        raise ConfigError(f"{what} is not a PEM certificate: {error}") from None
    except OSError:
        raise ConfigError(f"{what} is not a PEM certificate: a block is incomplete or invalid") from None
    return certificates


def _parse_identity(files: Certificate, key: bytes, certificate: bytes) -> list[bytes]:
    """Returns the key and the certificate chain."""
    chain = _parse_certificates(certificate, f"the client certificate in {files.certificate_file}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        key = _pem.private_key(key)
        with _as_path(chain[0], files.certificate_file) as leaf_path, _as_path(key, files.key_file) as key_path:
            # Without a password, OpenSSL would prompt for one if the key is encrypted.
            context.load_cert_chain(leaf_path, key_path, password="")
    except _pem.PemError as error:
        raise ConfigError(f"cannot use the private key in {files.key_file}: {error}") from None
    except OSError:
        raise ConfigError(
            f"cannot use the client certificate in {files.certificate_file} with the private key in {files.key_file}: "
            "both must be unencrypted PEM, and they must match"
        ) from None
    return [key, b"".join(chain)]


@contextmanager
def _as_path(block: bytes, original: FilePath) -> Iterator[FilePath]:
    """Yields a path that contains `block`. `ssl` loads keys only from paths, and no copy may reach a disk."""
    if read_file(original, "PEM data") == block or not os.path.isdir("/dev/fd"):
        yield original
        return
    reader, writer = os.pipe()
    try:
        with open(writer, "wb", buffering=0) as pipe:
            # A block that exceeds the pipe's capacity is truncated, and so rejected.
            os.set_blocking(writer, False)
            pipe.write(block)
        yield f"/dev/fd/{reader}"
    finally:
        os.close(reader)


def _not_after(pem: bytes) -> datetime:
    """Returns the expiry of the first certificate, which OpenSSL has validated. `ssl` offers no public parser."""
    der = base64.b64decode(pem.partition(b"CERTIFICATE-----")[2].partition(b"-----")[0])
    fields = _elements(_elements(_elements(der)[0])[0])
    # The validity follows the serial number, the algorithm and the issuer, and the version unless that is 1.
    text = _elements(fields[4 if len(fields) > 6 else 3])[1].decode()
    if len(text) == len("YYMMDDhhmmssZ"):
        text = ("20" if text < "50" else "19") + text
    return datetime.strptime(text, "%Y%m%d%H%M%S%z")


def _elements(der: bytes) -> list[bytes]:
    """Returns the contents of consecutive DER elements."""
    elements = []
    while der:
        start, length = 2, der[1]
        if length >= 0x80:
            start += length - 0x80
            length = int.from_bytes(der[2:start], "big")
        elements.append(der[start : start + length])
        der = der[start + length :]
    return elements
