//! Runs built-in rotators in child processes.
//!
//! Database drivers parse responses from untrusted servers, so they never run in the process that holds the keys. Each
//! rotation step gets a child process, which is this binary in a hidden mode ([`helper_main`]). The child receives one
//! rotator's configuration, and asks its parent for secret values and leadership checks. It inherits neither the
//! environment nor any key. A crash or hang costs one attempt of the step.
//!
//! # Correctness
//! The child calls [`Store::must_lead`] wherever an in-process rotator would, and acts on the response alone. If the
//! parent or the child is paused between the check and the statement, the database has closed the session by then. The
//! child exits as soon as its parent does. A statement that it has already sent is covered by [`crate::FENCE`], like
//! one sent by the parent.

mod protocol;
mod worker;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rotation::{Answering, Failure, Invocation, Rotator, Step, Store};
use tokio::process::{self, ChildStdin, ChildStdout, Command};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use types::limits;

use crate::config::Config;
use protocol::{Answer, Ask, Job, Said};

pub use worker::main as helper_main;

/// Limits the number of child processes across all rotators.
static PLACES: Semaphore = Semaphore::const_new(limits::ROTATOR_PROCESSES);
/// Time for a child to close its database sessions, or to exit after a crash.
const FAREWELL: Duration = Duration::from_secs(1);
/// The only environment variables that a child inherits: the locations of CA certificates and temporary files.
const PATHS: [&str; 3] = ["SSL_CERT_FILE", "SSL_CERT_DIR", "TMPDIR"];

/// The command that starts a child process for built-in rotators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Helper {
    /// A binary with a hidden mode that runs [`helper_main`].
    pub program: PathBuf,
    /// The arguments that select that mode.
    pub arguments: Vec<OsString>,
}

impl Helper {
    /// Uses the running binary, even if its file has since been replaced.
    pub fn of_this_program(argument: &str) -> Self {
        Self { program: "/proc/self/exe".into(), arguments: vec![argument.into()] }
    }
}

/// A built-in rotator that runs each step in a new process.
#[derive(Debug)]
pub(crate) struct Isolated {
    helper: Helper,
    config: Arc<Config>,
}

impl Isolated {
    pub(crate) fn new(helper: &Helper, config: &Config) -> Self {
        Self { helper: helper.clone(), config: Arc::new(config.clone()) }
    }
}

