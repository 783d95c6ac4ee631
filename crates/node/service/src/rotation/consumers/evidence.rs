//! Turns watches and audit records into one verdict per client. A client is current only if nothing speaks against it.

use std::collections::BTreeMap;

use audit::Record;
use proto::raft::v1::Watcher;
use proto::raft::v1::watcher::Phase;
use types::user_agent::{self, Instance};
use types::{Timestamp, VersionId};

/// An instance or, for clients that do not name one, all clients of a principal at one address.
#[derive(Clone, Debug)]
pub(crate) struct Consumer {
    pub(crate) principal: String,
    pub(crate) name: String,
    pub(crate) instance: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) source: Source,
    /// The version that it last reported or read.
    pub(crate) version_id: Option<String>,
    pub(crate) state: ConsumerState,
    pub(crate) last_seen: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Watch,
    Read,
}

/// Variants are in order from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConsumerState {
    Old,
    Unknown,
    Current,
}

impl Source {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Watch => "watch",
            Self::Read => "read",
        }
    }
}

impl ConsumerState {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Old => "old",
            Self::Unknown => "unknown",
            Self::Current => "current",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClientKey {
    /// An instance keeps its key when it renews a role session under another name.
    Instance {
        identity: String,
        instance: String,
    },
    Address {
        principal: String,
        address: Option<String>,
    },
}

impl ClientKey {
    pub(super) fn new(principal: &str, instance: Option<&str>, address: Option<&str>) -> Self {
        match instance {
            Some(instance) => Self::Instance { identity: without_session(principal).into(), instance: instance.into() },
            None => Self::Address { principal: principal.to_owned(), address: address.map(str::to_owned) },
        }
    }

    pub(super) fn of(consumer: &Consumer) -> Self {
        Self::new(&consumer.principal, consumer.instance.as_deref(), consumer.address.as_deref())
    }
}

/// Removes the session name from a session's ARN or principal ID.
fn without_session(principal: &str) -> &str {
    let split = match principal.starts_with("arn:") {
        true => principal.rsplit_once('/').filter(|_| principal.contains(":assumed-role/")),
        false => principal.split_once(':'),
    };
    split.map_or(principal, |(identity, _)| identity)
}

/// What is known about the clients of one secret.
pub(super) struct Evidence {
    current: Option<VersionId>,
    clients: BTreeMap<ClientKey, ClientEvidence>,
}

#[derive(Default)]
struct ClientEvidence {
    watches: Vec<Watcher>,
    /// The verdict on the reads that no watch accounts for.
    read: Option<Consumer>,
    /// The latest read that a watch should account for.
    watched_read: Option<Consumer>,
    /// The latest departure: when it was recorded, and the log index at which its watch had started.
    departure: Option<(Timestamp, u64)>,
}

impl Evidence {
    pub(super) const fn new(current: Option<VersionId>) -> Self {
        Self { current, clients: BTreeMap::new() }
    }

    pub(super) fn client_count(&self) -> usize {
        self.clients.len()
    }

    pub(super) fn add_watch(&mut self, watcher: Watcher) {
        let key = ClientKey::new(&watcher.principal, watcher.instance.as_deref(), watcher.address.as_deref());
        self.clients.entry(key).or_default().watches.push(watcher);
    }

    /// Adds a read. Records must arrive newest first.
    ///
    /// A read of a watched secret is evidence only if it is older than `lost_at`, when a node last lost its watches.
    pub(super) fn add_read(&mut self, record: &Record, lost_at: Option<Timestamp>) {
        let mut read = reader(record);
        if self.is_current(read.version_id.as_deref()) {
            read.state = ConsumerState::Current;
        }
        let is_watched = read.instance.is_some()
            && record.user_agent.as_deref().is_some_and(|agent| user_agent::has_word(agent, user_agent::WATCHING));
        if is_watched && lost_at.is_none() {
            return;
        }
        let client = self.clients.entry(ClientKey::of(&read)).or_default();
        if is_watched {
            let may_be_lost = Some(read.last_seen) <= lost_at;
            let state = if may_be_lost { read.state } else { ConsumerState::Current };
            client.watched_read.get_or_insert(Consumer { source: Source::Watch, state, ..read });
            return;
        }
        match &mut client.read {
            // Several processes can be behind one address, so each of their reads counts.
            Some(latest) if read.instance.is_none() => latest.state = latest.state.min(read.state),
            Some(_) => {}
            None => client.read = Some(read),
        }
    }

    /// Notes that an instance has closed the watch that started at `start_index`.
    pub(super) fn add_departure(&mut self, key: &ClientKey, at: Timestamp, start_index: u64) {
        if let Some(client) = self.clients.get_mut(key) {
            client.departure = client.departure.max(Some((at, start_index)));
        }
    }

