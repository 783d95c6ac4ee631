//! `conclave alarm`: everyday work with CloudWatch alarms. Composite alarms and metric filters are created with the AWS
//! tools.

pub mod args;
mod json;
mod put;
mod topics;

use std::collections::BTreeSet;

use client::alarms::{
    DeleteAlarmsRequest, DescribeAlarmHistoryRequest, DescribeAlarmsRequest, DisableAlarmActionsRequest,
    EnableAlarmActionsRequest, SetAlarmStateRequest,
};
use client::{Client, ErrorCode};
use serde_json::{Value, json};

use self::args::AlarmCommand;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error::not_found;
use crate::output::fields::{label, text};
use crate::output::{Output, Table, stdio};
use crate::prompt;

const ALARM_TYPES: [&str; 2] = ["MetricAlarm", "CompositeAlarm"];

pub fn run(command: AlarmCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(execute(command, connection, output)))
}

async fn execute(command: AlarmCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let done = |name: &str, how: &str| output.print_done(&json!({}), &format!("{name}: {how}"), "");
    match command {
        AlarmCommand::List { prefix, state } => {
            let state_value = state.map(|state| state.aws_name().to_owned());
            let request = DescribeAlarmsRequest { alarm_name_prefix: prefix, state_value, ..Default::default() };
            list(&connect(connection)?, request, output).await
        }
        AlarmCommand::Describe { alarm_name } => {
            let alarm = find(&connect(connection)?, &alarm_name).await?;
            let fields = alarm.as_object().into_iter().flatten().map(|(name, value)| [label(name), text(name, value)]);
            output.print(&alarm, |out| Table::new([""; 2]).with(fields).write_rows(out))
        }
        AlarmCommand::Put(args) => {
            let name = args.alarm_name.clone();
            put::put(*args, connection).await?;
            done(&name, "saved")
        }
        AlarmCommand::Delete { alarm_name, yes } => {
            let client = connect(connection)?;
            let alarm_names = existing(&client, &alarm_name).await?;
            if !yes {
                let question = "This permanently deletes the alarm. To pause it, use `conclave alarm mute` instead.";
                prompt::confirm(question, "delete")?;
            }
            client.alarms().delete_alarms(DeleteAlarmsRequest { alarm_names }).await?;
            done(&alarm_name, "deleted")
        }
        AlarmCommand::History { alarm_name } => history(&connect(connection)?, alarm_name, output).await,
        AlarmCommand::SetState { alarm_name, state, reason } => {
            let request = SetAlarmStateRequest {
                alarm_name: alarm_name.clone(),
                state_value: state.aws_name().to_owned(),
                state_reason: Some(reason),
                state_reason_data: None,
            };
            connect(connection)?.alarms().set_alarm_state(request).await?;
            done(&alarm_name, state.aws_name())
        }
        AlarmCommand::Mute { alarm_name } => {
            let client = connect(connection)?;
            let request = DisableAlarmActionsRequest { alarm_names: existing(&client, &alarm_name).await? };
            client.alarms().disable_alarm_actions(request).await?;
            done(&alarm_name, "muted")
        }
        AlarmCommand::Unmute { alarm_name } => {
            let client = connect(connection)?;
            let request = EnableAlarmActionsRequest { alarm_names: existing(&client, &alarm_name).await? };
            client.alarms().enable_alarm_actions(request).await?;
            done(&alarm_name, "unmuted")
        }
        AlarmCommand::Subscribe { topic, endpoint } => {
            topics::subscribe(&connect(connection)?, topic, endpoint, output).await
        }
        AlarmCommand::Subscriptions => topics::list(&connect(connection)?, output).await,
        AlarmCommand::Unsubscribe { subscription_arn } => {
            topics::unsubscribe(&connect(connection)?, subscription_arn, output).await
        }
    }
}

async fn list(client: &Client, request: DescribeAlarmsRequest, output: Output) -> anyhow::Result<()> {
    let [metric, composite] = describe(client, request).await?;
    let mut all = [metric.as_slice(), composite.as_slice()].concat();
    all.sort_by_key(|alarm| text("AlarmName", &alarm["AlarmName"]));
    let row = |alarm: &Value, last: String| {
        let [name, state, updated] = cells(alarm, ["AlarmName", "StateValue", "StateUpdatedTimestamp"]);
        [name, state, updated, last]
    };
    output.print_table(
        &json!({ "MetricAlarms": metric, "CompositeAlarms": composite }),
        || Table::new(["NAME", "STATE", "UPDATED", "NOTIFIES"]).with(all.iter().map(|it| row(it, recipients(it)))),
        |out| all.iter().try_for_each(|it| stdio::write_fields(out, &row(it, it["ActionsEnabled"].to_string()))),
    )
}

