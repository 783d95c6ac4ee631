//! Audit record types.

pub(crate) mod caller;
pub(crate) mod decode;
pub(crate) mod encode;
pub(crate) mod error_names;
pub(crate) mod event_id;
pub(crate) mod question;
pub(crate) mod schema;
pub(crate) mod secret_read;

use std::net::IpAddr;

use types::{AccountId, ErrorCode, Reason, Timestamp, TlsDetails};

/// The detail key that marks the per-secret records of a batch request. The batch itself has a separate record.
pub const IN_BATCH: &str = "inBatch";

/// The error code of a record that summarizes unauthenticated requests with different errors.
pub const UNAUTHENTICATED: &str = "Unauthenticated";

/// Returns whether a service's events belong to no region, as those of IAM, STS, sign-in and the cluster do.
pub fn is_global_service(service: &str) -> bool {
    !["secretsmanager", "kms", "cloudtrail", "cloudwatch", "sns", "logs"].contains(&service)
}

/// An audit record of a completed request or of an action by the cluster itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// When the request completed.
    pub time: Timestamp,
    pub kind: Kind,
    /// The action name, such as `secretsmanager:GetSecretValue`.
    pub action: String,
    /// True if the action changes nothing.
    pub read_only: bool,
    /// The region that the request addressed.
    pub region: String,
    /// The account whose trail contains the record. This is the caller's account or, in the resource owner's copy, the
    /// owner's account. `None` if no account is known.
    pub account: Option<AccountId>,
    pub actor: Actor,
    /// The request ID returned in the response.
    pub request_id: String,
    /// An ID shared by the two copies of a cross-account record.
    pub shared_id: Option<String>,
    /// The client's IP address.
    pub address: Option<IpAddr>,
    /// The user agent, as reported by the client.
    pub user_agent: Option<String>,
    /// The TLS parameters of the connection.
    pub tls: Option<TlsDetails>,
    /// The host and port that the client requested.
    pub host: Option<String>,
    /// The error, if the request failed.
    pub failure: Option<Failure>,
    /// The request fields that are safe to log, under their CloudTrail names.
    pub parameters: Vec<(String, Value)>,
    /// The response fields that are safe to log.
    pub response: Vec<(String, Value)>,
    /// The resources that the request refers to.
    pub resources: Vec<Resource>,
    /// The authorization decision.
    pub decision: Option<Decided>,
    /// The secret version that was read or created.
    pub version_id: Option<String>,
    /// Log index of the state that the response reflects.
    pub applied_index: Option<u64>,
    /// Extra fields for CloudTrail's `additionalEventData`.
    pub details: Vec<(String, Value)>,
    /// Number of identical requests aggregated in this record.
    pub count: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A client request.
    Call,
    /// An action by the cluster itself, such as a rotation step.
    Service,
}

/// The caller's identity at the time of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Actor {
    pub kind: ActorKind,
    pub account: Option<AccountId>,
    /// CloudTrail's `principalId`.
    pub id: Option<String>,
    pub arn: Option<String>,
    /// The user name or role session name.
    pub name: Option<String>,
    pub access_key: Option<String>,
    /// ID of the access key that the caller's console session was derived from.
    pub source_access_key: Option<String>,
    /// For gRPC calls, the SHA-256 fingerprint of the client certificate, or its URI if the certificate itself is not
    /// available.
    pub certificate: Option<String>,
    pub session: Option<Session>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActorKind {
    /// An account's root user.
    Root,
    User,
    /// A role session.
    AssumedRole,
    /// The subject of an identity provider's token, when the token is used to request a session.
    WebIdentity,
    /// A cross-account caller, as shown in the resource owner's copy.
    OtherAccount,
    /// The cluster itself.
    Service,
    /// An unauthenticated caller.
    Unknown,
}

