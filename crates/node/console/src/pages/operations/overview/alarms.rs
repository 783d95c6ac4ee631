//! The overview card about the account's alarms and their notifications.

use std::collections::{BTreeMap, BTreeSet};

use api::monitoring::{DescribeAlarmHistoryInput, DescribeAlarmsInput};
use serde_json::Value;
use service::UseCases;
use types::format::counted;
use types::{ApiError, ErrorCode, Timestamp};

use super::card::{Row, Summary};
use super::regions::{Regional, Survey, unless_signed_out};
use crate::pages::operations::alarms::{alarms_in, can_create, types};
use crate::pages::operations::status::Status;
use crate::request::{Visit, input};
use crate::time::MILLIS_PER_DAY;

/// Enough for a region's 1,000 alarms, unless most of them are very large.
const MAX_ALARM_PAGES: usize = 20;
const MAX_HISTORY_PAGES: usize = 10;

/// The alarms of one region.
#[derive(Default)]
struct Facts {
    total: u64,
    firing: u64,
    insufficient: u64,
    muted: u64,
    /// When each alarm that has a topic was last configured.
    notifying: BTreeMap<String, Timestamp>,
    /// The number of alarms with a failed notification.
    undelivered: u64,
    rows: Vec<Row>,
}

pub(super) async fn summary<'a>(visit: &Visit<'_>, regions: &'a [Regional<'a>]) -> Result<Summary, ApiError> {
    let calls: Vec<_> = regions.iter().map(collect).collect();
    let survey = Survey::run(regions, calls).await?;
    let sum = |count: fn(&Facts) -> u64| survey.found.iter().map(|(_, facts)| count(facts)).sum::<u64>();
    let total = sum(|facts| facts.total);
    let mut summary = match sum(|facts| facts.firing) {
        0 if total == 0 => Summary::new(Status::Warning, format!("No alarms exist in {}.", survey.scope()))
            .detail("Nobody is notified of denied requests or failed rotations."),
        0 => Summary::new(Status::Ok, format!("No alarm is firing in {}.", survey.scope())),
        firing => {
            let regions = survey.regions_where(|facts| facts.firing > 0);
            Summary::new(Status::Problem, format!("{} firing in {regions}.", counted(firing, "alarm")))
        }
    };
    if total > 0 {
        let groups = [
            (sum(|facts| facts.insufficient), "with insufficient data"),
            (sum(|facts| facts.muted), "with actions disabled"),
            (sum(|facts| facts.undelivered), "with a failed notification in the last 24 hours"),
        ];
        let groups = groups.iter().filter(|(number, _)| *number > 0);
        let groups: Vec<_> = groups.map(|(number, label)| format!(", {number} {label}")).collect();
        summary = summary.detail(format!("{} in total{}.", counted(total, "alarm"), groups.concat()));
    }
    let mut rows = survey.unchecked;
    for (regional, facts) in survey.found {
        if facts.total > 0 {
            summary = summary.link(format!("Alarms in {}", regional.region), regional.page_url("alarms", &[]));
        }
        rows.extend(facts.rows);
    }
    if can_create(visit) {
        summary = summary.link("Create alarm", visit.page_url("new-alarm", &[]));
    }
    Ok(summary.rows(rows))
}

async fn collect(regional: &Regional<'_>) -> Result<Facts, ApiError> {
    let mut facts = Facts::default();
    facts.add_alarms(regional).await?;
    if !facts.notifying.is_empty()
        && let Err(error) = unless_signed_out(facts.add_failed_notifications(regional)).await?
    {
        let text = format!("Notifications in {} were not checked", regional.region);
        facts.rows.push(Row::new(Status::Unknown, text, error.message));
    }
    Ok(facts)
}

impl Facts {
    async fn add_alarms(&mut self, regional: &Regional<'_>) -> Result<(), ApiError> {
        let mut token: Option<String> = None;
        for _ in 0..MAX_ALARM_PAGES {
            let page = regional.call(input!(DescribeAlarmsInput { alarm_types: types(), next_token: token })).await?;
            for alarm in alarms_in(&page) {
                self.total += 1;
                self.insufficient += u64::from(alarm.state() == "INSUFFICIENT_DATA");
                self.muted += u64::from(!alarm.has_actions_enabled());
                if !alarm.topics().is_empty() {
                    let configured = alarm.at("AlarmConfigurationUpdatedTimestamp").timestamp();
                    self.notifying.insert(alarm.name().to_owned(), configured.unwrap_or_default());
                }
                if alarm.state() == "ALARM" {
                    self.firing += 1;
                    let detail =
                        format!("Firing in {} since {}", regional.region, alarm.at("StateTransitionedTimestamp"));
                    self.rows.push(alarm_row(regional, Status::Problem, alarm.name(), detail));
                }
            }
            if !page["NextToken"].is_present() {
                return Ok(());
            }
            token = Some(page["NextToken"].to_string());
        }
        let text = format!("Only {} in {} were checked", counted(self.total, "alarm"), regional.region);
        self.rows.push(Row::new(Status::Unknown, text, "The others are in the list of alarms."));
        Ok(())
    }

    /// Adds a row for each alarm with a failed notification in the last day. It is only a warning if a later one has
    /// reached the topic, or if the alarm has been changed since.
    async fn add_failed_notifications(&mut self, regional: &Regional<'_>) -> Result<(), ApiError> {
        let since = Timestamp::from_millis(regional.visit.service.now().as_millis().saturating_sub(MILLIS_PER_DAY));
        let mut seen = BTreeSet::new();
        let mut failures: BTreeMap<String, Row> = BTreeMap::new();
        let mut token: Option<String> = None;
        for _ in 0..MAX_HISTORY_PAGES {
            let request = input!(DescribeAlarmHistoryInput {
                alarm_types: types(),
                history_item_type: "Action",
                start_date: since,
                next_token: token,
            });
            let page = regional.call(request).await?;
            for item in page["AlarmHistoryItems"].list() {
                let name = item["AlarmName"].text();
                let data: Value =
                    serde_json::from_str(item["HistoryData"].text()).map_err(|_| ErrorCode::InternalService)?;
                let is_latest = seen.insert((name.to_owned(), data["notificationResource"].to_string()));
                let Some(configured) = self.notifying.get(name).filter(|_| data["actionState"] == "Failed") else {
                    continue;
                };
                let is_current = is_latest && item["Timestamp"].timestamp() >= Some(*configured);
                let status = if is_current { Status::Problem } else { Status::Warning };
                if failures.get(name).is_none_or(|known| known.status < status) {
                    let detail = format!("A notification in {} failed at {}", regional.region, item["Timestamp"]);
                    failures.insert(name.to_owned(), alarm_row(regional, status, name, detail));
                }
            }
            token = page["NextToken"].is_present().then(|| page["NextToken"].to_string());
            if token.is_none() {
                break;
            }
        }
        self.undelivered = failures.len() as u64;
        self.rows.extend(failures.into_values());
        if token.is_some() {
            let text = format!("Only the newest notifications in {} were checked", regional.region);
            self.rows.push(Row::new(Status::Unknown, text, "The others are in the history of each alarm."));
        }
        Ok(())
    }
}

fn alarm_row(regional: &Regional<'_>, status: Status, name: &str, detail: String) -> Row {
    Row { url: Some(regional.page_url("alarm", &[("name", name)])), ..Row::new(status, name, detail) }
}
