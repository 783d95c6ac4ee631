//! The places that records go to, and the records of what never comes to the door: requests that a front refuses, and
//! the cluster's own actions.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::Operation;
use audit::{Actor, ActorKind, Failure, Kind, Record, Resource, Ticket, Trail, Value};
use consensus::{Clock, Published, Purged, Replica};
use state::{EncryptionKey, Secret};
use types::{AccountId, ApiError, Namespace, NodeId, Region, SecretArn, Timestamp, TlsDetails};

use super::request_fields::Members;
use super::rotation_event::RotationEvent;
use super::unauthenticated::Strangers;
use super::{IS_AUDITED, LOG_TARGET, Recorder, failure, is_read_only, made, shortened};
use crate::pipeline::Pipeline;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::resource_id::key_arn;

/// Region of the services that AWS has in none. Their events are shown there, and in the first region where this one is
/// not served.
const GLOBAL_REGION: &str = "us-east-1";
/// Name of a request that asks for no operation of ours.
const UNKNOWN: (&str, &str) = ("conclave", "UnknownOperation");

/// The places that records go to, and the facts of the node that they need.
pub(crate) struct Recording {
    recorder: Arc<dyn Recorder>,
    pub(crate) trail: Arc<dyn Trail>,
    clock: Arc<dyn Clock>,
    /// This node's own state.
    state: Box<dyn Fn() -> Arc<Published> + Send + Sync>,
    /// Region that shows the events of IAM, STS and the cluster.
    global_region: Option<Region>,
    strangers: Strangers,
}

/// An event in the deletion of a secret's versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeletionEvent {
    /// The recovery window begins.
    Start,
    /// The secret is restored.
    Cancel,
    /// The versions are gone for good.
    End,
}

impl DeletionEvent {
    /// Name of the event in AWS CloudTrail.
    const fn name(self) -> &'static str {
        match self {
            Self::Start => "StartSecretVersionDelete",
            Self::Cancel => "CancelSecretVersionDelete",
            Self::End => "EndSecretVersionDelete",
        }
    }
}

/// A request that a front refuses because no use case can take it. Nothing of it is proved.
#[derive(Clone, Copy, Debug)]
pub struct TurnedAway<'a> {
    /// The operation, as far as the request names one.
    pub operation: Option<&'a Operation>,
    /// Id in the answer.
    pub request_id: &'a str,
    /// Address that the connection came from.
    pub peer: Option<IpAddr>,
    /// The client's own description of itself.
    pub user_agent: Option<&'a str>,
    /// TLS of the connection.
    pub tls: Option<TlsDetails>,
    /// The host that the client named, over the AWS API.
    pub host: Option<&'a str>,
    /// URI in the client certificate.
    pub certificate: Option<&'a str>,
    /// Access key that the request names.
    pub access_key: Option<&'a str>,
}

impl Recording {
    pub(crate) fn new(
        recorder: Arc<dyn Recorder>,
        clock: Arc<dyn Clock>,
        regions: &[Region],
        state: impl Fn() -> Arc<Published> + Send + Sync + 'static,
    ) -> Self {
        if !IS_AUDITED {
            tracing::error!(
                target: LOG_TARGET,
                "this is a build for a measurement, which writes no audit records of requests"
            );
        }
        let global = regions.iter().find(|region| region.as_str() == GLOBAL_REGION).or(regions.first());
        Self {
            recorder,
            trail: Arc::new(audit::MemoryTrail::default()),
            clock,
            state: Box::new(state),
            global_region: global.cloned(),
            strangers: Strangers::default(),
        }
    }

    /// Time of a record.
    pub(super) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Writes what the log says of a request.
    pub(super) fn log(&self, record: &super::Record<'_>) {
        self.recorder.record(record);
    }

    /// Adds the record of a request whose sender has proved nothing.
    pub(super) fn add_stranger(&self, record: Record) -> Vec<Ticket> {
        self.strangers.take(record).into_iter().map(|record| self.trail.add(record)).collect()
    }

    /// Account that a request without a proof is shown to: the owner of the access key that it names, or else that of
    /// the operators.
    pub(super) fn account_of_stranger(&self, caller: &Caller) -> Option<AccountId> {
        let published = (self.state)();
        let state = &published.state;
        let named = match &caller.credential {
            Credential::Signature(check) => state.access_key(check.access_key_id()),
            _ => None,
        };
        let owner = named.and_then(|key| state.principal_of_key(key)).and_then(|owner| owner.account());
        owner.or_else(|| state.cluster().map(|cluster| cluster.account))
    }

    /// Region that shows an event of a service.
    pub(super) fn region_of(&self, service: &str, region: &Region) -> String {
        let is_regional = ["secretsmanager", "kms", "cloudtrail", "cloudwatch", "sns", "logs"].contains(&service);
        let region = self.global_region.as_ref().filter(|_| !is_regional).unwrap_or(region);
        region.as_str().to_owned()
    }

