"""Drives the Python library for the scenario suite. `tests/it/clients/libraries/driver.rs` defines the protocol."""

import json
import sys

from conclave_secrets import Client, Error

client = Client.from_env()
cached, notified = {}, {}


def perform(operation, name):
    if operation == "get":
        return client.get(name).string
    if operation == "cache":
        cached[name] = client.cached(name, on_change=lambda secret: notified.update({name: secret.string}))
    if operation == "notified":
        return notified.get(name, "")
    return (cached[name].refresh() if operation == "refresh" else cached[name].current()).string


for line in sys.stdin:
    try:
        response = {"value": perform(**json.loads(line))}
    except Error as error:
        response = {"code": error.code, "request_id": error.request_id, "message": str(error)}
    print(json.dumps(response), flush=True)
