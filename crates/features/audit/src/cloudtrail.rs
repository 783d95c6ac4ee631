//! Renders audit records as CloudTrail events, the format that SIEM tools understand. Records are converted when they
//! are read.
//!
//! Sources: "CloudTrail record contents" and "CloudTrail userIdentity element" in the AWS CloudTrail user guide, and
//! events captured from AWS.

mod sign_in;

use jiff::Timestamp as Date;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use types::{Reason, Timestamp};

use crate::query::LocatedRecord;
use crate::record::caller::invoked_by;
use crate::record::{Actor, ActorKind, Decided, Kind, Record, Resource, Session, Value};

/// CloudTrail's `eventVersion`.
const VERSION: &str = "1.11";
/// The region in which AWS records the events of global services.
const GLOBAL_REGION: &str = "us-east-1";

/// Serializes a record as a single-line CloudTrail event.
pub fn cloudtrail(located: &LocatedRecord) -> String {
    // Serializing strings, numbers and string-keyed maps cannot fail.
    serde_json::to_string(&Event::of(located)).unwrap_or_default()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    event_version: &'static str,
    user_identity: UserIdentity<'a>,
    event_time: Option<String>,
    event_source: String,
    event_name: &'a str,
    aws_region: &'a str,
    #[serde(rename = "sourceIPAddress")]
    source_ip_address: String,
    user_agent: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_message: Option<&'a str>,
    request_parameters: Option<OrderedFields<'a>>,
    response_elements: Option<MergedFields<'a>>,
    additional_event_data: AdditionalEventData<'a>,
    #[serde(rename = "requestID")]
    request_id: &'a str,
    #[serde(rename = "eventID")]
    event_id: &'a str,
    read_only: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resources: Vec<EventResource<'a>>,
    event_type: &'static str,
    management_event: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    recipient_account_id: Option<String>,
    #[serde(rename = "sharedEventID", skip_serializing_if = "Option::is_none")]
    shared_event_id: Option<&'a str>,
    event_category: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_event_details: Option<OrderedFields<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls_details: Option<Tls<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Tls<'a> {
    tls_version: Option<&'static str>,
    cipher_suite: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_provided_host_header: Option<&'a str>,
}

impl<'a> Event<'a> {
    fn of(located: &'a LocatedRecord) -> Self {
        let LocatedRecord { record, event_id, .. } = located;
        let source = record.source();
        let is_call = record.kind == Kind::Call;
        // Unlike Secrets Manager, KMS puts the details of its service events in `serviceEventDetails`.
        let has_details = !is_call && source.starts_with("kms.");
        let itself = invoked_by(&source);
        let failure = record.failure.as_ref();
        Self {
            event_version: VERSION,
            user_identity: UserIdentity::of(&record.actor, itself),
            event_time: format_event_time(record.time),
            event_name: record.name(),
            aws_region: if is_global(&source) { GLOBAL_REGION } else { &record.region },
            source_ip_address: record.address.map_or_else(|| itself.to_owned(), |address| address.to_string()),
            user_agent: record.user_agent.as_deref().or((!is_call).then_some(itself)),
            error_code: failure.map(|failure| failure.code.as_str()).filter(|code| !code.is_empty()),
            error_message: record.error_message(),
            request_parameters: OrderedFields::of(&record.parameters),
            response_elements: Some(MergedFields(record.sign_in_response(), &record.response))
                .filter(|MergedFields(derived, stored)| !derived.is_empty() || !stored.is_empty()),
            additional_event_data: AdditionalEventData::of(located, !has_details),
            request_id: &record.request_id,
            event_id,
            read_only: record.read_only,
            resources: record.resources.iter().map(EventResource::of).collect(),
            event_type: record.event_type(),
            management_event: true,
            recipient_account_id: record.account.map(|account| account.to_string()),
            shared_event_id: record.shared_id.as_deref(),
            event_category: "Management",
            service_event_details: OrderedFields::of(&record.details).filter(|_| has_details),
            tls_details: record.tls.map(|tls| Tls {
                tls_version: tls.version_name(),
                cipher_suite: tls.cipher_suite_name(),
                client_provided_host_header: record.host.as_deref(),
            }),
            event_source: source,
        }
    }
}

fn is_global(source: &str) -> bool {
    ["iam.amazonaws.com", "sts.amazonaws.com"].contains(&source)
}

/// Formats a timestamp with one-second precision, as CloudTrail does.
fn format_event_time(moment: Timestamp) -> Option<String> {
    let seconds = i64::try_from(moment.as_millis() / 1_000).ok()?;
    Date::from_second(seconds).ok().map(|date| date.to_string())
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct UserIdentity<'a> {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    arn: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    account_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    access_key_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    identity_provider: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    invoked_by: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session_context: Option<SessionContext<'a>>,
}

