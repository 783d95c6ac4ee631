//! The page that compares environments: keys as rows, and top-level folders as columns.
//!
//! It reads only key names, as a secret's own page does. They are part of the value, so they never go into a URL.

use std::time::{Duration, Instant};

use api::secrets::DescribeSecretInput;
use askama::Template;
use axum::response::Response;
use diff::Outline;
use futures_util::TryStreamExt;
use service::{Action, EnvironmentQuery};
use types::shell::quoted;
use types::{ApiError, ErrorCode, SecretName};

use super::comparison::{Cell, Comparison, Content, Tally};
use crate::concurrent;
use crate::pages::setup::choice::{Choice, choices};
use crate::request::{Visit, call, form_error, is_signed_out};
use crate::response_tree::Doc;

/// A page takes no further secret once it has this many keys, or has taken this long.
const MAX_ROWS: usize = 2_000;
const MAX_TIME: Duration = Duration::from_secs(5);

#[derive(Template)]
#[template(path = "compare.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    listed: Doc,
    secrets: Vec<Comparison>,
    tallies: Vec<Tally>,
    /// False if the listing omits the secrets that the user has no access to.
    lists_all: bool,
    /// The last name on this page, if more follow.
    next: Doc,
}

impl Page<'_> {
    fn environments(&self) -> &[Doc] {
        self.listed["Environments"].list()
    }

    fn is_partial(&self) -> bool {
        self.next.is_present() || self.visit.query.has("after")
    }

    /// Returns whether no row is left to show. A secret that could not be checked always has one.
    fn hides_every_secret(&self) -> bool {
        !self.visit.query.has("all") && self.secrets.iter().all(|secret| secret.is_complete)
    }

    /// Returns the URL of the wizard for a missing secret, with the keys that it has elsewhere.
    fn create_url(&self, secret: &Comparison, missing: &Cell) -> String {
        let model = secret.cells.iter().rfind(|cell| matches!(cell.content, Content::Keys(_)));
        self.visit.regional_url("store", &[("name", &missing.secret), ("like", model.map_or("", |cell| &cell.secret))])
    }

    /// Returns the URL of the editor for a missing key, which takes the key's type from `model`.
    fn add_url(&self, lacking: &Cell, model: &Cell) -> String {
        self.visit.regional_url("secret", &[("name", &lacking.secret), ("like", &model.secret)])
    }

    /// Returns the indices of the environments that have a gap which the user may fill.
    fn fillable(&self) -> Vec<usize> {
        let is_writable = |index: usize| self.secrets.iter().any(|it| !it.is_complete && it.cells[index].is_writable);
        (0..self.tallies.len()).filter(|&index| self.tallies[index].missing > 0 && is_writable(index)).collect()
    }

    /// Returns the options of the source and of the destination of a folder's copy, with those to preselect. Returns
    /// `None` if there is nothing to offer.
    fn folder_choices(&self) -> Option<[(&'static str, &'static str, Vec<Choice>); 2]> {
        let environments = self.environments();
        let fillable = self.fillable();
        let to = *fillable.last()?;
        let from = environments.get(to.checked_sub(1).unwrap_or(1))?;
        let option = |folder: &Doc| (folder.to_string(), format!("{folder}/"));
        let destinations = fillable.iter().map(|&index| option(&environments[index]));
        Some([
            ("Copy from", "from", choices(environments.iter().map(option), from.text())),
            ("Copy to", "to", choices(destinations, environments[to].text())),
        ])
    }

    fn command(&self) -> String {
        let [.., first, second] = self.environments() else { return String::new() };
        let paths = [first, second].map(|folder| quoted(&format!("{folder}/{}", self.visit.query.get("path"))));
        format!("conclave secret diff {}{}", paths.join(" "), self.visit.region_option())
    }
}

