//! The commands that [raise, hold and lower](crate::protocol::maintenance::upgrade) the cluster version.

use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use state::{Level, Levels, SetLevel};
use tokio::time::Instant;
use types::NodeId;

use crate::protocol::maintenance::floor::OutdatedMember;
use crate::protocol::maintenance::upgrade::{UpgradeError, UpgradeStatus, downgrade_files};
use crate::replica::Replica;

/// Timeout for a level change. Shorter than the client's timeout.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(45);

impl Replica {
    /// Returns the levels that this binary supports.
    pub fn known_levels(&self) -> Levels {
        self.inner.handles.level.known()
    }

    /// Returns the member whose release keeps the cluster below [`Level::FLOOR`], and this node from serving.
    pub fn outdated_member(&self) -> Option<OutdatedMember> {
        self.inner.upgrades.outdated_member()
    }

    pub async fn upgrade_status(&self) -> UpgradeStatus {
        self.inner.upgrades.upgrade_status().await
    }

    /// Immediately raises the level to the newest one that any member supports, and releases any hold.
    ///
    /// # Errors
    /// Returns [`UpgradeError::NotAllowed`] if a member does not support that level or does not respond.
    pub async fn finalize_upgrade(&self) -> Result<UpgradeStatus, UpgradeError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let status = self.inner.upgrades.current_levels(deadline).await?;
            let newest = status.newest();
            if status.level == newest && status.held {
                self.inner.upgrades.set_level(SetLevel { from: newest, to: newest, held: false }, deadline).await?;
                continue;
            }
            if status.level == newest {
                return Ok(self.inner.upgrades.wait_for_level_on_disk(newest).await);
            }
            status.ensure_all_support(newest)?;
            status.ensure_states_match()?;
            let rise = SetLevel { from: status.level, to: status.level.next(), held: false };
            self.inner.upgrades.set_level(rise, deadline).await?;
        }
    }

    /// Pins the current level until [`Self::finalize_upgrade`] is called.
    pub async fn hold_upgrade(&self) -> Result<UpgradeStatus, UpgradeError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let status = self.inner.upgrades.current_levels(deadline).await?;
            let level = status.level;
            if status.held {
                return Ok(status);
            }
            self.inner.upgrades.set_level(SetLevel { from: level, to: level, held: true }, deadline).await?;
        }
    }

    /// Lowers the level by one and makes all members erase the data that an older binary could not read. A member that
    /// does not finish in time continues in the background, and reports the higher level for its files until it is
    /// done. Call this method again to wait for that member.
    ///
    /// # Errors
    /// [`UpgradeError::WouldLose`] lists the state records that require the higher level. [`UpgradeError::NotAllowed`]
    /// identifies an unreachable member, or says that `from` is the floor.
    pub async fn revert_upgrade(&self, from: Level) -> Result<UpgradeStatus, UpgradeError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let status = self.inner.upgrades.current_levels(deadline).await?;
        let Some(lower) = from.previous().filter(|lower| *lower >= Level::FLOOR) else {
            return Err(UpgradeError::NotAllowed(format!(
                "the cluster version cannot be lowered below {}, which is that of release 0.7.0. Nothing was changed",
                Level::FLOOR
            )));
        };
        if ![from, lower].contains(&status.level) {
            let reason = format!(
                "the cluster version is {}, not {from}. Nothing was changed. See `conclave cluster \
                upgrade status`",
                status.level
            );
            return Err(UpgradeError::NotAllowed(reason));
        }
        status.ensure_all_support(lower)?;
        loop {
            let published = self.inner.upgrades.current_state(deadline).await?;
            if published.state.level() != from {
                break;
            }
            let records = published.state.records_above(lower);
            if !records.is_empty() {
                return Err(UpgradeError::WouldLose { level: from, records });
            }
            self.inner.upgrades.set_level(SetLevel { from, to: lower, held: true }, deadline).await?;
        }
        self.inner.upgrades.drain_in_flight_proposals(deadline).await?;
        let members = status.nodes.into_keys().map(|id| self.downgrade_files(id, lower, deadline));
        join_all(members).await;
        self.inner.upgrades.current_levels(deadline).await
    }

    /// Makes a member erase its data above `level`. A failure is visible in the upgrade status.
    async fn downgrade_files(&self, id: NodeId, level: Level, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now());
        let done = if id == self.id() {
            let forgotten = tokio::time::timeout(left, downgrade_files(self.inner.upgrades.clone(), level)).await;
            forgotten.map_or(Ok(()), |forgotten| forgotten.map_err(|error| error.to_string()))
        } else {
            let request = pb::LocalCheckpointRequest { compact: true, level: level.0 };
            let call = self
                .inner
                .handles
                .calls
                .call_peer(id, left, async move |mut peer| peer.local_checkpoint(request).await);
            call.await.map(drop).map_err(|error| error.to_string())
        };
        if let Err(error) = done {
            tracing::warn!(node = %id, error, "a node's files still contain data from the reverted cluster version");
        }
    }
}
