//! Which secrets the clients of this node's watches hold, and in which versions.
//!
//! A watch outlives its stream here. If its client closed it, it remains for [`CLOSED_FOR`], in which a client that only
//! resumes has opened the next one. If it was interrupted, its client may still be running, so it remains for
//! [`INTERRUPTED_FOR`]. A client's newer watch of a secret replaces the older ones.
//!
//! All this is lost when the node restarts. The departure of an instance is therefore also written to the audit trail,
//! so that an instance which no node knows can be told apart from one that has exited.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use net::DrainSignal;
use parking_lot::Mutex;
use proto::raft::v1::watcher::Phase;
use proto::raft::v1::{LocalWatchersResponse, Watcher};
use state::SecretUid;
use tasks::Ticker;
use tokio::time::Instant;
use types::user_agent::Instance;
use types::{Principal, Timestamp, VersionId, limits};

use super::registry::quota_key;
use crate::pipeline::audit::reader_identity;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};

const CLOSED_FOR: Duration = Duration::from_secs(10);
/// The libraries stop serving a cached value after this time without a confirmation.
pub(crate) const INTERRUPTED_FOR: Duration = limits::DEFAULT_RETIRE_AFTER;
/// The time within which a client repeats a watch that was refused.
const REFUSED_FOR: Duration = Duration::from_secs(60);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// The memory for ended watches, in units of one held secret.
const ENDED_CAPACITY: usize = 500_000;
/// The size of a watch without its secrets, in the same units.
const WATCH_WEIGHT: usize = 10;

/// This node's open and recently ended watches.
pub(crate) struct Holders {
    since: Instant,
    table: Mutex<Table>,
}

/// What one watch's client holds. Dropping it ends the watch.
pub(super) struct Holder {
    holders: Arc<Holders>,
    watch: Arc<TrackedWatch>,
    /// True if the node has closed the stream with an error.
    has_failed: bool,
    last_seen: Timestamp,
}

/// A secret that a watch was allowed to read.
#[derive(Clone)]
pub(super) struct Holding {
    /// The version that the client reported.
    pub(super) version: Option<VersionId>,
    /// False if the secret merely has a watched prefix, so that the client need not be using it.
    pub(super) is_followed: bool,
    /// True if the secret belongs to another account, which does not learn the client's name.
    pub(super) is_foreign: bool,
}

#[derive(Default)]
struct Table {
    /// Each client's watches, oldest first.
    clients: BTreeMap<Arc<Client>, Vec<Arc<TrackedWatch>>>,
    /// The watches that have ended in the last [`CLOSED_FOR`], oldest first, each with its weight.
    ended: VecDeque<(Arc<TrackedWatch>, usize)>,
    /// The same for those that were interrupted before that.
    interrupted: VecDeque<(Arc<TrackedWatch>, usize)>,
    weight: usize,
    /// The secrets for which a watch was refused or an interrupted one did not fit, and until when that matters.
    forgotten: BTreeMap<SecretUid, Instant>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Client {
    /// All sessions of a role have the same one.
    principal: String,
    instance: Option<String>,
    /// Set only for a client without an instance.
    address: Option<IpAddr>,
}

struct TrackedWatch {
    client: Arc<Client>,
    principal: Principal,
    address: Option<IpAddr>,
    start_index: u64,
    started: Timestamp,
    connection: DrainSignal,
    holdings: Mutex<BTreeMap<SecretUid, Holding>>,
    end: OnceLock<End>,
}

struct End {
    at: Instant,
    last_seen: Timestamp,
    has_failed: bool,
}

/// An instance that has stopped following a secret.
struct Departure {
    watch: Arc<TrackedWatch>,
    secret: SecretUid,
    is_foreign: bool,
}

impl Default for Holders {
    fn default() -> Self {
        Self { since: Instant::now(), table: Mutex::default() }
    }
}

impl Holders {
    /// Starts tracking a watch. `connection` drains if the client stops responding.
    pub(super) fn track(self: &Arc<Self>, connection: DrainSignal, ctx: &RequestContext<'_>) -> Holder {
        let instance = ctx.caller.user_agent.as_deref().and_then(Instance::in_user_agent);
        let address = ctx.caller.peer.map(|address| address.to_canonical());
        let client = Client {
            principal: quota_key(&ctx.principal),
            instance: instance.map(|instance| instance.id.to_owned()),
            address: address.filter(|_| instance.is_none()),
        };
        let watch = Arc::new(TrackedWatch {
            client: Arc::new(client),
            principal: ctx.principal.clone(),
            address,
            start_index: ctx.index(),
            started: ctx.clock.now(),
            connection,
            holdings: Mutex::default(),
            end: OnceLock::new(),
        });
        self.table.lock().clients.entry(watch.client.clone()).or_default().push(watch.clone());
        Holder { holders: self.clone(), last_seen: watch.started, watch, has_failed: false }
    }

