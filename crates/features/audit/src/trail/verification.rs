//! Verifies a running node's trail, or an offline copy, in steps.
//!
//! A node remembers where each verification has got to, but works on it only during a request. It therefore stops within
//! one step when its caller does.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use key_service::Barrier;
use parking_lot::Mutex;
use types::{NodeId, Timestamp, VerifyProgress, VerifyStep};

use crate::gaps::{Gap, GapCause};
use crate::store::catalog::Catalog;
use crate::store::files::Store;
use crate::trail::completeness::ALL_TIME;
use crate::trail::node::NodeTrail;
use crate::trail::read::unreadable;
use crate::trail::shared::TrailCore;
use crate::unavailable::Unavailable;
use crate::verify::chain::{Anchor, Expected, cutoff};
use crate::verify::pass::Pass;

/// Duration of a step. Tests pause after every run.
const STEP_TIME: Duration = if cfg!(test) { Duration::ZERO } else { Duration::from_secs(2) };
/// How long the first step waits for a replication round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(15);
/// Number of verifications that a node remembers.
const MAX_VERIFICATIONS: usize = 32;
/// How far other nodes' records may lag behind the newest record in an offline copy of a trail.
const COPY_LAG: Duration = Duration::from_mins(1);

/// Verifications by ID, most recently used first. Finished ones stay, so that their last step can be retried.
#[derive(Debug, Default)]
pub(super) struct Verifications(Mutex<VecDeque<(u64, Arc<Mutex<Pass>>)>>);

impl Verifications {
    /// Stores `new` if it is given, and returns the verification.
    fn touch(&self, id: u64, new: Option<Pass>) -> Option<Arc<Mutex<Pass>>> {
        let mut all = self.0.lock();
        let known = all.iter().position(|(known, _)| *known == id).and_then(|at| all.remove(at));
        let pass = new.map(|pass| Arc::new(Mutex::new(pass))).or(known.map(|(_, pass)| pass))?;
        all.push_front((id, Arc::clone(&pass)));
        all.truncate(MAX_VERIFICATIONS);
        Some(pass)
    }
}

impl NodeTrail {
    /// Performs one step of verifying the chains of all nodes. The first step's `anchors` apply throughout.
    ///
    /// # Errors
    /// Fails if the trail is not open, is still being copied, or no longer knows the verification.
    pub async fn verify_step(&self, step: VerifyStep, anchors: Vec<Anchor>) -> Result<VerifyProgress, Unavailable> {
        if step.is_first {
            self.settle_gaps().await?;
        }
        let inner = Arc::clone(&self.inner);
        let turn = inner.searches.acquire(None).await;
        let turn = turn.map_err(|_| Unavailable("too many searches are waiting".to_owned()))?;
        let verified = tasks::blocking(move || {
            let _turn = turn;
            inner.verify_step(step, anchors)
        });
        verified.await.unwrap_or_else(|_| Err(Unavailable("the verification was aborted".to_owned())))
    }

    /// Waits until missing records have either arrived, been declared lost, or are unavailable.
    async fn settle_gaps(&self) -> Result<(), Unavailable> {
        let mut gaps = self.wait_for_copies(None, ALL_TIME).await?;
        // Only a new round shows whether a silent member has just been removed.
        let is_transient = |gap: &Gap| matches!(gap.cause, GapCause::Uncopied | GapCause::Unreachable);
        if gaps.iter().any(is_transient) && self.inner.known_members().len() > 1 {
            let _checked_below = tokio::time::timeout(ROUND_TIMEOUT, self.next_copy_round()).await;
            gaps = self.wait_for_copies(None, ALL_TIME).await?;
        }
        let progress = self.progress();
        match gaps.iter().find(|gap| progress.is_undecided(gap)) {
            Some(gap) => Err(Unavailable(format!("the last audit records of node {} are being collected", gap.node))),
            None => Ok(()),
        }
    }

