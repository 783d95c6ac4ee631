//! Rate limiting for the audit records of unauthenticated requests.
//!
//! Anyone can send such requests and choose most of their content, so the number and size of their records are limited
//! per second, both per source and in total. Every request is still counted exactly.
//!
//! A request that gets no record of its own is added to the most specific summary available:
//!
//! 1. the summary of identical requests, if one of them had its own record;
//! 2. the summary for its source, account, action and error;
//! 3. the summary for its account.

use std::collections::HashMap;
use std::mem::take;

use audit::{Actor, ActorKind, Failure, Record};
use parking_lot::Mutex;
use tasks::Source;
use types::{AccountId, Timestamp, limits};

/// Maximum individual records per second for one source.
const RECORDS_PER_SOURCE: usize = 50;
/// Maximum individual records per second across all sources.
const RECORDS: usize = 200;
/// Maximum per-source summaries per second.
const SOURCE_SUMMARIES: usize = 100;
/// Size limit for each sender-controlled string.
const TEXT_BYTES: usize = 256;
/// Action and error code of a per-account summary.
const MIXED: (&str, &str) = ("conclave:UnauthenticatedRequests", audit::UNAUTHENTICATED);

/// The unauthenticated requests of the current second.
#[derive(Default)]
pub(super) struct UnauthenticatedLimiter(Mutex<Second>);

#[derive(Default)]
struct Second {
    number: u64,
    /// Counts of individual records: in total, by source, and by group of identical requests.
    records: usize,
    by_source: HashMap<Option<Source>, usize>,
    by_group: HashMap<Group, u64>,
    source_summaries: usize,
    summaries: HashMap<Group, Record>,
}

/// The fields shared by all requests in a summary.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Group {
    source: Option<Source>,
    account: Option<AccountId>,
    credential: Option<String>,
    action: String,
    code: Option<String>,
}

impl Group {
    fn of(record: &Record) -> Self {
        let Actor { id, access_key, certificate, .. } = &record.actor;
        Self {
            source: record.address.map(Source::from),
            account: record.account,
            credential: id.as_ref().or(access_key.as_ref()).or(certificate.as_ref()).cloned(),
            action: record.action.clone(),
            code: record.failure.as_ref().map(|failure| failure.code.clone()),
        }
    }
}

impl UnauthenticatedLimiter {
    /// Accepts a record and returns the records to write now.
    pub(super) fn take(&self, mut record: Record) -> Vec<Record> {
        let Record { user_agent, host, actor, .. } = &mut record;
        for text in [user_agent, host, &mut actor.access_key, &mut actor.certificate].into_iter().flatten() {
            text.truncate(text.floor_char_boundary(TEXT_BYTES));
        }
        let mut second = self.0.lock();
        let mut due = second.take_due(record.time);
        let group = Group::of(&record);
        if second.admit(&group) {
            due.push(record);
        } else {
            second.summarize(group, record);
        }
        due
    }

    /// Returns the summaries of the previous second once it has elapsed.
    pub(super) fn take_due(&self, now: Timestamp) -> Vec<Record> {
        self.0.lock().take_due(now)
    }

    /// Drains all pending summaries.
    pub(super) fn drain_summaries(&self) -> Vec<Record> {
        take(&mut self.0.lock().summaries).into_values().collect()
    }
}

impl Second {
    fn take_due(&mut self, now: Timestamp) -> Vec<Record> {
        let number = now.as_millis() / 1_000;
        // A thread that read the clock just before the second changed must not reset the limits again.
        if number == self.number || number + 1 == self.number {
            return Vec::new();
        }
        std::mem::replace(self, Self { number, ..Self::default() }).summaries.into_values().collect()
    }

    /// Counts an individual record, if the limits allow one.
    fn admit(&mut self, group: &Group) -> bool {
        let is_allowed = self.records < RECORDS
            && self.by_source.get(&group.source).is_none_or(|records| *records < RECORDS_PER_SOURCE)
            && self.by_group.get(group).is_none_or(|records| *records < limits::UNAUTHENTICATED_RECORDS_PER_SECOND);
        if is_allowed {
            self.records += 1;
            *self.by_source.entry(group.source).or_default() += 1;
            *self.by_group.entry(group.clone()).or_default() += 1;
        }
        is_allowed
    }

