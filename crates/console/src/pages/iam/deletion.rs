//! Deleting a user, group or role together with everything that IAM requires to be removed first.
//!
//! The deletion takes several writes. It starts only if the user can see and remove every dependency, so that a missing
//! permission does not leave an identity half deleted.

use api::identity::{
    DeleteAccessKeyInput, ListCertificateBindingsInput, RemoveUserFromGroupInput, UnbindCertificateInput,
};
use api::login_profiles::DeleteLoginProfileInput;
use axum::response::Response;
use types::{ApiError, ErrorCode, Principal};

use super::identity::Identity;
use super::kind::{Kind, by_kind};
use super::{credentials, memberships, permissions, read_section};
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, form_error, input, partial_failure, redirect_to};
use crate::response_tree::{Doc, last_segment};

const MAX_CERTIFICATES: i64 = 1_000;

enum Dependency {
    AccessKey(String),
    Password,
    Certificate(String),
    MfaDevice(String),
    Membership { user: String, group_arn: String },
    AttachedPolicy(String),
    InlinePolicy(String),
}

impl Dependency {
    async fn describe(&self, visit: &Visit<'_>, kind: Kind) -> Result<String, ApiError> {
        Ok(match self {
            Self::AccessKey(id) => format!("Access key {id}: {}", credentials::describe_last_use(visit, id).await?),
            Self::Password => "Console password".to_owned(),
            Self::Certificate(uri) => format!("Client certificate {uri}"),
            Self::MfaDevice(serial) => format!("MFA device {}", last_segment(serial)),
            Self::Membership { user, .. } if kind == Kind::Group => format!("Membership of {user}"),
            Self::Membership { group_arn, .. } => format!("Membership in {}", last_segment(group_arn)),
            Self::AttachedPolicy(arn) => format!("Attachment of the policy {}", last_segment(arn)),
            Self::InlinePolicy(name) => format!("Inline policy {name}"),
        })
    }

    /// Returns the [actions](Kind::action) that the removal needs, each with its resource.
    fn actions<'a>(&'a self, owner: &'a str) -> Vec<(&'static str, &'a str)> {
        match self {
            Self::AccessKey(_) => vec![("DeleteAccessKey", owner)],
            Self::Password => vec![("DeleteLoginProfile", owner)],
            Self::Certificate(_) => vec![("UnbindCertificate", owner)],
            Self::MfaDevice(serial) => vec![("DeactivateMFADevice", owner), ("DeleteVirtualMFADevice", serial)],
            Self::Membership { group_arn, .. } => vec![("RemoveUserFromGroup", group_arn)],
            Self::AttachedPolicy(_) => vec![("Detach*Policy", owner)],
            Self::InlinePolicy(_) => vec![("Delete*Policy", owner)],
        }
    }

    async fn remove(&self, visit: &Visit<'_>, kind: Kind, name: &str) -> Result<(), ApiError> {
        match self {
            Self::AccessKey(id) => call!(visit, DeleteAccessKeyInput { user_name: name, access_key_id: id.as_str() }),
            Self::Password => call!(visit, DeleteLoginProfileInput { user_name: name }),
            Self::Certificate(uri) => call!(visit, UnbindCertificateInput { certificate_uri: uri.as_str() }),
            Self::MfaDevice(serial) => credentials::remove_device(visit, name, serial).await,
            Self::Membership { user, group_arn } => {
                call!(visit, RemoveUserFromGroupInput { user_name: user.as_str(), group_name: last_segment(group_arn) })
            }
            Self::AttachedPolicy(arn) => return permissions::detach(visit, kind, name, arn).await,
            Self::InlinePolicy(policy) => return permissions::delete_inline(visit, kind, name, policy).await,
        }
        .map(drop)
    }
}

/// An identity's dependencies. Credentials come before policies, so that no credential outlives a Deny statement.
#[derive(Default)]
struct Inventory {
    dependencies: Vec<Dependency>,
    /// Why the list may be incomplete.
    gap: Option<String>,
}

impl Inventory {
    async fn of(visit: &Visit<'_>, identity: &Identity<'_>) -> Result<Self, ApiError> {
        let mut inventory = Self::default();
        let (name, arn) = (identity.name(), identity.arn());
        if identity.kind != Kind::Group {
            let input = input!(ListCertificateBindingsInput { max_items: MAX_CERTIFICATES });
            let session = format!("arn:aws:sts::{}:assumed-role/{name}/", visit.visitor.account);
            inventory.add(&read_section(visit, None, input).await?, "Bindings", |binding| {
                let principal = binding["PrincipalArn"].text();
                let is_own = principal == arn || (identity.kind == Kind::Role && principal.starts_with(&session));
                is_own.then(|| Dependency::Certificate(binding["CertificateUri"].to_string()))
            });
        }
        if identity.kind == Kind::User {
            inventory.add_user_details(visit, identity).await?;
        } else if identity.kind == Kind::Group {
            inventory.add(&identity.response, "Users", |user| {
                Some(Dependency::Membership { user: user["UserName"].to_string(), group_arn: arn.to_owned() })
            });
        }
        inventory.add(&permissions::list_attached(visit, identity).await?, "AttachedPolicies", |policy| {
            Some(Dependency::AttachedPolicy(policy["PolicyArn"].to_string()))
        });
        inventory.add(&permissions::list_inline(visit, identity).await?, "PolicyNames", |policy| {
            Some(Dependency::InlinePolicy(policy.to_string()))
        });
        Ok(inventory)
    }

