//! The form that grants access to secrets and folders, as `conclave access grant` does.

use api::access::{GrantAccessInput, GrantTemporaryAccessInput};
use api::console::SearchSecretsInput;
use api::identity::{CreateGroupInput, CreateUserInput};
use askama::Template;
use axum::response::Response;
use service::{AccessChange, Action};
use types::{ApiError, ErrorCode};

use super::grant_report;
use super::kind::{Kind, Link};
use super::picker::{Picker, check_unchanged};
use crate::request::{Visit, call, form_error, partial_failure, unknown_action};
use crate::response_tree::Doc;

/// The limit of GrantAccess.
const MAX_PATHS: usize = 100;
/// The choices of the Duration field, in seconds.
const DURATIONS: [(&str, &str); 6] = [
    ("", "Permanent"),
    ("3600", "1 hour"),
    ("7200", "2 hours"),
    ("28800", "8 hours"),
    ("86400", "1 day"),
    ("604800", "7 days"),
];

#[derive(Template)]
#[template(path = "grant.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    kind: Kind,
    who: &'a str,
    suggestions: Vec<String>,
    /// Whether to offer creating the identity, which does not exist.
    offers_creation: bool,
    back: String,
}

impl Page<'_> {
    fn durations(&self) -> [(&'static str, &'static str, bool); DURATIONS.len()] {
        DURATIONS.map(|(seconds, label)| (seconds, label, self.visit.form.get("for") == seconds))
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let mut suggestions = Vec::new();
    for kind in [Kind::Group, Kind::User, Kind::Role] {
        suggestions
            .extend(Picker::of(visit, kind, "who").await?.values().map(|name| format!("{}/{name}", kind.name())));
    }
    let (kind, who) = grantee(visit);
    let is_unknown = visit.failure.as_ref().is_some_and(|error| error.code == ErrorCode::NoSuchEntity);
    let offers_creation = is_unknown && kind != Kind::Role && kind.can(visit, "Create*", &kind.arn(visit, who));
    visit.show(&Page { visit, kind, who, suggestions, offers_creation, back: origin_url(visit) })
}

/// Returns the chosen identity. An ARN, or a name such as `user/anna`, overrides the selected kind.
fn grantee<'a>(visit: &'a Visit<'_>) -> (Kind, &'a str) {
    let who = if visit.is_post() { visit.form.get("who").trim() } else { visit.query.get("to") };
    Kind::split(visit, who).unwrap_or((Kind::parse(visit.form.get("kind")).unwrap_or(Kind::Group), who))
}

/// Returns the page of the identity or path that the form was opened for.
fn origin_url(visit: &Visit<'_>) -> String {
    match Link::to_identity(visit, visit.query.get("to")).url {
        Some(url) => url,
        None if visit.can_open("access") => visit.regional_url("access", &[("name", visit.name())]),
        None => visit.start_url(),
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if !["grant", "grant-existing"].contains(&visit.action()) {
        return Err(unknown_action());
    }
    reject_folders_without_slash(visit).await?;
    let (kind, name) = grantee(visit);
    check_unchanged(visit, kind, name)?;
    let seconds = visit.form.non_empty("for").map(|seconds| seconds.parse::<i64>()).transpose();
    let seconds = seconds.map_err(|_| form_error("Choose a duration from the list."))?;
    let identity = format!("{}/{name}", kind.name());
    let grant = || send(visit, &identity, seconds);
    let granted = match grant().await {
        // The form's first attempt is "grant-existing", so that a typo creates nobody.
        Err(error) if error.code == ErrorCode::NoSuchEntity && visit.action() == "grant" => {
            match kind {
                Kind::User => call!(visit, CreateUserInput { user_name: name }),
                Kind::Group => call!(visit, CreateGroupInput { group_name: name }),
                Kind::Role | Kind::Policy => Err(error),
            }?;
            grant().await.map_err(|error| partial_failure(&format!("{name} was created, but got no access"), &error))
        }
        granted => granted,
    }?;
    let expiration = granted.if_declared("Expiration").timestamp();
    let write = Some(visit.form.has("write"));
    let change = AccessChange { identity, paths: paths(visit), is_revocation: false, write, expiration };
    Ok(grant_report::redirect(visit, &change, &granted, &origin_url(visit)))
}

fn paths(visit: &Visit<'_>) -> Vec<String> {
    visit.form.get("secrets").split_whitespace().map(str::to_owned).collect()
}

async fn send(visit: &Visit<'_>, identity: &str, seconds: Option<i64>) -> Result<Doc, ApiError> {
    let paths = paths(visit);
    let write = visit.form.has("write");
    match seconds {
        Some(seconds) => call!(
            visit,
            GrantTemporaryAccessInput {
                identity_name: identity,
                secret_paths: paths,
                write: write,
                duration_seconds: seconds
            }
        ),
        None => call!(visit, GrantAccessInput { identity_name: identity, secret_paths: paths, write: write }),
    }
}

async fn reject_folders_without_slash(visit: &Visit<'_>) -> Result<(), ApiError> {
    let paths = visit.form.get("secrets").split_whitespace().take(MAX_PATHS);
    for path in paths.filter(|path| !path.ends_with('/') && visit.can(Action::ListSecrets)) {
        // A secret of this exact name would come first. Invalid paths are left for the grant to reject.
        let Ok(found) = call!(visit, SearchSecretsInput { name_prefix: path, max_results: 1 }) else { break };
        let is_secret = found["Secrets"].list().iter().any(|secret| secret["Name"].text() == path);
        if !is_secret && found["Folders"].has(&format!("{path}/")) {
            return Err(form_error(format!("Nothing was granted: {path} is a folder, so enter it as {path}/")));
        }
    }
    Ok(())
}
