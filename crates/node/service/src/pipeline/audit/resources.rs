//! Determines the resources listed in an audit record.
//!
//! The authorizer reports the single object that policies were evaluated against. This is not always enough:
//! administrative actions have no such object, a request may fail before authorization, and some operations change
//! several objects. In these cases the resources are derived here from the recorded parameters, so that individual use
//! cases need not report them.
//!
//! A test runs every operation through [`add`], and fails if an operation's record lists no resources, unless
//! [`Subject::Nothing`] is declared for that operation.

use audit::{Record, Resource, Value};

use super::{SECRET, shortened};

/// Size limit for the resource names added to one record. Any further names appear only in the parameters.
const ADDED_BYTES: usize = 4_096;
/// Detail key marking a request that was authorized against `*` rather than its first resource.
const POLICY_RESOURCE: &str = "policyResource";

const KEY: &str = "AWS::KMS::Key";
const POLICY: &str = "AWS::IAM::Policy";
const ALARM: &str = "AWS::CloudWatch::Alarm";
const TOPIC: &str = "AWS::SNS::Topic";
const ROLE: &str = "AWS::IAM::Role";
const MFA_DEVICE: &str = "AWS::IAM::MFADevice";
const PROVIDER: &str = "AWS::IAM::OIDCProvider";
const OTHER: &str = "Conclave::Object";

/// Parameters that identify a resource in every operation, each with the resource type to assume if the value is not an
/// ARN.
const PARAMETERS: &[(&str, &str)] = &[
    ("secretId", SECRET),
    ("aliasName", "AWS::KMS::Alias"),
    ("keyId", KEY),
    ("targetKeyId", KEY),
    ("destinationKeyId", KEY),
    ("groupName", "AWS::IAM::Group"),
    ("userName", "AWS::IAM::User"),
    ("roleName", ROLE),
    ("roleArn", ROLE),
    ("identityName", OTHER),
    ("secretPath", OTHER),
    ("secretPaths", OTHER),
    ("policyArn", POLICY),
    ("permissionsBoundary", POLICY),
    ("policySourceArn", OTHER),
    ("principalArn", OTHER),
    ("accessKeyId", "AWS::IAM::AccessKey"),
    ("serialNumber", MFA_DEVICE),
    ("virtualMFADeviceName", MFA_DEVICE),
    ("openIDConnectProviderArn", PROVIDER),
    ("certificateUri", "Conclave::CertificateBinding"),
    ("alarmName", ALARM),
    ("alarmNames", ALARM),
    ("namespace", "AWS::CloudWatch::Namespace"),
    ("topicArn", TOPIC),
    ("targetArn", TOPIC),
    ("subscriptionArn", TOPIC),
    ("resourceArn", OTHER),
    ("resourceARN", OTHER),
    ("logGroupName", "AWS::Logs::LogGroup"),
    ("logGroupIdentifier", "AWS::Logs::LogGroup"),
    ("filterName", "AWS::Logs::MetricFilter"),
];

