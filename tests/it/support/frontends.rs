//! Calls an operation over either the AWS API or gRPC, with AWS JSON for both the request and the response.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::from_wire_time;
use proto::secrets::v1 as pb;
use proto::secrets::v1::secrets_client::SecretsClient;
use regex::{Captures, Regex};
use serde_json::{Map, Value, json};
use testkit::SignedClient;
use testkit::outcome::as_rejection;
use tonic::transport::Channel;
use types::Timestamp;

/// An error response from either API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ErrorResponse {
    pub(crate) code: String,
    pub(crate) message: String,
}

pub(crate) enum Frontend {
    Aws(SignedClient),
    Grpc(SecretsClient<Channel>),
}

impl Frontend {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Aws(_) => "aws",
            Self::Grpc(_) => "grpc",
        }
    }

    /// Calls an operation with AWS field names. Blobs are base64-encoded in both directions.
    pub(crate) async fn call(&mut self, operation: &str, body: Value) -> Result<Value, ErrorResponse> {
        match self {
            Self::Aws(client) => over_aws(client, operation, &body).await,
            Self::Grpc(client) => over_grpc(client, operation, &body).await.map_err(|status| {
                let ours =
                    as_rejection(&status).unwrap_or_else(|| panic!("{operation}: not a Conclave error: {status:?}"));
                ErrorResponse { code: ours.code, message: with_aws_field_names(&ours.message) }
            }),
        }
    }
}

/// Maps protobuf field names to the names in AWS error messages. If one name contains another, the longer name must
/// come first.
const FIELD_NAMES: [(&str, &str); 10] = [
    ("client_request_token", "ClientRequestToken"),
    ("force_delete_without_recovery", "ForceDeleteWithoutRecovery"),
    ("move_to_version_id", "MoveToVersionId"),
    ("recovery_window_in_days", "RecoveryWindowInDays"),
    ("remove_from_version_id", "RemoveFromVersionId"),
    ("resource_policy", "ResourcePolicy"),
    ("secret_binary", "SecretBinary"),
    ("secret_string", "SecretString"),
    ("version_id", "VersionId"),
    ("version_stage", "VersionStage"),
];

/// Rewrites an error message to use AWS field names.
pub(crate) fn with_aws_field_names(message: &str) -> String {
    let camel = |name: &str| {
        let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
        let (first, rest) = name.split_once('_').unwrap_or((name, ""));
        first.to_owned() + &rest.split_terminator('_').map(capital).collect::<String>()
    };
    let path = Regex::new(r" at '([^']+)' failed to satisfy").unwrap();
    let text = path.replace_all(message, |found: &Captures<'_>| {
        let steps = found[1].split('.').map(|step| match step.trim_end_matches(']').split_once('[') {
            Some((list, entry)) => format!("{}.{entry}.member", camel(list)),
            None => camel(step),
        });
        format!(" at '{}' failed to satisfy", steps.collect::<Vec<_>>().join("."))
    });
    FIELD_NAMES.iter().fold(text.into_owned(), |text, (ours, aws)| text.replace(ours, aws))
}

async fn over_aws(client: &SignedClient, operation: &str, body: &Value) -> Result<Value, ErrorResponse> {
    let response = client.call(operation, body).await.unwrap();
    let json = response.json().unwrap();
    assert!(response.headers.contains_key("x-amzn-requestid"), "{operation}: no request id");
    if response.status.is_success() {
        assert!(!response.body.contains("null"), "{operation}: null fields must be omitted: {}", response.body);
        return Ok(json);
    }
    let code = response.error_code();
    assert_eq!(response.headers["x-amzn-errortype"], code.as_str(), "{operation}");
    // Modeled errors use the key `Message` and framework errors use `message`. Each error has exactly one of them.
    let messages = [&json["Message"], &json["message"]];
    let message = messages.iter().find_map(|message| message.as_str()).unwrap_or_default().to_owned();
    assert!(messages.iter().any(|message| message.is_null()), "{operation}: both spellings: {json}");
    Err(ErrorResponse { code, message })
}

