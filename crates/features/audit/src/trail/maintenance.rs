//! The maintenance thread: applies retention, reopens an unavailable trail, processes witness notes, archives and
//! summarizes the log, and scrubs.

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, RwLock};
use storage::log::LogStore;
use types::{AccountId, Timestamp};

use crate::SystemEvent;
use crate::record::{Record, Value};
use crate::retention::enforce::{Files, Report, Round};
use crate::store::catalog::Index;
use crate::store::files::{Archived, Store, sync};
use crate::store::usage::Owner;
use crate::trail::MIN_INTENT_LIFETIME;
use crate::trail::node::{RetentionLimits, TrailOptions};
use crate::trail::scrub::Scrub;
use crate::trail::shared::{TrailCore, error_line};
use crate::trail::space::{Allowance, UnrecordedEvictions};
use crate::verify::chain::cutoff;

/// Nice value increment for the maintenance thread.
const NICE: i32 = 10;
/// Interval between maintenance passes.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval on a disk that is so full that its log may have to be archived sooner.
const TIGHT_INTERVAL: Duration = Duration::from_millis(100);
/// When the log is archived, the newest 1/N of its entries stay in it.
const LOG_KEEP_DIVISOR: u64 = 4;
/// Age at which a quiet node's log is archived, because only archived records can expire.
const MAX_LOG_AGE: Duration = Duration::from_hours(24);

/// The state of the maintenance thread.
#[derive(Debug, Default)]
pub(super) struct Maintenance {
    /// Overrides the trail's options. While this is `None`, records are deleted only for lack of disk space.
    enforced_retention: RwLock<Option<RetentionLimits>>,
    /// Evictions wait here while the trail cannot be written.
    unrecorded: Mutex<UnrecordedEvictions>,
    /// The next log index at each recent pass, oldest first.
    seen: Mutex<VecDeque<(Instant, Index)>>,
    is_closing: Mutex<bool>,
    closing: Condvar,
}

impl Maintenance {
    pub(super) fn enforce_retention(&self, limits: RetentionLimits) {
        *self.enforced_retention.write() = Some(limits);
    }

    pub(super) fn enforced_retention(&self) -> Option<RetentionLimits> {
        *self.enforced_retention.read()
    }

    pub(super) fn record_later(&self, evictions: &UnrecordedEvictions) {
        self.unrecorded.lock().add(&evictions.0);
    }

    /// Notes the next log index, and returns what it was at least [`MAINTENANCE_INTERVAL`] ago.
    fn settled_index(&self, next: Index) -> Index {
        let now = Instant::now();
        let is_old = |(at, _): &(Instant, Index)| now - *at >= MAINTENANCE_INTERVAL;
        let mut seen = self.seen.lock();
        seen.push_back((now, next));
        while seen.get(1).is_some_and(is_old) {
            seen.pop_front();
        }
        seen.front().filter(|sample| is_old(sample)).map_or(0, |(_, index)| *index)
    }

    /// Makes the thread exit after its current pass.
    pub(super) fn stop(&self) {
        *self.is_closing.lock() = true;
        self.closing.notify_all();
    }
}

impl TrailCore {
    pub(super) fn retention(&self) -> RetentionLimits {
        let TrailOptions { days, archive_bytes, .. } = self.options;
        self.maintenance.enforced_retention().unwrap_or(RetentionLimits { days, archive_bytes })
    }

    /// Runs maintenance passes until the trail is closed.
    pub(super) fn run_maintenance(&self) {
        // Serving requests takes priority over archiving.
        if let Err(error) = platform::thread::lower_priority(NICE) {
            tracing::debug!(%error, "cannot lower the priority of the audit maintenance thread");
        }
        let mut scrub = Scrub::new(Instant::now());
        let mut is_closing = self.maintenance.is_closing.lock();
        while !*is_closing {
            let is_tight = self.disk.is_tight() && self.committer.unavailable().is_none();
            let interval = if is_tight { TIGHT_INTERVAL } else { MAINTENANCE_INTERVAL };
            self.maintenance.closing.wait_for(&mut is_closing, interval);
            if !*is_closing {
                drop(is_closing);
                self.maintain(&mut scrub);
                tasks::thread_heap::collect_if_due();
                is_closing = self.maintenance.is_closing.lock();
            }
        }
    }

