//! `conclave iam oidc-provider sign-in`: a provider's single sign-on settings.

use client::sessions::{GetOidcProviderRequest, GetOidcProviderResponse, UpdateOidcProviderSignInRequest};
use serde_json::{Value, json};
use types::report::Usage;

use super::args::SignInArgs;
use crate::commands::connect;
use crate::connection::Connection;
use crate::input::read_client_secret;
use crate::output::{stdio, warn};

pub(super) async fn run(args: SignInArgs, connection: &Connection) -> anyhow::Result<Value> {
    let providers = connect(connection)?.oidc_providers();
    if args.off {
        let mut request = UpdateOidcProviderSignInRequest::default();
        request.open_id_connect_provider_arn = args.arn;
        providers.update_oidc_provider_sign_in(request).await?;
        return Ok(json!({}));
    }
    let redirect_path = redirect_path(&args.arn);
    let lookup = GetOidcProviderRequest { open_id_connect_provider_arn: args.arn.clone() };
    let provider = providers.get_oidc_provider(lookup).await?;
    if let Some(request) = update(args, &provider)? {
        let warnings = side_effects(&provider, &request);
        providers.update_oidc_provider_sign_in(request).await?;
        for warning in warnings {
            warn(&stdio::escape(&warning));
        }
        return Ok(json!({ "RedirectPath": redirect_path }));
    }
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

/// Applies the options to the stored settings. Returns `None` if there are no options.
fn update(
    args: SignInArgs,
    stored: &GetOidcProviderResponse,
) -> anyhow::Result<Option<UpdateOidcProviderSignInRequest>> {
    let SignInArgs { arn, client_id, client_secret_file, name_claim, mut scopes, off: _ } = args;
    if client_id.is_none() && client_secret_file.is_none() && name_claim.is_none() && scopes.is_empty() {
        return Ok(None);
    }
    let Some(client_id) = client_id.or_else(|| stored.sign_in_client_id.clone()) else {
        return Err(Usage("single sign-on is not set up for this provider: pass --client-id".to_owned()).into());
    };
    let keep_client_secret = client_secret_file.is_none() && stored.sign_in_has_client_secret == Some(true);
    if keep_client_secret && stored.sign_in_client_id.as_ref() != Some(&client_id) {
        let message = "the stored client secret belongs to another client ID: pass --client-secret-file, with an empty \
                       value for a public client";
        return Err(Usage(message.to_owned()).into());
    }
    if scopes.is_empty() && stored.sign_in_client_id.is_some() {
        // An empty list would select the default scopes, so it is written as the one scope that is always requested.
        scopes =
            if stored.sign_in_scopes.is_empty() { vec!["openid".to_owned()] } else { stored.sign_in_scopes.clone() };
    }
    scopes.retain(|scope| !scope.is_empty());
    let secret_file = client_secret_file.filter(|path| !path.as_os_str().is_empty());
    let given_secret = secret_file.as_deref().map(read_client_secret).transpose()?;
    Ok(Some(UpdateOidcProviderSignInRequest {
        open_id_connect_provider_arn: arn,
        client_id: Some(client_id),
        client_secret: given_secret.or_else(|| keep_client_secret.then(String::new)),
        name_claim: name_claim.or_else(|| stored.sign_in_name_claim.clone()).filter(|claim| !claim.is_empty()),
        scopes,
    }))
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
    effects
}

/// Returns the path of a provider's redirect URI.
fn redirect_path(arn: &str) -> Option<String> {
    let (account, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":oidc-provider/")?;
    Some(format!("/sign-in/callback/{account}/{name}"))
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    fn stored() -> GetOidcProviderResponse {
        GetOidcProviderResponse {
            client_id_list: vec!["conclave".to_owned()],
            sign_in_client_id: Some("conclave".to_owned()),
            sign_in_has_client_secret: Some(true),
            sign_in_name_claim: Some("upn".to_owned()),
            sign_in_scopes: vec!["groups".to_owned()],
            ..GetOidcProviderResponse::default()
        }
    }

    fn request(options: &[&str]) -> anyhow::Result<UpdateOidcProviderSignInRequest> {
        let command = SignInArgs::augment_args(Command::new("sign-in"));
        let matches = command.try_get_matches_from([&["sign-in", "arn"], options].concat())?;
        Ok(update(SignInArgs::from_arg_matches(&matches)?, &stored())?.unwrap())
    }

    #[test]
    fn omitted_settings_are_kept() {
        let renamed = request(&["--name-claim", "email"]).unwrap();
        assert_eq!(renamed.client_id.as_deref(), Some("conclave"));
        assert_eq!(renamed.name_claim.as_deref(), Some("email"));
        assert_eq!(renamed.scopes, ["groups"]);
        assert_eq!(renamed.client_secret.as_deref(), Some(""));
        assert_eq!(side_effects(&stored(), &renamed), [""; 0]);
        assert_eq!(request(&["--scope", "email"]).unwrap().name_claim.as_deref(), Some("upn"));
    }

    #[test]
    fn empty_values_restore_the_defaults() {
        let cleared = request(&["--name-claim=", "--scope=", "--client-secret-file="]).unwrap();
        assert_eq!(cleared.name_claim, None);
        assert_eq!(cleared.scopes, [""; 0]);
        assert_eq!(cleared.client_secret, None);
    }

    #[test]
    fn another_client_does_not_inherit_the_secret() {
        assert!(request(&["--client-id", "other"]).is_err_and(|error| error.is::<Usage>()));
        let replaced = request(&["--client-id", "other", "--client-secret-file="]).unwrap();
        let effects = side_effects(&stored(), &replaced).join("\n");
        assert!(effects.contains("added \"other\""), "{effects}");
        assert!(effects.contains("sessions of this provider are revoked"), "{effects}");
    }
}