impl<'a> UserIdentity<'a> {
    fn of(actor: &'a Actor, itself: &'static str) -> Self {
        let known = Self {
            principal_id: actor.id.as_deref(),
            arn: actor.arn.as_deref(),
            account_id: actor.account.map(|account| account.to_string()),
            access_key_id: actor.access_key.as_deref(),
            session_context: actor.session.as_ref().map(SessionContext::of),
            ..Self::default()
        };
        let name = actor.name.as_deref();
        match actor.kind {
            ActorKind::Root => Self { kind: Some("Root"), ..known },
            ActorKind::User => Self { kind: Some("IAMUser"), user_name: name, ..known },
            ActorKind::AssumedRole => Self { kind: Some("AssumedRole"), ..known },
            ActorKind::WebIdentity => Self {
                kind: Some("WebIdentityUser"),
                principal_id: known.principal_id,
                user_name: name,
                identity_provider: known.arn,
                ..Self::default()
            },
            ActorKind::OtherAccount => Self { kind: Some("AWSAccount"), ..known },
            ActorKind::Service => Self { account_id: known.account_id, invoked_by: Some(itself), ..Self::default() },
            ActorKind::Unknown => Self { kind: Some("Unknown"), ..known },
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionContext<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    session_issuer: Option<Issuer<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    web_id_federation_data: Option<FederationData<'a>>,
    attributes: Attributes,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_identity: Option<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Issuer<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    principal_id: &'a str,
    arn: &'a str,
    account_id: String,
    user_name: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FederationData<'a> {
    federated_provider: &'a str,
    attributes: Subject<'a>,
}

#[derive(Serialize)]
struct Subject<'a> {
    sub: &'a str,
    aud: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Attributes {
    creation_date: Option<String>,
    /// AWS encodes this boolean as a string.
    mfa_authenticated: &'static str,
}

impl<'a> SessionContext<'a> {
    fn of(session: &'a Session) -> Self {
        Self {
            session_issuer: session.issuer.as_ref().map(|issuer| Issuer {
                kind: "Role",
                principal_id: &issuer.id,
                arn: &issuer.arn,
                account_id: issuer.account.to_string(),
                user_name: &issuer.name,
            }),
            web_id_federation_data: session.federation.as_ref().map(|federation| FederationData {
                federated_provider: &federation.provider,
                attributes: Subject { sub: &federation.subject, aud: &federation.audience },
            }),
            attributes: Attributes {
                creation_date: format_event_time(session.began),
                mfa_authenticated: if session.has_mfa { "true" } else { "false" },
            },
            source_identity: session.source_identity.as_deref(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventResource<'a> {
    #[serde(rename = "ARN")]
    arn: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    account_id: Option<String>,
    #[serde(rename = "type")]
    kind: &'a str,
}

impl<'a> EventResource<'a> {
    fn of(resource: &'a Resource) -> Self {
        let account_id = resource.account.map(|account| account.to_string());
        Self { arn: &resource.arn, account_id, kind: &resource.kind }
    }
}

/// `additionalEventData`: AWS's fields, followed by Conclave's extensions.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AdditionalEventData<'a> {
    #[serde(flatten)]
    details: MergedFields<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    applied_index: Option<u64>,
    node: u64,
    sequence: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    decision: Option<Decision<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_access_key_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Decision<'a> {
    effect: &'static str,
    layer: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    statement: Option<&'a str>,
}

impl<'a> AdditionalEventData<'a> {
    fn of(located: &'a LocatedRecord, has_details: bool) -> Self {
        let Record { details, failure, version_id, applied_index, decision, actor, count, .. } = &located.record;
        Self {
            details: MergedFields(located.record.sign_in_data(), if has_details { details } else { &[] }),
            error_reason: failure.as_ref().and_then(|failure| failure.reason).map(Reason::name),
            version_id: version_id.as_deref(),
            applied_index: *applied_index,
            node: located.position.node,
            sequence: located.position.sequence,
            decision: decision.as_ref().map(Decision::of),
            certificate: actor.certificate.as_deref(),
            source_access_key_id: actor.source_access_key.as_deref(),
            count: Some(*count).filter(|count| *count > 1),
        }
    }
}

impl<'a> Decision<'a> {
    fn of(decided: &'a Decided) -> Self {
        Self {
            effect: if decided.is_allowed { "Allow" } else { "Deny" },
            layer: &decided.layer,
            policy: decided.policy.as_deref(),
            statement: decided.statement.as_deref(),
        }
    }
}

/// Named fields, serialized as a map in their original order.
struct OrderedFields<'a>(&'a [(String, Value)]);

impl<'a> OrderedFields<'a> {
    /// Returns `None` for an empty list, which AWS writes as `null`.
    fn of(members: &'a [(String, Value)]) -> Option<Self> {
        (!members.is_empty()).then_some(Self(members))
    }
}

impl Serialize for OrderedFields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// Derived fields, followed by the stored fields.
struct MergedFields<'a>(Vec<(&'a str, &'a str)>, &'a [(String, Value)]);

impl Serialize for MergedFields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.0.iter().try_for_each(|(name, text)| map.serialize_entry(name, text))?;
        self.1.iter().try_for_each(|(name, value)| map.serialize_entry(name, value))?;
        map.end()
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => serializer.serialize_str(text),
            Self::Integer(number) => serializer.serialize_i64(*number),
            Self::Bool(flag) => serializer.serialize_bool(*flag),
            Self::List(values) => serializer.collect_seq(values),
            Self::Map(members) => OrderedFields(members).serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests;
