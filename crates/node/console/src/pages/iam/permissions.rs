//! The policies of a user, group or role: attached, inline, trust policy and permissions boundary.

use api::identity::{
    DeleteRolePermissionsBoundaryInput, DeleteUserPermissionsBoundaryInput, ListGroupsForUserInput,
    PutRolePermissionsBoundaryInput, PutUserPermissionsBoundaryInput, UpdateAssumeRolePolicyInput,
};
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode};

use super::grants::Grants;
use super::identity::{Identity, PickPage, saved};
use super::kind::{Kind, Link, by_kind};
use super::picker::{BUILT_IN_PREFIX, Picker, picked_policies};
use super::{managed_policy, read_section};
use crate::confirmation::Confirmation;
use crate::form::query;
use crate::policy_editor::restrictions::restrictions;
use crate::request::{Visit, call, form_error, input, partial_failure, unknown_action};
use crate::response_tree::{Doc, last_segment};

const MAX_INLINE_POLICIES: i64 = 1_000;

#[derive(Template)]
#[template(path = "person_permissions.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    granted: Grants,
    attached: Doc,
    inline: Doc,
}

impl Page<'_> {
    fn policy_link(&self, policy: &Doc) -> Link {
        Kind::Policy.link(self.visit, policy["PolicyArn"].text())
    }

    fn policy_type(policy: &Doc) -> &'static str {
        if policy["PolicyArn"].text().starts_with(BUILT_IN_PREFIX) { "AWS managed" } else { "Customer managed" }
    }

    fn inline_link(&self, name: &Doc) -> Link {
        let url = format!("{}&{}", self.identity.url("inline"), query([("policy", name.text())]));
        Link { text: name.to_string(), url: self.identity.can("Get*Policy").then_some(url) }
    }
}

#[derive(Template)]
#[template(path = "person_inline.html")]
struct InlinePage<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    /// Empty for a new policy.
    name: &'a str,
    stored: Doc,
}

#[derive(Template)]
#[template(path = "person_trust.html")]
struct TrustPage<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
}

pub(super) async fn list_attached(visit: &Visit<'_>, identity: &Identity<'_>) -> Result<Doc, ApiError> {
    by_kind!(
        identity.kind,
        identity.name(),
        ListAttachedUserPoliciesInput | ListAttachedRolePoliciesInput | ListAttachedGroupPoliciesInput {},
        |input| read_section(visit, Some(identity.arn()), input).await
    )
}

pub(super) async fn list_inline(visit: &Visit<'_>, identity: &Identity<'_>) -> Result<Doc, ApiError> {
    by_kind!(
        identity.kind,
        identity.name(),
        ListUserPoliciesInput | ListRolePoliciesInput | ListGroupPoliciesInput { max_items: MAX_INLINE_POLICIES },
        |input| read_section(visit, Some(identity.arn()), input).await
    )
}

pub(super) async fn show(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let attached = list_attached(visit, &identity).await?;
    let inline = list_inline(visit, &identity).await?;
    let granted = list_grants(visit, &identity).await?;
    visit.show(&Page { visit, identity, granted, attached, inline })
}

/// Includes the grants of a user's groups.
async fn list_grants(visit: &Visit<'_>, identity: &Identity<'_>) -> Result<Grants, ApiError> {
    let groups = match identity.kind {
        Kind::User => {
            read_section(visit, Some(identity.arn()), input!(ListGroupsForUserInput { user_name: identity.name() }))
                .await?
        }
        _ => Doc::Absent,
    };
    let mut holders: Vec<_> =
        groups["Groups"].list().iter().map(|group| format!("group/{}", group["GroupName"])).collect();
    holders.push(identity.qualified_name());
    let mut grants = Grants::load(visit, |_, holder| holders.iter().any(|name| name == holder)).await?;
    if let Some(reason) = groups.error() {
        grants.gap.get_or_insert_with(|| format!("The grants of the user's groups are not shown. {reason}"));
    }
    Ok(grants)
}

pub(super) async fn show_picker(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let attached = list_attached(visit, &identity).await?;
    let picker =
        Picker::of(visit, Kind::Policy, "policy_name").await?.without(&attached["AttachedPolicies"], "PolicyArn");
    let help = "The policies take effect immediately. Their Deny statements override any existing access.";
    visit.show(&PickPage {
        visit,
        identity,
        title: "Attach policies",
        help,
        picker,
        action: "attach",
        parent: "permissions",
    })
}

