//! `conclave key create`.

use anyhow::Context;
use client::ErrorCode;
use client::keys::{CreateKey, KeyMetadata, Keys};

use super::args::CreateArgs;
use crate::commands::secret::policy::{self, DocumentArgs};
use crate::connection::Connection;
use crate::error::with_hint;
use crate::values::parse_key_value;

/// Creates a key and, if requested, its alias.
pub(super) async fn create(args: CreateArgs, connection: &Connection) -> anyhow::Result<KeyMetadata> {
    let request = request(&args)?;
    let keys = super::keys(connection)?;
    let Some(alias) = args.alias else { return Ok(keys.create_key(request).await?) };
    ensure_alias_is_free(&keys, &alias).await?;
    let key = keys.create_key(request).await?;
    if let Err(error) = keys.create_alias(&alias, &key.key_id).await {
        let id = &key.key_id;
        let error = anyhow::Error::from(error).context(format!("key {id} was created, but creating its alias failed"));
        let hint = format!("run `conclave key alias create {alias} {id}`, or `conclave key schedule-deletion {id}`");
        return Err(with_hint(error, hint));
    }
    Ok(key)
}

fn request(args: &CreateArgs) -> anyhow::Result<CreateKey> {
    let mut request = CreateKey::default();
    if let Some(spec) = args.key_spec {
        request = request.key_spec(spec.name());
    }
    if let Some(description) = &args.description {
        request = request.description(description);
    }
    for tag in &args.tags {
        let (key, value) = parse_key_value(tag)?;
        request = request.tag(key, value);
    }
    if let Some(path) = &args.policy_file {
        request = request.policy(policy::read(&DocumentArgs { from_file: Some(path.clone()) })?);
    }
    if args.bypass_policy_lockout_safety_check {
        request = request.bypass_policy_lockout_safety_check();
    }
    Ok(request)
}

/// A key cannot be deleted for seven days, so avoid creating one whose alias is bound to fail. The check is skipped for
/// a caller who may not describe keys.
async fn ensure_alias_is_free(keys: &Keys, alias: &str) -> anyhow::Result<()> {
    match keys.describe_key(alias).await {
        Ok(key) => anyhow::bail!("{alias} already names key {}. No key was created", key.key_id),
        Err(error) if matches!(error.code(), Some(ErrorCode::NotFound | ErrorCode::AccessDenied)) => Ok(()),
        Err(error) => Err(error).with_context(|| format!("cannot check whether {alias} exists")),
    }
}
