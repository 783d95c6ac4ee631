//! A hand-written protobuf encoder for audit records.
//!
//! Every read request is encoded twice (intent and final record), so encoding takes one pass and does not allocate.
//! Field numbers must match the schema; a test compares the output with that of the generated code.

use std::net::IpAddr;

use types::{AccountId, Reason};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use crate::record::question::{Question, Requirement};
use crate::record::schema as pb;
use crate::record::{Actor, ActorKind, Decided, Kind, Record, Resource, Session, Value};

/// Protobuf wire types.
const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;
/// Set in every byte of a varint except the last.
const CONTINUATION_BIT: u8 = 0x80;

/// Appends the protobuf encoding of a record.
pub(crate) fn record(bytes: &mut Vec<u8>, record: &Record) {
    let kind = match record.kind {
        Kind::Call => pb::Kind::Call,
        Kind::Service => pb::Kind::Service,
    };
    let version_uuid = record.version_id.as_deref().and_then(uuid_of);
    let mut fields = Fields(bytes);
    fields.number(1, record.time.as_millis());
    fields.number(2, kind as u64);
    fields.text(3, &record.action);
    fields.number(4, record.read_only.into());
    fields.text(5, &record.region);
    fields.optional_number(6, record.account.map(AccountId::number));
    fields.message(7, |fields| fields.actor(&record.actor));
    fields.request_id(&record.request_id);
    fields.optional_text(10, record.shared_id.as_deref());
    match record.address {
        Some(IpAddr::V4(address)) => fields.bytes(11, &address.octets()),
        Some(IpAddr::V6(address)) => fields.bytes(11, &address.octets()),
        None => {}
    }
    fields.optional_text(12, record.user_agent.as_deref());
    if let Some(failure) = &record.failure {
        fields.message(13, |fields| {
            fields.text(1, &failure.code);
            fields.text(2, &failure.message);
            fields.optional_text(3, failure.reason.map(Reason::name));
        });
    }
    fields.members(14, &record.parameters);
    fields.members(15, &record.response);
    for resource in &record.resources {
        fields.message(16, |fields| fields.resource(resource));
    }
    if let Some(decision) = &record.decision {
        fields.message(17, |fields| fields.decision(decision, record));
    }
    fields.optional_text(18, record.version_id.as_deref().filter(|_| version_uuid.is_none()));
    fields.optional_number(19, record.applied_index);
    fields.members(20, &record.details);
    fields.number(21, if record.count == 1 { 0 } else { record.count });
    if let Some(tls) = record.tls {
        fields.number(22, tls.version.into());
        fields.number(23, tls.cipher_suite.into());
    }
    fields.optional_text(24, record.host.as_deref());
    if let Some(uuid) = version_uuid {
        fields.bytes(25, uuid.as_bytes());
    }
}

/// Appends a message that withdraws a request's intent. A withdrawal is a message whose kind is not set.
pub(crate) fn withdrawal(bytes: &mut Vec<u8>, request_id: &str) {
    Fields(bytes).request_id(request_id);
}

/// Parses the ID as a UUID, provided that it can be stored as 16 bytes without loss.
fn uuid_of(id: &str) -> Option<Uuid> {
    let is_canonical = id.len() == Hyphenated::LENGTH && !id.bytes().any(|byte| byte.is_ascii_uppercase());
    is_canonical.then(|| Uuid::try_parse(id).ok()).flatten()
}

/// Appends protobuf fields to a buffer.
struct Fields<'a>(&'a mut Vec<u8>);

