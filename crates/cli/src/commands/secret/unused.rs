//! `conclave secret unused`.

use std::time::{Duration, SystemTime};

use client::Client;
use client::audit::SearchEventsRequest;
use inject::listing::{Filter, describe_all};
use serde_json::json;
use types::ErrorCode;

use crate::commands::audit::Coverage;
use crate::output::format::{date, format_seconds};
use crate::output::{Output, Table, note};

/// Lists secrets that have not been read in any region for `days` days. Secrets created more recently count as used,
/// and so do those that a rotator or the backup schedule needs.
pub(crate) async fn unused(client: &Client, days: u32, output: Output) -> anyhow::Result<()> {
    let age = Duration::from_secs(u64::from(days) * 86_400);
    let limit = SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH);
    let mut found = Vec::new();
    let mut listing = super::list::open(client, Filter::default()).await?;
    while let Some(page) = listing.next_page().await? {
        for secret in describe_all(client, page).await? {
            if !secret.has_dependents && secret.last_read_date.unwrap_or(secret.created_date) < limit {
                found.push(secret);
            }
        }
    }
    let mut coverage = Coverage::default();
    let complete = check_period(client, limit, &mut coverage).await?;
    let json = found.iter().map(|secret| {
        json!({ "name": secret.name, "arn": secret.arn, "last_accessed_date": secret.last_read_date.map(date) })
    });
    output.print_table(
        &json!({ "secrets": json.collect::<Vec<_>>(), "complete": complete, "gaps": coverage.gaps_json() }),
        || {
            let last = |at: Option<SystemTime>| at.map_or_else(|| "never".to_owned(), format_seconds);
            let rows = found.iter().map(|secret| [secret.name.clone(), last(secret.last_read_date)]);
            Table::new(["NAME", "LAST READ"]).with(rows)
        },
        |out| found.iter().try_for_each(|secret| writeln!(out, "{}", secret.name)),
    )
}

/// Returns whether the period has no gap, or `None` if the caller may not ask. The loss of a node's audit records can also
/// have taken the dates of its last reads.
async fn check_period(client: &Client, start: SystemTime, coverage: &mut Coverage) -> anyhow::Result<Option<bool>> {
    let start_time = Some(start.max(SystemTime::UNIX_EPOCH).into());
    let request = SearchEventsRequest { start_time, max_results: Some(1), ..SearchEventsRequest::default() };
    match client.audit().search_events(request).await {
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => {
            note(
                "without cloudtrail:LookupEvents, reads that were lost in a restore or a takeover cannot be ruled out",
            );
            Ok(None)
        }
        page => {
            coverage.add_page(&page?);
            Ok(Some(coverage.report(None)))
        }
    }
}
