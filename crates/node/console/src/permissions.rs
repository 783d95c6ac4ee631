//! Tells pages what the user could do, so that they can omit links and buttons that would be denied.
//!
//! These are predictions from the service, which still authorizes every operation. Asking adds no audit record.

use std::sync::atomic::Ordering;

use api::{Operation, Slot};
use service::{Action, Parameter, Permission, Request, Resource};

use crate::request::Visit;

/// Any one of these actions makes a secret's page useful.
const SECRET_PAGE_ACTIONS: [Action; 3] = [Action::DescribeSecret, Action::GetSecretValue, Action::PutSecretValue];

impl Visit<'_> {
    /// Returns whether the user could perform `action` on at least one resource.
    pub(crate) fn can(&self, action: Action) -> bool {
        self.is_allowed(self.permissions.check(action, Resource::Any))
    }

    /// Like [`Self::can`], for the secret with this name or ARN. Includes the permission to use its KMS key.
    pub(crate) fn can_on_secret(&self, action: Action, secret: &str) -> bool {
        self.is_allowed(self.permissions.check(action, Resource::Secret(secret)))
    }

    /// Like [`Self::can`], for the KMS key with this ID, alias or ARN.
    pub(crate) fn can_on_key(&self, action: Action, key: &str) -> bool {
        self.is_allowed(self.permissions.check(action, Resource::Key(key)))
    }

    /// Like [`Self::can`], for an IAM identity, a policy, an MFA device, an alarm or a topic.
    pub(crate) fn can_on_arn(&self, action: Action, arn: &str) -> bool {
        self.is_allowed(self.permissions.check(action, Resource::Arn(arn)))
    }

    /// Returns why a request for `action` on `resource` that has `parameter` would be denied, if it would be.
    pub(crate) fn denial(&self, action: Action, resource: Resource<'_>, parameter: Parameter<'_>) -> Option<String> {
        let is_allowed = self.is_allowed(self.permissions.check_with(action, resource, parameter));
        (!is_allowed).then(|| self.permissions.denial(action, resource, parameter).message.into_owned())
    }

    /// Returns whether the page of the secret with this name or ARN offers the user anything.
    pub(crate) fn can_open_secret(&self, secret: &str) -> bool {
        self.is_allowed(self.best_permission(&SECRET_PAGE_ACTIONS, Resource::Secret(secret)))
    }

    /// Returns whether searches must be limited to the secrets that the user may describe.
    pub(crate) fn searches_accessible_only(&self) -> bool {
        !self.can(Action::ListSecrets)
    }

    /// Returns the best permission that the user has for any of `actions`.
    pub(crate) fn best_permission(&self, actions: &[Action], resource: Resource<'_>) -> Permission {
        let mut best = Permission::Denied;
        for action in actions {
            best = best.max(self.permissions.check(*action, resource));
            if best == Permission::Allowed {
                break;
            }
        }
        best
    }

    /// Returns whether `permission` allows an action now. If an MFA code would help, the page offers to enter one.
    pub(crate) fn is_allowed(&self, permission: Permission) -> bool {
        self.lacks_mfa.fetch_or(permission == Permission::NeedsMfa, Ordering::Relaxed);
        permission == Permission::Allowed
    }

    /// Returns whether anything on this page was withheld or denied only because the session has no recent MFA code.
    pub(crate) fn needs_mfa(&self) -> bool {
        self.lacks_mfa.load(Ordering::Relaxed)
    }

    /// Returns whether the user has an MFA device or may add one.
    pub(crate) fn can_use_mfa(&self) -> bool {
        self.permissions.has_mfa_device() || self.enrolment_permission() == Permission::Allowed
    }

    /// Returns the user's permission to add an MFA device of their own.
    pub(crate) fn enrolment_permission(&self) -> Permission {
        let enable = self.permissions.check(Action::EnableMFADevice, Resource::Arn(&self.visitor.principal.arn()));
        enable.min(self.permissions.check(Action::CreateVirtualMFADevice, Resource::Any))
    }
}

/// The action and resource of a request, retained to find out whether an MFA code would lift a denial.
pub(crate) struct Attempt {
    action: Action,
    /// The name and value of the request field that identifies the resource.
    target: Option<(&'static str, String)>,
}

impl Attempt {
    pub(crate) fn of(operation: &Operation, request: &mut Request) -> Self {
        let target = operation.request.fields.iter().enumerate().find_map(|(index, field)| {
            match (field.name, request.input().slot(index)?) {
                ("SecretId" | "KeyId" | "RoleArn", Slot::Text(Some(value))) => Some((field.name, value.clone())),
                _ => None,
            }
        });
        Self { action: request.action(), target }
    }

    /// Notes that the request was denied.
    pub(crate) fn denied(&self, visit: &Visit<'_>) {
        let resource = match &self.target {
            Some(("SecretId", id)) if self.action.name().starts_with("secretsmanager:") => Resource::Secret(id),
            Some(("KeyId", id)) => Resource::Key(id),
            Some(("RoleArn", arn)) => Resource::Arn(arn),
            _ => Resource::Any,
        };
        visit.is_allowed(visit.permissions.check(self.action, resource));
    }
}
