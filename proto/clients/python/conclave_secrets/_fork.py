"""Keeps clients working across `fork`, which copies locks and connections but no threads.

gevent's monkey patch needs a similar restart. Under `gunicorn --preload`, it follows the fork.
"""

import functools
import importlib
import itertools
import os
import sys
import threading
import weakref
from collections.abc import Callable

_pid = os.getpid()
_uses_gevent = False
_main_thread = threading.main_thread().ident
# gevent replaces this function with one that identifies greenlets.
_thread_id = threading.get_ident
_restart_locks: dict[int, threading.Lock] = {}
_sequence = itertools.count()
_participants: "weakref.WeakValueDictionary[int, Participant]" = weakref.WeakValueDictionary()


class Participant:
    """An object with state that belongs to one process."""

    def before_fork(self) -> None:
        pass

    def after_fork_in_parent(self) -> None:
        pass

    def after_fork_in_child(self) -> None:
        """Replaces every lock, because a thread of the parent may have held it."""

    def after_gevent_patch(self) -> None:
        """Replaces native threads, which miss wake-ups from patched locks, and locks that are held during a call."""


def register(participant: Participant) -> None:
    """Adds a participant for as long as it lives. Participants are notified in the order of registration."""
    restart_if_forked()
    _participants[next(_sequence)] = participant


@functools.cache
def install_hooks() -> None:
    """Call this once a gRPC channel exists. gRPC's own hook then runs after ours, instead of blocking it."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(
            before=_before_fork,
            after_in_parent=lambda: _notify(lambda participant: participant.after_fork_in_parent()),
            after_in_child=restart_if_forked,
        )


def restart_if_forked() -> None:
    """Restarts all participants in a new process. Servers that fork in C may not run Python's hooks."""
    global _pid, _main_thread
    pid = os.getpid()
    if pid != _pid:
        with _restart_locks.setdefault(pid, threading.Lock()):
            if pid != _pid:
                _main_thread = _thread_id()
                _notify(lambda participant: participant.after_fork_in_child())
                _pid = pid
    _adapt_to_gevent()


def _adapt_to_gevent() -> None:
    """Makes gRPC yield to other greenlets once gevent has patched threads. A stream would otherwise block them all."""
    global _uses_gevent
    # Another thread may still be importing the module.
    is_patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    if _uses_gevent or not is_patched or not is_patched("threading"):
        return
    # gRPC binds to the caller's event loop, which must not be that of a thread that is about to be replaced.
    if _participants and _thread_id() != _main_thread:
        return
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    _uses_gevent = True
    _notify(lambda participant: participant.after_gevent_patch())


def _notify(hook: Callable[[Participant], None]) -> None:
    for reference in _participants.valuerefs():
        if participant := reference():
            hook(participant)


def _before_fork() -> None:
    restart_if_forked()
    _notify(lambda participant: participant.before_fork())
