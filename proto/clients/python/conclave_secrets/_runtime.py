"""Detects the runtimes under which a cached value cannot follow its secret."""

import os
import sys

from ._errors import ConfigError


def check_can_watch() -> None:
    _check_eventlet()
    _check_uwsgi()


def _check_eventlet() -> None:
    is_patched = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    if is_patched and is_patched("thread"):
        raise ConfigError(
            "cannot keep a secret current under eventlet, because gRPC would block every green thread: "
            "use `get`, or read it from `conclave agent`"
        )


def _check_uwsgi() -> None:
    uwsgi = sys.modules.get("uwsgi")
    # Projects also give this name to modules of their own.
    if uwsgi is None or not hasattr(uwsgi, "masterpid"):
        return
    # Without a master, the first process forks the other workers. Neither kind of fork runs Python's hooks.
    is_parent = uwsgi.masterpid() == os.getpid() if uwsgi.masterpid() else uwsgi.numproc > 1
    if is_parent and uwsgi.worker_id() == 0:
        reason = "has yet to fork its workers"
    elif not uwsgi.has_threads:
        reason = "has disabled threads"
    else:
        return
    raise ConfigError(f"cannot keep a secret current, because uWSGI {reason}: run it with --lazy-apps --enable-threads")
