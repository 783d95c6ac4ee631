//! The overview cards about the user's own account and region.

use api::console::SearchSecretsInput;
use types::format::counted;
use types::{ApiError, SecretStatus};

use super::card::{MAX_ROWS, Row, Summary};
use crate::pages::operations::alarms::{self, Alarm, AlarmPage};
use crate::pages::operations::status::Status;
use crate::pages::secrets::filters::ANY_FAILURE;
use crate::request::{Visit, call};
use crate::response_tree::Doc;

pub(super) async fn alarms(visit: &Visit<'_>) -> Result<Summary, ApiError> {
    let mut page = AlarmPage::load(visit, None, None, None).await?;
    let has_all = !page.next.is_present();
    if !has_all {
        page = AlarmPage::load(visit, Some("ALARM".to_owned()), None, None).await?;
    }
    let row = |alarm: &Alarm| Row {
        url: Some(alarm.url(visit)),
        ..Row::new(Status::Problem, alarm.name(), format!("In alarm since {}", alarm.0["StateTransitionedTimestamp"]))
    };
    let rows: Vec<Row> = page.alarms.iter().filter(|alarm| alarm.state() == "ALARM").map(row).collect();
    let region = &visit.region;
    let at_least = if page.next.is_present() { "At least " } else { "" };
    let summary = match rows.len() as u64 {
        0 if has_all && page.alarms.is_empty() => {
            Summary::new(Status::Warning, format!("No alarms exist in {region}."))
                .detail("Nobody is notified of denied requests or failed rotations.")
        }
        0 => Summary::new(Status::Ok, format!("No alarm is firing in {region}.")),
        firing => Summary::new(Status::Problem, format!("{at_least}{} firing in {region}.", counted(firing, "alarm"))),
    };
    let mut summary = summary.rows(rows).link("All alarms", visit.page_url("alarms", &[]));
    if has_all && !page.alarms.is_empty() {
        summary = summary.detail(tally(&page.alarms));
    }
    if alarms::can_create(visit) {
        summary = summary.link("Create alarm", visit.page_url("new-alarm", &[]));
    }
    Ok(summary)
}

/// Counts the alarms, and those of them that cannot notify anyone at present.
fn tally(alarms: &[Alarm]) -> String {
    let groups = [
        (alarms.iter().filter(|alarm| alarm.state() == "INSUFFICIENT_DATA").count(), "with insufficient data"),
        (alarms.iter().filter(|alarm| !alarm.has_actions_enabled()).count(), "with actions disabled"),
    ];
    let groups = groups.iter().filter(|(number, _)| *number > 0).map(|(number, label)| format!(", {number} {label}"));
    format!("{} in total{}.", counted(alarms.len(), "alarm"), groups.collect::<Vec<_>>().concat())
}

pub(super) async fn rotations(visit: &Visit<'_>) -> Result<Summary, ApiError> {
    let page_size = i64::try_from(MAX_ROWS).ok();
    let failed = call!(visit, SearchSecretsInput { state: ANY_FAILURE, max_results: page_size })?;
    let late = call!(visit, SearchSecretsInput { state: "late", max_results: page_size })?;
    let rows = |found: &Doc, status, detail: &str| -> Vec<Row> {
        let row = |secret: &Doc| {
            let name = secret["Name"].text();
            let is_half_applied = secret["Statuses"].has(SecretStatus::HalfApplied.name());
            Row {
                url: visit.can_open_secret(name).then(|| rotation_url(visit, name)),
                ..Row::new(status, name, if is_half_applied { "A rotation is half-applied" } else { detail })
            }
        };
        found["Secrets"].list().iter().map(row).collect()
    };
    let region = &visit.region;
    let failures = failed["TotalCount"].integer();
    let delays = late["TotalCount"].integer();
    let headline = match (failures, delays) {
        (0, 0) => format!("No rotation has failed or is overdue in {region}."),
        (0, _) => format!("{} in {region}.", counted(delays, "overdue rotation")),
        (_, 0) => format!("{} in {region}.", counted(failures, "failed rotation")),
        _ => format!("{} and {delays} overdue in {region}.", counted(failures, "failed rotation")),
    };
    let mut summary = Summary::new(Status::Ok, headline)
        .rows(rows(&failed, Status::Problem, "The last rotation or connection test failed"))
        .rows(rows(&late, Status::Warning, "The rotation is overdue"));
    summary.omitted = (failures + delays).saturating_sub(summary.rows.len() as u64);
    let lists = [("Failed rotations", ANY_FAILURE, failures), ("Overdue rotations", "overdue", delays)];
    for (label, state, _) in lists.into_iter().filter(|(_, _, total)| *total > 0) {
        summary = summary.link(label, format!("/{region}/secrets?state={state}"));
    }
    Ok(summary.link("Rotating secrets", format!("/{region}/secrets?state=rotating")))
}

fn rotation_url(visit: &Visit<'_>, name: &str) -> String {
    let can_open_tab = [service::Action::DescribeSecret, service::Action::ListSecretVersionIds]
        .into_iter()
        .all(|action| visit.can_on_secret(action, name));
    visit.secret_url(name) + if can_open_tab { "&tab=rotation" } else { "" }
}
