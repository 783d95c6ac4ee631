//! The cluster's health checks: pure functions from collected facts to findings.
//!
//! `conclave cluster health`, the metrics and the console all show the result of [`evaluate`]. This crate does no I/O
//! and reads no clock. Each node measures itself in `server` and publishes a [`NodeReport`]; `service` collects the
//! reports and adds facts from the replicated state.
//!
//! # Adding a check
//! 1. Add the fact to [`NodeReport`] if it is local to a node, or to [`ClusterFacts`] otherwise. Nodes of different
//!    releases exchange reports, so a new field must be an `Option`, where `None` means unknown.
//! 2. Name and describe the check in `finding.rs`, and list its function in `checks/mod.rs`.
//! 3. Generate the manual's table of checks: `UPDATE_GOLDEN=1 cargo xtask test -p tests docs::generated`.
//! 4. If a finding prints a command, add a cluster test that causes the problem, runs the command and sees the finding
//!    clear. `tests/it/operations/health_fixes/coverage.rs` fails until there is one. If an operator cannot run the
//!    command, list it in `privilege.rs`.
//! 5. To make it an item of the production checklist, add it to `ITEMS` in `checks/production.rs`. The tests there and
//!    in `tests/it/operations/health_fixes/checklist.rs` fail until they break its subject.

mod checks;
mod facts;
mod finding;
mod format;
mod key_setup;
mod privilege;

pub use crate::checks::{
    REGULAR_SCRAPES, ca_warning_period, client_certificate, client_clock, endpoints, evaluate, explain_seal,
    has_quorum, production,
};
pub use crate::facts::{
    AbandonedFacts, AlarmFacts, AuditCapacity, AuditFacts, AuditForecast, AuditTraffic, BackupFacts, CapacityFacts,
    Certificate, CertificateKind, ClientCaFacts, ClientCertificate, ClockOffset, ClusterFacts, DestinationFault,
    DestinationProbe, Disk, Endpoint, EndpointFailure, HistoryConflict, JoinFacts, JoinStage, KeyFault,
    LostRevocations, Member, NextStart, NodeReport, NodeState, ProviderFailure, ProviderFailures, ReadOnlyFacts,
    ReductionFacts, RepairFacts, RotationFacts, Running, SealFacts, SecretCounts, SettingsFacts, SinkFacts,
    StorageFacts, Unsealing, UnusableKey,
};
pub use crate::finding::{Check, Finding, Severity, sort};
pub use crate::key_setup::{Credential, KeySetup, KeyfileCopy};
pub use crate::privilege::required_caller;