/// Encoders for the schema's messages.
impl Fields<'_> {
    fn request_id(&mut self, id: &str) {
        match uuid_of(id) {
            Some(uuid) => self.bytes(8, uuid.as_bytes()),
            None => self.text(9, id),
        }
    }

    fn actor(&mut self, actor: &Actor) {
        let kind = match actor.kind {
            ActorKind::Root => pb::ActorKind::Root,
            ActorKind::User => pb::ActorKind::User,
            ActorKind::AssumedRole => pb::ActorKind::AssumedRole,
            ActorKind::WebIdentity => pb::ActorKind::WebIdentity,
            ActorKind::OtherAccount => pb::ActorKind::OtherAccount,
            ActorKind::Service => pb::ActorKind::Service,
            ActorKind::Unknown => pb::ActorKind::Unknown,
        };
        self.number(1, kind as u64);
        self.optional_number(2, actor.account.map(AccountId::number));
        self.optional_text(3, actor.id.as_deref());
        self.optional_text(4, actor.arn.as_deref());
        self.optional_text(5, actor.name.as_deref());
        self.optional_text(6, actor.access_key.as_deref());
        self.optional_text(7, actor.certificate.as_deref());
        if let Some(session) = &actor.session {
            self.message(8, |fields| fields.session(session));
        }
        self.optional_text(9, actor.source_access_key.as_deref());
    }

    fn session(&mut self, session: &Session) {
        self.number(1, session.began.as_millis());
        self.number(2, session.has_mfa.into());
        if let Some(issuer) = &session.issuer {
            self.message(3, |fields| {
                fields.text(1, &issuer.id);
                fields.text(2, &issuer.arn);
                fields.number(3, issuer.account.number());
                fields.text(4, &issuer.name);
            });
        }
        self.optional_text(4, session.source_identity.as_deref());
        if let Some(federation) = &session.federation {
            self.message(5, |fields| {
                fields.text(1, &federation.provider);
                fields.text(2, &federation.subject);
                fields.text(3, &federation.audience);
            });
        }
    }

    fn resource(&mut self, resource: &Resource) {
        self.text(1, &resource.kind);
        self.text(2, &resource.arn);
        self.optional_text(3, resource.name.as_deref());
        self.optional_number(4, resource.account.map(AccountId::number));
    }

    fn decision(&mut self, decision: &Decided, record: &Record) {
        self.number(1, decision.is_allowed.into());
        self.text(2, &decision.layer);
        self.optional_text(3, decision.policy.as_deref());
        self.optional_text(4, decision.statement.as_deref());
        if let Some(questions) = &decision.questions {
            self.message(5, |list| {
                for question in questions {
                    list.message(1, |fields| fields.question(question, record));
                }
            });
        }
    }

    /// Omits what the record already says, so that an ordinary request's question is an empty message.
    fn question(&mut self, question: &Question, record: &Record) {
        if question.action != record.action {
            self.text(1, &question.action);
        }
        let resource = question.resource.as_deref();
        if resource != record.resources.first().map(|first| first.arn.as_str()) {
            self.optional_text(2, Some(resource.unwrap_or_default()));
        }
        self.optional_text(3, question.region.as_deref());
        let requirement = match question.requirement {
            Requirement::Allow => pb::Requirement::Unspecified,
            Requirement::NoDeny => pb::Requirement::NoDeny,
            Requirement::Unsatisfiable => pb::Requirement::Unsatisfiable,
            Requirement::Folder => pb::Requirement::Folder,
        };
        self.number(4, requirement as u64);
        self.number(5, (!question.is_allowed).into());
    }

    fn members(&mut self, field: u64, members: &[(String, Value)]) {
        for (name, value) in members {
            self.message(field, |fields| {
                fields.text(1, name);
                fields.value(2, value);
            });
        }
    }

    fn value(&mut self, field: u64, value: &Value) {
        self.message(field, |fields| match value {
            Value::Text(text) => fields.bytes(1, text.as_bytes()),
            // ZigZag encoding, as for `sint64`.
            Value::Integer(whole) => fields.optional_number(2, Some(((whole << 1) ^ (whole >> 63)).cast_unsigned())),
            Value::Bool(flag) => fields.optional_number(3, Some((*flag).into())),
            Value::List(values) => fields.message(4, |list| values.iter().for_each(|value| list.value(1, value))),
            Value::Map(members) => fields.message(5, |map| map.members(1, members)),
        });
    }
}