/// Returns the names of the topics that an alarm notifies.
fn recipients(alarm: &Value) -> String {
    let actions = ["AlarmActions", "OKActions", "InsufficientDataActions"].map(|field| alarm[field].as_array());
    let arns = actions.into_iter().flatten().flatten().filter_map(Value::as_str);
    let topics: BTreeSet<&str> = arns.filter_map(|arn| arn.rsplit(':').next()).collect();
    if alarm["ActionsEnabled"] == false {
        "nobody (muted)".to_owned()
    } else if topics.is_empty() {
        "nobody".to_owned()
    } else {
        Vec::from_iter(topics).join(", ")
    }
}

/// Returns all matching metric alarms and composite alarms.
async fn describe(client: &Client, mut request: DescribeAlarmsRequest) -> Result<[Vec<Value>; 2], client::Error> {
    request.alarm_types = ALARM_TYPES.map(str::to_owned).to_vec();
    let mut metric = Vec::new();
    let mut composite = Vec::new();
    loop {
        let page = client.alarms().describe_alarms(request.clone()).await?;
        metric.extend(page.metric_alarms.iter().map(json::metric_alarm));
        composite.extend(page.composite_alarms.iter().map(json::composite_alarm));
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            return Ok([metric, composite]);
        }
    }
}

async fn find(client: &Client, name: &str) -> Result<Value, client::Error> {
    let request = DescribeAlarmsRequest { alarm_names: vec![name.to_owned()], ..Default::default() };
    let alarm = describe(client, request).await?.into_iter().flatten().next();
    alarm.ok_or_else(|| {
        not_found(ErrorCode::ResourceNotFound, format!("there is no alarm {name}; see `conclave alarm list`"))
    })
}

/// Checks that an alarm exists, if the caller may, because the operations on lists of alarms ignore unknown names.
async fn existing(client: &Client, name: &str) -> Result<Vec<String>, client::Error> {
    match find(client, name).await {
        Err(error) if error.code() != Some(ErrorCode::AccessDenied) => Err(error),
        _ => Ok(vec![name.to_owned()]),
    }
}

async fn history(client: &Client, alarm_name: Option<String>, output: Output) -> anyhow::Result<()> {
    let alarm_types = ALARM_TYPES.map(str::to_owned).to_vec();
    let mut request = DescribeAlarmHistoryRequest { alarm_name, alarm_types, ..Default::default() };
    let mut items = Vec::new();
    loop {
        let page = client.alarms().describe_alarm_history(request.clone()).await?;
        items.extend(page.alarm_history_items.iter().map(json::history_item));
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            break;
        }
    }
    // A deleted alarm still has a history, but a misspelled name has none.
    if let Some(name) = request.alarm_name.filter(|_| items.is_empty()) {
        existing(client, &name).await?;
    }
    let columns = [("TIME", "Timestamp"), ("ALARM", "AlarmName"), ("EVENT", "HistorySummary")];
    print_list(&json!({ "AlarmHistoryItems": items }), &items, columns, output)
}

/// Prints `response`, or some fields of `items`. Each column is a heading and a field name.
fn print_list<const N: usize>(
    response: &Value,
    items: &[Value],
    columns: [(&str, &str); N],
    output: Output,
) -> anyhow::Result<()> {
    let row = |item: &Value| cells(item, columns.map(|(_, field)| field));
    output.print_table(
        response,
        || Table::new(columns.map(|(heading, _)| heading)).with(items.iter().map(row)),
        |out| items.iter().try_for_each(|item| stdio::write_fields(out, &row(item))),
    )
}

fn cells<const N: usize>(item: &Value, fields: [&str; N]) -> [String; N] {
    fields.map(|field| text(field, &item[field]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_shows_who_is_notified() {
        let [ops, security] = ["ops", "security"].map(|name| format!("arn:aws:sns:us-east-1:123456789012:{name}"));
        for (alarm, expected) in [
            (json!({ "ActionsEnabled": true, "AlarmActions": [] }), "nobody"),
            (json!({ "ActionsEnabled": true, "AlarmActions": [security, ops], "OKActions": [ops] }), "ops, security"),
            (json!({ "ActionsEnabled": false, "AlarmActions": [ops] }), "nobody (muted)"),
        ] {
            assert_eq!(recipients(&alarm), expected);
        }
    }
}
