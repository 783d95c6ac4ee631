//! The MFA prompt, and enrolment of the user's own device. Both upgrade the session and return to the `next` page.

use api::mfa_devices::{
    CreateVirtualMFADeviceInput, DeleteVirtualMFADeviceInput, EnableMFADeviceInput, ListMFADevicesInput,
};
use askama::Template;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use service::{Action, Permission};
use types::mfa_code::TypedMfaCode;
use types::{ApiError, ErrorCode, Plaintext, Principal};

use crate::layout::{render_page, status_of};
use crate::navigation::mfa_url;
use crate::request::{Visit, call, form_error, input, redirect_to, unknown_action, with_cookie};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "mfa_prompt.html")]
struct Prompt<'a> {
    visit: &'a Visit<'a>,
    /// The URL that the forms are sent to.
    action: String,
    asks_for_code: bool,
    can_enrol: bool,
}

#[derive(Template)]
#[template(path = "mfa_enrol.html")]
struct Enrolment<'a> {
    visit: &'a Visit<'a>,
    serial: &'a str,
    /// The seed and its base64-encoded QR code. `None` when prompting for the codes again.
    seed: Option<(&'a str, String)>,
}

impl Enrolment<'_> {
    /// Returns the URL of the page that offers to add a device. The MFA prompt does so only for a first device.
    fn restart_url(&self) -> String {
        let is_own_further_device = self.visit.page() == "mfa" && self.visit.permissions.has_mfa_device();
        if is_own_further_device { "/me".to_owned() } else { self.visit.url() }
    }
}

/// Renders the page that asks for a code, or that offers enrolment to a user without a device.
pub(in crate::pages) fn prompt(visit: &Visit<'_>, status: StatusCode, next: &str) -> Response {
    let asks_for_code = visit.permissions.has_mfa_device() && visit.action() != "new-mfa";
    let can_enrol = visit.enrolment_permission() == Permission::Allowed;
    render_page(status, &Prompt { visit, action: mfa_url(next), asks_for_code, can_enrol })
}

pub(super) fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    user_name(visit)?;
    if visit.action() == "enable-mfa" {
        return ask_for_codes(visit);
    }
    Ok(prompt(visit, visit.failure.as_ref().map_or(StatusCode::OK, status_of), next(visit)))
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let user = user_name(visit)?;
    match visit.action() {
        "verify" => {
            let cookie = visit.service.step_up(&visit.caller(), &visit.form.secret("code")).await?;
            Ok(with_cookie(redirect_to(next(visit), "mfa-verified"), Some(&cookie)))
        }
        "new-mfa" => start_enrolment(visit, user).await,
        "enable-mfa" => Ok(match visit.service.enrol_mfa_device(&visit.caller(), enable_input(visit, user)?).await? {
            Some(cookie) => with_cookie(redirect_to(next(visit), "mfa-added"), Some(&cookie)),
            None => redirect_to(&mfa_url(next(visit)), "mfa-added"),
        }),
        _ => Err(unknown_action()),
    }
}

/// Creates a device for `user`, and shows its QR code.
pub(in crate::pages) async fn start_enrolment(visit: &Visit<'_>, user: &str) -> Result<Response, ApiError> {
    let device = create_device(visit, user).await?;
    let qr_code = STANDARD.encode(device["QRCodePNG"].bytes().unwrap_or_default());
    let seed = Some((device["Base32StringSeed"].text(), qr_code));
    visit.show(&Enrolment { visit, serial: device["SerialNumber"].text(), seed })
}

/// Renders the enrolment form again after its codes were rejected.
pub(in crate::pages) fn ask_for_codes(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Enrolment { visit, serial: visit.form.get("serial"), seed: None })
}

/// Builds the request for a submitted enrolment form.
pub(in crate::pages) fn enable_input(visit: &Visit<'_>, user: &str) -> Result<EnableMFADeviceInput, ApiError> {
    Ok(input!(EnableMFADeviceInput {
        user_name: user,
        serial_number: visit.form.get("serial"),
        authentication_code1: code(visit, "first")?,
        authentication_code2: code(visit, "second")?,
    }))
}

