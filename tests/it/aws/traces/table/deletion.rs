//! Traces for secret deletion.

use super::NOT_FOUND;
use crate::aws::traces::trace::{Trace, answers, refuses, shows};

const MARKED: &str = "You can't perform this operation on the secret because it was marked for deletion.";
const BAD_WINDOW: &str = "The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "a scheduled secret is there for a few operations only",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":7,"ForceDeleteWithoutRecovery":false}"#,
                r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"DeletedDate":"*","VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#,
            ),
            answers(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$1","VersionStages":["AWSCURRENT"]}]}"#,
            ),
            refuses("GetSecretValue", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            refuses(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            refuses(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            refuses(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "InvalidRequestException",
                MARKED,
            ),
            refuses("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#, "InvalidRequestException", MARKED),
            refuses("GetResourcePolicy", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            refuses(
                "PutResourcePolicy",
                r#"{"SecretId":"$name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            refuses("DeleteResourcePolicy", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            answers("DeleteSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#),
            refuses(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "InvalidRequestException",
                "You can't create this secret because a secret with this name is already scheduled for deletion.",
            ),
            shows(
                "BatchGetSecretValue",
                r#"{"SecretIdList":["$name"]}"#,
                r#"{"SecretValues":[],"Errors":[{"SecretId":"$name","ErrorCode":"InvalidRequestException","Message":"You can't perform this operation on the secret because it was marked for deletion."}]}"#,
            ),
            shows("ListSecrets", r#"{"Filters":[{"Key":"name","Values":["$name"]}]}"#, r#"{"SecretList":[]}"#),
            shows(
                "ListSecrets",
                r#"{"Filters":[{"Key":"name","Values":["$name"]}],"IncludePlannedDeletion":true}"#,
                r#"{"SecretList":[{"ARN":"$arn","DeletedDate":"*"}]}"#,
            ),
            answers("RestoreSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","Name":"$name"}"#),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"DeletedDate":null,"VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#,
            ),
            shows("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            answers("RestoreSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","Name":"$name"}"#),
        ],
    },
    Trace {
        name: "deletion has its window or is forced",
        steps: &[
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":0}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":6}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":31}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":-1}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            refuses(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":7,"ForceDeleteWithoutRecovery":true}"#,
                "InvalidParameterException",
                "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.",
            ),
            answers(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers("DeleteSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#),
            answers(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#,
            ),
            refuses("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$arn","VersionId":"$1"}"#,
                "ResourceNotFoundException",
                NOT_FOUND,
            ),
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"again"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            refuses("DescribeSecret", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
            shows("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"again"}"#),
        ],
    },
    // The requests that the Terraform provider sends for a secret with `recovery_window_in_days = 0` and one version.
    Trace {
        name: "a plan is applied and destroyed twice",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","Description":"d","ForceOverwriteReplicaSecret":false}"#,
                r#"{"ARN":"*","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"d","Name":"$name","RotationEnabled":null,"VersionIdsToStages":null}"#,
            ),
            shows("GetResourcePolicy", r#"{"SecretId":"$name"}"#, r#"{"Name":"$name","ResourcePolicy":null}"#),
            shows(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"one"}"#,
                r#"{"VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2"}"#,
                r#"{"SecretString":"one","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","Description":""}"#,
                r#"{"Name":"$name"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
            answers(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            refuses("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("GetResourcePolicy", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","Description":"d","ForceOverwriteReplicaSecret":false}"#,
                r#"{"ARN":"*","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"d","Name":"$name","RotationEnabled":null,"VersionIdsToStages":null}"#,
            ),
            shows("GetResourcePolicy", r#"{"SecretId":"$name"}"#, r#"{"Name":"$name","ResourcePolicy":null}"#),
            shows(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"two"}"#,
                r#"{"VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2"}"#,
                r#"{"SecretString":"two","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","Description":""}"#,
                r#"{"Name":"$name"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
            answers(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            refuses("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            refuses("GetResourcePolicy", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
];