impl Visit<'_> {
    /// Returns false if the user's policies confine them to one top-level folder.
    pub(crate) fn can_compare(&self) -> bool {
        let allowed = self.permissions.allowed_names();
        let first = allowed.first().and_then(|names| EnvironmentQuery::split(&names.pattern));
        let Some((folder, _)) = first.filter(|(folder, _)| !folder.contains(['*', '?'])) else { return true };
        !self.searches_accessible_only()
            || allowed.iter().any(|names| !names.pattern.starts_with(&format!("{folder}/")))
    }

    /// Returns the URL that compares a secret or folder with those of the same name in other environments.
    pub(crate) fn compare_url(&self, path: &str) -> String {
        self.regional_url("compare", &[("path", EnvironmentQuery::split(path).map_or("", |(_, rest)| rest))])
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = parse(visit)?;
    // Predictions become optimistic once the page has used up their budget, so this one must not be repeated.
    let lists_all = !query.accessible_only;
    let listed = Doc::from_output(Box::pin(visit.service.list_environments(&visit.caller(), query)).await?.as_ref());
    let environments = listed["Environments"].list();
    let mut tallies = vec![Tally::default(); environments.len()];
    let mut secrets = Vec::<Comparison>::new();
    let started = Instant::now();
    let compared = if environments.len() > 1 { listed["Secrets"].list() } else { &[] };
    let rows = compared.iter().map(|shared| Box::pin(read_row(visit, shared, environments, lists_all))).collect();
    let mut rows = concurrent::in_order(rows);
    while let Some((name, cells)) = rows.try_next().await? {
        secrets.push(Comparison::new(name, cells, !visit.query.has("all"), &mut tallies));
        if secrets.iter().map(|secret| secret.keys.len()).sum::<usize>() >= MAX_ROWS || started.elapsed() >= MAX_TIME {
            break;
        }
    }
    drop(rows);
    let last = secrets.last().filter(|_| listed["Remaining"].integer() > secrets.len() as u64);
    let next = last.map_or(Doc::Absent, |secret| Doc::Text(secret.name.clone().into()));
    secrets.sort_by_key(|secret| secret.is_complete);
    visit.show(&Page { visit, listed, secrets, tallies, lists_all, next })
}

fn parse(visit: &Visit<'_>) -> Result<EnvironmentQuery, ApiError> {
    let environments: Vec<_> = visit.query.all("env").map(str::to_owned).collect();
    let is_top_level = |name: &String| SecretName::parse(name).is_ok() && EnvironmentQuery::split(name).is_none();
    let limit = EnvironmentQuery::MAX_ENVIRONMENTS;
    if environments.len() > limit || !environments.iter().all(is_top_level) {
        return Err(form_error(format!("Select up to {limit} top-level folders.")));
    }
    Ok(EnvironmentQuery {
        environments,
        path: visit.query.get("path").trim().to_owned(),
        after: visit.query.get("after").to_owned(),
        accessible_only: visit.searches_accessible_only(),
    })
}

/// Returns the name of a listed secret, and its cell in each environment.
async fn read_row(
    visit: &Visit<'_>,
    shared: &Doc,
    environments: &[Doc],
    lists_all: bool,
) -> Result<(String, Vec<Cell>), ApiError> {
    let name = shared["Name"].to_string();
    let mut cells = Vec::new();
    for folder in environments {
        let is_listed = shared["Environments"].has(folder.text());
        // Absence from a limited listing proves nothing.
        let exists = (is_listed || lists_all).then_some(is_listed);
        cells.push(read_cell(visit, format!("{folder}/{name}"), exists).await?);
        tokio::task::yield_now().await;
    }
    Ok((name, cells))
}

async fn read_cell(visit: &Visit<'_>, secret: String, exists: Option<bool>) -> Result<Cell, ApiError> {
    let content = match read_content(visit, &secret, exists).await {
        Ok(content) => content,
        Err(error) if is_signed_out(&error) || error.code == ErrorCode::ServiceUnavailable => return Err(error),
        Err(error) if error.code == ErrorCode::AccessDenied => Content::Denied,
        Err(error) => Content::Failed(error.message.into_owned()),
    };
    let is_writable = match content {
        Content::Missing => visit.can_on_secret(Action::CreateSecret, &secret),
        Content::Keys(_) | Content::Opaque => visit.can_on_secret(Action::PutSecretValue, &secret),
        Content::Hidden | Content::Denied | Content::Failed(_) => false,
    };
    Ok(Cell { secret, content, is_writable, has_other_nested_keys: false })
}

async fn read_content(visit: &Visit<'_>, secret: &str, exists: Option<bool>) -> Result<Content, ApiError> {
    if exists == Some(false) {
        return Ok(Content::Missing);
    }
    if exists.is_none() && visit.can_on_secret(Action::DescribeSecret, secret) {
        match call!(visit, DescribeSecretInput { secret_id: secret }) {
            Err(error) if error.code == ErrorCode::ResourceNotFound => return Ok(Content::Missing),
            described => described?,
        };
    }
    if !visit.can_on_secret(Action::GetSecretValue, secret) {
        return Ok(Content::Denied);
    }
    let listed = visit.secret_fields(secret, None).await?;
    Ok(Content::of(Outline::from_json(listed["Outline"].text())))
}
