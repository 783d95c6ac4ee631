//! `conclave audit verify` and `conclave audit anchors`.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use audit::{Anchor, Head, KNOWN_GAP, OfflineVerification};
use clap::{Args, Subcommand};
use cli::commands::{block_on, connect};
use cli::connection::Connection;
use cli::error::{Different, Inconclusive};
use cli::output::format::whole_seconds;
use cli::output::progress::report_progress;
use cli::output::{Output, stdio, warn};
use cli::period::{self, AgeOrTime, Written};
use client::{NodeTrail, TrailChain, TrailFault};
use files::read_text;
use key_service::Barrier;
use serde_json::{Value, json};
use types::format::{counted, exact_duration, grouped, node_list};
use types::text::BYTE_ORDER_MARK;
use types::{ClusterId, NodeId, Timestamp, VerifyProgress};

/// First word of an anchor line.
const ANCHOR: &str = "conclave-anchor-1";
const CLOCK_MARGIN: Duration = Duration::from_mins(5);
const ANCHOR_WORDS: usize = 9;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Subcommand)]
pub enum TrailCommand {
    /// Verify that no audit record was changed or removed.
    ///
    /// Exits 1 for tampering or damage, 3 if the only missing records are known gaps, such as those from a restore, a
    /// takeover, a lost node or an eviction, or 6 if a node could not be checked.
    Verify(Box<VerifyArgs>),
    /// Print the audit trail's signed anchors for safekeeping outside the cluster.
    Anchors {
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Verify only records since this age or time, such as 25h for a nightly check [default: the whole trail].
    #[arg(long, value_name = "AGE|TIME")]
    pub(crate) since: Option<AgeOrTime>,
    /// Verify a copy of a node's `audit` directory without contacting the cluster.
    #[arg(long, value_name = "DIR", requires = "config")]
    pub(crate) offline: Option<PathBuf>,
    /// Check the --offline copy against this saved output of `conclave audit anchors`.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) anchors: Option<PathBuf>,
    /// Configuration file of a node whose keyring can decrypt the --offline copy.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) config: Option<PathBuf>,
    /// Write the decrypted records to this new file. See the manual for the audit format.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) extract: Option<PathBuf>,
    /// Exit 0 if the only missing records are known gaps.
    #[arg(long)]
    pub(crate) allow_known_gaps: bool,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl VerifyArgs {
    /// Nodes count the period back from their own clocks, and a little later, so a time gets a margin.
    fn age(&self) -> Option<Duration> {
        self.since.map(|since| match *since {
            Written::Age(age) => age.duration(),
            Written::Time(_) => since.age(period::now()) + CLOCK_MARGIN,
        })
    }
}

pub fn run(command: TrailCommand, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(execute(command, output)))
}

async fn execute(command: TrailCommand, output: Output) -> anyhow::Result<()> {
    match command {
        TrailCommand::Verify(args) => {
            period::announce_until_now(args.since)?;
            let nodes = match &args.offline {
                Some(copy) => vec![offline(copy, &args, progress(output))?],
                None => online(&args, progress(output)).await?,
            };
            let json: Vec<Value> = nodes.iter().map(node_json).collect();
            output.print(&json!({ "nodes": json }), |out| nodes.iter().try_for_each(|node| lines(out, node)))?;
            verdict(&nodes, args.anchors.is_some(), args.allow_known_gaps)?;
            if output != Output::Json {
                writeln!(stdio::stdout(), "{}", summary(&nodes, args.since))?;
            }
            Ok(())
        }
        TrailCommand::Anchors { connection } => {
            let lines = connect(&connection)?.trail_anchors().await?;
            if lines.is_empty() {
                warn("the cluster has no anchors yet. Nodes add them every second");
            }
            output.print(&json!({ "anchors": lines }), |out| lines.iter().try_for_each(|line| writeln!(out, "{line}")))
        }
    }
}

/// Returns a function that prints the progress of a long verification.
fn progress(output: Output) -> impl FnMut(u64, u64) {
    let mut printed = Instant::now();
    move |verified, total| {
        if printed.elapsed() >= PROGRESS_INTERVAL {
            report_progress(output, &format!("verified {} of {} records", grouped(verified), grouped(total)));
            printed = Instant::now();
        }
    }
}

async fn online(args: &VerifyArgs, progress: impl FnMut(u64, u64)) -> anyhow::Result<Vec<NodeTrail>> {
    let verified = connect(&args.connection)?.verify_trail_with(args.age(), progress).await;
    verified.map_err(|error| match error {
        client::Error::Refused(_) => error.into(),
        _ => anyhow::Error::from(error).context(Inconclusive),
    })
}

/// Verifies a copy of a node's audit trail. `open` loads the barrier keys from the node's keyring.
fn offline(copy: &Path, args: &VerifyArgs, mut progress: impl FnMut(u64, u64)) -> anyhow::Result<NodeTrail> {
    let (barrier, days) = server::barrier(args.config.as_deref().context("--config is missing")?)?;
    let anchors = match &args.anchors {
        Some(path) => anchors(&read_text(path)?, &barrier).with_context(|| path.display().to_string())?,
        None => {
            warn("without --anchors, a chain that was rewritten or truncated cannot be detected");
            Vec::new()
        }
    };
    let mut extract: Box<dyn Write> = match &args.extract {
        Some(path) => Box::new(BufWriter::new(new_file(path)?)),
        None => Box::new(std::io::sink()),
    };
    let failed = || format!("cannot verify {}", copy.display());
    let mut verification =
        OfflineVerification::open(copy, Arc::new(barrier), anchors, days, args.age()).with_context(failed)?;
    let chains = loop {
        match verification.step(&mut extract).with_context(failed)? {
            VerifyProgress::Unfinished { verified, total } => progress(verified, total),
            VerifyProgress::Finished(chains) => break chains,
        }
    };
    extract.flush()?;
    Ok(NodeTrail { id: verification.node().0, result: Ok(chains.into_iter().map(chain).collect()) })
}

/// Creates a file with mode 0600. Fails if it already exists.
fn new_file(path: &Path) -> anyhow::Result<File> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    opened.with_context(|| format!("cannot create {}", path.display()))
}

