//! `conclave secret history`, `diff` and `rollback`.

use std::time::SystemTime;

use client::console::{ExplainOwnAccessRequest, NumberedVersion};
use client::identity::Timestamp;
use client::{Client, ErrorCode, UpdateSecretVersionStage};
use diff::{Change, Part};
use inject::fetch::{self, find_version, history};
use inject::{Source, Version};
use serde_json::json;
use types::report::Usage;
use types::shell::quoted;

use crate::error::Different;
use crate::output::format::format_seconds;
use crate::output::{Output, Table};

const CURRENT: &str = "AWSCURRENT";

/// Resolves a version to its ID. An ID needs no permission to list versions.
pub(crate) async fn version_id(client: &Client, secret_id: &str, version: Version) -> anyhow::Result<String> {
    match version {
        // A generated ID consists of hexadecimal digits and hyphens.
        Version::IdOrLabel(id) if id.chars().all(|c| c.is_ascii_hexdigit() || c == '-') => Ok(id),
        Version::IdOrLabel(text) => match history(client, secret_id).await {
            Ok(versions) => {
                let found = find_version(&versions, secret_id, &Version::IdOrLabel(text.clone()));
                // The server reports an unknown ID.
                Ok(found.map_or(text, |version| version.version_id.clone()))
            }
            Err(error)
                if error.downcast_ref::<client::Error>().and_then(client::Error::code)
                    == Some(ErrorCode::AccessDenied) =>
            {
                Ok(text)
            }
            Err(error) => Err(error),
        },
        version => Ok(find_version(&history(client, secret_id).await?, secret_id, &version)?.version_id.clone()),
    }
}

/// Returns the number of a version, if the caller may list versions. Causes no denied request, which could fire an alarm.
pub(super) async fn number(client: &Client, secret_id: &str, version_id: &str) -> Option<u64> {
    let action_names = vec!["secretsmanager:ListSecretVersionIds".to_owned()];
    let request = ExplainOwnAccessRequest { secret_id: secret_id.to_owned(), action_names };
    client.console().explain_own_access(request).await.ok().filter(|access| access.denials.is_empty())?;
    let versions = history(client, secret_id).await.ok()?;
    versions.iter().find(|version| version.version_id == version_id).map(|version| version.number)
}

/// Makes an unknown version number exit 1 instead of 4, as `diff` and `rollback` did in release 0.2.0.
fn with_released_exit_code(error: anyhow::Error, version: Option<&Version>) -> anyhow::Error {
    match (error.downcast_ref::<client::Error>(), version) {
        (Some(client::Error::Refused(refusal)), Some(Version::Number(_)))
            if refusal.code == Some(ErrorCode::ResourceNotFound) && refusal.request_id.is_none() =>
        {
            anyhow::anyhow!("{}", refusal.message)
        }
        _ => error,
    }
}

fn date(at: Option<Timestamp>) -> Option<String> {
    SystemTime::try_from(at?).ok().map(format_seconds)
}

pub(crate) async fn list(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    let versions = history(client, &secret_id).await?;
    let json = versions.iter().map(|version| {
        json!({
            "Number": version.number,
            "VersionId": version.version_id,
            "VersionStages": version.version_stages,
            "CreatedDate": date(version.created_date),
            "CreatedBy": version.created_by,
            "LastAccessedDate": date(version.last_accessed_date),
        })
    });
    let row = |version: &NumberedVersion| {
        let read = date(version.last_accessed_date).and_then(|date| Some(format!("read {}", date.get(..10)?)));
        let labels = Some(version.version_stages.join(",")).filter(|labels| !labels.is_empty());
        let cells =
            [Some(version.number.to_string()), date(version.created_date), version.created_by.clone(), labels, read];
        cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
    };
    output.print_table(
        &json!({ "Versions": json.collect::<Vec<_>>() }),
        || Table::new(["VERSION", "CREATED", "BY", "LABELS", "USE"]).with(versions.iter().map(row)),
        |out| Table::new([""; 5]).with(versions.iter().map(row)).write_rows(out),
    )
}

