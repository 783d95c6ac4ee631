"""Example service that picks up rotations of its PostgreSQL password without downtime.

    pip install grpcio grpcio-tools 'psycopg[binary]'
    python -m grpc_tools.protoc -Iproto --python_out=. --grpc_python_out=. proto/conclave/secrets/v1/secrets.proto
    PYTHONPATH=. python proto/clients/python/follow_password.py SECRET STATUS
"""

import itertools
import json
import os
import pathlib
import signal
import sys
import threading
import time

import grpc
import psycopg
from conclave.secrets.v1 import secrets_pb2, secrets_pb2_grpc

# Idle timeout, in seconds, before failing over to the next node. A healthy node reports progress every 10 seconds.
SILENCE = 30


def follow(name, use):
    """Calls `use` with each new value of a secret. If no node is reachable, the last value stays in use."""
    request = secrets_pb2.WatchSecretsRequest(secret_ids=[name], include_values=True)
    for node in itertools.cycle(os.environ["CONCLAVE_ENDPOINTS"].split(",")):
        try:
            watch(node, request, use)
        except Exception as error:  # Retry on any error: the next node or value may work.
            print(f"{node}: {error}", file=sys.stderr)
        time.sleep(0.5)


def watch(node, request, use):
    # Reload the TLS files to pick up renewals. A node closes the connection when the client certificate expires.
    ca, key, cert = (pathlib.Path(os.environ[f"CONCLAVE_{name}"]).read_bytes() for name in ("CA", "KEY", "CERT"))
    with grpc.secure_channel(node, grpc.ssl_channel_credentials(ca, key, cert)) as channel:
        stream = secrets_pb2_grpc.SecretsStub(channel).WatchSecrets(request)
        silence = threading.Timer(SILENCE, stream.cancel)
        silence.start()
        try:
            for response in stream:
                silence.cancel()
                silence = threading.Timer(SILENCE, stream.cancel)
                silence.start()
                if response.changed.HasField("value"):
                    use(json.loads(response.changed.value.secret_string))
                # The next stream resumes from here, so a value that could not be applied is delivered again.
                request.after_index = response.index
                request.history = response.history or request.history
        finally:
            silence.cancel()


class Database:
    """A connection that uses the latest password. The old connection stays in use until the new password works."""

    def __init__(self):
        self.secret = None
        self.connection = None
        self.lock = threading.Lock()
        self.connected = threading.Event()

    def use(self, secret):
        connection = log_in(secret)
        with self.lock:
            old, self.connection, self.secret = self.connection, connection, secret
        if old:
            old.close()
        self.connected.set()

    def query(self, statement):
        with self.lock:
            if self.connection.closed:  # Closed by the server.
                self.connection = log_in(self.secret)
            return self.connection.execute(statement).fetchone()


def log_in(secret):
    return psycopg.connect(
        host=secret["host"],
        port=secret.get("port", 5432),
        user=secret["username"],
        password=secret["password"],
        dbname=secret.get("dbname", "postgres"),
        autocommit=True,
    )


def main(name, status):
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    database = Database()
    threading.Thread(target=follow, args=(name, database.use), daemon=True).start()
    database.connected.wait()
    with open(status, "a", buffering=1) as lines:
        while True:
            try:
                database.query("SELECT 1")
                print("ok", file=lines)
            except psycopg.Error as error:
                print("error:", " ".join(str(error).split()), file=lines)
            time.sleep(0.1)


if __name__ == "__main__":
    main(*sys.argv[1:])