/// Parses the output of `conclave audit anchors`, as text or JSON. Every line must have a valid signature.
fn anchors(text: &str, barrier: &Barrier) -> anyhow::Result<Vec<Anchor>> {
    let lines: Vec<String> = if text.trim_start().starts_with('{') {
        let mut document: Value = serde_json::from_str(text).context("it is not valid JSON")?;
        serde_json::from_value(document["anchors"].take()).context("it has no `anchors` list")?
    } else {
        // Concatenated files can have a byte-order mark in the middle.
        text.replace("\r\n", "\n").split(['\n', '\r']).map(|line| line.replace(BYTE_ORDER_MARK, "")).collect()
    };
    let numbered = (1..).zip(&lines).filter(|(_, line)| !line.trim().is_empty());
    let parse = |(number, line): (usize, &String)| anchor(line, barrier).with_context(|| format!("line {number}"));
    let anchors = numbered.map(parse).collect::<anyhow::Result<Vec<_>>>()?;
    anyhow::ensure!(!anchors.is_empty(), "it contains no anchors. Save the output of `conclave audit anchors`");
    Ok(anchors)
}

fn anchor(line: &str, barrier: &Barrier) -> anyhow::Result<Anchor> {
    let malformed = || anyhow::anyhow!("not a valid anchor: expected {ANCHOR_WORDS} words, starting with {ANCHOR}");
    let words: Vec<&str> = line.split_whitespace().collect();
    let [ANCHOR, cluster, node, sequence, hash, at, term, _, signature] = words[..] else { return Err(malformed()) };
    let parse = || {
        let head = Head { sequence: sequence.parse().ok()?, hash: hex::decode(hash).ok()?.try_into().ok()? };
        let anchor = Anchor { node: NodeId(node.parse().ok()?), head, time: Timestamp::from_millis(at.parse().ok()?) };
        Some((anchor, cluster.parse::<ClusterId>().ok()?, term.parse::<u32>().ok()?, hex::decode(signature).ok()?))
    };
    let (anchor, cluster, term, signature) = parse().ok_or_else(malformed)?;
    anyhow::ensure!(cluster == barrier.cluster(), "the anchor belongs to another cluster, {cluster}");
    let key = barrier.public_key(term);
    let key = key.with_context(|| format!("it is signed with barrier key term {term}, which is not in the keyring"))?;
    let signed = words[..ANCHOR_WORDS - 3].join(" ");
    anyhow::ensure!(
        key.verify_signature(signed.as_bytes(), &signature),
        "the signature of the anchor is invalid: the line was modified, so use another copy of the anchors"
    );
    Ok(anchor)
}

fn chain(types::TrailChain { node, first, last, anchors, fault }: types::TrailChain) -> TrailChain {
    let fault = fault.map(|types::TrailFault { sequence, after, what }| TrailFault {
        sequence,
        after_ms: after.as_millis(),
        what,
    });
    TrailChain { node: node.0, first, last, anchors, fault }
}

fn is_known_gap(fault: &TrailFault) -> bool {
    fault.what.starts_with(KNOWN_GAP)
}

