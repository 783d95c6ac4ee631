//! `conclave secret copy`: copies a secret to another name, region or cluster.

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use client::{
    Client, CreateSecret, DeleteSecret, ErrorCode, GetSecretValue, PutSecretValue, SecretDescription, SecretValue,
};
use diff::{KeyChanges, Outline};
use inject::listing::predict_denial;
use inject::{Source, Version, fetch};
use types::format::counted;
use types::report::Usage;

use super::expires::{self, Change};
use super::protection::Protection;
use super::set::ensure_not_rotated;
use super::{create, print_created, put};
use crate::commands::connect;
use crate::connection::{Connection, ConnectionOptions, Environment};
use crate::error::grant::Need;
use crate::error::{refused, with_denial_hint_for, with_hint};
use crate::output::{Output, stdio, warn};

const UNPROTECTED: &str = "for a copy without the source's key, tags and Deny statements, pipe `conclave secret get` into \
                           `conclave secret create --exact`";

#[derive(Debug, Args)]
pub struct CopyArgs {
    /// Name or ARN of the secret to copy.
    #[arg(value_name = "SOURCE")]
    pub(super) secret_id: String,
    /// Name of the copy, or a path that ends with `/` to copy into [default: the same name, in another cluster or region].
    destination: Option<String>,
    /// Version to copy, by number, ID or staging label [default: AWSCURRENT].
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    /// Destination cluster, saved by `conclave login --cluster NAME`.
    #[arg(long, value_name = "NAME")]
    to_cluster: Option<String>,
    /// Destination region.
    #[arg(long, value_name = "R")]
    to_region: Option<String>,
    /// If the destination exists, replace its whole value in a new version, and name the keys that this removes.
    #[arg(long)]
    overwrite: bool,
    /// Overwrite the destination even if it has rotation enabled.
    #[arg(long, requires = "overwrite")]
    force: bool,
    /// KMS key of the copy. Required in another region or cluster if the source has its own key [default: that key].
    #[arg(long, value_name = "ID")]
    kms_key_id: Option<String>,
}

