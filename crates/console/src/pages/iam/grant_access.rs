//! The form that grants an application read access to secrets. In one step it picks a user or role, attaches a
//! least-privilege policy, creates an access key and shows sample code.

use api::identity::{
    CreateAccessKeyInput, CreateUserInput, GetUserInput, ListUsersInput, PutRolePolicyInput, PutUserPolicyInput,
};
use api::keys::DescribeKeyInput;
use api::secrets::DescribeSecretInput;
use askama::Template;
use axum::response::Response;
use serde_json::json;
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use super::identities::person_url;
use crate::request::{Visit, call, call_optional, form_error, partial_failure, redirect_to};
use crate::response_tree::Doc;

const MAX_SECRETS: usize = 10;

#[derive(Template)]
#[template(path = "grant.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    users: Doc,
    /// A preview of the policy, once requested.
    policy: Option<String>,
}

/// The page that shows a new access key. The key is shown only once.
#[derive(Template)]
#[template(path = "new_key.html")]
struct NewKey<'a> {
    visit: &'a Visit<'a>,
    id: &'a str,
    secret: &'a str,
    /// The secret that the sample code reads.
    sample: Option<&'a str>,
    back: &'a str,
}

/// Shows the access key from a CreateAccessKey or CreateAccount response.
pub(crate) fn show_new_key(
    visit: &Visit<'_>,
    created: &Doc,
    sample: Option<&str>,
    back: &str,
) -> Result<Response, ApiError> {
    let id = if created["AccessKey"].is_there() { &created["AccessKey"] } else { created }["AccessKeyId"].text();
    visit.show(&NewKey { visit, id, secret: created["SecretAccessKey"].text(), sample, back })
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Page { visit, users: call_optional!(visit, ListUsersInput { max_items: 200 })?, policy: None })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.form.get("who").trim());
    let secrets: Vec<&str> = form.get("secrets").split_whitespace().collect();
    if !(1..=MAX_SECRETS).contains(&secrets.len()) {
        return Err(form_error(format!("Enter 1 to {MAX_SECRETS} secret names.")));
    }
    let policy = least_privilege_policy(visit, &secrets).await?;
    if visit.action() != "grant" {
        return visit.show(&Page { visit, users: Doc::Absent, policy: Some(policy) });
    }
    // The policy name is derived from its content, so a different grant never overwrites an earlier one.
    let policy_name = format!("read-secrets-{}", hex::encode(&Sha256::digest(&policy)[..4]));
    if form.get("kind") == "role" {
        call!(visit, PutRolePolicyInput { role_name: name, policy_name: policy_name, policy_document: policy })?;
        return Ok(redirect_to(&person_url("role", name), "saved"));
    }
    let is_new =
        call!(visit, GetUserInput { user_name: name }).is_err_and(|error| error.code == ErrorCode::NoSuchEntity);
    if is_new {
        call!(visit, CreateUserInput { user_name: name })?;
    }
    let allowed =
        call!(visit, PutUserPolicyInput { user_name: name, policy_name: policy_name, policy_document: policy });
    allowed.map_err(|error| {
        if is_new { partial_failure("The user was created, but adding the policy failed", &error) } else { error }
    })?;
    if !form.has("key") {
        return Ok(redirect_to(&person_url("user", name), "saved"));
    }
    let created = call!(visit, CreateAccessKeyInput { user_name: name });
    let created = created
        .map_err(|error| partial_failure("The user now has read access, but creating the access key failed", &error))?;
    show_new_key(visit, &created, secrets.first().copied(), &person_url("user", name))
}

/// Returns a policy that allows reading these secrets, and using their KMS keys for that purpose only.
async fn least_privilege_policy(visit: &Visit<'_>, names: &[&str]) -> Result<String, ApiError> {
    let (mut secrets, mut keys) = (Vec::new(), Vec::new());
    for name in names {
        let found = call!(visit, DescribeSecretInput { secret_id: *name });
        let found = found.map_err(|error| ApiError::new(error.code, format!("{name}: {}", error.message)))?;
        secrets.push(found["Secret"]["ARN"].to_string());
        if found["Secret"]["KmsKeyId"].is_there() {
            keys.push(
                call!(visit, DescribeKeyInput { key_id: found["Secret"]["KmsKeyId"].text() })?["KeyMetadata"]["Arn"]
                    .to_string(),
            );
        }
    }
    keys.sort();
    keys.dedup();
    let read = json!({ "Effect": "Allow", "Action": ["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"], "Resource": secrets });
    let via = json!({ "StringEquals": { "kms:ViaService": format!("secretsmanager.{}.amazonaws.com", visit.region) } });
    let decrypt = (!keys.is_empty())
        .then(|| json!({ "Effect": "Allow", "Action": "kms:Decrypt", "Resource": keys, "Condition": via }));
    let statements: Vec<_> = [read].into_iter().chain(decrypt).collect();
    Ok(format!("{:#}", json!({ "Version": "2012-10-17", "Statement": statements })))
}