/// The session that a caller's credentials belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    pub began: Timestamp,
    /// True if the session was authenticated with MFA.
    pub has_mfa: bool,
    /// The assumed role, or `None` for a user or root session.
    pub issuer: Option<SessionIssuer>,
    /// The source identity, set by the first session in a role chain.
    pub source_identity: Option<String>,
    pub federation: Option<Federation>,
}

/// The role that issued a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionIssuer {
    /// The role's unique ID.
    pub id: String,
    pub arn: String,
    pub account: AccountId,
    pub name: String,
}

/// The identity provider and token claims of a federated session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// The provider's ARN or issuer.
    pub provider: String,
    pub subject: String,
    pub audience: String,
}

/// The error that a request failed with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The error code, as sent on the wire.
    pub code: String,
    /// The error message, truncated to 1 KiB.
    pub message: String,
    /// The cause of the error. Code that classifies records uses this, never the message.
    pub reason: Option<Reason>,
}

/// A resource that a request refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The CloudFormation type name, such as `AWS::SecretsManager::Secret`.
    pub kind: String,
    /// The ARN, or the identifier given in the request if the resource does not exist.
    pub arn: String,
    /// The friendly name, if the resource has one.
    pub name: Option<String>,
    pub account: Option<AccountId>,
}

impl Record {
    /// Creates a minimal record. The actor is the cluster for a service event, and unknown otherwise.
    pub const fn new(time: Timestamp, kind: Kind, action: String) -> Self {
        let actor = match kind {
            Kind::Call => ActorKind::Unknown,
            Kind::Service => ActorKind::Service,
        };
        Self {
            time,
            kind,
            action,
            read_only: false,
            region: String::new(),
            account: None,
            actor: Actor::new(actor),
            request_id: String::new(),
            shared_id: None,
            address: None,
            user_agent: None,
            tls: None,
            host: None,
            failure: None,
            parameters: Vec::new(),
            response: Vec::new(),
            resources: Vec::new(),
            decision: None,
            version_id: None,
            applied_index: None,
            details: Vec::new(),
            count: 1,
        }
    }

    /// Returns CloudTrail's `eventSource`. Actions that AWS does not have use `conclave.internal`.
    pub fn source(&self) -> String {
        match self.action.split_once(':') {
            Some(("cloudwatch", _)) => "monitoring.amazonaws.com".to_owned(),
            Some((service, _)) if service != "conclave" => format!("{service}.amazonaws.com"),
            _ => "conclave.internal".to_owned(),
        }
    }

    pub fn outcome(&self) -> audit_event::Outcome {
        audit_event::Outcome::of(self.failure.as_ref().map(|failure| failure.code.as_str()), self.read_only)
    }

    /// Returns whether someone without credentials for the record's account could have caused this record.
    pub fn is_unauthenticated(&self) -> bool {
        let kind = self.actor.kind;
        let code = self.failure.as_ref().map(|failure| failure.code.as_str());
        kind == ActorKind::Unknown || is_unauthenticated(kind == ActorKind::WebIdentity, &self.action, code)
    }

    /// Returns whether the event concerns all regions, although it is recorded in one.
    pub fn is_global(&self) -> bool {
        self.action.split_once(':').is_some_and(|(service, _)| is_global_service(service))
    }

    /// Returns the action name without its service prefix.
    pub fn name(&self) -> &str {
        self.action.split_once(':').map_or(&self.action, |(_, name)| name)
    }
}

/// Returns whether a record is unauthenticated even though it identifies a caller. A failed sign-in identifies the user
/// whose password was tried, and anyone can get a valid token from a public identity provider.
pub(crate) fn is_unauthenticated(is_web_identity: bool, action: &str, error_code: Option<&str>) -> bool {
    // These errors occur only after the password or the key has been accepted.
    let is_after_proof = |code| {
        let incomplete =
            [ErrorCode::MissingParameter, ErrorCode::InvalidAuthenticationCode, ErrorCode::PasswordPolicyViolation];
        code == "AccessDenied" || incomplete.iter().any(|known| known.aws_name() == code)
    };
    error_code.is_some_and(|code| is_web_identity || action == "signin:ConsoleLogin" && !is_after_proof(code))
}

