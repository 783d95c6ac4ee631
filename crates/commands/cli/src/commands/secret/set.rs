//! `conclave secret set`, and the checks and output that `set`, `edit` and `copy` share.

use anyhow::{Context, bail, ensure};
use clap::Args;
use client::{Client, ErrorCode, PutSecretValue, Reason, Secret, SecretDescription, SecretValue, SecretVersion};
use diff::Followed;
use inject::variables;
use serde_json::json;
use types::ApiError;
use types::limits::SECRET_VALUE_BYTES;
use types::report::Usage;
use types::shell::quoted;

use super::keys::{self, Change};
use super::{expires, finish_put, read_value};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::{refused, with_hint};
use crate::input::value::{EmptyValue, ValueArgs};
use crate::output::Output;

/// Maximum number of attempts while other clients keep changing the secret.
const MAX_ATTEMPTS: usize = 50;
const EMPTY_HINT: &str = r#"to store an empty string, pass --json and the value "". To delete the key, pass --remove"#;

#[derive(Debug, Args)]
pub struct SetArgs {
    /// Secret name or ARN, or NAME#KEY.
    pub(super) secret_id: String,
    /// Key to add or change. If `db` is a nested object, `db.password` is a key within it.
    #[arg(value_name = "KEY")]
    pub(super) field: Option<String>,
    /// Parse the value as JSON [default: keep the type of the value that it replaces, or store a string].
    #[arg(long)]
    json: bool,
    /// Remove the key.
    #[arg(long, conflicts_with_all = ["json", "from_file", "binary", "exact", "trim"])]
    remove: bool,
    /// Change the secret even if rotation is enabled. This does not change the password in the database.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    value: ValueArgs,
}

/// Changes one key. After a concurrent write, applies the change again to the new version.
pub(super) async fn set(args: SetArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let key = args.field.as_deref().ok_or_else(|| Usage("specify the key, as NAME KEY or NAME#KEY".to_owned()))?;
    if key.contains('=') && args.value.from_file.is_none() && !args.remove {
        let message = "KEY=VALUE is refused, because arguments are visible in the process list: pass the value on \
                       stdin or at the prompt. If the key really contains `=`, use --from-file";
        return Err(Usage(message.to_owned()).into());
    }
    if args.value.binary {
        return Err(Usage("JSON cannot hold a binary value: encode it, for example with `base64`".to_owned()).into());
    }
    ensure!(!args.remove || !args.value.refused.is_present(), Usage("--remove takes a key, but no value".to_owned()));
    let value = if args.remove { None } else { Some(read_value(&args.value).map_err(suggest_json)?) };
    let change = match value.as_ref().map(|value| value.expose_str().unwrap_or_default()) {
        Some(text) if args.json => Change::Json(text),
        Some(text) => Change::Text(text),
        None => Change::Remove,
    };
    let client = connect(connection)?;
    for _ in 0..MAX_ATTEMPTS {
        let base = Base::read(&client, &args.secret_id).await?;
        let before = base.text()?.unwrap_or("{}");
        let changed =
            keys::apply(before, key, change).with_context(|| format!("cannot change a key of {}", base.name))?;
        let Followed { text: document, copies } = diff::follow_changes(before, &changed, "");
        if let Some(copy) = copies.first() {
            bail!("{copy}; nothing was saved. Change both with `conclave secret edit {}`", quoted(&base.name));
        }
        if *document == before {
            return base.print_unchanged(output);
        }
        let saved = base.replace(&client, &document, args.force).await;
        if let Some(version) = saved.map_err(|error| explain_size(error, &document))? {
            return finish_put(&client, &version, expires::Change::Keep, output).await;
        }
    }
    bail!(
        "the update of {} conflicted with concurrent changes; nothing was saved. Run the command \
        again",
        args.secret_id
    )
}

fn suggest_json(error: anyhow::Error) -> anyhow::Error {
    if error.is::<EmptyValue>() { with_hint(error, EMPTY_HINT.to_owned()) } else { error }
}

/// The cluster's message names only the limit, which the new value alone does not exceed.
fn explain_size(error: anyhow::Error, document: &str) -> anyhow::Error {
    let size = document.len();
    let code = error.downcast_ref().and_then(client::Error::code);
    if code != Some(ErrorCode::Validation) || size <= SECRET_VALUE_BYTES {
        return error;
    }
    with_hint(error, format!("all keys together would take {size} bytes. Store this value in a separate secret"))
}

/// The state of a secret that a change is based on.
pub(super) struct Base {
    pub(super) arn: String,
    pub(super) name: String,
    /// `None` if the secret has no value yet.
    pub(super) current: Option<Secret>,
}

impl Base {
    pub(super) async fn read(client: &Client, secret_id: &str) -> anyhow::Result<Self> {
        match client.get_secret_value(secret_id).await {
            Ok(secret) => Ok(Self { arn: secret.arn.clone(), name: secret.name.clone(), current: Some(secret) }),
            Err(error) if error.reason() == Some(Reason::VersionNotFound) => {
                let SecretDescription { arn, name, .. } = client.describe_secret(secret_id).await?;
                Ok(Self { arn, name, current: None })
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Fails if the value is binary.
    pub(super) fn text(&self) -> anyhow::Result<Option<&str>> {
        self.current.as_ref().map(|secret| variables::text(&self.name, &secret.value)).transpose()
    }

    /// Stores a new version. Returns `None`, and stores nothing, if the secret has changed since it was read.
    pub(super) async fn replace(
        &self,
        client: &Client,
        text: &str,
        force: bool,
    ) -> anyhow::Result<Option<SecretVersion>> {
        let request = PutSecretValue::new(&self.arn, SecretValue::string(text)).refuse_if_rotating(!force);
        let request = request.expected_current_version_id(self.current.as_ref().map_or("", |it| &it.version_id));
        match client.put_secret_value(request).await {
            Err(error) if error.code() == Some(ErrorCode::PreconditionNotMet) => Ok(None),
            result => Ok(Some(result?)),
        }
    }

    pub(super) fn print_unchanged(&self, output: Output) -> anyhow::Result<()> {
        let mut json = json!({ "ARN": self.arn, "Name": self.name });
        let mut line = String::new();
        if let Some(Secret { version_id, version_stages, .. }) = &self.current {
            json["VersionId"] = json!(version_id);
            json["VersionStages"] = json!(version_stages);
            line = format!("{version_id} {}", version_stages.join(","));
        }
        json["Unchanged"] = json!(true);
        output.print_done(&json, &format!("{}: unchanged", self.name), &line)
    }
}

/// Fails as the cluster does for a rotating secret, for a command that must know before it writes.
pub(super) fn ensure_not_rotated(secret: &SecretDescription) -> Result<(), client::Error> {
    if secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled) {
        return Err(refused(ErrorCode::InvalidRequest, ApiError::SECRET_ROTATES.message.into_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::{ConnectionOptions, Environment};

    #[tokio::test]
    async fn empty_value_suggests_json() {
        let command = SetArgs::augment_args(clap::Command::new("set"));
        let matches = command.try_get_matches_from(["set", "db", "key", "--from-file", "/dev/null"]).unwrap();
        let args = clap::FromArgMatches::from_arg_matches(&matches).unwrap();
        let connection = Connection::find(ConnectionOptions::default(), Environment::from_process());
        assert_eq!(Box::pin(set(args, &connection, Output::Text)).await.unwrap_err().to_string(), EMPTY_HINT);
    }
}
