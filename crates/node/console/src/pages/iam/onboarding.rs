//! Adding a person or a service, as `conclave access add-person` and `add-service` do.

use access::Login;
use api::access::RemoveIdentityInput;
use api::identity::{
    AddUserToGroupInput, CreateAccessKeyInput, CreateGroupInput, CreateUserInput, DeleteGroupInput, PutUserPolicyInput,
};
use api::login_profiles::CreateLoginProfileInput;
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode, GroupName, Plaintext};
use zeroize::Zeroizing;

use super::kind::{Kind, Link};
use super::picker::{Picker, picked};
use crate::request::{Visit, call, form_error, partial_failure};

/// Where a service's settings expect the CA certificate.
const INSTALLED_CA: &str = "/etc/conclave/conclave-ca.pem";
const GROUP_NAME_RULE: &str =
    "Nothing was created: a group name has up to 128 letters, digits or any of + = , . @ _ -, and no spaces.";

#[derive(Template)]
#[template(path = "onboarding.html")]
struct Form<'a> {
    visit: &'a Visit<'a>,
    /// `None` for a service.
    groups: Option<Picker>,
}

#[derive(Template)]
#[template(path = "onboarded.html")]
struct NewUser<'a> {
    visit: &'a Visit<'a>,
    name: &'a str,
    link: Link,
    /// A person's one-time password, or a service's settings with its access key.
    credential: Zeroizing<String>,
    /// `None` for a service.
    login_command: Option<String>,
    /// The group that was created for the person.
    new_group: Option<GroupName>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let groups = if visit.page() == "add-person" { Some(Picker::of(visit, Kind::Group, "group").await?) } else { None };
    visit.show(&Form { visit, groups })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.form.get("name").trim();
    let typed_group = visit.form.non_empty("new_group").map(|group| GroupName::parse(&group)).transpose();
    let typed_group = typed_group.map_err(|_| form_error(GROUP_NAME_RULE))?;
    let groups = picked(visit, "group")?;
    call!(visit, CreateUserInput { user_name: name })?;
    let link = Link::to_identity(visit, &format!("user/{name}"));
    let credential = Zeroizing::default();
    let mut user = NewUser { visit, name, link, credential, login_command: None, new_group: None };
    let result = if visit.page() == "add-person" {
        user.set_up_person(&groups, typed_group).await
    } else {
        user.set_up_service().await
    };
    let Err(error) = result else { return visit.show(&user) };
    Err(match user.undo().await {
        Ok(()) => partial_failure("Nothing was created", &error),
        Err(_) => partial_failure(&format!("The user {name} or a new group is left over from a failed setup"), &error),
    })
}

impl NewUser<'_> {
    /// Every form's origin has been checked to be this console.
    fn console_url(&self) -> &str {
        self.visit.head.headers.get(http::header::ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default()
    }

    async fn set_up_person(&mut self, groups: &[&str], typed_group: Option<GroupName>) -> Result<(), ApiError> {
        let Self { visit, name, .. } = *self;
        // A selected group that has been deleted since is not created again, because it would lack its policies.
        for &group in groups {
            call!(visit, AddUserToGroupInput { user_name: name, group_name: group })?;
        }
        if let Some(group) = typed_group {
            match call!(visit, AddUserToGroupInput { user_name: name, group_name: group.as_str() }) {
                Err(error) if error.code == ErrorCode::NoSuchEntity => {
                    call!(visit, CreateGroupInput { group_name: group.as_str() })?;
                    self.new_group = Some(group.clone());
                    call!(visit, AddUserToGroupInput { user_name: name, group_name: group.as_str() })
                }
                joined => joined,
            }?;
        }
        self.credential = access::one_time_password();
        let password = Plaintext::copy_from(self.credential.as_bytes());
        call!(visit, CreateLoginProfileInput { user_name: name, password: password, password_reset_required: true })?;
        let connection = visit.connection(visit.visitor.account);
        let (policy, document) = access::own_credentials_policy(&connection.account);
        call!(visit, PutUserPolicyInput { user_name: name, policy_name: policy, policy_document: document })?;
        self.login_command = Some(connection.login_command(Login::Password(name)));
        Ok(())
    }

    async fn set_up_service(&mut self) -> Result<(), ApiError> {
        let created = call!(self.visit, CreateAccessKeyInput { user_name: self.name })?;
        let id = ("AWS_ACCESS_KEY_ID", created["AccessKey"]["AccessKeyId"].text());
        let secret = ("AWS_SECRET_ACCESS_KEY", created["SecretAccessKey"].text());
        let connection = self.visit.connection(self.visit.visitor.account);
        for (name, value) in connection.service_variables(INSTALLED_CA).into_iter().chain([id, secret]) {
            self.credential.extend([name, "=", value, "\n"]);
        }
        Ok(())
    }

    /// Deletes what was created, so that the form can be submitted again.
    async fn undo(&self) -> Result<(), ApiError> {
        call!(self.visit, RemoveIdentityInput { identity_name: format!("user/{}", self.name) })?;
        if let Some(group) = &self.new_group {
            call!(self.visit, DeleteGroupInput { group_name: group.as_str() })?;
        }
        Ok(())
    }
}
