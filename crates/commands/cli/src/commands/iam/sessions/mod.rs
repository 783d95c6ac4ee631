//! `conclave sts`, and the `conclave iam` commands for sessions, MFA devices and OIDC providers.

pub mod args;
mod sign_in;
pub(crate) mod subject;

use std::io::Write;
use std::path::Path;

use anyhow::Context;
use client::identity::GetUserRequest;
use client::sessions::{
    AddClientIdToOidcProviderRequest, AssumeRoleRequest, AssumeRoleWithWebIdentityRequest, CreateOidcProviderRequest,
    CreateVirtualMfaDeviceRequest, DeactivateMfaDeviceRequest, DeleteOidcProviderRequest,
    DeleteVirtualMfaDeviceRequest, EnableMfaDeviceRequest, GetAccessKeyInfoRequest, GetCallerIdentityRequest,
    GetOidcProviderRequest, GetSessionTokenRequest, ListMfaDevicesRequest, ListOidcProvidersRequest,
    RemoveClientIdFromOidcProviderRequest, ResyncMfaDeviceRequest, RevokeRoleSessionsRequest,
    RevokeUserSessionsRequest, UpdateOidcProviderKeysRequest, UpdateOidcProviderTokenReviewRequest,
};
use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::{Value, json};
use types::ErrorCode;
use types::mfa_code::TypedMfaCode;

use self::args::{KeyArgs, MfaCommand, OidcProviderCommand, RevokeArgs, StsCommand};
use super::json::Json;
use super::{list, parsed_tags};
use crate::commands::{block_on, connect};
use crate::connection::Connection;
use crate::error::{from_assume_role, with_hint};
use crate::input::{policy_from_argument, read_certificates, read_jwks, read_token};
use crate::output::{Output, stdio};
use crate::prompt;
use crate::values::parse_provider_arn;

pub fn run(command: StsCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let response = block_on(Box::pin(execute(command, connection)))?;
    super::print(&response, output)
}

async fn execute(command: StsCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        StsCommand::GetCallerIdentity => {
            connect(connection)?.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?.json()
        }
        StsCommand::GetAccessKeyInfo { access_key_id } => {
            let request = GetAccessKeyInfoRequest { access_key_id };
            connect(connection)?.sessions().get_access_key_info(request).await?.json()
        }
        StsCommand::GetSessionToken { duration_seconds, serial_number, token_code } => {
            let request = GetSessionTokenRequest { duration_seconds, serial_number, token_code };
            connect(connection)?.sessions().get_session_token(request).await?.json()
        }
        StsCommand::AssumeRole {
            role_arn,
            role_session_name,
            policy_arns,
            policy,
            duration_seconds,
            tags,
            transitive_tag_keys,
            external_id,
            serial_number,
            token_code,
            source_identity,
        } => {
            let request = AssumeRoleRequest {
                role_arn,
                role_session_name,
                policy_arns,
                policy: policy.as_deref().map(policy_from_argument).transpose()?,
                duration_seconds,
                tags: parsed_tags(&tags)?,
                transitive_tag_keys,
                external_id,
                serial_number,
                token_code,
                source_identity,
            };
            let has_mfa_code = request.token_code.is_some();
            let result = connect(connection)?.sessions().assume_role(request).await;
            result.map_err(|error| from_assume_role(error, has_mfa_code))?.json()
        }
        StsCommand::AssumeRoleWithWebIdentity {
            role_arn,
            role_session_name,
            web_identity_token_file,
            duration_seconds,
        } => {
            let request = AssumeRoleWithWebIdentityRequest {
                role_arn,
                role_session_name: role_session_name.unwrap_or_default(),
                web_identity_token: read_token(&web_identity_token_file)?,
                policy_arns: Vec::new(),
                policy: None,
                duration_seconds,
            };
            connect(connection)?.sessions().assume_role_with_web_identity(request).await?.json()
        }
    })
}

pub(super) async fn revoke(args: RevokeArgs, connection: &Connection) -> anyhow::Result<Value> {
    let RevokeArgs { role_name, user_name, provider, subject } = args;
    let client = connect(connection)?;
    if let Some((provider, subject)) = provider.zip(subject) {
        return Box::pin(subject::revoke(&client, &provider, &subject)).await;
    }
    let sessions = client.sessions();
    Ok(match (role_name, user_name) {
        (Some(role_name), _) => sessions.revoke_role_sessions(RevokeRoleSessionsRequest { role_name }).await?.json(),
        (None, user_name) => {
            let request = RevokeUserSessionsRequest { user_name: user_name.unwrap_or_default() };
            sessions.revoke_user_sessions(request).await?.json()
        }
    })
}

