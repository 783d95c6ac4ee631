//! Finds the changes to access that a [fork](crate::forks) has discarded, for the health report.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use types::{NodeId, Timestamp};

use crate::forks::{Fork, Forks};
use crate::gaps::declaration::Claim;
use crate::query::{Attribute, LocatedRecord, Search};
use crate::record::Record;
use crate::store::files::Store;
use crate::trail::node::NodeTrail;
use crate::trail::read::unreadable;
use crate::trail::shared::TrailCore;
use crate::unavailable::Unavailable;

/// How long abandoned changes are reported after the fork, or after their records arrived.
const REPORTED_DAYS: u32 = 14;
/// How much later than a following change a slow request can be recorded.
const REORDERING: Duration = Duration::from_mins(15);
/// The time after which one step of a survey starts no further page.
const STEP_TIME: Duration = Duration::from_millis(200);
const PAGE_RECORDS: usize = 1_000;
/// Parts of the names of operations that change access, outside IAM and KMS.
const ACCESS_WORDS: [&str; 7] = ["Access", "Account", "Authority", "Certificate", "Policy", "Revoke", "Session"];

/// Discarded changes to identities, policies and keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbandonedChanges {
    pub count: u64,
    pub first: Timestamp,
    pub last: Timestamp,
}

/// An incremental search for [`AbandonedChanges`]. It starts over when a former member's chain grows.
#[derive(Debug, Default)]
pub struct AbandonedSurvey {
    /// The last sequence number of each former member.
    chains: BTreeMap<NodeId, u64>,
    /// The former members whose changes are still reported.
    recent: BTreeMap<NodeId, Fork>,
    remaining: Option<Search>,
    found: Option<AbandonedChanges>,
}

impl AbandonedSurvey {
    /// Returns what has been found so far. The newest changes are found first.
    pub const fn found(&self) -> Option<AbandonedChanges> {
        self.found
    }

    /// Continues the survey. Reads nothing once it is complete. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the trail cannot be read. The next call tries again.
    pub fn advance(&mut self, trail: &NodeTrail) -> Result<(), Unavailable> {
        // The record of a fork may not have arrived yet.
        if trail.is_copying() {
            return Ok(());
        }
        self.restart_if_outdated(&trail.inner)?;
        let began = Instant::now();
        while let Some(mut search) = self.remaining.clone().filter(|_| began.elapsed() < STEP_TIME) {
            let page = trail.inner.find(&search, || false)?;
            for located in &page.records {
                self.add(located, &mut search);
            }
            self.remaining = page.next.map(|next| Search { before: Some(next), ..search });
        }
        Ok(())
    }

    fn restart_if_outdated(&mut self, trail: &TrailCore) -> Result<(), Unavailable> {
        let store = trail.require_store()?;
        let members = trail.known_members();
        let former = trail.catalog.heads().into_iter().filter(|(node, _)| !members.contains(node));
        let chains: BTreeMap<_, _> = former.map(|(node, head)| (node, head.sequence)).collect();
        if chains != self.chains {
            store.scan_declarations(&trail.catalog).map_err(|error| unreadable(&error))?;
        }
        let forks = trail.forks(&store);
        let recent_fork = |node: &NodeId| {
            let fork = forks.of(*node)?;
            let declarations = store.declarations.about(*node);
            let arrivals = declarations.iter().filter(|it| matches!(it.claim, Claim::Ended(_) | Claim::Narrowed));
            let known_since = arrivals.map(|it| it.time).fold(fork.at, Timestamp::max);
            (known_since.plus_days(REPORTED_DAYS) > (trail.options.now)()).then(|| (*node, fork.clone()))
        };
        let recent: BTreeMap<_, _> = chains.keys().filter_map(recent_fork).collect();
        if chains != self.chains || recent != self.recent {
            let until = recent.keys().filter_map(|node| trail.catalog.last_run(*node)).map(|run| run.latest).max();
            *self = Self { chains, recent, remaining: until.map(changes_until), found: None };
        }
        Ok(())
    }

    fn add(&mut self, LocatedRecord { position, record, .. }: &LocatedRecord, search: &mut Search) {
        if !self.recent.contains_key(&NodeId(position.node)) {
            return;
        }
        let time = position.time;
        let precedes = |fork: &Fork| record.applied_index.is_some_and(|index| index <= fork.last_index);
        if self.recent.values().all(precedes) {
            search.from = search.from.max(Timestamp::ZERO.plus(time.since(Timestamp::ZERO.plus(REORDERING))));
        } else if record.is_abandoned() && changes_access(record) {
            let found = self.found.get_or_insert(AbandonedChanges { count: 0, first: time, last: time });
            found.count += 1;
            found.first = time;
        }
    }
}

impl TrailCore {
    /// Returns the forks as of the last scan for declarations. One whose own history was given up does not count: its
    /// record arrives when its node rejoins the nodes that it had left behind.
    pub(super) fn forks(&self, store: &Store) -> Forks {
        let mut forks = store.declarations.forks();
        forks.retain(|fork| {
            let declarations = store.declarations.about(fork.author);
            let end = declarations.iter().find(|it| matches!(it.claim, Claim::Ended(_))).map(|it| it.time);
            let outlived = |node| end.zip(self.catalog.last_run(node)).is_some_and(|(end, run)| run.latest > end);
            let mut continuing =
                self.catalog.heads().into_keys().filter(|node| outlived(*node)).chain(self.known_members());
            !continuing.any(|node| fork.left_behind(node))
        });
        Forks(forks)
    }
}

fn changes_until(until: Timestamp) -> Search {
    Search {
        account: None,
        region: None,
        attributes: vec![Attribute::ReadOnly(false)],
        from: Timestamp::ZERO,
        until,
        before: None,
        limit: PAGE_RECORDS,
    }
}

fn changes_access(record: &Record) -> bool {
    ["iam:", "kms:"].iter().any(|service| record.action.starts_with(service))
        || ACCESS_WORDS.iter().any(|word| record.name().contains(word))
}
