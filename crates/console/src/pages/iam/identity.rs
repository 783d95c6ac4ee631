//! The details page of a user, role or group.

use api::identity as iam;
use api::login_profiles::{
    CreateLoginProfileInput, DeleteLoginProfileInput, GetLoginProfileInput, UpdateLoginProfileInput,
};
use api::mfa_devices::{
    CreateVirtualMFADeviceInput, DeactivateMFADeviceInput, DeleteVirtualMFADeviceInput, EnableMFADeviceInput,
    ListMFADevicesInput,
};
use api::sessions::{RevokeRoleSessionsInput, RevokeUserSessionsInput};
use askama::Template;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use types::{ApiError, ErrorCode};

use super::grant_access::show_new_key;
use super::identities::person_url;
use super::managed_policy;
use crate::request::{
    Visit, call, call_optional, form_error, inline_error, partial_failure, redirect_to, unknown_action,
};
use crate::response_tree::Doc;

/// Calls the user, role or group variant of an operation, depending on the page.
macro_rules! call_by_kind {
    ($visit:expr, $user:ident | $role:ident | $group:ident { $($members:tt)* }) => {
        match $visit.query.get("kind") {
            "user" => call!($visit, iam::$user { user_name: $visit.name(), $($members)* }),
            "role" => call!($visit, iam::$role { role_name: $visit.name(), $($members)* }),
            _ => call!($visit, iam::$group { group_name: $visit.name(), $($members)* }),
        }
    };
}

#[derive(Template)]
#[template(path = "person.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    kind: &'a str,
    /// The user, role or group itself.
    own: Doc,
    members: Doc,
    attached: Doc,
    inline_names: Doc,
    /// Inline policies by name.
    inline: Vec<(String, Doc)>,
    of_user: UserDetails,
}

#[derive(Default)]
struct UserDetails {
    groups: Doc,
    listed_keys: Doc,
    /// Each access key, with details of when it was last used.
    keys: Vec<(Doc, Doc)>,
    password: Doc,
    devices: Doc,
}

#[derive(Template)]
#[template(path = "mfa.html")]
struct MfaPage<'a> {
    visit: &'a Visit<'a>,
    serial: &'a str,
    /// The seed and its base64-encoded QR code. `None` when prompting for the codes again.
    seed: Option<(&'a str, String)>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let kind = visit.query.get("kind");
    match kind {
        "policy" => return managed_policy::show(visit).await,
        "user" if visit.action() == "enable-mfa" => {
            return visit.show(&MfaPage { visit, serial: visit.form.get("serial"), seed: None });
        }
        "user" | "role" | "group" => {}
        _ => return Err(ApiError::new(ErrorCode::NotFound, "This page does not exist.")),
    }
    let found = call_by_kind!(visit, GetUserInput | GetRoleInput | GetGroupInput {})?;
    let attached = inline_error(call_by_kind!(
        visit,
        ListAttachedUserPoliciesInput | ListAttachedRolePoliciesInput | ListAttachedGroupPoliciesInput {}
    ))?;
    let names =
        inline_error(call_by_kind!(visit, ListUserPoliciesInput | ListRolePoliciesInput | ListGroupPoliciesInput {}))?;
    let mut inline = Vec::new();
    for policy in names["PolicyNames"].list().iter().map(Doc::text) {
        let got = inline_error(call_by_kind!(
            visit,
            GetUserPolicyInput | GetRolePolicyInput | GetGroupPolicyInput { policy_name: policy }
        ))?;
        inline.push((policy.to_owned(), got));
    }
    let of_user = if kind == "user" { user_details(visit).await? } else { UserDetails::default() };
    visit.show(&Page {
        visit,
        kind,
        own: found[kind].clone(),
        members: found["Users"].clone(),
        attached,
        inline_names: names,
        inline,
        of_user,
    })
}

async fn user_details(visit: &Visit<'_>) -> Result<UserDetails, ApiError> {
    let (name, mut keys) = (visit.name(), Vec::new());
    let listed_keys = call_optional!(visit, iam::ListAccessKeysInput { user_name: name })?;
    for key in listed_keys["AccessKeyMetadata"].list() {
        keys.push((
            key.clone(),
            call_optional!(visit, iam::GetAccessKeyLastUsedInput { access_key_id: key["AccessKeyId"].text() })?,
        ));
    }
    let password = call!(visit, GetLoginProfileInput { user_name: name });
    Ok(UserDetails {
        groups: call_optional!(visit, iam::ListGroupsForUserInput { user_name: name })?,
        listed_keys,
        keys,
        password: inline_error(
            password.or_else(|error| if error.code == ErrorCode::NoSuchEntity { Ok(Doc::Absent) } else { Err(error) }),
        )?,
        devices: call_optional!(visit, ListMFADevicesInput { user_name: name })?,
    })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name, document) = (&visit.form, visit.name(), visit.form.lines("policy"));
    let (policy, document) = (form.get("policy_name").trim(), document.as_str());
    match visit.action() {
        "attach" => {
            let arn = policy_arn(visit, policy).await;
            call_by_kind!(
                visit,
                AttachUserPolicyInput | AttachRolePolicyInput | AttachGroupPolicyInput { policy_arn: arn }
            )
        }
        "detach" => call_by_kind!(
            visit,
            DetachUserPolicyInput | DetachRolePolicyInput | DetachGroupPolicyInput { policy_arn: policy }
        ),
        "put" | "add" => {
            match call_by_kind!(
                visit,
                GetUserPolicyInput | GetRolePolicyInput | GetGroupPolicyInput { policy_name: policy }
            ) {
                Ok(_) if visit.action() == "add" => return Err(form_error("A policy with this name already exists.")),
                Ok(stored) => visit.ensure_based_on(&stored["PolicyDocument"])?,
                Err(error) if visit.action() == "add" && error.code == ErrorCode::NoSuchEntity => {}
                Err(error) => return Err(error),
            }
            call_by_kind!(
                visit,
                PutUserPolicyInput
                    | PutRolePolicyInput
                    | PutGroupPolicyInput { policy_name: policy, policy_document: document }
            )
        }
        "drop" => call_by_kind!(
            visit,
            DeleteUserPolicyInput | DeleteRolePolicyInput | DeleteGroupPolicyInput { policy_name: policy }
        ),
        "trust" => {
            let stored = call!(visit, iam::GetRoleInput { role_name: name })?;
            visit.ensure_based_on(&stored["Role"]["AssumeRolePolicyDocument"])?;
            call!(visit, iam::UpdateAssumeRolePolicyInput { role_name: name, policy_document: document })
        }
        "version" => managed_policy::save(visit, document).await,
        "join" => call!(
            visit,
            iam::AddUserToGroupInput { user_name: form.get("user").trim(), group_name: form.get("group").trim() }
        ),
        "leave" => {
            call!(visit, iam::RemoveUserFromGroupInput { user_name: form.get("user"), group_name: form.get("group") })
        }
        "revoke" if visit.query.get("kind") == "role" => call!(visit, RevokeRoleSessionsInput { role_name: name }),
        "revoke" => call!(visit, RevokeUserSessionsInput { user_name: name }),
        "delete" => return delete(visit).await,
        _ => return submit_credentials(visit).await,
    }?;
    Ok(visit.redirect_back("saved"))
}

