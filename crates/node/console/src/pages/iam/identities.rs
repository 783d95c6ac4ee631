//! The lists of users, groups, roles, policies and client certificates.

use api::identity::{ListCertificateBindingsInput, ListGroupsInput, ListPoliciesInput, ListRolesInput};
use askama::Template;
use axum::response::Response;
use service::{Action, UseCases, UserSearch};
use types::format::counted;
use types::{ApiError, ErrorCode};

use super::kind::{Kind, Link};
use super::trust;
use crate::request::{Visit, call, form_error};
use crate::response_tree::Doc;
use crate::time::MILLIS_PER_DAY;

const PAGE_SIZE: usize = 50;
const MAX_SEARCH_CHARS: usize = 256;
/// IAM cannot search, so a list is read in full, in requests of this size.
const BATCH_SIZE: i64 = 1_000;
/// Enough for an account at its quotas, whose long trust policies shorten the batches.
const MAX_BATCHES: usize = 64;
/// An access key of this age is due for rotation, according to the CIS AWS Foundations Benchmark.
const OLD_KEY_DAYS: u64 = 90;

const TABS: [Tab; 5] = [
    Tab { kind: "user", label: "Users", action: Action::ListUsers, command: "list-users" },
    Tab { kind: "group", label: "Groups", action: Action::ListGroups, command: "list-groups" },
    Tab { kind: "role", label: "Roles", action: Action::ListRoles, command: "list-roles" },
    Tab { kind: "policy", label: "Policies", action: Action::ListPolicies, command: "list-policies" },
    Tab {
        kind: "certificate",
        label: "Client certificates",
        action: Action::ListCertificateBindings,
        command: "list-certificate-bindings",
    },
];

#[derive(Clone, Copy)]
struct Tab {
    kind: &'static str,
    label: &'static str,
    action: Action,
    /// The equivalent `conclave iam` subcommand.
    command: &'static str,
}

#[derive(Template)]
#[template(path = "people.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    tab: Tab,
    rows: Vec<Doc>,
    /// Starts at 1.
    page: usize,
    total: usize,
}

impl Page<'_> {
    fn can_create(&self) -> bool {
        Kind::parse(self.tab.kind).and_then(|kind| kind.action("Create*")).is_some_and(|action| self.visit.can(action))
    }

    fn description<'r>(&self, row: &'r Doc) -> &'r str {
        self.built_in_description(row).unwrap_or(row.if_declared("Description").text())
    }

    fn built_in_description(&self, row: &Doc) -> Option<&'static str> {
        self.visit.permissions.built_in_description(row.if_declared("Arn").text())
    }

    fn link(&self, row: &Doc) -> Link {
        let certificate = || Link { text: row["CertificateUri"].to_string(), url: None };
        Kind::parse(self.tab.kind).map_or_else(certificate, |kind| kind.link(self.visit, row["Arn"].text()))
    }

    /// Returns whether the service included a detail, which it does only if the user may see it.
    fn is_visible(detail: &Doc) -> bool {
        !matches!(detail, Doc::Absent)
    }

    /// Returns the age of a user's oldest active access key in words, and whether it is due for rotation.
    fn key_age(&self, user: &Doc) -> Option<(String, bool)> {
        let created = user["OldestKeyDate"].timestamp()?;
        let days = self.visit.service.now().as_millis().saturating_sub(created.as_millis()) / MILLIS_PER_DAY;
        Some((counted(days, "day"), days >= OLD_KEY_DAYS))
    }

    fn trusted(role: &Doc) -> String {
        trust::summary(role["AssumeRolePolicyDocument"].text())
    }

    fn range(&self) -> String {
        let first = (self.page - 1) * PAGE_SIZE;
        format!("{}–{} of {}", first + 1, first + self.rows.len(), self.total)
    }

    fn previous_url(&self) -> Option<String> {
        let previous = (self.page - 1).min(self.total.div_ceil(PAGE_SIZE));
        (previous > 0).then(|| self.visit.query.with("page", &previous.to_string()))
    }

    fn next_url(&self) -> Option<String> {
        (self.page * PAGE_SIZE < self.total).then(|| self.visit.query.with("page", &(self.page + 1).to_string()))
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let named = TABS.into_iter().find(|tab| tab.kind == visit.query.get("kind"));
    let tab = named.or_else(|| TABS.into_iter().find(|tab| visit.can(tab.action))).unwrap_or(TABS[0]);
    let text = visit.query.get("q").trim().to_ascii_lowercase();
    if text.chars().count() > MAX_SEARCH_CHARS {
        return Err(form_error(format!("The search text may have at most {MAX_SEARCH_CHARS} characters.")));
    }
    let page = usize::from(visit.query.get("page").parse::<u16>().unwrap_or(1).max(1));
    let offset = (page - 1) * PAGE_SIZE;
    let (rows, total) = if tab.kind == "user" {
        let caller = visit.caller();
        let search = UserSearch { text, offset, limit: PAGE_SIZE };
        let found = Doc::from_output(Box::pin(visit.service.search_users(&caller, search)).await?.as_ref());
        (found["Users"].list().to_vec(), usize::try_from(found["TotalCount"].integer()).unwrap_or(usize::MAX))
    } else {
        let mut found = list_all(visit, tab).await?;
        let fields = ["GroupName", "RoleName", "PolicyName", "CertificateUri", "PrincipalArn"];
        found.retain(|row| {
            fields.iter().any(|field| row.if_declared(field).text().to_ascii_lowercase().contains(&text))
        });
        let total = found.len();
        (found.into_iter().skip(offset).take(PAGE_SIZE).collect(), total)
    };
    visit.show(&Page { visit, tab, rows, page, total })
}

async fn list_all(visit: &Visit<'_>, tab: Tab) -> Result<Vec<Doc>, ApiError> {
    let mut rows = Vec::new();
    let mut marker = None::<String>;
    for _ in 0..MAX_BATCHES {
        let (batch, field) = match tab.kind {
            "group" => (call!(visit, ListGroupsInput { marker: marker, max_items: BATCH_SIZE })?, "Groups"),
            "role" => (call!(visit, ListRolesInput { marker: marker, max_items: BATCH_SIZE })?, "Roles"),
            "policy" => (call!(visit, ListPoliciesInput { marker: marker, max_items: BATCH_SIZE })?, "Policies"),
            _ => (call!(visit, ListCertificateBindingsInput { marker: marker, max_items: BATCH_SIZE })?, "Bindings"),
        };
        rows.extend_from_slice(batch[field].list());
        if !batch["Marker"].is_present() {
            return Ok(rows);
        }
        marker = Some(batch["Marker"].to_string());
    }
    let message = format!("The list is too long for the console. Run `conclave iam {}`.", tab.command);
    Err(ApiError::new(ErrorCode::LimitExceeded, message))
}
