"""Reads with the Python library for the fault scenarios. `tests/it/clients/libraries/scenarios/reader.rs` runs it."""

import sys
import threading
from functools import partial

from conclave_secrets import Client, Error

output = threading.Lock()


def report(*words):
    with output:
        print(*words, flush=True)


def report_change(number, secret):
    report("changed", number, secret.string)


def read(client, read_id, name):
    try:
        client.get(name)
        report("succeeded", read_id)
    except Error as error:
        report("failed", read_id, repr(str(error)))


clients = [Client.from_env() for _ in range(int(sys.argv[1]))]
followed = [client.cached(sys.argv[2], on_change=partial(report_change, n)) for n, client in enumerate(clients)]
for number, cached in enumerate(followed):
    report_change(number, cached.current())
for line in sys.stdin:
    read_id, number, name = line.split()
    threading.Thread(target=read, args=(clients[int(number)], read_id, name), daemon=True).start()
