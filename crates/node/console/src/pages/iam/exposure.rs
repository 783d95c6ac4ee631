//! The secrets to change after a user or role has been deleted. The URL names it by its unique ID, so the page stays the
//! same when the name is used again.

use std::collections::BTreeMap;
use std::time::Duration;

use access::exposure::{self, Comparison, Exposure, Finding, RemovedIdentity, SeenSecret, Source};
use access::trail::{Filter, Trail};
use api::access::{ListExposedSecretsInput, SeenSecretInput};
use api::audit::{LookupAttributeInput, SearchEventsInput};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use serde_json::Value;
use service::{Action, UseCases};
use types::{ApiError, ErrorCode, Timestamp, UniqueId, UserName};

use super::kind::Kind;
use crate::form::query;
use crate::request::{Visit, call, form_error, input};
use crate::response_tree::{Doc, last_segment};

const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
const EVENTS_PER_REQUEST: i64 = 200;
const MAX_ROWS: usize = 500;

#[derive(Template)]
#[template(path = "exposure.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    identity: &'a str,
    exposure: Exposure,
    next: String,
}

impl Page<'_> {
    /// Returns the commands that revoke the known credentials, one per line.
    fn commands(&self) -> String {
        let commands = self.exposure.secrets.iter().flat_map(|secret| &secret.commands);
        commands.map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

/// Redirects to the page of the identity in `removed`, a response of RemoveIdentity.
pub(super) fn redirect(kind: Kind, removed: &Doc) -> Response {
    let created = removed["CreateDate"].timestamp().map(|time| time.as_millis().to_string()).unwrap_or_default();
    let name = last_segment(removed["IdentityName"].text());
    let parameters = query([("removed", name), ("id", removed["Id"].text()), ("created", created.as_str())]);
    Redirect::to(&format!("{}&{parameters}", kind.list_url())).into_response()
}

/// The removal has succeeded, so a failed search is only a warning.
pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let kind = if query.get("kind") == Kind::Role.name() { Kind::Role } else { Kind::User };
    let id = UniqueId::parse(query.get("id")).filter(|id| visit.permissions.is_deleted_principal(id));
    // Users and roles have the same rules for their names.
    let (Some(id), Ok(name)) = (id, UserName::parse(query.get("removed"))) else {
        return Err(ApiError::new(ErrorCode::NotFound, "This page names no user or role that has been removed."));
    };
    let name = &format!("{}/{name}", kind.name());
    let created = query.get("created").parse().ok().map(Timestamp::from_millis);
    let identity = RemovedIdentity { name, id: id.as_str(), created };
    let exposure = find(visit, identity).await;
    let exposure =
        exposure.unwrap_or_else(|error| Exposure { gaps: vec![error.message.into_owned()], ..Exposure::default() });
    visit.show(&Page { visit, identity: name, exposure, next: kind.list_or_start_url(visit) })
}

async fn find(visit: &Visit<'_>, identity: RemovedIdentity<'_>) -> Result<Exposure, ApiError> {
    if !visit.can(Action::LookupEvents) {
        return Err(form_error("searching the audit trail requires cloudtrail:LookupEvents"));
    }
    let mut trail = ClusterTrail { visit, gaps: BTreeMap::new(), covered_days: u64::MAX };
    let search = tokio::time::timeout(SEARCH_TIMEOUT, exposure::find(&mut trail, identity, visit.service.now()));
    let mut exposure = search.await.map_err(|_| form_error("the search took too long, so run the command below"))??;
    exposure.gaps.extend(trail.gaps.into_iter().filter(|(_, end)| *end >= exposure.since).map(|(gap, _)| gap));
    if visit.service.now().since(exposure.since).as_secs() > trail.covered_days.saturating_mul(86_400) {
        exposure.gaps.push(format!("the audit trail covers only the last {} days", trail.covered_days));
    }
    limit_rows(&mut exposure);
    Ok(exposure)
}

