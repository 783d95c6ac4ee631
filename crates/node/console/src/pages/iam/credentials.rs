//! A user's access keys, password and MFA devices, and the sessions of a user or role.

use api::identity::{DeleteAccessKeyInput, GetAccessKeyLastUsedInput, ListAccessKeysInput, UpdateAccessKeyInput};
use api::login_profiles::{
    CreateLoginProfileInput, DeleteLoginProfileInput, GetLoginProfileInput, UpdateLoginProfileInput,
};
use api::mfa_devices::{DeactivateMFADeviceInput, DeleteVirtualMFADeviceInput, ListMFADevicesInput};
use api::sessions::{RevokeRoleSessionsInput, RevokeUserSessionsInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::{ApiError, ErrorCode, limits};

use super::identity::{Identity, saved, tab_url};
use super::kind::Kind;
use super::new_key::{create_access_key, key_ids, show_new_key};
use super::read_section;
use crate::confirmation::Confirmation;
use crate::pages::home::mfa;
use crate::request::{Visit, call, inline_error, input, partial_failure, unknown_action};
use crate::response_tree::{Doc, last_segment};

#[derive(Template)]
#[template(path = "person_keys.html")]
struct KeysPage<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    listed: Doc,
    /// Each access key, and when it was last used.
    keys: Vec<(Doc, Doc)>,
}

impl KeysPage<'_> {
    fn known_keys(&self) -> String {
        key_ids(&self.listed)
    }

    const fn is_full(&self) -> bool {
        self.keys.len() >= limits::ACCESS_KEYS_PER_USER
    }
}

#[derive(Template)]
#[template(path = "person_sign_in.html")]
struct SignInPage<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    password: Doc,
    devices: Doc,
}

pub(super) async fn list_keys(visit: &Visit<'_>, user: &Identity<'_>) -> Result<Doc, ApiError> {
    read_section(visit, Some(user.arn()), input!(ListAccessKeysInput { user_name: user.name() })).await
}

pub(super) async fn list_devices(visit: &Visit<'_>, user: &Identity<'_>) -> Result<Doc, ApiError> {
    read_section(visit, Some(user.arn()), input!(ListMFADevicesInput { user_name: user.name() })).await
}

/// Returns the user's login profile, which is absent if the user has no password.
pub(super) async fn login_profile(visit: &Visit<'_>, user: &Identity<'_>) -> Result<Doc, ApiError> {
    if !user.can("GetLoginProfile") {
        return Ok(super::denied(Action::GetLoginProfile));
    }
    match call!(visit, GetLoginProfileInput { user_name: user.name() }) {
        Err(error) if error.code == ErrorCode::NoSuchEntity => Ok(Doc::Absent),
        response => inline_error(response),
    }
}

/// Describes when an access key was last used, as a phrase that follows its ID.
pub(super) async fn describe_last_use(visit: &Visit<'_>, key: &str) -> Result<String, ApiError> {
    let used = read_section(visit, None, input!(GetAccessKeyLastUsedInput { access_key_id: key })).await?;
    Ok(match used["LastUsedDate"].timestamp() {
        Some(time) => format!("last used {} for {}", visit.ago(time), used["ServiceName"]),
        None if used.error().is_some() => "last use unknown".to_owned(),
        None => "no recorded use".to_owned(),
    })
}

pub(super) async fn show_keys(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let listed = list_keys(visit, &identity).await?;
    let mut keys = Vec::new();
    for key in listed["AccessKeyMetadata"].list() {
        let input = input!(GetAccessKeyLastUsedInput { access_key_id: key["AccessKeyId"].text() });
        keys.push((key.clone(), read_section(visit, Some(identity.arn()), input).await?));
    }
    visit.show(&KeysPage { visit, identity, listed, keys })
}

pub(super) async fn show_sign_in(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    if visit.action() == "enable-mfa" {
        return mfa::ask_for_codes(visit);
    }
    let password = login_profile(visit, &identity).await?;
    let devices = list_devices(visit, &identity).await?;
    visit.show(&SignInPage { visit, identity, password, devices })
}

