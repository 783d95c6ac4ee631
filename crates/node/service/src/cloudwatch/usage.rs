//! Monthly usage and cost reports.
//!
//! Callers see their own account. Callers in the first account can be granted access to all accounts.

use std::sync::OnceLock;

use ::cloudwatch::{GroupBy, Line, report};
use api::monitoring::GetUsageReportInput;
use api::responses;
use policy::Scope;
use types::{ApiError, ErrorCode, Month, Namespace, limits};

use super::Monitor;
use super::validate::validation_error;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, Object, Target, also_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

use_case! {
    GetUsageReport(GetUsageReportInput => UsageQuery) -> UsageReport = parse, action = DescribeUsage;
}

pub(crate) struct UsageQuery {
    month: Option<Month>,
    by: GroupBy,
    scope: Scope,
}

impl Target for UsageQuery {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn scope(&self) -> Option<Scope> {
        Some(self.scope)
    }
}

fn parse(input: GetUsageReportInput, _: &Namespace) -> Result<UsageQuery, ApiError> {
    let month = input.month.map(|text| {
        Month::parse(&text).ok_or_else(|| validation_error("The month must be in the format YYYY-MM, such as 2026-11."))
    });
    let by = input.group_by.map_or(Some(GroupBy::Account), |text| GroupBy::parse(&text));
    let by = by.ok_or_else(|| validation_error("Usage can be grouped by account, region, principal or tag:KEY."))?;
    Ok(UsageQuery { month: month.transpose()?, by, scope: Scope::OwnAccount })
}

/// Returns whether the caller may see other accounts' usage, which reveals their principals and tags.
fn sees_all_accounts(query: &UsageQuery, ctx: &RequestContext<'_>) -> Result<bool, ApiError> {
    let of_all = UsageQuery { month: query.month, by: query.by.clone(), scope: Scope::AllAccounts };
    match optional(ctx, || also_allowed(ctx, Action::DescribeUsage, &of_all)) {
        Ok(()) => Ok(ctx.state().is_first_account(ctx.namespace.account)),
        Err(error) if error.code == ErrorCode::AccessDenied => Ok(false),
        Err(error) => Err(error),
    }
}

impl Read for GetUsageReport {
    async fn act(query: Authorized<'_, UsageQuery>, ctx: &RequestContext<'_>) -> Result<UsageReport, ApiError> {
        let state = ctx.state().clone();
        let now = ctx.now;
        let account = ctx.namespace.account;
        let kept = Month::of(now).minus(limits::USAGE_MONTHS)..=Month::of(now);
        let month = query.month.unwrap_or(*kept.end());
        let by = query.by.clone();
        if !kept.contains(&month) {
            return Err(validation_error(format!(
                "Usage is available only for the months from {} to {}.",
                kept.start(),
                kept.end()
            )));
        }
        let prices =
            ctx.extension::<OnceLock<Monitor>>().get().map(|monitor| monitor.prices.load()).unwrap_or_default();
        let only = (!sees_all_accounts(&query, ctx)?).then_some(account);
        // Offloaded because the report scans every secret.
        let created = super::workers::offload(ctx, move |_| {
            let report = report(&state, only, month, &by, &prices, now);
            let lines = report.lines.into_iter().map(Listed).collect();
            let is_estimated = month == Month::of(now);
            let currency = prices.currency.clone();
            UsageReport { month, by, is_estimated, currency, lines, total: report.total.to_string() }
        });
        created.await
    }
}

pub(crate) struct UsageReport {
    month: Month,
    by: GroupBy,
    /// True if the month is not over yet.
    is_estimated: bool,
    currency: String,
    lines: Vec<Listed>,
    total: String,
}

#[cfg(test)]
impl UsageReport {
    pub(crate) fn groups(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(|line| &*line.0.group)
    }
}

struct Listed(Line);

responses! {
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
