//! Runs built-in rotators in child processes.
//!
//! Database drivers parse responses from untrusted servers, so they never run in the process that holds the keys. Each
//! rotation step gets a child process, which is this binary in a hidden mode ([`helper_main`]). The child receives one
//! rotator's configuration, and asks its parent for secret values and leadership checks. It inherits neither the
//! environment nor any key. A crash or hang costs one attempt of the step.
//!
//! # Correctness
//! The child calls [`Store::confirm_leadership`] wherever an in-process rotator would, and acts on the response
//! alone. If the parent or the child is paused between the check and the statement, the database has closed the session
//! by then. The child exits as soon as its parent does. A statement that it has already sent is covered by
//! [`crate::FENCE`], like one sent by the parent.

mod protocol;
mod worker;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rotation::{Failure, Invocation, RotationFuture, Rotator, Step, Store};
use tokio::process::{self, ChildStdin, ChildStdout, Command};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use types::limits;

use crate::config::{Config, Database, Kind};
use protocol::{ChildMessage, Job, StoreRequest, StoreResponse};

pub use worker::main as helper_main;

/// Limits the number of child processes across all rotators.
static PROCESS_PERMITS: Semaphore = Semaphore::const_new(limits::ROTATOR_PROCESSES);
/// Time for a child to close its database sessions, or to exit after a crash.
const EXIT_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// The only environment variables that a child inherits: the locations of CA certificates and temporary files.
const INHERITED_VARIABLES: [&str; 3] = ["SSL_CERT_FILE", "SSL_CERT_DIR", "TMPDIR"];

/// The command that starts a child process for built-in rotators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildCommand {
    /// A binary with a hidden mode that runs [`helper_main`].
    pub program: PathBuf,
    /// The arguments that select that mode.
    pub arguments: Vec<OsString>,
}

impl ChildCommand {
    /// Uses the running binary, even if its file has since been replaced.
    pub fn current_exe(argument: &str) -> Self {
        Self { program: platform::process::executable(), arguments: vec![argument.into()] }
    }
}

/// A built-in rotator that runs each step in a new process.
#[derive(Debug)]
pub(crate) struct Isolated {
    helper: ChildCommand,
    config: Arc<Config>,
}

impl Isolated {
    pub(crate) fn new(helper: &ChildCommand, config: &Config) -> Self {
        Self { helper: helper.clone(), config: Arc::new(config.clone()) }
    }
}

impl Rotator for Isolated {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            if invocation.step == Step::FinishSecret {
                // This step does not involve the database.
                return store.finish().await;
            }
            let permit = PROCESS_PERMITS.acquire().await.map_err(Failure::internal)?;
            let mut child = Child::start(&self.helper, permit)?;
            let done = child.run_step(&self.config, invocation, store).await;
            match done {
                Ok(done) => {
                    child.detach();
                    done
                }
                Err(error) => Err(child.failure(&error).await),
            }
        })
    }
}

/// A child process that is killed on drop.
struct Child {
    process: process::Child,
    requests: ChildStdin,
    output: ChildStdout,
    _place: SemaphorePermit<'static>,
}

impl Child {
    fn start(helper: &ChildCommand, permit: SemaphorePermit<'static>) -> Result<Self, Failure> {
        let cannot = |error| {
            Failure::new(format_args!(
                "cannot start the rotator's process: {error}; check the leader's free memory and its process and file \
                 limits"
            ))
        };
        // Make the paths absolute, because the child runs in a different directory.
        let absolute = |name| Some((name, std::path::absolute(Path::new(&std::env::var_os(name)?)).ok()?));
        let mut process = Command::new(&helper.program)
            .args(&helper.arguments)
            .env_clear()
            .envs(INHERITED_VARIABLES.into_iter().filter_map(absolute))
            .current_dir("/")
            // Signals to the server's process group must not reach the child. It exits when its pipe closes.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .kill_on_drop(true)
            .spawn()
            .map_err(cannot)?;
        let (Some(requests), Some(output)) = (process.stdin.take(), process.stdout.take()) else {
            return Err(Failure::internal("the rotator's process has no pipes"));
        };
        Ok(Self { process, requests, output, _place: permit })
    }

    /// Runs a step in the child, serving its requests until it finishes.
    async fn run_step(
        &mut self,
        config: &Config,
        invocation: &Invocation,
        store: &dyn Store,
    ) -> std::io::Result<Result<(), Failure>> {
        let job = Job {
            step: invocation.step,
            may_reset: invocation.may_reset,
            purpose: invocation.purpose,
            config: config.clone(),
        };
        let is_redis = matches!(config.kind, Kind::BuiltIn { database: Database::Redis, .. });
        protocol::write_frame(&mut self.requests, &job.encode(), protocol::JOB_BYTES).await?;
        loop {
            let frame = protocol::read_frame(&mut self.output, protocol::FRAME_BYTES).await?;
            match ChildMessage::decode(&frame).ok_or(std::io::ErrorKind::InvalidData)? {
                ChildMessage::Done(done) => return Ok(done),
                ChildMessage::StoreRequest(request) => {
                    let response = serve_request(request, invocation.step, is_redis, store).await;
                    protocol::write_frame(&mut self.requests, &response.encode(), protocol::FRAME_BYTES).await?;
                }
            }
        }
    }

