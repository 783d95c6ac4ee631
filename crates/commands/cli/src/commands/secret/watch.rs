//! `conclave secret watch`: prints a line for each change until interrupted.

use std::io::{self, Write};

use client::{Client, Watch, WatchEvent, WatchSecrets, WatchedSecret};
use inject::Denials;
use serde_json::{Map, Value, json};
use tokio::signal::ctrl_c;
use types::report::Usage;

use super::json::{description_json, secret_json};
use crate::error::grant::{self, Need};
use crate::output::{Output, note, stdio, warn};

const NOTHING_TO_WATCH: &str = "nothing to watch: specify secret names or --prefix; --prefix \"\" matches all secrets";
const VALUES_REQUIRE_JSON: &str = "--values requires --output json";
/// Maximum number of missing secrets that get a hint.
const MAX_HINTS: usize = 10;
const READ_VALUE: &str = "secretsmanager:GetSecretValue";

pub(crate) struct WatchOptions {
    pub(crate) secret_ids: Vec<String>,
    pub(crate) prefixes: Vec<String>,
    pub(crate) after: Option<u64>,
    pub(crate) values: bool,
    pub(crate) metadata: bool,
}

/// Prints changes until interrupted.
pub(crate) async fn watch(client: &Client, wanted: WatchOptions, output: Output) -> anyhow::Result<()> {
    if wanted.secret_ids.is_empty() && wanted.prefixes.is_empty() {
        return Err(Usage(NOTHING_TO_WATCH.to_owned()).into());
    }
    if wanted.values && output != Output::Json {
        return Err(Usage(VALUES_REQUIRE_JSON.to_owned()).into());
    }
    tokio::select! {
        ended = print(client, wanted, output) => ended,
        interrupted = ctrl_c() => Ok(interrupted?),
    }
}

async fn print(client: &Client, wanted: WatchOptions, output: Output) -> anyhow::Result<()> {
    let mut watch = begin(client, &wanted).await?;
    // A resumed stream ends its catch-up with `Synced` too, which must not repeat the warnings.
    let mut is_syncing = true;
    while let Some(event) = next(&mut watch).await? {
        match event {
            WatchEvent::Reset => is_syncing = true,
            WatchEvent::Synced if std::mem::take(&mut is_syncing) => report_missing(client, watch.missing()).await,
            _ => {}
        }
        let index = watch.position().index;
        let mut out = stdio::stdout();
        match output {
            Output::Json => {
                if let Some(line) = json_line(index, &event) {
                    serde_json::to_writer(&mut out, &line)?;
                    writeln!(out)?;
                }
            }
            Output::Text | Output::Table | Output::Csv => text_line(&mut out, index, &event)?,
        }
        out.flush()?;
    }
    Ok(())
}

async fn report_missing(client: &Client, missing: &[String]) {
    for secret_id in missing {
        warn(&format!("{secret_id} is missing or not permitted. It will be reported if it appears"));
    }
    let hinted = &missing[..missing.len().min(MAX_HINTS)];
    let denials = Denials::new(client, &[READ_VALUE], hinted.to_vec());
    for secret_id in hinted {
        // The watch reports an outage itself.
        let Ok(denial) = denials.predict(READ_VALUE, secret_id).await else { return };
        if let Some(hint) = denial.and_then(|message| grant::for_message(&message, Need::DeniedAction)) {
            note(&format!("hint: {hint}"));
        }
    }
}

/// Returns the next event, reporting interruptions on stderr.
async fn next(watch: &mut Watch) -> anyhow::Result<Option<WatchEvent>> {
    while let Some(event) = watch.next().await {
        match event? {
            WatchEvent::Interrupted(error) => note(&format!("the watch was interrupted, reconnecting: {error}")),
            event => return Ok(Some(event)),
        }
    }
    Ok(None)
}

/// Starts the watch. `--after` refers to an index in the cluster's current history, so a preliminary watch is used to
/// fetch the history's ID. Only that watch gets the full state, which shows the missing secrets.
async fn begin(client: &Client, wanted: &WatchOptions) -> anyhow::Result<Watch> {
    let mut request = WatchSecrets::default();
    for secret_id in &wanted.secret_ids {
        request = request.secret(secret_id);
    }
    for prefix in &wanted.prefixes {
        request = request.prefix(prefix);
    }
    if wanted.metadata {
        request = request.with_metadata_changes();
    }
    if let Some(index) = wanted.after {
        let mut first = client.watch(request.clone());
        while let Some(event) = next(&mut first).await? {
            if wanted.secret_ids.is_empty() || matches!(event, WatchEvent::Synced) {
                break;
            }
        }
        report_missing(client, first.missing()).await;
        let mut position = first.position().clone();
        position.index = index;
        request = request.after(position);
    }
    Ok(client.watch(if wanted.values { request.with_values() } else { request }))
}

fn text_line(out: &mut dyn Write, index: u64, event: &WatchEvent) -> io::Result<()> {
    match event {
        WatchEvent::Changed(changed) => {
            let line = format!("{index} changed {} {}", changed.secret.name, changed.current_version_id);
            // A secret without a value has no version.
            writeln!(out, "{}", line.trim_end())
        }
        WatchEvent::Gone { arn, name } => writeln!(out, "{index} gone {}", if name.is_empty() { arn } else { name }),
        WatchEvent::Reset => writeln!(out, "{index} reset"),
        _ => Ok(()),
    }
}

fn json_line(index: u64, event: &WatchEvent) -> Option<Value> {
    let (name, members) = match event {
        WatchEvent::Changed(changed) => ("changed", changed_json(changed)),
        WatchEvent::Gone { arn, name } => ("gone", Map::from_iter([member("ARN", arn), member("Name", name)])),
        WatchEvent::Reset => ("reset", Map::new()),
        WatchEvent::Synced => ("synced", Map::new()),
        WatchEvent::Progress => ("progress", Map::new()),
        _ => return None,
    };
    let mut line = Map::from_iter([("Index".to_owned(), json!(index)), member("Event", name)]);
    line.extend(members);
    Some(line.into())
}

fn member(name: &str, value: &str) -> (String, Value) {
    (name.to_owned(), value.into())
}

fn changed_json(changed: &WatchedSecret) -> Map<String, Value> {
    let mut members = Map::from_iter([("Secret".to_owned(), description_json(&changed.secret))]);
    if !changed.current_version_id.is_empty() {
        members.extend([member("CurrentVersionId", &changed.current_version_id)]);
    }
    if changed.is_refused {
        members.insert("ValueRefused".to_owned(), true.into());
    }
    members.extend(changed.value.iter().map(|value| ("Value".to_owned(), secret_json(value))));
    members
}