/// Turns the findings into the exit status.
fn verdict(nodes: &[NodeTrail], has_anchors_file: bool, allow_known_gaps: bool) -> anyhow::Result<()> {
    let has_failed = |node: &&NodeTrail| match &node.result {
        Ok(chains) => {
            let mut faults = chains.iter().filter_map(|chain| chain.fault.as_ref());
            !has_own_records(node.id, chains) || faults.any(|fault| !is_known_gap(fault))
        }
        Err(_) => false,
    };
    let failed = nodes.iter().filter(has_failed).count();
    anyhow::ensure!(
        !nodes.is_empty(),
        "no node reported a verification result for its audit trail. Check `conclave cluster status`, then retry"
    );
    anyhow::ensure!(
        failed == 0,
        "audit trail verification failed on {failed} of {}. To distinguish disk damage from tampering, \
         run `conclave cluster health` and see \"Verify the trail\" in the manual",
        counted(nodes.len(), "node")
    );
    let unchecked: Vec<u64> = nodes.iter().filter(|node| node.result.is_err()).map(|node| node.id).collect();
    if !unchecked.is_empty() {
        let error =
            anyhow::anyhow!("{} could not be checked. See `conclave cluster health`, then retry", node_list(unchecked));
        return Err(error.context(Inconclusive));
    }
    let chains = || nodes.iter().filter_map(|node| node.result.as_ref().ok()).flatten();
    let has_matched = chains().any(|chain| chain.anchors > 0);
    anyhow::ensure!(
        has_matched || !has_anchors_file,
        "none of the anchors refers to a record in this copy, so they \
        verify nothing. Check that --anchors names the right file"
    );
    if allow_known_gaps || chains().all(|chain| chain.fault.is_none()) {
        return Ok(());
    }
    warn("the audit trail has known gaps, but shows no tampering or damage. See --allow-known-gaps");
    Err(Different.into())
}

/// Returns whether the trail contains the node's own records. A node writes a record at every startup, so a trail
/// without any is incomplete.
fn has_own_records(id: u64, chains: &[TrailChain]) -> bool {
    chains.iter().any(|chain| chain.node == id && chain.last > 0)
}

fn lines(out: &mut dyn Write, node: &NodeTrail) -> std::io::Result<()> {
    let id = node.id;
    let chains = match &node.result {
        Ok(chains) => chains,
        Err(error) => return writeln!(out, "node {id}: {error}"),
    };
    let intact = || chains.iter().filter(|chain| chain.last > 0 && chain.fault.as_ref().is_none_or(is_known_gap));
    let authors: Vec<_> = intact().map(|chain| chain.node).collect();
    if !authors.is_empty() {
        let anchors = counted(intact().map(|chain| chain.anchors).sum::<u64>(), "anchor");
        writeln!(out, "node {id}: the records of {} are intact, with {anchors}", node_list(authors))?;
    }
    for TrailChain { node, fault, .. } in chains {
        match fault {
            None => {}
            Some(TrailFault { sequence: 0 | 1, what, .. }) => {
                writeln!(out, "node {id}: records of node {node}: {what}")?
            }
            Some(TrailFault { sequence, after_ms: 0, what }) => {
                writeln!(out, "node {id}: record {sequence} of node {node}: {what}")?;
            }
            Some(TrailFault { sequence, after_ms, what }) => {
                let after = whole_seconds(&date(*after_ms));
                writeln!(out, "node {id}: record {sequence} of node {node}, after {after}: {what}")?;
            }
        }
    }
    if !has_own_records(id, chains) {
        writeln!(out, "node {id}: the audit trail contains no records from this node")?;
    }
    Ok(())
}

