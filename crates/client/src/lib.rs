//! The Rust client for services: secrets, and keys, over gRPC with mutual TLS, from whichever node serves.
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let client = client::Client::from_env()?;
//! let secret = client.get_secret_value("my-twitter-api-key").await?;
//! # let _ = secret;
//! # Ok(())
//! # }
//! ```
//!
//! A caller without a certificate signs its calls with an access key: [`Builder::access_key`].
//!
//! # What it does about failures
//! A call goes to one node and moves to the next when that one cannot be reached or does not serve. What is repeated,
//! and what never is:
//!
//! | operation | the node said UNAVAILABLE, nothing was sent | connection lost, UNKNOWN | any other answer |
//! |---|---|---|---|
//! | reads, and what [`keys`] encrypts and decrypts | repeated | repeated | returned |
//! | writes of a value: CreateSecret, PutSecretValue, UpdateSecret | repeated | repeated with the same
//! ClientRequestToken, so it applies once | returned |
//! | other writes | repeated | [`Error::OutcomeUnknown`] | returned |
//!
//! ThrottlingException is repeated too, by all of them and always after a pause. Attempts are bounded in number and by
//! the deadline of the call. A write that may have been applied ends as [`Error::OutcomeUnknown`] and never as a
//! failure.
//!
//! Commands of administration wait on the node for a leader and for a quorum, and take up to a minute. So they end as
//! soon as every endpoint has said what came of them.
//!
//! # Certificates
//! Certificate, key and authorities that were given as files, as [`Client::from_env`] does, are read again before each
//! connection. A node asks for a new connection a minute before a certificate ends, so a renewal in time costs no call.
//! [`Why::Certificate`] names the file and its fault after a node has refused the certificate.
//!
//! # What it does with values
//! A [`SecretValue`] is zeroed when dropped and prints its length only. What TLS and HTTP buffer is not claimed.
//! [`Client::cached`] keeps values in memory and keeps them fresh; its rules stand at [`Cached`].
//!
//! # Programs that use rustls too
//! This crate brings rustls with the provider `aws-lc-rs` and names it for its own connections. If another crate of the
//! program brings `ring`, rustls has two to choose from, and `rustls::ClientConfig::builder()` panics until the program
//! has chosen. Choose at the beginning of `main`: `rustls::crypto::ring::default_provider().install_default()`, or the
//! same of `aws_lc_rs`. This crate never does it, since the choice belongs to the program.
//!
//! The crate has its own TLS set-up (`tls.rs`) and does not use `net`, which would bring listeners and a certificate
//! authority along.

pub mod accounts;
pub mod audit;
pub mod backups;
mod batch;
mod builder;
mod cache;
mod caller;
mod certificate;
mod certificates;
mod client;
mod cluster;
mod connect;
pub mod console;
mod error;
mod failover;
mod fate;
mod greeting;
mod holds;
pub mod identity;
mod keeper;
mod kept;
pub mod keys;
mod link;
mod listing;
mod messages;
mod recovery;
mod replication;
mod resource_policies;
mod rotation;
mod rotations;
mod secrets;
pub mod sessions;
mod signer;
pub mod testing;
mod tls;
pub mod usage;
mod value;
mod watch;

pub use batch::{BatchGetSecretValue, SecretBatch, UnreadSecret};
pub use builder::{Builder, ConfigError};
pub use cache::{Cache, Cached};
pub use certificates::{AuthorityStatus, ClusterCertificates, EndingClient, NodeCertificate};
pub use client::Client;
pub use cluster::{
    BackupHealth, ClusterHealth, ClusterStatus, KeyRemains, KnownLevels, NodeCheckpoint, NodeDigest, NodeFacts,
    NodeLevels, NodeRemains, NodeStatus, NodeTrail, Quota, Role, ShredStatus, TrailChain, TrailFault, UpgradeStatus,
};
pub use error::{AttemptError, Error, Refusal, Why};
pub use holds::{ClusterHold, DueDeletion, RotationTrial};
pub use listing::{Entries, Listing};
pub use recovery::RecoveredSecret;
pub use replication::{ReplicateSecretToRegions, ReplicatedSecret, ReplicationStatus};
pub use resource_policies::{PolicyFinding, PutResourcePolicy, ResourcePolicy};
pub use rotation::{RotateSecret, RotatedSecret, RotationDescription, RotationRules};
pub use rotations::{
    CreateRotator, RotationFailure, RotationProgress, RotationReport, RotationStep, RotatorDescription, RotatorKind,
};
pub use secrets::{
    ChangedSecret, CreateSecret, CreatedSecret, DeleteSecret, DeletedSecret, GetRandomPassword, GetSecretValue,
    ListSecretVersionIds, ListSecrets, PutSecretValue, Secret, SecretDescription, SecretPage, SecretVersion,
    UpdateSecret, UpdateSecretVersionStage, UpdatedSecret, VersionDescription, VersionPage,
};
pub use types::pem::PemError;
pub use types::{Consistency, ErrorCode};
pub use value::SecretValue;
pub use watch::{Watch, WatchEvent, WatchPosition, WatchSecrets, WatchedSecret};
