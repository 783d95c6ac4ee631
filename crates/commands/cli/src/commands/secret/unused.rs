//! `conclave secret unused`.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use client::{Client, SecretDescription};
use futures_util::{StreamExt, TryStreamExt, stream};
use inject::listing::{Filter, describe_all, predict_denial};
use serde_json::json;

use super::access::readers;
use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, MAX_SEARCHES, ensure_complete, for_each_event};
use crate::error::Incomplete;
use crate::output::format::{date, format_seconds};
use crate::output::{Output, Table, note, progress};
use crate::period::AgeOrTime;

/// Lists secrets that have not been read in any region for `days` days. The nodes count an open watch as a read. Secrets
/// created more recently count as used, and so do those that a rotator or the backup schedule needs.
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
    // The secret is irrelevant to this action.
    let confirmed = if matches!(predict_denial(client, "cloudtrail:LookupEvents", "any").await, Ok(None)) {
        confirm(client, &mut found, format!("{days}d").parse()?, &mut coverage).await.map(Some)
    } else {
        note("not checked for reads that were lost in a restore or a takeover, which needs cloudtrail:LookupEvents");
        Ok(None)
    };
    let complete = confirmed.as_ref().ok().copied().flatten();
    let json = found.iter().map(|secret| {
        json!({ "name": secret.name, "arn": secret.arn, "last_accessed_date": secret.last_read_date.map(date) })
    });
    let printed = output.print_table(
        &json!({ "secrets": json.collect::<Vec<_>>(), "complete": complete, "gaps": coverage.gaps_json() }),
        || {
            let last = |at: Option<SystemTime>| at.map_or_else(|| "never".to_owned(), format_seconds);
            let rows = found.iter().map(|secret| [secret.name.clone(), last(secret.last_read_date)]);
            Table::new(["NAME", "LAST USED"]).with(rows)
        },
        |out| found.iter().try_for_each(|secret| writeln!(out, "{}", secret.name)),
    );
    confirmed.map_err(|error| Incomplete(format!("cannot check the audit trail for gaps: {error:#}")))?;
    ensure_complete(complete != Some(false)).and(printed)
}

/// Drops the secrets that the trail shows to be in use. Returns whether the period has no gap.
///
/// A restore or a takeover loses the dates of reads, and these stay lost when the audit records are recovered. Only then is
/// a search for each secret worth its cost.
async fn confirm(
    client: &Client,
    unused: &mut Vec<SecretDescription>,
    since: AgeOrTime,
    coverage: &mut Coverage,
) -> anyhow::Result<bool> {
    let losses = EventArgs { event: Some("AuditGap".to_owned()), since: Some(since), ..EventArgs::default() };
    let mut may_lack_dates = false;
    for_each_event(client, &losses, coverage, |_| may_lack_dates = true).await?;
    if may_lack_dates && !unused.is_empty() {
        note("the cluster lost data in this period, so each secret is also looked up in the audit trail");
        let searches = stream::iter(unused.iter()).map(|secret| async move {
            let mut searched = Coverage::default();
            let is_used = !readers(client, &secret.arn, since, &mut searched).await?.is_empty();
            anyhow::Ok((is_used.then(|| secret.arn.clone()), searched))
        });
        let searches = progress::tracked("Searching", " secrets", searches.buffered(MAX_SEARCHES));
        let mut used = BTreeSet::new();
        for (arn, searched) in searches.try_collect::<Vec<_>>().await? {
            used.extend(arn);
            coverage.merge(searched);
        }
        unused.retain(|secret| !used.contains(&secret.arn));
    }
    Ok(coverage.report(None))
}