    /// Notes that there was no room for a watch, whose client may hold any version of `secrets`.
    pub(super) fn note_refusal(&self, secrets: Vec<SecretUid>) {
        self.table.lock().forget(secrets, Instant::now() + REFUSED_FOR);
    }

    /// Lists the watches of any of `secrets`, which are the copies of one secret.
    pub(crate) fn watchers(&self, secrets: &[u64], now: Timestamp) -> LocalWatchersResponse {
        let secrets = || secrets.iter().copied().map(SecretUid);
        let table = self.table.lock();
        let mut found = Vec::new();
        for watch in table.clients.values().flatten() {
            let holdings = watch.holdings.lock();
            found.extend(secrets().filter_map(|uid| Some((watch.clone(), holdings.get(&uid)?.clone()))));
        }
        let has_forgotten = secrets().any(|uid| table.forgotten.contains_key(&uid));
        drop(table);
        LocalWatchersResponse {
            truncated: has_forgotten || found.len() > limits::CONSUMERS,
            watchers: found.iter().take(limits::CONSUMERS).map(|(watch, held)| watch.describe(held, now)).collect(),
            uptime_ms: u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX),
        }
    }
}

impl Holder {
    pub(super) fn hold(&self, secret: SecretUid, holding: Holding) {
        self.watch.holdings.lock().entry(secret).or_insert(holding);
    }

    /// Forgets a secret that no longer exists.
    pub(super) fn release(&self, secret: SecretUid) {
        self.watch.holdings.lock().remove(&secret);
    }

    /// Returns the secrets that the client uses, with the versions that it reported.
    pub(super) fn followed(&self) -> Vec<(SecretUid, Option<VersionId>)> {
        let holdings = self.watch.holdings.lock();
        holdings.iter().filter(|(_, held)| held.is_followed).map(|(uid, held)| (*uid, held.version.clone())).collect()
    }

    /// Notes that the stream was still open at this time.
    pub(super) const fn seen_at(&mut self, now: Timestamp) {
        self.last_seen = now;
    }

    pub(super) const fn fail(&mut self) {
        self.has_failed = true;
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let Self { has_failed, last_seen, .. } = *self;
        self.watch.end.get_or_init(|| End { at: Instant::now(), last_seen, has_failed });
        let weight = self.watch.weight();
        let mut table = self.holders.table.lock();
        table.weight += weight;
        table.ended.push_back((self.watch.clone(), weight));
        table.make_room();
    }
}

impl Table {
    /// Removes the watches that have expired, and returns the departures among them.
    fn sweep(&mut self) -> Vec<Departure> {
        let has_expired = |watch: &TrackedWatch, after| watch.end.get().is_some_and(|end| end.at.elapsed() >= after);
        let mut departures = Vec::new();
        while let Some((watch, weight)) = self.ended.pop_front_if(|(watch, _)| has_expired(watch, CLOSED_FOR)) {
            self.weight -= weight;
            self.replace_older_watches(&watch);
            if watch.phase() == Phase::Interrupted && !watch.holdings.lock().is_empty() {
                let weight = watch.weight();
                self.weight += weight;
                self.interrupted.push_back((watch, weight));
                continue;
            }
            self.remove(&watch);
            let holdings = watch.holdings.lock();
            for (uid, held) in holdings.iter().filter(|(_, held)| held.is_followed && watch.client.instance.is_some()) {
                departures.push(Departure { watch: watch.clone(), secret: *uid, is_foreign: held.is_foreign });
            }
        }
        while let Some((watch, weight)) = self.interrupted.pop_front_if(|(it, _)| has_expired(it, INTERRUPTED_FOR)) {
            self.weight -= weight;
            self.remove(&watch);
        }
        self.forgotten.retain(|_, until| *until > Instant::now());
        departures
    }