pub(super) async fn show_boundary_picker(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let picker = Picker::of(visit, Kind::Policy, "policy_name").await?.for_boundary(visit);
    let picker = picker.or_selected(identity.at("PermissionsBoundary").text());
    let help = "A boundary grants nothing. It sets the most that the other policies can grant.";
    visit.show(&PickPage {
        visit,
        identity,
        title: "Set boundary",
        help,
        picker,
        action: "boundary",
        parent: "permissions",
    })
}

pub(super) fn show_trust(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    visit.show(&TrustPage { visit, identity })
}

pub(super) async fn show_inline(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let name = if visit.action() == "put" { visit.form.get("policy_name") } else { visit.query.get("policy") };
    if name.is_empty() {
        return visit.show(&InlinePage { visit, identity, name, stored: Doc::Absent });
    }
    let stored = inline_document(visit, identity.kind, name).await?;
    visit.show(&InlinePage { visit, identity, name, stored })
}

async fn inline_document(visit: &Visit<'_>, kind: Kind, policy: &str) -> Result<Doc, ApiError> {
    let stored = by_kind!(
        kind,
        visit.name(),
        GetUserPolicyInput | GetRolePolicyInput | GetGroupPolicyInput { policy_name: policy },
        |input| visit.call(input).await
    );
    match stored {
        // Someone else has deleted the policy. The editor keeps the draft and says so.
        Err(error) if error.code == ErrorCode::NoSuchEntity && visit.action() == "put" => Ok(Doc::Absent),
        stored => Ok(stored?["PolicyDocument"].clone()),
    }
}

pub(super) async fn submit(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let name = visit.name();
    let policy = visit.form.get("policy_name").trim();
    match visit.action() {
        "detach" | "drop" if !visit.is_confirmed() => return confirm_removal(visit, kind, policy),
        "detach" => detach(visit, kind, name, policy).await?,
        "drop" => delete_inline(visit, kind, name, policy).await?,
        "attach" => {
            let arns = picked_policies(visit, "policy_name").await?;
            if arns.is_empty() {
                return Err(form_error("Select at least one policy."));
            }
            if let Some(confirmation) = Box::pin(review_attachment(visit, kind, &arns)).await? {
                return confirmation.show(visit);
            }
            attach(visit, kind, name, &arns).await?;
        }
        "add" | "put" => return Box::pin(save_inline(visit, kind, policy)).await,
        "trust" if kind == Kind::Role => return Box::pin(save_trust(visit)).await,
        "boundary" | "no-boundary" if kind != Kind::Group => return change_boundary(visit, kind).await,
        _ => return Err(unknown_action()),
    }
    Ok(saved(visit, kind, "permissions"))
}

/// Names those whom an identity's policies apply to.
fn affected(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Group => format!("Every member of {name}"),
        Kind::Role => format!("Every session of {name}"),
        _ => name.to_owned(),
    }
}

/// Returns the page to show first if a policy that the user may read has Deny statements.
async fn review_attachment(visit: &Visit<'_>, kind: Kind, arns: &[String]) -> Result<Option<Confirmation>, ApiError> {
    if visit.is_confirmed() {
        return Ok(None);
    }
    let is_readable = |arn: &&String| ["Get*", "Get*Version"].iter().all(|action| Kind::Policy.can(visit, action, arn));
    let mut denials = Vec::new();
    for arn in arns.iter().filter(is_readable) {
        let found = restrictions("", managed_policy::document(visit, arn).await?.text());
        denials.extend(found.iter().map(|denial| format!("{denial} (in {})", last_segment(arn))));
    }
    let name = visit.name();
    let effect = format!("{} immediately loses the access that these policies deny.", affected(kind, name));
    let confirmation = Confirmation::new(format!("Attach Deny statements to {name}?"), effect, "Attach policies");
    Ok((!denials.is_empty()).then(|| {
        confirmation.items("Changes that can remove access", denials).keep(visit, &["policy_name"]).return_to_form()
    }))
}

fn confirm_removal(visit: &Visit<'_>, kind: Kind, policy: &str) -> Result<Response, ApiError> {
    let name = visit.name();
    let policy = last_segment(policy);
    let affected = affected(kind, name);
    let effect = format!(
        "{affected} immediately loses the access that only this policy grants. Its Deny statements also stop applying."
    );
    let confirmation = match visit.action() {
        "detach" => Confirmation::new(format!("Detach {policy} from {name}?"), effect, "Detach policy")
            .note("The policy is not deleted, and you can attach it again."),
        _ => Confirmation::new(format!("Delete the inline policy {policy}?"), effect, "Delete policy")
            .note("An inline policy cannot be restored."),
    };
    confirmation.keep(visit, &["policy_name"]).show(visit)
}