/// Fails unless the form's device is the one that its row showed. A serial number is only a name, and can be used again.
pub(in crate::pages) async fn check_device_row(visit: &Visit<'_>, user: &str) -> Result<(), ApiError> {
    let Some(enabled) = visit.form.non_empty("enabled") else { return Ok(()) };
    let listed = call!(visit, ListMFADevicesInput { user_name: user })?;
    let device = listed["MFADevices"].list().iter().find(|it| it["SerialNumber"].text() == visit.form.get("serial"));
    if device.is_none_or(|device| device["EnableDate"].rfc3339() != enabled) {
        let message = "The MFA device has been removed or replaced since this page was loaded. Nothing was changed.";
        return Err(ApiError::new(ErrorCode::PreconditionNotMet, message));
    }
    Ok(())
}

pub(super) fn user_name<'a>(visit: &'a Visit<'_>) -> Result<&'a str, ApiError> {
    match &visit.visitor.principal {
        Principal::User(user) => Ok(user.name.as_str()),
        _ => Err(form_error("Only IAM users have their own passwords, MFA devices and access keys.")),
    }
}

fn code(visit: &Visit<'_>, field: &str) -> Result<Plaintext, ApiError> {
    let code = TypedMfaCode::parse(visit.form.get(field)).ok_or_else(|| form_error("Each code has six digits."))?;
    Ok(Plaintext::new(code.digits().into_bytes()))
}

fn next<'a>(visit: &'a Visit<'_>) -> &'a str {
    Some(visit.query.get("next")).filter(|next| is_local_path(next)).unwrap_or("/home")
}

/// Returns whether a redirect to `url` stays on this host.
pub(in crate::pages) fn is_local_path(url: &str) -> bool {
    url.starts_with('/') && !url.starts_with("//") && url.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

/// Creates an unassigned device. Names are unique in the account, so the name starts with that of the user.
async fn create_device(visit: &Visit<'_>, user: &str) -> Result<Doc, ApiError> {
    let serial = |name: &str| format!("arn:aws:iam::{}:mfa/{name}", visit.visitor.account);
    // Many policies allow only a device that has exactly the user's name.
    let labelled = visit.form.non_empty("device").map(|label| format!("{user}-{label}"));
    let with_id = labelled.as_ref().zip(visit.visitor.principal.unique_id()).map(|(name, id)| format!("{name}-{id}"));
    let mut names = labelled.into_iter().chain(with_id);
    let labelled = names.find(|name| visit.can_on_arn(Action::CreateVirtualMFADevice, &serial(name)));
    let name = labelled.unwrap_or_else(|| user.to_owned());
    let exists = |error: &ApiError| error.code == ErrorCode::EntityAlreadyExists;
    let created = call!(visit, CreateVirtualMFADeviceInput { virtual_mfa_device_name: name.as_str() });
    if !created.as_ref().is_err_and(exists) {
        return created;
    }
    // Replace a device whose enrolment was abandoned. Deleting an assigned one fails.
    if !visit.can_on_arn(Action::DeleteVirtualMFADevice, &serial(&name)) {
        return Err(name_taken(&name));
    }
    match call!(visit, DeleteVirtualMFADeviceInput { serial_number: serial(&name) }) {
        Err(error) if error.code == ErrorCode::DeleteConflict => Err(name_taken(&name)),
        Err(error) => Err(error),
        Ok(_) => call!(visit, CreateVirtualMFADeviceInput { virtual_mfa_device_name: name.as_str() }),
    }
}

fn name_taken(name: &str) -> ApiError {
    form_error(format!(
        "An MFA device named {name} already exists. Choose another name, or ask an administrator to delete that device."
    ))
}

#[cfg(test)]
mod tests {
    #[test]
    fn prompt_never_redirects_off_site() {
        assert!(super::is_local_path("/us-east-1/secret?name=a%2Fb"));
        for other in ["//other.example", "/\\other.example", "/\t/other.example", "https://other.example", ""] {
            assert!(!super::is_local_path(other), "{other}");
        }
    }
}
