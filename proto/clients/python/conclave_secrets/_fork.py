"""Keeps clients working across `fork`, which copies locks and connections but no threads."""

import functools
import itertools
import os
import threading
import weakref
from collections.abc import Callable

_pid = os.getpid()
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
    global _pid
    pid = os.getpid()
    if pid == _pid:
        return
    with _restart_locks.setdefault(pid, threading.Lock()):
        if pid != _pid:
            _notify(lambda participant: participant.after_fork_in_child())
            _pid = pid


def _notify(hook: Callable[[Participant], None]) -> None:
    for reference in _participants.valuerefs():
        if participant := reference():
            hook(participant)


def _before_fork() -> None:
    restart_if_forked()
    _notify(lambda participant: participant.before_fork())
