//! `conclave secret copy`: copies a value to another secret, region or cluster.

use anyhow::Context;
use clap::Args;
use client::{Client, CreateSecret, ErrorCode, GetSecretValue, PutSecretValue, Secret, SecretDescription, SecretValue};
use diff::{KeyChanges, Outline};
use inject::listing::predict_denial;
use inject::{Source, Version, fetch};
use types::format::counted;
use types::report::Usage;

use super::expires::{self, Change};
use super::left_behind::{self, Target};
use super::set::ensure_not_rotated;
use super::{create, put};
use crate::commands::connect;
use crate::connection::{Connection, ConnectionOptions, Environment};
use crate::error::grant::Need;
use crate::error::{with_denial_hint_for, with_hint};
use crate::output::{Output, stdio, warn};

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
    /// Give a newly created copy the source's description, expiry date and tags. Tags can affect who may read it.
    #[arg(long)]
    metadata: bool,
    /// KMS key for a newly created copy [default: the account's default key].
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
    let (request, need_to_create) = create_request(&args, &from, &secret, &name).await?;
    // Connect last, so that the hint for an authentication error describes the right credential.
    let to = connect(&destination(&args, connection))?;
    let existing = if args.overwrite { describe(&to, &name).await } else { Ok(None) };
    let copies_tags = args.metadata && matches!(existing, Ok(None));
    let need = if copies_tags { need_to_create } else { Need::Write };
    let target = match &existing {
        Ok(Some(existing)) => Target::Existing { arn: existing.arn.clone(), key: existing.kms_key_id.clone() },
        _ => Target::New { has_chosen_key: args.kms_key_id.is_some(), has_tags: copies_tags },
    };
    let written = match existing {
        Ok(Some(existing)) => overwrite(&to, &existing, secret.value, args.force, output).await,
        Ok(None) => create(&to, request.value(secret.value), output).await,
        Err(error) => Err(error),
    };
    if written.is_ok() {
        Box::pin(left_behind::report(&from, &secret.arn, &secret.name, &target)).await;
    }
    if written.is_ok() && !copies_tags {
        Box::pin(expires::mention_not_copied(&from, &secret.arn, output)).await;
    }
    written.with_context(|| format!("cannot copy to {name}")).map_err(|error| {
        match error.downcast_ref::<client::Error>().and_then(client::Error::code) {
            Some(ErrorCode::ResourceExists) => {
                with_hint(error, "pass --overwrite to replace its whole value".to_owned())
            }
            _ => with_denial_hint_for(error, need),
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

/// Returns the request, and what a grant would have to allow for it.
async fn create_request(
    args: &CopyArgs,
    from: &Client,
    source: &Secret,
    name: &str,
) -> anyhow::Result<(CreateSecret, Need)> {
    let mut request = CreateSecret::new(name);
    let mut need = Need::WriteWithExpiry;
    if let Some(kms_key_id) = &args.kms_key_id {
        request = request.kms_key_id(kms_key_id);
    }
    if args.metadata {
        let described = from.describe_secret(&source.arn).await?;
        if described.tags.iter().flatten().any(|(key, _)| key != expiry::TAG) {
            need = Need::MoreThanGrant;
        }
        request = described.description.into_iter().fold(request, CreateSecret::description);
        request = described.tags.into_iter().flatten().fold(request, |request, (key, value)| request.tag(key, value));
    }
    Ok((request, need))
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
    force: bool,
    output: Output,
) -> anyhow::Result<()> {
    if !force {
        ensure_not_rotated(existing)?;
    }
    let mut versions = existing.version_ids_to_stages.iter();
    let current = versions.find(|(_, labels)| labels.iter().any(|label| label == "AWSCURRENT")).map(|(id, _)| id);
    if let Some(current) = current {
        Box::pin(warn_about_lost_keys(client, existing, current, &value)).await;
    }
    let mut request = PutSecretValue::new(&existing.arn, value);
    if let Some(current) = current {
        request = request.expected_current_version_id(current);
    }
    put(client, request, Change::Keep, output).await
}

/// Never fails, because copying needs no permission to read the destination.
async fn warn_about_lost_keys(client: &Client, existing: &SecretDescription, version_id: &str, new: &SecretValue) {
    let name = &existing.name;
    let message = match read_version(client, &existing.arn, version_id).await {
        Ok(old) => {
            let old = old.expose_str().unwrap_or_default();
            super::stale::warn_about_copies(old, new.expose_str().unwrap_or_default());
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
