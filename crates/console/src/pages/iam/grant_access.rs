//! The form that grants an application read access to secrets. In one step it picks a user or role, attaches a
//! least-privilege policy, creates an access key and shows sample code.

use std::collections::BTreeSet;

use api::identity::{
    CreateUserInput, ListAccessKeysInput, ListRolesInput, ListUsersInput, PutRolePolicyInput, PutUserPolicyInput,
};
use askama::Template;
use axum::response::Response;
use serde_json::json;
use service::Action;
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use super::kind::Kind;
use super::new_key::{create_access_key, key_ids, show_new_key};
use super::read_section;
use crate::request::{Visit, call, form_error, inline_error, input, partial_failure, redirect_to};
use crate::response_tree::Doc;
use crate::validation;

const MAX_SECRETS: usize = 10;
const MAX_SUGGESTIONS: i64 = 1_000;

#[derive(Template)]
#[template(path = "grant.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    users: Doc,
    roles: Doc,
    review: Option<Review>,
}

impl Page<'_> {
    fn cancel_url(&self) -> String {
        let (visit, secret) = (self.visit, self.visit.name());
        if secret.is_empty() { Kind::User.list_or_start_url(visit) } else { visit.secret_url(secret) }
    }
}

/// A preview of the grant.
struct Review {
    policy: String,
    /// Identifies the principal and the policy, so that an edit after the review leads to another review.
    digest: String,
    known_keys: String,
}

impl Visit<'_> {
    /// Returns a secret's `ARN` and the `KeyArns` of the customer managed keys that encrypt it. Unlike the `KmsKeyId` of
    /// DescribeSecret, these stay correct when an alias moves.
    pub(crate) async fn secret_keys(&self, name: &str) -> Result<Doc, ApiError> {
        let output = Box::pin(self.service.secret_keys(&self.caller(), name)).await.map_err(validation::reword)?;
        Ok(Doc::from_output(output.as_ref()))
    }
}

/// Returns whether the user could complete the form.
pub(crate) fn is_available(visit: &Visit<'_>) -> bool {
    visit.can(Action::DescribeSecret) && (visit.can(Action::PutUserPolicy) || visit.can(Action::PutRolePolicy))
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let users = read_section(visit, None, input!(ListUsersInput { max_items: MAX_SUGGESTIONS })).await?;
    let roles = read_section(visit, None, input!(ListRolesInput { max_items: MAX_SUGGESTIONS })).await?;
    visit.show(&Page { visit, users, roles, review: None })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.form.get("who").trim());
    let kind = if form.get("kind") == "role" { Kind::Role } else { Kind::User };
    let secrets: Vec<&str> = form.get("secrets").split_whitespace().collect();
    if !(1..=MAX_SECRETS).contains(&secrets.len()) {
        return Err(form_error(format!("Enter 1 to {MAX_SECRETS} secret names.")));
    }
    let policy = least_privilege_policy(visit, &secrets).await?;
    let digest = hex::encode(Sha256::digest(format!("{} {name} {policy}", kind.name())));
    if visit.action() != "grant" || form.non_empty("reviewed").is_some_and(|reviewed| reviewed != digest) {
        let review = Some(Review { policy, digest, known_keys: known_keys(visit, kind, name).await? });
        return visit.show(&Page { visit, users: Doc::Absent, roles: Doc::Absent, review });
    }
    // The policy name is derived from its content, so a different grant never overwrites an earlier one.
    let policy_name = format!("read-secrets-{}", hex::encode(&Sha256::digest(&policy)[..4]));
    if kind == Kind::Role {
        call!(visit, PutRolePolicyInput { role_name: name, policy_name: policy_name, policy_document: policy })?;
    } else {
        grant_to_user(visit, name, &policy_name, &policy).await?;
    }
    let next = kind.link(visit, &kind.arn(visit, name)).url.unwrap_or_else(|| visit.start_url());
    if kind == Kind::Role || !form.has("key") {
        return Ok(redirect_to(&next, "saved"));
    }
    let created = create_access_key(visit, name).await;
    let created =
        created.map_err(|error| partial_failure("The user has read access, but got no new access key", &error))?;
    show_new_key(visit, &created, secrets.first().copied(), &next)
}

async fn known_keys(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<String, ApiError> {
    if kind == Kind::Role || !visit.can_on_arn(Action::ListAccessKeys, &kind.arn(visit, name)) {
        return Ok(String::new());
    }
    Ok(key_ids(&match call!(visit, ListAccessKeysInput { user_name: name }) {
        Err(error) if error.code == ErrorCode::NoSuchEntity => Doc::Absent,
        listed => inline_error(listed)?,
    }))
}

/// Adds the policy to a user, creating the user if necessary.
async fn grant_to_user(visit: &Visit<'_>, name: &str, policy_name: &str, policy: &str) -> Result<Doc, ApiError> {
    let input = || input!(PutUserPolicyInput { user_name: name, policy_name: policy_name, policy_document: policy });
    match visit.call(input()).await {
        Err(error) if error.code == ErrorCode::NoSuchEntity => {
            call!(visit, CreateUserInput { user_name: name })?;
            let added = visit.call(input()).await;
            added.map_err(|error| partial_failure("The user was created, but adding the policy failed", &error))
        }
        added => added,
    }
}

/// Returns a policy that allows reading these secrets, and using their KMS keys for that purpose only.
async fn least_privilege_policy(visit: &Visit<'_>, names: &[&str]) -> Result<String, ApiError> {
    let (mut secrets, mut keys) = (Vec::new(), BTreeSet::new());
    for name in names {
        let found = visit.secret_keys(name).await;
        let found = found.map_err(|error| ApiError::new(error.code, format!("{name}: {}", error.message)))?;
        secrets.push(found["ARN"].to_string());
        keys.extend(found["KeyArns"].list().iter().map(Doc::to_string));
    }
    let read = json!({ "Effect": "Allow", "Action": ["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"], "Resource": secrets });
    let via = json!({ "StringEquals": { "kms:ViaService": format!("secretsmanager.{}.amazonaws.com", visit.region) } });
    let decrypt = (!keys.is_empty())
        .then(|| json!({ "Effect": "Allow", "Action": "kms:Decrypt", "Resource": keys, "Condition": via }));
    let statements: Vec<_> = [read].into_iter().chain(decrypt).collect();
    Ok(format!("{:#}", json!({ "Version": "2012-10-17", "Statement": statements })))
}
