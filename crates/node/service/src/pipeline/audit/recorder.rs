//! Audit sinks, and the records of events outside the request pipeline: requests rejected by a frontend, and the
//! cluster's own actions.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use api::Operation;
use audit::{Actor, ActorKind, Failure, Kind, Record, Resource, SystemEvent, Ticket, Trail, Value};
use consensus::{Clock, MembershipEvent, Published, Purged, Replica};
use net::ClientIdentity;
use state::{EncryptionKey, Secret};
use tasks::Ticker;
use types::redact::PLACEHOLDER;
use types::{
    AccessKeyId, AccountId, ApiError, KeyId, Namespace, NodeId, Region, SecretArn, Timestamp, TlsDetails, VersionId,
};

use super::misplaced::is_generated_key_id;
use super::request_fields::Members;
use super::rotation_event::{RetirementEvent, RotationEvent};
use super::unauthenticated::UnauthenticatedLimiter;
use super::{Recorder, failure_of, is_read_only, issued_resource, shortened};
use crate::pipeline::Pipeline;
use crate::pipeline::authenticate::Authenticator;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::request_id::new_uuid;
use crate::pipeline::resource_id::key_arn;

/// The region in which AWS shows the events of global services. If the cluster does not serve it, the first served
/// region is used.
const GLOBAL_REGION: &str = "us-east-1";
/// Event name for a request that does not specify a known operation.
const UNKNOWN: (&str, &str) = ("conclave", "UnknownOperation");
/// The event that marks a lost revocation as being in effect again.
pub(crate) const REVOCATION_REPEATED: &str = SystemEvent::RepeatRevocation.name();
/// The event that marks an instance as no longer following a secret.
pub(crate) const WATCH_CLOSED: &str = SystemEvent::WatchClosed.name();

/// The audit sinks, and the node information needed to build records.
pub(crate) struct Recording {
    recorder: Arc<dyn Recorder>,
    authenticator: Arc<Authenticator>,
    pub(crate) trail: Arc<dyn Trail>,
    clock: Arc<dyn Clock>,
    /// Returns this node's local state.
    state: Box<dyn Fn() -> Arc<Published> + Send + Sync>,
    configured_regions: Arc<Vec<Region>>,
    unauthenticated_limiter: UnauthenticatedLimiter,
}

/// An event in the deletion of a secret's versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeletionEvent {
    /// The recovery window begins.
    Start,
    /// The secret is restored.
    Cancel,
    /// The versions are permanently deleted.
    End,
}

impl DeletionEvent {
    /// Name of the event in AWS CloudTrail.
    const fn name(self) -> &'static str {
        match self {
            Self::Start => SystemEvent::StartSecretVersionDelete.name(),
            Self::Cancel => SystemEvent::CancelSecretVersionDelete.name(),
            Self::End => SystemEvent::EndSecretVersionDelete.name(),
        }
    }
}

/// A request that a frontend rejected because no operation can handle it. None of its fields are authenticated.
#[derive(Clone, Copy, Debug)]
pub struct Rejected<'a> {
    /// The operation, if the request specifies one.
    pub operation: Option<&'a Operation>,
    /// The request ID returned in the response.
    pub request_id: &'a str,
    pub peer: Option<IpAddr>,
    pub user_agent: Option<&'a str>,
    pub tls: Option<TlsDetails>,
    /// The host specified by the client, for AWS API requests.
    pub host: Option<&'a str>,
    /// URI in the client certificate.
    pub certificate: Option<&'a str>,
    /// The access key that the request claims to be signed with.
    pub access_key: Option<&'a str>,
}