impl Actor {
    /// Creates an actor with only its kind set.
    pub const fn new(kind: ActorKind) -> Self {
        Self {
            kind,
            account: None,
            id: None,
            arn: None,
            name: None,
            access_key: None,
            source_access_key: None,
            certificate: None,
            session: None,
        }
    }
}

impl Resource {
    /// Derives a resource's type, name and account from its ARN.
    pub fn from_arn(arn: String) -> Self {
        let mut parts = arn.splitn(6, ':').skip(2);
        let service = parts.next().unwrap_or_default();
        let account = parts.nth(1);
        let (word, name) = parts.next().and_then(|rest| rest.split_once([':', '/'])).unwrap_or_default();
        let kind = match (service, word) {
            ("secretsmanager", _) => "AWS::SecretsManager::Secret",
            ("kms", "alias") => "AWS::KMS::Alias",
            ("kms", _) => "AWS::KMS::Key",
            ("iam", "user") => "AWS::IAM::User",
            ("iam", "group") => "AWS::IAM::Group",
            ("iam", "role") => "AWS::IAM::Role",
            ("iam", "policy") => "AWS::IAM::Policy",
            ("iam", "mfa") => "AWS::IAM::MFADevice",
            ("iam", "oidc-provider") => "AWS::IAM::OIDCProvider",
            ("cloudwatch", _) => "AWS::CloudWatch::Alarm",
            ("sns", _) => "AWS::SNS::Topic",
            ("logs", _) => "AWS::Logs::LogGroup",
            _ => "Conclave::Object",
        };
        // Secret and provider names may contain slashes. In IAM identity ARNs, the name follows the path.
        let name = match (service, word) {
            ("iam", "user" | "group" | "role" | "policy") => name.rsplit('/').next().unwrap_or_default(),
            _ => name,
        };
        let name = Some(name.to_owned()).filter(|name| !name.is_empty());
        let account = account.and_then(|id| id.parse().ok());
        Self { kind: kind.to_owned(), name, account, arn }
    }
}

/// An authorization decision and the policy behind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    pub is_allowed: bool,
    /// The deciding policy layer, as named by the `policy` crate.
    pub layer: String,
    /// The deciding policy.
    pub policy: Option<String>,
    /// The deciding statement.
    pub statement: Option<String>,
    /// Every permission that the request needed, or `None` if they are unknown.
    pub questions: Option<Vec<question::Question>>,
}

/// The value of a record field. There is deliberately no variant for secrets.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Text(String),
    Integer(i64),
    Bool(bool),
    List(Vec<Self>),
    /// Named fields, in order.
    Map(Vec<(String, Self)>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_type_and_name_come_from_arn() {
        for (arn, kind, name) in [
            (
                "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf",
                "AWS::SecretsManager::Secret",
                Some("prod/db-AbCdEf"),
            ),
            ("arn:aws:kms:us-east-1:123456789012:key/1-2", "AWS::KMS::Key", Some("1-2")),
            ("arn:aws:kms:us-east-1:123456789012:alias/app", "AWS::KMS::Alias", Some("app")),
            ("arn:aws:iam::123456789012:user/team/anna", "AWS::IAM::User", Some("anna")),
            ("arn:aws:iam::123456789012:oidc-provider/a/b", "AWS::IAM::OIDCProvider", Some("a/b")),
            ("arn:aws:iam::123456789012:root", "Conclave::Object", None),
            ("no arn", "Conclave::Object", None),
        ] {
            let resource = Resource::from_arn(arn.to_owned());
            assert_eq!((resource.kind.as_str(), resource.name.as_deref()), (kind, name), "{arn}");
            assert_eq!(resource.account.is_some(), arn.starts_with("arn:"), "{arn}");
        }
    }
}
