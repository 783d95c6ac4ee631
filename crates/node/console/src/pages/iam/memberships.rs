//! Group memberships, shown as a user's groups or as a group's users.

use api::identity::{AddUserToGroupInput, ListGroupsForUserInput, RemoveUserFromGroupInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::ApiError;

use super::identity::{Identity, PickPage, saved};
use super::kind::{Kind, Link};
use super::picker::{Picker, picked};
use super::read_section;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, form_error, input, partial_failure};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "person_groups.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    /// The kind of the listed identities.
    other: Kind,
    listed: Doc,
}

impl Page<'_> {
    fn link(&self, entry: &Doc) -> Link {
        self.other.link(self.visit, entry["Arn"].text())
    }

    fn row(&self, entry: &Doc) -> u64 {
        self.visit.row_of(&format!("{}/{}", self.other.name(), entry["Arn"].last_part()))
    }

    fn can_add(&self) -> bool {
        if self.other == Kind::Group {
            self.visit.can(Action::AddUserToGroup)
        } else {
            self.identity.can("AddUserToGroup")
        }
    }

    /// Memberships are authorized on the group.
    fn can_remove(&self, entry: &Doc) -> bool {
        let group = if self.other == Kind::Group { entry["Arn"].text() } else { self.identity.arn() };
        self.visit.can_on_arn(Action::RemoveUserFromGroup, group)
    }
}

/// Returns a response that lists a user's `Groups` or a group's `Users`.
pub(super) async fn list(visit: &Visit<'_>, identity: &Identity<'_>) -> Result<Doc, ApiError> {
    if identity.kind == Kind::Group {
        return Ok(identity.response.clone());
    }
    read_section(visit, Some(identity.arn()), input!(ListGroupsForUserInput { user_name: identity.name() })).await
}

pub(super) async fn show(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let listed = list(visit, &identity).await?;
    let other = if identity.kind == Kind::User { Kind::Group } else { Kind::User };
    visit.show(&Page { visit, identity, other, listed })
}

pub(super) async fn show_picker(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let (other, name_field, title, parent) = match identity.kind {
        Kind::User => (Kind::Group, "GroupName", "Add to groups", "groups"),
        _ => (Kind::User, "UserName", "Add users", "members"),
    };
    let present = list(visit, &identity).await?;
    let picker = Picker::of(visit, other, other.name()).await?.without(&present[other.plural()], name_field);
    let help = "A group's policies apply to its users immediately. Their Deny statements override any existing access.";
    visit.show(&PickPage { visit, identity, title, help, picker, action: "join", parent })
}

pub(super) async fn join(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let (field, tab) = if kind == Kind::User { ("group", "groups") } else { ("user", "members") };
    let others = picked(visit, field)?;
    if others.is_empty() {
        return Err(form_error(format!("Select at least one {field}.")));
    }
    for (done, &other) in others.iter().enumerate() {
        let (user, group) = if kind == Kind::User { (visit.name(), other) } else { (other, visit.name()) };
        call!(visit, AddUserToGroupInput { user_name: user, group_name: group }).map_err(|error| match done {
            0 => error,
            _ => partial_failure(&format!("Added {done} of {} {field}s, but not {other}", others.len()), &error),
        })?;
    }
    Ok(saved(visit, kind, tab))
}

pub(super) async fn leave(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let user = visit.form.get("user");
    let group = visit.form.get("group");
    if !visit.is_confirmed() {
        let effect = format!(
            "{user} immediately loses the access that only this group grants. Its Deny statements also stop applying."
        );
        let confirmation = Confirmation::new(format!("Remove {user} from {group}?"), effect, "Remove from group");
        return confirmation.keep(visit, &["user", "group", "row"]).show(visit);
    }
    let row = if kind == Kind::User { format!("group/{group}") } else { format!("user/{user}") };
    visit.call_on_row(&row, input!(RemoveUserFromGroupInput { user_name: user, group_name: group })).await?;
    Ok(visit.redirect_back("saved"))
}