pub(super) async fn revoke_sessions(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let name = visit.name();
    if !visit.is_confirmed() {
        let effect = "Console sessions and temporary credentials stop working immediately. Applications that use them \
                      fail until they get new credentials.";
        let confirmation = Confirmation::new(format!("Revoke all sessions of {name}?"), effect, "Revoke sessions");
        return confirmation.note("This does not prevent new sessions.").show(visit);
    }
    revoke(visit, kind, name).await?;
    Ok(visit.redirect_back("saved"))
}

pub(super) async fn revoke(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<Doc, ApiError> {
    match kind {
        Kind::Role => call!(visit, RevokeRoleSessionsInput { role_name: name }),
        _ => call!(visit, RevokeUserSessionsInput { user_name: name }),
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.action() {
        "new-key" | "Active" | "Inactive" | "delete-key" => submit_key(visit).await,
        "first-password" | "password" | "no-password" => submit_password(visit).await,
        "new-mfa" | "enable-mfa" | "remove-mfa" => submit_device(visit).await,
        _ => Err(unknown_action()),
    }
}

async fn submit_key(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let key = visit.form.get("key");
    match visit.action() {
        "new-key" => {
            let created = create_access_key(visit, name).await?;
            return show_new_key(visit, &created, &tab_url(visit, Kind::User, "keys"));
        }
        "Inactive" | "delete-key" if !visit.is_confirmed() => return confirm_key(visit, key).await,
        "delete-key" => call!(visit, DeleteAccessKeyInput { user_name: name, access_key_id: key }),
        status => call!(visit, UpdateAccessKeyInput { user_name: name, access_key_id: key, status: status }),
    }?;
    Ok(saved(visit, Kind::User, "keys"))
}

async fn confirm_key(visit: &Visit<'_>, key: &str) -> Result<Response, ApiError> {
    let (verb, effect, note) = match visit.action() {
        "Inactive" => (
            "Deactivate",
            "Requests signed with this key fail immediately, and sessions started with it are revoked.",
            "You can activate the key again.",
        ),
        _ => ("Delete", "Requests signed with this key fail from now on.", "A deleted key cannot be restored."),
    };
    Confirmation::new(format!("{verb} an access key of {}?", visit.name()), effect, format!("{verb} key"))
        .note(note)
        .items("Access key", [format!("{key}: {}", describe_last_use(visit, key).await?)])
        .keep(visit, &["key"])
        .show(visit)
}

async fn submit_password(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let password = visit.form.secret("password");
    let must_change = visit.form.has("must_change");
    match visit.action() {
        "first-password" => {
            call!(
                visit,
                CreateLoginProfileInput { user_name: name, password: password, password_reset_required: must_change }
            )
        }
        "password" => {
            call!(
                visit,
                UpdateLoginProfileInput { user_name: name, password: password, password_reset_required: must_change }
            )
        }
        _ if !visit.is_confirmed() => {
            let effect =
                format!("{name} can no longer sign in with a password, and sessions started with it are revoked.");
            let confirmation = Confirmation::new(format!("Remove the password of {name}?"), effect, "Remove password");
            return confirmation.note("Access keys keep working.").show(visit);
        }
        _ => call!(visit, DeleteLoginProfileInput { user_name: name }),
    }?;
    Ok(saved(visit, Kind::User, "sign-in"))
}

async fn submit_device(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let serial = visit.form.get("serial");
    match visit.action() {
        "new-mfa" => return mfa::start_enrolment(visit, name).await,
        "enable-mfa" => visit.call(mfa::enable_input(visit, name)?).await,
        _ if !visit.is_confirmed() => {
            let device = last_segment(serial);
            let effect = "Its codes stop working, and sessions started with it are revoked.";
            return Confirmation::new(format!("Remove the MFA device {device}?"), effect, "Remove device")
                .note(format!("Without another device, {name} is denied everything that requires MFA."))
                .keep(visit, &["serial", "enabled"])
                .show(visit);
        }
        _ => remove_device(visit, name, serial).await,
    }?;
    Ok(saved(visit, Kind::User, "sign-in"))
}

pub(super) async fn remove_device(visit: &Visit<'_>, user: &str, serial: &str) -> Result<Doc, ApiError> {
    mfa::check_device_row(visit, user).await?;
    call!(visit, DeactivateMFADeviceInput { user_name: user, serial_number: serial })?;
    let deleted = call!(visit, DeleteVirtualMFADeviceInput { serial_number: serial });
    deleted.map_err(|error| partial_failure("The device was deactivated, but not deleted", &error))
}
