//! The use cases, behind the only door there is: authenticate, authorize, act, record.
//!
//! A front decodes a request, says who claims to send it ([`Caller`]), and gets an answer or an error of the API.
//! No protocol is named here, and no decision is taken in a front.
//!
//! ```text
//! UseCases -> door    one state for authentication, authorization and data; decides writes again after a Conflict
//!              |- throttle       shares of principals, failed authentications, requests in flight
//!              |- authenticate   access keys and certificates
//!              |- shape          from an input to a request that cannot be wrong
//!              |- authorize      who may do what
//!              |- secrets/       what each operation means
//!              |- keys/          the same of keys
//!              |- identity/      the same of users, groups, roles and their policies
//!              |- accounts       the same of tenants
//!              |- sessions/      credentials that end by themselves, and who gets some
//!              |- work           how much one request may do, and when others have their turn
//!              |- vault          values are sealed before they are proposed
//!              |- touch          LastAccessedDate, once a day
//!              |- trail/         searches in the audit trail
//!              |- monitoring/    metrics, alarms, topics and usage
//!              |- console/       signing in, and the questions that people ask
//!              |- watch          changes of secrets, told to those who wait for them
//!              |- rotations      what the leader does by itself: rotations of secrets, step by step
//!              |- backups        of everything, for people and by schedule
//!              `- record         the place of audit
//! ```
//!
//! [`Intake`] bounds what fronts hold of requests before they come here.
//!
//! What is deliberately not here: what a command does to the state (`state`), how it gets there (`consensus`), and
//! every wire format.

mod accounts;
mod administration;
pub mod api;
mod authenticate;
mod authorities;
mod authorize;
mod backups;
mod caller;
mod cluster;
mod console;
mod declare;
mod door;
mod holds;
mod identity;
mod intake;
mod key_uses;
mod keys;
mod monitoring;
mod opened;
mod policy_warnings;
mod principals;
mod quotas;
mod reach;
mod reads;
mod record;
mod registry;
mod replicated;
mod request_id;
mod rotation_functions;
mod rotations;
mod sealing;
mod secrets;
mod service;
mod sessions;
mod shape;
mod shredding;
mod startup;
mod terms;
#[cfg(test)]
mod tests;
mod throttle;
mod touch;
mod trail;
mod trail_proofs;
mod upgrades;
mod use_cases;
mod vault;
mod watch;
mod work;

pub use self::monitoring::{MailServer, MailTls, Monitoring, MonitoringSettings, NotifySettings};
pub use ::monitoring::{Prices, TrialKind};
pub use audit::caller_name;
pub use authorities::{AuthorityStatus, EndingClient, ListCertificatesOutput, NodeCertificate};
pub use authorize::{Action, Decision, Effect};
pub use backups::{
    BackupPieces, BackupStatus, DescribeBackupsOutput, ListBackupsOutput, RecoverSecretOutput, RewrapBackupOutput,
};
pub use caller::{Answer, CallSignature, Caller, Credential, SignatureCheck};
pub use cluster::{
    CheckpointOutput, ClusterStatus, DigestOutput, NodeCheckpoint, NodeDigest, NodeFacts, NodeStatus, StateDigest,
    TransferLeaderOutput, VotersOutput,
};
pub use consensus::Role;
pub use console::{ConsolePlace, LoadSample, SessionTimes, SignIn, Visitor};
pub use holds::{DueDeletion, FailedTrial, HoldOutput, TryRotationsOutput};
pub use intake::{Held, Intake};
pub use key_service::ProviderKind;
pub use policy::Kind as PolicyKind;
pub use policy_warnings::policy_warnings;
pub use quotas::{ListQuotasOutput, QuotaValue, SetQuotaOutput};
pub use reach::Destinations;
pub use reads::RelaxedReads;
pub use record::rotation_event::{RotationEvent, RotationEventKind};
pub use record::{Counts, Ending, Record, Recorder, Totals, TracingRecorder, TurnedAway};
pub use request_id::new_request_id;
pub use rotations::RotationSettings;
pub use rotations::runtime::RotationCounts;
pub use sealing::{
    ChangeKeyringOutput, Given, KeyCustody, KeyringChange, NewProvider, PreparedKeyring, ProviderFacts, ProviderId,
    ProviderReport, SealOutput, SealStatus, SealStatusOutput, VerifyProvidersOutput,
};
pub use service::{Clock, Service};
#[cfg(any(test, fuzzing))]
pub use sessions::fuzz;
pub use shredding::{KeyFate, KeyRemains, ShredStatus};
pub use terms::{ChangedTerms, TermKeeper, Terms, TermsHealth, resealed_for};
pub use throttle::{Rate, ServiceLimits};
pub use trail_proofs::{NodeTrail, TrailAnchorsOutput, VerifyTrailOutput};
pub use upgrades::{KnownLevels, NodeLevels, UpgradeOutput};
pub use use_cases::{Request, UseCases};
pub use watch::Watching;
