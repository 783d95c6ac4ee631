//! Conditional policy writes: a write that succeeds only if the policy it replaces is the one the caller has read.
//!
//! # Correctness
//! The condition is checked on the snapshot that the write is planned on. `apply` returns `Conflict` if the identity,
//! key or secret policy has changed since that snapshot, and the write is then planned, and checked, again.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use state::{Command, IdentityChange, KeyChange, PolicyRef, State};
use types::{ApiError, ErrorCode};

const CHANGED: &str = "The policy was changed while you were editing it, and nothing was saved.";

/// The SHA-256 digest of a policy's text, as the API returns it. A missing policy counts as the empty text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PolicyDigest(pub [u8; 32]);

impl PolicyDigest {
    pub fn of(text: &str) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
        Self(bytes)
    }

    /// Fails with PreconditionNotMet unless `command` replaces the policy that has this digest.
    pub(super) fn check(self, command: &Command, state: &State) -> Result<(), ApiError> {
        if Self::of(replaced_policy(command, state)?.as_deref().unwrap_or_default()) == self {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::PreconditionNotMet, CHANGED))
        }
    }
}

/// Returns the policy that `command` replaces, deletes or attaches, if there is one.
///
/// # Errors
/// InternalService if the command does not write a policy, so that a condition is never ignored.
fn replaced_policy(command: &Command, state: &State) -> Result<Option<Arc<str>>, ApiError> {
    Ok(match command {
        Command::PutResourcePolicy(state::PutResourcePolicy { target, .. })
        | Command::DeleteResourcePolicy(state::DeleteResourcePolicy { target }) => {
            state.secret_by_arn(target).and_then(|secret| state.displayed_resource_policy(secret))
        }
        Command::ChangeKey(state::ChangeKey { key, change: KeyChange::Policy(_) }) => {
            state.encryption_key(key).and_then(|key| Some(state.render_policy(key.account, key.policy.as_ref()?)))
        }
        Command::ChangeIdentity(state::ChangeIdentity { change, .. }) => match change {
            IdentityChange::PutInlinePolicy { of, name, .. } => {
                let policy = state.permissions(of).and_then(|permissions| permissions.inline_named(name));
                policy.map(|policy| policy.document.text().clone())
            }
            IdentityChange::UpdateTrustPolicy { role, .. } => {
                state.role(role).map(|role| state.render_policy(role.account, &role.trust))
            }
            IdentityChange::CreatePolicyVersion { policy, .. }
            | IdentityChange::AttachPolicy { policy: PolicyRef::Customer(policy), .. } => {
                let version = state.managed_policy(policy).and_then(|policy| policy.default_version());
                version.map(|version| version.document.text().clone())
            }
            _ => return Err(ErrorCode::InternalService.into()),
        },
        _ => return Err(ErrorCode::InternalService.into()),
    })
}
