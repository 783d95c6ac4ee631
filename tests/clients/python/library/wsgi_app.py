"""A web application that caches the secret `db` on import, so that `gunicorn --preload` forks with a running watch.

Each process writes the value that its callback receives to the file `notified-PID`.
"""

import os
from pathlib import Path

from conclave_secrets import Client

client = Client.from_env()
db = client.cached("db", on_change=lambda secret: Path(f"notified-{os.getpid()}").write_text(secret.string))


def application(environ, start_response):
    body = f"{os.getpid()} {db.current().string}"
    start_response("200 OK", [])
    return [body.encode()]
