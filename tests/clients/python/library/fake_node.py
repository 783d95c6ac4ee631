"""An in-process node whose responses and watch events a test controls.

It uses code that plain protoc generates, so loading it next to the library also shows that the two do not clash.
"""

import datetime
import ipaddress
import os
import queue
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from pathlib import Path

import grpc
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

TIMEOUT = 60
ARN = "arn:aws:secretsmanager:us-east-1:111122223333:secret:db-AbCdEf"

_generated = tempfile.TemporaryDirectory()
_sources = ["conclave/secrets/v1/secrets.proto", *(f"conclave/identity/v1/{n}.proto" for n in ("sessions", "identity"))]
subprocess.run(
    [sys.executable, "-m", "grpc_tools.protoc", "-I.", f"--python_out={_generated.name}", *_sources],
    cwd=Path(__file__).parents[4] / "proto",
    check=True,
)
sys.path.append(_generated.name)
pb = import_module("conclave.secrets.v1.secrets_pb2")
sessions = import_module("conclave.identity.v1.sessions_pb2")


def until(condition):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.005)
    return result


def issue(name, expiry=None):
    """Returns a new self-signed certificate for the loopback address, and its key."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    subject, day = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)]), datetime.timedelta(days=1)
    validity = datetime.datetime(2000, 1, 1), expiry or now + day
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, *validity)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    address = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    builder = builder.add_extension(x509.SubjectAlternativeName([address]), critical=False)
    pem = serialization.Encoding.PEM
    return (
        builder.sign(key, hashes.SHA256()).public_bytes(pem),
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
    )


CERTIFICATE, KEY = issue("node")


class Rejection(Exception):
    """An error response: a gRPC status and an AWS error code."""


DENIED = Rejection(grpc.StatusCode.PERMISSION_DENIED, "AccessDeniedException")
EXPIRED = Rejection(grpc.StatusCode.UNAUTHENTICATED, "ExpiredTokenException")
MISSING = Rejection(grpc.StatusCode.NOT_FOUND, "ResourceNotFoundException")
THROTTLED = Rejection(grpc.StatusCode.RESOURCE_EXHAUSTED, "ThrottlingException")
UNAVAILABLE = Rejection(grpc.StatusCode.UNAVAILABLE, "ServiceUnavailable")


class Watch:
    """An open stream."""

    def __init__(self, request):
        self.request = request
        self.outbox = queue.Queue()

    def send(self, event, index=1, history=b"", **fields):
        self.outbox.put(pb.WatchSecretsResponse(index=index, history=history, **{event: fields}))

    def changed(self, version, previous=None, **fields):
        labels = {previous: {"stages": ["AWSPREVIOUS"]}} if previous else {}
        secret = {"arn": ARN, "name": "db", "version_ids_to_stages": labels}
        self.send("changed", secret=secret, current_version_id=version, **fields)

    def fail(self, rejection):
        self.outbox.put(rejection)


class FakeNode:
    """Serves the secret `db`, whose value is `value-` and its version."""

    def __init__(self, client_cas=None):
        self.version = "1"
        # The versions that have other labels, and the step of an unfinished rotation.
        self.labels = {}
        self.step = None
        # Called with a read's metadata after the version has been chosen. It may block, or raise a Rejection.
        self.on_read = lambda metadata: None
        self.reads, self.writes, self.tokens = [], [], []
        self.watches = queue.Queue()
        services = {
            "conclave.secrets.v1.Secrets": {
                "GetSecretValue": _unary(self._get, pb.GetSecretValueRequest),
                "PutSecretValue": _unary(self._put, pb.PutSecretValueRequest),
                "WatchSecrets": grpc.unary_stream_rpc_method_handler(self._watch, pb.WatchSecretsRequest.FromString),
            },
            "conclave.identity.v1.Sessions": {
                "AssumeRoleWithWebIdentity": _unary(self._assume, sessions.AssumeRoleWithWebIdentityRequest),
            },
        }
        handlers = [grpc.method_handlers_generic_handler(*service) for service in services.items()]
        options = [("grpc.so_reuseport", 0), ("grpc.http2.max_ping_strikes", 0)]
        self._server = grpc.server(ThreadPoolExecutor(16), handlers, options=options)
        credentials = grpc.ssl_server_credentials([(KEY, CERTIFICATE)], client_cas, bool(client_cas))
        self.address = f"127.0.0.1:{self._server.add_secure_port('127.0.0.1:0', credentials)}"
        self._server.start()

    def next_watch(self):
        return self.watches.get(timeout=TIMEOUT)

    def reject(self, rejection):
        def on_read(metadata):
            if rejection:
                raise Rejection(*rejection.args)

        self.on_read = on_read

    def stop(self):
        self._server.stop(None).wait()

    def _get(self, request, context):
        labels = {"AWSCURRENT": self.version, **self.labels}
        version = labels.get(request.version_stage or "AWSCURRENT")
        response = pb.GetSecretValueResponse(arn=ARN, name="db", version_id=version, rotation_step=self.step)
        response.version_stages.extend(label for label in labels if labels[label] == version)
        response.secret_string = f"value-{version}"
        metadata = dict(context.invocation_metadata(), label=request.version_stage)
        metadata["peer"] = context.auth_context().get("x509_common_name")
        self.reads.append(metadata)
        self.on_read(metadata)
        if version is None:
            raise Rejection(*MISSING.args)
        return response

    def _put(self, request, context):
        self.writes.append(request)
        raise Rejection(*UNAVAILABLE.args)

    def _assume(self, request, context):
        self.tokens.append(request.web_identity_token)
        credentials = {
            "access_key_id": "ASIA1",
            "secret_access_key": os.urandom(8).hex(),
            "session_token": f"session-{len(self.tokens)}",
            "expiration": {"seconds": int(time.time()) + 3600},
        }
        return sessions.AssumeRoleWithWebIdentityResponse(credentials=credentials)

    def _watch(self, request, context):
        watch = Watch(request)
        if not context.add_callback(lambda: watch.outbox.put(None)):
            return
        self.watches.put(watch)
        while (message := watch.outbox.get()) is not None:
            if isinstance(message, Rejection):
                _abort(context, message)
            yield message.SerializeToString()


def _unary(method, request_type):
    def handle(request, context):
        try:
            return method(request, context).SerializeToString()
        except Rejection as rejection:
            _abort(context, rejection)

    return grpc.unary_unary_rpc_method_handler(handle, request_type.FromString)


def _abort(context, rejection):
    def field(number, data):
        size = len(data)
        return bytes([number << 3 | 2, *([size] if size < 128 else [size & 127 | 128, size >> 7])]) + data

    # A google.rpc.Status with one google.rpc.ErrorInfo.
    status, code = rejection.args
    info = field(1, code.encode()) + field(2, b"conclave") + field(3, field(1, b"request_id") + field(2, b"id-1"))
    detail = field(1, b"type.googleapis.com/google.rpc.ErrorInfo") + field(2, info)
    context.set_trailing_metadata([("grpc-status-details-bin", field(3, detail))])
    context.abort(status, "rejected")
