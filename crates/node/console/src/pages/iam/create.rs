//! The forms that create a user, group, role or policy.

use api::identity::{AddUserToGroupInput, CreateGroupInput, CreatePolicyInput, CreateRoleInput, CreateUserInput};
use api::login_profiles::CreateLoginProfileInput;
use api::oidc_providers::ListOpenIDConnectProvidersInput;
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::Action;
use types::{ApiError, ErrorCode};

use super::kind::Kind;
use super::picker::{Picker, picked, picked_policies};
use super::{permissions, read_section, trust};
use crate::request::{Visit, call, partial_failure, redirect_to, unknown_action};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "person_create.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    kind: Kind,
    /// A new user's groups, or a new group's members.
    memberships: Option<Picker>,
    policies: Option<Picker>,
    boundary: Option<Picker>,
    principals: Option<Picker>,
    providers: Doc,
}

impl Page<'_> {
    fn issuers(&self) -> Vec<&str> {
        self.providers["OpenIDConnectProviderList"].list().iter().map(|arn| trust::issuer(arn.text())).collect()
    }

    fn is_chosen(&self, field: &str, value: &str) -> bool {
        self.visit.form.get(field) == value
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let kind = Kind::parse(visit.action()).or_else(|| Kind::parse(visit.query.get("kind")));
    let kind = kind.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "This page does not exist."))?;
    let mut page = Page {
        visit,
        kind,
        memberships: None,
        policies: None,
        boundary: None,
        principals: None,
        providers: Doc::Absent,
    };
    let can_join = visit.can(Action::AddUserToGroup);
    match kind {
        Kind::User if can_join => page.memberships = Some(Picker::of(visit, Kind::Group, "group").await?),
        Kind::Group if can_join => page.memberships = Some(Picker::of(visit, Kind::User, "user").await?),
        Kind::Role => {
            page.principals = Some(Picker::of_principals(visit, "principal").await?);
            page.providers = read_section(visit, None, ListOpenIDConnectProvidersInput::default()).await?;
        }
        _ => {}
    }
    if kind != Kind::Policy {
        let policies = Picker::of(visit, Kind::Policy, "policy_name").await?;
        // An administrator may be allowed to create identities only if they get a certain boundary.
        page.boundary = (kind != Kind::Group).then(|| policies.for_boundary(visit));
        page.policies = kind.action("Attach*Policy").is_some_and(|action| visit.can(action)).then_some(policies);
    }
    let mut response = visit.show(&page)?;
    // After a conflict, the script replaces the form with this page, which never contains the password.
    if kind == Kind::User && response.status() == StatusCode::CONFLICT {
        *response.status_mut() = StatusCode::BAD_REQUEST;
    }
    Ok(response)
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let name = visit.form.get("name").trim();
    let kind = Kind::parse(visit.action()).ok_or_else(unknown_action)?;
    let memberships: Vec<_> = match kind {
        Kind::User => picked(visit, "group")?.into_iter().map(|group| (name, group)).collect(),
        Kind::Group => picked(visit, "user")?.into_iter().map(|user| (user, name)).collect(),
        Kind::Role | Kind::Policy => Vec::new(),
    };
    let policies = picked_policies(visit, "policy_name").await?;
    let boundary = permissions::picked_boundary(visit).await?;
    let description = form.non_empty("description");
    let created = match kind {
        Kind::User => call!(visit, CreateUserInput { user_name: name, permissions_boundary: boundary }),
        Kind::Group => call!(visit, CreateGroupInput { group_name: name }),
        Kind::Role => call!(
            visit,
            CreateRoleInput {
                role_name: name,
                assume_role_policy_document: trust::from_form(visit)?,
                description: description,
                permissions_boundary: boundary,
            }
        ),
        Kind::Policy => {
            visit.check_draft("managed")?;
            let document = form.lines("policy");
            call!(
                visit,
                CreatePolicyInput { policy_name: name, policy_document: document.as_str(), description: description }
            )
        }
    }?;
    configure(visit, kind, name, &memberships, &policies).await.map_err(|error| {
        partial_failure(
            &format!("The {} {name} was created, but you must finish the setup on its page", kind.name()),
            &error,
        )
    })?;
    let url = kind.link(visit, created[kind.title()]["Arn"].text()).url;
    Ok(redirect_to(&url.unwrap_or_else(|| kind.list_or_start_url(visit)), "created"))
}

/// The password comes last, so that nobody can sign in as a user whose restrictions are missing.
async fn configure(
    visit: &Visit<'_>,
    kind: Kind,
    name: &str,
    memberships: &[(&str, &str)],
    policies: &[String],
) -> Result<(), ApiError> {
    permissions::attach(visit, kind, name, policies).await?;
    for &(user, group) in memberships {
        call!(visit, AddUserToGroupInput { user_name: user, group_name: group })?;
    }
    if kind == Kind::User && visit.form.has("password") {
        let password = visit.form.secret("password");
        let must_change = visit.form.has("must_change");
        call!(
            visit,
            CreateLoginProfileInput { user_name: name, password: password, password_reset_required: must_change }
        )?;
    }
    Ok(())
}
