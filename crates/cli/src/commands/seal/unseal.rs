//! `conclave operator unseal`: what was typed once is given to every sealed node.
//!
//! A sealed node may not know its cluster. The first one that is open names the others, which then get the same.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::{Duration, Instant};

use proto::cluster::v1 as pb;
use proto::cluster::v1::credential::Credential;
use serde_json::{Value, json};

use super::args::AttendedArgs;
use super::nodes::{Nodes, Told};
use super::{credential, display};
use crate::output::{Output, stdio};
use crate::prompt::{self, Shares};

/// Time for a node that was unsealed to answer as an open one, which is when it names the others.
const OPENING_TIME: Duration = Duration::from_secs(20);
/// Time for an open node that says that it is in no cluster: it may have looked into its log a moment too early.
const JOINING_TIME: Duration = Duration::from_secs(1);
/// Pause between two looks at it.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// Unseals all nodes of the cluster.
///
/// # Errors
/// With the names of the nodes that are still sealed.
pub(super) async fn unseal(nodes: &mut Nodes, attended: AttendedArgs, output: Output) -> anyhow::Result<()> {
    let mut unsealing = Unsealing {
        nodes,
        output,
        given: Vec::new(),
        taken: BTreeMap::new(),
        opened: BTreeSet::new(),
        answers: Vec::new(),
    };
    let told = if attended.with_shares {
        unsealing.with_shares().await?
    } else if attended.with_passphrase > 0 {
        let passphrase = prompt::passphrase()?;
        unsealing.give(Some(credential(Credential::Passphrase(passphrase.to_vec())))).await?
    } else {
        unsealing.give(None).await?
    };
    unsealing.end(&told).await
}

struct Unsealing<'a> {
    nodes: &'a mut Nodes,
    output: Output,
    /// Passphrases and shares in the order in which they were typed; `None` has a node try its own providers.
    given: Vec<Option<pb::Credential>>,
    /// The number of them that each node has been given, by its address.
    taken: BTreeMap<String, usize>,
    /// The addresses of the nodes that this command has opened.
    opened: BTreeSet<String>,
    /// The last answer of each node that was given something.
    answers: Vec<(String, Result<pb::SealStatusResponse, String>)>,
}

impl Unsealing<'_> {
    /// Asks for shares until no node is sealed that can be reached.
    async fn with_shares(&mut self) -> anyhow::Result<Vec<Told>> {
        let mut told = self.nodes.look().await;
        let providers = told.iter().filter_map(|told| told.status.as_ref().ok()).flat_map(|status| &status.providers);
        let mut shares = Shares::of(providers.map(|provider| provider.id.as_str()));
        while told.iter().any(|told| self.is_sealed(told)) {
            let Some(share) = shares.next()? else { break };
            let before = self.answers.len();
            told = self.give(Some(credential(Credential::Share(share.to_string())))).await?;
            if self.answers[before..].iter().all(|(_, answer)| answer.is_err()) {
                shares.was_refused();
            }
        }
        Ok(told)
    }

    /// Gives every sealed node the new credential. A node that becomes known by it gets the earlier ones too.
    async fn give(&mut self, credential: Option<pb::Credential>) -> anyhow::Result<Vec<Told>> {
        self.given.push(credential);
        let mut told = self.nodes.look().await;
        loop {
            let mut has_opened = false;
            let mut was_given = false;
            for node in told.iter().filter(|told| self.is_sealed(told)).cloned().collect::<Vec<_>>() {
                while let Some(next) = self.next_for(&node.address) {
                    was_given = true;
                    if self.give_one(&node.address, next).await? {
                        has_opened = true;
                        break;
                    }
                }
            }
            if !was_given {
                return Ok(told);
            }
            told = if has_opened { self.until_one_is_open().await } else { self.nodes.look().await };
        }
    }

    fn next_for(&mut self, address: &str) -> Option<Option<pb::Credential>> {
        let taken = self.taken.entry(address.to_owned()).or_default();
        let next = self.given.get(*taken)?.clone();
        *taken += 1;
        Some(next)
    }

    /// Returns whether the node is open now.
    async fn give_one(&mut self, address: &str, credential: Option<pb::Credential>) -> anyhow::Result<bool> {
        let answer = self.nodes.unseal(address, credential).await.map_err(|error| error.message().to_owned());
        if self.output != Output::Json {
            let mut out = stdio::stdout();
            match &answer {
                Ok(status) => display::write_status(&mut out, address, status)?,
                Err(error) => writeln!(out, "{address}: {error}")?,
            }
            out.flush()?;
        }
        let is_open = answer.as_ref().is_ok_and(|status| !status.sealed);
        if is_open {
            self.opened.insert(address.to_owned());
        }
        self.answers.push((address.to_owned(), answer));
        Ok(is_open)
    }

    /// A node that was opened stops as a sealed one and begins to serve, so for a moment it says nothing, or does not
    /// know yet that it has a cluster.
    async fn until_one_is_open(&mut self) -> Vec<Told> {
        let begun = Instant::now();
        loop {
            let told = self.nodes.look().await;
            let is_open = |told: &Told| !told.is_sealed() && !told.is_silent();
            let is_alone = |told: &Told| told.status.as_ref().is_ok_and(|status| status.barrier_term == 0);
            let is_settled = told.iter().any(|told| is_open(told) && !is_alone(told));
            let has_time = begun.elapsed() < if told.iter().any(is_open) { JOINING_TIME } else { OPENING_TIME };
            if is_settled || !has_time {
                return told;
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    fn is_sealed(&self, told: &Told) -> bool {
        told.is_sealed() && !self.opened.contains(&told.address)
    }

    /// Prints the status for programs, and names the nodes that are still sealed.
    async fn end(self, told: &[Told]) -> anyhow::Result<()> {
        if self.output == Output::Json {
            let mut last: Vec<&(String, Result<pb::SealStatusResponse, String>)> = Vec::new();
            for answer in &self.answers {
                last.retain(|(address, _)| *address != answer.0);
                last.push(answer);
            }
            let node = |(address, answer): &(String, Result<pb::SealStatusResponse, String>)| match answer {
                Ok(status) => display::status_json(address, Ok(status)),
                Err(error) => json!({ "endpoint": address, "error": error }),
            };
            let nodes: Vec<Value> = last.into_iter().map(node).collect();
            self.output.print(&json!({ "nodes": nodes }), |_| Ok(()))?;
        }
        let is_silent = |told: &&Told| told.is_silent() && !self.opened.contains(&told.address);
        // A node that the command line does not name may be away, as long as the others do not say that it is sealed.
        let sealed_by_others = match told.iter().filter(is_silent).any(|told| told.was_found) {
            true => self.nodes.sealed_members().await,
            false => BTreeSet::new(),
        };
        let is_left = |told: &&Told| {
            let is_named = !told.was_found || told.id.is_some_and(|id| sealed_by_others.contains(&id));
            self.is_sealed(told) || (is_silent(told) && is_named && !told.is_departed)
        };
        let name = |told: &Told| match told.is_silent() {
            true => format!("{}, which does not answer", told.name()),
            false => told.name(),
        };
        let left: Vec<String> = told.iter().filter(is_left).map(name).collect();
        anyhow::ensure!(left.is_empty(), "still sealed: {}", left.join("; "));
        Ok(())
    }
}
