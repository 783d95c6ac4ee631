//! The requests of a copy, made on this node as the signed-in user.

use api::console::ListSecretFieldsInput;
use api::secrets::{
    CreateSecretInput, DeleteSecretInput, DescribeSecretInput, GetResourcePolicyInput, GetSecretValueInput,
    PutResourcePolicyInput, PutSecretValueInput, TagInput,
};
use diff::Outline;
use secret_copy::{Description, Keys, Reply, Store, Value, Written};
use service::{Action, Parameter, Resource};
use types::{ApiError, ErrorCode, Plaintext, Reason};

use crate::request::{Visit, call, input, new_token};
use crate::response_tree::Doc;

impl Store<ApiError> for Visit<'_> {
    fn describe<'a>(&'a self, secret_id: &'a str) -> Reply<'a, Option<Description>, ApiError> {
        Box::pin(async move {
            match call!(self, DescribeSecretInput { secret_id: secret_id }) {
                Err(error) if error.code == ErrorCode::ResourceNotFound => Ok(None),
                result => Ok(Some(description(&result?["Secret"], self.region.as_str()))),
            }
        })
    }

    fn resource_policy<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<String>, ApiError> {
        Box::pin(
            async move { Ok(optional(&call!(self, GetResourcePolicyInput { secret_id: arn })?["ResourcePolicy"])) },
        )
    }

    fn denial<'a>(&'a self, action: Action, name: &'a str) -> Reply<'a, Option<ApiError>, ApiError> {
        let parameter = if action == Action::TagResource { Parameter::AnyTag } else { Parameter::Any };
        let denial = Visit::denial(self, action, Resource::Secret(name), parameter);
        Box::pin(std::future::ready(Ok(denial.map(|reason| ApiError::new(ErrorCode::AccessDenied, reason)))))
    }

    fn keys<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<Keys>, ApiError> {
        Box::pin(async move {
            let listed = match call!(self, ListSecretFieldsInput { secret_id: arn }) {
                Err(error) if Reason::from_released_message(&error.message) == Some(Reason::VersionNotFound) => {
                    return Ok(None);
                }
                result => result?,
            };
            let outline = Outline::from_json(listed["Outline"].text());
            Ok(Some(Keys { version: listed["VersionId"].to_string(), outline }))
        })
    }

    fn read<'a>(&'a self, arn: &'a str, version: &'a str) -> Reply<'a, Value, ApiError> {
        Box::pin(async move {
            let secret = call!(self, GetSecretValueInput { secret_id: arn, version_id: version })?;
            Ok(match secret["SecretBinary"].bytes() {
                Some(bytes) => Value::Binary(bytes.to_vec().into()),
                None => Value::Text(secret["SecretString"].text().to_owned().into()),
            })
        })
    }

    fn create<'a>(
        &'a self,
        name: &'a str,
        like: &'a Description,
        value: Option<&'a Value>,
    ) -> Reply<'a, Written, ApiError> {
        let (text, binary) = value.map(plaintext).unwrap_or_default();
        let tags: Vec<_> = like
            .tags
            .iter()
            .map(|(key, value)| input!(TagInput { key: key.as_str(), value: value.as_str() }))
            .collect();
        let request = input!(CreateSecretInput {
            name: name,
            client_request_token: new_token(),
            description: like.description.clone(),
            kms_key_id: like.key.clone(),
            secret_string: text,
            secret_binary: binary,
            tags: Some(tags).filter(|tags| !tags.is_empty()),
        });
        Box::pin(async move { Ok(written(&self.call(request).await?)) })
    }

    fn put_resource_policy<'a>(&'a self, arn: &'a str, policy: String) -> Reply<'a, (), ApiError> {
        let request =
            input!(PutResourcePolicyInput { secret_id: arn, resource_policy: policy, block_public_policy: true });
        Box::pin(async move { self.call(request).await.map(drop) })
    }

    fn put<'a>(
        &'a self,
        arn: &'a str,
        value: &'a Value,
        current: &'a str,
        force: bool,
    ) -> Reply<'a, Written, ApiError> {
        let (text, binary) = plaintext(value);
        let request = input!(PutSecretValueInput {
            secret_id: arn,
            client_request_token: new_token(),
            secret_string: text,
            secret_binary: binary,
            expected_current_version_id: current,
            refuse_if_rotating: !force,
        });
        Box::pin(async move { Ok(written(&self.call(request).await?)) })
    }

    fn delete_if_empty<'a>(&'a self, arn: &'a str) -> Reply<'a, (), ApiError> {
        let request = input!(DeleteSecretInput {
            secret_id: arn,
            force_delete_without_recovery: true,
            expected_current_version_id: "",
        });
        Box::pin(async move { self.call(request).await.map(drop) })
    }
}

fn description(secret: &Doc, region: &str) -> Description {
    let versions = if let Doc::Map(versions) = &secret["VersionIdsToStages"] { versions.as_slice() } else { &[] };
    let current = versions.iter().find(|(_, labels)| labels.has("AWSCURRENT"));
    Description {
        arn: secret["ARN"].to_string(),
        name: secret["Name"].to_string(),
        description: optional(&secret["Description"]),
        key: optional(&secret["KmsKeyId"]),
        tags: secret["Tags"].list().iter().map(|tag| (tag["Key"].to_string(), tag["Value"].to_string())).collect(),
        version: current.map(|(id, _)| id.clone()),
        has_deny_statement: secret["HasDenyStatement"].is_present(),
        has_replicas: secret["ReplicationStatus"].is_present(),
        is_replica: optional(&secret["PrimaryRegion"]).is_some_and(|primary| primary != region),
        is_deleted: secret["DeletedDate"].is_present(),
        rotates: secret["RotationEnabled"].is_present(),
    }
}

/// Returns the `SecretString` and `SecretBinary` fields of a request.
fn plaintext(value: &Value) -> (Option<Plaintext>, Option<Plaintext>) {
    match value {
        Value::Text(text) => (Some(Plaintext::copy_from(text.as_bytes())), None),
        Value::Binary(bytes) => (None, Some(Plaintext::copy_from(bytes))),
    }
}

fn written(response: &Doc) -> Written {
    Written { arn: response["ARN"].to_string(), version: optional(&response["VersionId"]) }
}

fn optional(field: &Doc) -> Option<String> {
    field.is_present().then(|| field.to_string())
}
