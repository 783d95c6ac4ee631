//! Decides whether the cluster may affect anything outside itself.
//!
//! A restored cluster has the destinations and credentials of the original, which may still be running. All code that
//! writes to another system or logs in to a database must therefore call [`State::check_effect`] first. Reading backups
//! and verifying a caller with an identity provider are not effects.

use types::{ApiError, ErrorCode};

use crate::state::State;

/// An action that is visible outside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Notifying the nodes of an earlier epoch that they must stop.
    Fencing,
    /// Writing scheduled backups and the audit export, and deleting expired ones.
    ScheduledBackup,
    /// Replacing the keyring of an existing backup.
    BackupRewrap,
    /// Sending audit records to a sink.
    AuditDelivery,
    /// Sending alarm and topic messages to subscribers.
    Notification,
    /// Running the steps of a rotation.
    Rotation,
    /// Accepting a request to start, retry or roll back a rotation.
    RotationRequest,
    /// Invoking a rotator to test a secret's value.
    RotatorTest,
}

/// Why an [`Effect`] is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EffectBlocked {
    #[error("this cluster is a restore drill, which cannot affect anything outside itself")]
    Drill,
    #[error("this cluster is paused until `conclave cluster resume`")]
    Paused,
}

impl From<EffectBlocked> for ApiError {
    fn from(reason: EffectBlocked) -> Self {
        Self::new(ErrorCode::InvalidRequest, format!("The operation is not available: {reason}."))
    }
}

impl State {
    /// Returns `true` if the cluster was created by `conclave restore --drill`, or descends from one that was.
    pub fn is_drill(&self) -> bool {
        self.last_restore.as_ref().is_some_and(|restore| restore.drill)
    }

    /// Checks that the cluster may cause `effect`. Once allowed, an effect stays allowed for the rest of the epoch.
    pub fn check_effect(&self, effect: Effect) -> Result<(), EffectBlocked> {
        let Some(restore) = &self.last_restore else { return Ok(()) };
        if restore.drill {
            return Err(EffectBlocked::Drill);
        }
        let waits_for_resume = match effect {
            Effect::Fencing | Effect::BackupRewrap | Effect::RotationRequest | Effect::RotatorTest => false,
            // A recovered node holds the only copy of writes that no backup has.
            Effect::ScheduledBackup | Effect::AuditDelivery => !restore.recovered,
            // Databases may have newer passwords, and the original cluster may have sent the messages already.
            Effect::Rotation | Effect::Notification => true,
        };
        if restore.held && waits_for_resume { Err(EffectBlocked::Paused) } else { Ok(()) }
    }

    /// Returns whether [`Self::check_effect`] succeeds.
    pub fn allows(&self, effect: Effect) -> bool {
        self.check_effect(effect).is_ok()
    }
}