    fn summarize(&mut self, mut group: Group, mut record: Record) {
        if !self.by_group.contains_key(&group) {
            record = anonymous(record);
            group = Group::of(&record);
            let is_new = !self.summaries.contains_key(&group);
            if is_new && self.source_summaries >= SOURCE_SUMMARIES {
                record.action = MIXED.0.to_owned();
                record.address = None;
                record.read_only = true;
                record.failure = Some(Failure { code: MIXED.1.to_owned(), message: String::new(), reason: None });
                group = Group::of(&record);
            } else {
                self.source_summaries += usize::from(is_new);
            }
        }
        let count = record.count;
        self.summaries.entry(group).and_modify(|summary| summary.count += count).or_insert(record);
    }
}

/// Removes the fields that can differ between requests from one source.
fn anonymous(record: Record) -> Record {
    let Record { time, kind, action, read_only, region, account, request_id, address, failure, count, .. } = record;
    Record {
        read_only,
        region,
        account,
        actor: Actor::new(ActorKind::Unknown),
        request_id,
        address,
        failure: failure.map(|failure| Failure { message: String::new(), reason: None, ..failure }),
        count,
        ..Record::new(time, kind, action)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::record;
    use super::*;

    fn refused(address: [u8; 4], millis: u64) -> Record {
        Record { address: Some(address.into()), time: Timestamp::from_millis(millis), ..record() }
    }

    #[test]
    fn flood_yields_ten_records_and_summary() {
        let unauthenticated_limiter = UnauthenticatedLimiter::default();
        let passed = (0..500).map(|_| unauthenticated_limiter.take(refused([10, 0, 0, 1], 5_100)).len()).sum::<usize>();
        assert_eq!(passed, 10);
        // The flood does not hide another sender.
        assert_eq!(unauthenticated_limiter.take(refused([10, 0, 0, 2], 5_200)).len(), 1);
        assert!(unauthenticated_limiter.take_due(Timestamp::from_millis(5_999)).is_empty());
        let ended = unauthenticated_limiter.take_due(Timestamp::from_millis(6_000));
        assert_eq!(ended.iter().map(|record| record.count).collect::<Vec<_>>(), [490]);
        assert_eq!(unauthenticated_limiter.take(refused([10, 0, 0, 1], 6_100)).len(), 1);
    }

    /// Sends 3,000 requests within one second and returns their records. Every request must be counted.
    fn flood(vary: impl Fn(u32, &mut Record)) -> Vec<Record> {
        let unauthenticated_limiter = UnauthenticatedLimiter::default();
        let mut written = Vec::new();
        for number in 0..3_000 {
            let mut record = refused([10, 0, 0, 1], 5_000);
            vary(number, &mut record);
            written.extend(unauthenticated_limiter.take(record));
        }
        written.extend(unauthenticated_limiter.drain_summaries());
        assert_eq!(written.iter().map(|record| record.count).sum::<u64>(), 3_000);
        written
    }

    #[test]
    fn invented_keys_share_the_limit_of_their_source() {
        let written = flood(|number, record| {
            record.actor.access_key = Some(format!("AKIA{number}"));
            record.user_agent = Some("x".repeat(1_000));
            record.address = Some(std::net::Ipv6Addr::from_bits((1 << 64) + u128::from(number)).into());
        });
        assert_eq!(written.len(), RECORDS_PER_SOURCE + 1);
        assert_eq!(written[0].user_agent.as_ref().unwrap().len(), TEXT_BYTES);
        let summary = written.last().unwrap();
        assert!(summary.address.is_some() && summary.actor.access_key.is_none(), "{summary:?}");
    }

    #[test]
    fn many_sources_share_a_global_limit() {
        let written = flood(|number, record| {
            record.address = Some(number.to_be_bytes().into());
            record.action = format!("iam:Action{}", number % 300);
        });
        assert_eq!(written.len(), RECORDS + SOURCE_SUMMARIES + 1);
    }
}
