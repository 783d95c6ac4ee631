//! The cluster's health checks.
//!
//! Requests and responses are the messages of `conclave.cluster.v1`.

pub use proto::cluster::v1::{CheckHealthRequest, CheckHealthResponse, HealthEndpoint, HealthFinding};

use crate::messages::services;

services! {
    /// Client for the cluster's health checks.
    HealthChecks as health_checks {
        /// Returns what needs an operator's attention, as one node sees it. Does not require a quorum.
        Read check_health(CheckHealthRequest) -> CheckHealthResponse;
    }
}
