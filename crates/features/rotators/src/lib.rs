//! Rotator implementations: built-in database rotators, generated values, AWS Lambda functions and custom gRPC
//! services.
//!
//! [`rotator`] creates a [`rotation::Rotator`] from a [`Config`]. Reuse it until the configuration changes, because it
//! tracks the steps in flight.
//!
//! Built-in rotators run in child processes, because database drivers parse untrusted responses.
//!
//! Scheduling, step order and retries belong to the rotation engine in `service`. Secrets are accessed only through
//! [`rotation::Store`].
//!
//! # Correctness
//! Databases do not know which node is the leader, so a former leader could still write to one. Two rules prevent that:
//!
//! 1. Every modifying statement is sent immediately after [`rotation::Store::confirm_leadership`] has confirmed
//!    leadership with a quorum, in a session that closes after [`SESSION_IDLE_LIMIT`] of inactivity. A leader that is
//!    paused between the check and the statement finds its session closed.
//! 2. The engine sets a different password only after [`FENCE`] has passed since such a statement could be sent.
//!
//! Normally the database closes the session. PostgreSQL uses an idle transaction timeout, because a pooler would leak a
//! session timeout to other clients. MariaDB and MySQL use an idle session timeout. MongoDB never closes idle sessions,
//! so the relay stops forwarding after that time; only a pause between its clock check and the write itself goes
//! undetected. The Redis rotator checks the clock in the same way. Redshift has neither timeout and is protected only by
//! the leadership check.

mod allowlist;
mod built_in;
mod config;
mod connection;
mod diagnosis;
mod egress;
mod endpoint;
mod generator;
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

use egress::DefaultEgress;
use limiter::Bounded;
use subprocess::Isolated;

pub use built_in::alternate as alternate_user;
pub use config::{Config, Database, InvalidConfig, Kind, RotatorAllowlist};
pub use egress::{PendingFilter, RotatorEgress};
pub use subprocess::{ChildCommand, helper_main};

/// Idle time after which a database closes a session.
pub const SESSION_IDLE_LIMIT: Duration = Duration::from_secs(2);
/// The timeout for one database statement.
pub const STATEMENT_LIMIT: Duration = Duration::from_secs(3);
/// The time after which no database operation started by a former leader can still take effect. It is the sum of the
/// limits on sending the statement, running it and committing, plus two seconds for the server's timers.
pub const FENCE: Duration = Duration::from_secs(10);

/// Creates a rotator. Must be called within a Tokio runtime.
///
/// A built-in rotator runs in child processes started with `helper`. If `helper` is `None`, it runs in this process,
/// which is appropriate only if the process holds no keys.
///
/// # Errors
/// Returns [`InvalidConfig`], with a user-facing message, if the configuration is invalid or is that of a
/// [`Kind::Worker`].
pub fn rotator(config: &Config, helper: Option<&ChildCommand>) -> Result<Arc<dyn Rotator>, InvalidConfig> {
    let anybody: Arc<dyn RotatorEgress> = Arc::new(DefaultEgress);
    rotator_with_egress(config, helper, &anybody)
}

/// Like [`rotator`], but functions and services are called only at addresses that `callees` allows. A built-in rotator
/// uses its own [`RotatorAllowlist`] instead.
pub fn rotator_with_egress(
    config: &Config,
    helper: Option<&ChildCommand>,
    callees: &Arc<dyn RotatorEgress>,
) -> Result<Arc<dyn Rotator>, InvalidConfig> {
    config.check()?;
    let endpoint = |url| endpoint::Endpoint::new(url, config.ca.as_deref(), callees.clone());
    let inner: Box<dyn Rotator> = match (&config.kind, helper) {
        (Kind::BuiltIn { .. }, None) => built_in::rotator(config)?,
        (Kind::BuiltIn { .. }, Some(helper)) => Box::new(Isolated::new(helper, config)),
        (Kind::Lambda { url }, _) => Box::new(lambda::Function(endpoint(url)?)),
        (Kind::Grpc { url }, _) => Box::new(grpc::Service::new(endpoint(url)?)?),
        (Kind::Generator { format, length, key }, _) => {
            Box::new(generator::Generator { format: *format, length: *length, key: key.clone() })
        }
        (Kind::Worker { .. }, _) => return Err(InvalidConfig::Worker),
    };
    Ok(Arc::new(Bounded::new(inner, config.timeout, config.at_once)))
}
