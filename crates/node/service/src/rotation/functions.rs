//! Resolves rotation function ARNs to rotators that can be invoked.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use rotation::{Failure, Invocation, Rotator, Store};
use rotators::{ChildCommand, RotatorEgress};
use state::{Database, RegisteredRotator, RotatorKind, RotatorSettings, State};
use types::Namespace;

use super::workers::queue::{StepQueue, WorkerRotator};

/// Extra time allowed beyond the step timeout, so that the rotator can report its own, more informative error.
const GRACE: Duration = Duration::from_secs(1);

/// The rotation functions that this cluster can invoke.
pub(crate) trait RotationFunctions: Debug + Send + Sync {
    /// Returns the function with this ARN, if it can be invoked for secrets in `namespace`.
    fn function(&self, state: &State, namespace: &Namespace, arn: &str) -> Option<Function>;

    /// Runs built-in rotators in subprocesses of the given binary. Call this once, before any rotator runs.
    fn use_subprocess(&self, _: &ChildCommand) {}

    /// Restricts the addresses that rotation functions and services may use. Call this once, before any of them is
    /// invoked.
    fn restrict_callees(&self, _: Arc<dyn RotatorEgress>) {}
}

/// A rotation function that can be invoked.
#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub(crate) arn: Arc<str>,
    /// The rotator that executes the steps.
    pub(crate) rotator: Arc<dyn Rotator>,
    /// True for a built-in rotator. It accesses the secret only through the engine, so it can be invoked again after
    /// the last step and supports rollback.
    pub(crate) is_built_in: bool,
    /// True if a worker runs the steps. They wait on the leader, and can outlive its leadership.
    pub(crate) has_worker: bool,
    /// ARNs of the secrets that the function may read in addition to the one being rotated.
    pub(crate) master_secrets: Vec<Arc<str>>,
    /// Timeout for one step.
    pub(crate) timeout: Duration,
    /// Maximum number of secrets that the function rotates concurrently.
    pub(crate) at_once: usize,
}

impl Function {
    /// Runs a step. A panic counts as a failure, so that a bug in one rotator cannot cause endless retries.
    pub(super) async fn invoke(&self, invocation: &Invocation, store: &dyn Store) -> Result<(), Failure> {
        let step = invocation.step;
        let crashed = |_| Failure::internal(format_args!("the rotator crashed in {}", step.name()));
        let response = AssertUnwindSafe(self.rotator.invoke(invocation, store)).catch_unwind();
        if self.has_worker {
            // The queue starts the timeout only when a worker has claimed the step.
            return response.await.map_err(crashed)?;
        }
        let response = tokio::time::timeout(self.timeout + GRACE, response).await;
        response.map_err(|_| Failure::timed_out(step, self.timeout))?.map_err(crashed)?
    }
}

/// The rotators that administrators have registered.
#[derive(Debug, Default)]
pub(crate) struct RegisteredFunctions {
    /// Cached functions, by the UID of their immutable state record. Rotators are reused because each counts its own
    /// in-flight steps.
    functions: Mutex<BTreeMap<u64, Function>>,
    helper: OnceLock<ChildCommand>,
    callees: OnceLock<Arc<dyn RotatorEgress>>,
    steps: Arc<StepQueue>,
}

impl RegisteredFunctions {
    pub(super) fn new(steps: Arc<StepQueue>) -> Self {
        Self { steps, ..Self::default() }
    }

    fn create(&self, registered: &RegisteredRotator) -> Result<Function, rotators::InvalidConfig> {
        let settings = &registered.settings;
        let arn = Arc::<str>::from(registered.arn());
        let has_worker = matches!(settings.kind, RotatorKind::Worker { .. });
        let helper = self.helper.get();
        let rotator = match self.callees.get() {
            _ if has_worker => Arc::new(WorkerRotator { arn: arn.clone(), queue: self.steps.clone() }),
            Some(callees) => rotators::rotator_with_egress(&config(settings), helper, callees)?,
            None => rotators::rotator(&config(settings), helper)?,
        };
        Ok(Function {
            arn,
            rotator,
            is_built_in: settings.kind.is_built_in(),
            has_worker,
            master_secrets: registered.master_secrets().to_vec(),
            timeout: Duration::from_millis(settings.timeout_ms),
            at_once: usize::try_from(settings.at_once).unwrap_or(usize::MAX),
        })
    }
}

impl RotationFunctions for RegisteredFunctions {
    fn use_subprocess(&self, helper: &ChildCommand) {
        self.helper.get_or_init(|| helper.clone());
    }

    fn restrict_callees(&self, callees: Arc<dyn RotatorEgress>) {
        self.callees.get_or_init(|| callees);
    }

    fn function(&self, state: &State, namespace: &Namespace, arn: &str) -> Option<Function> {
        let registered = state.rotator(namespace, arn)?;
        let mut created = self.functions.lock();
        if let Some(function) = created.get(&registered.uid) {
            return Some(function.clone());
        }
        let function = match self.create(registered) {
            Ok(function) => function,
            Err(error) => {
                tracing::warn!(%error, rotator = registered.uid, "a registered rotator cannot be used on this node");
                return None;
            }
        };
        if created.len() >= types::limits::ROTATORS {
            // The cache can only be this large if most of the cached rotators have been deleted.
            created.clear();
        }
        created.insert(registered.uid, function.clone());
        Some(function)
    }
}

/// Converts a registered rotator's stored settings into its configuration.
pub(crate) fn config(settings: &RotatorSettings) -> rotators::Config {
    let texts = |texts: &[Arc<str>]| texts.iter().map(|text| text.as_ref().to_owned()).collect();
    let kind = match &settings.kind {
        RotatorKind::BuiltIn { database, reach, tls_mode } => rotators::Kind::BuiltIn {
            database: match database {
                Database::Postgres => rotators::Database::Postgres,
                Database::MySql => rotators::Database::MySql,
                Database::MongoDb => rotators::Database::MongoDb,
                Database::Redis => rotators::Database::Redis,
            },
            reach: rotators::RotatorAllowlist {
                hosts: texts(&reach.hosts),
                cidrs: texts(&reach.cidrs),
                users: texts(&reach.users),
                master_secrets: texts(&reach.master_secrets),
            },
            tls_mode: *tls_mode,
        },
        RotatorKind::Lambda { url } => rotators::Kind::Lambda { url: url.as_ref().to_owned() },
        RotatorKind::Grpc { url } => rotators::Kind::Grpc { url: url.as_ref().to_owned() },
        RotatorKind::Generator { format, length, key } => {
            rotators::Kind::Generator { format: *format, length: *length, key: key.as_deref().map(str::to_owned) }
        }
        RotatorKind::Worker { identity } => rotators::Kind::Worker { identity: identity.as_ref().to_owned() },
    };
    rotators::Config {
        kind,
        ca: settings.ca.as_deref().map(str::to_owned),
        timeout: Duration::from_millis(settings.timeout_ms),
        at_once: settings.at_once,
    }
}
