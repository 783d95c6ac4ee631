//! The table of grants on the pages of folders, secrets and identities, and its Revoke button.

use std::collections::BTreeMap;

use access::granted::Granted;
use api::access::{ListAccessGrantsInput, RevokeAccessGrantInput};
use axum::response::Response;
use service::AccessChange;
use types::{ApiError, Timestamp};

use super::grant_report;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call_optional, form_error, input};
use crate::response_tree::{Doc, format_timestamp};
use crate::validation::check_secret_name;

const MAX_ROWS: usize = 300;
const MAX_REQUESTS: usize = 50;
/// The length of `group/` and the longest group name.
const MAX_IDENTITY_BYTES: usize = 134;

#[derive(Default)]
pub(super) struct Grants {
    /// What each identity has been granted on each path.
    pub(super) rows: BTreeMap<(String, String), Granted>,
    /// Why the table is incomplete.
    pub(super) gap: Option<String>,
}

impl Grants {
    /// Loads the grants that cover a secret or folder, or a part of it. An empty path selects all.
    pub(super) async fn on_path(visit: &Visit<'_>, path: &str) -> Result<Self, ApiError> {
        let covers = |outer: &str, inner: &str| outer == inner || outer.ends_with('/') && inner.starts_with(outer);
        Self::load(visit, |granted, _| path.is_empty() || covers(granted, path) || covers(path, granted)).await
    }

    /// Loads the grants whose path and identity are `wanted`.
    pub(super) async fn load(visit: &Visit<'_>, wanted: impl Fn(&str, &str) -> bool) -> Result<Self, ApiError> {
        let mut grants = Self::default();
        if !visit.can_open("access") {
            let gap = "Listing grants requires iam:ListPolicies, iam:GetPolicyVersion and iam:ListEntitiesForPolicy.";
            return Ok(Self { gap: Some(gap.to_owned()), ..grants });
        }
        let mut marker = None::<String>;
        for _ in 0..MAX_REQUESTS {
            let page = call_optional!(visit, ListAccessGrantsInput { marker: marker })?;
            for policy in page["Policies"].list() {
                grants.add(policy, &wanted);
            }
            if grants.rows.len() >= MAX_ROWS {
                break;
            } else if !page["Marker"].is_present() {
                return Ok(Self { gap: page.error().map(str::to_owned), ..grants });
            }
            marker = Some(page["Marker"].to_string());
        }
        let gap = "Not all grants are shown. Open a subfolder or an identity, or run “conclave access list”.";
        Ok(Self { gap: Some(gap.to_owned()), ..grants })
    }

    fn add(&mut self, policy: &Doc, wanted: &impl Fn(&str, &str) -> bool) {
        let permanent = |field, write| policy[field].list().iter().map(move |path| (path, write, None));
        let temporary = policy["TemporaryGrants"].list().iter();
        let temporary = temporary
            .map(|grant| (&grant["SecretPath"], grant["Access"].text() == "write", grant["Expiration"].timestamp()));
        for (path, write, expiration) in
            permanent("ReadPaths", false).chain(permanent("WritePaths", true)).chain(temporary)
        {
            let holders = policy["IdentityNames"].list().iter().filter(|name| wanted(path.text(), name.text()));
            for identity in holders.take(MAX_ROWS - self.rows.len()) {
                self.rows.entry((path.to_string(), identity.to_string())).or_default().add(write, expiration);
            }
        }
    }

    /// Returns one row for each grant.
    pub(super) fn table(&self) -> Vec<Row<'_>> {
        let mut rows = Vec::new();
        for ((path, holder), granted) in &self.rows {
            let has_siblings = granted.levels().count() > 1;
            for (write, expiration) in granted.levels() {
                let until = |end: Timestamp| format_timestamp(end, " until %Y-%m-%d %H:%M UTC");
                let level = if write { "Read and write" } else { "Read" };
                let badge = format!("{level}{}", expiration.map(until).unwrap_or_default());
                let qualifier = if has_siblings { format!(" ({badge})") } else { String::new() };
                rows.push(Row { path, holder, write, temporary: expiration.is_some(), badge, qualifier });
            }
        }
        rows
    }
}

pub(super) struct Row<'a> {
    pub(super) path: &'a str,
    pub(super) holder: &'a str,
    pub(super) write: bool,
    pub(super) temporary: bool,
    pub(super) badge: String,
    /// Tells the row's button from those of the holder's other grants of the path.
    pub(super) qualifier: String,
}

pub(super) async fn revoke(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let identity = visit.form.get("identity");
    let path = visit.form.get("path");
    check_secret_name(path)?;
    if identity.len() > MAX_IDENTITY_BYTES {
        return Err(form_error("The identity's name is too long."));
    }
    let [write, temporary] = ["write", "temporary"].map(|name| visit.form.get(name).parse::<bool>().ok());
    if !visit.is_confirmed() {
        let duration = if temporary == Some(true) { "temporary " } else { "" };
        let level = write.map_or("", |write| if write { "write " } else { "read " });
        let who = if identity.starts_with("group/") { "Every member of " } else { "" };
        let extent = if path.ends_with('/') { "every secret in " } else { "" };
        let effect = format!(
            "{who}{identity} immediately loses this {duration}{level}grant for {extent}{path}, in all regions."
        );
        let confirmation = Confirmation::new(format!("Revoke {path} from {identity}?"), effect, "Revoke access");
        return confirmation.keep(visit, &["identity", "row", "path", "write", "temporary"]).show(visit);
    }
    let paths = vec![path.to_owned()];
    let input = input!(RevokeAccessGrantInput {
        identity_name: identity,
        secret_paths: paths.clone(),
        write: write,
        temporary: temporary
    });
    let revoked = visit.call_on_row(identity, input).await?;
    let change = AccessChange { identity: identity.to_owned(), paths, is_revocation: true, write, expiration: None };
    Ok(grant_report::redirect(visit, &change, &revoked, &visit.url()))
}
