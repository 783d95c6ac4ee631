//! The report of a month's usage. The first account sees that of all accounts, and every other one its own.

use ::monitoring::{GroupBy, Line, report};
use api::answers;
use types::{ApiError, ErrorCode, Month, Namespace, limits};

use super::shape::refused;
use super::use_case;
use crate::api::monitoring::GetUsageReportInput;
use crate::authorize::Authorized;
use crate::cluster::no_resource;
use crate::door::{Read, View};

use_case! {
    /// Reports the usage of a month and its cost.
    GetUsageReport: DescribeUsage, GetUsageReportInput => parse => UsageQuery => UsageReport;
}

pub(crate) struct UsageQuery {
    month: Option<Month>,
    by: GroupBy,
}

no_resource!(UsageQuery);

fn parse(input: GetUsageReportInput, _: &Namespace) -> Result<UsageQuery, ApiError> {
    let month = input.month.map(|text| Month::parse(&text).ok_or_else(|| refused("A month is written like 2026-11.")));
    let by = input.group_by.map_or(Some(GroupBy::Account), |text| GroupBy::parse(&text));
    let by = by.ok_or_else(|| refused("Usage is grouped by account, region, principal or tag:KEY."))?;
    Ok(UsageQuery { month: month.transpose()?, by })
}

impl Read for GetUsageReport {
    async fn act(query: Authorized<'_, UsageQuery>, view: &View<'_>) -> Result<UsageReport, ApiError> {
        let (state, now, account) = (view.state().clone(), view.now, view.namespace.account);
        if !state.is_monitored() {
            let text = "Usage is counted once the upgrade is final: `conclave cluster upgrade finalize`.";
            return Err(ApiError::new(ErrorCode::InvalidRequest, text));
        }
        let kept = Month::of(now).minus(limits::USAGE_MONTHS)..=Month::of(now);
        let (month, by) = (query.month.unwrap_or(*kept.end()), query.by.clone());
        if !kept.contains(&month) {
            return Err(refused(format!("Usage is known for the months from {} to {}.", kept.start(), kept.end())));
        }
        let prices = view.monitor.map(|monitor| monitor.prices.clone()).unwrap_or_default();
        // The report looks at every secret.
        let made = tasks::blocking(move || {
            let only = (!state.is_first_account(account)).then_some(account);
            let report = report(&state, only, month, &by, &prices, now);
            let lines = report.lines.into_iter().map(Listed).collect();
            let is_estimated = month == Month::of(now);
            UsageReport { month, by, is_estimated, currency: prices.currency, lines, total: report.total.to_string() }
        });
        made.await.map_err(|_| ErrorCode::InternalService.into())
    }
}

pub(crate) struct UsageReport {
    month: Month,
    by: GroupBy,
    /// True while the month goes on.
    is_estimated: bool,
    currency: String,
    lines: Vec<Listed>,
    total: String,
}

struct Listed(Line);

answers! {
    UsageReport: |report| {
        "Month": report.month.to_string(),
        "GroupBy": report.by.to_string(),
        "Estimated": report.is_estimated,
        "Currency": report.currency,
        "Lines": report.lines,
        "TotalCost": report.total,
    }
    Listed: |line| {
        "Group": line.0.group,
        "Region": line.0.region,
        "SecretMonths": line.0.secret_months.to_string(),
        "ChargedSecretMonths": line.0.charged_secret_months.to_string(),
        "SecretsCost": line.0.secrets_cost.to_string(),
        "Calls": line.0.calls,
        "CallsCost": line.0.calls_cost.to_string(),
    }
}
