//! Finds the sessions that a caller has started, directly or through other sessions.
//!
//! A session's records name only its own access key ID, which appears in the record of the request that started it.
//! Every record that issues a key is therefore followed, whatever its operation.
//!
//! A console link has no key in the trail, and a sign-in with a login's link names no parent. That sign-in is recognized
//! by its `Lineage`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use audit_event::MAX_SESSIONS;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::Value;
use types::{Timestamp, limits};

use crate::trail::{Filter, Trail, has_succeeded, text, time_of, to_timestamp, was_interrupted};

pub(crate) const MAX_ROLE_SESSION: Duration = Duration::from_secs(limits::ROLE_SESSION_SECS.end().unsigned_abs());
/// The longest that a session can last.
const MAX_LIFETIME: Duration = Duration::from_secs(limits::USER_SESSION_SECS.end().unsigned_abs());
const ISSUING_SERVICES: [&str; 2] = ["sts.amazonaws.com", "signin.amazonaws.com"];
/// The format of dates in the recorded responses of STS.
const RESPONSE_DATE: &str = "%b %d, %Y, %I:%M:%S %p";

/// The sessions of one caller.
#[derive(Debug, Default)]
pub struct Sessions {
    by_key: BTreeMap<String, Session>,
    /// The role sessions that have created a console link, each with the time of its last link.
    links: BTreeMap<Lineage, Timestamp>,
    /// The times of the interrupted requests that may have started a session.
    interrupted: BTreeSet<String>,
    /// The access key IDs whose sessions have not been searched for yet.
    pending_keys: Vec<String>,
    /// The ARNs of role sessions that are searched by name, because their keys do not suffice.
    pending_arns: BTreeSet<String>,
}

#[derive(Debug)]
pub struct Session {
    /// The ARN under which the session's requests are recorded.
    pub arn: String,
    /// Absent if the record does not say, as for a sign-in.
    expires: Option<Timestamp>,
    pub start: Timestamp,
    /// True if the requests are recorded in another account's trail.
    pub is_in_other_account: bool,
}

impl Session {
    /// Returns the role's name, or `None` for a session of a user or of root.
    pub(crate) fn role(&self) -> Option<&str> {
        self.arn.split_once(":assumed-role/")?.1.split('/').next()
    }

    /// Returns the latest time at which a role session expires.
    pub(crate) fn latest_expiry(&self) -> Timestamp {
        self.expires.unwrap_or_else(|| self.start.plus(MAX_ROLE_SESSION))
    }
}

/// What extends a search for a caller to its sessions.
#[derive(Debug, Default)]
pub struct Extension {
    /// The value of the lookup attribute `SessionKeys`, unless there are no sessions.
    pub keys: Option<String>,
    /// Explains each session whose requests the search still misses.
    pub gaps: Vec<String>,
}

/// Returns the earliest start of a session that can still be valid at `time`.
pub fn earliest_start(time: Timestamp) -> Timestamp {
    Timestamp::ZERO.plus(time.since(Timestamp::ZERO.plus(MAX_LIFETIME)))
}

impl Sessions {
    /// Adds the sessions of the caller that the filters select, and those that descend from any known session.
    ///
    /// # Errors
    /// If a search fails.
    pub async fn find<T: Trail>(&mut self, trail: &mut T, caller: &[Filter<'_>]) -> Result<(), T::Error> {
        // Since the last call, known sessions may have started others, and their links may have been used.
        self.pending_keys = self.by_key.keys().cloned().collect();
        self.pending_arns = self.links.keys().map(|lineage| lineage.arn.clone()).collect();
        trail.search_each(&issuer_searches(caller), &mut |_, event| self.add(event)).await?;
        self.follow(trail).await
    }

    /// Iterates over the access key IDs and their sessions.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Session)> {
        self.by_key.iter().map(|(key, session)| (key.as_str(), session))
    }

    /// Explains each session whose key the trail lacks.
    pub fn gaps(&self) -> impl Iterator<Item = String> {
        self.interrupted
            .iter()
            .map(|time| format!("a request that a crash interrupted at {time} may have started a session"))
    }

    /// Forgets the sessions that started before `earliest`, and returns what adds the others to a search.
    pub fn extension(&mut self, earliest: Timestamp, has_all_accounts: bool) -> Extension {
        self.by_key.retain(|_, session| session.start >= earliest);
        self.links.retain(|_, created| *created >= earliest);

        let mut gaps: Vec<String> = self.gaps().collect();
        let elsewhere = self.by_key.values().filter(|session| session.is_in_other_account && !has_all_accounts);
        let elsewhere: BTreeSet<_> = elsewhere.map(|session| &session.arn).collect();
        gaps.extend(elsewhere.iter().map(|arn| format!("the requests of {arn} are recorded in that role's account")));
        if self.by_key.len() > MAX_SESSIONS {
            gaps.push(format!("a search follows only the caller's newest {MAX_SESSIONS} sessions. Shorten the period"));
        }
        let mut sessions: Vec<_> = self.iter().collect();
        sessions.sort_by_key(|(_, session)| std::cmp::Reverse(session.start));
        let keys: Vec<_> = sessions.iter().take(MAX_SESSIONS).map(|(key, _)| *key).collect();
        Extension { keys: (!keys.is_empty()).then(|| keys.join(",")), gaps }
    }

