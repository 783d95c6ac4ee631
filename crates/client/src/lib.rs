//! The Rust client for Conclave. It accesses secrets and keys over gRPC with mutual TLS, and fails over between nodes
//! automatically.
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
//! A caller without a client certificate can use an access key, a web identity or its own source of credentials
//! instead. See [`Builder::from_env`] and [`Builder::credential_provider`].
//!
//! # Retries and failover
//! A call goes to one node, and moves to the next if that node is unreachable or unavailable. Whether it is retried
//! depends on the operation and the failure:
//!
//! | Operation | UNAVAILABLE, or not sent | Connection lost, or UNKNOWN | Other errors |
//! |---|---|---|---|
//! | Reads, and cryptographic operations in [`keys`] | retried | retried | returned |
//! | Writes of a value: CreateSecret, PutSecretValue, UpdateSecret | retried | retried | returned |
//! | Other writes | retried | [`Error::OutcomeUnknown`] | returned |
//!
//! A write of a value is retried with the same ClientRequestToken, so it is applied only once. Retries continue until
//! the call's deadline, except that a client that has never been served stops after ten. A write that may have been applied
//! returns [`Error::OutcomeUnknown`], never a definite failure.
//!
//! A slow attempt stays open until the deadline. After two seconds, a read or a write with a ClientRequestToken is also
//! sent to the next node, within a budget, and the first response wins.
//!
//! Every operation retries ThrottlingException after a backoff, and the client then limits its concurrent calls. The others
//! wait for a slot. GetSecretValue waits for at most three seconds, unless the client is less than 30 seconds old.
//!
//! Administrative calls wait on the server for a leader and a quorum, and may take up to a minute. They stop retrying
//! once every endpoint has reported an outcome.
//!
//! # Certificates
//! Certificates, keys and CAs that are configured as files, as with [`Client::from_env`], are reloaded before each new
//! connection. A node asks the client to reconnect one minute before its certificate expires, so no call fails if the
//! certificate was renewed in time. If a node rejects the certificate, [`Why::Certificate`] names the file and the
//! problem.
//!
//! # Secret values
//! A [`SecretValue`] is zeroized on drop, and its `Debug` output shows only its length. This guarantee does not extend
//! to TLS and HTTP buffers. [`Client::cached`] caches values in memory and refreshes them automatically; see [`Cached`]
//! for details.
//!
//! # Applications that also use rustls
//! This crate enables the `aws-lc-rs` provider of rustls and selects it explicitly for its own connections. If another
//! dependency enables `ring`, rustls cannot pick a default, and `rustls::ClientConfig::builder()` panics until the
//! application installs one. Call `rustls::crypto::ring::default_provider().install_default()`, or its `aws_lc_rs`
//! equivalent, at the start of `main`. This crate never installs a default provider, because that choice belongs to the
//! application.
//!
//! The crate has its own TLS setup, so that applications do not depend on the server's listeners and certificate
//! authority.

pub mod access;
pub mod accounts;
pub mod alarms;
mod attempts;
pub mod audit;
pub mod backups;
mod batch;
mod builder;
mod cache;
mod cache_accepted;
mod cache_entry;
mod cache_refresh;
#[doc(hidden)]
pub mod call_limit;
mod caller;
mod certificate_diagnosis;
mod certificates;
mod client;
mod cluster;
mod connect;
pub mod console;
pub mod consumers;
mod credential_source;
mod endpoints;
mod error;
mod failover;
mod handshake;
pub mod health;
mod hedge_budget;
#[doc(hidden)]
pub mod holdings;
pub mod identity;
mod instance;
pub mod join_tokens;
pub mod keys;
mod link;
mod listing;
mod liveness;
mod messages;
#[doc(hidden)]
pub mod moment;
mod preface;
mod provider;
#[doc(hidden)]
pub mod raw;
mod recovery;
mod renewal;
mod replication;
mod resource_policies;
mod resume;
mod retry;
mod rotation;
#[doc(hidden)]
pub mod rotation_gap;
mod rotation_worker;
mod rotators;
mod secrets;
pub mod sessions;
pub mod settings;
mod shared_read;
mod signer;
pub mod testing;
mod tls;
pub mod usage;
mod value;
mod watch;

pub use batch::{BatchGetSecretValue, DescribedSecrets, SecretBatch, UnreadSecret};
pub use builder::{Builder, ConfigError};
pub use cache::{Cache, Cached};
pub use certificates::{AuthorityStatus, ClientAuthority, ClusterCertificates, EndingClient, NodeCertificate};
pub use client::Client;
pub use cluster::{
    BackupHealth, ClusterHealth, ClusterStatus, KeyRemains, KnownLevels, NodeCheckpoint, NodeDigest, NodeFacts,
    NodeLevels, NodeRemains, NodeStatus, NodeTrail, Quota, Role, ShredStatus, TrailChain, TrailFault, UpgradeStatus,
};
pub use error::{AttemptError, Error, Refusal, Why};
pub use listing::{Entries, Listing};
pub use provider::{CredentialProvider, ProvidedCredentials};
pub use recovery::{RecoveredSecret, RecoveryDifference};
pub use replication::{ReplicateSecretToRegions, ReplicatedSecret, ReplicationStatus};
pub use resource_policies::{PolicyFinding, PutResourcePolicy, ResourcePolicy};
pub use resume::{ClusterHold, DueDeletion, RotationTrial};
pub use rotation::{RotateSecret, RotatedSecret, RotationDescription, RotationRules};
pub use rotation_worker::ClaimedStep;
pub use rotators::{
    CreateRotator, Generator, Retirement, RotationFailure, RotationProgress, RotationReport, RotationStep,
    RotatorDescription, RotatorKind,
};
pub use secrets::{
    ChangedSecret, CreateSecret, CreatedSecret, DeleteSecret, DeletedSecret, GetRandomPassword, GetSecretValue,
    ListSecretVersionIds, ListSecrets, PutSecretValue, Secret, SecretDescription, SecretPage, SecretVersion,
    UpdateSecret, UpdateSecretVersionStage, UpdatedSecret, VersionDescription, VersionPage,
};
pub use types::pem::PemError;
pub use types::{Consistency, ErrorCode, Reason};
pub use value::SecretValue;
pub use watch::{Watch, WatchEvent, WatchPosition, WatchSecrets, WatchedSecret};