/// Summarizes a successful verification.
fn summary(nodes: &[NodeTrail], period: Option<AgeOrTime>) -> String {
    let chains = nodes.iter().filter_map(|node| node.result.as_ref().ok()).flatten();
    let limitation = match chains.clone().all(|chain| chain.anchors == 0) {
        true => " No anchor was checked, so a rewritten or truncated trail would also pass.",
        false => "",
    };
    let exception = match chains.filter(|chain| chain.fault.is_some()).count() {
        0 => "",
        _ => ", except for known gaps",
    };
    let period = match period {
        Some(AgeOrTime(Written::Age(age))) => format!(" of the last {}", exact_duration(age.duration())),
        Some(AgeOrTime(Written::Time(time))) => format!(" since {}", date(time.timestamp.as_millis())),
        None => String::new(),
    };
    format!("Verified {}: the audit trail{period} is intact{exception}.{limitation}", counted(nodes.len(), "node"))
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
    let fault = fault.as_ref().map(|fault @ TrailFault { sequence, after_ms, what }| {
        json!({ "sequence": sequence, "after": date(*after_ms), "what": what, "known_gap": is_known_gap(fault) })
    });
    json!({ "node": node, "first": first, "last": last, "anchors": anchors, "fault": fault })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_require_valid_cluster_signature() {
        let barrier = Barrier::ephemeral(ClusterId([7; 16]));
        let hash = "ab".repeat(32);
        let signed = |text: &str| {
            let signature = hex::encode(barrier.sign(1, text.as_bytes()).unwrap());
            format!("{text} 1 {} {signature}", barrier.public_key(1).unwrap())
        };
        let valid = signed(&format!("{ANCHOR} {} 2 300 {hash} 1700000000000", barrier.cluster()));
        let expected = Anchor {
            node: NodeId(2),
            head: Head { sequence: 300, hash: [0xab; 32] },
            time: Timestamp::from_millis(1_700_000_000_000),
        };
        for saved in [
            format!("{valid}\n\n{valid}\n"),
            format!("{valid}\r\n\u{feff}{valid}\r\n"),
            format!("{valid}\r{valid}"),
            json!({ "anchors": [valid, valid] }).to_string(),
        ] {
            assert_eq!(anchors(&saved, &barrier).unwrap(), [expected, expected]);
        }
        for empty in ["", " \r\n\n", r#"{"anchors": []}"#] {
            assert!(anchors(empty, &barrier).unwrap_err().to_string().contains("no anchors"), "{empty}");
        }
        let other = signed(&format!("{ANCHOR} {} 2 300 {hash} 1700000000000", ClusterId([8; 16])));
        for wrong in [valid.replace(" 300 ", " 301 ").as_str(), &valid[..valid.len() - 2], &other, "conclave-anchor-1"]
        {
            assert!(anchors(wrong, &barrier).unwrap_err().to_string().contains("line 1"), "{wrong}");
        }
    }

    #[test]
    fn exit_status_distinguishes_failures_from_gaps() {
        let chain = |node, anchors, what: Option<&str>| {
            let fault = what.map(|what| TrailFault { sequence: 10, after_ms: 1, what: what.to_owned() });
            TrailChain { node, first: 1, last: 9, anchors, fault }
        };
        let judge = |chains, allow| verdict(&[NodeTrail { id: 101, result: Ok(chains) }], true, allow);
        let own = chain(101, 1, None);
        let gap = chain(1, 1, Some(&format!("{KNOWN_GAP}lost")));
        assert!(judge(vec![own.clone(), gap.clone()], false).unwrap_err().is::<Different>());
        assert!(judge(vec![own.clone(), gap.clone()], true).is_ok());
        let tampered = vec![own, gap, chain(2, 0, Some("records are missing"))];
        for chains in [Vec::new(), vec![chain(1, 1, None)], vec![chain(101, 0, None)], tampered] {
            assert!(!judge(chains, true).unwrap_err().is::<Different>());
        }
    }

    #[test]
    fn silent_node_is_inconclusive_but_hides_no_failure() {
        let silent = NodeTrail { id: 1, result: Err("node 1 is not responding".to_owned()) };
        let empty = NodeTrail { id: 2, result: Ok(Vec::new()) };
        let nodes = [silent, empty];
        assert!(verdict(&nodes[..1], false, true).unwrap_err().is::<Inconclusive>());
        assert!(!verdict(&nodes, false, true).unwrap_err().is::<Inconclusive>());
    }

    #[test]
    fn report_has_one_line_per_node_and_problem() {
        let chain = |node, fault| TrailChain { node, first: 1 << 50, last: 1 << 51, anchors: 2, fault };
        let report = |node: &NodeTrail| {
            let mut out = Vec::new();
            lines(&mut out, node).unwrap();
            String::from_utf8(out).unwrap()
        };
        let intact = NodeTrail { id: 1, result: Ok(vec![chain(1, None), chain(2, None)]) };
        assert_eq!(report(&intact), "node 1: the records of nodes 1, 2 are intact, with 4 anchors\n");
        assert_eq!(summary(&[intact], None), "Verified 1 node: the audit trail is intact.");
        let unanchored = NodeTrail { id: 1, result: Ok(vec![TrailChain { anchors: 0, ..chain(1, None) }]) };
        assert!(summary(&[unanchored], None).contains("No anchor was checked"));

        let fault = TrailFault { sequence: 7, after_ms: 1_250, what: "it was modified".to_owned() };
        assert_eq!(
            report(&NodeTrail { id: 1, result: Ok(vec![chain(1, None), chain(2, Some(fault))]) }),
            "node 1: the records of node 1 are intact, with 2 anchors\n\
             node 1: record 7 of node 2, after 1970-01-01T00:00:01Z: it was modified\n"
        );
    }
}
