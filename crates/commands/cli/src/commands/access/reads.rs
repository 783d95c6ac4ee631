//! Runs the search for the secrets that a removed identity knows, and reports what it could not cover.

use access::exposure::{self, Comparison, Exposure, Finding, RemovedIdentity, SeenSecret, Source};
use access::subjects::Subject;
use client::Client;
use client::access::{ListExposedSecretsRequest, RemoveIdentityResponse};
use proto::{from_wire_time, to_wire_time};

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
    let mut coverage = Coverage::default();
    coverage.add_since(searched, exposure.since);
    let is_complete = coverage.report(Some(period::now().since(exposure.since))) && exposure.gaps.is_empty();
    KnownSecrets { exposure, is_complete, failure: None }
}

impl Source for ClusterTrail<'_> {
    async fn compare(&self, seen: &[SeenSecret]) -> anyhow::Result<Comparison> {
        let to_wire = |seen: &SeenSecret| client::access::SeenSecret {
            region: seen.region.clone(),
            secret_id: seen.secret_id.clone(),
            version_ids: seen.version_ids.clone(),
            attempted_version_ids: seen.attempted_version_ids.clone(),
            any_version_until: seen.any_version_until.map(to_wire_time),
        };
        let request = ListExposedSecretsRequest { seen_secrets: seen.iter().map(to_wire).collect() };
        let response = self.client.access().list_exposed_secrets(request).await?;
        let findings = response.exposed_secrets.into_iter().map(|secret| Finding {
            position: secret.position as usize,
            arn: secret.arn,
            state: secret.state,
            doubt: secret.doubt,
            known_keys: secret.known_keys,
            rotations_remaining: secret.rotations_remaining.into(),
            retirable: secret.retirable,
        });
        Ok(Comparison { findings: findings.collect(), examined: response.examined as usize })
    }
}
