//! The rotators: built-in ones for databases, functions written for AWS Lambda, and services of the user's own.
//!
//! [`rotator`] makes a [`rotation::Rotator`] from a [`Config`]. Keep it for as long as the configuration stands: it
//! counts the steps under way.
//!
//! Built-in rotators run in processes of their own, since drivers parse whatever a server answers (`child.rs`).
//!
//! What is deliberately not here: when a rotation is due, which step comes next and what is tried again (the engine in
//! `service`), and the secrets themselves, which are reached through [`rotation::Store`] only.
//!
//! # Correctness
//! No database knows which node leads, so a former leader could still write to one. Two rules prevent that:
//!
//! 1. A statement that changes something is sent in a session that ends after [`SESSION_IDLE_LIMIT`] without traffic,
//!    right after [`rotation::Store::must_lead`] has asked a quorum whether this node leads. A leader that is paused
//!    between the two wakes to a dead session.
//! 2. A leader that takes up a step which another node may have begun waits for [`FENCE`] first.
//!
//! The session is ended by the database: by a limit on idle transactions in PostgreSQL, because a limit on sessions
//! would be passed on to others by a pooler; by a limit on idle sessions in MariaDB and MySQL. MongoDB ends no idle
//! session, so there the relay lets nothing pass after that time (`relay.rs`), and only a pause between its look at the
//! clock and the write itself gets through. Redshift has no limit of either kind: there only the question whether the
//! node leads protects.

#![warn(missing_docs)]

mod allowlist;
mod built_in;
mod config;
mod connection;
mod egress;
mod grpc;
mod lambda;
mod limiter;
mod relay;
mod subprocess;
mod tls;
mod tracked_stream;

use std::sync::Arc;
use std::time::Duration;

use rotation::Rotator;

use connection::Roots;
use egress::Anybody;
use limiter::Bounded;
use subprocess::Isolated;

pub use config::{Config, Database, Invalid, Kind, Reach};
pub use egress::{Callees, Choosing};
pub use subprocess::{Helper, helper_main};

/// Time after which a database ends a session without traffic.
pub const SESSION_IDLE_LIMIT: Duration = Duration::from_secs(2);
/// Longest time of one statement in a database.
pub const STATEMENT_LIMIT: Duration = Duration::from_secs(3);
/// After this time, nothing that a former leader has begun in a database can take effect any more: the last moment at
/// which it may send, its statement, and the commit, each to its limit. Two seconds are for the server's own timers.
pub const FENCE: Duration = Duration::from_secs(10);

/// Makes a rotator. Must be called inside a tokio runtime.
///
/// A built-in one runs in processes of `helper`; without one, it runs in this process, as is right where no keys are.
///
/// # Errors
/// [`Invalid`] says what is wrong in the configuration, in words for whoever wrote it.
pub fn rotator(config: &Config, helper: Option<&Helper>) -> Result<Arc<dyn Rotator>, Invalid> {
    let anybody: Arc<dyn Callees> = Arc::new(Anybody);
    rotator_calling(config, helper, &anybody)
}

/// The same for a node that may not call every address: functions and services are called at the addresses that
/// `callees` allows. A built-in rotator has its own list, see [`Reach`].
///
/// # Errors
/// As for [`rotator`].
pub fn rotator_calling(
    config: &Config,
    helper: Option<&Helper>,
    callees: &Arc<dyn Callees>,
) -> Result<Arc<dyn Rotator>, Invalid> {
    config.check()?;
    let roots = || Roots::read(config.ca.as_deref());
    let inner: Box<dyn Rotator> = match (&config.kind, helper) {
        (Kind::BuiltIn { .. }, None) => built_in::rotator(config)?,
        (Kind::BuiltIn { .. }, Some(helper)) => {
            // Faults of the configuration are found now, and not in the first step.
            built_in::rotator(config)?;
            Box::new(Isolated::new(helper, config))
        }
        (Kind::Lambda { url }, _) => Box::new(lambda::Function::new(url, &roots()?, callees.clone())?),
        (Kind::Grpc { url }, _) => Box::new(grpc::Service::new(url, &roots()?, callees.clone())?),
    };
    Ok(Arc::new(Bounded::new(inner, config.timeout, config.at_once)))
}
