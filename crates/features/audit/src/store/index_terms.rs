//! The terms of the archive index: those that a record has, and those that a search requires.
//!
//! A record that matches a search must have its terms, or the index would hide the record. Extra terms are harmless.

use prost::encoding::{WireType, decode_key, decode_varint, encode_varint};

use audit_event::{CallerForm, READ_EVENTS};

use crate::query::caller::SUBJECT_DETAIL;
use crate::query::resource::{SECRET_TYPE, name_in, unresolved_stem};
use crate::query::{Attribute, Search};
use crate::record::error_names::{matching_stems, stem};
use crate::record::schema as pb;

/// The index version that this release writes. A version only adds kinds, so earlier releases can search it too.
pub(crate) const VERSION: u32 = 3;

/// The number of a name's folders that are indexed. It is part of the file format.
const FOLDER_DEPTH: usize = 8;

/// The values of [`Kind::Flag`].
const FAILED: &str = "failed";
const CHANGE: &str = "change";
const BY_SERVICE: &str = "service";
const BY_UNKNOWN: &str = "unknown";

/// Term kinds. The discriminants are part of the file format.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum Kind {
    Service = 1,
    EventName = 2,
    Username = 3,
    AccessKeyId = 4,
    ResourceType = 5,
    /// ARN or name.
    ResourceName = 6,
    Subject = 7,
    Provider = 8,
    RoleName = 9,
    /// The principal ID of a token's holder, or of a caller from another account.
    ExternalId = 10,
    ErrorStem = 11,
    /// The account number as a varint.
    Account = 12,
    Flag = 13,
    /// The name in a complete ARN that matched no secret.
    SecretStem = 14,
    /// A prefix of a secret's name that ends in a slash.
    SecretFolder = 15,
}

impl Kind {
    pub(crate) const MAX: usize = Self::SecretFolder as usize;

    /// Returns whether an index of this version contains the kind.
    pub(crate) const fn is_in(self, version: u32) -> bool {
        let newest = match version {
            0 => Self::ResourceName,
            1 => Self::Flag,
            2 => Self::SecretStem,
            _ => Self::SecretFolder,
        };
        self as u8 <= newest as u8
    }

    /// Like [`Self::is_in`], but stems are too rare to justify scanning every old file in each search by name.
    pub(crate) const fn is_searchable_in(self, version: u32) -> bool {
        self.is_in(version) || matches!(self, Self::SecretStem)
    }
}

/// Terms of which every matching record has at least one.
pub(crate) type AnyOf = Vec<(Kind, Vec<u8>)>;

/// Returns the conditions of a search that an index can evaluate.
pub(crate) fn of_search(search: &Search) -> Vec<AnyOf> {
    let mut conditions: Vec<AnyOf> = search.attributes.iter().filter_map(of_attribute).collect();
    for attribute in &search.attributes {
        // This is a condition of its own, so that an index without folders can still evaluate the other one.
        if let Attribute::Folder(prefix) = attribute
            && let Some(folder) = folders_of(prefix.as_bytes()).last()
        {
            conditions.push(vec![(Kind::SecretFolder, folder.to_vec())]);
        }
    }
    if let Some(account) = search.account {
        let mut varint = Vec::new();
        encode_varint(account.number(), &mut varint);
        conditions.push(vec![(Kind::Account, varint)]);
    }
    conditions
}

