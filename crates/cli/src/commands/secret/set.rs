//! `conclave secret set`, and the checks and output that `set`, `edit` and `copy` share.

use anyhow::{Context, bail, ensure};
use clap::Args;
use client::{Client, ErrorCode, PutSecretValue, Secret, SecretDescription, SecretValue, SecretVersion};
use inject::json::{self, Field, JsonObject};
use inject::variables;
use serde_json::json;
use serde_json::value::RawValue;
use types::report::Usage;
use types::shell::quoted;
use zeroize::Zeroizing;

use super::args::ValueArgs;
use super::{print_version, read_value};
use crate::commands::connect;
use crate::connection::Connection;
use crate::output::{Output, warn};

/// Maximum number of attempts while other clients keep changing the secret.
const MAX_ATTEMPTS: usize = 50;

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Secret name or ARN.
    pub(super) secret_id: String,
    /// Key to add or change.
    #[arg(value_name = "KEY")]
    field: String,
    /// Parse the value as JSON [default: store a string, unless a number replaces a number or a boolean replaces a
    /// boolean].
    #[arg(long)]
    json: bool,
    /// Change the secret even if rotation is enabled. This does not change the password in the database.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    value: ValueArgs,
    #[command(flatten)]
    pub(super) connection: Connection,
}

/// Changes one key. After a concurrent write, applies the change again to the new version.
pub(super) async fn set(args: SetArgs, output: Output) -> anyhow::Result<()> {
    if args.field.contains('=') && args.value.from_file.is_none() {
        let message = "KEY=VALUE is refused, because arguments are visible in the process list: pass the value on \
                       stdin or at the prompt. If the key really contains `=`, use --from-file";
        return Err(Usage(message.to_owned()).into());
    }
    if args.value.binary {
        return Err(Usage("JSON cannot hold a binary value: encode it, for example with `base64`".to_owned()).into());
    }
    let value = read_value(&args.value)?;
    let text = value.expose_str().unwrap_or_default();
    let client = connect(&args.connection)?;
    check_rotation(&client, &args.secret_id, args.force).await?;
    for _ in 0..MAX_ATTEMPTS {
        let current = client.get_secret_value(&args.secret_id).await?;
        let before = variables::text(&current.name, &current.value)?;
        let object = JsonObject::parse(before).with_context(|| format!("cannot set a key of {}", current.name))?;
        let after = object.with(&args.field, &encode(text, object.get(&args.field), args.json)?);
        if *after == before {
            return print_unchanged(&current, output);
        }
        if let Some(version) = replace(&client, &current, &after).await? {
            return print_version(&client, &version, output).await;
        }
    }
    bail!("{} keeps being changed by other clients; nothing was saved", args.secret_id)
}

/// Returns the JSON text for a key's new value.
fn encode(text: &str, old: Option<Field<'_>>, is_json: bool) -> anyhow::Result<Zeroizing<String>> {
    let is_number = |raw: &str| raw.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    let is_boolean = |raw: &str| raw.parse::<bool>().is_ok();
    let keeps_type = |new: &str| {
        old.is_some_and(|old| is_number(old.raw()) && is_number(new) || is_boolean(old.raw()) && is_boolean(new))
    };
    match serde_json::from_str::<&RawValue>(text) {
        Ok(raw) if is_json || keeps_type(raw.get()) => Ok(Zeroizing::new(raw.get().to_owned())),
        Err(error) if is_json => {
            bail!("the value has invalid JSON on line {}, column {}", error.line(), error.column())
        }
        _ => Ok(json::quote(text)),
    }
}

/// Stores a new version. Returns `None`, and stores nothing, if `current` is no longer the current version.
pub(super) async fn replace(client: &Client, current: &Secret, text: &str) -> anyhow::Result<Option<SecretVersion>> {
    let request = PutSecretValue::new(&current.arn, SecretValue::string(text));
    match client.put_secret_value(request.expected_current_version_id(&current.version_id)).await {
        Err(error) if error.code() == Some(ErrorCode::PreconditionNotMet) => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Refuses to change a secret that has rotation enabled, unless `force` is set.
pub(super) async fn check_rotation(client: &Client, secret_id: &str, force: bool) -> anyhow::Result<()> {
    if force {
        return Ok(());
    }
    match client.describe_secret(secret_id).await {
        // The check guards against mistakes. It must not lock out a caller who may read and write the secret.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => {
            warn(&format!("cannot check whether {secret_id} is rotated without the DescribeSecret permission"));
            Ok(())
        }
        result => ensure_not_rotated(&result?),
    }
}

pub(super) fn ensure_not_rotated(secret: &SecretDescription) -> anyhow::Result<()> {
    ensure!(
        !secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled),
        "{} has rotation enabled, and the database uses its current password: run `conclave secret rotate {}` to \
         change both, or pass `--force` to change only the secret",
        secret.name,
        quoted(&secret.name)
    );
    Ok(())
}

pub(super) fn print_unchanged(secret: &Secret, output: Output) -> anyhow::Result<()> {
    let json = json!({
        "ARN": secret.arn,
        "Name": secret.name,
        "VersionId": secret.version_id,
        "VersionStages": secret.version_stages,
        "Unchanged": true,
    });
    let line = format!("{} {}", secret.version_id, secret.version_stages.join(","));
    output.print_done(&json, &format!("{}: unchanged", secret.name), &line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_booleans_keep_their_type() {
        let object = JsonObject::parse(r#"{"port":1,"tls":true,"pin":"1"}"#).unwrap();
        let encoded = |key, text, is_json| encode(text, object.get(key), is_json).ok().map(|raw| raw.to_string());
        for (key, text, expected) in [
            ("port", "1.10", "1.10"),
            ("port", "007", "\"007\""),
            ("tls", "false", "false"),
            ("pin", "2", "\"2\""),
            ("new", "1,\"a\":2", r#""1,\"a\":2""#),
        ] {
            assert_eq!(encoded(key, text, false).unwrap(), expected);
        }
        assert_eq!(encoded("pin", "[1]\n", true).unwrap(), "[1]");
        assert_eq!(encoded("pin", "1,\"a\":2", true), None);
    }
}
