//! The user's own security credentials: session, password, MFA devices and access keys. Each part needs only its own
//! permission.

use api::identity::{
    CreateAccessKeyInput, DeleteAccessKeyInput, GetAccessKeyLastUsedInput, ListAccessKeysInput, UpdateAccessKeyInput,
};
use api::login_profiles::ChangePasswordInput;
use api::mfa_devices::{DeactivateMFADeviceInput, DeleteVirtualMFADeviceInput, ListMFADevicesInput};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use service::Action;
use types::{ApiError, Principal};

use super::mfa::{check_device_row, user_name};
use super::role_switch::{switch_back, switch_role};
use crate::confirmation::Confirmation;
use crate::pages::iam::new_key::show_new_key;
use crate::request::{Visit, call, call_optional, form_error, partial_failure, unknown_action, with_cookie};
use crate::response_tree::{Doc, last_segment};
use crate::validation::PASSWORDS_DIFFER;

#[derive(Template)]
#[template(path = "me.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    arn: String,
    devices: Doc,
    listed_keys: Doc,
    /// Each access key, with details of when it was last used.
    keys: Vec<(Doc, Doc)>,
}

impl Page<'_> {
    fn is_user(&self) -> bool {
        matches!(self.visit.visitor.principal, Principal::User(_))
    }

    fn is_root(&self) -> bool {
        matches!(self.visit.visitor.principal, Principal::Root(_))
    }

    fn can(&self, action: Action) -> bool {
        can_on_self(self.visit, action)
    }

    fn can_enrol(&self) -> bool {
        self.visit.is_allowed(self.visit.enrolment_permission())
    }
}

fn can_on_self(visit: &Visit<'_>, action: Action) -> bool {
    visit.can_on_arn(action, &visit.visitor.principal.arn())
}

fn not_allowed(action: Action) -> Doc {
    Doc::Failed(format!("You cannot see this list without the {} permission.", action.name()))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let mut page = Page {
        visit,
        arn: visit.visitor.principal.arn(),
        devices: not_allowed(Action::ListMFADevices),
        listed_keys: not_allowed(Action::ListAccessKeys),
        keys: Vec::new(),
    };
    let Ok(user) = user_name(visit) else { return visit.show(&page) };
    if visit.permissions.has_mfa_device() && page.can(Action::ListMFADevices) {
        page.devices = call_optional!(visit, ListMFADevicesInput { user_name: user })?;
    }
    if page.can(Action::ListAccessKeys) {
        page.listed_keys = call_optional!(visit, ListAccessKeysInput { user_name: user })?;
    }
    for key in page.listed_keys["AccessKeyMetadata"].list() {
        page.keys.push((key.clone(), last_use(visit, key["AccessKeyId"].text()).await?));
    }
    visit.show(&page)
}

async fn last_use(visit: &Visit<'_>, key: &str) -> Result<Doc, ApiError> {
    match can_on_self(visit, Action::GetAccessKeyLastUsed) {
        true => call_optional!(visit, GetAccessKeyLastUsedInput { access_key_id: key }),
        false => Ok(not_allowed(Action::GetAccessKeyLastUsed)),
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    match visit.action() {
        "role" => switch_role(visit).await,
        "switch-back" => switch_back(visit).await,
        "password" if form.get("new") != form.get("again") => Err(form_error(PASSWORDS_DIFFER)),
        "password" => {
            call!(visit, ChangePasswordInput { old_password: form.secret("old"), new_password: form.secret("new") })?;
            Ok(finish(visit, "password-changed"))
        }
        "remove-mfa" => remove_device(visit).await,
        "new-key" => create_key(visit).await,
        "Active" | "Inactive" | "delete-key" => change_key(visit).await,
        _ => Err(unknown_action()),
    }
}

/// Returns whether the session survived a change. It is revoked together with the credentials that started it.
fn is_still_signed_in(visit: &Visit<'_>) -> bool {
    visit.service.permissions(visit.caller()).is_ok()
}

fn finish(visit: &Visit<'_>, done: &str) -> Response {
    match is_still_signed_in(visit) {
        true => visit.redirect_back(done),
        false => with_cookie(Redirect::to("/sign-in?reason=changed&next=%2Fme").into_response(), None),
    }
}

async fn remove_device(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let user = user_name(visit)?;
    let serial = visit.form.get("serial");
    if !visit.is_confirmed() {
        let name = last_segment(serial);
        let effect = "Its codes stop working immediately, and console sessions that used it are signed out.";
        return Confirmation::new(format!("Remove MFA device {name}?"), effect, "Remove device")
            .note("Permissions that require MFA are denied until you use another device.")
            .keep(visit, &["serial", "enabled"])
            .show(visit);
    }
    check_device_row(visit, user).await?;
    call!(visit, DeactivateMFADeviceInput { user_name: user, serial_number: serial })?;
    // An unassigned device is harmless, and the next enrolment under its name replaces it.
    if is_still_signed_in(visit) && visit.can_on_arn(Action::DeleteVirtualMFADevice, serial) {
        let deleted = call!(visit, DeleteVirtualMFADeviceInput { serial_number: serial });
        deleted.map_err(|error| partial_failure("The device was deactivated, but not deleted", &error))?;
    }
    Ok(finish(visit, "mfa-removed"))
}

/// Creates a key, and shows it in the response. A reload repeats the request, so the form says how many keys there were
/// when it was rendered. Unlike a comparison of key IDs, this needs no permission to list keys.
async fn create_key(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if visit.form.get("key_count").parse().is_ok_and(|known: usize| known < visit.permissions.access_key_count()) {
        return Err(form_error(
            "An access key was created after this form was loaded, so no other key was created. If you did not copy \
             its secret, delete it and create a new one.",
        ));
    }
    show_new_key(visit, &call!(visit, CreateAccessKeyInput { user_name: user_name(visit)? })?, "/me")
}

async fn change_key(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let user = user_name(visit)?;
    let key = visit.form.get("key");
    let action = visit.action();
    if action != "Active" && !visit.is_confirmed() {
        let (verb, undo) = match action {
            "Inactive" => ("Deactivate", "You can activate the key again."),
            _ => ("Delete", "This cannot be undone."),
        };
        let used = last_use(visit, key).await?;
        let usage = match (used.error(), used["LastUsedDate"].timestamp()) {
            (Some(_), _) => "Its last use is unknown.".to_owned(),
            (None, Some(moment)) => format!("Last used: {}.", visit.ago(moment)),
            (None, None) => "No use of it has been recorded.".to_owned(),
        };
        let effect = "Requests that are signed with this key fail immediately.";
        return Confirmation::new(format!("{verb} access key {key}?"), effect, format!("{verb} key"))
            .note(format!("{usage} {undo}"))
            .keep(visit, &["key"])
            .show(visit);
    }
    if action == "delete-key" {
        call!(visit, DeleteAccessKeyInput { user_name: user, access_key_id: key })?;
        return Ok(finish(visit, "deleted"));
    }
    call!(visit, UpdateAccessKeyInput { user_name: user, access_key_id: key, status: action })?;
    Ok(finish(visit, "saved"))
}
