//! Traces for secret names and lookup.

use super::NOT_FOUND;
use crate::aws::traces::trace::{Trace, answers, refuses, shows};

const INVALID_NAME: &str =
    "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "a bad name is refused by every operation",
        steps: &[
            refuses(
                "CreateSecret",
                r#"{"Name":"bad name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses(
                "CreateSecret",
                r#"{"Name":"bad!name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses("DescribeSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses("GetSecretValue", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses("ListSecretVersionIds", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"bad name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"bad name","ClientRequestToken":"$1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"bad name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses(
                "TagResource",
                r#"{"SecretId":"bad name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses("UntagResource", r#"{"SecretId":"bad name","TagKeys":["k"]}"#, "ValidationException", INVALID_NAME),
            refuses("RestoreSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses("DeleteSecret", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses("GetResourcePolicy", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses(
                "PutResourcePolicy",
                r#"{"SecretId":"bad name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "ValidationException",
                INVALID_NAME,
            ),
            refuses("DeleteResourcePolicy", r#"{"SecretId":"bad name"}"#, "ValidationException", INVALID_NAME),
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"bad name","ForceDeleteWithoutRecovery":true}"#,
                "ValidationException",
                INVALID_NAME,
            ),
        ],
    },
    Trace {
        name: "a missing secret is not found by any operation",
        steps: &[
            refuses("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("GetSecretValue", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("ListSecretVersionIds", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            refuses(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            refuses("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("RestoreSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("DeleteSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("GetResourcePolicy", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses(
                "PutResourcePolicy",
                r#"{"SecretId":"$name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            refuses("DeleteResourcePolicy", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
    Trace {
        name: "an arn may be partial",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            shows("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
            shows("DescribeSecret", r#"{"SecretId":"$partial"}"#, r#"{"ARN":"$arn"}"#),
            refuses("GetSecretValue", r#"{"SecretId":"$partial-aaaaaa"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("GetSecretValue", r#"{"SecretId":"$arnx"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
    Trace {
        name: "four letters at the end of a name are no suffix",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name-a1b2","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2","VersionId":"$1"}"#,
            ),
            shows("GetSecretValue", r#"{"SecretId":"$name-a1b2"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
        ],
    },
    Trace {
        name: "a hyphen at the end of a name is no suffix",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name-a1b2c3-","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2c3-","VersionId":"$1"}"#,
            ),
            shows("GetSecretValue", r#"{"SecretId":"$name-a1b2c3-"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$partial"}"#, r#"{"SecretString":"1"}"#),
        ],
    },
    Trace {
        name: "six letters at the end of a name are taken for the suffix",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name-a1b2c3","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name-a1b2c3","VersionId":"$1"}"#,
            ),
            shows("GetSecretValue", r#"{"SecretId":"$name-a1b2c3"}"#, r#"{"SecretString":"1"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$arn"}"#, r#"{"SecretString":"1"}"#),
            refuses("GetSecretValue", r#"{"SecretId":"$partial"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
];
