//! The current user's page: switch role, change password and sign out.

use api::login_profiles::ChangePasswordInput;
use api::sessions::{AssumeRoleInput, GetCallerIdentityInput};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use service::SignIn;
use types::{ApiError, Plaintext, Principal};

use crate::request::{Visit, call, caller, form_error, unknown_action, with_cookie};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "me.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    identity: Doc,
    is_user: bool,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let identity = call!(visit, GetCallerIdentityInput {})?;
    visit.show(&Page { visit, identity, is_user: matches!(visit.visitor.principal, Principal::User(_)) })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    match visit.action() {
        "role" => switch_role(visit).await,
        "password" if form.get("new") != form.get("again") => Err(form_error("The new passwords do not match.")),
        "password" => {
            call!(visit, ChangePasswordInput { old_password: form.secret("old"), new_password: form.secret("new") })?;
            // Sessions created with the old password are now invalid, so this redirect leads to the sign-in page.
            Ok(visit.redirect_back("saved"))
        }
        _ => Err(unknown_action()),
    }
}

async fn switch_role(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let role = visit.form.non_empty("role").unwrap_or_default();
    let arn =
        if role.starts_with("arn:") { role } else { format!("arn:aws:iam::{}:role/{role}", visit.visitor.account) };
    let session = match &visit.visitor.principal {
        Principal::Session(session) => session.session.to_string(),
        // A role session name needs at least two characters.
        _ => format!("{:_<2}", visit.who()),
    };
    let assumed = call!(visit, AssumeRoleInput { role_arn: arn, role_session_name: session })?;
    let part = |name: &str| Plaintext::copy_from(assumed["Credentials"][name].text().as_bytes());
    let id = assumed["Credentials"]["AccessKeyId"].to_string();
    let way = SignIn::Role { id, secret: part("SecretAccessKey"), token: part("SessionToken") };
    let cookie = visit.service.sign_in(caller(visit.head, visit.region.clone()), way, visit.settings.times).await?;
    // Revoke the previous session now. Its cookie is about to be replaced, so the user could not sign out of it later.
    visit.service.sign_out(&caller(visit.head, visit.region.clone())).await?;
    Ok(with_cookie(Redirect::to("/").into_response(), Some(&cookie)))
}

pub(super) async fn sign_out(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let response = match visit.service.sign_out(&caller(visit.head, visit.region.clone())).await {
        Ok(()) => Redirect::to("/sign-in").into_response(),
        Err(error) => {
            let text = format!(
                "The session cookie was removed from this browser, but the cluster could not revoke the \
                     session: {}",
                error.message
            );
            visit.notice(
                crate::layout::status_of(&error),
                "Signed out in this browser only",
                &text,
                ("Sign in", "/sign-in"),
            )
        }
    };
    Ok(with_cookie(response, None))
}
