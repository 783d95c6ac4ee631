//! `conclave cluster upgrade`: shows and controls the cluster version, which the code calls the level.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use clap::Subcommand;
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::Output;
use client::{Client, KnownLevels, NodeLevels, UpgradeStatus};
use serde_json::{Value, json};
use state::Level;

use super::restart_check::{self, RestartCheckArgs};

/// How long to wait for the nodes to rewrite their files after the level is reverted.
const REWRITE_TIMEOUT: Duration = Duration::from_mins(10);
/// Interval between progress checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Show the cluster version, each node's release and the next node to upgrade.
    Status {
        #[command(flatten)]
        connection: Connection,
    },
    /// Check that the nodes can restart one at a time. Exits 1 if that could lose the quorum.
    Check(RestartCheckArgs),
    /// Hold the cluster version until `finalize`, so that a downgrade stays possible.
    Hold {
        #[command(flatten)]
        connection: Connection,
    },
    /// Raise the cluster version now.
    ///
    /// Without this command, the cluster version is raised one day after the last node is upgraded. Once it is raised,
    /// nodes running the previous release are rejected.
    Finalize {
        #[command(flatten)]
        connection: Connection,
    },
    /// Lower the cluster version to allow a downgrade.
    ///
    /// Loses no data: the command fails and names whatever needs the current cluster version. You can then reinstall the
    /// previous release. The lowest cluster version is 7.
    Revert {
        #[command(flatten)]
        connection: Connection,
    },
}

pub(crate) async fn run(command: UpgradeCommand, output: Output) -> anyhow::Result<()> {
    let status = match command {
        UpgradeCommand::Status { connection } => connect(&connection)?.upgrade_status().await?,
        UpgradeCommand::Check(args) => return restart_check::run(&args, output).await,
        UpgradeCommand::Hold { connection } => connect(&connection)?.hold_upgrade().await?,
        UpgradeCommand::Finalize { connection } => connect(&connection)?.finalize_upgrade().await?,
        UpgradeCommand::Revert { connection } => revert(&connect(&connection)?).await?,
    };
    output.print(&status_json(&status), |out| write_status(out, &status))
}

