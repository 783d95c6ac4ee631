//! Keeps `iam bind-certificate` from reviving certificates that were revoked by unbinding their URI.

use std::time::Duration;

use client::Client;

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, for_each_event, record_fields};
use crate::prompt;

const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Requires confirmation unless the audit trail shows that the URI was never unbound. The state keeps no trace of that.
pub(super) async fn confirm(client: &Client, uri: &str) -> anyhow::Result<()> {
    let search = tokio::time::timeout(SEARCH_TIMEOUT, last_unbinding(client, uri)).await;
    let finding = match search.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(None) => return Ok(()),
        Ok(Some(time)) => format!("{uri} was unbound, or its identity was removed, at {time}"),
        Err(error) => format!("The audit trail cannot tell whether {uri} was bound before: {error}"),
    };
    let question = format!(
        "{finding}.\nEvery earlier certificate with this URI would work again. If one was lost or leaked, issue a \
         certificate with a new URI instead."
    );
    prompt::confirm(&question, "bind")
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
