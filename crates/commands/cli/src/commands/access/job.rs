//! The role and identity provider of a job that authenticates with OIDC tokens.

use client::Client;
use client::identity::CreateRoleRequest;
use client::sessions::{CheckOidcProviderKeysRequest, CreateOidcProviderRequest, GetOidcProviderRequest};
use serde_json::json;
use types::ErrorCode;
use types::report::Usage;
use types::shell::quoted;

use super::args::ServiceArgs;
use super::created::Created;
use crate::commands::iam::sessions::key_source;
use crate::commands::policy::print_lint_warnings;
use crate::output::warn;

const DEFAULT_AUDIENCE: &str = "conclave";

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
    let provider = find_or_register(client, args, issuer, account, created).await?;
    let trust = trust_policy(&provider, operator, &subjects);
    print_lint_warnings(&trust, policy::Kind::Trust);
    let request =
        CreateRoleRequest { role_name: args.name.clone(), assume_role_policy_document: trust, ..Default::default() };
    let response = client.identity().create_role(request).await?;
    created.identity = Some(format!("role/{}", args.name));
    try_keys(client, &provider.arn).await;
    Ok(JobRole { arn: response.role.ok_or(client::Error::Incomplete("role"))?.arn, audience: provider.audience })
}

struct Provider {
    arn: String,
    audience: String,
}

/// Never changes an existing provider, because other roles trust it.
async fn find_or_register(
    client: &Client,
    args: &ServiceArgs,
    issuer: &str,
    account: &str,
    created: &mut Created,
) -> anyhow::Result<Provider> {
    let name = issuer.strip_prefix("https://").ok_or_else(|| Usage("--issuer must start with https://".to_owned()))?;
    let arn = format!("arn:aws:iam::{account}:oidc-provider/{name}");
    let audience = args.audience.as_deref().unwrap_or(DEFAULT_AUDIENCE).to_owned();
    let (keys, keys_url, authorities) = key_source(&args.keys)?;
    let providers = client.oidc_providers();
    let request = GetOidcProviderRequest { open_id_connect_provider_arn: arn.clone() };
    let accepted = match providers.get_oidc_provider(request).await {
        Err(error) if error.code() == Some(ErrorCode::NoSuchEntity) => {
            let request = CreateOidcProviderRequest {
                url: issuer.to_owned(),
                client_id_list: vec![audience.clone()],
                keys,
                keys_url,
                authorities,
                ..Default::default()
            };
            let arn = providers.create_oidc_provider(request).await?.open_id_connect_provider_arn;
            created.provider_arn = Some(arn.clone());
            return Ok(Provider { arn, audience });
        }
        found => found?.client_id_list,
    };
    if keys.or(keys_url).or(authorities).is_some() {
        warn(&format!(
            "the issuer is already registered, and keeps its keys. To change them, pass the same key options to \
             `conclave iam oidc-provider set-keys {}`",
            quoted(&arn)
        ));
    }
    if accepted.contains(&audience) {
        return Ok(Provider { arn, audience });
    }
    match accepted.into_iter().next() {
        Some(audience) if args.audience.is_none() => Ok(Provider { arn, audience }),
        _ => anyhow::bail!(
            "the identity provider does not accept this audience. Add it with `conclave iam oidc-provider add-client-id \
             {} {}`",
            quoted(&arn),
            quoted(&audience)
        ),
    }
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

fn trust_policy(provider: &Provider, operator: &str, subjects: &[String]) -> String {
    let (_, issuer) = provider.arn.split_once('/').unwrap_or_default();
    let mut condition = json!({ "StringEquals": { format!("{issuer}:aud"): provider.audience } });
    condition[operator][format!("{issuer}:sub")] = json!(subjects);
    let statement = json!({
        "Effect": "Allow",
        "Principal": { "Federated": provider.arn },
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": condition,
    });
    format!("{:#}", json!({ "Version": "2012-10-17", "Statement": [statement] }))
}
