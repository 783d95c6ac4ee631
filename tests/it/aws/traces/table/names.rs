//! Traces for secret names and lookup.

use super::NOT_FOUND;
use crate::aws::traces::trace::{Trace, fails, returns, returns_subset};

const INVALID_NAME: &str =
    "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "every operation rejects an invalid name",
        steps: &[
            fails(
                "CreateSecret",
                r#"{"Name":"bad name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails(
                "CreateSecret",
                r#"{"Name":"bad!name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails("DescribeSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails("GetSecretValue", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails("ListSecretVersionIds", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"bad name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"bad name","ClientRequestToken":"$1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"bad name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails(
                "TagResource",
                r#"{"SecretId":"bad name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails("UntagResource", r#"{"SecretId":"bad name","TagKeys":["k"]}"#, "ValidationException", INVALID_NAME),
            fails("RestoreSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails("DeleteSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails("GetResourcePolicy", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails(
                "PutResourcePolicy",
                r#"{"SecretId":"bad name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            fails("DeleteResourcePolicy", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            fails(
                "DeleteSecret",
                r#"{"SecretId":"bad name","ForceDeleteWithoutRecovery":true}"#,
                "ValidationException",
                INVALID_NAME,
            ),
        ],
    },
    Trace {
        name: "every operation reports a missing secret",
        steps: &[
            fails("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetSecretValue", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("ListSecretVersionIds", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            fails(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            fails(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            fails("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("RestoreSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("DeleteSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetResourcePolicy", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails(
                "PutResourcePolicy",
                r#"{"SecretId":"$name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            fails("DeleteResourcePolicy", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
    Trace {
        name: "a partial ARN is accepted",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("DescribeSecret", r#"{"SecretId":"$partial"}"#, r#"{"ARN":"$arn"}"#),
            fails("GetSecretValue", r#"{"SecretId":"$partial-aaaaaa"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetSecretValue", r#"{"SecretId":"$arnx"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
    Trace {
        name: "four trailing letters are not an ARN suffix",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name-a1b2","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2","VersionId":"$1"}"#,
            ),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name-a1b2"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
        ],
    },
    Trace {
        name: "a trailing hyphen is not an ARN suffix",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name-a1b2c3-","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2c3-","VersionId":"$1"}"#,
            ),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name-a1b2c3-"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
        ],
    },
    Trace {
        name: "six trailing letters are treated as the ARN suffix",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name-a1b2c3","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2c3","VersionId":"$1"}"#,
            ),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name-a1b2c3"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            fails("GetSecretValue", r#"{"SecretId":"$partial"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
];