pub(crate) fn of_attribute(attribute: &Attribute) -> Option<AnyOf> {
    let term = |kind: Kind, value: &str| (kind, value.as_bytes().to_vec());
    Some(match attribute {
        Attribute::EventName(name) => vec![term(Kind::EventName, name)],
        Attribute::Username(name) => vec![term(Kind::Username, name)],
        Attribute::ResourceType(kind) => vec![term(Kind::ResourceType, kind)],
        Attribute::ResourceName(name) => vec![term(Kind::ResourceName, name)],
        Attribute::Resource(text) => {
            let mut terms = vec![term(Kind::ResourceName, text), term(Kind::SecretStem, name_in(text))];
            if name_in(text) != text {
                terms.push(term(Kind::ResourceName, name_in(text)));
            }
            // The records of other regions have another ARN, but the same name.
            if let Some(name) = unresolved_stem(text, name_in(text)) {
                terms.push(term(Kind::ResourceName, name));
            }
            terms
        }
        Attribute::Folder(_) => vec![term(Kind::ResourceType, SECRET_TYPE)],
        Attribute::Alias(alias) => {
            let mut terms = of_attribute(&Attribute::Resource(alias.name.clone()))?;
            terms.push(term(Kind::Service, "kms"));
            terms.extend(["CreateSecret", "UpdateSecret"].map(|name| term(Kind::EventName, name)));
            terms.extend(alias.key_arns.iter().map(|arn| term(Kind::ResourceName, arn)));
            terms
        }
        Attribute::ReadAttempt => READ_EVENTS.map(|name| term(Kind::EventName, name)).into(),
        Attribute::Sessions { keys, caller } => {
            let mut terms = caller.first().map_or(Some(Vec::new()), of_attribute)?;
            terms.extend(keys.iter().map(|key| term(Kind::AccessKeyId, key)));
            terms
        }
        Attribute::EventSource(_) => match attribute.required_substring() {
            Some(service) => vec![term(Kind::Service, service)],
            None => vec![term(Kind::Service, "conclave"), term(Kind::Service, "")],
        },
        Attribute::AccessKeyId(id) => vec![term(Kind::AccessKeyId, id)],
        Attribute::Subject(subject) => vec![term(Kind::Subject, subject)],
        Attribute::IdentityProvider(arn) => vec![term(Kind::Provider, arn)],
        Attribute::Caller(caller) => {
            let subject = term(Kind::Subject, caller);
            match CallerForm::of(caller) {
                CallerForm::Named(name) => vec![term(Kind::Username, name)],
                CallerForm::Role(name) => vec![term(Kind::RoleName, name), subject],
                CallerForm::External(id) => vec![term(Kind::ExternalId, id), subject],
                CallerForm::Service => vec![term(Kind::Flag, BY_SERVICE), subject],
                CallerForm::Unauthenticated => vec![term(Kind::Flag, BY_UNKNOWN), subject],
                CallerForm::Subject => vec![subject],
            }
        }
        Attribute::ErrorCode(Some(name)) => {
            matching_stems(name).into_iter().map(|stem| term(Kind::ErrorStem, stem)).collect()
        }
        Attribute::ErrorCode(None) => vec![term(Kind::Flag, FAILED)],
        Attribute::ReadOnly(false) | Attribute::Abandoned => vec![term(Kind::Flag, CHANGE)],
        Attribute::EventId(_) | Attribute::ReadOnly(true) | Attribute::Succeeded => return None,
    })
}

/// Calls `take` with each term of an encoded record. Only the relevant fields are parsed, because every node does this
/// for every record. The field numbers are those of `trail.proto`.
pub(crate) fn of_record<'a>(message: &'a [u8], take: &mut impl FnMut(Kind, &'a [u8])) {
    let mut is_read_only = false;
    let mut has_failed = false;
    for (number, value) in fields(message) {
        match number {
            3 => {
                let colon = value.iter().position(|byte| *byte == b':');
                let (service, name) = colon.map_or((&[][..], value), |at| (&value[..at], &value[at + 1..]));
                take(Kind::Service, service);
                take(Kind::EventName, name);
            }
            4 => is_read_only = value != [0],
            6 => take(Kind::Account, value),
            7 => of_actor(value, take),
            13 => {
                has_failed = true;
                take(Kind::Flag, FAILED.as_bytes());
                take(Kind::ErrorStem, stem(str::from_utf8(field(value, 1)).unwrap_or_default()).as_bytes());
            }
            16 => of_resource(value, take),
            20 if field(value, 1) == SUBJECT_DETAIL.as_bytes() => take(Kind::Subject, field(field(value, 2), 1)),
            _ => {}
        }
    }
    if has_failed {
        for (_, resource) in fields(message).filter(|(number, _)| *number == 16) {
            let [arn, name] = [2, 3].map(|number| str::from_utf8(field(resource, number)).unwrap_or_default());
            if let Some(stem) = unresolved_stem(arn, name) {
                take(Kind::SecretStem, stem.as_bytes());
            }
        }
    }
    if !is_read_only {
        take(Kind::Flag, CHANGE.as_bytes());
    }
}