/// Lowers the cluster's level, and waits until no node has files that require the higher level.
async fn revert(client: &Client) -> anyhow::Result<UpgradeStatus> {
    let status = client.upgrade_status().await?;
    // A previous revert may be unfinished.
    let level = if with_files_above(&status).next().is_some() { status.level + 1 } else { status.level };
    // A node of release 0.7.0 would accept this, and discard the secrets' label histories.
    anyhow::ensure!(
        level > Level::FLOOR.0,
        "the cluster version cannot be lowered below {}, which is that of release 0.7.0. Nothing was changed",
        Level::FLOOR
    );
    let started = Instant::now();
    loop {
        let status = client.revert_upgrade(level).await?;
        let is_done = with_files_above(&status).next().is_none() && status.nodes.iter().all(|node| node.result.is_ok());
        if is_done {
            return Ok(status);
        }
        anyhow::ensure!(
            started.elapsed() < REWRITE_TIMEOUT,
            "cluster version {level} was reverted, but some nodes have not finished rewriting their files. Run the \
             command again"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the nodes whose files need a higher level than the cluster's.
fn with_files_above(status: &UpgradeStatus) -> impl Iterator<Item = u64> {
    known(status).filter(move |(_, levels)| levels.in_files > status.level).map(|(id, _)| id)
}

fn known(status: &UpgradeStatus) -> impl Iterator<Item = (u64, &KnownLevels)> {
    status.nodes.iter().filter_map(|node| Some((node.id, node.result.as_ref().ok()?)))
}

/// Returns the highest level that any node supports.
fn newest(status: &UpgradeStatus) -> u32 {
    known(status).map(|(_, levels)| levels.newest).max().unwrap_or(status.level)
}

/// Returns the next node to upgrade, if any is behind the others.
fn next(status: &UpgradeStatus) -> Option<u64> {
    known(status).find(|(_, levels)| levels.newest < newest(status)).map(|(id, _)| id)
}

fn status_json(status: &UpgradeStatus) -> Value {
    let node = |NodeLevels { id, result }: &NodeLevels| {
        let levels = result.as_ref().ok();
        json!({
            "id": id,
            "version": levels.map(|levels| levels.version.as_str()),
            "oldest_level": levels.map(|levels| levels.oldest),
            "newest_level": levels.map(|levels| levels.newest),
            "level_in_files": levels.map(|levels| levels.in_files),
            "error": result.as_ref().err(),
        })
    };
    json!({
        "level": status.level,
        "held": status.held,
        "rises_in_seconds": status.rises_in.map(|left| left.as_secs()),
        "next": next(status),
        "nodes": status.nodes.iter().map(node).collect::<Vec<_>>(),
    })
}

fn write_status(out: &mut dyn Write, status: &UpgradeStatus) -> io::Result<()> {
    let nodes = capitalize(&releases(status).join(", "));
    write!(out, "cluster version: {}. {nodes}", status.level)?;
    let above = status.level + 1;
    match (next(status), status.rises_in) {
        (Some(id), _) => write!(out, ". Next: node {id}")?,
        (None, Some(left)) => {
            write!(out, ". Version {above} takes effect within {} h", left.as_secs().div_ceil(3_600).max(1))?
        }
        (None, None) => {}
    }
    if status.held && newest(status) > status.level {
        write!(out, ". Held: run `conclave cluster upgrade finalize` to move to version {above}")?;
    } else if status.held {
        write!(
            out,
            ". Held: after an upgrade, the version will not change until you run `conclave cluster upgrade finalize`"
        )?;
    }
    writeln!(out)?;
    with_files_above(status).try_for_each(|id| {
        writeln!(out, "node {id} still has version {above} files: run `conclave cluster upgrade revert` again")
    })
}

/// Describes each release and the nodes that run it, in node order.
fn releases(status: &UpgradeStatus) -> Vec<String> {
    let mut groups: Vec<(String, Vec<u64>)> = Vec::new();
    let mut silent = Vec::new();
    for NodeLevels { id, result } in &status.nodes {
        let release = match result {
            Ok(KnownLevels { version, oldest, newest, .. }) if oldest == newest => {
                format!("{version} (cluster version {newest})")
            }
            Ok(KnownLevels { version, oldest, newest, .. }) => {
                format!("{version} (cluster versions {oldest}-{newest})")
            }
            Err(reason) => {
                silent.push(reason.clone());
                continue;
            }
        };
        match groups.iter_mut().find(|(known, _)| *known == release) {
            Some((_, ids)) => ids.push(*id),
            None => groups.push((release, vec![*id])),
        }
    }
    groups.into_iter().map(|(release, ids)| format!("{} {release}", running(&ids))).chain(silent).collect()
}

fn running(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
    match &ids[..] {
        [others @ .., last] if !others.is_empty() => format!("nodes {} and {last} run", others.join(", ")),
        _ => format!("node {} runs", ids.concat()),
    }
}

fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, version: &str, oldest: u32, newest: u32) -> NodeLevels {
        let levels = KnownLevels { version: version.to_owned(), oldest, newest, in_files: 3 };
        NodeLevels { id, result: Ok(levels) }
    }

    fn rendered(status: &UpgradeStatus) -> String {
        let mut out = Vec::new();
        write_status(&mut out, status).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn status_groups_releases_and_names_next() {
        let nodes = vec![node(1, "0.10", 2, 4), node(2, "0.10", 2, 4), node(3, "0.9", 1, 3)];
        let mixed = UpgradeStatus { level: 3, held: false, rises_in: None, nodes };
        let expected = "cluster version: 3. Nodes 1 and 2 run 0.10 (cluster versions 2-4), \
                        node 3 runs 0.9 (cluster versions 1-3). Next: node 3\n";
        assert_eq!(rendered(&mixed), expected);
        assert_eq!(status_json(&mixed)["next"], 3);

        let silent = NodeLevels { id: 9, result: Err("node 9 is unreachable".to_owned()) };
        let nodes = vec![node(1, "0.9", 1, 3), node(2, "0.9", 1, 3), node(3, "0.9", 1, 3), silent];
        let whole = UpgradeStatus { nodes, ..mixed };
        assert_eq!(
            rendered(&whole),
            "cluster version: 3. Nodes 1, 2 and 3 run 0.9 (cluster versions 1-3), node 9 is unreachable\n"
        );
        assert_eq!(status_json(&whole)["nodes"][3]["error"], "node 9 is unreachable");
    }

    #[test]
    fn status_reports_pending_or_held_level() {
        let rises_in = Some(Duration::from_secs(3_601));
        let upgraded = UpgradeStatus { level: 3, held: false, rises_in, nodes: vec![node(1, "0.10", 2, 4)] };
        assert_eq!(
            rendered(&upgraded),
            "cluster version: 3. Node 1 runs 0.10 (cluster versions 2-4). Version 4 takes effect within 2 h\n"
        );
        let held = UpgradeStatus { held: true, rises_in: None, ..upgraded };
        assert!(rendered(&held).contains(". Held: run `conclave cluster upgrade finalize` to move to version 4"));
        let reverted = UpgradeStatus { level: 2, ..held };
        assert!(
            rendered(&reverted)
                .ends_with("\nnode 1 still has version 3 files: run `conclave cluster upgrade revert` again\n")
        );
    }

    #[test]
    fn hold_is_shown_before_and_during_an_upgrade() {
        for first in [node(1, "0.9", 1, 3), node(1, "0.10", 2, 4)] {
            let status =
                UpgradeStatus { level: 3, held: true, rises_in: None, nodes: vec![first, node(2, "0.9", 1, 3)] };
            assert!(rendered(&status).contains(". Held: "), "{}", rendered(&status));
        }
    }
}
