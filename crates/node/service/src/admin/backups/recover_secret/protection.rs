//! The tags, KMS key and resource policy that must protect a recovered value.

use std::sync::Arc;

use policy::{Move, Untransferable, retarget};
use serde_json::Value;
use state::{Document, Secret, State};
use types::{ApiError, ErrorCode, SecretArn, SecretName};

const DEPENDS_ON_NAME: &str = "The secret's resource policy depends on its name in a way that cannot be transferred \
                               to another name. Recover the secret under its own name.";

/// The parts of a secret that determine who can read it.
pub(super) struct Protection {
    /// The secret whose tags and key apply.
    pub(super) of: Arc<Secret>,
    /// The policy, with the current names of its principals. Deleted principals appear as IDs, so a new principal with
    /// the same name inherits nothing.
    pub(super) policy: Option<Arc<str>>,
}

impl Protection {
    /// Returns the protection of a secret from a backup. If the secret still exists, its current protection applies
    /// instead, so that a copy cannot undo a revocation.
    pub(super) fn of(saved: &Arc<Secret>, policy: Option<&Document>, state: &State) -> Self {
        match state.secret_by_arn(&saved.arn) {
            Some(live) => Self { of: live.clone(), policy: state.displayed_resource_policy(live) },
            None => Self {
                of: saved.clone(),
                policy: policy.map(|policy| state.render_policy(saved.namespace.account, policy)),
            },
        }
    }

    pub(super) const fn has_policy(&self) -> bool {
        self.policy.is_some()
    }

    /// Returns the policy, rewritten for a secret with this ARN and name.
    pub(super) fn policy_for(&self, arn: &SecretArn, name: &SecretName) -> Result<Option<String>, ApiError> {
        let arns = Move { from: self.of.arn.as_str(), to: arn.as_str(), renames: *name != self.of.name };
        let policy = self.policy.as_deref().map(|text| retarget(text, arns)).transpose();
        policy.map_err(|Untransferable| ApiError::new(ErrorCode::InvalidRequest, DEPENDS_ON_NAME))
    }

    /// Rejects a secret whose protection differs in any way. An extra tag or statement can grant access, just as a
    /// missing one can.
    pub(super) fn must_cover(&self, secret: &Secret, state: &State) -> Result<(), ApiError> {
        self.must_match_tags_and_key(secret, state)?;
        let json = |text: Option<&str>| text.map(|text| serde_json::from_str::<Value>(text).ok());
        let wanted = self.policy_for(&secret.arn, &secret.name)?;
        let stored = state.displayed_resource_policy(secret);
        if json(wanted.as_deref()) == json(stored.as_deref()) {
            Ok(())
        } else {
            Err(differs(secret, "resource policy"))
        }
    }

    pub(super) fn must_match_tags_and_key(&self, secret: &Secret, state: &State) -> Result<(), ApiError> {
        let wanted = self.of.tags.as_deref().unwrap_or_default();
        let tags = secret.tags.as_deref().unwrap_or_default();
        if wanted.len() != tags.len() || !wanted.iter().all(|tag| tags.contains(tag)) {
            return Err(differs(secret, "tags"));
        }
        let key = |secret: &Secret| secret.kms_key_id.as_ref().map(|key| key.arn.clone());
        if key(secret) != key(&self.of) {
            return Err(differs(secret, "KMS key"));
        }
        // Each replica has its own KMS key.
        if secret.kms_key_id.is_some() && !state.replication(secret).is_empty() {
            return Err(differs(secret, "replicas"));
        }
        Ok(())
    }
}

fn differs(secret: &Secret, part: &str) -> ApiError {
    let message = format!(
        "{} is not the secret in the backup, and differs from it in its {part}. The value was not recovered, because \
         other principals might be able to read it there. Recover it under another name, or delete this secret first.",
        secret.name.as_str()
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}
