//! Monthly usage and cost reports.
//!
//! Requests and responses are the messages of `conclave.monitoring.v1`. Amounts are decimal strings.

pub use proto::monitoring::v1::{GetUsageReportRequest, GetUsageReportResponse, UsageLine};

use crate::messages::services;

services! {
    /// Client for usage and cost reports.
    Usage as usage {
        /// Returns the usage for one month. The cluster's first account sees all accounts, and every other account sees
        /// only its own usage.
        Read get_usage_report(GetUsageReportRequest) -> GetUsageReportResponse;
    }
}
