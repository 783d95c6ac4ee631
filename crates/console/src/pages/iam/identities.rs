//! The lists of users, roles, groups, policies and client certificates.

use api::identity::{
    CreateGroupInput, CreatePolicyInput, CreateRoleInput, CreateUserInput, ListCertificateBindingsInput,
    ListGroupsInput, ListPoliciesInput, ListRolesInput, ListUsersInput,
};
use askama::Template;
use axum::response::Response;
use types::ApiError;

use crate::form::query;
use crate::request::{Visit, call, call_optional, redirect_to, unknown_action};
use crate::response_tree::Doc;

const PAGE_SIZE: i64 = 100;
/// The tabs. `list` and `name` are the response fields that hold the list and each item's name.
const TABS: [Tab; 5] = [
    Tab { kind: "user", label: "Users", list: "Users", name: "UserName", command: "list-users" },
    Tab { kind: "role", label: "Roles", list: "Roles", name: "RoleName", command: "list-roles" },
    Tab { kind: "group", label: "Groups", list: "Groups", name: "GroupName", command: "list-groups" },
    Tab { kind: "policy", label: "Policies", list: "Policies", name: "PolicyName", command: "list-policies" },
    Tab {
        kind: "certificate",
        label: "Certificates",
        list: "Bindings",
        name: "CertificateUri",
        command: "list-certificate-bindings",
    },
];

#[derive(Clone, Copy)]
struct Tab {
    kind: &'static str,
    label: &'static str,
    list: &'static str,
    name: &'static str,
    /// The equivalent `conclave iam` subcommand.
    command: &'static str,
}

#[derive(Template)]
#[template(path = "people.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    tabs: [Tab; 5],
    tab: Tab,
    listed: Doc,
}

impl Page<'_> {
    /// Returns the policy document that prefills the form for a new role or policy.
    fn document(&self) -> String {
        let statement = match self.tab.kind {
            _ if self.visit.is_post() => return self.visit.form.get("document").to_owned(),
            "role" => {
                format!(r#""Principal": {{"AWS": "{}"}}, "Action": "sts:AssumeRole""#, self.visit.visitor.account)
            }
            _ => r#""Action": "secretsmanager:ListSecrets", "Resource": "*""#.to_owned(),
        };
        format!(
            "{{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [\n    {{\"Effect\": \"Allow\", {statement}}}\n  ]\n}}"
        )
    }
}

/// Returns the URL of the details page for a user, role, group or policy.
pub(super) fn person_url(kind: &str, name: &str) -> String {
    format!("/person?{}", query([("kind", kind), ("name", name)]))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (tab, after) = (
        TABS.into_iter().find(|tab| tab.kind == visit.query.get("kind")).unwrap_or(TABS[0]),
        visit.query.non_empty("after"),
    );
    let listed = match tab.kind {
        "user" => call_optional!(visit, ListUsersInput { marker: after, max_items: PAGE_SIZE }),
        "role" => call_optional!(visit, ListRolesInput { marker: after, max_items: PAGE_SIZE }),
        "group" => call_optional!(visit, ListGroupsInput { marker: after, max_items: PAGE_SIZE }),
        "policy" => call_optional!(visit, ListPoliciesInput { marker: after, max_items: PAGE_SIZE }),
        _ => call_optional!(visit, ListCertificateBindingsInput { marker: after, max_items: PAGE_SIZE }),
    }?;
    visit.show(&Page { visit, tabs: TABS, tab, listed })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (name, document) = (visit.form.get("name").trim(), visit.form.lines("document"));
    let created = match visit.action() {
        "user" => call!(visit, CreateUserInput { user_name: name }),
        "role" => call!(visit, CreateRoleInput { role_name: name, assume_role_policy_document: document.as_str() }),
        "group" => call!(visit, CreateGroupInput { group_name: name }),
        "policy" => call!(visit, CreatePolicyInput { policy_name: name, policy_document: document.as_str() }),
        _ => Err(unknown_action()),
    }?;
    let arn = Some(created["Policy"]["Arn"].text()).filter(|arn| !arn.is_empty());
    Ok(redirect_to(&person_url(visit.action(), arn.unwrap_or(name)), "made"))
}
