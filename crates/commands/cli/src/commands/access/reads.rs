//! Runs the search for the secrets that a removed identity knows, and reports what it could not cover.

use access::exposure::{self, Events, ExposedSecret, RemovedIdentity, Source, VersionStages};
use client::Client;
use client::access::RemoveIdentityResponse;
use proto::from_wire_time;
use serde_json::Value;
use types::ErrorCode;

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, for_each_event, record_fields};
use crate::output::warn;
use crate::period;

#[derive(Default)]
pub(super) struct Exposure {
    pub(super) secrets: Vec<ExposedSecret>,
    pub(super) changed: Vec<ExposedSecret>,
    pub(super) is_complete: bool,
}

/// Warns about everything that makes the result incomplete.
pub(super) async fn known_secrets(client: &Client, identity: &RemoveIdentityResponse) -> anyhow::Result<Exposure> {
    let mut cluster = Cluster { client, coverage: Coverage::default() };
    let created = identity.create_date.as_ref().and_then(from_wire_time);
    let found =
        exposure::find(&mut cluster, RemovedIdentity { name: &identity.identity_name, id: &identity.id, created })
            .await?;
    for warning in found.gaps.iter().chain(&found.warnings) {
        warn(warning);
    }
    let mut coverage = Coverage::default();
    coverage.add_since(cluster.coverage, found.since);
    let is_complete = coverage.report(Some(period::now().since(found.since))) && found.gaps.is_empty();
    Ok(Exposure { secrets: found.secrets, changed: found.changed, is_complete })
}

struct Cluster<'a> {
    client: &'a Client,
    coverage: Coverage,
}

impl Source for Cluster<'_> {
    type Error = anyhow::Error;

    async fn search(&mut self, events: Events<'_>, visit: &mut (dyn FnMut(&Value) + Send)) -> anyhow::Result<()> {
        let args = match events {
            Events::By(caller) => EventArgs { user: Some(caller.to_owned()), ..EventArgs::default() },
            Events::Named(event) => EventArgs { event: Some(event.to_owned()), ..EventArgs::default() },
        };
        for_each_event(self.client, &args, &mut self.coverage, |event| visit(&record_fields(&event))).await
    }

    async fn versions(&self, region: Option<&str>, secret: &str) -> anyhow::Result<Option<VersionStages>> {
        let regional = region.map(|region| self.client.with_region(region)).transpose()?;
        match regional.as_ref().unwrap_or(self.client).describe_secret(secret).await {
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(None),
            described => Ok(Some(described?.version_ids_to_stages.into_iter().collect())),
        }
    }
}