    /// Returns the earliest time from which a departure could remove a consumer.
    pub(super) fn earliest_relevant_departure(&self) -> Option<Timestamp> {
        let doubts = self.clients.values().filter_map(|client| {
            let is_interrupted = |watch: &&Watcher| watch.phase() == Phase::Interrupted && watch.instance.is_some();
            match client.latest_watch() {
                Some(watch) => Some(watch).filter(is_interrupted).map(|it| Timestamp::from_millis(it.started_ms)),
                None => client.lost_watch().map(|read| read.last_seen),
            }
        });
        doubts.min()
    }

    /// Returns the consumers, worst first.
    pub(super) fn consumers(&self) -> Vec<Consumer> {
        let mut consumers: Vec<_> = self.clients.values().filter_map(|client| self.verdict(client)).collect();
        consumers.sort_by_key(|consumer| consumer.state);
        consumers
    }

    fn verdict(&self, client: &ClientEvidence) -> Option<Consumer> {
        let verdicts = [self.watch_verdict(client), client.read.clone()];
        verdicts.into_iter().flatten().min_by_key(|consumer| consumer.state)
    }

    fn watch_verdict(&self, client: &ClientEvidence) -> Option<Consumer> {
        let Some(latest) = client.latest_watch() else { return client.lost_watch().cloned() };
        let has_departed = client
            .departure
            .is_some_and(|(at, start_index)| (start_index, at.as_millis()) > (latest.start_index, latest.last_seen_ms));
        if latest.phase() == Phase::Interrupted && has_departed {
            return None;
        }
        // Only an instance's own report replaces its earlier ones. Each copy of a replicated secret has its own entry.
        let is_replaced =
            |watch: &Watcher| watch.instance.is_some() && watch.version_id.is_some() && start(watch) < start(latest);
        let others = client.watches.iter().filter(|watch| watch.phase() == Phase::Open && !is_replaced(watch));
        [latest].into_iter().chain(others).map(|watch| self.watcher(watch)).min_by_key(|consumer| consumer.state)
    }

    fn watcher(&self, watch: &Watcher) -> Consumer {
        let state = match watch.version_id.as_deref() {
            None => ConsumerState::Unknown,
            Some(_) if watch.phase() == Phase::Interrupted => ConsumerState::Unknown,
            version if self.is_current(version) => ConsumerState::Current,
            Some(_) => ConsumerState::Old,
        };
        Consumer {
            principal: watch.principal.clone(),
            name: watch.name.clone(),
            instance: watch.instance.clone(),
            address: watch.address.clone(),
            source: Source::Watch,
            version_id: watch.version_id.clone(),
            state,
            last_seen: Timestamp::from_millis(watch.last_seen_ms),
        }
    }

    fn is_current(&self, version: Option<&str>) -> bool {
        self.current.as_ref().is_some_and(|current| Some(current.as_str()) == version)
    }
}

impl ClientEvidence {
    /// Returns the watch that speaks for the client: the latest open one or, without any, the latest one.
    ///
    /// A watch that is open on one node can be dead without that node having noticed, so a later one that was
    /// interrupted takes precedence.
    fn latest_watch(&self) -> Option<&Watcher> {
        let has_open = self.watches.iter().any(|watch| watch.phase() == Phase::Open);
        let candidates = self.watches.iter().filter(|watch| !has_open || watch.phase() != Phase::Closed);
        candidates.max_by_key(|watch| start(watch))
    }

    /// Returns the last read of an instance that may hold an old version although no node knows its watch.
    fn lost_watch(&self) -> Option<&Consumer> {
        let has_departed = |read: &Consumer| self.departure.is_some_and(|(at, _)| at >= read.last_seen);
        self.watched_read.as_ref().filter(|read| read.state != ConsumerState::Current && !has_departed(read))
    }
}

/// Orders a client's watches. The nodes' clocks only break ties.
const fn start(watch: &Watcher) -> (u64, u64) {
    (watch.start_index, watch.started_ms)
}

/// Describes the caller of a read, whose state is not known yet.
pub(super) fn reader(record: &Record) -> Consumer {
    let name = record.caller_name();
    let instance = record.user_agent.as_deref().and_then(Instance::in_user_agent);
    Consumer {
        principal: record.actor.arn.as_ref().or(record.actor.id.as_ref()).unwrap_or(&name).clone(),
        name,
        instance: instance.map(|instance| instance.id.to_owned()),
        address: record.address.map(|address| address.to_string()),
        source: Source::Read,
        version_id: record.version_id.clone(),
        state: ConsumerState::Unknown,
        last_seen: record.time,
    }
}