/// Resolves a policy name or ARN to an ARN. The account's own policies take precedence over built-in ones.
async fn policy_arn(visit: &Visit<'_>, given: &str) -> String {
    let built_in = format!("arn:aws:iam::aws:policy/{given}");
    let own = format!("arn:aws:iam::{}:policy/{given}", visit.visitor.account);
    let is_missing = |error: ApiError| error.code == ErrorCode::NoSuchEntity;
    match given.starts_with("arn:") {
        true => given.to_owned(),
        false if call!(visit, iam::GetPolicyInput { policy_arn: own.as_str() }).is_err_and(is_missing) => built_in,
        false => own,
    }
}

async fn delete(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if visit.form.get("confirm").trim() != "delete" {
        return Err(form_error("Type “delete” to confirm. Nothing was deleted."));
    }
    match visit.query.get("kind") {
        "policy" => managed_policy::delete(visit).await,
        _ => call_by_kind!(visit, DeleteUserInput | DeleteRoleInput | DeleteGroupInput {}),
    }?;
    Ok(redirect_to(&format!("/people{}", visit.query.with("name", "")), "deleted"))
}

async fn submit_credentials(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.name());
    let (key, serial, must_change) = (form.get("key"), form.get("serial"), form.has("must_change"));
    match visit.action() {
        "new-key" => {
            return show_new_key(
                visit,
                &call!(visit, iam::CreateAccessKeyInput { user_name: name })?,
                None,
                &person_url("user", name),
            );
        }
        "Active" | "Inactive" => {
            call!(visit, iam::UpdateAccessKeyInput { user_name: name, access_key_id: key, status: visit.action() })
        }
        "delete-key" => call!(visit, iam::DeleteAccessKeyInput { user_name: name, access_key_id: key }),
        "first-password" => call!(
            visit,
            CreateLoginProfileInput {
                user_name: name,
                password: form.secret("password"),
                password_reset_required: must_change
            }
        ),
        "password" => call!(
            visit,
            UpdateLoginProfileInput {
                user_name: name,
                password: form.secret("password"),
                password_reset_required: must_change
            }
        ),
        "no-password" => call!(visit, DeleteLoginProfileInput { user_name: name }),
        "new-mfa" => {
            let created = create_mfa_device(visit).await?;
            let seed =
                (created["Base32StringSeed"].text(), STANDARD.encode(created["QRCodePNG"].bytes().unwrap_or_default()));
            return visit.show(&MfaPage { visit, serial: created["SerialNumber"].text(), seed: Some(seed) });
        }
        "enable-mfa" => call!(
            visit,
            EnableMFADeviceInput {
                user_name: name,
                serial_number: serial,
                authentication_code1: form.secret("first"),
                authentication_code2: form.secret("second"),
            }
        ),
        "remove-mfa" => {
            call!(visit, DeactivateMFADeviceInput { user_name: name, serial_number: serial })?;
            let deleted = call!(visit, DeleteVirtualMFADeviceInput { serial_number: serial });
            deleted.map_err(|error| partial_failure("The device was deactivated, but not deleted", &error))
        }
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}

/// Creates a virtual MFA device. Device names must be unique in the account, so the user name is used as a prefix.
async fn create_mfa_device(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    let name = format!("{}-{}", visit.name(), visit.form.get("device").trim());
    let create = async || call!(visit, CreateVirtualMFADeviceInput { virtual_mfa_device_name: name.as_str() });
    match create().await {
        // Replace a device that was never activated. Deleting an active one fails.
        Err(error) if error.code == ErrorCode::EntityAlreadyExists => {
            let serial = format!("arn:aws:iam::{}:mfa/{name}", visit.visitor.account);
            call!(visit, DeleteVirtualMFADeviceInput { serial_number: serial }).map_err(|_| error)?;
            create().await
        }
        made => made,
    }
}
