//! Traces for secret deletion.

use super::NOT_FOUND;
use crate::aws::traces::trace::{Trace, fails, returns, returns_subset};

const MARKED: &str = "You can't perform this operation on the secret because it was marked for deletion.";
const BAD_WINDOW: &str = "The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).";

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "a secret pending deletion allows only some operations",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":7,"ForceDeleteWithoutRecovery":false}"#,
                r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"DeletedDate":"*","VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#,
            ),
            returns(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$1","VersionStages":["AWSCURRENT"]}]}"#,
            ),
            fails("GetSecretValue", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            fails(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            fails(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            fails(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a","MoveToVersionId":"$1"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            fails(
                "TagResource",
                r#"{"SecretId":"$name","Tags":[{"Key":"k","Value":"v"}]}"#,
                "InvalidRequestException",
                MARKED,
            ),
            fails("UntagResource", r#"{"SecretId":"$name","TagKeys":["k"]}"#, "InvalidRequestException", MARKED),
            fails("GetResourcePolicy", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            fails(
                "PutResourcePolicy",
                r#"{"SecretId":"$name","ResourcePolicy":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":\"*\",\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}]}"}"#,
                "InvalidRequestException",
                MARKED,
            ),
            fails("DeleteResourcePolicy", r#"{"SecretId":"$name"}"#, "InvalidRequestException", MARKED),
            returns("DeleteSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#),
            fails(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                "InvalidRequestException",
                "You can't create this secret because a secret with this name is already scheduled for deletion.",
            ),
            returns_subset(
                "BatchGetSecretValue",
                r#"{"SecretIdList":["$name"]}"#,
                r#"{"SecretValues":[],"Errors":[{"SecretId":"$name","ErrorCode":"InvalidRequestException","Message":"You can't perform this operation on the secret because it was marked for deletion."}]}"#,
            ),
            returns_subset("ListSecrets", r#"{"Filters":[{"Key":"name","Values":["$name"]}]}"#, r#"{"SecretList":[]}"#),
            returns_subset(
                "ListSecrets",
                r#"{"Filters":[{"Key":"name","Values":["$name"]}],"IncludePlannedDeletion":true}"#,
                r#"{"SecretList":[{"ARN":"$arn","DeletedDate":"*"}]}"#,
            ),
            returns("RestoreSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","Name":"$name"}"#),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"DeletedDate":null,"VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#,
            ),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"1"}"#),
            returns("RestoreSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","Name":"$name"}"#),
        ],
    },
    Trace {
        name: "deletion uses a recovery window or is forced",
        steps: &[
            fails(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":0}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            fails(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":6}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            fails(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":31}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            fails(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":-1}"#,
                "InvalidParameterException",
                BAD_WINDOW,
            ),
            fails(
                "DeleteSecret",
                r#"{"SecretId":"$name","RecoveryWindowInDays":7,"ForceDeleteWithoutRecovery":true}"#,
                "InvalidParameterException",
                "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.",
            ),
            returns(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            returns("DeleteSecret", r#"{"SecretId":"$name"}"#, r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#),
            returns(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"$arn","DeletionDate":"*","Name":"$name"}"#,
            ),
            fails("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetSecretValue", r#"{"SecretId":"$arn","VersionId":"$1"}"#, "ResourceNotFoundException", NOT_FOUND),
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"again"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            fails("DescribeSecret", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
            returns_subset("GetSecretValue", r#"{"SecretId":"$name"}"#, r#"{"SecretString":"again"}"#),
        ],
    },
    // The requests that the Terraform provider sends for a secret with `recovery_window_in_days = 0` and one version.
    Trace {
        name: "a plan is applied and destroyed twice",
        steps: &[
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","Description":"d","ForceOverwriteReplicaSecret":false}"#,
                r#"{"ARN":"*","Name":"$name"}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"d","Name":"$name","RotationEnabled":null,"VersionIdsToStages":null}"#,
            ),
            returns_subset("GetResourcePolicy", r#"{"SecretId":"$name"}"#, r#"{"Name":"$name","ResourcePolicy":null}"#),
            returns_subset(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"one"}"#,
                r#"{"VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2"}"#,
                r#"{"SecretString":"one","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","Description":""}"#,
                r#"{"Name":"$name"}"#,
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
            returns(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            fails("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetResourcePolicy", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
            returns(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","Description":"d","ForceOverwriteReplicaSecret":false}"#,
                r#"{"ARN":"*","Name":"$name"}"#,
            ),
            returns_subset(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"Description":"d","Name":"$name","RotationEnabled":null,"VersionIdsToStages":null}"#,
            ),
            returns_subset("GetResourcePolicy", r#"{"SecretId":"$name"}"#, r#"{"Name":"$name","ResourcePolicy":null}"#),
            returns_subset(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"two"}"#,
                r#"{"VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2"}"#,
                r#"{"SecretString":"two","VersionStages":["AWSCURRENT"]}"#,
            ),
            returns_subset(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$1","Description":""}"#,
                r#"{"Name":"$name"}"#,
            ),
            returns_subset("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"Description":null}"#),
            returns(
                "DeleteSecret",
                r#"{"SecretId":"$name","ForceDeleteWithoutRecovery":true}"#,
                r#"{"ARN":"*","DeletionDate":"*","Name":"$name"}"#,
            ),
            fails("DescribeSecret", r#"{"SecretId":"$name"}"#, "ResourceNotFoundException", NOT_FOUND),
            fails("GetResourcePolicy", r#"{"SecretId":"$arn"}"#, "ResourceNotFoundException", NOT_FOUND),
        ],
    },
];
