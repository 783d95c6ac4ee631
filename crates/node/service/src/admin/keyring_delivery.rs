//! Waits until the other members have stored a new keyring.
//!
//! A committed change is in a quorum's logs, but a member unseals with its keyring file, which it replaces only when it
//! applies the entry. Until then, a removed provider still unseals that member, and a new one does not.

use std::time::Duration;

use consensus::{PeerError, Replica};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use types::NodeId;

/// How long to wait for a member that responds.
const TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A member is unreachable after this many failed requests in a row. A busy member can miss one.
const MAX_FAILURES: u32 = 3;

/// A member that had not finished its part of a keyring change when the change returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingMember {
    pub id: NodeId,
    pub reason: &'static str,
}

/// Waits until every reachable member, including this one, has applied the entry at `index`. Returns the others.
pub(super) async fn wait_for_members(replica: &Replica, index: u64) -> Vec<PendingMember> {
    let members = replica.members().into_keys().map(|id| async move {
        let reason = wait_for_index(index, || progress_of(replica, id)).await.err()?;
        Some(PendingMember { id, reason })
    });
    join_all(members).await.into_iter().flatten().collect()
}

#[derive(Clone, Copy)]
enum Progress {
    Applied(u64),
    Sealed,
}

async fn progress_of(replica: &Replica, id: NodeId) -> Result<Progress, PeerError> {
    if id == replica.id() {
        return Ok(Progress::Applied(replica.status().applied));
    }
    let peer = replica.peer_status(id).await?;
    Ok(if peer.sealed { Progress::Sealed } else { Progress::Applied(peer.status.applied) })
}

async fn wait_for_index<F>(index: u64, mut poll: impl FnMut() -> F) -> Result<(), &'static str>
where
    F: Future<Output = Result<Progress, PeerError>>,
{
    let deadline = Instant::now() + TIMEOUT;
    let mut failures = 0;
    while Instant::now() < deadline {
        match poll().await {
            Ok(Progress::Applied(applied)) if applied >= index => return Ok(()),
            Ok(Progress::Applied(_)) => failures = 0,
            Ok(Progress::Sealed) => return Err("it is sealed"),
            Err(_) => failures += 1,
        }
        if failures == MAX_FAILURES {
            return Err("it is not responding");
        }
        sleep(POLL_INTERVAL).await;
    }
    Err("it is still catching up")
}

/// Compacts every member's log, which holds the newest barrier key encrypted under its predecessor. Returns the members
/// that have not finished in time.
pub(super) async fn compact_members(replica: &Replica) -> Vec<PendingMember> {
    /// A large state takes longer than a client waits.
    const TIMEOUT: Duration = Duration::from_secs(30);
    let compact = |id| {
        let replica = replica.clone();
        let compaction = tokio::spawn(async move { replica.compact(id).await });
        async move {
            let reason = match tokio::time::timeout(TIMEOUT, compaction).await {
                Ok(Ok(Ok(()))) => return None,
                Ok(failure) => {
                    tracing::warn!(member = %id, ?failure, "cannot compact a member after revoking all sessions");
                    "the compaction has failed"
                }
                Err(_) => "the compaction is still running",
            };
            Some(PendingMember { id, reason })
        }
    };
    join_all(replica.members().into_keys().map(compact)).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::Progress::{Applied, Sealed};
    use super::*;

    /// Waits for index 7 on a member that gives these responses in a loop. `None` is a failed request.
    async fn wait(responses: &[Option<Progress>]) -> Result<(), &'static str> {
        let mut responses = responses.iter().cycle();
        wait_for_index(7, || ready(responses.next().unwrap().ok_or(PeerError::NoResponse(NodeId(2))))).await
    }

    #[tokio::test(start_paused = true)]
    async fn busy_member_is_awaited() {
        assert_eq!(wait(&[None, None, Some(Applied(6)), None, None, Some(Applied(7))]).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn member_that_cannot_store_the_keyring_is_reported() {
        assert_eq!(wait(&[None]).await, Err("it is not responding"));
        assert_eq!(wait(&[Some(Sealed)]).await, Err("it is sealed"));
        assert_eq!(wait(&[Some(Applied(6))]).await, Err("it is still catching up"));
    }
}
