//! Searches in the trail.

use types::{AccountId, Timestamp};

use crate::record::Record;
use crate::record::error_names::{common_text, names_error};

/// Attributes that records are found by: those of CloudTrail's LookupEvents, and the error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// Id of the event.
    EventId(String),
    /// Name of the operation without its service.
    EventName(String),
    /// Tells whether the action changes nothing.
    ReadOnly(bool),
    /// Name of the caller.
    Username(String),
    /// Type of an object.
    ResourceType(String),
    /// ARN or name of an object.
    ResourceName(String),
    /// Service, `secretsmanager.amazonaws.com`.
    EventSource(String),
    /// ID of the access key that signed the request, or that the console session was derived from.
    AccessKeyId(String),
    /// Any name of the error that the request ended with, as a client or a record shows it; `None` for any error.
    ErrorCode(Option<String>),
}

/// Place of a record in the trail of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// Time of the record.
    pub time: Timestamp,
    /// Node that wrote it.
    pub node: u64,
    /// Number of the record among those of its node. Records that follow each other have numbers that do.
    pub sequence: u64,
}

/// Search for records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// Account whose trail is searched; `None` for that of the whole cluster.
    pub account: Option<AccountId>,
    /// Region that the records are of; `None` for all.
    pub region: Option<String>,
    /// Attributes that a record must have, all of them.
    pub attributes: Vec<Attribute>,
    /// Earliest time.
    pub from: Timestamp,
    /// Latest time.
    pub until: Timestamp,
    /// Place of the last record of the page before; records at it and after it are left out.
    pub before: Option<Place>,
    /// Most records of a page.
    pub limit: usize,
}

/// A record and its place.
#[derive(Clone, Debug, PartialEq)]
pub struct Located {
    /// Place of the record.
    pub place: Place,
    /// Id of the event, a UUID.
    pub event_id: String,
    /// The record.
    pub record: Record,
}

/// Records that were found, newest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// The records. A page can be short or empty although there are more, because a search ends in time.
    pub records: Vec<Located>,
    /// Place to go on from; `None` on the last page.
    pub next: Option<Place>,
}

impl Search {
    /// Tells whether a record belongs to the answer.
    pub fn matches(&self, located: &Located) -> bool {
        let has_id = |attribute: &Attribute| match attribute {
            Attribute::EventId(id) => located.event_id == *id,
            _ => true,
        };
        self.wants(located.place, &located.record) && self.attributes.iter().all(has_id)
    }

    /// Tells whether a record belongs to the answer, if its event has the id that is asked for.
    pub(crate) fn wants(&self, place: Place, record: &Record) -> bool {
        self.account.is_none_or(|account| record.account == Some(account))
            && self.region.as_ref().is_none_or(|region| record.region == *region)
            && (self.from..=self.until).contains(&place.time)
            && self.before.is_none_or(|before| place < before)
            && self.attributes.iter().all(|attribute| attribute.is_of(record))
    }
}

impl Attribute {
    /// Tells whether a record has the attribute. An id is no part of the record.
    fn is_of(&self, record: &Record) -> bool {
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
            Self::AccessKeyId(id) => {
                [&record.actor.access_key, &record.actor.source_access_key].into_iter().flatten().any(|key| key == id)
            }
            Self::ErrorCode(code) => {
                let is_named = |recorded| code.as_ref().is_none_or(|name| names_error(name, recorded, &record.action));
                record.failure.as_ref().is_some_and(|failure| is_named(&failure.code))
            }
        }
    }

    /// A text that the bytes of each record with the attribute have in them.
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::EventName(text)
            | Self::Username(text)
            | Self::ResourceType(text)
            | Self::ResourceName(text)
            | Self::AccessKeyId(text) => Some(text),
            Self::EventSource(source) if source == "monitoring.amazonaws.com" => Some("cloudwatch"),
            Self::EventSource(source) => source.strip_suffix(".amazonaws.com"),
            Self::ErrorCode(name) => common_text(name.as_deref()?),
            Self::EventId(_) | Self::ReadOnly(_) => None,
        }
    }
}
