//! A Conclave node: it loads the configuration, unseals the keyring, and wires the other crates together.
//!
//! [`run`] is the entry point, and the `node` module defines the startup and shutdown order. Requests are handled by
//! `service` and the frontends, not here. This crate does not parse the command line or write to stdout.
//!
//! Each line uses only those below it, and the single-file modules such as `clock` and `logging`:
//!
//! ```text
//! node, stopped_node   a running node, and access to the data of a stopped one
//! self_check           the node's report for `cluster health`
//! settings             applies the cluster's settings
//! startup, sealed      the checks before a start, and the API of a sealed node
//! listeners            the ports and their routes
//! metrics              what `/metrics` reports
//! space                the disk space that the node needs
//! audit                the trail's background tasks and its sinks
//! health, seal, tls    the probes; the keyring and its providers; certificates and trust
//! config               the configuration file
//! ```

mod audit;
mod clock;
mod config;
mod disks;
mod free_memory;
pub mod hardening;
mod health;
mod listeners;
mod logging;
mod metric_set;
mod metrics;
mod node;
mod options;
mod overload;
mod runtime;
mod seal;
mod sealed;
mod self_check;
mod settings;
mod signals;
mod space;
mod startup;
mod stopped_node;
mod systemd;
mod tls;

pub use crate::audit::trail::{AUDIT_DIR, anchors};
pub use crate::clock::SystemClock;
pub use crate::config::Config;
pub use crate::config::inherit::InheritedConfig;
pub use crate::disks::Placement;
pub use crate::listeners::probes::probe_paths;
pub use crate::node::{Outcome, run};
pub use crate::options::Options;
pub use crate::seal::keyring::{is_sealed_by_operator, store_first_keyring};
pub use crate::seal::providers::{AvailableProviders, barrier};
pub use crate::self_check::key_setup::{CUSTOM_PROTECTION, PROTECTED_KEYFILE, readable_credential_path};
pub use crate::self_check::keyfile_copies::KeyfileSource;
pub use crate::space::estimate::estimate_reserve;
pub use crate::space::rejoin::require_room_to_rejoin;
pub use crate::startup::check::CheckReport;
pub use crate::stopped_node::StoppedNode;
pub use crate::tls::client_trust::SAVED_CLIENT_CAS_SINCE;
pub use crate::tls::known_peers::record_epoch;
pub use crate::tls::root_certificates::uris as root_certificate_uris;
