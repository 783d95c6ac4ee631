//! `conclave iam oidc-provider sign-in`: a provider's single sign-on settings.

use client::sessions::{GetOidcProviderRequest, UpdateOidcProviderSignInRequest};
use serde_json::{Value, json};

use super::args::SignInArgs;
use crate::commands::connect;
use crate::input::read_client_secret;

pub(super) async fn run(args: SignInArgs) -> anyhow::Result<Value> {
    let SignInArgs {
        arn: open_id_connect_provider_arn,
        client_id,
        client_secret_file,
        name_claim,
        scopes,
        off,
        connection,
    } = args;
    let client_secret = client_secret_file.as_deref().map(read_client_secret).transpose()?;
    let providers = connect(&connection)?.oidc_providers();
    let redirect_path = redirect_path(&open_id_connect_provider_arn);
    if client_id.is_some() || off {
        let request = UpdateOidcProviderSignInRequest {
            open_id_connect_provider_arn,
            client_id,
            client_secret,
            name_claim,
            scopes,
        };
        providers.update_oidc_provider_sign_in(request).await?;
        return Ok(if off { json!({}) } else { json!({ "RedirectPath": redirect_path }) });
    }
    let provider = providers.get_oidc_provider(GetOidcProviderRequest { open_id_connect_provider_arn }).await?;
    Ok(match &provider.sign_in_client_id {
        Some(client_id) => json!({
            // Removing the client ID from the provider suspends single sign-on.
            "Enabled": provider.client_id_list.contains(client_id),
            "RedirectPath": redirect_path,
            "ClientId": client_id,
            "HasClientSecret": provider.sign_in_has_client_secret.unwrap_or_default(),
            "NameClaim": provider.sign_in_name_claim,
            "Scopes": provider.sign_in_scopes,
        }),
        None => json!({ "Enabled": false, "RedirectPath": redirect_path }),
    })
}

/// Returns the path of a provider's redirect URI.
fn redirect_path(arn: &str) -> Option<String> {
    let (account, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":oidc-provider/")?;
    Some(format!("/sign-in/callback/{account}/{name}"))
}
