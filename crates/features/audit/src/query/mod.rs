//! Audit trail search queries and results.

pub(crate) mod caller;
pub(crate) mod resource;

use std::collections::BTreeSet;

use audit_event::CallerForm;
use types::{AccountId, Timestamp};

use crate::gaps::Gap;
use crate::query::resource::{AliasFilter, name_in};
use crate::record::Record;
use crate::record::error_names::{common_substring, matches_error_name};

/// A search filter: one of CloudTrail's LookupEvents attributes, or one that SearchEvents adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    EventId(String),
    /// The operation name without its service prefix.
    EventName(String),
    /// Whether the action changes nothing.
    ReadOnly(bool),
    /// The caller's name.
    Username(String),
    ResourceType(String),
    /// A resource's ARN or name.
    ResourceName(String),
    /// The service, such as `secretsmanager.amazonaws.com`.
    EventSource(String),
    /// ID of the access key that signed the request, or that the console session was derived from.
    AccessKeyId(String),
    /// The error code, as seen by the client or as recorded. `None` matches any error.
    ErrorCode(Option<String>),
    /// A request without any error.
    Succeeded,
    /// The ARN or qualified name of the caller or of the caller's role, such as `user/anna` or `role/ci`.
    Caller(String),
    /// The `sub` claim of the token that the caller presented, or derived a session from.
    Subject(String),
    /// The ARN of that token's provider.
    IdentityProvider(String),
    /// Like `ResourceName`, but a secret also matches by its ARN without the suffix, by ARNs that it once had, and by
    /// its ARNs in other regions.
    Resource(String),
    /// The start of a secret's name.
    Folder(String),
    /// A change that a recovery or a restore has discarded.
    Abandoned,
    Alias(AliasFilter),
    /// An attempt to read a secret, whatever its outcome.
    ReadAttempt,
    /// One of these access keys or, unless `caller` is empty, all of its attributes.
    Sessions {
        keys: BTreeSet<String>,
        caller: Vec<Self>,
    },
}

/// The position of a record in the cluster-wide trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordPosition {
    pub time: Timestamp,
    /// The node that wrote the record.
    pub node: u64,
    /// The per-node sequence number. Consecutive records have consecutive numbers.
    pub sequence: u64,
}

/// A query for audit records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The account whose trail is searched, or `None` for the whole cluster.
    pub account: Option<AccountId>,
    /// The region to search, or `None` for all regions.
    pub region: Option<String>,
    /// Filters that must all match.
    pub attributes: Vec<Attribute>,
    /// Start of the time range, inclusive.
    pub from: Timestamp,
    /// End of the time range, inclusive.
    pub until: Timestamp,
    /// Pagination cursor: only records before this position are returned.
    pub before: Option<RecordPosition>,
    /// Maximum records per page.
    pub limit: usize,
}

/// A record with its position and event ID.
#[derive(Clone, Debug, PartialEq)]
pub struct LocatedRecord {
    pub position: RecordPosition,
    /// The event ID, a UUID.
    pub event_id: String,
    pub record: Record,
}

/// A page of search results, newest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// May be short or empty even if more records match, because a search has a time limit.
    pub records: Vec<LocatedRecord>,
    /// The cursor for the next page, or `None` on the last page.
    pub next: Option<RecordPosition>,
    /// The damaged records that the search had to skip.
    pub skipped: Vec<Gap>,
}

impl Search {
    /// Returns whether a record matches the query.
    pub fn matches(&self, located: &LocatedRecord) -> bool {
        let has_id = |attribute: &Attribute| match attribute {
            Attribute::EventId(id) => located.event_id == *id,
            _ => true,
        };
        self.matches_record(located.position, &located.record) && self.attributes.iter().all(has_id)
    }

    /// Like [`Self::matches`], but ignores event ID filters.
    pub(crate) fn matches_record(&self, position: RecordPosition, record: &Record) -> bool {
        self.account.is_none_or(|account| record.account == Some(account))
            && self.region.as_ref().is_none_or(|region| record.region == *region)
            && (self.from..=self.until).contains(&position.time)
            && self.before.is_none_or(|before| position < before)
            && self.attributes.iter().all(|attribute| attribute.applies_to(record))
    }
}

impl Attribute {
    /// The maximum number of keys in [`Self::Sessions`].
    pub const MAX_SESSIONS: usize = audit_event::MAX_SESSIONS;

    /// Returns whether a record has this attribute. Always true for an event ID, which is not stored in the record.
    fn applies_to(&self, record: &Record) -> bool {
        let mut access_keys = [&record.actor.access_key, &record.actor.source_access_key].into_iter().flatten();
        match self {
            Self::EventId(_) => true,
            Self::EventName(name) => record.name() == name,
            Self::ReadOnly(read_only) => record.read_only == *read_only,
            Self::Username(name) => record.actor.name.as_ref() == Some(name),
            Self::ResourceType(kind) => record.resources.iter().any(|resource| resource.kind == *kind),
            Self::ResourceName(name) => {
                record.resources.iter().any(|resource| resource.arn == *name || resource.name.as_ref() == Some(name))
            }
            Self::EventSource(source) => record.source() == *source,
            Self::AccessKeyId(id) => access_keys.any(|key| key == id),
            Self::Sessions { keys, caller } => {
                access_keys.any(|key| keys.contains(key))
                    || !caller.is_empty() && caller.iter().all(|attribute| attribute.applies_to(record))
            }
            Self::Resource(wanted) => record.has_resource(wanted),
            Self::Folder(folder) => record.has_secret_in(folder),
            Self::Abandoned => record.is_abandoned(),
            Self::Succeeded => record.failure.is_none(),
            Self::Alias(alias) => alias.matches(record),
            Self::ReadAttempt => record.is_read_attempt(),
            Self::Caller(caller) => record.has_caller(caller),
            Self::Subject(wanted) => record.subject().is_some_and(|(_, subject)| subject == wanted),
            Self::IdentityProvider(arn) => record.subject().is_some_and(|(provider, _)| provider == arn),
            Self::ErrorCode(code) => {
                let is_named =
                    |recorded| code.as_ref().is_none_or(|name| matches_error_name(name, recorded, &record.action));
                record.failure.as_ref().is_some_and(|failure| is_named(&failure.code))
            }
        }
    }

    /// Returns a substring that appears in the encoding of every matching record.
    pub(crate) fn required_substring(&self) -> Option<&str> {
        match self {
            Self::EventName(text)
            | Self::Username(text)
            | Self::ResourceType(text)
            | Self::ResourceName(text)
            | Self::Folder(text)
            | Self::AccessKeyId(text)
            | Self::Subject(text)
            | Self::IdentityProvider(text) => Some(text),
            Self::Caller(caller) => match CallerForm::of(caller) {
                CallerForm::Named(text) | CallerForm::Role(text) | CallerForm::External(text) => Some(text),
                CallerForm::Subject => Some(caller),
                CallerForm::Service | CallerForm::Unauthenticated => None,
            },
            Self::EventSource(source) if source == "monitoring.amazonaws.com" => Some("cloudwatch"),
            Self::EventSource(source) => source.strip_suffix(".amazonaws.com"),
            Self::ErrorCode(name) => common_substring(name.as_deref()?),
            Self::Resource(text) => Some(name_in(text)),
            Self::EventId(_)
            | Self::ReadOnly(_)
            | Self::Abandoned
            | Self::Succeeded
            | Self::Alias(_)
            | Self::ReadAttempt
            | Self::Sessions { .. } => None,
        }
    }
}
