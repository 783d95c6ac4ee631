//! `conclave secret history` and `rollback`.

use std::time::SystemTime;

use anyhow::Context;
use client::console::{ExplainOwnAccessRequest, NumberedVersion};
use client::identity::Timestamp;
use client::{Client, ErrorCode, UpdateSecretVersionStage};
use inject::Version;
use inject::fetch::{find_version, history};
use serde_json::json;
use types::shell::quoted;

use crate::output::format::format_seconds;
use crate::output::{Output, Table, note};

pub(super) const CURRENT: &str = "AWSCURRENT";
const PREVIOUS: &str = "AWSPREVIOUS";
const PENDING: &str = "AWSPENDING";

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

/// Makes an unknown version number exit 1 instead of 4, as the manual promises for `diff` and `rollback`.
pub(super) fn with_released_exit_code(error: anyhow::Error, version: Option<&Version>) -> anyhow::Error {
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
    if output != Output::Json
        && let Some((current, previous)) = labeled(&versions, CURRENT).zip(labeled(&versions, PREVIOUS))
        && previous.number > current.number
    {
        note(&format!(
            "note: rolled back from version {} to {}. The audit trail shows by whom: conclave audit lookup --event \
             UpdateSecretVersionStage --resource {}",
            previous.number,
            current.number,
            quoted(&secret_id)
        ));
    }
    output.print_table(
        &json!({ "Versions": json.collect::<Vec<_>>() }),
        || Table::new(["VERSION", "CREATED", "BY", "LABELS", "USE"]).with(versions.iter().map(row)),
        |out| Table::new([""; 5]).with(versions.iter().map(row)).write_rows(out),
    )
}

/// Moves AWSCURRENT to a version. Fails if the label was moved concurrently.
pub(crate) async fn roll_back(
    client: &Client,
    secret_id: &str,
    to: Option<&Version>,
    label_only: bool,
    output: Output,
) -> anyhow::Result<()> {
    let versions = history(client, secret_id).await?;
    let wanted = match to {
        Some(version) => {
            find_version(&versions, secret_id, version).map_err(|error| with_released_exit_code(error, to))?
        }
        None => one_back(&versions).with_context(|| {
            format!("{secret_id} has no earlier version: see `conclave secret history {}`", quoted(secret_id))
        })?,
    };
    let to = wanted.number;
    let current = labeled(&versions, CURRENT);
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
        anyhow::ensure!(
            label_only || !wanted.replaced_by_rotation,
            "a rotation has changed the password of {secret_id} since version {to}: run `conclave secret rotate {}` for \
             a new one, or pass `--label-only` if the database accepts that version",
            quoted(secret_id)
        );
        request = request.remove_from_version_id(&current.version_id).refuse_if_rotating(!label_only);
    }
    let changed = client.update_secret_version_stage(request).await?;
    let from = current.map(|current| current.number);
    let json = json!({
        "ARN": changed.arn,
        "Name": changed.name,
        "Number": to,
        "VersionId": wanted.version_id,
        "PreviousNumber": from,
    });
    let sentence = describe_rollback(&changed.name, from, to);
    // Scripts read the version ID from stdout.
    if output == Output::Text && !output.is_human_readable() {
        note(&sentence);
    }
    output.print_done(&json, &sentence, &wanted.version_id)?;
    Box::pin(super::expires::remind(client, &changed.arn, output)).await;
    Ok(())
}

/// Returns the version that the current one replaced. After a rollback that is a newer one, so this continues with the
/// next older version instead.
fn one_back(versions: &[NumberedVersion]) -> Option<&NumberedVersion> {
    let current = labeled(versions, CURRENT)?;
    let is_older = |version: &&NumberedVersion| version.number < current.number;
    let older = versions.iter().filter(is_older).filter(|version| !has_label(version, PENDING));
    labeled(versions, PREVIOUS).filter(is_older).or_else(|| older.max_by_key(|version| version.number))
}

pub(super) fn labeled<'v>(versions: &'v [NumberedVersion], label: &str) -> Option<&'v NumberedVersion> {
    versions.iter().find(|version| has_label(version, label))
}

fn has_label(version: &NumberedVersion, label: &str) -> bool {
    version.version_stages.iter().any(|own| own == label)
}

fn describe_rollback(name: &str, from: Option<u64>, to: u64) -> String {
    match from {
        Some(from) if from == to => format!("version {to} of {name} is already current"),
        Some(from) => format!(
            "version {to} of {name} is now current, instead of version {from}. To see what changed: conclave secret \
             diff {} {from} {to}",
            quoted(name)
        ),
        None => format!("version {to} of {name} is now current"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_goes_back_one_version() {
        for (labels, expected) in [
            (&["", PREVIOUS, CURRENT][..], Some(2)),
            (&["", CURRENT, PREVIOUS], Some(1)),
            (&[PREVIOUS, "", CURRENT], Some(1)),
            (&["", PENDING, CURRENT, PREVIOUS], Some(1)),
            (&[CURRENT, PREVIOUS], None),
            (&[], None),
        ] {
            let version = |(label, number): (&&str, u64)| NumberedVersion {
                number,
                version_stages: vec![(*label).to_owned()],
                ..Default::default()
            };
            let versions: Vec<_> = labels.iter().zip(1..).map(version).collect();
            assert_eq!(one_back(&versions).map(|version| version.number), expected, "{labels:?}");
        }
    }
}
