//! The role of a job that authenticates with OIDC tokens.

use client::Client;
use client::identity::CreateRoleRequest;
use client::sessions::CheckOidcProviderKeysRequest;
use serde_json::json;
use types::ErrorCode;
use types::report::Usage;
use types::shell::quoted;

use super::args::ServiceArgs;
use super::created::Created;
use super::provider::Provider;
use crate::commands::policy::print_lint_warnings;
use crate::error::with_hint;
use crate::output::warn;

pub(super) struct JobRole {
    pub(super) arn: String,
    pub(super) audience: String,
}

pub(super) async fn create_role(
    client: &Client,
    args: &ServiceArgs,
    issuer: &str,
    account: &str,
    created: &mut Created,
) -> anyhow::Result<JobRole> {
    let Some((operator, subjects)) = access::claim_condition(&args.subject) else {
        return Err(Usage("--subject must identify the job, and cannot be empty or only a wildcard".to_owned()).into());
    };
    let mut provider = Provider::choose(client, args, issuer, account).await?;
    ensure_narrow(&provider.token_issuer, &args.subject)?;
    provider.register(client, created).await?;
    let trust = trust_policy(&provider.arn, &args.audience, operator, &subjects);
    print_lint_warnings(&trust, policy::Kind::Trust);
    let request =
        CreateRoleRequest { role_name: args.name.clone(), assume_role_policy_document: trust, ..Default::default() };
    let response = client.identity().create_role(request).await.map_err(|error| with_advice(error, &args.name))?;
    created.identity = Some(format!("role/{}", args.name));
    try_keys(client, &provider.arn).await;
    Ok(JobRole { arn: response.role.ok_or(client::Error::Incomplete("role"))?.arn, audience: args.audience.clone() })
}

fn ensure_narrow(issuer: &str, subjects: &[String]) -> Result<(), Usage> {
    let issuer = issuer.trim_start_matches("https://");
    match subjects.iter().find(|subject| policy::is_wide_subject(issuer, subject)) {
        Some(subject) => Err(Usage(format!(
            "--subject {} also matches the jobs of other owners. Name the owner in full before any `*`, as in \
             'project_path:acme/*', 'repo:acme@123456/*' or 'system:serviceaccount:shop:*'",
            quoted(subject)
        ))),
        None => Ok(()),
    }
}

fn with_advice(error: client::Error, role: &str) -> anyhow::Error {
    if error.code() != Some(ErrorCode::EntityAlreadyExists) {
        return error.into();
    }
    let role = quoted(role);
    let hint = format!(
        "the role is unchanged. To change its subjects, edit the trust policy that `conclave iam get-role {role}` shows, \
         and save it with `conclave iam update-assume-role-policy {role} --policy-document file://trust.json`"
    );
    with_hint(error.into(), hint)
}

/// Only warns, because the provider may be down, or not installed yet.
async fn try_keys(client: &Client, arn: &str) {
    let request = CheckOidcProviderKeysRequest { open_id_connect_provider_arn: arn.to_owned() };
    match client.oidc_providers().check_oidc_provider_keys(request).await.map(|response| response.failure) {
        Ok(None) => {}
        Ok(Some(failure)) => warn(&format!(
            "the cluster cannot fetch the issuer's keys, which it needs to accept the job's tokens: {failure}. If it \
             needs --ca-file, --jwks-url or --jwks, pass that option to `conclave iam oidc-provider set-keys {}`",
            quoted(arn)
        )),
        Err(error) => warn(&format!("cannot test whether the cluster can fetch the issuer's keys: {error}")),
    }
}

fn trust_policy(provider_arn: &str, audience: &str, operator: &str, subjects: &[String]) -> String {
    let (_, issuer) = provider_arn.split_once('/').unwrap_or_default();
    let mut condition = json!({ "StringEquals": { format!("{issuer}:aud"): audience } });
    condition[operator][format!("{issuer}:sub")] = json!(subjects);
    let statement = json!({
        "Effect": "Allow",
        "Principal": { "Federated": provider_arn },
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": condition,
    });
    format!("{:#}", json!({ "Version": "2012-10-17", "Statement": [statement] }))
}
