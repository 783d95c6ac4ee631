"""The versions that a verifier accepts besides the current one."""

from __future__ import annotations

from . import _clock, _rotation_gap
from ._generated.secrets_pb2 import Changed
from ._secret import Secret

PENDING = "AWSPENDING"
PREVIOUS = "AWSPREVIOUS"
# Seconds for which a pending version is accepted after a refresh found it. A watch may not report its abandonment.
_PENDING_TTL = 60.0


class OtherVersions:
    """The entry's lock guards this object."""

    def __init__(self) -> None:
        # Until the application asks for these versions, AWSPREVIOUS is never read.
        self.is_wanted = False
        self.clear()

    def clear(self) -> None:
        # True once a read has determined the previous version.
        self.is_known = False
        self.pending: Secret | None = None
        self._pending_at = 0.0
        self._previous: Secret | None = None

    def after(self, current: Secret) -> list[Secret]:
        """Returns `current`, followed by the other versions of its secret."""
        accepted = {current.version_id: current}
        is_recent = _clock.now() - self._pending_at < _PENDING_TTL
        for secret in self._previous, self.pending if is_recent else None:
            if secret and secret.arn == current.arn:
                accepted.setdefault(secret.version_id, secret)
        return list(accepted.values())

    def on_current(self, current: Secret, cached: object) -> None:
        """Handles a read of the current version, which replaces `cached`."""
        if not _rotation_gap.is_changed(current):
            self.pending = None
        if not self.is_wanted:
            return
        if PREVIOUS in current.version_stages:
            self.on_previous(current)
        elif isinstance(cached, Secret) and cached.version_id != current.version_id:
            # Tokens of that version must stay valid while AWSPREVIOUS is being read.
            self._previous = cached

    def on_previous(self, previous: Secret | None) -> None:
        """Stores the version that has AWSPREVIOUS. After retirement, that is the current one."""
        self.is_known = True
        self._previous = previous

    def on_pending(self, pending: Secret | None) -> None:
        self.pending = pending if pending and _rotation_gap.is_changed(pending) else None
        self._pending_at = _clock.now()

    def is_outdated_by(self, changed: Changed, is_initial: bool) -> bool:
        """Returns whether a watch event requires a read.

        A caller that may not describe the secret sees only the current version's labels, so a missing label is news
        only if the event reports a change, and not the watch's initial state.
        """
        versions = changed.secret.version_ids_to_stages.items()
        labelled = next((version for version, labels in versions if PREVIOUS in labels.stages), None)
        known = self._previous.version_id if self._previous else None
        return self.is_wanted and labelled != known and (labelled is not None or not is_initial)