    /// Records a request that a front refuses. `action` is that of its operation.
    pub(crate) fn turned_away(&self, request: &TurnedAway<'_>, action: Option<Action>, error: &ApiError) {
        let event = action.zip(request.operation).and_then(|(action, operation)| {
            match action.name().split_once(':')? {
                // Commands of administration are recorded by the names of their actions.
                event @ ("conclave", _) => Some(event),
                (service, _) => Some((service, operation.name)),
            }
        });
        let event @ (service, name) = event.unwrap_or(UNKNOWN);
        self.recorder.turned_away(event, error.code);
        let actor = Actor {
            access_key: request.access_key.map(str::to_owned),
            certificate: request.certificate.map(str::to_owned),
            ..Actor::new(ActorKind::Unknown)
        };
        let account = (self.state)().state.cluster().map(|cluster| cluster.account);
        let record = Record {
            request_id: request.request_id.to_owned(),
            address: request.peer.map(|address| address.to_canonical()),
            user_agent: request.user_agent.map(shortened),
            tls: request.tls,
            host: request.host.map(shortened),
            failure: Some(failure(error.code.aws_name(), &error.message)),
            ..self.record(Kind::Call, [service, ":", name].concat(), account, actor)
        };
        drop(self.add_stranger(record));
    }

    /// Records an event of a rotation.
    pub(crate) fn rotation(&self, event: &RotationEvent<'_>) {
        self.recorder.rotation(event);
        let mut record = self.of_secret(event.kind.name(), event.secret);
        record.request_id = format!("Rotation-{}-{}", event.secret.as_str(), event.version);
        // AWS names the function and the step, and gives no code.
        record.failure = event.reason.map(|reason| Failure { code: String::new(), message: shortened(reason) });
        drop(self.trail.add(record));
    }

    /// Records that a deleted secret or key is gone for good.
    pub(crate) fn purged(&self, purged: Purged<'_>) {
        match purged {
            Purged::Secret(secret) => self.versions(DeletionEvent::End, secret),
            Purged::Key(key) => self.key("DeleteKey", key),
        }
    }

    /// Records an event of all versions of a secret at once. AWS has a record for each, which would be too many for one
    /// command that purges hundreds of secrets.
    pub(crate) fn versions(&self, event: DeletionEvent, secret: &Secret) {
        let mut record = self.of_secret(event.name(), &secret.arn);
        let ids = secret.versions.iter().map(|entry| Value::Text(entry.version.id.to_string()));
        record.details.push(("versionIds".to_owned(), Value::List(ids.collect())));
        drop(self.trail.add(record));
    }

    /// Records an event of a key by its name in AWS KMS.
    pub(crate) fn key(&self, name: &str, key: &EncryptionKey) {
        let Some(region) = key.region.as_ref().or(self.global_region.as_ref()) else { return };
        let namespace = Namespace { account: key.account, region: region.clone() };
        let mut record = self.of_service(["kms:", name].concat(), Some(key.account));
        record.region = region.as_str().to_owned();
        record.resources = vec![Resource::of_arn(key_arn(&namespace, key.id))];
        record.details = vec![("keyId".to_owned(), Value::Text(key.id.to_string()))];
        drop(self.trail.add(record));
    }

    /// Records that this node has been unsealed.
    pub(crate) fn unsealed(&self) {
        self.node("Unseal", None, Vec::new());
    }

    /// Records that this node seals itself.
    pub(crate) fn sealed(&self) {
        self.node("Seal", None, Vec::new());
    }

    /// Records that this node gives its barrier terms to a sealed member.
    pub(crate) fn gives_terms(&self, member: NodeId, address: SocketAddr) {
        let details = vec![("member".to_owned(), Value::Text(member.to_string()))];
        self.node("PeerUnseal", Some(address.ip().to_canonical()), details);
    }

    fn node(&self, name: &str, address: Option<IpAddr>, details: Members) {
        let account = (self.state)().state.cluster().map(|cluster| cluster.account);
        let record = self.of_service(["conclave:", name].concat(), account);
        drop(self.trail.add(Record { address, details, ..record }));
    }

    /// An event of Secrets Manager on a secret.
    fn of_secret(&self, name: &str, secret: &SecretArn) -> Record {
        let (arn, namespace) = (secret.as_str(), secret.namespace());
        let account = namespace.as_ref().map(|namespace| namespace.account);
        let mut record = self.of_service(["secretsmanager:", name].concat(), account);
        if let Some(namespace) = namespace {
            namespace.region.as_str().clone_into(&mut record.region);
        }
        record.resources = vec![made(arn.to_owned())];
        record.details = vec![("SecretId".to_owned(), Value::Text(arn.to_owned()))];
        record
    }

    fn of_service(&self, action: String, account: Option<AccountId>) -> Record {
        self.record(Kind::Service, action, account, Actor { account, ..Actor::new(ActorKind::Service) })
    }

    fn record(&self, kind: Kind, action: String, account: Option<AccountId>, actor: Actor) -> Record {
        let mut record = Record::new(self.now(), kind, action);
        record.read_only = is_read_only(record.name());
        record.region = self.global_region.as_ref().map(|region| region.as_str().to_owned()).unwrap_or_default();
        (record.account, record.actor) = (account, actor);
        record
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.strangers.rest().into_iter().for_each(|record| drop(self.trail.add(record)));
    }
}

/// Writes the records of floods whose second has ended, and of requests that a crash cut off, for as long as the
/// service is there.
pub(crate) async fn keep(pipeline: Weak<Pipeline<Replica>>) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let Some(pipeline) = pipeline.upgrade() else { return };
        let recording = &pipeline.recording;
        recording.strangers.ended(recording.now()).into_iter().for_each(|record| drop(recording.trail.add(record)));
        recording.end_unfinished(&(recording.state)().state);
    }
}