/// Compares two versions of a secret, or the current values of two secrets.
pub(crate) async fn changes(client: &Client, secret_id: &str, others: &[String]) -> anyhow::Result<Vec<Change>> {
    let own = |version| Source { secret_id: secret_id.to_owned(), version: Some(version) };
    let (from, to) = match others {
        [] => (own(Version::Label("AWSPREVIOUS".to_owned())), Source::current(secret_id)),
        [other] => (Source::current(secret_id), Source::current(other)),
        [from, to, ..] => (own(from.parse().map_err(Usage)?), own(to.parse().map_err(Usage)?)),
    };
    Ok(diff::between(&text(client, from).await?, &text(client, to).await?))
}

/// Fetches a value as text, hex-encoding binary values.
async fn text(client: &Client, source: Source) -> anyhow::Result<Part> {
    let read = fetch::read(client, &source).await;
    let value = read.map_err(|error| with_released_exit_code(error, source.version.as_ref()))?.value;
    Ok(value.expose_str().map_or_else(|| hex::encode(value.expose_bytes()), str::to_owned).into())
}

pub(crate) fn print_changes(changes: &[Change], reveal: bool, exit_code: bool, output: Output) -> anyhow::Result<()> {
    let shown = |part: &Option<Part>| part.as_ref().filter(|_| reveal).map(|part| part.to_string());
    let json = changes.iter().map(|change| {
        json!({ "Place": change.location, "Change": change.kind().1, "Before": shown(&change.before), "After": shown(&change.after) })
    });
    let row = |change: &Change| {
        let (sign, word) = change.kind();
        let parts: Vec<_> =
            [&change.before, &change.after].into_iter().filter_map(shown).map(|part| json!(part).to_string()).collect();
        [format!("{sign} {}", change.location), if reveal { parts.join(" -> ") } else { word.to_owned() }]
    };
    let table = Table::new([""; 2]).with(changes.iter().map(row));
    output.print(&json!({ "Changes": json.collect::<Vec<_>>() }), |out| table.write_rows(out))?;
    if exit_code && !changes.is_empty() { Err(Different.into()) } else { Ok(()) }
}

/// Moves AWSCURRENT to a version. Fails if the label was moved concurrently.
pub(crate) async fn roll_back(
    client: &Client,
    secret_id: &str,
    to: &Version,
    label_only: bool,
    output: Output,
) -> anyhow::Result<()> {
    let versions = history(client, secret_id).await?;
    let wanted = find_version(&versions, secret_id, to).map_err(|error| with_released_exit_code(error, Some(to)))?;
    let to = wanted.number;
    let current = versions.iter().find(|version| version.version_stages.iter().any(|label| label == CURRENT));
    let mut request = UpdateSecretVersionStage::new(secret_id, CURRENT).move_to_version_id(&wanted.version_id);
    if let Some(current) = current.filter(|current| current.number != to) {
        let is_rotated =
            !label_only && client.describe_secret(secret_id).await?.rotation.is_some_and(|rotation| rotation.enabled);
        anyhow::ensure!(
            !is_rotated,
            "{secret_id} has rotation enabled, and the database uses the password from version {}: run `conclave \
             secret rotation {} --rollback` to revert both the secret and the database during an unfinished \
             rotation, or pass `--label-only` to move only the label",
            current.number,
            quoted(secret_id)
        );
        request = request.remove_from_version_id(&current.version_id);
    }
    let changed = client.update_secret_version_stage(request).await?;
    let json = json!({ "ARN": changed.arn, "Name": changed.name, "Number": to, "VersionId": wanted.version_id });
    output.print_done(&json, &format!("version {to} of {} is now current", changed.name), &wanted.version_id)?;
    Box::pin(super::expires::remind(client, &changed.arn, output)).await;
    Ok(())
}
