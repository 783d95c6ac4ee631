//! A record: a request that has ended, or an action of the cluster itself.

pub(crate) mod caller;
pub(crate) mod decode;
pub(crate) mod encode;
pub(crate) mod error_names;
pub(crate) mod event_id;
pub(crate) mod schema;

use std::net::IpAddr;

use types::{AccountId, ErrorCode, Timestamp, TlsDetails};

/// Name of the detail that marks the record of one secret of a batch. The batch has a record of its own.
pub const IN_BATCH: &str = "inBatch";

/// A request that has ended, or an action of the cluster itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// Time when the request ended.
    pub time: Timestamp,
    /// Kind of the record.
    pub kind: Kind,
    /// Name of the action, `secretsmanager:GetSecretValue`.
    pub action: String,
    /// Tells whether the action changes nothing.
    pub read_only: bool,
    /// Region that the request was made in.
    pub region: String,
    /// Account whose trail has the record: that of the caller, or of the object in the owner's copy. `None` where no
    /// account is known.
    pub account: Option<AccountId>,
    /// Caller of the request.
    pub actor: Actor,
    /// Id in the answer.
    pub request_id: String,
    /// Id that the copies of the record in two accounts share.
    pub shared_id: Option<String>,
    /// Address that the request came from.
    pub address: Option<IpAddr>,
    /// The client's own description of itself.
    pub user_agent: Option<String>,
    /// TLS of the connection that the request came by.
    pub tls: Option<TlsDetails>,
    /// Host that the client named, with its port.
    pub host: Option<String>,
    /// Error that the request ended with.
    pub failure: Option<Failure>,
    /// Members of the request that may be shown, by their names in CloudTrail.
    pub parameters: Vec<(String, Value)>,
    /// Members of the answer that may be shown.
    pub response: Vec<(String, Value)>,
    /// Objects of the request.
    pub resources: Vec<Resource>,
    /// Decision of the policies.
    pub decision: Option<Decided>,
    /// Version of the secret that was read or made.
    pub version_id: Option<String>,
    /// Log index of the state that the answer shows.
    pub applied_index: Option<u64>,
    /// More facts, by their names in CloudTrail's `additionalEventData`.
    pub details: Vec<(String, Value)>,
    /// Number of equal requests that the record stands for.
    pub count: u64,
}

/// Kinds of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A request of a client.
    Call,
    /// An action of the cluster itself, such as a step of a rotation.
    Service,
}

/// Caller of a request, as it was at that time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Actor {
    /// Kind of the caller.
    pub kind: ActorKind,
    /// Account of the caller.
    pub account: Option<AccountId>,
    /// CloudTrail's `principalId`.
    pub id: Option<String>,
    /// ARN of the caller.
    pub arn: Option<String>,
    /// Name of the user, or of the role's session.
    pub name: Option<String>,
    /// Id of the access key.
    pub access_key: Option<String>,
    /// ID of the access key that the caller's console session was derived from.
    pub source_access_key: Option<String>,
    /// SHA-256 of the client certificate, or its URI where the certificate itself is not known, of calls over gRPC.
    pub certificate: Option<String>,
    /// Session that the caller's credentials belong to.
    pub session: Option<Session>,
}

/// Kinds of callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActorKind {
    /// Root of an account.
    Root,
    /// A user.
    User,
    /// A session of a role.
    AssumedRole,
    /// The subject of an identity provider's token, which asks for a session.
    WebIdentity,
    /// A caller of another account, in the copy of the object's owner.
    OtherAccount,
    /// The cluster itself.
    Service,
    /// A caller that proved nothing.
    Unknown,
}

/// Session that a caller's credentials belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// Time when it began.
    pub began: Timestamp,
    /// Tells whether it began with a code of an MFA device.
    pub has_mfa: bool,
    /// Role of the session; `None` for one of a user or of root.
    pub issuer: Option<SessionIssuer>,
    /// Identity that was given when the first of a chain of sessions began.
    pub source_identity: Option<String>,
    /// Identity provider behind the session.
    pub federation: Option<Federation>,
}

/// Role of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionIssuer {
    /// Unique id of the role.
    pub id: String,
    /// ARN of the role.
    pub arn: String,
    /// Account of the role.
    pub account: AccountId,
    /// Name of the role.
    pub name: String,
}

