//! Conclave's API operations, behind a single request pipeline: authenticate, authorize, execute, audit.
//!
//! A frontend decodes a request, passes it in with the sender's claimed identity ([`Caller`]), and receives a response
//! or an API error. This crate is protocol-independent, and frontends make no access decisions.
//!
//! Authentication, authorization and data access all use the same state snapshot, and a write is evaluated again after
//! a `Conflict`. Secret values are encrypted before they are proposed.
//!
//! Each line uses only those below it:
//!
//! ```text
//! startup      builds the `Service` and registers each feature's runtime state
//! operations   the table of operations; the only module that frontends call
//! admin        membership, upgrades, seal, certificates, accounts, quotas, backups and restore
//! sign_in      passwords, links and single sign-on for people
//! cloudwatch   metrics, alarms, SNS topics and usage; with cloudtrail: audit trail search and verification
//! kms          KMS keys
//! iam          users, groups, roles and policies; with sts: temporary credentials
//! secrets      Secrets Manager, searches and watches; with rotation: rotators and the leader's rotation engine
//! service      the handle that frontends hold, offloading, and the path of requests that act on nodes
//! pipeline     throttle, authenticate, validate, authorize, execute, audit
//! ```
//!
//! Each feature module contains its use cases, its input validation (`validate`), its input and output types
//! (`messages`) and its authorization targets (`targets`). Features depend on the pipeline, which runs a use case
//! without knowing its type.
//!
//! [`Intake`] bounds the memory that frontends use for requests before they reach the pipeline.
//!
//! Out of scope: how a command changes the state (`state`), how it is replicated (`consensus`), and all wire formats.

mod admin;
pub mod api;
mod cloudtrail;
mod cloudwatch;
mod iam;
mod kms;
mod operations;
mod pipeline;
mod rotation;
mod secrets;
mod service;
mod sign_in;
mod startup;
mod sts;
#[cfg(test)]
mod tests;
mod workers;

pub use ::cloudwatch::{Prices, TrialKind, presets as alarm_presets};
pub use admin::backups::{
    BackupDownload, BackupStatus, DescribeBackupsOutput, ListBackupsOutput, RecoverSecretOutput, RewrapBackupOutput,
    open_destination_offline,
};
pub use admin::barrier_terms::{ChangedTerms, KeyringEditor, Terms, TermsHealth, resealed_for};
pub use admin::certificates::{AuthorityStatus, ExpiringClient, ListCertificatesOutput, NodeCertificate};
pub use admin::client_cas;
pub use admin::cluster::{
    CheckpointOutput, ClusterStatus, DigestOutput, NodeCheckpoint, NodeDigest, NodeFacts, NodeStatus, StateDigest,
    TransferLeaderOutput, VotersOutput,
};
pub use admin::health::HealthOutput;
pub use admin::join::token::{JoinProof, JoinToken};
pub use admin::key_policy_reset::PresentedCredentials;
pub use admin::keyring_delivery::PendingMember;
pub use admin::node_load::LoadSample;
pub use admin::quotas::{ListQuotasOutput, QuotaValue, SetQuotaOutput};
pub use admin::restore::{DueDeletion, FailedTrial, HoldOutput, TryRotationsOutput};
pub use admin::seal::{
    ChangeKeyringOutput, KeyCustody, KeyringChange, NewProvider, PreparedKeyring, ProviderFacts, ProviderId,
    ProviderReport, SealOutput, SealStatus, SealStatusOutput, UnsealCredential, VerifyProvidersOutput,
};
pub use admin::settings::{SettingSource, SettingValues, SettingsValidator, display_setting, shared_hosts};
pub use admin::standbys::is_standby;
pub use admin::time_repair::RepairTimeOutput;
pub use admin::upgrade::{KnownLevels, NodeLevels, UpgradeOutput};
pub use audit::{Outcome as AuditOutcome, READ_SEARCHES, SystemEvent, caller_attribute_key, caller_name, is_read_of};
pub use cloudtrail::verify::{NodeTrail, TrailAnchorsOutput, VerifyTrailOutput};
pub use cloudwatch::{MailServer, MailTls, Monitoring, MonitoringSettings, NotifySettings, REPLACE_PASSWORD};
pub use consensus::Role;
pub use iam::access::AccessChange;
pub use iam::policy_lint::{FindingKind, PolicyFinding, PolicyKind, policy_findings};
pub use iam::user_search::UserSearch;
pub use key_service::ProviderKind;
pub use kms::shredding::{KeyLifecycle, KeyRemains, ShredStatus};
pub use operations::{Admission, Request, UseCases, action_of, admission_of};
pub use pipeline::audit::rotation_event::{RotationEvent, RotationEventKind};
pub use pipeline::audit::{Record, Recorder, Rejected, RequestMetrics, RequestOutcome, Totals, TracingRecorder};
pub use pipeline::authorize::capability::{Parameter, Resource};
pub use pipeline::authorize::discovery::AllowedNames;
pub use pipeline::authorize::{Action, Decision, Effect};
pub use pipeline::caller::{CallSignature, Caller, Credential, ServiceResponse, SignatureCheck};
pub use pipeline::consistency::RelaxedReads;
pub use pipeline::egress::Destinations;
pub use pipeline::intake::{Intake, IntakePermit};
pub use pipeline::policy_precondition::PolicyDigest;
pub use pipeline::request_id::new_request_id;
pub use pipeline::revision::{Revision, Subject, Unchanged};
pub use pipeline::throttle::{Rate, ServiceLimits};
pub use rotation::RotationSettings;
pub use rotation::runtime::RotationCounts;
pub use secrets::environments::EnvironmentQuery;
pub use secrets::watch::{WatchStream, WatchUsage};
pub use service::{Clock, Service};
pub use sign_in::{ConsoleEndpoint, Permission, Permissions, SessionTimeouts, SignIn, Visitor};
pub use sign_in::{SsoCallback, SsoGrant, SsoProvider, SsoRedirect, SsoRequest, SsoRole};
pub use sts::cluster_info::ClusterInfo;
#[cfg(any(test, fuzzing))]
pub use sts::fuzz;