    /// Notes what a request of the caller, or of one of its sessions, has started.
    pub(crate) fn add(&mut self, event: &Value) {
        let time = time_of(event).unwrap_or_default();
        let caller = text(event, "/userIdentity/arn").unwrap_or_default();
        let is_by_role = event["userIdentity"]["type"] == "AssumedRole";
        let Some(key) = issued_key(event) else {
            match text(event, "/eventName") {
                Some("CreateConsoleLink") if is_by_role && (has_succeeded(event) || was_interrupted(event)) => {
                    self.add_link(Lineage::of(event), time);
                }
                // Other new sessions are recorded under the name of a user, which is searched anyway.
                Some(name @ ("AssumeRole" | "SwitchRole" | "ConsoleLogin"))
                    if was_interrupted(event) && (is_by_role || name == "AssumeRole") =>
                {
                    self.interrupted.extend(text(event, "/eventTime").map(str::to_owned));
                }
                _ => {}
            }
            return;
        };
        if self.by_key.contains_key(key) {
            return;
        }
        let role = text(event, "/responseElements/assumedRoleUser/arn");
        // A session that renews itself has a generation per hour, and one search by name finds them all.
        if role == Some(caller) {
            self.pending_arns.insert(caller.to_owned());
        }
        let account = role.and_then(|arn| arn.split(':').nth(4));
        let session = Session {
            arn: role.unwrap_or(caller).to_owned(),
            expires: expiry(event),
            start: time,
            is_in_other_account: account.is_some_and(|account| event["recipientAccountId"] != account),
        };
        self.by_key.insert(key.to_owned(), session);
        self.pending_keys.push(key.to_owned());
    }

    /// Adds the descendants of the sessions that [`Self::add`] has found.
    pub(crate) async fn follow<T: Trail>(&mut self, trail: &mut T) -> Result<(), T::Error> {
        loop {
            if !self.pending_arns.is_empty() {
                self.follow_names(trail).await?;
            } else if self.pending_keys.is_empty() {
                return Ok(());
            } else {
                let batch = self.pending_keys.split_off(self.pending_keys.len().saturating_sub(MAX_SESSIONS));
                let keys = batch.join(",");
                trail.search_each(&issuer_searches(&[("SessionKeys", &keys)]), &mut |_, event| self.add(event)).await?;
            }
        }
    }

    async fn follow_names<T: Trail>(&mut self, trail: &mut T) -> Result<(), T::Error> {
        let arns = self.pending_arns.clone();
        let searches: Vec<_> = arns.iter().flat_map(|arn| issuer_searches(&[("Caller", arn)])).collect();
        let mut issuing = vec![Vec::new(); searches.len()];
        let mut collect = |position: usize, event: &Value| {
            if issued_key(event).is_some() {
                issuing[position].push(event.clone());
            }
        };
        trail.search_each(&searches, &mut collect).await?;
        for (arn, events) in arns.iter().zip(issuing.chunks(ISSUING_SERVICES.len())) {
            for event in events.iter().flatten().rev() {
                self.add_if_descendant(event);
            }
            self.pending_arns.remove(arn);
        }
        Ok(())
    }

    /// Several callers can choose the same session name, so each record's parent is checked.
    fn add_if_descendant(&mut self, event: &Value) {
        let has_known_parent = caller_key(event).is_some_and(|key| self.by_key.contains_key(key));
        let is_by_link = event["eventName"] == "ConsoleLogin" && self.links.contains_key(&Lineage::of(event));
        if has_known_parent || is_by_link {
            self.add(event);
        }
    }

    fn add_link(&mut self, lineage: Lineage, time: Timestamp) {
        if !self.links.contains_key(&lineage) {
            self.pending_arns.insert(lineage.arn.clone());
        }
        let last = self.links.entry(lineage).or_default();
        *last = time.max(*last);
    }
}

/// Returns the access key ID of the session that a request started.
pub(crate) fn issued_key(event: &Value) -> Option<&str> {
    text(event, "/responseElements/credentials/accessKeyId")
}

pub(crate) fn caller_key(event: &Value) -> Option<&str> {
    text(event, "/userIdentity/accessKeyId")
}

/// What a console session inherits from the role session that created its link.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lineage {
    arn: String,
    creation_date: String,
}

impl Lineage {
    fn of(event: &Value) -> Self {
        let field = |pointer| text(event, pointer).unwrap_or_default().to_owned();
        Self {
            arn: field("/userIdentity/arn"),
            creation_date: field("/userIdentity/sessionContext/attributes/creationDate"),
        }
    }
}

/// Returns the searches for the requests with which a caller can have started a session.
fn issuer_searches<'a>(caller: &[Filter<'a>]) -> [Vec<Filter<'a>>; ISSUING_SERVICES.len()] {
    ISSUING_SERVICES.map(|service| [caller, &[("EventSource", service)]].concat())
}

fn expiry(event: &Value) -> Option<Timestamp> {
    let date = DateTime::strptime(RESPONSE_DATE, text(event, "/responseElements/credentials/expiration")?).ok()?;
    to_timestamp(TimeZone::UTC.to_timestamp(date).ok()?)
}