    async fn add_user_details(&mut self, visit: &Visit<'_>, user: &Identity<'_>) -> Result<(), ApiError> {
        self.add(&credentials::list_keys(visit, user).await?, "AccessKeyMetadata", |key| {
            Some(Dependency::AccessKey(key["AccessKeyId"].to_string()))
        });
        let profile = credentials::login_profile(visit, user).await?;
        self.note_gap(&profile);
        self.dependencies.extend(profile.is_present().then_some(Dependency::Password));
        self.add(&credentials::list_devices(visit, user).await?, "MFADevices", |device| {
            Some(Dependency::MfaDevice(device["SerialNumber"].to_string()))
        });
        self.add(&memberships::list(visit, user).await?, "Groups", |group| {
            Some(Dependency::Membership { user: user.name().to_owned(), group_arn: group["Arn"].to_string() })
        });
        Ok(())
    }

    fn add(&mut self, response: &Doc, list: &str, dependency: impl Fn(&Doc) -> Option<Dependency>) {
        self.note_gap(response);
        self.dependencies.extend(response[list].list().iter().filter_map(dependency));
    }

    fn note_gap(&mut self, response: &Doc) {
        if let Some(reason) = response.error() {
            self.gap = Some(reason.to_owned());
        } else if response["Marker"].is_present() {
            self.gap = Some("There are too many to remove at once.".to_owned());
        }
    }

    /// Fails unless all dependencies can be removed. If none is known, the service decides.
    fn check_removable(&self, visit: &Visit<'_>, identity: &Identity<'_>) -> Result<(), ApiError> {
        let kind = identity.kind;
        if self.dependencies.is_empty() {
            return Ok(());
        }
        let blocked =
            format!("Nothing was deleted. Remove the {}'s credentials, memberships and policies first.", kind.name());
        if let Some(gap) = &self.gap {
            return Err(form_error(format!("{blocked} The console cannot list them all. {gap}")));
        }
        let needed = self.dependencies.iter().flat_map(|dependency| dependency.actions(identity.arn()));
        match needed.chain([("Delete*", identity.arn())]).find(|(action, arn)| !kind.can(visit, action, arn)) {
            None => Ok(()),
            Some((action, _)) => {
                let action = action.replace('*', kind.title());
                Err(ApiError::new(
                    ErrorCode::AccessDenied,
                    format!("{blocked} You are not authorized to perform: iam:{action}."),
                ))
            }
        }
    }
}

pub(super) async fn submit(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let identity = Identity::load(visit, kind).await?;
    let name = identity.name();
    let is_self = match &visit.visitor.principal {
        Principal::User(user) => kind == Kind::User && user.name.as_str() == name,
        Principal::Session(session) => kind == Kind::Role && session.role_name.as_str() == name,
        Principal::Root(_) | Principal::System => false,
    };
    if is_self {
        return Err(form_error(format!("You cannot delete the {} that you are signed in with.", kind.name())));
    }
    let inventory = Inventory::of(visit, &identity).await?;
    inventory.check_removable(visit, &identity)?;
    if !visit.has_typed(name) {
        return confirm(visit, &identity, &inventory).await;
    }
    // Otherwise a session could outlive a Deny statement while the policies are being removed.
    if !inventory.dependencies.is_empty() && identity.can("Revoke*Sessions") {
        credentials::revoke(visit, kind, name).await?;
    }
    let total = inventory.dependencies.len();
    let stopped = |done: usize, error: ApiError| match done {
        0 => error,
        _ => {
            partial_failure(&format!("Removed {done} of {total} items, but did not delete the {}", kind.name()), &error)
        }
    };
    for (done, dependency) in inventory.dependencies.iter().enumerate() {
        dependency.remove(visit, kind, name).await.map_err(|error| stopped(done, error))?;
    }
    by_kind!(kind, name, DeleteUserInput | DeleteRoleInput | DeleteGroupInput {}, |input| visit.call(input).await)
        .map_err(|error| stopped(total, error))?;
    Ok(redirect_to(&kind.list_or_start_url(visit), "deleted"))
}

async fn confirm(visit: &Visit<'_>, identity: &Identity<'_>, inventory: &Inventory) -> Result<Response, ApiError> {
    let (kind, name) = (identity.kind, identity.name());
    let effect = match kind {
        Kind::User => {
            "The user's credentials and sessions stop working immediately. Applications that use them can no longer read secrets."
        }
        Kind::Role => {
            "The role's sessions stop working immediately, and nobody can assume it. Applications that use it can no longer read secrets."
        }
        _ => {
            "The group's users immediately lose the access that only this group grants. Its Deny statements also stop applying."
        }
    };
    let mut confirmation =
        Confirmation::new(format!("Delete the {} {name}?", kind.name()), effect, format!("Delete {}", kind.name()))
            .note("This cannot be undone.")
            .require_typing(name);
    let mut items = Vec::new();
    for dependency in &inventory.dependencies {
        items.push(dependency.describe(visit, kind).await?);
    }
    if !items.is_empty() {
        confirmation = confirmation.items("Also removed", items);
    }
    confirmation.show(visit)
}
