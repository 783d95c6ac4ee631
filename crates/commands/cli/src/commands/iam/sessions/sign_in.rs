//! `conclave iam oidc-provider sign-in`: a provider's single sign-on settings.

use client::sessions::{GetOidcProviderRequest, GetOidcProviderResponse, UpdateOidcProviderSignInRequest};
use serde_json::{Value, json};

use super::args::SignInArgs;
use crate::commands::connect;
use crate::connection::Connection;
use crate::input::read_client_secret;
use crate::output::{stdio, warn};

pub(super) async fn run(args: SignInArgs, connection: &Connection) -> anyhow::Result<Value> {
    let SignInArgs { arn: open_id_connect_provider_arn, client_id, client_secret_file, name_claim, scopes, off } = args;
    let client_secret = client_secret_file.as_deref().map(read_client_secret).transpose()?;
    let providers = connect(connection)?.oidc_providers();
    let redirect_path = redirect_path(&open_id_connect_provider_arn);
    let lookup = GetOidcProviderRequest { open_id_connect_provider_arn: open_id_connect_provider_arn.clone() };
    if client_id.is_some() || off {
        // The update does not require permission to read the provider, so a failed read only omits the warnings.
        let before = if off { None } else { providers.get_oidc_provider(lookup).await.ok() };
        let request = UpdateOidcProviderSignInRequest {
            open_id_connect_provider_arn,
            client_id,
            client_secret,
            name_claim,
            scopes,
        };
        let warnings = before.map(|before| side_effects(&before, &request)).unwrap_or_default();
        providers.update_oidc_provider_sign_in(request).await?;
        for warning in warnings {
            warn(&stdio::escape(&warning));
        }
        return Ok(if off { json!({}) } else { json!({ "RedirectPath": redirect_path }) });
    }
    let provider = providers.get_oidc_provider(lookup).await?;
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

/// Describes the effects of an update that its options do not state.
fn side_effects(before: &GetOidcProviderResponse, update: &UpdateOidcProviderSignInRequest) -> Vec<String> {
    let Some(client_id) = &update.client_id else { return Vec::new() };
    let mut effects = Vec::new();
    if !before.client_id_list.contains(client_id) {
        effects.push(format!("added {client_id:?} to the provider's client IDs"));
    }
    if let Some(old) = before.sign_in_client_id.as_ref().filter(|old| *old != client_id) {
        effects.push(format!("the client ID was {old:?}, so all single sign-on sessions of this provider are revoked"));
    }
    if before.sign_in_has_client_secret == Some(true) && update.client_secret.is_none() {
        effects.push("removed the client secret; to keep one, repeat the command with --client-secret-file".to_owned());
    }
    effects
}

/// Returns the path of a provider's redirect URI.
fn redirect_path(arn: &str) -> Option<String> {
    let (account, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":oidc-provider/")?;
    Some(format!("/sign-in/callback/{account}/{name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_the_client_reports_its_side_effects() {
        let effects = |client_id: &str, has_secret: bool| {
            let before = GetOidcProviderResponse {
                client_id_list: vec!["conclave".to_owned()],
                sign_in_client_id: Some("conclave".to_owned()),
                sign_in_has_client_secret: Some(has_secret),
                ..GetOidcProviderResponse::default()
            };
            let mut update = UpdateOidcProviderSignInRequest::default();
            update.client_id = Some(client_id.to_owned());
            side_effects(&before, &update).join("\n")
        };
        assert_eq!(effects("conclave", false), "");
        assert!(effects("conclave", true).starts_with("removed the client secret"));
        let replaced = effects("other", false);
        assert!(replaced.contains("added \"other\"") && replaced.contains("sessions of this provider are revoked"));
    }
}