/// Wire format primitives. Zeros and empty strings are omitted unless the field is optional.
impl Fields<'_> {
    fn number(&mut self, field: u64, number: u64) {
        self.optional_number(field, Some(number).filter(|number| *number != 0));
    }

    fn optional_number(&mut self, field: u64, number: Option<u64>) {
        if let Some(number) = number {
            self.varint(field << 3 | VARINT);
            self.varint(number);
        }
    }

    fn text(&mut self, field: u64, text: &str) {
        self.optional_text(field, Some(text).filter(|text| !text.is_empty()));
    }

    fn optional_text(&mut self, field: u64, text: Option<&str>) {
        if let Some(text) = text {
            self.bytes(field, text.as_bytes());
        }
    }

    fn bytes(&mut self, field: u64, bytes: &[u8]) {
        self.varint(field << 3 | LENGTH_DELIMITED);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    /// Writes a nested message. One byte is reserved for the length, and the message is shifted if the length needs
    /// more bytes.
    fn message(&mut self, field: u64, write: impl FnOnce(&mut Self)) {
        self.varint(field << 3 | LENGTH_DELIMITED);
        let mut at = self.0.len();
        self.0.push(0);
        write(self);
        let mut length = self.0.len() - at - 1;
        while length >= usize::from(CONTINUATION_BIT) {
            self.0.insert(at, length.to_le_bytes()[0] | CONTINUATION_BIT);
            at += 1;
            length >>= 7;
        }
        self.0[at] = length.to_le_bytes()[0];
    }

    fn varint(&mut self, mut number: u64) {
        while number >= u64::from(CONTINUATION_BIT) {
            self.0.push(number.to_le_bytes()[0] | CONTINUATION_BIT);
            number >>= 7;
        }
        self.0.push(number.to_le_bytes()[0]);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::fixtures::{encoded, full, read};
    use crate::record::decode::decode_record;

    #[test]
    fn encoding_matches_prost_and_round_trips() {
        let empty = Record::new(types::Timestamp::ZERO, Kind::Call, String::new());
        let mut edges = full();
        edges.failure.as_mut().unwrap().reason = Some(Reason::KeyDisabled);
        edges.account = AccountId::from_number(0);
        edges.user_agent = Some(String::new());
        edges.applied_index = Some(0);
        edges.count = u64::MAX;
        let numbers = [i64::MIN, -1, 0, 63, 64, i64::MAX].map(Value::Integer);
        let hollow = [Value::Bool(false), Value::List(Vec::new()), Value::Map(Vec::new())];
        // The enclosing messages get length prefixes of one, two and three bytes.
        let texts = (120..130).chain(16_376..16_386).map(|length| Value::Text("a".repeat(length)));
        edges.details = numbers.into_iter().chain(hollow).chain(texts).map(|value| (String::new(), value)).collect();
        for record in [read(7), full(), empty, edges] {
            let bytes = encoded(&record);
            let message = pb::Record::decode(&*bytes).unwrap();
            assert_eq!(message.encode_to_vec(), bytes);
            assert_eq!(decode_record(message), Ok(record));
        }
    }

    #[test]
    fn question_of_an_ordinary_read_takes_four_bytes() {
        let read = read(7);
        let own = Question {
            action: read.action.clone().into(),
            resource: Some(read.resources[0].arn.clone()),
            region: None,
            requirement: Requirement::Allow,
            is_allowed: true,
        };
        let with =
            |questions| Record { decision: Some(Decided { questions, ..full().decision.unwrap() }), ..read.clone() };
        let record = with(Some(vec![own]));
        let bytes = encoded(&record);

        assert_eq!(bytes.len() - encoded(&with(None)).len(), 4);
        assert_eq!(decode_record(pb::Record::decode(&*bytes).unwrap()), Ok(record));
    }

    #[test]
    fn only_canonical_uuids_are_packed() {
        let id = "0b5c1a7e-9d4f-4b7a-8f6e-3c2d1e0f9a8b";
        assert_eq!(uuid_of(id).unwrap().to_string(), id);
        let moved = "0b5c1a7-e9d4f-4b7a-8f6e-3c2d1e0f9a8b".to_owned();
        for other in [id.to_uppercase(), id.replace('-', ""), format!("{{{id}}}"), moved, String::new()] {
            assert_eq!(uuid_of(&other), None, "{other}");
        }
    }
}