fn limit_rows(exposure: &mut Exposure) {
    if exposure.secrets.len().max(exposure.changed.len()) > MAX_ROWS {
        exposure.gaps.push(format!("each table shows at most {MAX_ROWS} secrets, but the command below lists all"));
        exposure.secrets.truncate(MAX_ROWS);
        exposure.changed.truncate(MAX_ROWS);
    }
}

struct ClusterTrail<'a> {
    visit: &'a Visit<'a>,
    /// The description and end of each gap.
    gaps: BTreeMap<String, Timestamp>,
    covered_days: u64,
}

impl Trail for ClusterTrail<'_> {
    type Error = ApiError;

    async fn search(&mut self, filters: &[Filter<'_>], add: &mut (dyn FnMut(&Value) + Send)) -> Result<(), ApiError> {
        let attribute =
            |&(key, value): &Filter<'_>| input!(LookupAttributeInput { attribute_key: key, attribute_value: value });
        let mut token = None::<String>;
        loop {
            let filter: Vec<_> = filters.iter().map(attribute).collect();
            let page = call!(
                self.visit,
                SearchEventsInput { lookup_attributes: filter, next_token: token, max_results: EVENTS_PER_REQUEST }
            )?;
            self.covered_days = self.covered_days.min(page["CoveredDays"].integer());
            for gap in page["Gaps"].list() {
                self.gaps.insert(gap["Description"].to_string(), gap["EndTime"].timestamp().unwrap_or_default());
            }
            for event in page["Events"].list() {
                add(&serde_json::from_str(event["CloudTrailEvent"].text()).map_err(|_| ErrorCode::InternalService)?);
            }
            if !page["NextToken"].is_present() {
                return Ok(());
            }
            token = Some(page["NextToken"].to_string());
        }
    }
}

impl Source for ClusterTrail<'_> {
    async fn compare(&self, seen: &[SeenSecret]) -> Result<Comparison, ApiError> {
        let to_input = |seen: &SeenSecret| {
            input!(SeenSecretInput {
                region: seen.region.as_str(),
                secret_id: seen.secret_id.as_str(),
                version_ids: seen.version_ids.clone(),
                attempted_version_ids: seen.attempted_version_ids.clone(),
                any_version_until: seen.any_version_until,
            })
        };
        let seen_secrets: Vec<_> = seen.iter().map(to_input).collect();
        let response = call!(self.visit, ListExposedSecretsInput { seen_secrets: seen_secrets })?;
        let count = |number: &Doc| usize::try_from(number.integer()).unwrap_or(usize::MAX);
        let optional = |text: &Doc| text.is_present().then(|| text.to_string());
        let findings = response["ExposedSecrets"].list().iter().map(|secret| Finding {
            position: count(&secret["Position"]),
            arn: optional(&secret["Arn"]),
            state: secret["State"].to_string(),
            doubt: optional(&secret["Doubt"]),
            known_keys: secret["KnownKeys"].list().iter().map(Doc::to_string).collect(),
            rotations_remaining: secret["RotationsRemaining"].integer(),
            retirable: secret["Retirable"].is_present(),
        });
        Ok(Comparison { findings: findings.collect(), examined: count(&response["Examined"]) })
    }
}

#[cfg(test)]
mod tests {
    use access::exposure::ExposedSecret;

    use super::*;

    #[test]
    fn each_table_is_limited_with_a_warning() {
        let rows = |count| std::iter::repeat_with(ExposedSecret::default).take(count).collect();
        for (given, shown, warnings) in [([500, 500], [500, 500], 0), ([501, 1], [500, 1], 1), ([1, 501], [1, 500], 1)]
        {
            let mut exposure = Exposure { secrets: rows(given[0]), changed: rows(given[1]), ..Exposure::default() };
            limit_rows(&mut exposure);
            assert_eq!([exposure.secrets.len(), exposure.changed.len()], shown);
            assert_eq!(exposure.gaps.len(), warnings);
        }
    }
}
