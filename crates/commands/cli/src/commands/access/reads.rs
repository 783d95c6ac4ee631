//! Runs the search for the secrets that a removed identity knows, and reports what it could not cover.

use access::exposure::{self, Exposure, RemovedIdentity, Source, StoredSecret};
use access::subjects::Subject;
use client::Client;
use client::access::RemoveIdentityResponse;
use proto::from_wire_time;
use types::ErrorCode;

use crate::commands::audit::{ClusterTrail, Coverage};
use crate::error::Incomplete;
use crate::output::{stdio, warn};
use crate::period;

#[derive(Default)]
pub(super) struct KnownSecrets {
    pub(super) exposure: Exposure,
    pub(super) is_complete: bool,
    /// Why the search failed.
    failure: Option<anyhow::Error>,
}

impl KnownSecrets {
    /// Fails with [`Incomplete`] if secrets may be missing from the lists.
    pub(super) fn verdict(&self) -> anyhow::Result<()> {
        let reason = match &self.failure {
            Some(error) => format!("the audit search for the secrets to change failed: {error:#}"),
            None if self.is_complete => return Ok(()),
            None => "the list of secrets to change may be incomplete".to_owned(),
        };
        Err(Incomplete(format!("the removal succeeded, but {reason}")).into())
    }
}

pub(super) async fn of_identity(client: &Client, removed: &RemoveIdentityResponse) -> KnownSecrets {
    let mut trail = ClusterTrail::new(client);
    let created = removed.create_date.as_ref().and_then(from_wire_time);
    let identity = RemovedIdentity { name: &removed.identity_name, id: &removed.id, created };
    let found = exposure::find(&mut trail, identity, period::now()).await;
    report(found, trail.coverage)
}

pub(super) async fn of_subject(client: &Client, subject: &Subject) -> KnownSecrets {
    let mut trail = ClusterTrail::new(client);
    let found = exposure::find_for_subject(&mut trail, subject).await;
    report(found, trail.coverage)
}

/// Warns about everything that makes the result incomplete.
fn report(found: anyhow::Result<Exposure>, searched: Coverage) -> KnownSecrets {
    let exposure = match found {
        Ok(exposure) => exposure,
        Err(error) => return KnownSecrets { failure: Some(error), ..KnownSecrets::default() },
    };
    for gap in &exposure.gaps {
        warn(&format!("this result is incomplete: {}", stdio::escape(gap)));
    }
    for warning in &exposure.warnings {
        warn(warning);
    }
    let mut coverage = Coverage::default();
    coverage.add_since(searched, exposure.since);
    let is_complete = coverage.report(Some(period::now().since(exposure.since))) && exposure.gaps.is_empty();
    KnownSecrets { exposure, is_complete, failure: None }
}

impl Source for ClusterTrail<'_> {
    async fn describe(&self, region: Option<&str>, secret: &str) -> anyhow::Result<Option<StoredSecret>> {
        let regional = region.map(|region| self.client.with_region(region)).transpose()?;
        let described = match regional.as_ref().unwrap_or(self.client).describe_secret(secret).await {
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => return Ok(None),
            described => described?,
        };
        Ok(Some(StoredSecret {
            arn: described.arn,
            is_scheduled_for_deletion: described.deleted_date.is_some(),
            versions: described.version_ids_to_stages.into_iter().collect(),
        }))
    }
}
