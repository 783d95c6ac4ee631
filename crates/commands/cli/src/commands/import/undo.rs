//! Finds the commands that undo an import's updates.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use client::Client;
use client::console::DescribeSecretHistoryRequest;
use futures_util::{StreamExt, stream};
use import::{Action, Outcome, Report};
use inject::listing::predict_denial;

use crate::commands::secret::rollback::undo::command_at;

const MAX_IN_FLIGHT: usize = 16;

/// Returns one command for each top-level folder with updated secrets. `started` is used for a secret whose history
/// cannot be read or has no new version.
pub(super) async fn commands(client: &Client, report: &Report, started: SystemTime) -> Vec<String> {
    let updated = report.secrets.iter().filter(|secret| secret.action == Action::Update);
    let lookups = stream::iter(updated).map(|secret| async move {
        // After an import that stopped, the cluster is unlikely to respond.
        let before = if report.error.is_some() { None } else { Box::pin(before(client, secret)).await };
        (secret.name.as_str(), before.unwrap_or(started))
    });
    let found: Vec<_> = lookups.buffered(MAX_IN_FLIGHT).collect().await;
    let mut groups: BTreeMap<&str, (&str, SystemTime)> = BTreeMap::new();
    for (name, time) in found {
        let top = name.split_inclusive('/').next().unwrap_or(name);
        let (target, earliest) = groups.entry(top).or_insert((name, time));
        *target = common_target(target, name);
        *earliest = time.min(*earliest);
    }
    groups.into_values().map(|(target, time)| command_at(target, time)).collect()
}

/// Returns the moment before the import's first write to the secret. It is by the cluster's clock, which may differ from
/// this host's.
async fn before(client: &Client, secret: &Outcome) -> Option<SystemTime> {
    if predict_denial(client, "secretsmanager:ListSecretVersionIds", &secret.name).await.ok()?.is_some() {
        return None;
    }
    let request = DescribeSecretHistoryRequest { secret_id: secret.name.clone() };
    let history = client.console().describe_secret_history(request).await.ok()?;
    // An import can also move AWSCURRENT to an existing version, or write a version that does not become current.
    let earlier_writes = secret.versions.checked_sub(1)?;
    let created = history.versions.get(earlier_writes).and_then(|version| version.created_date);
    let moved = history.timeline.iter().nth_back(earlier_writes).and_then(|period| period.start_date);
    let written = created.into_iter().chain(moved).filter_map(|time| SystemTime::try_from(time).ok()).max()?;
    written.checked_sub(Duration::from_millis(1))
}

/// Returns the name if both are the same, and otherwise the deepest folder that contains both.
fn common_target<'n>(first: &'n str, second: &str) -> &'n str {
    let parts = first.split_inclusive('/').zip(second.split_inclusive('/'));
    let length = parts.take_while(|(first, second)| first == second).map(|(part, _)| part.len()).sum();
    &first[..length]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_the_deepest_common_folder() {
        assert_eq!(common_target("prod/shop/db", "prod/shop/db"), "prod/shop/db");
        assert_eq!(common_target("prod/shop/db", "prod/shop/db2"), "prod/shop/");
        assert_eq!(common_target("prod/shop/", "prod/shop2/db"), "prod/");
    }
}