pub(super) async fn attach(visit: &Visit<'_>, kind: Kind, name: &str, arns: &[String]) -> Result<(), ApiError> {
    for (done, arn) in arns.iter().enumerate() {
        let attached = by_kind!(
            kind,
            name,
            AttachUserPolicyInput | AttachRolePolicyInput | AttachGroupPolicyInput { policy_arn: arn.as_str() },
            |input| visit.call(input).await
        );
        attached.map_err(|error| match done {
            0 => error,
            _ => partial_failure(&format!("Attached {done} of {} policies, but not {arn}", arns.len()), &error),
        })?;
    }
    Ok(())
}

pub(super) async fn detach(visit: &Visit<'_>, kind: Kind, name: &str, arn: &str) -> Result<(), ApiError> {
    by_kind!(
        kind,
        name,
        DetachUserPolicyInput | DetachRolePolicyInput | DetachGroupPolicyInput { policy_arn: arn },
        |input| visit.call(input).await.map(drop)
    )
}

pub(super) async fn delete_inline(visit: &Visit<'_>, kind: Kind, name: &str, policy: &str) -> Result<(), ApiError> {
    by_kind!(
        kind,
        name,
        DeleteUserPolicyInput | DeleteRolePolicyInput | DeleteGroupPolicyInput { policy_name: policy },
        |input| visit.call(input).await.map(drop)
    )
}

async fn save_inline(visit: &Visit<'_>, kind: Kind, policy: &str) -> Result<Response, ApiError> {
    let effect = format!("{} can lose access immediately.", affected(kind, visit.name()));
    let confirmation = Confirmation::new(format!("Save the inline policy {policy}?"), effect, "Save policy");
    if let Some(confirmation) = visit.review_draft(inline_document(visit, kind, policy), confirmation).await? {
        return confirmation.show(visit);
    }
    let document = visit.form.lines("policy");
    let result = by_kind!(
        kind,
        visit.name(),
        PutUserPolicyInput
            | PutRolePolicyInput
            | PutGroupPolicyInput { policy_name: policy, policy_document: document.as_str() },
        |input| visit.save_policy(input).await
    );
    match result {
        Err(error) if error.code == ErrorCode::PreconditionNotMet && visit.action() == "add" => {
            Err(form_error("A policy with this name already exists."))
        }
        result => result.map(|_| saved(visit, kind, "permissions")),
    }
}

async fn save_trust(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let stored = async { Ok(Identity::load(visit, Kind::Role).await?.at("AssumeRolePolicyDocument").clone()) };
    let effect = "Principals that are no longer trusted cannot assume the role from now on. Their applications fail when \
                  their sessions expire.";
    let confirmation = Confirmation::new(format!("Save the trust policy of {name}?"), effect, "Save trust policy");
    if let Some(confirmation) = visit.review_draft(stored, confirmation).await? {
        return confirmation.show(visit);
    }
    let document = visit.form.lines("policy");
    let input = input!(UpdateAssumeRolePolicyInput { role_name: name, policy_document: document.as_str() });
    visit.save_policy(input).await?;
    Ok(saved(visit, Kind::Role, "trust"))
}

/// Returns the ARN of the policy in the boundary picker.
pub(super) async fn picked_boundary(visit: &Visit<'_>) -> Result<Option<String>, ApiError> {
    let mut arns = picked_policies(visit, "boundary").await?;
    if arns.len() > 1 {
        return Err(form_error("Select only one policy as the permissions boundary."));
    }
    Ok(arns.pop())
}

async fn change_boundary(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    let name = visit.name();
    let boundary = picked_boundary(visit).await?;
    if !visit.is_confirmed() {
        let confirmation = match boundary {
            Some(arn) => {
                let policy = last_segment(&arn);
                let effect = format!("{name} immediately loses all access that {policy} does not also allow.");
                Confirmation::new(format!("Set the permissions boundary of {name}?"), effect, "Set boundary")
                    .field("boundary", arn)
            }
            None => {
                let effect = format!("{name} immediately gets all access that its policies grant.");
                Confirmation::new(format!("Remove the permissions boundary of {name}?"), effect, "Remove boundary")
            }
        };
        return confirmation.show(visit);
    }
    match (kind, boundary) {
        (Kind::User, Some(arn)) => {
            call!(visit, PutUserPermissionsBoundaryInput { user_name: name, permissions_boundary: arn })
        }
        (Kind::User, None) => call!(visit, DeleteUserPermissionsBoundaryInput { user_name: name }),
        (_, Some(arn)) => call!(visit, PutRolePermissionsBoundaryInput { role_name: name, permissions_boundary: arn }),
        (_, None) => call!(visit, DeleteRolePermissionsBoundaryInput { role_name: name }),
    }?;
    Ok(saved(visit, kind, "permissions"))
}
