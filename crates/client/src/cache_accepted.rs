//! The versions that a verifier accepts besides the current one.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::rotation_gap::Phase;
use crate::secrets::{PREVIOUS, Secret};

/// How long a pending version is accepted after a refresh found it. A watch may not report that it was abandoned.
const PENDING_TTL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(crate) struct OtherVersions {
    /// True once the application has asked for these versions. Until then, AWSPREVIOUS is never read.
    pub(crate) is_wanted: bool,
    /// True once a read has determined the previous version.
    pub(crate) is_known: bool,
    /// The ID of the version that had AWSPREVIOUS at the last read. After retirement, that is the current version.
    labelled: Option<String>,
    previous: Option<Arc<Secret>>,
    pending: Option<(Arc<Secret>, Instant)>,
}

impl OtherVersions {
    /// Returns `current`, followed by the other versions of its secret.
    pub(crate) fn after(&self, current: Arc<Secret>) -> Vec<Arc<Secret>> {
        let pending = self.pending.iter().filter(|(_, found)| found.elapsed() < PENDING_TTL);
        let mut accepted = vec![current];
        for secret in self.previous.iter().chain(pending.map(|(secret, _)| secret)) {
            if secret.arn == accepted[0].arn && accepted.iter().all(|other| other.version_id != secret.version_id) {
                accepted.push(secret.clone());
            }
        }
        accepted
    }

    /// Handles a read of the current version. `replaced` is the version that was cached before, if it differs.
    pub(crate) fn on_current(&mut self, current: &Secret, replaced: Option<Arc<Secret>>) {
        if Phase::of(current) != Phase::Changed {
            self.pending = None;
        }
        if self.is_wanted && current.has_label(PREVIOUS) {
            self.on_previous(None);
            self.labelled = Some(current.version_id.clone());
        } else if self.is_wanted && replaced.is_some() {
            // Tokens of that version must stay valid while AWSPREVIOUS is being read.
            self.previous = replaced;
        }
    }

    /// Handles a read of AWSPREVIOUS, which found nothing if the label is missing or denied.
    pub(crate) fn on_previous(&mut self, previous: Option<Arc<Secret>>) {
        self.is_known = true;
        self.labelled = previous.as_ref().map(|secret| secret.version_id.clone());
        self.previous = previous;
    }

    pub(crate) fn on_pending(&mut self, pending: Option<Arc<Secret>>) {
        self.pending = pending.map(|secret| (secret, Instant::now()));
    }

    pub(crate) fn pending(&self) -> Option<&Arc<Secret>> {
        self.pending.as_ref().map(|(secret, _)| secret)
    }

    /// Drops the values after access was refused.
    pub(crate) fn clear(&mut self) {
        *self = Self { is_wanted: self.is_wanted, ..Self::default() };
    }

    /// Returns whether a watch event, in which the version `labelled` has AWSPREVIOUS, requires a read.
    ///
    /// A caller that may not describe the secret sees only the current version's labels, so a missing label is news
    /// only if the event reports a change, and not the watch's initial state.
    pub(crate) fn is_outdated_by(&self, labelled: Option<&String>, is_initial: bool) -> bool {
        self.is_wanted && labelled != self.labelled.as_ref() && (labelled.is_some() || !is_initial)
    }
}
