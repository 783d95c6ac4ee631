//! An alarm's definition, recipients and history, and the actions on it.

use api::monitoring::{
    DeleteAlarmsInput, DescribeAlarmHistoryInput, DisableAlarmActionsInput, EnableAlarmActionsInput,
};
use api::topics::ListSubscriptionsByTopicInput;
use askama::Template;
use axum::response::Response;
use service::Action;
use service::alarm_presets::{SECRET_READS, SECURITY};
use types::ApiError;
use types::shell::quoted;

use super::{Alarm, secret_filter};
use crate::confirmation::Confirmation;
use crate::layout::status_of;
use crate::request::{Visit, call, call_optional, partial_failure, redirect_to, unknown_action};
use crate::response_tree::Doc;

const HISTORY_PAGE_SIZE: i64 = 25;

#[derive(Template)]
#[template(path = "alarm.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    alarm: Alarm,
    topics: Vec<Topic>,
    history: Doc,
}

/// A topic that the alarm notifies.
struct Topic {
    name: String,
    /// The states that trigger a notification.
    states: String,
    subscriptions: Doc,
}

impl Page<'_> {
    fn can(&self, action: Action) -> bool {
        self.visit.can_on_arn(action, self.alarm.at("AlarmArn").text())
    }

    fn command(&self) -> String {
        format!("conclave alarm describe{} -- {}", self.visit.region_option(), quoted(self.alarm.name()))
    }

    /// Returns the audit search for the events that the alarm counts, if there is one.
    fn audit_url(&self) -> Option<String> {
        let filter =
            match (self.alarm.doc.if_declared("Namespace").text(), self.alarm.doc.if_declared("MetricName").text()) {
                (SECURITY, "AccessDenied") => ("show", "denied"),
                (SECURITY, "RotationFailed") => ("event", "RotationFailed"),
                (SECURITY, "RootActivity") => ("user", "root"),
                (SECURITY, "PolicyChange") => ("show", "changes"),
                (SECRET_READS, _) => ("show", "reads"),
                _ => return None,
            };
        let secret = ("secret", self.alarm.secret.as_deref().unwrap_or_default());
        self.visit.can_open("audit").then(|| self.visit.page_url("audit", &[filter, secret]))
    }

    fn edit_url(&self) -> Option<String> {
        self.can(self.alarm.put_action()).then(|| self.visit.page_url("edit-alarm", &[("name", self.alarm.name())]))
    }

    /// Returns the URL of the watched secret's page, if the secret still exists and the user can open the page.
    fn secret_url(&self) -> Option<String> {
        let (arn, name) = self.alarm.secret.as_deref().zip(self.alarm.secret_name())?;
        let can_open = self.visit.permissions.resource_exists(arn) && self.visit.can_open_secret(arn);
        can_open.then(|| self.visit.secret_url(name))
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let alarm = Alarm::of_page(visit).await?;
    let mut topics = Vec::new();
    for (arn, states) in alarm.topics() {
        let subscriptions = match visit.can_on_arn(Action::ListSubscriptionsByTopic, arn.text()) {
            true => call_optional!(visit, ListSubscriptionsByTopicInput { topic_arn: arn.text() })?,
            false => Doc::Failed("You need sns:ListSubscriptionsByTopic to see the recipients.".to_owned()),
        };
        topics.push(Topic { name: arn.last_part().to_owned(), states: states.join(", "), subscriptions });
    }
    let history = match visit.can_on_arn(Action::DescribeAlarmHistory, alarm.at("AlarmArn").text()) {
        true => call_optional!(
            visit,
            DescribeAlarmHistoryInput {
                alarm_name: alarm.name(),
                max_records: HISTORY_PAGE_SIZE,
                next_token: visit.query.non_empty("after"),
            }
        )?,
        false => Doc::Failed("You need cloudwatch:DescribeAlarmHistory to see the history.".to_owned()),
    };
    visit.show(&Page { visit, alarm, topics, history })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    // These operations ignore unknown names, and would report success for an alarm that someone else has deleted.
    let alarm = Alarm::of_page(visit).await?;
    let names = vec![alarm.name().to_owned()];
    match visit.action() {
        "enable" => call!(visit, EnableAlarmActionsInput { alarm_names: names }),
        "disable" => call!(visit, DisableAlarmActionsInput { alarm_names: names }),
        "delete" => return Box::pin(delete(visit, &alarm)).await,
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}

async fn delete(visit: &Visit<'_>, alarm: &Alarm) -> Result<Response, ApiError> {
    let metric = secret_filter::removable_with(visit, alarm).await?;
    if !visit.is_confirmed() {
        let effect = "The alarm stops watching and notifying immediately. This cannot be undone.";
        let mut confirmation = Confirmation::new(format!("Delete the alarm {}?", alarm.name()), effect, "Delete alarm")
            .note(format!("Condition: {}.", alarm.condition()))
            .note("To stop notifications temporarily, disable its actions instead.")
            .items(
                "Topics that it no longer notifies",
                alarm.topics().iter().map(|(arn, _)| arn.last_part().to_owned()),
            );
        if metric.is_some() {
            confirmation = confirmation.note("The metric filter that counts the secret's reads is deleted too.");
        }
        return confirmation.show(visit);
    }
    call!(visit, DeleteAlarmsInput { alarm_names: vec![alarm.name().to_owned()] })?;
    let list = visit.page_url("alarms", &[]);
    if let Some(metric) = metric
        && let Err(error) = secret_filter::delete(visit, metric).await
    {
        // The alarm's page no longer exists, so it cannot show the error.
        let error = partial_failure("The alarm was deleted, but its metric filter was not", &error);
        let status = status_of(&error);
        return Ok(visit.notice(status, "Alarm deleted", &error.message, ("Back to alarms", &list)));
    }
    Ok(redirect_to(&list, "deleted"))
}
