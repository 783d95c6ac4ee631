"""AWS Signature Version 4 for gRPC calls."""

import hashlib
import hmac
import time

from ._credentials import AccessKey

_ALGORITHM = "AWS4-HMAC-SHA256"
# The scope is fixed. The region of a call is sent as metadata.
_SCOPE = ("us-east-1", "conclave", "aws4_request")


def sign(key: AccessKey, authority: str, path: str, metadata: dict[str, str], body: bytes) -> dict[str, str]:
    """Returns `metadata` with a signature for sending the serialized message `body` to the node at `authority`."""
    date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    metadata = {**metadata, "x-amz-date": date}
    if key.session_token:
        metadata["x-amz-security-token"] = key.session_token
    headers = sorted({**metadata, "host": authority}.items())
    names = ";".join(name for name, _ in headers)
    # The signature covers the frame header: a compression flag and the message length.
    frame = b"\0" + len(body).to_bytes(4, "big") + body
    canonical = "\n".join(["POST", path, "", *(f"{name}:{value}" for name, value in headers), "", names, _hash(frame)])

    scope = (date[:8], *_SCOPE)
    digest = f"AWS4{key.secret_access_key}".encode()
    for part in (*scope, "\n".join([_ALGORITHM, date, "/".join(scope), _hash(canonical.encode())])):
        digest = hmac.digest(digest, part.encode(), "sha256")
    credential = "/".join([key.access_key_id, *scope])
    metadata["authorization"] = f"{_ALGORITHM} Credential={credential}, SignedHeaders={names}, Signature={digest.hex()}"
    return metadata


def _hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
