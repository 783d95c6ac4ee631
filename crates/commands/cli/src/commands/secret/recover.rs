//! `conclave secret recover`: brings back an earlier value, and says what else differs.

use std::time::SystemTime;

use clap::Args;
use client::console::DescribeSecretHistoryRequest;
use client::{Client, ErrorCode, RecoveredSecret};
use serde_json::{Value, json};
use types::{ApiError, Timestamp};

use super::expires;
use super::set::ensure_not_rotated;
use crate::error::{Incomplete, refused, with_hint};
use crate::output::format::{format_minute, format_timestamp};
use crate::output::{Output, stdio, warn};
use crate::period::{AgeOrTime, timestamp};

#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Secret name or ARN.
    secret_id: String,
    /// Age or time to recover, such as 2h or 2026-12-24T02:00Z.
    #[arg(long, value_name = "AGE|TIME")]
    at: AgeOrTime,
    /// Recover into a new secret with this name, leaving the original unchanged.
    #[arg(long = "as", value_name = "NEW")]
    new_name: Option<String>,
    /// Replace the value even if the secret has rotation enabled, or was rotated since.
    #[arg(long, conflicts_with = "new_name")]
    force: bool,
}

pub(super) async fn recover(client: &Client, args: RecoverArgs, output: Output) -> anyhow::Result<()> {
    let at = args.at.cluster_instant(client).await?;
    if args.new_name.is_none() && !args.force {
        match Box::pin(ensure_not_rotated_since(client, &args.secret_id, at)).await {
            Ok(()) => {}
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(error) if error.code() == Some(ErrorCode::AccessDenied) => {
                return Err(with_hint(error.into(), "pass --force to skip the check for rotation".to_owned()));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let has_own_name = args.new_name.is_none();
    let recovered = client.recover_secret(args.secret_id, at.as_millis(), args.new_name).await?;
    // A closed stdout must not hide the warnings.
    let printed = output.print_done(&to_json(&recovered), &describe(&recovered), &recovered.version_id);
    let is_recreated = has_own_name && recovered.differences.iter().any(|difference| difference.part == "arn");
    let (missing, others): (Vec<_>, Vec<_>) =
        recovered.differences.iter().partition(|it| is_recreated && ["rotation", "replicas"].contains(&&*it.part));
    for difference in others {
        warn(&stdio::escape(&difference.description));
    }
    Box::pin(expires::remind(client, &recovered.arn, output)).await;
    if missing.is_empty() {
        return printed;
    }
    let missing: Vec<_> = missing.iter().map(|difference| stdio::escape(&difference.description)).collect();
    Err(Incomplete(format!("the value was recovered, but {}", missing.join("; "))).into())
}

async fn ensure_not_rotated_since(client: &Client, secret_id: &str, at: Timestamp) -> Result<(), client::Error> {
    let secret = client.describe_secret(secret_id).await?;
    ensure_not_rotated(&secret)?;
    if secret.rotation.is_none() {
        return Ok(());
    }
    let request = DescribeSecretHistoryRequest { secret_id: secret.arn };
    let changed = client.console().describe_secret_history(request).await?.password_changed_date;
    if changed.and_then(|date| SystemTime::try_from(date).ok()).is_some_and(|changed| timestamp(changed) > at) {
        return Err(refused(ErrorCode::InvalidRequest, ApiError::REPLACED_BY_ROTATION.message.into_owned()));
    }
    Ok(())
}

fn to_json(recovered: &RecoveredSecret) -> Value {
    let is_from_backup = !recovered.backup.is_empty();
    let differences = recovered.differences.iter().map(|it| json!({ "Part": it.part, "Description": it.description }));
    json!({
        "ARN": recovered.arn,
        "Name": recovered.name,
        "VersionId": recovered.version_id,
        "Backup": is_from_backup.then_some(&recovered.backup),
        "BackupDate": is_from_backup.then(|| format_minute(recovered.backup_at_ms)),
        "PolicyRestored": recovered.policy_restored,
        "ValueCreatedDate": recovered.value_created_at_ms.map(date),
        "Differences": differences.collect::<Value>(),
    })
}

fn describe(recovered: &RecoveredSecret) -> String {
    let stored = recovered.value_created_at_ms.map(|at| format!(" of {}", date(at))).unwrap_or_default();
    let source = match recovered.backup.is_empty() {
        true => "the secret's history".to_owned(),
        false => format!("the backup taken at {}", date(recovered.backup_at_ms)),
    };
    let policy = if recovered.policy_restored { "; its resource policy was restored" } else { "" };
    format!(
        "{}: saved as version {}, with the value{stored} from {source}{policy}",
        recovered.name, recovered.version_id
    )
}

fn date(millis: u64) -> String {
    format_timestamp(Timestamp::from_millis(millis))
}
