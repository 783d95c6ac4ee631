//! Builds the caller identity of an audit record.

use audit::{Actor, ActorKind, Kind, Record, SessionIssuer};
use types::{Principal, Timestamp};

use crate::pipeline::authenticate::session::{Federation, Session};
use crate::pipeline::caller::{Caller, Credential};

/// The user name recorded for root, which has none of its own, so that searches can find it.
const ROOT: &str = "root";

/// Describes the caller. If `principal` is `None`, the caller is unauthenticated and its identifiers are unverified
/// claims.
pub(super) fn actor(
    caller: &Caller,
    principal: Option<&Principal>,
    session: Option<&Session>,
    now: Timestamp,
) -> Actor {
    let access_key = match &caller.credential {
        Credential::Signature(check) => Some(check.access_key_id()),
        _ => session.map(|session| &session.access_key),
    };
    let mut actor = Actor::new(ActorKind::Unknown);
    actor.access_key = access_key.map(|id| id.as_str().to_owned());
    let source = session.and_then(|session| session.origin.as_ref()?.access_key.as_ref());
    actor.source_access_key = source.map(|id| id.as_str().to_owned());
    actor.certificate = caller.credential.certificate().map(str::to_owned);
    actor.session = session.map(recorded);
    match principal {
        Some(principal) => authenticated_actor(actor, principal, now),
        None => actor,
    }
}

/// Fills in the identity of a caller authenticated as `principal`.
pub(super) fn authenticated_actor(mut actor: Actor, principal: &Principal, now: Timestamp) -> Actor {
    actor.account = principal.account();
    actor.arn = Some(principal.arn());
    match principal {
        Principal::Root(account) => {
            actor.kind = ActorKind::Root;
            actor.id = Some(account.to_string());
            actor.name = Some(ROOT.to_owned());
        }
        Principal::User(user) => {
            actor.kind = ActorKind::User;
            actor.id = Some(user.id.as_str().to_owned());
            actor.name = Some(user.name.as_str().to_owned());
        }
        Principal::Session(role) => {
            actor.kind = ActorKind::AssumedRole;
            let name = role.session.as_str();
            actor.id = Some(format!("{}:{name}", role.role.as_str()));
            actor.name = Some(name.to_owned());
            // A certificate bound to a role starts a new session with each request.
            let new =
                || audit::Session { began: now, has_mfa: false, issuer: None, source_identity: None, federation: None };
            actor.session.get_or_insert_with(new).issuer = Some(SessionIssuer {
                id: role.role.as_str().to_owned(),
                arn: role.role_arn(),
                account: role.account,
                name: role.role_name.as_str().to_owned(),
            });
        }
        Principal::System => actor.kind = ActorKind::Service,
    }
    actor
}

/// Describes the subject of a web identity token when it requests a session. The subject does not belong to any
/// account.
pub(super) fn web_identity_actor(actor: Actor, federation: &Federation) -> Actor {
    let Federation { provider, issuer, subject, audience } = federation;
    Actor {
        kind: ActorKind::WebIdentity,
        account: None,
        id: Some(format!("{issuer}:{audience}:{subject}")),
        arn: Some(provider.as_ref().to_owned()),
        name: Some(subject.as_ref().to_owned()),
        session: None,
        ..actor
    }
}

/// Returns the principal and the name under which a caller appears among a secret's readers. `is_foreign` says that the
/// secret belongs to another account.
pub(crate) fn reader_identity(principal: &Principal, is_foreign: bool) -> (String, String) {
    let mut record = Record::new(Timestamp::ZERO, Kind::Call, String::new());
    let actor = authenticated_actor(record.actor, principal, Timestamp::ZERO);
    record.actor = if is_foreign { as_other_account(&actor) } else { actor };
    let name = record.caller_name();
    (record.actor.arn.or(record.actor.id).unwrap_or_else(|| name.clone()), name)
}

/// Redacts the caller for the copy of a record that goes to the resource's owner.
pub(super) fn as_other_account(actor: &Actor) -> Actor {
    Actor { account: actor.account, id: actor.id.clone(), ..Actor::new(ActorKind::OtherAccount) }
}

fn recorded(session: &Session) -> audit::Session {
    let federation = session.subject().map(|federation| audit::Federation {
        provider: federation.provider.as_ref().to_owned(),
        subject: federation.subject.as_ref().to_owned(),
        audience: federation.audience.as_ref().to_owned(),
    });
    audit::Session {
        began: session.begun,
        has_mfa: session.mfa.is_some(),
        issuer: None,
        source_identity: session.source_identity.as_ref().map(|identity| identity.as_ref().to_owned()),
        federation,
    }
}
