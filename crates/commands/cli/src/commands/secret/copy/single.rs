//! Copies one version of one secret.

use anyhow::Context;
use client::{Client, ErrorCode, GetSecretValue, PutSecretValue, SecretValue};
use diff::{KeyChanges, Outline};
use inject::fetch;
use inject::listing::predict_denial;
use secret_copy::{Description, Refusal, Source, Store};
use serde_json::json;
use types::ApiError;
use types::format::counted;

use super::store::{self, ClusterStore};
use super::{CopyArgs, warn_about_schedule_and_replicas};
use crate::commands::connect;
use crate::commands::secret::expires::{self, Change};
use crate::commands::secret::put;
use crate::connection::Connection;
use crate::error::grant::Need;
use crate::error::{refused, with_denial_hint_for, with_hint};
use crate::output::{Output, stdio, warn};

const UNPROTECTED: &str = "for a copy without the source's key, tags and Deny statements, pipe `conclave secret get` into \
                           `conclave secret create --exact`";

pub(super) async fn copy(args: &CopyArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let from = connect(connection)?;
    let wanted = inject::Source { secret_id: args.secret_id.clone(), version: args.version.clone() };
    let secret = fetch::read(&from, &wanted).await.with_context(|| format!("cannot read {}", args.secret_id))?;
    let name = args.name_of_copy(&secret.name);
    let source = Box::pin(protection(&from, &secret.arn, args)).await.map_err(|error| match error.is::<Refusal>() {
        true => error,
        false => {
            with_hint(error.context(format!("cannot read the protection of {}", secret.name)), UNPROTECTED.to_owned())
        }
    })?;
    // Connect last, so that the hint for an authentication error describes the right credential.
    let to = connect(&args.destination_connection(connection))?;
    let store = ClusterStore::new(&to, Vec::new());
    let existing = if args.overwrite { store.describe(&name).await } else { Ok(None) };
    let is_new = matches!(existing, Ok(None));
    let written = match existing {
        Ok(Some(existing)) => Box::pin(overwrite(&to, &existing, secret.value, &source, args.force, output)).await,
        Ok(None) => Box::pin(create(&store, &name, &secret.value, &source, output)).await,
        Err(error) => Err(error),
    };
    if written.is_ok() {
        warn_about_schedule_and_replicas(&source.secret);
    }
    if written.is_ok() && !is_new {
        Box::pin(expires::mention_not_copied(&from, &secret.arn, output)).await;
    }
    let needs_more_than_grant = is_new && (source.has_tags() || source.has_denials());
    written.with_context(|| format!("cannot copy to {name}")).map_err(|error| {
        match error.downcast_ref::<client::Error>().and_then(client::Error::code) {
            Some(ErrorCode::ResourceExists) => {
                with_hint(error, "pass --overwrite to replace its whole value".to_owned())
            }
            Some(ErrorCode::AccessDenied) if needs_more_than_grant => {
                with_hint(error, format!("grants do not cover tags or resource policies: {UNPROTECTED}"))
            }
            _ => with_denial_hint_for(error, if is_new { Need::WriteWithExpiry } else { Need::Write }),
        }
    })
}

async fn protection(client: &Client, arn: &str, args: &CopyArgs) -> anyhow::Result<Source> {
    let described = store::description(client.describe_secret(arn).await?);
    let store = ClusterStore::new(client, Vec::new());
    Source::new::<anyhow::Error>(&store, described, &args.target()).await
}

async fn create(
    store: &ClusterStore,
    name: &str,
    value: &SecretValue,
    source: &Source,
    output: Output,
) -> anyhow::Result<()> {
    let created = source.create_copy::<anyhow::Error>(store, name, Some(&store::value(value))).await?;
    let json = json!({ "ARN": created.arn, "Name": name, "VersionId": created.version });
    output.print_done(&json, &format!("{name}: created"), &created.arn)
}

/// Adds a version, unless the secret has received another one since it was described.
async fn overwrite(
    client: &Client,
    existing: &Description,
    value: SecretValue,
    source: &Source,
    force: bool,
    output: Output,
) -> anyhow::Result<()> {
    source.check_key(existing)?;
    source.check_denials::<anyhow::Error>(&ClusterStore::new(client, Vec::new()), existing).await?;
    if existing.rotates && !force {
        return Err(refused(ErrorCode::InvalidRequest, ApiError::SECRET_ROTATES.message.into_owned()).into());
    }
    if let Some(current) = &existing.version {
        Box::pin(warn_about_lost_keys(client, existing, current, &value)).await;
    }
    let request = PutSecretValue::new(&existing.arn, value)
        .expected_current_version_id(existing.version.as_deref().unwrap_or_default())
        .refuse_if_rotating(!force);
    put(client, request, Change::Keep, output).await
}

/// Never fails, because copying needs no permission to read the destination.
async fn warn_about_lost_keys(client: &Client, existing: &Description, version_id: &str, new: &SecretValue) {
    let name = &existing.name;
    let message = match read_version(client, &existing.arn, version_id).await {
        Ok(old) => {
            let old = old.expose_str().unwrap_or_default();
            let removed = KeyChanges::between(old, new.expose_str().unwrap_or_default()).removed;
            match removed.len() {
                0 if Outline::of_text(old).is_none() => {
                    format!("{name} is not a JSON object, so any keys that it loses are not listed")
                }
                0 => return,
                count => format!(
                    "the copy removes {} from {name}: {}. `conclave secret rollback` undoes it",
                    counted(count, "key"),
                    removed.join(", ")
                ),
            }
        }
        Err(error) => format!("cannot read {name}, so any keys that it loses are not listed: {error:#}"),
    };
    warn(&stdio::escape(&message));
}

async fn read_version(client: &Client, arn: &str, version_id: &str) -> anyhow::Result<SecretValue> {
    if let Some(denial) = predict_denial(client, "secretsmanager:GetSecretValue", arn).await? {
        anyhow::bail!(denial);
    }
    Ok(client.get_secret_value(GetSecretValue::new(arn).version_id(version_id)).await?.value)
}
