//! The details page of a user, group, role or policy: its header, and routing to its tabs.
//!
//! Each tab reads only what it shows, which keeps the audit trail short.

use api::identity::{GetGroupInput, GetPolicyInput, GetRoleInput, GetUserInput};
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode};

use super::kind::{Kind, Link};
use super::picker::{BUILT_IN_PREFIX, Picker};
use super::{credentials, deletion, grants, managed_policy, memberships, permissions};
use crate::request::{Visit, call, redirect_to, unknown_action};
use crate::response_tree::Doc;

/// The number of members on one page of a group.
const MEMBERS_PER_PAGE: i64 = 200;

/// The data shared by all tabs.
pub(super) struct Identity<'a> {
    visit: &'a Visit<'a>,
    pub(super) kind: Kind,
    /// The response of GetUser, GetGroup, GetRole or GetPolicy.
    pub(super) response: Doc,
}

impl<'a> Identity<'a> {
    pub(super) async fn load(visit: &'a Visit<'a>, kind: Kind) -> Result<Self, ApiError> {
        let name = visit.name();
        let response = match kind {
            Kind::User => call!(visit, GetUserInput { user_name: name }),
            Kind::Role => call!(visit, GetRoleInput { role_name: name }),
            Kind::Policy => call!(visit, GetPolicyInput { policy_arn: name }),
            Kind::Group => {
                let marker = visit.query.non_empty("after");
                call!(visit, GetGroupInput { group_name: name, marker: marker, max_items: MEMBERS_PER_PAGE })
            }
        }?;
        Ok(Self { visit, kind, response })
    }

    pub(super) fn at(&self, field: &str) -> &Doc {
        &self.response[self.kind.title()][field]
    }

    pub(super) fn description(&self) -> &Doc {
        self.response[self.kind.title()].if_declared("Description")
    }

    pub(super) fn arn(&self) -> &str {
        self.at("Arn").text()
    }

    pub(super) fn name(&self) -> &str {
        self.at("Arn").last_part()
    }

    pub(super) fn qualified_name(&self) -> String {
        format!("{}/{}", self.kind.name(), self.name())
    }

    /// Returns whether the user could perform an [action](Kind::action) on this identity.
    pub(super) fn can(&self, pattern: &str) -> bool {
        self.kind.can(self.visit, pattern, self.arn())
    }

    pub(super) fn is_built_in(&self) -> bool {
        self.arn().starts_with(BUILT_IN_PREFIX)
    }

    pub(super) fn boundary(&self) -> Option<Link> {
        let boundary = self.at("PermissionsBoundary");
        boundary.is_present().then(|| Kind::Policy.link(self.visit, boundary.text()))
    }

    pub(super) fn url(&self, tab: &str) -> String {
        tab_url(self.visit, self.kind, tab)
    }

    pub(super) const fn tabs(&self) -> &'static [(&'static str, &'static str)] {
        match self.kind {
            Kind::User => &[
                ("permissions", "Permissions"),
                ("groups", "Groups"),
                ("keys", "Access keys"),
                ("sign-in", "Password and MFA"),
            ],
            Kind::Group => &[("permissions", "Permissions"), ("members", "Users")],
            Kind::Role => &[("permissions", "Permissions"), ("trust", "Trust relationships")],
            Kind::Policy => &[("permissions", "Permissions"), ("entities", "Entities attached")],
        }
    }

    /// Returns whether the current view is `tab`, or one of its forms.
    pub(super) fn is_current(&self, tab: &str) -> bool {
        let view = match view(self.visit) {
            "join" if self.kind == Kind::User => "groups",
            "join" => "members",
            view => view,
        };
        tab == if self.tabs().iter().any(|(known, _)| *known == view) { view } else { "permissions" }
    }
}

/// A form that adds policies, groups or users to an identity.
#[derive(Template)]
#[template(path = "person_pick.html")]
pub(super) struct PickPage<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) identity: Identity<'a>,
    /// Also the label of the button.
    pub(super) title: &'static str,
    pub(super) help: &'static str,
    pub(super) picker: Picker,
    pub(super) action: &'static str,
    /// The tab to return to.
    pub(super) parent: &'static str,
}

pub(super) fn tab_url(visit: &Visit<'_>, kind: Kind, tab: &str) -> String {
    format!("{}&tab={tab}", kind.url(visit.name()))
}

/// Redirects to a tab after a successful change.
pub(super) fn saved(visit: &Visit<'_>, kind: Kind, tab: &str) -> Response {
    redirect_to(&tab_url(visit, kind, tab), "saved")
}

/// Returns the tab or form to display. A rejected policy returns to its editor, wherever it was posted.
fn view<'a>(visit: &'a Visit<'_>) -> &'a str {
    match visit.action() {
        "add" | "put" => "inline",
        "trust" => "trust",
        _ => visit.query.get("tab"),
    }
}

fn requested_kind(visit: &Visit<'_>) -> Result<Kind, ApiError> {
    Kind::parse(visit.query.get("kind")).ok_or_else(|| ApiError::new(ErrorCode::NotFound, "This page does not exist."))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let identity = Identity::load(visit, requested_kind(visit)?).await?;
    match (identity.kind, view(visit)) {
        (Kind::Policy, "entities") => managed_policy::show_entities(visit, identity).await,
        (Kind::Policy, _) => managed_policy::show(visit, identity).await,
        (Kind::User, "keys") => credentials::show_keys(visit, identity).await,
        (Kind::User, "sign-in") => credentials::show_sign_in(visit, identity).await,
        (Kind::User, "groups") | (Kind::Group, "members") => memberships::show(visit, identity).await,
        (Kind::User | Kind::Group, "join") => memberships::show_picker(visit, identity).await,
        (Kind::Role, "trust") => permissions::show_trust(visit, identity),
        (Kind::User | Kind::Role, "boundary") => permissions::show_boundary_picker(visit, identity).await,
        (_, "attach") => permissions::show_picker(visit, identity).await,
        (_, "inline") => permissions::show_inline(visit, identity).await,
        _ => permissions::show(visit, identity).await,
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let kind = requested_kind(visit)?;
    match (kind, visit.action()) {
        (Kind::Policy, "version") => Box::pin(managed_policy::save(visit)).await,
        (Kind::Policy, "delete") => managed_policy::delete(visit).await,
        (Kind::Policy, _) => Err(unknown_action()),
        (_, "revoke-grant") => grants::revoke(visit).await,
        (_, "delete") => Box::pin(deletion::submit(visit, kind)).await,
        (_, "attach" | "detach" | "add" | "put" | "drop" | "trust" | "boundary" | "no-boundary") => {
            Box::pin(permissions::submit(visit, kind)).await
        }
        (Kind::User | Kind::Group, "join") => memberships::join(visit, kind).await,
        (Kind::User | Kind::Group, "leave") => memberships::leave(visit, kind).await,
        (Kind::User | Kind::Role, "revoke") => credentials::revoke_sessions(visit, kind).await,
        (Kind::User, _) => Box::pin(credentials::submit(visit)).await,
        _ => Err(unknown_action()),
    }
}