pub(super) async fn mfa(command: MfaCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        MfaCommand::Enable { user_name, device_name } => {
            let client = connect(connection)?;
            let user_name = match user_name {
                Some(name) => {
                    // Fail early, before the user scans the QR code and enters codes. Ignore other errors: the caller
                    // may not be allowed to look up users.
                    let result = client.identity().get_user(GetUserRequest { user_name: Some(name.clone()) }).await;
                    match result {
                        Err(error) if error.code() == Some(ErrorCode::NoSuchEntity) => return Err(error.into()),
                        _ => name,
                    }
                }
                None => {
                    // Unlike GetUser, this needs no permission.
                    let arn = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?.arn;
                    let name = arn.split_once(":user/").and_then(|(_, path)| path.rsplit('/').next());
                    name.context("the root user and roles cannot have an MFA device: specify a user with --user-name")?
                        .to_owned()
                }
            };
            let devices = client.mfa_devices();
            let name = device_name.unwrap_or_else(|| user_name.clone());
            let request =
                CreateVirtualMfaDeviceRequest { path: None, virtual_mfa_device_name: name.clone(), tags: Vec::new() };
            let created = devices.create_virtual_mfa_device(request).await?;
            let serial_number = created.serial_number.clone();
            let read_codes = || {
                // A signal exits the process without running the cleanup.
                prompt::set_interrupt_message(format!(
                    "MFA was not enabled. Delete the unused device with `aws iam delete-virtual-mfa-device \
                     --serial-number {serial_number}`"
                ))?;
                // Convert the error to a plain message. Otherwise a broken pipe would exit with status 0 even though
                // MFA was not enabled.
                print_seed(&name, &created.base32_string_seed)
                    .map_err(|error| anyhow::anyhow!("cannot show the seed, so MFA was not enabled: {error:#}"))?;
                let codes = prompt_two_codes();
                prompt::clear_interrupt_message();
                codes
            };
            let enable = async |authentication_code1: String, authentication_code2: String| {
                let request = EnableMfaDeviceRequest {
                    user_name: user_name.clone(),
                    serial_number: serial_number.clone(),
                    authentication_code1,
                    authentication_code2,
                };
                devices.enable_mfa_device(request).await.map(drop)
            };
            let delete = async || {
                let request = DeleteVirtualMfaDeviceRequest { serial_number: serial_number.clone() };
                // Ignore cleanup errors, so that the original failure is reported.
                let _ = devices.delete_virtual_mfa_device(request).await;
            };
            enable_or_delete(read_codes, enable, delete).await?;
            json!({ "UserName": user_name, "SerialNumber": serial_number })
        }
        MfaCommand::Disable { user_name, serial_number } => {
            let devices = connect(connection)?.mfa_devices();
            let request = DeactivateMfaDeviceRequest { user_name, serial_number: serial_number.clone() };
            let response = devices.deactivate_mfa_device(request).await?.json();
            let request = DeleteVirtualMfaDeviceRequest { serial_number: serial_number.clone() };
            match devices.delete_virtual_mfa_device(request).await {
                Err(error) if matches!(error.code(), Some(ErrorCode::ExpiredToken | ErrorCode::UnrecognizedClient)) => {
                    crate::output::warn(&format!(
                        "deactivating the device revoked this session. To reuse the device's name, run `aws iam \
                         delete-virtual-mfa-device --serial-number {serial_number}`"
                    ));
                }
                deleted => deleted.map(drop)?,
            }
            response
        }
        MfaCommand::Resync { user_name, serial_number } => {
            let (authentication_code1, authentication_code2) = prompt_two_codes()?;
            let request =
                ResyncMfaDeviceRequest { user_name, serial_number, authentication_code1, authentication_code2 };
            connect(connection)?.mfa_devices().resync_mfa_device(request).await?.json()
        }
        MfaCommand::List { user_name } => {
            let request = ListMfaDevicesRequest { user_name, max_items: None, marker: None };
            list(&connect(connection)?, "MFADevices", request).await?
        }
    })
}