async fn over_grpc(client: &mut SecretsClient<Channel>, operation: &str, body: &Value) -> Result<Value, tonic::Status> {
    Ok(match operation {
        "CreateSecret" => created(client.create_secret(create(body)).await?.into_inner()),
        "GetSecretValue" => get_response(client.get_secret_value(get(body)).await?.get_ref()),
        "PutSecretValue" => put_response(client.put_secret_value(put(body)).await?.into_inner()),
        "DescribeSecret" => {
            let request = pb::DescribeSecretRequest { secret_id: text(body, "SecretId").unwrap_or_default() };
            let response = client.describe_secret(request).await?.into_inner();
            entry(response.secret.unwrap(), "VersionIdsToStages")
        }
        "ListSecrets" => listed(client.list_secrets(list(body)).await?.into_inner()),
        "DeleteSecret" => deleted(client.delete_secret(delete(body)).await?.into_inner()),
        "UpdateSecret" => {
            let request = pb::UpdateSecretRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                client_request_token: text(body, "ClientRequestToken").unwrap_or_default(),
                description: text(body, "Description"),
                kms_key_id: text(body, "KmsKeyId"),
                secret_string: text(body, "SecretString"),
                secret_binary: blob(body),
                expected_current_version_id: None,
                refuse_if_rotating: false,
            };
            let response = client.update_secret(request).await?.into_inner();
            written(response.arn, response.name, response.version_id)
        }
        "UpdateSecretVersionStage" => {
            let request = pb::UpdateSecretVersionStageRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                version_stage: text(body, "VersionStage").unwrap_or_default(),
                remove_from_version_id: text(body, "RemoveFromVersionId"),
                move_to_version_id: text(body, "MoveToVersionId"),
                refuse_if_rotating: false,
            };
            let response = client.update_secret_version_stage(request).await?.into_inner();
            written(response.arn, response.name, None)
        }
        "RestoreSecret" => {
            let request = pb::RestoreSecretRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                resume_rotation: false,
            };
            let response = client.restore_secret(request).await?.into_inner();
            written(response.arn, response.name, None)
        }
        "TagResource" => {
            let request =
                pb::TagResourceRequest { secret_id: text(body, "SecretId").unwrap_or_default(), tags: tags(body) };
            client.tag_resource(request).await?;
            Value::Null
        }
        "UntagResource" => {
            let request = pb::UntagResourceRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                tag_keys: texts(&body["TagKeys"]),
            };
            client.untag_resource(request).await?;
            Value::Null
        }
        "ListSecretVersionIds" => {
            let request = pb::ListSecretVersionIdsRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                max_results: number(body),
                next_token: text(body, "NextToken"),
                include_deprecated: body["IncludeDeprecated"].as_bool().unwrap_or_default(),
            };
            versions(client.list_secret_version_ids(request).await?.into_inner())
        }
        "BatchGetSecretValue" => {
            let request = pb::BatchGetSecretValueRequest {
                secret_id_list: texts(&body["SecretIdList"]),
                filters: filters(body),
                max_results: number(body),
                next_token: text(body, "NextToken"),
            };
            batch(client.batch_get_secret_value(request).await?.into_inner())
        }
        "GetResourcePolicy" => {
            let request = pb::GetResourcePolicyRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                policy_name: text(body, "PolicyName"),
            };
            let response = client.get_resource_policy(request).await?.into_inner();
            object([
                ("ARN", Some(json!(response.arn))),
                ("Name", Some(json!(response.name))),
                ("PolicyName", Some(json!(response.policy_name))),
                ("ResourcePolicy", response.resource_policy.map(Value::from)),
            ])
        }
        "PutResourcePolicy" => {
            let request = pb::PutResourcePolicyRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                resource_policy: text(body, "ResourcePolicy").unwrap_or_default(),
                policy_name: text(body, "PolicyName"),
                block_public_policy: body["BlockPublicPolicy"].as_bool().unwrap_or_default(),
            };
            let response = client.put_resource_policy(request).await?.into_inner();
            policy_written(response.arn, response.name, response.policy_name)
        }
        "DeleteResourcePolicy" => {
            let request = pb::DeleteResourcePolicyRequest {
                secret_id: text(body, "SecretId").unwrap_or_default(),
                policy_name: text(body, "PolicyName"),
            };
            let response = client.delete_resource_policy(request).await?.into_inner();
            policy_written(response.arn, response.name, response.policy_name)
        }
        "ValidateResourcePolicy" => {
            let request = pb::ValidateResourcePolicyRequest {
                secret_id: text(body, "SecretId"),
                resource_policy: text(body, "ResourcePolicy").unwrap_or_default(),
            };
            let response = client.validate_resource_policy(request).await?.into_inner();
            let error = |error: &pb::ValidationError| json!({"CheckName": error.check_name, "ErrorMessage": error.error_message});
            let errors: Vec<Value> = response.validation_errors.iter().map(error).collect();
            json!({"PolicyValidationPassed": response.policy_validation_passed, "ValidationErrors": errors})
        }
        other => panic!("no operation {other}"),
    })
}

