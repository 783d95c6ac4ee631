//! Operations and messages, as far as fronts have to know them.

use types::limits;

use crate::{ABSENT, Absent, BY_PATH, OPERATIONS, RECORDED, STREAMS};

/// An operation of the API.
#[derive(Debug)]
pub struct Operation {
    /// Name, which is AWS's where AWS has the operation.
    pub name: &'static str,
    /// Service of AWS that has the operation too, by its name in signatures.
    pub aws_service: Option<&'static str>,
    /// Path of the gRPC method.
    pub path: &'static str,
    /// Place among [`OPERATIONS`]; of no meaning for those of [`ABSENT`].
    pub place: usize,
    /// Message that asks for it.
    pub request: &'static Message,
    /// Message that answers it.
    pub response: &'static Message,
    /// The answer, of an operation on things that the cluster never has.
    pub absent: Option<Absent>,
}

impl Operation {
    /// Finds an operation by the service of AWS that has it, and its name there.
    pub fn of_aws(service: &str, name: &str) -> Option<&'static Self> {
        let wanted = (Some(service), name);
        let found = OPERATIONS.binary_search_by(|operation| (operation.aws_service, operation.name).cmp(&wanted));
        let is_wanted = |operation: &&Self| (operation.aws_service, operation.name) == wanted;
        found.map_or_else(|_| ABSENT.iter().find(is_wanted), |place| Some(&OPERATIONS[place]))
    }

    /// Finds an operation by the path of its gRPC method.
    pub fn of_path(path: &str) -> Option<&'static Self> {
        let found = BY_PATH.binary_search_by_key(&path, |place| OPERATIONS[*place].path);
        found.ok().map(|at| &OPERATIONS[BY_PATH[at]])
    }
}

/// A method that answers with a stream, which is no operation: its answer has no end.
#[derive(Debug)]
pub struct Stream {
    /// Path of the gRPC method.
    pub path: &'static str,
    /// Message that asks for it.
    pub request: &'static Message,
    /// Message that the stream consists of.
    pub response: &'static Message,
}

impl Stream {
    /// Finds a method by its path.
    pub fn of_path(path: &str) -> Option<&'static Self> {
        STREAMS.iter().find(|stream| stream.path == path)
    }
}

/// A message of `proto/`.
#[derive(Debug)]
pub struct Message {
    /// Name with its package.
    pub name: &'static str,
    /// Fields, in the order of their numbers. Those that only AWS has come last.
    pub fields: &'static [Field],
}

impl Message {
    /// Entries that the lists of the message may have together, over the AWS API.
    pub fn most_entries(&self) -> usize {
        match self.name {
            "conclave.monitoring.v1.PutMetricDataRequest" | "conclave.monitoring.v1.GetMetricDataRequest" => {
                limits::METRIC_REQUEST_ENTRIES
            }
            _ => limits::REQUEST_ENTRIES,
        }
    }
}

/// A field of a message.
#[derive(Debug)]
pub struct Field {
    /// Number in protobuf; 0 for a member that only AWS has.
    pub number: u32,
    /// Name in the API of AWS.
    pub name: &'static str,
    /// Type of the field, or of the entries of a list.
    pub kind: Kind,
    /// Tells whether the field is a list or a map. A map is a list of messages with a key and a value.
    pub is_list: bool,
    /// Rule that tells absent from empty.
    pub presence: Presence,
    /// Message that the field holds, if it holds one.
    pub message: Option<&'static Message>,
    /// Name of the member under which AWS has each entry, of a list of structures with one member.
    pub within: Option<&'static str>,
    /// Name in the audit trail, of a member that may stand there.
    pub recorded: Option<&'static str>,
}

/// Types of fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `string`.
    Text,
    /// `bytes`.
    Blob,
    /// `bool`.
    Flag,
    /// `int32`.
    Whole32,
    /// `int64`, `uint32` or `uint64`.
    Whole,
    /// `double`.
    Number,
    /// An enumeration. Inputs and answers have the name of a value, which stands here at its number.
    Enumeration(&'static [&'static str]),
    /// `google.protobuf.Timestamp`.
    Moment,
    /// A message.
    Message,
}

/// Rules that tell an absent member from an empty one in protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The message says whether the field is there.
    Explicit,
    /// A field that is empty is absent, whether or not the message says that it is there.
    WhenFilled,
    /// A field that is absent is empty.
    Always,
}

impl Field {
    /// The list in a message that holds nothing else, so that a list can be present and empty.
    pub fn wrapped(&self) -> Option<&'static Self> {
        match self.message?.fields {
            [only] if !self.is_list && only.is_list => Some(only),
            _ => None,
        }
    }
}

/// The name of an answer's member in the audit trail; `None` for a member that may not stand there.
pub fn recorded(name: &str) -> Option<&'static str> {
    let place = RECORDED.binary_search_by_key(&name, |(name, _)| *name).ok()?;
    Some(RECORDED[place].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_is_found_by_its_path_and_by_its_name() {
        for (place, operation) in OPERATIONS.iter().enumerate() {
            assert_eq!(operation.place, place);
            assert_eq!(Operation::of_path(operation.path).map(|found| found.place), Some(place));
            if let Some(service) = operation.aws_service {
                assert_eq!(Operation::of_aws(service, operation.name).map(|found| found.place), Some(place));
            }
        }
        assert!(Operation::of_path("/conclave.secrets.v1.Secrets/Nothing").is_none());
        assert!(Operation::of_aws("kms", "GetSecretValue").is_none());
        assert!(Operation::of_aws("iam", "BindCertificate").is_none());
    }

    #[test]
    fn names_are_spelled_as_aws_spells_them() {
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
    fn records_show_members_by_the_names_of_cloudtrail_and_no_secrets() {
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
