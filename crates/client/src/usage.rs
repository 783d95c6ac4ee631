//! Usage and its cost, by month.
//!
//! Requests and answers are the messages of `conclave.monitoring.v1`. Amounts are decimal numbers in texts.

pub use proto::monitoring::v1::{GetUsageReportRequest, GetUsageReportResponse, UsageLine};

use crate::messages::services;

services! {
    /// Usage and its cost.
    Usage as usage {
        /// Reports a month: that of all accounts for the first one, and its own for every other one.
        Read get_usage_report(GetUsageReportRequest) -> GetUsageReportResponse;
    }
}