impl Rotator for Isolated {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> Answering<'a, ()> {
        Box::pin(async move {
            if invocation.step == Step::FinishSecret {
                // This step does not involve the database.
                return store.finish().await;
            }
            let place = PLACES.acquire().await.map_err(Failure::new)?;
            let mut child = Child::start(&self.helper, place)?;
            let done = child.carry_out(&self.config, invocation, store).await;
            match done {
                Ok(done) => {
                    child.let_go();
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
    fn start(helper: &Helper, place: SemaphorePermit<'static>) -> Result<Self, Failure> {
        let cannot = |error| Failure::new(format_args!("the rotator's process does not start: {error}"));
        // Make the paths absolute, because the child runs in a different directory.
        let absolute = |name| Some((name, std::path::absolute(Path::new(&std::env::var_os(name)?)).ok()?));
        let mut process = Command::new(&helper.program)
            .args(&helper.arguments)
            .env_clear()
            .envs(PATHS.into_iter().filter_map(absolute))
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
            return Err(Failure::new("the rotator's process has no pipes"));
        };
        Ok(Self { process, requests, output, _place: place })
    }

    /// Runs a step in the child, serving its requests until it finishes.
    async fn carry_out(
        &mut self,
        config: &Config,
        invocation: &Invocation,
        store: &dyn Store,
    ) -> std::io::Result<Result<(), Failure>> {
        let job = Job { step: invocation.step, config: config.clone() };
        protocol::write_frame(&mut self.requests, &job.encode(), protocol::JOB_BYTES).await?;
        loop {
            let frame = protocol::read_frame(&mut self.output, protocol::FRAME_BYTES).await?;
            match Said::decode(&frame).ok_or(std::io::ErrorKind::InvalidData)? {
                Said::Done(done) => return Ok(done),
                Said::Ask(ask) => {
                    let answer = answer(ask, invocation.step, store).await;
                    protocol::write_frame(&mut self.requests, &answer.encode(), protocol::FRAME_BYTES).await?;
                }
            }
        }
    }

    /// Gives the child time to exit after its final message. Closing its pipes would make it exit immediately.
    fn let_go(self) {
        let mut child = self;
        tokio::spawn(async move {
            let child = &mut child;
            timeout(FAREWELL, child.process.wait()).await
        });
    }

    /// Determines why the child did not respond.
    async fn failure(mut self, error: &std::io::Error) -> Failure {
        match timeout(FAREWELL, self.process.wait()).await {
            Ok(Ok(status)) => Failure::new(format_args!("the rotator's process has crashed: {status}")),
            Ok(Err(_)) | Err(_) => Failure::new(format_args!("the rotator's process gives no answer: {error}")),
        }
    }
}

/// Serves a request if the step needs it. A child compromised by a server gains no more access than its step has.
async fn answer(ask: Ask, step: Step, store: &dyn Store) -> Answer {
    let answered = match (ask, step) {
        (Ask::Value(which), _) => store.value(which).await.map(Answer::Value),
        (Ask::Master(arn), Step::SetSecret) => store.master(&arn).await.map(|value| Answer::Value(Some(value))),
        (Ask::RandomPassword { length, excluded }, Step::CreateSecret | Step::SetSecret) => {
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            store.random_password(length, &excluded).await.map(|value| Answer::Value(Some(value)))
        }
        (Ask::PutPending(value), Step::CreateSecret) => store.put_pending(value).await.map(|()| Answer::Done),
        (Ask::MustLead, Step::SetSecret) => store.must_lead().await.map(|()| Answer::Done),
        _ => Err(Failure::new(format_args!("{} has no need of that", step.name()))),
    };
    answered.unwrap_or_else(|failure| Answer::Failed(failure.message))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use rotation::Which;
    use types::Plaintext;

    use super::*;

    /// A store that records its calls.
    #[derive(Default)]
    struct Noting(Mutex<Vec<&'static str>>);

    impl Noting {
        fn note<T>(&self, what: &'static str, answer: T) -> Answering<'_, T>
        where
            T: Send + 'static,
        {
            self.0.lock().unwrap().push(what);
            Box::pin(async { Ok(answer) })
        }
    }

    impl Store for Noting {
        fn value(&self, _: Which) -> Answering<'_, Option<Plaintext>> {
            self.note("value", None)
        }

        fn master(&self, _: &str) -> Answering<'_, Plaintext> {
            self.note("master", Plaintext::new(Vec::new()))
        }

        fn random_password<'a>(&'a self, _: usize, _: &'a str) -> Answering<'a, Plaintext> {
            self.note("random password", Plaintext::new(Vec::new()))
        }

        fn put_pending(&self, _: Plaintext) -> Answering<'_, ()> {
            self.note("put pending", ())
        }

        fn finish(&self) -> Answering<'_, ()> {
            self.note("finish", ())
        }

        fn must_lead(&self) -> Answering<'_, ()> {
            self.note("must lead", ())
        }
    }

    #[tokio::test]
    async fn child_access_is_limited_to_its_step() {
        for (step, needed) in [
            (Step::CreateSecret, &["value", "random password", "put pending"][..]),
            (Step::SetSecret, &["value", "master", "random password", "must lead"]),
            (Step::TestSecret, &["value"]),
        ] {
            let store = Noting::default();
            for ask in [
                Ask::Value(Which::Current),
                Ask::Master("arn".to_owned()),
                Ask::RandomPassword { length: 1, excluded: String::new() },
                Ask::PutPending(Plaintext::new(Vec::new())),
                Ask::MustLead,
            ] {
                answer(ask, step, &store).await;
            }
            assert_eq!(*store.0.lock().unwrap(), needed, "{step:?}");
        }
    }
}