pub(super) async fn copy(args: CopyArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    if args.destination.is_none() && args.to_cluster.is_none() && args.to_region.is_none() {
        return Err(Usage("specify a destination name, --to-cluster or --to-region".to_owned()).into());
    }
    let from = connect(connection)?;
    let source = Source { secret_id: args.secret_id.clone(), version: args.version.clone() };
    let secret = fetch::read(&from, &source).await.with_context(|| format!("cannot read {}", args.secret_id))?;
    let name = match &args.destination {
        Some(path) if path.ends_with('/') => format!("{path}{}", last_segment(&secret.name)),
        name => name.clone().unwrap_or_else(|| secret.name.clone()),
    };
    let protection =
        Box::pin(Protection::read(&from, &secret.arn, args.kms_key_id.clone())).await.map_err(|error| {
            with_hint(error.context(format!("cannot read the protection of {}", secret.name)), UNPROTECTED.to_owned())
        })?;
    let source = &protection.source;
    let is_elsewhere = args.to_cluster.is_some()
        || args.to_region.as_ref().is_some_and(|region| source.arn.split(':').nth(3) != Some(region));
    ensure!(
        !is_elsewhere || source.kms_key_id.is_none() || args.kms_key_id.is_some(),
        "{} has its own KMS key, which cannot protect a secret in another region or cluster. Choose a key there with \
         --kms-key-id",
        source.name
    );
    // Connect last, so that the hint for an authentication error describes the right credential.
    let to = connect(&destination(&args, connection))?;
    let existing = if args.overwrite { describe(&to, &name).await } else { Ok(None) };
    let is_new = matches!(existing, Ok(None));
    let written = match existing {
        Ok(Some(existing)) => Box::pin(overwrite(&to, &existing, secret.value, &protection, args.force, output)).await,
        Ok(None) => Box::pin(create_copy(&to, &name, secret.value, &protection, output)).await,
        Err(error) => Err(error),
    };
    if written.is_ok() {
        warn_about_schedule_and_replicas(source);
    }
    if written.is_ok() && !is_new {
        Box::pin(expires::mention_not_copied(&from, &secret.arn, output)).await;
    }
    let has_tags = source.tags.iter().flatten().any(|(key, _)| key != expiry::TAG);
    let needs_more_than_grant = is_new && (has_tags || protection.has_denials());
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

fn last_segment(name: &str) -> &str {
    name.rsplit('/').find(|segment| !segment.is_empty()).unwrap_or(name)
}

fn destination(args: &CopyArgs, connection: &Connection) -> Connection {
    let region = args.to_region.clone();
    match args.to_cluster.clone() {
        None => Connection { region: region.or_else(|| connection.region.clone()), ..connection.clone() },
        cluster => {
            let options = ConnectionOptions { cluster, region, ..ConnectionOptions::default() };
            Connection::find(options, Environment::from_process())
        }
    }
}

/// Creates the copy. Its value is stored last, so that it is never there without the Deny statements.
async fn create_copy(
    client: &Client,
    name: &str,
    value: SecretValue,
    protection: &Protection,
    output: Output,
) -> anyhow::Result<()> {
    let source = &protection.source;
    let mut request = CreateSecret::new(name);
    if let Some(key) = &protection.key {
        request = request.kms_key_id(key);
    }
    if let Some(description) = &source.description {
        request = request.description(description);
    }
    for (key, value) in source.tags.iter().flatten() {
        request = request.tag(key, value);
    }
    if !protection.has_denials() {
        return create(client, request.value(value), output).await;
    }
    for action in ["secretsmanager:PutResourcePolicy", "secretsmanager:PutSecretValue"] {
        if let Some(denial) = predict_denial(client, action, name).await? {
            return Err(refused(ErrorCode::AccessDenied, denial).into());
        }
    }
    let mut created = client.create_secret(request).await?;
    let stored = async {
        protection.attach(client, &created.arn, name).await?;
        let request = PutSecretValue::new(&created.arn, value).expected_current_version_id("");
        anyhow::Ok(client.put_secret_value(request).await?)
    };
    // Another client may have stored a value in the meantime.
    let removal = DeleteSecret::new(&created.arn).force_without_recovery().expected_current_version_id("");
    match stored.await {
        Ok(version) => {
            created.version_id = Some(version.version_id);
            print_created(&created, output)
        }
        Err(error) => match client.delete_secret(removal).await {
            Ok(_) => Err(error),
            Err(kept) => Err(anyhow!("{error:#}\nThe unfinished copy could not be deleted: {kept}")),
        },
    }
}

fn warn_about_schedule_and_replicas(source: &SecretDescription) {
    let name = stdio::escape(&source.name);
    if source.rotation.as_ref().is_some_and(|rotation| rotation.enabled) {
        warn(&format!("the rotation of {name} was not copied, so its next rotation makes the copy outdated"));
    }
    if !source.replication_status.is_empty() {
        warn(&format!("the replicas of {name} were not copied"));
    }
}

async fn describe(client: &Client, name: &str) -> anyhow::Result<Option<SecretDescription>> {
    match client.describe_secret(name).await {
        Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Adds a version, unless the secret has received another one since it was described.
async fn overwrite(
    client: &Client,
    existing: &SecretDescription,
    value: SecretValue,
    protection: &Protection,
    force: bool,
    output: Output,
) -> anyhow::Result<()> {
    if existing.arn != protection.source.arn {
        protection.ensure_covers(client, existing).await?;
    }
    if !force {
        ensure_not_rotated(existing)?;
    }
    let mut versions = existing.version_ids_to_stages.iter();
    let current = versions.find(|(_, labels)| labels.iter().any(|label| label == "AWSCURRENT")).map(|(id, _)| id);
    if let Some(current) = current {
        Box::pin(warn_about_lost_keys(client, existing, current, &value)).await;
    }
    let request = PutSecretValue::new(&existing.arn, value)
        .expected_current_version_id(current.map_or("", String::as_str))
        .refuse_if_rotating(!force);
    put(client, request, Change::Keep, output).await
}

/// Never fails, because copying needs no permission to read the destination.
async fn warn_about_lost_keys(client: &Client, existing: &SecretDescription, version_id: &str, new: &SecretValue) {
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