fn of_resource<'a>(resource: &'a [u8], take: &mut impl FnMut(Kind, &'a [u8])) {
    let mut is_secret = false;
    let mut arn = &[][..];
    let mut name = None;
    for (number, value) in fields(resource) {
        match number {
            1 => is_secret = value == SECRET_TYPE.as_bytes(),
            2 => arn = value,
            3 => name = Some(value),
            _ => continue,
        }
        take(if number == 1 { Kind::ResourceType } else { Kind::ResourceName }, value);
    }
    if is_secret {
        let name = name.unwrap_or_else(|| name_in(str::from_utf8(arn).unwrap_or_default()).as_bytes());
        for folder in folders_of(name) {
            take(Kind::SecretFolder, folder);
        }
    }
}

/// Returns the indexed folders that contain `name`, outermost first.
fn folders_of(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    memchr::memchr_iter(b'/', name).take(FOLDER_DEPTH).map(move |slash| &name[..=slash])
}

fn of_actor<'a>(actor: &'a [u8], take: &mut impl FnMut(Kind, &'a [u8])) {
    for (number, value) in fields(actor) {
        match number {
            5 => take(Kind::Username, value),
            6 | 9 => take(Kind::AccessKeyId, value),
            8 => of_session(value, take),
            _ => {}
        }
    }
    match field(actor, 1).first().and_then(|kind| pb::ActorKind::try_from(i32::from(*kind)).ok()) {
        Some(pb::ActorKind::WebIdentity) => {
            take(Kind::ExternalId, field(actor, 3));
            take(Kind::Provider, field(actor, 4));
            take(Kind::Subject, field(actor, 5));
        }
        Some(pb::ActorKind::OtherAccount) => take(Kind::ExternalId, field(actor, 3)),
        Some(pb::ActorKind::Service) => take(Kind::Flag, BY_SERVICE.as_bytes()),
        Some(pb::ActorKind::Unknown) => take(Kind::Flag, BY_UNKNOWN.as_bytes()),
        _ => {}
    }
}

fn of_session<'a>(session: &'a [u8], take: &mut impl FnMut(Kind, &'a [u8])) {
    for (number, value) in fields(session) {
        match number {
            3 => take(Kind::RoleName, field(value, 4)),
            5 => {
                take(Kind::Provider, field(value, 1));
                take(Kind::Subject, field(value, 2));
            }
            _ => {}
        }
    }
}

/// Returns the content of a field, which is empty if the field is absent.
fn field(message: &[u8], wanted: u32) -> &[u8] {
    fields(message).find_map(|(number, value)| (number == wanted).then_some(value)).unwrap_or_default()
}

/// Iterates over the number and content of each field. The content of a varint is its encoding.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        // A decoding error allocates, so it must not be the usual way to stop.
        message.first()?;
        let (number, wire_type) = decode_key(&mut message).ok()?;
        let start = message;
        let varint = decode_varint(&mut message).ok()?;
        match wire_type {
            WireType::Varint => Some((number, &start[..start.len() - message.len()])),
            WireType::LengthDelimited => Some((number, message.split_off(..usize::try_from(varint).ok()?)?)),
            // Records use no other wire types.
            _ => None,
        }
    })
}