/// The resource of an action, where [`PARAMETERS`] does not determine it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// A resource type, and the parameter that identifies the resource.
    Parameter(&'static str, &'static str),
    /// A part of the cluster, `arn:aws:conclave:::KIND`. The parameter at this path, if present, adds `/NAME`.
    Cluster(&'static str, &'static [&'static str]),
    /// The caller, unless the request specifies another identity.
    Caller,
    /// No resource: the action lists a collection, computes something, or failed to create an unnamed object.
    Nothing,
}

/// Returns the subject declared for an action, which is given as `service:Name`.
pub(crate) fn subject(action: &str) -> Option<Subject> {
    use Subject::{Caller, Cluster, Nothing, Parameter};
    Some(match action.split_once(':')? {
        ("secretsmanager", "CreateSecret") => Parameter(SECRET, "name"),
        ("secretsmanager", "BatchGetSecretValue") | ("conclave", "ExplainOwnAccess") => {
            Parameter(SECRET, "secretIdList")
        }
        ("iam", "CreatePolicy") => Parameter(POLICY, "policyName"),
        ("iam", "CreateOpenIDConnectProvider") => Parameter(PROVIDER, "url"),
        ("kms", "ListRetirableGrants") => Parameter(OTHER, "retiringPrincipal"),
        ("sns", "CreateTopic") => Parameter(TOPIC, "name"),

        ("conclave", "AddNode" | "RemoveNode" | "TransferLeader") => Cluster("node", &["id"]),
        ("conclave", "SetAuthority" | "DropAuthority") => Cluster("authority", &["authority"]),
        ("conclave", "SetClientAuthority") => Cluster("client-ca", &["certificate", "sha256Fingerprint"]),
        ("conclave", "ChangeKeyring" | "VerifyProviders") => Cluster("keyring", &[]),
        ("conclave", "CreateBackup" | "DescribeBackups" | "RewrapBackup") => Cluster("backups", &[]),
        ("conclave", "SetBackupSchedule" | "RemoveBackupSchedule") => Cluster("backup-schedule", &[]),
        ("conclave", "SetQuota") => Cluster("quota", &["name"]),
        ("conclave", "UpdateSettings") => Cluster("settings", &[]),
        ("conclave", "CreateAccount" | "CloseAccount" | "ReopenAccount") => Cluster("account", &["accountId"]),
        ("conclave", "CreateRotator") => Cluster("rotator", &["rotator", "name"]),
        (
            "conclave",
            "DeleteRotator" | "TestRotator" | "ServeRotator" | "ClaimRotationStep" | "CompleteRotationStep",
        ) => Cluster("rotator", &["name"]),
        (
            "conclave",
            "DescribeCluster" | "CheckpointCluster" | "CompactCluster" | "DigestCluster" | "SealCluster"
            | "ResumeCluster" | "RepairTime" | "HoldUpgrade" | "FinalizeUpgrade" | "RevertUpgrade"
            | "DescribeShredding",
        ) => Cluster("cluster", &[]),
        ("conclave", "DescribeAuditTrail") | ("cloudtrail", _) => Cluster("audit-trail", &[]),

        (
            "iam",
            "GetUser" | "ChangePassword" | "CreateAccessKey" | "ListAccessKeys" | "ListMFADevices"
            | "CreateLoginProfile" | "GetLoginProfile" | "DeleteLoginProfile",
        )
        | ("sts", "GetCallerIdentity" | "GetSessionToken")
        | ("signin", _) => Caller,

        ("secretsmanager", "ListSecrets" | "GetRandomPassword")
        | ("kms", "CreateKey" | "ListKeys" | "GenerateRandom")
        | (
            "iam",
            "ListUsers"
            | "ListGroups"
            | "ListRoles"
            | "ListPolicies"
            | "ListCertificateBindings"
            | "ListVirtualMFADevices"
            | "ListOpenIDConnectProviders"
            | "GetAccountSummary"
            | "GetContextKeysForCustomPolicy"
            | "SimulateCustomPolicy",
        )
        | ("cloudwatch", "GetMetricData")
        | ("sns", "ListTopics" | "ListSubscriptions")
        | ("logs", "DescribeLogGroups" | "TestMetricFilter")
        | ("conclave", "ListAccounts" | "ListQuotas" | "ListRotators" | "DescribeUsage" | "PreviewSchedule") => Nothing,
        _ => return None,
    })
}

/// Adds the resources that the authorizer has not reported.
pub(super) fn add(record: &mut Record, action: &str) {
    let authorized = record.resources.len();
    // Fast path for frequent reads. Each secret in a successful batch has its own record.
    let is_batch = record.failure.is_none() && record.name() == "BatchGetSecretValue";
    if is_batch || authorized > 0 && record.read_only {
        return;
    }
    let subject = subject(action);
    let mut found = Vec::new();
    let mut bytes = 0;
    let declared = match subject {
        Some(Subject::Parameter(kind, parameter)) => Some((parameter, kind)),
        Some(Subject::Cluster(kind, path)) => {
            // The ID of a new account is in the response only.
            let name = text_at(&record.parameters, path).or_else(|| text_at(&record.response, path));
            // A joining node sends no parameters, so its record already names it.
            found.extend(
                (name.is_some() || authorized == 0 || record.decision.is_some()).then(|| of_cluster(kind, name)),
            );
            None
        }
        _ => None,
    };
    for (parameter, kind) in declared.iter().chain(PARAMETERS) {
        let values = match field(&record.parameters, parameter) {
            Some(Value::List(values)) => values.as_slice(),
            // The authorizer has already resolved this name.
            Some(_) if record.resources.iter().any(|known| known.kind == *kind) => &[],
            Some(value) => std::slice::from_ref(value),
            None => &[],
        };
        for value in values {
            let Value::Text(text) = value else { continue };
            // A removal can append the identity's unique ID.
            let text = if *parameter == "identityName" { text.split(':').next().unwrap_or_default() } else { text };
            if !text.is_empty() && bytes < ADDED_BYTES {
                bytes += text.len() + kind.len();
                found.push(named(kind, shortened(text)));
            }
        }
    }
    // An IAM request that failed before authorization may have specified another identity in parameters that were never
    // read.
    let is_understood = record.decision.is_some() || record.failure.is_none() || !action.starts_with("iam:");
    if subject == Some(Subject::Caller) && authorized == 0 && found.is_empty() && is_understood {
        found.extend(record.actor.arn.clone().map(Resource::from_arn));
    }
    for mut resource in found {
        // The owner of a resource gets a copy of the record, so a caller must not be able to specify an arbitrary
        // owner.
        resource.account = resource.account.filter(|owner| Some(*owner) == record.actor.account);
        let is_same =
            |known: &Resource| known.arn == resource.arn || known.kind == resource.kind && known.name == resource.name;
        if !record.resources.iter().any(is_same) {
            record.resources.push(resource);
        }
    }
    if authorized == 0 && !record.resources.is_empty() && record.decision.is_some() {
        record.details.push((POLICY_RESOURCE.to_owned(), Value::Text("*".to_owned())));
    }
}

fn named(kind: &str, text: String) -> Resource {
    if text.starts_with("arn:") {
        return Resource::from_arn(text);
    }
    Resource { kind: kind.to_owned(), name: Some(text.clone()), arn: text, account: None }
}

pub(crate) fn of_cluster(kind: &str, name: Option<String>) -> Resource {
    let path = name.as_ref().map_or_else(|| kind.to_owned(), |name| format!("{kind}/{name}"));
    Resource {
        kind: format!("Conclave::{kind}"),
        arn: format!("arn:aws:conclave:::{path}"),
        name: name.or(Some(path)),
        account: None,
    }
}

fn field<'a>(members: &'a [(String, Value)], name: &str) -> Option<&'a Value> {
    members.iter().find(|(known, _)| known == name).map(|(_, value)| value)
}

fn text_at(members: &[(String, Value)], path: &[&str]) -> Option<String> {
    let (first, rest) = path.split_first()?;
    match field(members, first)? {
        Value::Map(members) => text_at(members, rest),
        Value::Text(text) => Some(shortened(text)),
        Value::Integer(number) => Some(number.to_string()),
        Value::Bool(_) | Value::List(_) => None,
    }
}
