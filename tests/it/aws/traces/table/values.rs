//! Traces for reading and writing values, tokens and secret metadata.

use crate::aws::traces::trace::{Trace, answers, is_silent, refuses, refuses_somehow, shows};

const NO_TOKEN: &str = "You must provide a ClientRequestToken value. We recommend a UUID-type value.";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "a token is for one content",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            answers(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1"}"#,
            ),
            refuses(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            refuses(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$2","SecretString":"1"}"#,
                "ResourceExistsException",
                "The operation failed because the secret $name already exists.",
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSPREVIOUS"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
        ],
    },
    Trace {
        name: "tokens are taken to the letter",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"a-token-of-some-thirty-six-letters-1","SecretString":"small"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"a-token-of-some-thirty-six-letters-1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"A-TOKEN-OF-SOME-THIRTY-SIX-LETTERS-1","SecretString":"LARGE"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"A-TOKEN-OF-SOME-THIRTY-SIX-LETTERS-1","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"AWSPREVIOUS"}"#,
                r#"{"SecretString":"small"}"#,
            ),
        ],
    },
    Trace {
        name: "a token is required before the secret is looked for",
        steps: &[
            refuses("CreateSecret", r#"{"Name":"$name","SecretString":"1"}"#, "InvalidRequestException", NO_TOKEN),
            refuses("CreateSecret", r#"{"Name":"$name"}"#, "InvalidRequestException", NO_TOKEN),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","SecretString":"1"}"#,
                "InvalidRequestException",
                NO_TOKEN,
            ),
            refuses("UpdateSecret", r#"{"SecretId":"$name","SecretString":"1"}"#, "InvalidRequestException", NO_TOKEN),
            refuses("UpdateSecret", r#"{"SecretId":"$name","Description":"d"}"#, "InvalidRequestException", NO_TOKEN),
        ],
    },
    Trace {
        name: "tags are omitted or empty",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":null}"#),
            is_silent("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":null}"#),
            is_silent("TagResource", r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"},{"Key":"K","Value":""}]}"#),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Tags":[{"Key":"k","Value":"v"},{"Key":"K","Value":""}]}"#,
            ),
            is_silent("TagResource", r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"w"}]}"#),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$partial"}"#,
                r#"{"Tags":[{"Key":"k","Value":"w"},{"Key":"K","Value":""}]}"#,
            ),
            is_silent("UntagResource", r#"{"SecretId":"$arn","TagKeys":["k","other","K"]}"#),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":[]}"#),
            refuses_somehow(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"AWS:k","Value":"v"}]}"#,
                "InvalidParameterException",
            ),
            refuses_somehow(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"},{"Key":"k","Value":"v"}]}"#,
                "InvalidParameterException",
            ),
        ],
    },
    Trace {
        name: "bytes and texts take turns",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretBinary":"Zm9vdGVzdA=="}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "GetSecretValue",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","CreatedDate":"*","Name":"$name","SecretBinary":"Zm9vdGVzdA==","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"footest"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            answers(
                "GetSecretValue",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","CreatedDate":"*","Name":"$name","SecretString":"footest","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "BatchGetSecretValue",
                r#"{"SecretIdList":["$name","$name-nope"]}"#,
                r#"{"SecretValues":[{"SecretString":"footest","VersionId":"$2"}],"Errors":[{"SecretId":"$name-nope","ErrorCode":"ResourceNotFoundException","Message":"Secrets Manager can't find the specified secret."}]}"#,
            ),
        ],
    },
    Trace {
        name: "a read leaves its day",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["b"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["b"]}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":null}"#),
            refuses_somehow(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"nope"}"#,
                "ResourceNotFoundException",
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":null}"#),
            shows("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":"*day"}"#),
            shows("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":"*day"}"#),
            shows(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"Versions":[{"VersionId":"$1","LastAccessedDate":"*day"},{"VersionId":"$2","LastAccessedDate":null}]}"#,
            ),
        ],
    },
    Trace {
        name: "a write has one value",
        steps: &[
            refuses(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2"}"#,
                "InvalidRequestException",
                "You must provide either SecretString or SecretBinary.",
            ),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":""}"#,
                "ValidationException",
                "1 validation error detected: Value at 'secretString' failed to satisfy constraint: Member must have length greater than or equal to 1",
            ),
        ],
    },
    Trace {
        name: "an update changes what it names",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1","Description":"old"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","Description":"new"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"new","VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":null}}"#,
            ),
            answers(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"new","VersionIdsToStages":{"$1":["AWSPREVIOUS"],"$3":["AWSCURRENT"]}}"#,
            ),
            answers(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$4","Description":""}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
        ],
    },
];
