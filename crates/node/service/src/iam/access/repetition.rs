//! Revokes grants without a caller, for the cluster's repetition of a lost RevokeAccess.

use state::IdentityChange;
use types::{ApiError, ErrorCode, UniqueId, limits};

use super::document::{GrantDocument, Selection};
use super::identity::{GRANT_POLICIES, Identity};
use super::path::SecretPath;
use crate::pipeline::RequestContext;

/// Returns whether the ARN is that of a policy in which an identity's grants are stored.
pub(crate) fn holds_grants(arn: &str) -> bool {
    arn.split_once(":policy").is_some_and(|(_, path)| path.starts_with(GRANT_POLICIES))
}

/// Returns the next change that revokes an identity's grants of these paths, or `None` if it has none. `write` and
/// `temporary` select some of them.
///
/// # Errors
/// Fails if a path is invalid, or if a grant is in a policy that an administrator has edited or put to another use.
pub(crate) fn next_revocation(
    id: UniqueId,
    paths: &[&str],
    write: Option<bool>,
    temporary: Option<bool>,
    ctx: &RequestContext<'_>,
) -> Result<Option<IdentityChange>, ApiError> {
    let identity = Identity::with_id(ctx.state(), id).ok_or(ErrorCode::NoSuchEntity)?;
    let selection = Selection::new(write, temporary);
    for policy in identity.grant_policies(ctx) {
        let mut document = GrantDocument::of(policy)?;
        let mut has_changed = false;
        for path in paths {
            has_changed |= document.remove(&SecretPath::parse(path)?, |terms| selection.includes(terms));
        }
        if !has_changed {
            continue;
        }
        if identity.shares(policy, ctx.state()) {
            return Err(ErrorCode::DeleteConflict.into());
        }
        let is_full = policy.versions.len() >= limits::POLICY_VERSIONS;
        let oldest = policy.versions.iter().find(|version| is_full && version.number != policy.default_version);
        return Ok(Some(match oldest {
            Some(oldest) => IdentityChange::DeletePolicyVersion { policy: policy.id, version: oldest.number },
            None => IdentityChange::CreatePolicyVersion {
                policy: policy.id,
                document: document.text().into(),
                set_default: true,
            },
        }));
    }
    Ok(None)
}