/// Builds the response for a write operation. It identifies only the secret and, optionally, the version.
fn written(arn: String, name: String, version: Option<String>) -> Value {
    object([("ARN", Some(json!(arn))), ("Name", Some(json!(name))), ("VersionId", version.map(Value::from))])
}

fn policy_written(arn: String, name: String, policy_name: String) -> Value {
    json!({"ARN": arn, "Name": name, "PolicyName": policy_name})
}

fn versions(response: pb::ListSecretVersionIdsResponse) -> Value {
    let version = |version: &pb::VersionEntry| {
        object([
            ("VersionId", Some(json!(version.version_id))),
            ("VersionStages", (!version.version_stages.is_empty()).then(|| json!(version.version_stages))),
            ("CreatedDate", version.created_date.as_ref().map(|at| date(from_wire_time(at)))),
            ("LastAccessedDate", version.last_accessed_date.as_ref().map(|at| date(from_wire_time(at)))),
            ("KmsKeyIds", Some(json!(version.kms_key_ids))),
        ])
    };
    let versions: Vec<Value> = response.versions.iter().map(version).collect();
    object([
        ("ARN", Some(json!(response.arn))),
        ("Name", Some(json!(response.name))),
        ("Versions", Some(json!(versions))),
        ("NextToken", response.next_token.map(Value::from)),
    ])
}

fn batch(response: pb::BatchGetSecretValueResponse) -> Value {
    let error = |error: &pb::BatchError| json!({"SecretId": error.secret_id, "ErrorCode": error.error_code, "Message": error.message});
    let values: Vec<Value> = response.secret_values.iter().map(get_response).collect();
    let errors: Vec<Value> = response.errors.iter().map(error).collect();
    object([
        ("SecretValues", Some(json!(values))),
        ("Errors", Some(json!(errors))),
        ("NextToken", response.next_token.map(Value::from)),
    ])
}

fn number(body: &Value) -> Option<i32> {
    body["MaxResults"].as_i64().map(|number| i32::try_from(number).unwrap())
}

fn filters(body: &Value) -> Vec<pb::Filter> {
    let filters = body["Filters"].as_array().into_iter().flatten();
    filters
        .map(|filter| pb::Filter { key: text(filter, "Key").unwrap_or_default(), values: texts(&filter["Values"]) })
        .collect()
}

fn tags(body: &Value) -> Vec<pb::Tag> {
    let tags = body["Tags"].as_array().into_iter().flatten();
    tags.map(|tag| pb::Tag { key: text(tag, "Key").unwrap_or_default(), value: text(tag, "Value").unwrap_or_default() })
        .collect()
}

fn text(body: &Value, name: &str) -> Option<String> {
    body[name].as_str().map(str::to_owned)
}

fn texts(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(|text| text.as_str().unwrap().to_owned()).collect()
}

fn blob(body: &Value) -> Option<Vec<u8>> {
    text(body, "SecretBinary").map(|text| STANDARD.decode(text).unwrap())
}

fn create(body: &Value) -> pb::CreateSecretRequest {
    pb::CreateSecretRequest {
        name: text(body, "Name").unwrap_or_default(),
        client_request_token: text(body, "ClientRequestToken").unwrap_or_default(),
        description: text(body, "Description"),
        kms_key_id: text(body, "KmsKeyId"),
        secret_string: text(body, "SecretString"),
        secret_binary: blob(body),
        tags: tags(body),
        add_replica_regions: Vec::new(),
        force_overwrite_replica_secret: false,
        refuse_failed_replica: false,
    }
}

fn get(body: &Value) -> pb::GetSecretValueRequest {
    pb::GetSecretValueRequest {
        secret_id: text(body, "SecretId").unwrap_or_default(),
        version_id: text(body, "VersionId"),
        version_stage: text(body, "VersionStage"),
    }
}

fn put(body: &Value) -> pb::PutSecretValueRequest {
    pb::PutSecretValueRequest {
        secret_id: text(body, "SecretId").unwrap_or_default(),
        client_request_token: text(body, "ClientRequestToken").unwrap_or_default(),
        secret_string: text(body, "SecretString"),
        secret_binary: blob(body),
        version_stages: body.get("VersionStages").map(|stages| pb::Stages { stages: texts(stages) }),
        rotation_token: text(body, "RotationToken"),
        expected_current_version_id: None,
        refuse_if_rotating: false,
    }
}