    fn maintain(&self, scrub: &mut Scrub) {
        self.check_skipped_entries();
        // This comes first, because it frees the space that reopening and archiving need.
        if let Some(Err(error)) = self.store().map(|store| self.apply_retention(&store)) {
            tracing::warn!(%error, "cannot delete the oldest audit records");
        }
        if self.committer.unavailable().is_some() {
            self.disk.set_archiving_blocked(true);
            self.try_open();
            self.record_evictions();
            return;
        }
        let rejected = self.committer.take_rejected();
        if rejected > 0 {
            self.record_gap(rejected);
        }
        let Some(store) = self.store() else { return };
        if let Err(error) = store.terms.renew() {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "cannot rewrap the audit trail keys under the active barrier term"
            );
        }
        self.choose_formats(&store);
        self.process_notes(&store, Instant::now());
        let archived = self.archive(&store);
        self.disk.set_archiving_blocked(archived.is_err() || self.needs_intents());
        if let Err(error) = archived {
            tracing::warn!(error = error_line(&error), "cannot archive audit records; they remain in the log");
        }
        if let Err(error) = store.update_dictionaries() {
            tracing::warn!(%error, "cannot update the dictionaries of the audit log");
        }
        if let Err(error) = self.summarize_if_due(&store) {
            tracing::warn!(%error, "cannot summarize the audit log; the next start will take longer");
        }
        if let Err(error) = self.head_file.sync() {
            tracing::warn!(%error, "cannot save the head of the audit hash chain");
        }
        if let Err(error) = scrub.step(self, &store, Instant::now()) {
            tracing::warn!(%error, "cannot check or repair the audit trail's files");
        }
    }

    /// Archives the older part of the log if the log is too large or too old. Entries added in the last second
    /// are not archived, because they may contain the intents of in-flight requests.
    fn archive(&self, store: &Store) -> io::Result<()> {
        let seen = self.maintenance.settled_index(store.next());
        while store.uncompressed_log_bytes() > self.options.log_bytes && !self.needs_intents() {
            let first = store.first();
            let end = store.next();
            if !self.archive_some(store, seen.min(end - (end - first) / LOG_KEEP_DIVISOR))? {
                return Ok(());
            }
        }
        let now = self.retention_now();
        let runs =
            (store.first()..seen).filter_map(|index| Some((index, now.since(self.catalog.entry(index)?.latest))));
        // Archiving half a day at a time keeps the files few.
        let mut old = runs.take_while(|(_, age)| *age > MAX_LOG_AGE / 2).peekable();
        if old.peek().is_some_and(|(_, age)| *age > MAX_LOG_AGE)
            && !self.needs_intents()
            && let Some((last, _)) = old.last()
        {
            self.archive_some(store, last + 1)?;
        }
        Ok(())
    }

    /// Returns whether intents in the log may still have to be turned into records.
    pub(super) fn needs_intents(&self) -> bool {
        // Check in this order, because an intent moves from the witness to the committer.
        self.witness.has_unresolved() || self.committer.has_unfinished()
    }

    pub(super) fn process_notes(&self, store: &Store, now: Instant) {
        self.witness.process_stale_notes(now, &self.cluster, store, &self.catalog, &self.committer);
    }

    /// Archives everything currently in the log.
    pub(super) fn archive_all(&self) -> io::Result<()> {
        let store = self.require_store().map_err(io::Error::other)?;
        self.archive_before(&store, store.next())
    }

    /// Starts a new log segment, and archives all earlier ones, which are then deleted. Returns false if their intents are
    /// still needed.
    pub(super) fn replace_segments(&self, store: &Store) -> io::Result<bool> {
        store.log.roll()?;
        sync(&store.log)?;
        let end = store.next();
        // Archiving drops intents.
        std::thread::sleep(MIN_INTENT_LIFETIME);
        if self.needs_intents() {
            return Ok(false);
        }
        // The final records of those intents must be durable first.
        self.flush_blocking()?;
        self.archive_before(store, end)?;
        // The log deletes its old segments after it has completed the previous sync.
        sync(&store.log)?;
        Ok(true)
    }

    fn archive_before(&self, store: &Store, end: Index) -> io::Result<()> {
        while self.archive_some(store, end)? {}
        sync(&store.log)
    }

    /// Archives the oldest entries before `end`, up to one file's worth. Returns false if there are none.
    fn archive_some(&self, store: &Store, end: Index) -> io::Result<bool> {
        match store.archive(self.node, &self.catalog, end, self.archive_file_limit(store)?)? {
            Archived::Nothing => return Ok(false),
            Archived::Entries => {}
            Archived::Damaged(records) => self.record_gap(records),
        }
        Ok(true)
    }

    /// Returns the time from which the retention period is counted back.
    pub(super) fn retention_now(&self) -> Timestamp {
        self.options.retention_now.unwrap_or(self.options.now)()
    }

    /// Returns a predicate for whether a record time is past the retention period.
    pub(super) fn expiry(&self) -> impl Fn(Timestamp) -> bool + use<> {
        let days = self.retention().days;
        let now = self.retention_now();
        move |time| time.plus_days(days) < now
    }

    /// Returns the time before which absent records count as expired instead of lost.
    pub(super) fn expected_since(&self) -> Timestamp {
        let deleted = self.store().map(|store| store.evictions.expired_before()).unwrap_or_default();
        cutoff((self.options.now)(), self.retention().days).max(deleted)
    }

    /// Deletes expired records and, if the trail is full, evicts others. Evictions are themselves recorded.
    pub(super) fn apply_retention(&self, store: &Store) -> io::Result<()> {
        let files = Files::of(store, &self.catalog);
        let limits = self.maintenance.enforced_retention();
        let Allowance { capacity, is_urgent } = self.disk_allowance(store, &files);
        let capacity = limits.map_or(capacity, |limits| capacity.min(limits.archive_bytes));
        let expiry = self.expiry();
        let is_expired = |time| limits.is_some() && expiry(time);
        let round = Round { files, node: self.node, capacity, is_urgent, is_expired: &is_expired };
        let mut report = Report::default();
        let result = round.run(&mut report);

        if report.needs_record && report.evicted.is_empty() && self.committer.unavailable().is_none() {
            drop(self.committer.add(&self.event(SystemEvent::AuditTrailFull.action())));
        }
        self.maintenance.unrecorded.lock().add(&report.evicted);
        self.record_evictions();
        result
    }

    /// Adds the records of the evictions so far, unless the trail would reject them.
    fn record_evictions(&self) {
        if self.committer.unavailable().is_some() {
            return;
        }
        let UnrecordedEvictions(evicted) = std::mem::take(&mut *self.maintenance.unrecorded.lock());
        for (owner, records) in evicted {
            tracing::warn!(?owner, records, "the audit trail is full; evicted records before they expired");
            drop(self.committer.add(&self.eviction(owner, records)));
        }
    }

    /// Returns the record of an eviction, which the affected account can see.
    fn eviction(&self, owner: Owner, records: u64) -> Record {
        let mut record = self.event(SystemEvent::AuditEviction.action());
        let caused_by = match owner {
            Owner::Unauthenticated => "unauthenticated".to_owned(),
            Owner::Cluster => "cluster".to_owned(),
            Owner::Account { account, caller } => {
                record.account = AccountId::from_number(account);
                format!("{caller:012}")
            }
        };
        record.details = vec![
            ("evictedRecords".to_owned(), Value::Integer(i64::try_from(records).unwrap_or(i64::MAX))),
            ("recordsOf".to_owned(), Value::Text(caused_by)),
        ];
        record
    }
}
