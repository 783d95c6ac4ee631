//! Repeats the warnings about a grant or a revocation, so that the console can show them on a page that changes nothing.
//!
//! It needs the same permissions as a grant that changes nothing, and is recorded as ListPathAccess.

use api::access::ListPathAccessInput;
use api::{Operation, Output, responses};
use types::{ApiError, Timestamp};

use super::document::{AccessLevel, Selection, Terms};
use super::{grants, review};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

/// A grant or a revocation that has been made.
#[derive(Debug, Default)]
pub struct AccessChange {
    pub identity: String,
    pub paths: Vec<String>,
    pub is_revocation: bool,
    /// `None` for a revocation of both levels.
    pub write: Option<bool>,
    /// When a temporary grant expires.
    pub expiration: Option<Timestamp>,
}

impl Service {
    /// Returns the `Warnings` that `change` would give now.
    ///
    /// # Errors
    /// The errors of GrantAccess.
    pub async fn recheck_access(&self, caller: &Caller, change: AccessChange) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<RecheckAccess>::new(change);
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

impl RecordableInput for AccessChange {
    fn operation() -> &'static Operation {
        ListPathAccessInput::operation()
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        ListPathAccessInput { secret_path: self.paths.first().cloned() }.show(record);
        record.details.push(("rechecksGrant".to_owned(), audit::Value::Bool(true)));
    }
}

use_case! {
    RecheckAccess(AccessChange => AnyCaller<AccessChange>) -> Findings
        = |change, _| Ok(AnyCaller(change)), action = CreatePolicyVersion;
}

impl Read for RecheckAccess {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Findings, ApiError> {
        let AnyCaller(change) = &*request;
        let (identity, paths) = grants::authorize_review(change.identity.clone(), change.paths.clone(), ctx)?;
        let level = Selection::new(change.write, None).level;
        let found = if change.is_revocation {
            let levels = level.map_or_else(|| AccessLevel::ALL.to_vec(), |level| vec![level]);
            review::after_revocation(ctx, &identity, &paths, &levels).await?
        } else {
            let terms = Terms { level: level.unwrap_or(AccessLevel::Read), expiration: change.expiration };
            review::after_grant(ctx, &identity, &paths, terms).await?
        };
        Ok(Findings(found))
    }
}

pub(crate) struct Findings(Vec<String>);

responses! {
    Findings: |findings| {
        "Warnings": findings.0,
    }
}