fn list(body: &Value) -> pb::ListSecretsRequest {
    pb::ListSecretsRequest {
        max_results: number(body),
        next_token: text(body, "NextToken"),
        filters: filters(body),
        sort_order: text(body, "SortOrder"),
        sort_by: text(body, "SortBy"),
        include_planned_deletion: body["IncludePlannedDeletion"].as_bool().unwrap_or_default(),
    }
}

fn delete(body: &Value) -> pb::DeleteSecretRequest {
    pb::DeleteSecretRequest {
        secret_id: text(body, "SecretId").unwrap_or_default(),
        recovery_window_in_days: body["RecoveryWindowInDays"].as_i64(),
        force_delete_without_recovery: body["ForceDeleteWithoutRecovery"].as_bool(),
        expected_current_version_id: None,
    }
}

fn created(response: pb::CreateSecretResponse) -> Value {
    object([
        ("ARN", Some(json!(response.arn))),
        ("Name", Some(json!(response.name))),
        ("VersionId", response.version_id.map(Value::from)),
    ])
}

fn get_response(response: &pb::GetSecretValueResponse) -> Value {
    object([
        ("ARN", Some(json!(response.arn))),
        ("Name", Some(json!(response.name))),
        ("VersionId", Some(json!(response.version_id))),
        ("SecretString", response.secret_string.clone().map(Value::from)),
        ("SecretBinary", response.secret_binary.as_ref().map(|bytes| json!(STANDARD.encode(bytes)))),
        ("VersionStages", (!response.version_stages.is_empty()).then(|| json!(response.version_stages))),
        ("CreatedDate", response.created_date.as_ref().map(|at| date(from_wire_time(at)))),
    ])
}

fn put_response(response: pb::PutSecretValueResponse) -> Value {
    object([
        ("ARN", Some(json!(response.arn))),
        ("Name", Some(json!(response.name))),
        ("VersionId", Some(json!(response.version_id))),
        ("VersionStages", Some(json!(response.version_stages))),
    ])
}

fn entry(secret: pb::SecretEntry, stages: &'static str) -> Value {
    let tag = |tag: &pb::Tag| json!({"Key": tag.key, "Value": tag.value});
    let versions: Map<String, Value> =
        secret.version_ids_to_stages.into_iter().map(|(id, stages)| (id, json!(stages.stages))).collect();
    object([
        ("ARN", Some(json!(secret.arn))),
        ("Name", Some(json!(secret.name))),
        ("Description", secret.description.map(Value::from)),
        ("KmsKeyId", secret.kms_key_id.map(Value::from)),
        ("Tags", secret.tags.map(|tags| json!(tags.tags.iter().map(tag).collect::<Vec<_>>()))),
        ("CreatedDate", secret.created_date.map(|at| date(from_wire_time(&at)))),
        ("LastChangedDate", secret.last_changed_date.map(|at| date(from_wire_time(&at)))),
        ("LastAccessedDate", secret.last_accessed_date.map(|at| date(from_wire_time(&at)))),
        ("DeletedDate", secret.deleted_date.map(|at| date(from_wire_time(&at)))),
        (stages, (!versions.is_empty()).then_some(Value::Object(versions))),
    ])
}

fn listed(response: pb::ListSecretsResponse) -> Value {
    let entries: Vec<Value> =
        response.secret_list.into_iter().map(|secret| entry(secret, "SecretVersionsToStages")).collect();
    object([("SecretList", Some(json!(entries))), ("NextToken", response.next_token.map(Value::from))])
}

fn deleted(response: pb::DeleteSecretResponse) -> Value {
    object([
        ("ARN", Some(json!(response.arn))),
        ("Name", Some(json!(response.name))),
        ("DeletionDate", response.deletion_date.map(|at| date(from_wire_time(&at)))),
    ])
}

fn object<const N: usize>(members: [(&str, Option<Value>); N]) -> Value {
    members.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect::<Map<_, _>>().into()
}

/// Converts a timestamp to epoch seconds, as in AWS JSON.
fn date(time: Option<Timestamp>) -> Value {
    json!(time.unwrap().as_millis() as f64 / 1_000.0)
}
