//! Switching to a role and back, and signing out.
//!
//! A switch keeps the user's own session alive in a second cookie. Switching back therefore restores exactly that
//! session, with its MFA state and restrictions, and is impossible once it has expired or been revoked.

use api::sessions::AssumeRoleInput;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use service::{Action, Caller, Credential, Permission, Resource, Service, SignIn, UseCases, Visitor};
use types::{ApiError, ErrorCode, Plaintext, Principal};

use crate::cookies::{ORIGINAL_SESSION, SESSION};
use crate::layout::{PlainPage, render_page, status_of};
use crate::request::{Visit, call, caller, form_error, is_signed_out};
use crate::response_tree::last_segment;
use crate::{Settings, fetch};

fn original_caller(visit: &Visit<'_>) -> Option<Caller> {
    ORIGINAL_SESSION.read(visit.head).map(|cookie| Caller { credential: Credential::Console(cookie), ..visit.caller() })
}

/// Returns the name of the role sessions that a principal starts.
fn session_name(principal: &Principal) -> String {
    match principal {
        Principal::Session(session) => session.session.to_string(),
        // A role session name needs at least two characters.
        Principal::User(user) => format!("{:_<2}", user.name.as_str()),
        Principal::Root(_) | Principal::System => "root".to_owned(),
    }
}

/// Returns the session that the user switched from, if it is still valid.
pub(in crate::pages) async fn original_session(visit: &Visit<'_>) -> Option<Visitor> {
    let Principal::Session(_) = visit.visitor.principal else { return None };
    let original = visit.service.visitor(&original_caller(visit)?, visit.settings.times).await.ok()?;
    // Never offer somebody else's session, whatever cookie the browser has kept.
    (session_name(&original.principal) == session_name(&visit.visitor.principal)).then_some(original)
}

/// Extends the idle timeout of both sessions, unless a page has refreshed itself. Cookies that the response already sets are left alone.
pub(in crate::pages) fn renew_cookies(visit: &Visit<'_>, mut response: Response) -> Response {
    if fetch::is_refresh(&visit.head.headers) {
        return response;
    }
    if let Some(renewed) = &visit.visitor.renewed {
        response = SESSION.write(response, Some(renewed));
    }
    match &visit.original {
        Some(Visitor { renewed: Some(renewed), .. }) => ORIGINAL_SESSION.write(response, Some(renewed)),
        // The cookie is kept if the session is valid, but could not be verified because the node is busy.
        None if original_caller(visit).is_some_and(|caller| visit.service.permissions(caller).is_err()) => {
            ORIGINAL_SESSION.write(response, None)
        }
        _ => response,
    }
}

/// Returns the cookie of the session that the user switched from, if it is still valid.
pub(in crate::pages) async fn original_cookie(
    settings: &Settings,
    service: &Service,
    head: &Parts,
) -> Option<Plaintext> {
    let region = service.regions().first()?.clone();
    let caller = Caller { credential: Credential::Console(ORIGINAL_SESSION.read(head)?), ..caller(head, region) };
    let original = service.visitor(&caller, settings.times).await.ok()?;
    original.renewed.or_else(|| ORIGINAL_SESSION.read(head))
}

/// Resolves a role's name, which may follow its path and `role/`. Names are unique within an account.
fn role_arn(visit: &Visit<'_>, given: &str) -> String {
    let account = visit.visitor.account;
    let path_and_name = given.strip_prefix("role/").unwrap_or(given).trim_start_matches('/');
    let found = visit.service.role_arn(account, last_segment(path_and_name));
    // A denial must not reveal the path of a role that the user may not assume.
    let is_offered =
        |arn: &String| visit.permissions.check(Action::AssumeRole, Resource::Arn(arn)) != Permission::Denied;
    let found = found.filter(|arn| arn.ends_with(&format!("/{path_and_name}"))).filter(is_offered);
    found.unwrap_or_else(|| format!("arn:aws:iam::{account}:role/{path_and_name}"))
}

pub(super) async fn switch_role(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let role = visit.form.non_empty("role").ok_or_else(|| form_error("Enter the name or ARN of a role."))?;
    let arn = if role.starts_with("arn:") { role } else { role_arn(visit, &role) };
    let name = session_name(&visit.visitor.principal);
    let assumed = call!(visit, AssumeRoleInput { role_arn: arn, role_session_name: name })?;
    let part = |name: &str| Plaintext::copy_from(assumed["Credentials"][name].text().as_bytes());
    let id = assumed["Credentials"]["AccessKeyId"].to_string();
    let method = SignIn::Role { id, secret: part("SecretAccessKey"), token: part("SessionToken") };
    let cookie = visit.service.sign_in(visit.caller(), method, visit.settings.times).await?;
    let response = SESSION.write(Redirect::to("/").into_response(), Some(&cookie));
    if visit.original.is_some() {
        // No cookie will refer to the previous role's session, so the user could not sign out of it later.
        visit.service.sign_out(&visit.caller()).await?;
        return Ok(response);
    }
    let current = SESSION.read(visit.head);
    Ok(ORIGINAL_SESSION.write(response, visit.visitor.renewed.as_ref().or(current.as_ref())))
}

pub(super) async fn switch_back(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (Some(original), Some(cookie)) = (&visit.original, ORIGINAL_SESSION.read(visit.head)) else {
        return Err(form_error("Your original session has expired or was revoked. Sign out, then sign in again."));
    };
    visit.service.sign_out(&visit.caller()).await?;
    let response = SESSION.write(Redirect::to("/").into_response(), Some(original.renewed.as_ref().unwrap_or(&cookie)));
    Ok(ORIGINAL_SESSION.write(response, None))
}

/// Revokes the session, and the one that the user switched from. Either can outlive the other, so this does not require
/// a valid session.
pub(in crate::pages) async fn sign_out(settings: &Settings, service: &Service, head: &Parts) -> Response {
    let mut failure = None;
    for cookie in [SESSION, ORIGINAL_SESSION].into_iter().filter_map(|cookie| cookie.read(head)) {
        let result = revoke(settings, service, head, cookie).await;
        failure = failure.or_else(|| result.err().filter(|error| !is_signed_out(error)));
    }
    let response = failure.map_or_else(
        || Redirect::to("/sign-in").into_response(),
        |error| {
            let text = format!(
                "The session cookie was removed from this browser, but the cluster could not revoke the session: {}",
                error.message
            );
            let page = PlainPage { title: "Signed out in this browser only", text: &text, reloads: false };
            render_page(status_of(&error), &page)
        },
    );
    ORIGINAL_SESSION.write(SESSION.write(response, None), None)
}

async fn revoke(settings: &Settings, service: &Service, head: &Parts, cookie: Plaintext) -> Result<(), ApiError> {
    let region = service.regions().first().ok_or(ErrorCode::InternalService)?.clone();
    let caller = Caller { credential: Credential::Console(cookie), ..caller(head, region) };
    // Signing out of an expired session would be audited as a failed authentication.
    service.visitor(&caller, settings.times).await?;
    service.sign_out(&caller).await
}