/// Identity provider behind a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// ARN or issuer of the provider.
    pub provider: String,
    /// Subject of the provider's token.
    pub subject: String,
    /// Audience of the provider's token.
    pub audience: String,
}

/// Error that a request ended with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Code, as on the wire.
    pub code: String,
    /// Message, at most 1 KiB of it.
    pub message: String,
}

/// Object of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// Type in CloudFormation's names, `AWS::SecretsManager::Secret`.
    pub kind: String,
    /// ARN, or the text by which the request named an object that does not exist.
    pub arn: String,
    /// Name, where people know the object by one.
    pub name: Option<String>,
    /// Account of the object.
    pub account: Option<AccountId>,
}

impl Record {
    /// A record that says nothing but this. Its actor is the cluster for an action of the cluster, and else unknown.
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

    /// Service of the action, as CloudTrail's `eventSource` names it. Services that AWS does not have are
    /// `conclave.internal`.
    pub fn source(&self) -> String {
        match self.action.split_once(':') {
            Some(("cloudwatch", _)) => "monitoring.amazonaws.com".to_owned(),
            Some((service, _)) if service != "conclave" => format!("{service}.amazonaws.com"),
            _ => "conclave.internal".to_owned(),
        }
    }

    /// Returns whether the record may have been caused by somebody who has no credential of its account.
    pub fn is_unauthenticated(&self) -> bool {
        let (kind, code) = (self.actor.kind, self.failure.as_ref().map(|failure| failure.code.as_str()));
        kind == ActorKind::Unknown || is_unauthenticated(kind == ActorKind::WebIdentity, &self.action, code)
    }

    /// Name of the action without its service.
    pub fn name(&self) -> &str {
        self.action.split_once(':').map_or(&self.action, |(_, name)| name)
    }
}

/// Returns whether a record that names a caller is unauthenticated all the same. A failed sign-in names the user whose
/// password was tried, and anybody can get a valid token from a public identity provider.
pub(crate) fn is_unauthenticated(is_web_identity: bool, action: &str, error_code: Option<&str>) -> bool {
    // These errors occur only after the password or the key has been accepted.
    let is_after_proof = |code| {
        let incomplete = [ErrorCode::MissingParameter, ErrorCode::PasswordPolicyViolation];
        code == "AccessDenied" || incomplete.iter().any(|known| known.aws_name() == code)
    };
    error_code.is_some_and(|code| is_web_identity || action == "signin:ConsoleLogin" && !is_after_proof(code))
}

impl Actor {
    /// A caller of whom nothing else is known.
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
    /// The object that an ARN stands for, with the type and the name that the ARN tells.
    pub fn of_arn(arn: String) -> Self {
        let mut parts = arn.splitn(6, ':').skip(2);
        let (service, account) = (parts.next().unwrap_or_default(), parts.nth(1));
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
        // Names of secrets and providers have slashes of their own; those of identities stand behind their paths.
        let name = match (service, word) {
            ("iam", "user" | "group" | "role" | "policy") => name.rsplit('/').next().unwrap_or_default(),
            _ => name,
        };
        let (name, account) =
            (Some(name.to_owned()).filter(|name| !name.is_empty()), account.and_then(|id| id.parse().ok()));
        Self { kind: kind.to_owned(), name, account, arn }
    }
}

/// Decision of the policies, with its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    /// Tells whether the request was allowed.
    pub is_allowed: bool,
    /// Layer that decided, in the words of the crate `policy`.
    pub layer: String,
    /// Policy that decided.
    pub policy: Option<String>,
    /// Statement that decided.
    pub statement: Option<String>,
}

/// Value of a member. No variant is for secrets.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A text.
    Text(String),
    /// A whole number.
    Whole(i64),
    /// A truth value.
    Flag(bool),
    /// A list.
    List(Vec<Self>),
    /// Members by names, in their order.
    Map(Vec<(String, Self)>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_arn_tells_the_type_and_the_name_of_its_object() {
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
            let resource = Resource::of_arn(arn.to_owned());
            assert_eq!((resource.kind.as_str(), resource.name.as_deref()), (kind, name), "{arn}");
            assert_eq!(resource.account.is_some(), arn.starts_with("arn:"), "{arn}");
        }
    }
}
