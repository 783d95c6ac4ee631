"""Detects the uWSGI settings under which a cached value would stop following its secret."""

import os
import sys

from ._errors import ConfigError


def check_can_watch() -> None:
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
