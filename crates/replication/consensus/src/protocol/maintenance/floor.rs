//! Raises a cluster whose data is older than [`Level::FLOOR`], the lowest level at which this release serves.
//!
//! The old log is replayed under its own rules, and the level then rises through ordinary [`SetLevel`] entries, so every
//! member migrates at the same index. Until then a node takes part in Raft, but holds back its clients' reads and writes.
//!
//! Any member proposes the steps, because the leader may run an earlier release. An operator's hold does not stop them,
//! and remains in place afterwards. They wait for a member that responds and does not support the floor, because raising
//! the level would stop it while it serves. They do not wait for a member that is down or sealed, or one dead node would
//! cause an outage. If that member returns with an old binary, it exits and names the release that it needs.

use std::collections::BTreeMap;
use std::time::Duration;

use state::{Level, SetLevel};
use tasks::Ticker;
use tokio::time::Instant;
use types::NodeId;

use crate::protocol::maintenance::upgrade::{NodeLevels, UpgradeError, Upgrades};

/// The delay between attempts, and between checks while the log is being replayed.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The delay between checks once the floor is reached. A member that runs release 0.7.0 can still lower the level.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for all steps of one attempt.
const RAISE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running member whose release keeps the cluster below the floor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {id} runs conclave {version}, which does not support cluster version {}. This node serves no requests until \
     you upgrade or stop node {id}",
    Level::FLOOR
)]
pub struct OutdatedMember {
    pub id: NodeId,
    pub version: String,
}

/// Raises the level whenever it is below the floor, until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Upgrades>) {
    let mut pause = RETRY_INTERVAL;
    while let Some(upgrades) = ticker.tick(pause).await {
        if !upgrades.publisher.current().state.is_below_floor() {
            upgrades.note_outdated_member(None);
        } else if let Err(error) = upgrades.raise_to_floor().await {
            tracing::debug!(%error, "cannot raise the cluster version yet");
        }
        let has_reached_floor = upgrades.publisher.current().state.level() >= Level::FLOOR;
        pause = if has_reached_floor { POLL_INTERVAL } else { RETRY_INTERVAL };
    }
}

impl Upgrades {
    /// Returns the member that this node is waiting for, if any.
    pub(crate) fn outdated_member(&self) -> Option<OutdatedMember> {
        if self.publisher.current().state.is_below_floor() { self.outdated.lock().clone() } else { None }
    }

    async fn raise_to_floor(&self) -> Result<(), UpgradeError> {
        let members = self.member_levels().await;
        let outdated = find_outdated(&members);
        let is_blocked = outdated.is_some();
        self.note_outdated_member(outdated);
        // A majority that merely failed to respond in time could be serving with an old release.
        let voters = self.view.voters();
        let confirmed = voters.iter().filter(|id| members.get(id).is_some_and(Result::is_ok)).count();
        if is_blocked || 2 * confirmed <= voters.len() {
            return Ok(());
        }
        let deadline = Instant::now() + RAISE_TIMEOUT;
        loop {
            let published = self.current_state(deadline).await?;
            let from = published.state.level();
            if from >= Level::FLOOR {
                return Ok(());
            }
            self.set_level(SetLevel { from, to: from.next(), held: published.state.level_is_held() }, deadline).await?;
        }
    }

    fn note_outdated_member(&self, member: Option<OutdatedMember>) {
        let mut known = self.outdated.lock();
        if let Some(member) = member.as_ref().filter(|_| *known != member) {
            tracing::error!("{member}");
        }
        *known = member;
    }
}

fn find_outdated(members: &BTreeMap<NodeId, Result<NodeLevels, String>>) -> Option<OutdatedMember> {
    members.iter().find_map(|(id, member)| {
        let member = member.as_ref().ok().filter(|member| !member.report.known.contains(Level::FLOOR))?;
        Some(OutdatedMember { id: *id, version: member.version.clone() })
    })
}
