//! Descriptors of operations and messages, used by the frontends.

use types::limits;

use crate::{ABSENT, Absent, BY_PATH, OPERATIONS, RECORDED, STREAMS};

#[derive(Debug)]
pub struct Operation {
    /// The operation name, which matches the AWS name where there is one.
    pub name: &'static str,
    /// The SigV4 signing name of the AWS service that has this operation, if any.
    pub aws_service: Option<&'static str>,
    /// The gRPC method path.
    pub path: &'static str,
    /// The index in [`OPERATIONS`]. Meaningless for the operations in [`ABSENT`].
    pub index: usize,
    pub request: &'static Message,
    pub response: &'static Message,
    /// The fixed response, if this is a stub operation.
    pub absent: Option<Absent>,
}

impl Operation {
    /// Looks up an operation by AWS service and name.
    pub fn of_aws(service: &str, name: &str) -> Option<&'static Self> {
        let wanted = (Some(service), name);
        let found = OPERATIONS.binary_search_by(|operation| (operation.aws_service, operation.name).cmp(&wanted));
        let is_wanted = |operation: &&Self| (operation.aws_service, operation.name) == wanted;
        found.map_or_else(|_| ABSENT.iter().find(is_wanted), |index| Some(&OPERATIONS[index]))
    }

    /// Looks up an operation by gRPC method path.
    pub fn of_path(path: &str) -> Option<&'static Self> {
        let found = BY_PATH.binary_search_by_key(&path, |index| OPERATIONS[*index].path);
        found.ok().map(|at| &OPERATIONS[BY_PATH[at]])
    }
}

/// A server-streaming method. It is not an [`Operation`], because its response never ends.
#[derive(Debug)]
pub struct Stream {
    /// The gRPC method path.
    pub path: &'static str,
    pub request: &'static Message,
    /// The type of each message in the stream.
    pub response: &'static Message,
}

impl Stream {
    pub fn of_path(path: &str) -> Option<&'static Self> {
        STREAMS.iter().find(|stream| stream.path == path)
    }
}

/// The descriptor of a message in `proto/`.
#[derive(Debug)]
pub struct Message {
    /// The fully qualified name.
    pub name: &'static str,
    /// The fields in field number order, followed by the AWS-only fields.
    pub fields: &'static [Field],
}

impl Message {
    /// Returns the limit on the total number of list entries in the message, for the AWS API.
    pub fn max_entries(&self) -> usize {
        match self.name {
            "conclave.monitoring.v1.PutMetricDataRequest" | "conclave.monitoring.v1.GetMetricDataRequest" => {
                limits::METRIC_REQUEST_ENTRIES
            }
            _ => limits::REQUEST_ENTRIES,
        }
    }
}

/// The descriptor of a field.
#[derive(Debug)]
pub struct Field {
    /// The protobuf field number, or 0 for an AWS-only field.
    pub number: u32,
    /// The name in the AWS API.
    pub name: &'static str,
    /// The type of the field, or of its entries if it is a list.
    pub kind: Kind,
    /// True for lists and maps. A map is a list of key-value messages.
    pub is_list: bool,
    pub presence: Presence,
    /// The nested message type, if any.
    pub message: Option<&'static Message>,
    /// If AWS wraps each list entry in a single-field structure, the name of that field.
    pub within: Option<&'static str>,
    /// The name in audit records, or `None` if the field must not be recorded.
    pub recorded: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `string`.
    Text,
    /// `bytes`.
    Blob,
    /// `bool`.
    Bool,
    /// `int32`.
    Integer32,
    /// `int64`, `uint32` or `uint64`.
    Integer,
    /// `double`.
    Number,
    /// An enum, with its value names indexed by number. Inputs and responses use the names.
    Enumeration(&'static [&'static str]),
    /// `google.protobuf.Timestamp`.
    Timestamp,
    Message,
}

/// How to distinguish an absent field from an empty one in protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The encoding tracks presence.
    Explicit,
    /// An empty field counts as absent, even if it was set explicitly.
    WhenNonEmpty,
    /// An absent field counts as present and empty.
    Always,
}

impl Field {
    /// Returns the inner list if the field is a wrapper message, which lets a list be present but empty.
    pub fn wrapped(&self) -> Option<&'static Self> {
        match self.message?.fields {
            [only] if !self.is_list && only.is_list => Some(only),
            _ => None,
        }
    }
}

/// Returns a response field's name in audit records, or `None` if it must not be recorded.
pub fn recorded(name: &str) -> Option<&'static str> {
    let index = RECORDED.binary_search_by_key(&name, |(name, _)| *name).ok()?;
    Some(RECORDED[index].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_found_by_path_and_name() {
        for (index, operation) in OPERATIONS.iter().enumerate() {
            assert_eq!(operation.index, index);
            assert_eq!(Operation::of_path(operation.path).map(|found| found.index), Some(index));
            if let Some(service) = operation.aws_service {
                assert_eq!(Operation::of_aws(service, operation.name).map(|found| found.index), Some(index));
            }
        }
        assert!(Operation::of_path("/conclave.secrets.v1.Secrets/Nothing").is_none());
        assert!(Operation::of_aws("kms", "GetSecretValue").is_none());
        assert!(Operation::of_aws("iam", "BindCertificate").is_none());
    }

    #[test]
    fn field_names_match_aws_spelling() {
        let fields = |service, name| {
            let fields = Operation::of_aws(service, name).unwrap().request.fields;
            fields.iter().map(|field| field.name).collect::<Vec<_>>()
        };
        assert_eq!(
            fields("secretsmanager", "AssociateCrossAccountReplica"),
            ["SecretId", "CrossAccountReplicaARN", "ReplicaRestriction", "ReplicationRoleARN"]
        );
        assert_eq!(fields("iam", "AddClientIDToOpenIDConnectProvider"), ["OpenIDConnectProviderArn", "ClientID"]);
        assert_eq!(fields("iam", "CreateVirtualMFADevice"), ["Path", "VirtualMFADeviceName", "Tags"]);
        assert_eq!(fields("kms", "ListKeys"), ["Limit", "Marker", "ResourceOwners"]);
    }

    #[test]
    fn audit_fields_use_cloudtrail_names_and_exclude_secrets() {
        assert_eq!(recorded("RotationLambdaARN"), Some("rotationLambdaARN"));
        assert_eq!(recorded("AWSAccountId"), Some("aWSAccountId"));
        for hidden in ["SecretString", "SecretBinary", "SecretAccessKey", "SessionToken", "TokenCode", "GrantTokens"] {
            assert_eq!(recorded(hidden), None, "{hidden}");
        }
        let put = Operation::of_aws("secretsmanager", "PutSecretValue").unwrap().request.fields;
        let shown: Vec<_> = put.iter().filter_map(|field| field.recorded).collect();
        assert_eq!(shown, ["secretId", "clientRequestToken", "versionStages"]);
    }
}