    /// Performs all steps of a verification.
    #[cfg(test)]
    pub(crate) fn verify(&self, anchors: &[Anchor]) -> Result<Vec<types::TrailChain>, Unavailable> {
        let mut step = VerifyStep { id: 0, is_first: true, period: None };
        loop {
            if let VerifyProgress::Finished(chains) = self.inner.verify_step(step, anchors.to_vec())? {
                return Ok(chains);
            }
            step.is_first = false;
        }
    }
}

impl TrailCore {
    fn verify_step(&self, step: VerifyStep, anchors: Vec<Anchor>) -> Result<VerifyProgress, Unavailable> {
        let store = self.require_store()?;
        let new = step.is_first.then(|| Pass::new(&store, &self.catalog, self.expected(anchors, step.period)));
        let new = new.transpose().map_err(|error| unreadable(&error))?;
        let pass = self.verifications.touch(step.id, new).ok_or_else(|| {
            Unavailable("the verification was interrupted by a restart, or by too many other verifications".to_owned())
        })?;
        pass.lock().step(&store, &self.catalog, STEP_TIME, |_| Ok(())).map_err(|error| unreadable(&error))
    }

    fn expected(&self, anchors: Vec<Anchor>, period: Option<Duration>) -> Expected {
        // A current member is responsible for verifying the end of its own chain.
        let members = self.completeness.members().unwrap_or_else(|| anchors.iter().map(|it| it.node).collect());
        Expected {
            this: self.node,
            members: self.known_members(),
            anchors,
            cutoff: self.expected_since(),
            since: start_of(period, (self.options.now)()),
            is_live: true,
            may_lag: members.into_iter().map(|node| (node, Timestamp::ZERO)).collect(),
        }
    }
}

/// The verification of a copy of a trail directory. All methods block.
#[derive(Debug)]
pub struct OfflineVerification {
    node: NodeId,
    store: Store,
    catalog: Catalog,
    pass: Pass,
}

impl OfflineVerification {
    /// Opens a copy. The retention period of `days` and the `period` to verify are counted back from its newest record.
    ///
    /// # Errors
    /// Fails if the files cannot be opened.
    pub fn open(
        dir: &Path,
        cluster: Arc<Barrier>,
        anchors: Vec<Anchor>,
        days: u32,
        period: Option<Duration>,
    ) -> io::Result<Self> {
        let catalog = Catalog::default();
        let (node, store) = Store::open_existing(dir, cluster, &catalog)?;
        let newest = catalog.latest();
        let expected = Expected {
            this: node,
            members: [node].into(),
            anchors,
            cutoff: cutoff(newest, days),
            since: start_of(period, newest),
            is_live: false,
            may_lag: catalog.heads().into_keys().map(|node| (node, start_of(Some(COPY_LAG), newest))).collect(),
        };
        let pass = Pass::new(&store, &catalog, expected).map_err(io::Error::other)?;
        Ok(Self { node, store, catalog, pass })
    }

    /// Returns the node that the copy belongs to.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// Verifies the next records, and writes them to `extract` in the audit format that the manual describes.
    ///
    /// # Errors
    /// Fails if `extract` cannot be written.
    pub fn step(&mut self, extract: &mut dyn Write) -> io::Result<VerifyProgress> {
        self.pass.step(&self.store, &self.catalog, STEP_TIME, |run| {
            extract.write_all(&run.facts.node.0.to_le_bytes())?;
            extract.write_all(&run.facts.first.to_le_bytes())?;
            extract.write_all(&(run.frame_bytes().len() as u64).to_le_bytes())?;
            extract.write_all(run.bytes())
        })
    }
}

/// Returns the start of a period, which is unlimited if it is `None`.
fn start_of(period: Option<Duration>, end: Timestamp) -> Timestamp {
    let millis = period.and_then(|period| u64::try_from(period.as_millis()).ok()).unwrap_or(u64::MAX);
    Timestamp::from_millis(end.as_millis().saturating_sub(millis))
}
