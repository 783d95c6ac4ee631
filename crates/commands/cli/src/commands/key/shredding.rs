//! `conclave key shred-status`: reports where a key's material may remain.

use std::io::{self, Write};

use anyhow::Context;
use client::backups::{DescribeBackupsRequest, ListBackupsRequest, ListBackupsResponse, ListedBackup};
use client::{Client, Error, KeyRemains, NodeRemains, ShredStatus};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::output::Output;
use crate::output::format::whole_seconds;

const NO_BACKUPS: &str = "not configured";

/// Prints where the key's material may remain, on nodes and in backups.
pub(crate) async fn print(client: &Client, status: &ShredStatus, output: Output) -> anyhow::Result<()> {
    let backups = match scheduled_backups(client).await {
        Ok(None) => NO_BACKUPS.to_owned(),
        Ok(Some(listing)) => describe_listing(&listing, status.destroyed_index),
        Err(error) => format!("unknown: {error}"),
    };
    let dates = [status.destroyed_ms, status.deletion_ms].map(|ms| ms.map(date).transpose());
    let [destroyed, deletion] = dates;
    let destroyed = destroyed?;
    let deletion = deletion?;
    let nodes: Vec<Value> = status.nodes.iter().map(node_json).collect();
    let json = json!({
        "key_id": status.key_id,
        "destroyed": destroyed,
        "deletion_date": deletion,
        "gone": status.gone,
        "nodes": nodes,
        "backups": backups,
    });
    output.print(&json, |out| {
        match (destroyed.as_deref().map(whole_seconds), deletion.as_deref().map(whole_seconds)) {
            (Some(date), _) => writeln!(out, "{}: destroyed on {date}", status.key_id)?,
            (None, Some(date)) => writeln!(out, "{}: exists until {date}", status.key_id)?,
            (None, None) => writeln!(out, "{}: exists", status.key_id)?,
        }
        status.nodes.iter().try_for_each(|node| node_line(out, node))?;
        writeln!(out, "backups: {backups}")?;
        match status.gone {
            Some(true) => writeln!(out, "no file on any node contains its key material"),
            Some(false) => writeln!(out, "some files still contain its key material"),
            None => writeln!(out, "cannot determine whether any files contain its key material"),
        }
    })
}

/// Lists the backups at the schedule's destination. Returns `None` if no schedule is set.
async fn scheduled_backups(client: &Client) -> Result<Option<ListBackupsResponse>, Error> {
    if client.backups().describe_backups(DescribeBackupsRequest {}).await?.schedule.is_none() {
        return Ok(None);
    }
    Ok(Some(client.backups().list_backups(ListBackupsRequest {}).await?))
}

/// Describes the listed backups, after any that the listing cannot see.
fn describe_listing(listing: &ListBackupsResponse, destroyed_index: Option<u64>) -> String {
    let listed = describe(&listing.backups, destroyed_index);
    match (&listing.unlisted_versions, &listing.unlisted_storage) {
        (Some(reason), _) => format!("unknown for old object versions, because {reason}; otherwise, {listed}"),
        (None, Some(reason)) => {
            format!("unknown for storage that is not shared, because {reason}; otherwise, {listed}")
        }
        (None, None) => listed,
    }
}

/// Counts the backups that may contain the key: those taken before its destruction, those of other histories, and
/// all unreadable files.
fn describe(backups: &[ListedBackup], destroyed_index: Option<u64>) -> String {
    let may_have_key = |backup: &&ListedBackup| {
        backup.diverged || backup.log_index.zip(destroyed_index).is_none_or(|(index, destroyed)| index <= destroyed)
    };
    let unreadable =
        |backup: &ListedBackup| Some(format!("; {} is unreadable: {}", backup.name, backup.error.as_ref()?));
    let unreadable: String = backups.iter().filter_map(unreadable).collect();
    match backups.iter().filter(may_have_key).count() {
        0 => "none of the scheduled backups contains it".to_owned(),
        count => format!("{count} of the scheduled backups may contain it{unreadable}"),
    }
}

fn date(ms: u64) -> anyhow::Result<String> {
    let ms = i64::try_from(ms).context("date out of range")?;
    Ok(Timestamp::from_millisecond(ms)?.to_string())
}

fn node_json(node: &NodeRemains) -> Value {
    match &node.result {
        Ok(remains @ KeyRemains { log, checkpoints, snapshot, set_aside }) => json!({
            "id": node.id,
            "gone": is_shredded(remains),
            "log": log,
            "checkpoints": checkpoints,
            "snapshot": snapshot,
            "set_aside": set_aside,
        }),
        Err(reason) => json!({ "id": node.id, "gone": null, "unknown": reason }),
    }
}

fn node_line(out: &mut dyn Write, NodeRemains { id, result }: &NodeRemains) -> io::Result<()> {
    match result {
        Ok(remains) if is_shredded(remains) => writeln!(out, "node {id}: no key material remains"),
        Ok(KeyRemains { log, checkpoints, snapshot, set_aside }) => {
            let locations = [
                (*log, "the log"),
                (*checkpoints, "checkpoints"),
                (*snapshot, "an incoming snapshot"),
                (*set_aside > 0, "directories that were set aside"),
            ];
            let locations: Vec<&str> =
                locations.into_iter().filter_map(|(is_there, location)| is_there.then_some(location)).collect();
            writeln!(out, "node {id}: key material may remain in {}", locations.join(", "))
        }
        Err(why) => writeln!(out, "node {id}: unknown: {why}"),
    }
}

const fn is_shredded(remains: &KeyRemains) -> bool {
    !remains.log && !remains.checkpoints && !remains.snapshot && remains.set_aside == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unshared_storage_makes_the_answer_unknown() {
        let unlisted_storage = Some("node 4 does not see the latest backup".to_owned());
        let text = describe_listing(&ListBackupsResponse { unlisted_storage, ..Default::default() }, Some(10));
        assert!(text.starts_with("unknown") && text.contains("node 4"), "{text}");
    }

    #[test]
    fn renamed_and_unreadable_backups_may_contain_key() {
        const NEWER: &str = "conclave-7f0c1c9e-e1-i99.backup";
        let listed = |name: &str, log_index, error: Option<&str>| {
            let error = error.map(str::to_owned);
            describe(&[ListedBackup { name: name.to_owned(), log_index, error, ..ListedBackup::default() }], Some(10))
        };
        assert_eq!(listed(NEWER, Some(99), None), "none of the scheduled backups contains it");
        for name in ["monday.backup", NEWER] {
            assert_eq!(listed(name, Some(5), None), "1 of the scheduled backups may contain it");
        }
        let expected = format!("1 of the scheduled backups may contain it; {NEWER} is unreadable: Permission denied");
        assert_eq!(listed(NEWER, None, Some("Permission denied")), expected);
    }
}
