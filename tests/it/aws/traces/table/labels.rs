//! Traces for versions and staging labels.

use crate::aws::traces::trace::{Trace, answers, refuses, refuses_somehow, shows};

pub(super) const TRACES: &[Trace] = &[
    Trace {
        name: "three puts",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"]}}"#),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":["AWSCURRENT"],"$2":["AWSPREVIOUS"],"$1":null}}"#,
            ),
            answers(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$2","VersionStages":["AWSPREVIOUS"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$3","VersionStages":["AWSCURRENT"]}]}"#,
            ),
            answers(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name","IncludeDeprecated":true}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$1"},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$2","VersionStages":["AWSPREVIOUS"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$3","VersionStages":["AWSCURRENT"]}]}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$1"}"#,
                r#"{"SecretString":"1","VersionStages":null}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"AWSPREVIOUS"}"#,
                r#"{"SecretString":"2","VersionId":"$2"}"#,
            ),
        ],
    },
    Trace {
        name: "pending survives the move of current",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSPENDING"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":["AWSPENDING"]}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$1","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSPREVIOUS"],"$2":["AWSCURRENT","AWSPENDING"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":["AWSCURRENT"],"$2":["AWSPREVIOUS"],"$1":null}}"#,
            ),
        ],
    },
    Trace {
        name: "a new value gives up what was pending",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSPENDING"]}"#,
            ),
            answers(
                "UpdateSecret",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":["AWSCURRENT"],"$2":null,"$1":["AWSPREVIOUS"]}}"#,
            ),
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2"}"#,
                r#"{"SecretString":"2","VersionStages":null}"#,
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"AWSPENDING"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for staging label: AWSPENDING",
            ),
        ],
    },
    Trace {
        name: "a second rotation takes pending along",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSPENDING"]}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$1","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","AWSPENDING"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["AWSPENDING"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSPREVIOUS"],"$2":["AWSCURRENT"],"$3":["AWSPENDING"]}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$2","MoveToVersionId":"$3"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":["AWSCURRENT","AWSPENDING"],"$2":["AWSPREVIOUS"],"$1":null}}"#,
            ),
        ],
    },
    Trace {
        name: "custom labels move one by one",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["one","two","three"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["one","two","three"]}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["one","two","four"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["one","two","four"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":["three"],"$3":["one","two","four"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$4","SecretString":"4","VersionStages":["three"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$4","VersionStages":["three"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":null,"$3":["one","two","four"],"$4":["three"]}}"#,
            ),
            answers(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$1","VersionStages":["AWSCURRENT"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$3","VersionStages":["one","two","four"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$4","VersionStages":["three"]}]}"#,
            ),
            answers(
                "ListSecretVersionIds",
                r#"{"SecretId":"$name","IncludeDeprecated":true}"#,
                r#"{"ARN":"$arn","Name":"$name","Versions":[{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$1","VersionStages":["AWSCURRENT"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$2"},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$3","VersionStages":["one","two","four"]},{"CreatedDate":"*","KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"$4","VersionStages":["three"]}]}"#,
            ),
        ],
    },
    Trace {
        name: "custom labels stay when current moves",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["PUT0"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["PUT0"]}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$1","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","PUT0"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["x"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["x"]}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$2","MoveToVersionId":"$3"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":["AWSCURRENT","x"],"$2":["AWSPREVIOUS","PUT0"],"$1":null}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$4","SecretString":"4"}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$4","VersionStages":["AWSCURRENT"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$4":["AWSCURRENT"],"$3":["AWSPREVIOUS","x"],"$2":["PUT0"]}}"#,
            ),
        ],
    },
    Trace {
        name: "removing a label leaves previous alone",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSCURRENT","PENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT","PENDING"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","PENDING"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"PENDING","RemoveFromVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT"],"$1":["AWSPREVIOUS"]}}"#,
            ),
        ],
    },
    Trace {
        name: "labels are taken to the letter",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSSOMETHING","awssomething"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSSOMETHING","awssomething"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":["AWSSOMETHING","awssomething"]}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"awssomething","RemoveFromVersionId":"$2","MoveToVersionId":"$1"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT","awssomething"],"$2":["AWSSOMETHING"]}}"#,
            ),
        ],
    },
    Trace {
        name: "the first version is current whatever it asks for",
        steps: &[
            answers("CreateSecret", r#"{"Name":"$name","ClientRequestToken":"$1"}"#, r#"{"ARN":"*","Name":"$name"}"#),
            answers(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"ARN":"$arn","CreatedDate":"*","LastChangedDate":"*","Name":"$name"}"#,
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for staging label: AWSCURRENT",
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$1"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for VersionId: $1",
            ),
            answers("ListSecretVersionIds", r#"{"SecretId":"$arn"}"#, r#"{"ARN":"$arn","Name":"$name","Versions":[]}"#),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["AWSPENDING"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["AWSCURRENT","AWSPENDING"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","AWSPENDING"]}}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["AWSPREVIOUS"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["AWSPREVIOUS"]}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","AWSPENDING"],"$3":["AWSPREVIOUS"]}}"#,
            ),
        ],
    },
    Trace {
        name: "stages move as their table says",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["a"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["a"]}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["b"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$3","VersionStages":["b"]}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"VersionIdsToStages":{"$2":["a","new"]}}"#),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","MoveToVersionId":"$3"}"#,
                "InvalidParameterException",
                "The parameter RemoveFromVersionId can't be empty. Staging label new is currently attached to version $2, so you must explicitly reference that version in RemoveFromVersionId.",
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","RemoveFromVersionId":"$1","MoveToVersionId":"$3"}"#,
                "InvalidParameterException",
                "When you move staging label new, if you specify RemoveFromVersionId, it must be set to the version that currently has the staging label new.",
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","RemoveFromVersionId":"$2","MoveToVersionId":"$3"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["a"],"$3":["b","new"]}}"#,
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","RemoveFromVersionId":"$2"}"#,
                "InvalidParameterException",
                "Version stage new not found in version $2",
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"new","RemoveFromVersionId":"$3"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows("DescribeSecret", r#"{"SecretId":"$name"}"#, r#"{"VersionIdsToStages":{"$3":["b"]}}"#),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"b","RemoveFromVersionId":"$3"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$3":null,"$1":["AWSCURRENT"]}}"#,
            ),
            refuses_somehow(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a"}"#,
                "InvalidParameterException",
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"a","RemoveFromVersionId":"$2","MoveToVersionId":"$9"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for VersionId: $9",
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$1"}"#,
                "InvalidParameterException",
                "You can only move staging label AWSCURRENT to a different secret version. It can't be completely removed.",
            ),
            refuses(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","MoveToVersionId":"$2"}"#,
                "InvalidParameterException",
                "The parameter RemoveFromVersionId can't be empty. Staging label AWSCURRENT is currently attached to version $1, so you must explicitly reference that version in RemoveFromVersionId.",
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$1","MoveToVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$2":["AWSCURRENT","a"],"$1":["AWSPREVIOUS"]}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"AWSCURRENT","RemoveFromVersionId":"$2","MoveToVersionId":"$1"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":["AWSPREVIOUS","a"]}}"#,
            ),
        ],
    },
    Trace {
        name: "a version and a label must agree",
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
            shows(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2","VersionStage":"b"}"#,
                r#"{"SecretString":"2","VersionStages":["b"]}"#,
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$2","VersionStage":"AWSCURRENT"}"#,
                "InvalidRequestException",
                "You provided a VersionStage that is not associated to the provided VersionId.",
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionStage":"B"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for staging label: B",
            ),
            refuses(
                "GetSecretValue",
                r#"{"SecretId":"$name","VersionId":"$9"}"#,
                "ResourceNotFoundException",
                "Secrets Manager can't find the specified secret value for VersionId: $9",
            ),
        ],
    },
    Trace {
        name: "twenty labels are all",
        steps: &[
            answers(
                "CreateSecret",
                r#"{"Name":"$name","ClientRequestToken":"$1","SecretString":"1"}"#,
                r#"{"ARN":"*","Name":"$name","VersionId":"$1"}"#,
            ),
            answers(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$2","SecretString":"2","VersionStages":["l01","l02","l03","l04","l05","l06","l07","l08","l09","l10","l11","l12","l13","l14","l15","l16","l17","l18","l19","l20"]}"#,
                r#"{"ARN":"$arn","Name":"$name","VersionId":"$2","VersionStages":["l01","l02","l03","l04","l05","l06","l07","l08","l09","l10","l11","l12","l13","l14","l15","l16","l17","l18","l19","l20"]}"#,
            ),
            refuses_somehow(
                "PutSecretValue",
                r#"{"SecretId":"$name","ClientRequestToken":"$3","SecretString":"3","VersionStages":["more"]}"#,
                "LimitExceededException",
            ),
            refuses_somehow(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"more","MoveToVersionId":"$1"}"#,
                "LimitExceededException",
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT"],"$2":["l01","l02","l03","l04","l05","l06","l07","l08","l09","l10","l11","l12","l13","l14","l15","l16","l17","l18","l19","l20"],"$3":null}}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"l01","RemoveFromVersionId":"$2"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            answers(
                "UpdateSecretVersionStage",
                r#"{"SecretId":"$name","VersionStage":"more","MoveToVersionId":"$1"}"#,
                r#"{"ARN":"$arn","Name":"$name"}"#,
            ),
            shows(
                "DescribeSecret",
                r#"{"SecretId":"$name"}"#,
                r#"{"VersionIdsToStages":{"$1":["AWSCURRENT","more"]}}"#,
            ),
        ],
    },
];
