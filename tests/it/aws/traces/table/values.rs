//! Traces for reading and writing values, tokens and secret metadata.

use crate::aws::traces::trace::{Trace, fails, fails_with_code, returns, returns_empty, returns_subset};

const NO_TOKEN: &str = "You must provide a ClientRequestToken value. We recommend a UUID-type value.";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "a token cannot be reused for another value",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1"}"#,
            ),
            fails(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"2"}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretBinary":"MQ=="}"#,
                "ResourceExistsException",
                "You can't use ClientRequestToken $1 because that value is already in use for a version of secret $arn.",
            ),
            fails(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$2","SecretString":"1"}"#,
                "ResourceExistsException",
                "The operation failed because the secret $name already exists.",
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$1","VersionStages":["AWSPREVIOUS"]}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
        ],
    },
    Trace {
        name: "tokens are compared exactly",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"a-token-of-some-thirty-six-letters-1","SecretString":"small"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"a-token-of-some-thirty-six-letters-1"}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"A-TOKEN-OF-SOME-THIRTY-SIX-LETTERS-1","SecretString":"LARGE"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"A-TOKEN-OF-SOME-THIRTY-SIX-LETTERS-1","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"AWSPREVIOUS"}"#,
                r#"{"SecretString":"small"}"#,
            ),
        ],
    },
    Trace {
        name: "the token is validated before the secret is looked up",
        steps: &[
            fails("CreateSecret", r#"{"Name":"$name","SecretString":"1"}"#, "InvalidRequestException", NO_TOKEN),
            fails("CreateSecret", r#"{"Name":"$name"}"#, "InvalidRequestException", NO_TOKEN),
            fails("PutSecretValue", r#"{"SecretId":"$name","SecretString":"1"}"#, "InvalidRequestException", NO_TOKEN),
            fails("UpdateSecret", r#"{"SecretId":"$name","SecretString":"1"}"#, "InvalidRequestException", NO_TOKEN),
            fails("UpdateSecret", r#"{"SecretId":"$name","Description":"d"}"#, "InvalidRequestException", NO_TOKEN),
        ],
    },
    Trace {
        name: "tags are omitted or empty",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":null}"#),
            returns_empty("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":null}"#),
            returns_empty(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"},{"Key":"K","Value":""}]}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Tags":[{"Key":"k","Value":"v"},{"Key":"K","Value":""}]}"#,
            ),
            returns_empty("TagResource", r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"w"}]}"#),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$partial"}"#,
                r#"{"Tags":[{"Key":"k","Value":"w"},{"Key":"K","Value":""}]}"#,
            ),
            returns_empty("UntagResource", r#"{"SecretId":"$arn","TagKeys":["k","other","K"]}"#),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Tags":[]}"#),
            fails_with_code(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"AWS:k","Value":"v"}]}"#,
                "InvalidParameterException",
            ),
            fails_with_code(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"},{"Key":"k","Value":"v"}]}"#,
                "InvalidParameterException",
            ),
        ],
    },
    Trace {
        name: "binary and string values can alternate",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretBinary":"Zm9vdGVzdA=="}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "GetSecretValue",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","CreatedDate":"*","Name":"$name","SecretBinary":"Zm9vdGVzdA==","VersionId":"$1","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"footest"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns(
                "GetSecretValue",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","CreatedDate":"*","Name":"$name","SecretString":"footest","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "BatchGetSecretValue",
                r#"{"SecretIdList":["$name","$name-nope"]}"#,
                r#"{"SecretValues":[{"SecretString":"footest","VersionId":"$2"}],"Errors":[{"SecretId":"$name-nope","ErrorCode":"ResourceNotFoundException","Message":"Secrets Manager can't find the specified secret."}]}"#,
            ),
        ],
    },
    Trace {
        name: "a read sets the last accessed date",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["b"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["b"]}"#,
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":null}"#),
            fails_with_code(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"nope"}"#,
                "ResourceNotFoundException",
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":null}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":"*day"}"#),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"LastAccessedDate":"*day"}"#),
            returns_subset(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"Versions":[{"VersionId":"$1","LastAccessedDate":"*day"},{"VersionId":"$2","LastAccessedDate":null}]}"#,
            ),
        ],
    },
    Trace {
        name: "a write takes exactly one value",
        steps: &[
            fails(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"1","SecretBinary":"MQ=="}"#,
                "InvalidParameterException",
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2"}"#,
                "InvalidRequestException",
                "You must provide either SecretString or SecretBinary.",
            ),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":""}"#,
                "ValidationException",
                "1 validation error detected: Value at 'secretString' failed to satisfy constraint: Member must have length greater than or equal to 1",
            ),
        ],
    },
    Trace {
        name: "an update changes only the given fields",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1","Description":"old"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","Description":"new"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"new","VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":null}}"#,
            ),
            returns(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"1"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3"}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"new","VersionIdsToStages":{"$1":["AWSPREVIOUS"],"$3":["AWSCURRENT"]}}"#,
            ),
            returns(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$4","Description":""}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
        ],
    },
];
