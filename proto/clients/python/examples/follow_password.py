"""Example service that picks up rotations of its PostgreSQL password without downtime.

pip install ./proto/clients/python 'psycopg[binary]'
python proto/clients/python/examples/follow_password.py SECRET STATUS
"""

import sys
import threading
import time

import psycopg
from conclave_secrets import Client, Secret


class Database:
    """A connection that uses the latest password. The old connection stays in use until the new password works."""

    def __init__(self, client: Client, name: str) -> None:
        self.lock = threading.Lock()
        # The lock makes an early change wait for the first connection.
        with self.lock:
            self.login = client.cached(name, on_change=self.reconnect)
            self.connection = self.connect()

    def connect(self) -> psycopg.Connection:
        try:
            return log_in(self.login.current())
        except psycopg.OperationalError:
            # A rotation may have just changed the password in the database.
            return log_in(self.login.refresh())

    def reconnect(self, secret: Secret) -> None:
        connection = log_in(secret)
        with self.lock:
            self.connection.close()
            self.connection = connection

    def execute(self, statement: bytes) -> None:
        with self.lock:
            if self.connection.closed:  # Closed by the server.
                self.connection = self.connect()
            self.connection.execute(statement)


def log_in(secret: Secret) -> psycopg.Connection:
    fields = secret.json()
    return psycopg.connect(
        host=fields["host"],
        port=fields.get("port", 5432),
        user=fields["username"],
        password=fields["password"],
        dbname=fields.get("dbname", "postgres"),
        autocommit=True,
    )


def main(name: str, status: str) -> None:
    with Client.from_env() as client, open(status, "a", buffering=1) as lines:
        database = Database(client, name)
        while True:
            try:
                database.execute(b"SELECT 1")
                print("ok", file=lines)
            except psycopg.Error as error:
                print("error:", " ".join(str(error).split()), file=lines)
            time.sleep(0.1)


if __name__ == "__main__":
    main(*sys.argv[1:])
