//! `conclave audit verify` and `conclave audit anchors`.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use audit::{Anchor, Head};
use client::{NodeTrail, TrailChain, TrailFault};
use key_service::Barrier;
use serde_json::{Value, json};
use types::{ClusterId, NodeId, Timestamp};

use super::connect;
use crate::OpenBarrier;
use crate::arguments::{TrailCommand, VerifyArgs};
use crate::output::Output;

/// First word of a line with an anchor, and the number of its words.
const ANCHOR: &str = "conclave-anchor-1";
const ANCHOR_WORDS: usize = 9;

/// Runs a command that proves the audit trail.
pub(super) async fn run(command: TrailCommand, output: Output, open: OpenBarrier) -> anyhow::Result<()> {
    match command {
        TrailCommand::Verify(args) => match &args.offline {
            Some(copy) => report(&[offline(copy, &args, open)?], output),
            None => report(&connect(&args.connection)?.verify_trail().await?, output),
        },
        TrailCommand::Anchors { connection } => {
            let lines = connect(&connection)?.trail_anchors().await?;
            output.print(&json!({ "anchors": lines }), |out| lines.iter().try_for_each(|line| writeln!(out, "{line}")))
        }
    }
}

/// Verifies a copy of a node's trail, whose barrier terms `open` gets out of the node's keyring.
fn offline(copy: &Path, args: &VerifyArgs, open: OpenBarrier) -> anyhow::Result<NodeTrail> {
    let barrier = open(args.config.as_deref().context("--config is missing")?)?;
    let anchors = match &args.anchors {
        Some(path) => anchors(&crate::files::read_text(path)?, &barrier)?,
        None => Vec::new(),
    };
    let mut extract: Box<dyn Write> = match &args.extract {
        Some(path) => Box::new(BufWriter::new(new_file(path)?)),
        None => Box::new(std::io::sink()),
    };
    let (node, chains) = audit::NodeTrail::verify_copy(copy, Arc::new(barrier), &anchors, &mut extract)?;
    extract.flush()?;
    Ok(NodeTrail { id: node.0, result: Ok(chains.into_iter().map(chain).collect()) })
}

/// A file of the user's own. One that is there is not replaced.
fn new_file(path: &Path) -> anyhow::Result<File> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    opened.with_context(|| format!("cannot make {}", path.display()))
}

/// Reads lines of `conclave audit anchors`. Each must have its signature.
fn anchors(text: &str, barrier: &Barrier) -> anyhow::Result<Vec<Anchor>> {
    let line = |(number, line): (usize, &str)| {
        anchor(line, barrier).with_context(|| format!("line {} is no anchor of this cluster", number + 1))
    };
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()).map(line).collect()
}

fn anchor(line: &str, barrier: &Barrier) -> Option<Anchor> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [ANCHOR, cluster, node, sequence, hash, at, term, _, signature] = words[..] else { return None };
    let signed = words.get(..ANCHOR_WORDS - 3)?.join(" ");
    let is_signed =
        barrier.public_key(term.parse().ok()?)?.has_signed(signed.as_bytes(), &hex::decode(signature).ok()?);
    let is_ours = cluster.parse::<ClusterId>().is_ok_and(|cluster| cluster == barrier.cluster());
    let head = Head { sequence: sequence.parse().ok()?, hash: hex::decode(hash).ok()?.try_into().ok()? };
    let anchor = Anchor { node: NodeId(node.parse().ok()?), head, time: Timestamp::from_millis(at.parse().ok()?) };
    (is_signed && is_ours).then_some(anchor)
}

fn chain(types::TrailChain { node, first, last, anchors, fault }: types::TrailChain) -> TrailChain {
    let fault = fault.map(|types::TrailFault { sequence, after, what }| TrailFault {
        sequence,
        after_ms: after.as_millis(),
        what,
    });
    TrailChain { node: node.0, first, last, anchors, fault }
}

/// Prints what was found. A fault is a failure.
fn report(nodes: &[NodeTrail], output: Output) -> anyhow::Result<()> {
    let json: Vec<Value> = nodes.iter().map(node_json).collect();
    output.print(&json!({ "nodes": json }), |out| nodes.iter().try_for_each(|node| lines(out, node)))?;
    let is_wrong =
        |node: &NodeTrail| node.result.as_ref().map_or(true, |chains| chains.iter().any(|chain| chain.fault.is_some()));
    let wrong = nodes.iter().filter(|node| is_wrong(node)).count();
    anyhow::ensure!(wrong == 0, "the audit trail of {wrong} of {} nodes could not be proved", nodes.len());
    Ok(())
}

fn lines(out: &mut dyn Write, node: &NodeTrail) -> std::io::Result<()> {
    let id = node.id;
    let chains = match &node.result {
        Ok(chains) => chains,
        Err(error) => return writeln!(out, "node {id}: {error}"),
    };
    for TrailChain { node, first, last, anchors, fault } in chains {
        match fault {
            None => {
                writeln!(out, "node {id}: records {first} to {last} of node {node} are good, with {anchors} anchors")?
            }
            Some(TrailFault { sequence, after_ms, what }) => {
                writeln!(out, "node {id}: record {sequence} of node {node}, after {}: {what}", date(*after_ms))?;
            }
        }
    }
    Ok(())
}

fn date(ms: u64) -> String {
    let date = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    date.map(|date| date.to_string()).unwrap_or_default()
}

fn node_json(node: &NodeTrail) -> Value {
    match &node.result {
        Ok(chains) => json!({ "id": node.id, "chains": chains.iter().map(chain_json).collect::<Vec<_>>() }),
        Err(error) => json!({ "id": node.id, "error": error }),
    }
}

fn chain_json(TrailChain { node, first, last, anchors, fault }: &TrailChain) -> Value {
    let fault = fault.as_ref().map(|TrailFault { sequence, after_ms, what }| {
        json!({ "sequence": sequence, "after": date(*after_ms), "what": what })
    });
    json!({ "node": node, "first": first, "last": last, "anchors": anchors, "fault": fault })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_that_the_cluster_has_signed_are_anchors() {
        let barrier = Barrier::ephemeral(ClusterId([7; 16]));
        let hash = "ab".repeat(32);
        let signed = |text: &str| {
            let signature = hex::encode(barrier.sign(1, text.as_bytes()).unwrap());
            format!("{text} 1 {} {signature}", barrier.public_key(1).unwrap())
        };
        let good = signed(&format!("{ANCHOR} {} 2 300 {hash} 1700000000000", barrier.cluster()));
        let expected = Anchor {
            node: NodeId(2),
            head: Head { sequence: 300, hash: [0xab; 32] },
            time: Timestamp::from_millis(1_700_000_000_000),
        };
        assert_eq!(anchors(&format!("{good}\n\n{good}\n"), &barrier).unwrap(), [expected, expected]);
        let other = signed(&format!("{ANCHOR} {} 2 300 {hash} 1700000000000", ClusterId([8; 16])));
        for wrong in [good.replace(" 300 ", " 301 ").as_str(), &good[..good.len() - 2], &other, "conclave-anchor-1"] {
            assert!(anchors(wrong, &barrier).unwrap_err().to_string().contains("line 1"), "{wrong}");
        }
    }
}
