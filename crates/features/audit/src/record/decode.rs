//! Decodes protobuf messages into audit records.

use std::net::IpAddr;

use types::{AccountId, Reason, Timestamp, TlsDetails};
use uuid::Uuid;

use crate::record::question::{Question, Requirement};
use crate::record::schema as pb;
use crate::record::schema::value::Kind as ValueKind;
use crate::record::{
    Actor, ActorKind, Decided, Failure, Federation, Kind, Record, Resource, Session, SessionIssuer, Value,
};

/// A message that this release cannot decode as a valid record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the record has {0}")]
pub(crate) struct Malformed(&'static str);

type Members = Vec<(String, Value)>;

/// Returns an ID that is stored either as a 16-byte UUID or as a string.
pub(crate) fn decode_id(uuid: &[u8], id: String) -> String {
    Uuid::from_slice(uuid).map_or(id, |uuid| uuid.to_string())
}

pub(crate) fn decode_record(message: pb::Record) -> Result<Record, Malformed> {
    let kind = match message.kind() {
        pb::Kind::Call => Kind::Call,
        pb::Kind::Service => Kind::Service,
        pb::Kind::Unspecified => return Err(Malformed("an unknown kind")),
    };
    let decision = message.decision.map(|decided| decision_from(decided, &message.action, message.resources.first()));
    let request_id = decode_id(&message.request_uuid, message.request_id);
    Ok(Record {
        time: Timestamp::from_millis(message.time_ms),
        kind,
        action: message.action,
        read_only: message.read_only,
        region: message.region,
        account: message.account.map(account_from).transpose()?,
        actor: actor_from(message.actor.ok_or(Malformed("no caller"))?)?,
        request_id,
        shared_id: message.shared_id,
        address: message.address.map(|address| address_from(&address)).transpose()?,
        user_agent: message.user_agent,
        tls: tls_from(message.tls_version, message.tls_cipher_suite)?,
        host: message.host,
        failure: message.failure.map(failure_from),
        parameters: members_from(message.parameters)?,
        response: members_from(message.response)?,
        resources: message.resources.into_iter().map(resource_from).collect::<Result<_, _>>()?,
        decision,
        version_id: match message.version_uuid.as_slice() {
            [] => message.version_id,
            uuid => Some(decode_id(uuid, String::new())),
        },
        applied_index: message.applied_index,
        details: members_from(message.details)?,
        count: message.count.max(1),
    })
}

fn decision_from(decided: pb::Decided, action: &str, first: Option<&pb::Resource>) -> Decided {
    let pb::Decided { is_allowed, layer, policy, statement, questions } = decided;
    let question = |question: pb::Question| Question {
        requirement: match question.requirement() {
            pb::Requirement::Unspecified => Requirement::Allow,
            pb::Requirement::NoDeny => Requirement::NoDeny,
            pb::Requirement::Unsatisfiable => Requirement::Unsatisfiable,
            pb::Requirement::Folder => Requirement::Folder,
        },
        action: if question.action.is_empty() { action.to_owned() } else { question.action }.into(),
        resource: question.resource.or_else(|| Some(first?.arn.clone())).filter(|arn| !arn.is_empty()),
        region: question.region,
        is_allowed: !question.is_denied,
    };
    let questions = questions.map(|questions| questions.list.into_iter().map(question).collect());
    Decided { is_allowed, layer, policy, statement, questions }
}

/// Earlier releases recorded only the message, and later ones may record reasons that this release does not know.
fn failure_from(pb::Failure { code, message, reason }: pb::Failure) -> Failure {
    let reason = if reason.is_empty() { Reason::from_released_message(&message) } else { Reason::from_name(&reason) };
    Failure { code, message, reason }
}

fn account_from(number: u64) -> Result<AccountId, Malformed> {
    AccountId::from_number(number).ok_or(Malformed("an account ID that is too long"))
}

fn address_from(bytes: &[u8]) -> Result<IpAddr, Malformed> {
    if let Ok(octets) = <[u8; 4]>::try_from(bytes) {
        return Ok(octets.into());
    }
    <[u8; 16]>::try_from(bytes).map(IpAddr::from).map_err(|_| Malformed("an IP address of invalid length"))
}

fn tls_from(version: u32, cipher_suite: u32) -> Result<Option<TlsDetails>, Malformed> {
    let number = |number: u32| {
        u16::try_from(number).map_err(|_| Malformed("a TLS version or cipher suite that is out of range"))
    };
    let tls = TlsDetails { version: number(version)?, cipher_suite: number(cipher_suite)? };
    Ok(Some(tls).filter(|tls| tls.version != 0))
}

fn actor_from(actor: pb::Actor) -> Result<Actor, Malformed> {
    Ok(Actor {
        kind: match actor.kind() {
            pb::ActorKind::Root => ActorKind::Root,
            pb::ActorKind::User => ActorKind::User,
            pb::ActorKind::AssumedRole => ActorKind::AssumedRole,
            pb::ActorKind::WebIdentity => ActorKind::WebIdentity,
            pb::ActorKind::OtherAccount => ActorKind::OtherAccount,
            pb::ActorKind::Service => ActorKind::Service,
            pb::ActorKind::Unknown => ActorKind::Unknown,
            pb::ActorKind::Unspecified => return Err(Malformed("an unknown kind of caller")),
        },
        account: actor.account.map(account_from).transpose()?,
        id: actor.id,
        arn: actor.arn,
        name: actor.name,
        access_key: actor.access_key,
        source_access_key: actor.source_access_key,
        certificate: actor.certificate,
        session: actor.session.map(session_from).transpose()?,
    })
}

fn session_from(session: pb::Session) -> Result<Session, Malformed> {
    let issuer = |pb::SessionIssuer { id, arn, account, name }| -> Result<_, Malformed> {
        Ok(SessionIssuer { id, arn, account: account_from(account)?, name })
    };
    let federation = |pb::Federation { provider, subject, audience }| Federation { provider, subject, audience };
    Ok(Session {
        began: Timestamp::from_millis(session.began_ms),
        has_mfa: session.has_mfa,
        issuer: session.issuer.map(issuer).transpose()?,
        source_identity: session.source_identity,
        federation: session.federation.map(federation),
    })
}

fn resource_from(pb::Resource { kind, arn, name, account }: pb::Resource) -> Result<Resource, Malformed> {
    Ok(Resource { kind, arn, name, account: account.map(account_from).transpose()? })
}

fn members_from(members: Vec<pb::Member>) -> Result<Members, Malformed> {
    let member = |pb::Member { name, value }| Ok((name, value_from(value.unwrap_or_default())?));
    members.into_iter().map(member).collect()
}

fn value_from(value: pb::Value) -> Result<Value, Malformed> {
    Ok(match value.kind.ok_or(Malformed("a field without a value"))? {
        ValueKind::Text(text) => Value::Text(text),
        ValueKind::Whole(whole) => Value::Integer(whole),
        ValueKind::Flag(flag) => Value::Bool(flag),
        ValueKind::List(list) => Value::List(list.values.into_iter().map(value_from).collect::<Result<_, _>>()?),
        ValueKind::Map(map) => Value::Map(members_from(map.members)?),
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::fixtures::{encoded, full};

    #[test]
    fn failures_of_other_releases_are_decoded() {
        let deleted = "You can't perform this operation on the secret because it was marked for deletion.";
        for (message, reason, expected) in [
            (deleted, "", Some(Reason::SecretPendingDeletion)),
            ("arn:aws:kms:us-east-1:123456789012:key/1 is pending deletion.", "", Some(Reason::KeyPendingDeletion)),
            ("arn:aws:kms:us-east-1:123456789012:key/1 is not pending deletion.", "", None),
            (deleted, "FromTheFuture", None),
        ] {
            let stored = pb::Failure { code: String::new(), message: message.to_owned(), reason: reason.to_owned() };
            assert_eq!(failure_from(stored).reason, expected, "{message}");
        }
    }

    #[test]
    fn malformed_records_are_rejected() {
        let wrong = |change: fn(&mut pb::Record)| {
            let mut message = pb::Record::decode(&*encoded(&full())).unwrap();
            change(&mut message);
            decode_record(message).unwrap_err()
        };
        assert_eq!(wrong(|message| message.kind = 9), Malformed("an unknown kind"));
        assert_eq!(wrong(|message| message.actor = None), Malformed("no caller"));
        assert_eq!(wrong(|message| message.account = Some(u64::MAX)), Malformed("an account ID that is too long"));
        assert_eq!(wrong(|message| message.address = Some(vec![1])), Malformed("an IP address of invalid length"));
        assert_eq!(wrong(|message| message.parameters[0].value = None), Malformed("a field without a value"));
        assert_eq!(
            wrong(|message| message.tls_version = 1 << 16),
            Malformed("a TLS version or cipher suite that is out of range")
        );
    }
}