/// Enables a new MFA device, or deletes it if any step fails. A leftover device would be unusable because its seed
/// cannot be shown again, and its name would block the next attempt.
async fn enable_or_delete(
    read_codes: impl FnOnce() -> anyhow::Result<(String, String)>,
    enable: impl AsyncFnOnce(String, String) -> Result<(), client::Error>,
    delete: impl AsyncFnOnce(),
) -> anyhow::Result<()> {
    let enabled = match read_codes() {
        Ok((first, second)) => enable(first, second).await.map_err(anyhow::Error::from),
        Err(error) => Err(error),
    };
    if enabled.is_err() {
        delete().await;
    }
    enabled
}

/// Prompts for an MFA code.
pub(crate) fn prompt_mfa_code(prompt: &str) -> anyhow::Result<String> {
    let typed = prompt::line(prompt)?.context("no MFA code on stdin")?;
    // The node rejects anything else with its own error.
    Ok(TypedMfaCode::parse(&typed).map_or_else(|| typed.trim().to_owned(), TypedMfaCode::digits))
}

fn prompt_two_codes() -> anyhow::Result<(String, String)> {
    Ok((prompt_mfa_code("MFA code (hidden): ")?, prompt_mfa_code("Next MFA code: ")?))
}

/// Prints a TOTP seed, with a QR code if stdout is a terminal.
fn print_seed(device: &str, seed: &str) -> anyhow::Result<()> {
    let mut out = stdio::raw_stdout();
    if stdio::stdout_is_terminal() {
        let device = device.replace('+', "%2B").replace('=', "%3D").replace(',', "%2C").replace('@', "%40");
        let address = format!("otpauth://totp/Conclave:{device}?secret={seed}&issuer=Conclave");
        let code = QrCode::encode_text(&address, QrCodeEcc::Low).context("cannot generate the QR code")?;
        out.write_all(render_qr_code(&code).as_bytes())?;
    }
    writeln!(out, "Seed for manual entry: {seed}")?;
    Ok(out.flush()?)
}

/// Renders a QR code with two module rows per line, in black on white regardless of the terminal's colors.
fn render_qr_code(code: &QrCode) -> String {
    const MARGIN: i32 = 2;
    let range = -MARGIN..code.size() + MARGIN;
    let mut rows = String::new();
    for y in range.clone().step_by(2) {
        rows.push_str("\x1b[30;107m");
        rows.extend(range.clone().map(|x| match (code.get_module(x, y), code.get_module(x, y + 1)) {
            (true, true) => '█',
            (true, false) => '▀',
            (false, true) => '▄',
            (false, false) => ' ',
        }));
        rows.push_str("\x1b[0m\n");
    }
    rows
}

pub(super) async fn oidc_provider(command: OidcProviderCommand, connection: &Connection) -> anyhow::Result<Value> {
    // The cluster checks an ARN's length before its form, so its message alone would mislead.
    let malformed = command.arn().and_then(|arn| Some((arn.clone(), parse_provider_arn(arn).err()?)));
    execute_oidc_provider(command, connection).await.map_err(|error| {
        match (malformed, error.downcast_ref::<client::Error>()) {
            (Some((arn, expected)), Some(client::Error::Refused(_))) => with_hint(
                error.context(format!("{arn:?} is not the ARN of an OIDC provider")),
                format!("{expected}; see `conclave iam oidc-provider list`"),
            ),
            _ => error,
        }
    })
}

