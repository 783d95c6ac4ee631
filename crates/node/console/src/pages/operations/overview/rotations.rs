//! The overview card about the account's failed and overdue rotations.

use std::collections::BTreeMap;

use api::console::SearchSecretsInput;
use service::{Action, Resource};
use types::format::counted;
use types::{ApiError, SecretStatus};

use super::card::{MAX_ROWS, Row, Summary};
use super::regions::{Regional, Survey};
use crate::form::query;
use crate::pages::operations::status::Status;
use crate::pages::secrets::filters::ANY_FAILURE;
use crate::request::{Visit, input};
use crate::response_tree::Doc;

/// The number of secrets per region and state that are compared with those of other regions.
const MAX_SECRETS: i64 = 500;

/// The search results of one region.
struct Facts {
    failed: Doc,
    late: Doc,
}

pub(super) async fn summary<'a>(visit: &Visit<'_>, regions: &'a [Regional<'a>]) -> Result<Summary, ApiError> {
    let calls: Vec<_> = regions.iter().map(collect).collect();
    let survey = Survey::run(regions, calls).await?;
    let failed = distinct_secrets(&survey, |facts| &facts.failed);
    let late = distinct_secrets(&survey, |facts| &facts.late);
    let affected = survey.regions_where(|facts| total(&facts.failed) + total(&facts.late) > 0);
    let is_cut = |found: &Doc| found["NextToken"].is_present();
    let has_more = survey.found.iter().any(|(_, facts)| is_cut(&facts.failed) || is_cut(&facts.late));
    let at_least = if has_more { "At least " } else { "" };
    let headline = match (failed.len(), late.len()) {
        (0, 0) => format!("No rotation has failed or is overdue in {}.", survey.scope()),
        (0, delays) => format!("{at_least}{} in {affected}.", counted(delays, "overdue rotation")),
        (failures, 0) => format!("{at_least}{} in {affected}.", counted(failures, "failed rotation")),
        (failures, delays) => {
            format!("{at_least}{} and {delays} overdue in {affected}.", counted(failures, "failed rotation"))
        }
    };
    let mut summary = Summary::new(Status::Ok, headline)
        .rows(rows(&failed, Status::Problem, "The last rotation or connection test failed"))
        .rows(rows(&late, Status::Warning, "The rotation is overdue"));
    summary.omitted = (failed.len() + late.len() - summary.rows.len()) as u64;
    for (regional, facts) in &survey.found {
        let region = &regional.region;
        let lists = [("Failed", ANY_FAILURE, &facts.failed), ("Overdue", "overdue", &facts.late)];
        for (label, state, _) in lists.into_iter().filter(|(_, _, found)| total(found) > 0) {
            summary =
                summary.link(format!("{label} rotations in {region}"), format!("/{region}/secrets?state={state}"));
        }
    }
    let rotating = format!("/{}/secrets?state=rotating", visit.region);
    Ok(summary.rows(survey.unchecked).link(format!("Rotating secrets in {}", visit.region), rotating))
}

async fn collect(regional: &Regional<'_>) -> Result<Facts, ApiError> {
    let failed = regional.call(input!(SearchSecretsInput { state: ANY_FAILURE, max_results: MAX_SECRETS })).await?;
    let late = regional.call(input!(SearchSecretsInput { state: "late", max_results: MAX_SECRETS })).await?;
    Ok(Facts { failed, late })
}

fn total(found: &Doc) -> u64 {
    found["TotalCount"].integer()
}

/// Returns each secret once. A replica shares its primary's rotation, so it stands in only if that was not found.
fn distinct_secrets<'a>(
    survey: &'a Survey<'_, Facts>,
    results: fn(&Facts) -> &Doc,
) -> Vec<(&'a Regional<'a>, &'a Doc)> {
    let mut secrets = BTreeMap::new();
    for (regional, facts) in &survey.found {
        for secret in results(facts)["Secrets"].list() {
            let name = secret["Name"].text();
            if secret["PrimaryRegion"].is_present() {
                secrets.entry((secret["PrimaryRegion"].text(), name)).or_insert((*regional, secret));
            } else {
                secrets.insert((regional.region.as_str(), name), (*regional, secret));
            }
        }
    }
    secrets.into_values().collect()
}

fn rows(secrets: &[(&Regional<'_>, &Doc)], status: Status, detail: &str) -> Vec<Row> {
    let row = |(regional, secret): &(&Regional<'_>, &Doc)| {
        let name = secret["Name"].text();
        let is_half_applied = secret["Statuses"].has(SecretStatus::HalfApplied.name());
        let detail = if is_half_applied { "A rotation is half-applied" } else { detail };
        Row { url: secret_url(regional, name), ..Row::new(status, name, format!("{detail} in {}", regional.region)) }
    };
    secrets.iter().take(MAX_ROWS).map(row).collect()
}

/// Returns the URL of the secret's Rotation tab, or of its page if the user can open only that.
fn secret_url(regional: &Regional<'_>, name: &str) -> Option<String> {
    let can = |action| regional.can(action, Resource::Secret(name));
    let url = format!("/{}/secret?{}", regional.region, query([("name", name)]));
    can(Action::DescribeSecret).then(|| url + if can(Action::ListSecretVersionIds) { "&tab=rotation" } else { "" })
}
