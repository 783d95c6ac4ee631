//! Warns when `iam bind-certificate` revives certificates that were revoked by unbinding their URI.

use std::time::Duration;

use client::Client;
use types::shell::quoted;

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, for_each_event, record_fields};
use crate::output::warn;

const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Searches the audit trail, which also covers removals by earlier releases. The state keeps no trace of them.
pub(super) async fn warn_if_revived(client: &Client, uri: &str) {
    let remedy = format!("run `conclave iam unbind-certificate {}`, and issue one with a new URI", quoted(uri));
    let search = tokio::time::timeout(SEARCH_TIMEOUT, last_unbinding(client, uri)).await;
    match search.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(None) => {}
        Ok(Some(time)) => warn(&format!(
            "{uri} was bound before, until it was unbound or its identity was removed at {time}. Every earlier \
             certificate with this URI now works again. If one was lost or leaked, {remedy}"
        )),
        Err(error) => warn(&format!(
            "cannot tell from the audit trail whether {uri} was bound before: {error}\nIf a certificate with this URI \
             was ever lost or leaked, {remedy}"
        )),
    }
}

/// Returns the time of the latest successful `UnbindCertificate`, which is also a step of `access remove`.
async fn last_unbinding(client: &Client, uri: &str) -> anyhow::Result<Option<String>> {
    let args = EventArgs {
        event: Some("UnbindCertificate".to_owned()),
        resource: Some(uri.to_owned()),
        ..EventArgs::default()
    };
    let mut times = Vec::new();
    let mut coverage = Coverage::default();
    for_each_event(client, &args, &mut coverage, |event| {
        let record = record_fields(&event);
        if record["errorCode"].is_null() {
            times.push(record["eventTime"].as_str().unwrap_or("an unknown time").to_owned());
        }
    })
    .await?;
    anyhow::ensure!(!times.is_empty() || !coverage.has_gaps(), "it has gaps");
    Ok(times.into_iter().max())
}
