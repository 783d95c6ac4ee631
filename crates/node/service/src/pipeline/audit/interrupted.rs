//! Completes the audit records of requests that were interrupted by a crash after the intent record was written but
//! before the final record.
//!
//! An intent record contains the caller's credential and the request parameters. The principal and the secret are
//! resolved from the state after the restart.

use audit::{Actor, ActorKind, Failure, OUTCOME_UNKNOWN, Record, Resource, Value};
use state::{CertificateName, State};
use types::{AccessKeyId, Namespace, Principal, Region};

use super::recorder::Recording;
use super::{SECRET, actor};
use crate::pipeline::authorize::Action;
use crate::pipeline::resource_id::secret_target;

const UNKNOWN_TEXT: &str = "The node or its audit disk failed before the outcome was recorded. The caller may have \
                            received a response, and a change may have been made.";

impl Recording {
    /// Writes a final record for each of this node's intent records that lacks one.
    pub(crate) fn complete_interrupted(&self, state: &State) {
        let Some(cluster) = state.cluster() else { return };
        for mut record in self.trail.take_unfinished() {
            if record.actor.kind == ActorKind::Unknown
                && let Some(principal) = principal_of(&record.actor, state)
            {
                let actor = std::mem::replace(&mut record.actor, Actor::new(ActorKind::Unknown));
                record.actor = actor::authenticated_actor(actor, &principal, record.time);
            }
            record.account = record.actor.account.or(Some(cluster.account));
            record.resources = secrets_of(&record, state);
            record.failure =
                Some(Failure { code: OUTCOME_UNKNOWN.to_owned(), message: UNKNOWN_TEXT.to_owned(), reason: None });
            drop(self.trail.add(record));
        }
    }
}

/// Returns the principal that owns the caller's claimed credential.
fn principal_of(actor: &Actor, state: &State) -> Option<Principal> {
    if let Some(id) = &actor.access_key {
        let key = state.access_key(&AccessKeyId::parse(id)?)?;
        return state.principal_of_key(key);
    }
    let uri = actor.certificate.as_deref()?;
    state.principal_of_binding(state.binding(&CertificateName::Uri(uri.into()))?)
}

/// Returns the secrets that a request referred to or was about to create.
fn secrets_of(record: &Record, state: &State) -> Vec<Resource> {
    let (Some(account), Ok(region)) = (record.account, Region::parse(&record.region)) else { return Vec::new() };
    let namespace = Namespace { account, region };
    let creates_secret = record.action == Action::CreateSecret.name();
    let ids = record.parameters.iter().flat_map(|(name, value)| match (name.as_str(), value) {
        ("secretId", id) => std::slice::from_ref(id),
        ("name", name) if creates_secret => std::slice::from_ref(name),
        ("secretIdList", Value::List(ids)) => ids.as_slice(),
        _ => &[],
    });
    ids.filter_map(|id| secret(id, &namespace, state)).collect()
}

fn secret(id: &Value, namespace: &Namespace, state: &State) -> Option<Resource> {
    let Value::Text(id) = id else { return None };
    let target = secret_target(Some(id.clone()), namespace).ok()?;
    let found = state.find(namespace, &target.id);
    Some(Resource {
        kind: SECRET.to_owned(),
        arn: found.map_or_else(|| id.clone(), |secret| secret.arn.as_str().to_owned()),
        name: found.map(|secret| secret.name.as_str().to_owned()),
        account: Some(namespace.account),
    })
}