impl Recording {
    pub(crate) fn new(
        recorder: Arc<dyn Recorder>,
        authenticator: Arc<Authenticator>,
        clock: Arc<dyn Clock>,
        configured_regions: Arc<Vec<Region>>,
        state: impl Fn() -> Arc<Published> + Send + Sync + 'static,
    ) -> Self {
        Self {
            recorder,
            authenticator,
            trail: Arc::new(audit::MemoryTrail::default()),
            clock,
            state: Box::new(state),
            configured_regions,
            unauthenticated_limiter: UnauthenticatedLimiter::default(),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    pub(super) fn log(&self, record: &super::Record<'_>) {
        self.recorder.record(record);
    }

    /// Adds the record of an unauthenticated request, subject to rate limits.
    pub(super) fn add_unauthenticated(&self, record: Record) -> Vec<Ticket> {
        self.unauthenticated_limiter.take(record).into_iter().map(|record| self.trail.add(record)).collect()
    }

    /// Returns the account in which an unauthenticated request is recorded: the owner of the claimed session or access
    /// key, falling back to the operators' account. Adds the session's key ID to `actor`, so that a search finds it.
    pub(super) fn unauthenticated_account(&self, caller: &Caller, actor: &mut Actor) -> Option<AccountId> {
        let published = (self.state)();
        let state = &published.state;
        if let Some(session) = self.authenticator.claimed_session(&caller.credential, state) {
            let key = session.access_key.as_str();
            if actor.access_key.get_or_insert_with(|| key.to_owned()) == key && state.is_open(session.account) {
                return Some(session.account);
            }
        }
        let named = match &caller.credential {
            Credential::Signature(check) => state.access_key(check.access_key_id()),
            _ => None,
        };
        let owner = named.and_then(|key| state.principal_of_key(key)).and_then(|owner| owner.account());
        owner.or_else(|| state.cluster().map(|cluster| cluster.account))
    }

    /// Conceals an access key ID that may be a secret access key, because the client has swapped the two.
    pub(super) fn conceal_unknown_key(&self, actor: &mut Actor) {
        let Some(id) = actor.access_key.as_mut().filter(|id| !is_generated_key_id(id)) else { return };
        // The first key of a cluster can have any ID.
        let is_known = AccessKeyId::parse(id).is_some_and(|id| (self.state)().state.access_key(&id).is_some());
        if !is_known {
            PLACEHOLDER.clone_into(id);
        }
    }

    /// Returns the region in which IAM, STS and cluster events appear.
    fn global_region(&self) -> Option<Region> {
        let regions = (self.state)().state.served_regions(&self.configured_regions);
        regions.iter().find(|region| region.as_str() == GLOBAL_REGION).or(regions.first()).cloned()
    }

    /// Returns the region in which an event of `service` appears.
    pub(super) fn region_of(&self, service: &str, region: &Region) -> String {
        let global = if audit::is_global_service(service) { self.global_region() } else { None };
        global.as_ref().unwrap_or(region).as_str().to_owned()
    }

    /// Records a request that a frontend rejected. `action` is the action for the request's operation.
    pub(crate) fn record_rejected(&self, request: &Rejected<'_>, action: Option<Action>, error: &ApiError) {
        let event = action.zip(request.operation).and_then(|(action, operation)| {
            match action.name().split_once(':')? {
                // Administrative commands are recorded under their action names.
                event @ ("conclave", _) => Some(event),
                (service, _) => Some((service, operation.name)),
            }
        });
        let event @ (service, name) = event.unwrap_or(UNKNOWN);
        self.recorder.record_rejected(event, error.code);
        let mut actor = Actor {
            access_key: request.access_key.map(str::to_owned),
            certificate: request.certificate.map(str::to_owned),
            ..Actor::new(ActorKind::Unknown)
        };
        self.conceal_unknown_key(&mut actor);
        let account = (self.state)().state.cluster().map(|cluster| cluster.account);
        let record = Record {
            request_id: request.request_id.to_owned(),
            address: request.peer.map(|address| address.to_canonical()),
            user_agent: request.user_agent.map(shortened),
            tls: request.tls,
            host: request.host.map(shortened),
            failure: Some(failure_of(error)),
            ..self.record(Kind::Call, [service, ":", name].concat(), account, actor)
        };
        drop(self.add_unauthenticated(record));
    }

    pub(crate) fn rotation(&self, event: &RotationEvent<'_>) {
        self.recorder.rotation(event);
        let mut record = self.secret_event(event.kind.name(), event.secret);
        record.request_id = format!("Rotation-{}-{}", event.secret.as_str(), event.version);
        // AWS reports the function and the step, but no error code.
        record.failure =
            event.reason.map(|reason| Failure { code: String::new(), message: shortened(reason), reason: None });
        drop(self.trail.add(record));
    }

    pub(crate) fn credential_retired(&self, event: &RetirementEvent<'_>) {
        let mut record = self.secret_event(SystemEvent::CredentialRetired.name(), event.secret);
        let count =
            |(state, count): (&str, usize)| (state.to_owned(), Value::Integer(count.try_into().unwrap_or(i64::MAX)));
        record.version_id = Some(event.version.to_string());
        record.details.extend([
            ("versionId".to_owned(), Value::Text(event.version.to_string())),
            ("reason".to_owned(), Value::Text(event.reason.name().to_owned())),
            ("consumers".to_owned(), Value::Map(event.consumers.map(count).into())),
            ("complete".to_owned(), Value::Bool(event.is_complete)),
        ]);
        drop(self.trail.add(record));
    }

    /// Records that an instance has closed its watch of a secret, which started at log index `start_index`, and has not
    /// opened another on this node.
    pub(crate) fn watch_closed(&self, secret: &SecretArn, principal: &str, instance: &str, start_index: u64) {
        let mut record = self.secret_event(WATCH_CLOSED, secret);
        let details = [("principal", principal), ("instance", instance)];
        record.details.extend(details.map(|(name, text)| (name.to_owned(), Value::Text(text.to_owned()))));
        drop(self.trail.add(Record { read_only: true, applied_index: Some(start_index), ..record }));
    }

    /// Records the cluster's own attempt to read a secret. `consumer` says which part of the cluster needs the value.
    pub(crate) fn internal_read(
        &self,
        secret: &SecretArn,
        consumer: &str,
        outcome: Result<&VersionId, &ApiError>,
    ) -> Ticket {
        let mut record = self.secret_event("GetSecretValue", secret);
        record.request_id = KeyId(new_uuid()).to_string();
        record.parameters = vec![("secretId".to_owned(), Value::Text(secret.to_string()))];
        record.details.push(("usedBy".to_owned(), Value::Text(consumer.to_owned())));
        record.version_id = outcome.ok().map(ToString::to_string);
        record.failure = outcome.err().map(failure_of);
        self.trail.add(record)
    }

    /// Records the permanent deletion of a secret or key.
    pub(crate) fn purged(&self, purged: Purged<'_>) {
        match purged {
            Purged::Secret(secret) => self.versions(DeletionEvent::End, secret),
            Purged::Key(key) => self.key(SystemEvent::DeleteKey.name(), key),
        }
    }

    /// Records one event for all versions of a secret. AWS writes a record per version, which would be too many for a
    /// command that purges hundreds of secrets.
    pub(crate) fn versions(&self, event: DeletionEvent, secret: &Secret) {
        let mut record = self.secret_event(event.name(), &secret.arn);
        let ids = secret.versions.iter().map(|entry| Value::Text(entry.version.id.to_string()));
        record.details.push(("versionIds".to_owned(), Value::List(ids.collect())));
        drop(self.trail.add(record));
    }

    /// Records a key event. `name` is the event name in AWS KMS.
    pub(crate) fn key(&self, name: &str, key: &EncryptionKey) {
        let Some(region) = key.region.clone().or_else(|| self.global_region()) else { return };
        let namespace = Namespace { account: key.account, region: region.clone() };
        let mut record = self.service_event(["kms:", name].concat(), Some(key.account));
        record.region = region.as_str().to_owned();
        record.resources = vec![Resource::from_arn(key_arn(&namespace, key.id))];
        record.details = vec![("keyId".to_owned(), Value::Text(key.id.to_string()))];
        drop(self.trail.add(record));
    }

    /// Records that this node has been unsealed. The source address is that of the last caller.
    pub(crate) fn unsealed(&self, callers: &[(ClientIdentity, IpAddr)]) {
        let Some((_, address)) = callers.last() else { return self.node(SystemEvent::Unseal.name(), None, Vec::new()) };
        let uris = callers.iter().map(|(client, _)| Value::Text(shortened(client.uri())));
        self.node(
            SystemEvent::Unseal.name(),
            Some(address.to_canonical()),
            vec![("unsealedBy".to_owned(), Value::List(uris.collect()))],
        );
    }

    pub(crate) fn unfenced(&self, details: BTreeMap<String, String>) -> Ticket {
        let details = details.into_iter().map(|(name, text)| (name, Value::Text(text))).collect();
        self.trail.add(Record { details, ..self.node_event(SystemEvent::UnfenceNode.name()) })
    }

    /// Records that a CA was added to this node's file, or deleted from it.
    pub(crate) fn client_ca_file_changed(&self, ca: &str, is_added: bool) -> Ticket {
        let (fingerprint, subject) = net::pki::fingerprints_and_subjects(ca).pop().unwrap_or_default();
        let mut record = self.node_event(SystemEvent::ChangeClientCaFile.name());
        record.resources.push(super::resources::of_cluster("client-ca", Some(fingerprint.clone())));
        record.details = vec![
            ("clientCaFingerprint".to_owned(), Value::Text(fingerprint)),
            ("clientCaSubject".to_owned(), Value::Text(shortened(&subject))),
            ("added".to_owned(), Value::Bool(is_added)),
        ];
        self.trail.add(record)
    }

    /// Records that this node is sealing itself.
    pub(crate) fn sealed(&self) {
        self.node(SystemEvent::Seal.name(), None, Vec::new());
    }

    /// Records that this node sent its barrier key terms to a sealed member.
    pub(crate) fn peer_unsealed(&self, member: NodeId, address: SocketAddr) {
        let details = vec![("member".to_owned(), Value::Text(member.to_string()))];
        self.node(SystemEvent::PeerUnseal.name(), Some(address.ip().to_canonical()), details);
    }

    /// Records a committed change to a member.
    pub(crate) fn membership_changed(&self, MembershipEvent { node, change, member }: MembershipEvent) {
        let details = [
            ("member", node.to_string()),
            ("change", change.to_owned()),
            ("peerAddress", member.peer_address),
            ("clientAddress", member.client_address),
        ];
        self.node(
            SystemEvent::ChangeMembership.name(),
            None,
            details.map(|(name, text)| (name.to_owned(), Value::Text(text))).into(),
        );
    }

    /// Records that this node has moved log time back without an operator.
    pub(crate) fn time_repaired(&self, moved_back_ms: u64) {
        self.node(
            SystemEvent::RepairTime.name(),
            None,
            vec![("movedBackMs".to_owned(), Value::Text(moved_back_ms.to_string()))],
        );
    }

    /// Records that a lost revocation is in effect at the log index `index`. A later fork can abandon this record too.
    pub(crate) fn revocation_repeated(&self, details: Members, account: AccountId, index: u64) {
        let event = self.service_event(SystemEvent::RepeatRevocation.action().to_owned(), Some(account));
        drop(self.trail.add(Record { details, applied_index: Some(index), ..event }));
    }

    /// Records that a lower limit has taken effect. It may delete the record of the request that set it.
    pub(crate) fn retention_reduced(&self, key: &str, from: u64, to: u64) {
        let details = [("key", key.to_owned()), ("from", from.to_string()), ("to", to.to_string())];
        let details = details.map(|(name, text)| (name.to_owned(), Value::Text(text)));
        self.node(SystemEvent::ReduceAuditRetention.name(), None, details.into());
    }

    fn node(&self, name: &str, address: Option<IpAddr>, details: Members) {
        drop(self.trail.add(Record { address, details, ..self.node_event(name) }));
    }

    fn node_event(&self, name: &str) -> Record {
        let account = (self.state)().state.cluster().map(|cluster| cluster.account);
        self.service_event(["conclave:", name].concat(), account)
    }

    /// Builds the record of a Secrets Manager service event for a secret.
    fn secret_event(&self, name: &str, secret: &SecretArn) -> Record {
        let arn = secret.as_str();
        let namespace = secret.namespace();
        let account = namespace.as_ref().map(|namespace| namespace.account);
        let mut record = self.service_event(["secretsmanager:", name].concat(), account);
        if let Some(namespace) = namespace {
            namespace.region.as_str().clone_into(&mut record.region);
        }
        record.resources = vec![issued_resource(arn.to_owned())];
        record.details = vec![("SecretId".to_owned(), Value::Text(arn.to_owned()))];
        record
    }

    fn service_event(&self, action: String, account: Option<AccountId>) -> Record {
        self.record(Kind::Service, action, account, Actor { account, ..Actor::new(ActorKind::Service) })
    }

    fn record(&self, kind: Kind, action: String, account: Option<AccountId>, actor: Actor) -> Record {
        let mut record = Record::new(self.now(), kind, action);
        record.read_only = is_read_only(record.name());
        record.region = self.global_region().map(|region| region.as_str().to_owned()).unwrap_or_default();
        record.account = account;
        record.actor = actor;
        record
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.unauthenticated_limiter.drain_summaries().into_iter().for_each(|record| drop(self.trail.add(record)));
    }
}

/// Writes the summaries of unauthenticated requests once a second, and completes the records of requests interrupted by
/// a crash. Runs until the service is dropped.
pub(crate) async fn flush_pending_records(ticker: Ticker<Pipeline<Replica>>) {
    while let Some(pipeline) = ticker.after(Duration::from_secs(1)).await {
        let recording = &pipeline.recording;
        recording
            .unauthenticated_limiter
            .take_due(recording.now())
            .into_iter()
            .for_each(|record| drop(recording.trail.add(record)));
        recording.complete_interrupted(&(recording.state)().state);
    }
}
