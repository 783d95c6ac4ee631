//! `conclave usage`: usage and cost reports.

pub mod args;

use client::usage::{GetUsageReportRequest, GetUsageReportResponse, UsageLine};
use serde_json::{Value, json};
use types::{Month, csv};

use self::args::UsageCommand;
use super::{block_on, connect};
use crate::output::{Output, Table, stdio};

pub fn run(command: UsageCommand, output: Output) -> anyhow::Result<()> {
    let UsageCommand::Report { month, by, connection } = command;
    block_on(Box::pin(async move {
        let report =
            connect(&connection)?.usage().get_usage_report(GetUsageReportRequest { month, group_by: by }).await?;
        output.print(&as_cost_explorer(&report), |out| match output {
            Output::Csv => {
                let start = if stdio::stdout_is_terminal() { "" } else { csv::BYTE_ORDER_MARK };
                out.write_all((start.to_owned() + &as_csv(&report)).as_bytes())
            }
            _ => {
                table(&report).write(out)?;
                let so_far = if report.estimated { " so far" } else { "" };
                writeln!(out, "total for {}{so_far}: {} {}", report.month, report.total_cost, report.currency)
            }
        })
    }))
}

/// Returns the columns that follow the group column.
fn cells(line: &UsageLine) -> [String; 6] {
    let UsageLine { region, secret_months, charged_secret_months, secrets_cost, calls, calls_cost, .. } = line.clone();
    [region, secret_months, charged_secret_months, secrets_cost, calls.to_string(), calls_cost]
}

fn table(report: &GetUsageReportResponse) -> Table {
    let headings = ["REGION", "SECRET-MONTHS", "AFTER TRIAL", "STORAGE COST", "CALLS", "CALLS COST"].map(str::to_owned);
    let row = |line: &UsageLine| {
        let group = if line.group.is_empty() { "(none)" } else { &line.group };
        [group.to_owned()].into_iter().chain(cells(line))
    };
    Table::new([report.group_by.to_uppercase()].into_iter().chain(headings)).with(report.lines.iter().map(row))
}

fn as_csv(report: &GetUsageReportResponse) -> String {
    let headings =
        ["region", "secret_months", "charged_secret_months", "secrets_cost", "calls", "calls_cost", "currency"];
    let row = |line: &UsageLine| {
        csv::row(
            [report.month.clone(), line.group.clone()].into_iter().chain(cells(line)).chain([report.currency.clone()]),
        )
    };
    csv::row(["month", &report.group_by].into_iter().chain(headings))
        + &report.lines.iter().map(row).collect::<String>()
}

/// Formats the report as an AWS Cost Explorer GetCostAndUsage response, grouped by the report's grouping and by usage
/// type.
fn as_cost_explorer(report: &GetUsageReportResponse) -> Value {
    let tag = report.group_by.strip_prefix("tag:");
    let groups = report.lines.iter().flat_map(|line| {
        let key = tag.map_or_else(|| line.group.clone(), |key| format!("{key}${}", line.group));
        let region = region_code(&line.region);
        let calls = line.calls.to_string();
        let kinds = [
            ("-Secrets", &line.secrets_cost, &line.secret_months, "Secrets"),
            ("APIRequest", &line.calls_cost, &calls, "API Requests"),
        ];
        let used = kinds
            .into_iter()
            .filter(|(_, _, quantity, unit)| *quantity != "0" || *unit == "Secrets" && line.calls == 0);
        let group = |(kind, cost, quantity, unit)| {
            let metrics = json!({
                "UnblendedCost": { "Amount": cost, "Unit": report.currency },
                "UsageQuantity": { "Amount": quantity, "Unit": unit },
            });
            json!({ "Keys": [key, format!("{region}-AWSSecretsManager{kind}")], "Metrics": metrics })
        };
        used.map(group).collect::<Vec<_>>()
    });
    let first = match (tag, report.group_by.as_str()) {
        (Some(key), _) => json!({ "Type": "TAG", "Key": key }),
        (None, "account") => json!({ "Type": "DIMENSION", "Key": "LINKED_ACCOUNT" }),
        (None, other) => json!({ "Type": "DIMENSION", "Key": other.to_uppercase() }),
    };
    let end = Month::parse(&report.month).map(|month| format!("{}-01", month.next()));
    json!({
        "GroupDefinitions": [first, { "Type": "DIMENSION", "Key": "USAGE_TYPE" }],
        "ResultsByTime": [{
            "TimePeriod": { "Start": format!("{}-01", report.month), "End": end },
            "Total": { "UnblendedCost": { "Amount": report.total_cost, "Unit": report.currency } },
            "Groups": groups.collect::<Vec<_>>(),
            "Estimated": report.estimated,
        }],
    })
}

/// Returns the region code used in usage types, such as `USE1` for `us-east-1`. Nonstandard names are returned
/// unchanged.
fn region_code(region: &str) -> String {
    let [area, direction, number] = region.split('-').collect::<Vec<_>>()[..] else { return region.to_owned() };
    let both = ["north", "south"].iter().find_map(|first| direction.strip_prefix(first)).and_then(|rest| rest.get(..1));
    format!("{area}{}{}{number}", direction.get(..1).unwrap_or_default(), both.unwrap_or_default()).to_uppercase()
}