    /// Takes from an ended watch the secrets that its client also watches in an open or newer one.
    fn replace_older_watches(&self, ended: &Arc<TrackedWatch>) {
        let mut is_newer = false;
        for other in self.clients.get(&ended.client).into_iter().flatten() {
            if Arc::ptr_eq(other, ended) {
                is_newer = true;
            } else if is_newer || other.end.get().is_none() && ended.client.instance.is_some() {
                let replacing = other.holdings.lock();
                ended.holdings.lock().retain(|uid, _| !replacing.contains_key(uid));
                if ended.holdings.lock().is_empty() {
                    return;
                }
            }
        }
    }

    /// Forgets the oldest ended watches while they use too much memory. Their secrets' reports are then incomplete.
    fn make_room(&mut self) {
        while self.weight > ENDED_CAPACITY {
            let Some((watch, weight)) = self.interrupted.pop_front().or_else(|| self.ended.pop_front()) else { return };
            self.weight -= weight;
            self.replace_older_watches(&watch);
            self.remove(&watch);
            if let Some(end) = watch.end.get().filter(|_| watch.phase() == Phase::Interrupted) {
                self.forget(watch.holdings.lock().keys().copied(), end.at + INTERRUPTED_FOR);
            }
        }
    }

    fn forget(&mut self, secrets: impl IntoIterator<Item = SecretUid>, until: Instant) {
        for secret in secrets {
            let latest = self.forgotten.entry(secret).or_insert(until);
            *latest = until.max(*latest);
        }
    }

    fn remove(&mut self, watch: &Arc<TrackedWatch>) {
        let Some(watches) = self.clients.get_mut(&watch.client) else { return };
        watches.retain(|other| !Arc::ptr_eq(other, watch));
        if watches.is_empty() {
            self.clients.remove(&watch.client);
        }
    }
}

impl TrackedWatch {
    /// A connection that times out is marked only after its streams have been dropped, so this is not decided at once.
    fn phase(&self) -> Phase {
        match self.end.get() {
            None => Phase::Open,
            Some(end) if end.has_failed || self.connection.is_draining() => Phase::Interrupted,
            Some(_) => Phase::Closed,
        }
    }

    fn weight(&self) -> usize {
        WATCH_WEIGHT + self.holdings.lock().len()
    }

    fn describe(&self, holding: &Holding, now: Timestamp) -> Watcher {
        let (principal, name) = reader_identity(&self.principal, holding.is_foreign);
        Watcher {
            principal,
            name,
            instance: self.client.instance.clone(),
            address: self.address.map(|address| address.to_string()),
            version_id: holding.version.as_ref().map(ToString::to_string),
            phase: self.phase().into(),
            start_index: self.start_index,
            started_ms: self.started.as_millis(),
            last_seen_ms: self.end.get().map_or(now, |end| end.last_seen).as_millis(),
        }
    }
}

/// Expires ended watches and records the departures. Runs until the service is dropped.
pub(crate) async fn sweep<R: Replicated + 'static>(ticker: Ticker<Pipeline<R>>) {
    while let Some(pipeline) = ticker.after(SWEEP_INTERVAL).await {
        let departures = pipeline.extension::<Arc<Holders>>().table.lock().sweep();
        let published = pipeline.replicated.local_state();
        for Departure { watch, secret, is_foreign } in departures {
            let (Some(secret), Some(instance)) = (published.state.secret(secret), &watch.client.instance) else {
                continue;
            };
            let (principal, _) = reader_identity(&watch.principal, is_foreign);
            pipeline.recording.watch_closed(&secret.arn, &principal, instance, watch.start_index);
            tokio::task::coop::consume_budget().await;
        }
    }
}