    /// Gives the child time to exit after its final message. Closing its pipes would make it exit immediately.
    fn detach(self) {
        let mut child = self;
        tokio::spawn(async move {
            let child = &mut child;
            timeout(EXIT_GRACE_PERIOD, child.process.wait()).await
        });
    }

    /// Determines why the child did not respond.
    async fn failure(mut self, error: &std::io::Error) -> Failure {
        match timeout(EXIT_GRACE_PERIOD, self.process.wait()).await {
            Ok(Ok(status)) => Failure::new(format_args!(
                "the rotator's process crashed ({status}); check the leader's log and free memory, then retry"
            )),
            Ok(Err(_)) | Err(_) => {
                Failure::internal(format_args!("the rotator's process sent no valid response: {error}"))
            }
        }
    }
}

/// Serves a request if the step needs it, so that a child compromised by a server has no more access than its step
/// requires. On Redis, the master finds the servers in every step, and `createSecret` tries to save their users.
async fn serve_request(request: StoreRequest, step: Step, is_redis: bool, store: &dyn Store) -> StoreResponse {
    let is_change = matches!(step, Step::SetSecret | Step::RetireSecret);
    let response = match (request, step) {
        (StoreRequest::Value(which), _) => store.value(which).await.map(StoreResponse::Value),
        (StoreRequest::Master(arn), _) if is_change || is_redis => {
            store.master(&arn).await.map(|value| StoreResponse::Value(Some(value)))
        }
        (
            StoreRequest::RandomPassword { length, excluded },
            Step::CreateSecret | Step::SetSecret | Step::RetireSecret,
        ) => {
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            store.random_password(length, &excluded).await.map(|value| StoreResponse::Value(Some(value)))
        }
        (StoreRequest::PutPending(value), Step::CreateSecret) => {
            store.put_pending(value).await.map(|()| StoreResponse::Done)
        }
        (StoreRequest::ConfirmLeadership, _) if is_change || is_redis && step == Step::CreateSecret => {
            store.confirm_leadership().await.map(|()| StoreResponse::Done)
        }
        _ => Err(Failure::internal(format_args!(
            "the rotator's process made a request that {} does not allow",
            step.name()
        ))),
    };
    response.unwrap_or_else(|failure| StoreResponse::Failed(failure.message))
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use rotation::SecretStage;
    use types::Plaintext;

    use super::*;

    /// A store that records its calls.
    #[derive(Default)]
    struct RecordingStore(Mutex<Vec<&'static str>>);

    impl RecordingStore {
        fn note<T>(&self, what: &'static str, response: T) -> RotationFuture<'_, T>
        where
            T: Send + 'static,
        {
            self.0.lock().push(what);
            Box::pin(async { Ok(response) })
        }
    }

    impl Store for RecordingStore {
        fn value(&self, _: SecretStage) -> RotationFuture<'_, Option<Plaintext>> {
            self.note("value", None)
        }

        fn master(&self, _: &str) -> RotationFuture<'_, Plaintext> {
            self.note("master", Plaintext::new(Vec::new()))
        }

        fn random_password<'a>(&'a self, _: usize, _: &'a str) -> RotationFuture<'a, Plaintext> {
            self.note("random password", Plaintext::new(Vec::new()))
        }

        fn put_pending(&self, _: Plaintext) -> RotationFuture<'_, ()> {
            self.note("put pending", ())
        }

        fn finish(&self) -> RotationFuture<'_, ()> {
            self.note("finish", ())
        }

        fn confirm_leadership(&self) -> RotationFuture<'_, ()> {
            self.note("must lead", ())
        }
    }

    #[tokio::test]
    async fn child_access_is_limited_to_its_step() {
        for (step, is_redis, needed) in [
            (Step::CreateSecret, false, &["value", "random password", "put pending"][..]),
            (Step::SetSecret, false, &["value", "master", "random password", "must lead"]),
            (Step::TestSecret, false, &["value"]),
            (Step::RetireSecret, false, &["value", "master", "random password", "must lead"]),
            (Step::TestSecret, true, &["value", "master"]),
        ] {
            let store = RecordingStore::default();
            for request in [
                StoreRequest::Value(SecretStage::Current),
                StoreRequest::Master("arn".to_owned()),
                StoreRequest::RandomPassword { length: 1, excluded: String::new() },
                StoreRequest::PutPending(Plaintext::new(Vec::new())),
                StoreRequest::ConfirmLeadership,
            ] {
                serve_request(request, step, is_redis, &store).await;
            }
            assert_eq!(*store.0.lock(), needed, "{step:?}");
        }
    }
}