async fn execute_oidc_provider(command: OidcProviderCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        OidcProviderCommand::Create { url, token_issuer, client_ids, keys } => {
            let (keys, keys_url, authorities) = key_source(&keys)?;
            let request = CreateOidcProviderRequest {
                url,
                client_id_list: client_ids,
                thumbprint_list: Vec::new(),
                tags: Vec::new(),
                keys,
                keys_url,
                authorities,
                token_issuer,
            };
            connect(connection)?.oidc_providers().create_oidc_provider(request).await?.json()
        }
        OidcProviderCommand::Get { arn } => {
            let request = GetOidcProviderRequest { open_id_connect_provider_arn: arn };
            connect(connection)?.oidc_providers().get_oidc_provider(request).await?.json()
        }
        OidcProviderCommand::List => {
            connect(connection)?.oidc_providers().list_oidc_providers(ListOidcProvidersRequest {}).await?.json()
        }
        OidcProviderCommand::Delete { arn } => {
            let request = DeleteOidcProviderRequest { open_id_connect_provider_arn: arn };
            connect(connection)?.oidc_providers().delete_oidc_provider(request).await?.json()
        }
        OidcProviderCommand::SetKeys { arn, keys } => set_keys(arn, &keys, connection).await?,
        OidcProviderCommand::ReviewTokens { arn, api_server, credential_file, authorities, off: _ } => {
            let keeps_authorities = api_server.is_some() && authorities.is_none();
            let request = UpdateOidcProviderTokenReviewRequest {
                open_id_connect_provider_arn: arn,
                server: api_server,
                server_credential: credential_file.as_deref().map(read_token).transpose()?,
                authorities: if keeps_authorities {
                    Some(String::new())
                } else {
                    read_authorities(authorities.as_deref())?
                },
            };
            connect(connection)?.oidc_providers().update_oidc_provider_token_review(request).await?.json()
        }
        OidcProviderCommand::SignIn(args) => sign_in::run(args, connection).await?,
        OidcProviderCommand::AddClientId { arn, client_id } => {
            let request = AddClientIdToOidcProviderRequest { open_id_connect_provider_arn: arn, client_id };
            connect(connection)?.oidc_providers().add_client_id_to_oidc_provider(request).await?.json()
        }
        OidcProviderCommand::RemoveClientId { arn, client_id } => {
            let request = RemoveClientIdFromOidcProviderRequest { open_id_connect_provider_arn: arn, client_id };
            connect(connection)?.oidc_providers().remove_client_id_from_oidc_provider(request).await?.json()
        }
    })
}

type KeySource = (Option<String>, Option<String>, Option<String>);

pub(crate) fn key_source(args: &KeyArgs) -> anyhow::Result<KeySource> {
    let keys = args.jwks.as_deref().map(read_jwks).transpose()?;
    let url = args.jwks_url.clone().filter(|url| !url.is_empty());
    Ok((keys, url, read_authorities(args.authorities.as_deref())?))
}

fn read_authorities(path: Option<&Path>) -> anyhow::Result<Option<String>> {
    path.filter(|path| !path.as_os_str().is_empty()).map(read_certificates).transpose()
}

async fn set_keys(arn: String, args: &KeyArgs, connection: &Connection) -> anyhow::Result<Value> {
    let (keys, mut keys_url, mut authorities) = key_source(args)?;
    let providers = connect(connection)?.oidc_providers();
    if keys.is_none() && (args.jwks_url.is_none() || args.authorities.is_none()) {
        let lookup = GetOidcProviderRequest { open_id_connect_provider_arn: arn.clone() };
        let stored = providers.get_oidc_provider(lookup).await?;
        if args.jwks_url.is_none() {
            keys_url = stored.keys_url;
        }
        if args.authorities.is_none() {
            authorities = stored.authorities;
        }
    }
    let request = UpdateOidcProviderKeysRequest { open_id_connect_provider_arn: arn, keys, keys_url, authorities };
    Ok(providers.update_oidc_provider_keys(request).await?.json())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_is_deleted_unless_enabled() {
        for (has_codes, is_accepted) in [(true, true), (true, false), (false, true)] {
            let mut is_deleted = false;
            let read_codes = || has_codes.then(|| ("1".to_owned(), "2".to_owned())).context("no MFA code on stdin");
            let enable = async |_: String, _: String| is_accepted.then_some(()).ok_or(client::Error::Incomplete("x"));
            let enabled = block_on(enable_or_delete(read_codes, enable, async || is_deleted = true));
            assert_eq!(enabled.is_ok(), has_codes && is_accepted);
            assert_eq!(is_deleted, enabled.is_err());
        }
    }

    #[test]
    fn qr_code_packs_two_rows_per_line() {
        let code = QrCode::encode_text("otpauth://totp/Conclave:anna?secret=AAAA", QrCodeEcc::Low).unwrap();
        let rendered = render_qr_code(&code);
        let side = usize::try_from(code.size()).unwrap() + 4;
        assert_eq!(rendered.lines().count(), side.div_ceil(2));
        let first = rendered.lines().nth(1).unwrap().replace("\x1b[30;107m", "").replace("\x1b[0m", "");
        assert_eq!(first.chars().count(), side);
        // The finder pattern in the top left corner.
        assert!(first.starts_with("  █▀▀▀▀▀█ "), "{first:?}");
    }
}
