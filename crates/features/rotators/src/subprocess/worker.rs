//! The rotator child process. It runs one step and forwards every store call to its parent.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::time::Duration;

use rotation::{Failure, Invocation, RotationFuture, SecretStage, Store};
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Builder;
use tokio::sync::{Mutex, mpsc};
use types::{Plaintext, SecretArn, VersionId};

use super::protocol::{self, ChildMessage, Job, StoreRequest, StoreResponse};
use crate::built_in;

/// The exit status after a panic.
const PANICKED: i32 = 101;
/// Time for the drivers to send their final messages after a session closes.
const SHUTDOWN_DELAY: Duration = Duration::from_millis(20);

/// Runs one rotation step over standard input and output, and returns when it is done.
///
/// The process first makes itself non-dumpable. It exits when the thread that spawned it exits, or when its input
/// closes.
pub fn main() -> ExitCode {
    let Ok(runtime) = harden().and_then(|()| Builder::new_current_thread().enable_all().build()) else {
        return ExitCode::FAILURE;
    };
    runtime.block_on(serve()).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn harden() -> io::Result<()> {
    // A busy driver would not notice that its input has closed. If the parent died before this call, the input is
    // already closed.
    platform::children::die_with_parent()?;
    platform::hardening::protect_memory()?;
    // A driver's panic message may quote the server or contain a password.
    std::panic::set_hook(Box::new(|panic| {
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        let _nobody_listens = writeln!(io::stderr(), "a rotator panicked at {location}");
        std::process::exit(PANICKED)
    }));
    Ok(())
}

async fn serve() -> io::Result<()> {
    let mut input = Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
    let frame = protocol::read_frame(&mut input, protocol::JOB_BYTES).await?;
    let job = Job::decode(&frame).ok_or(io::ErrorKind::InvalidData)?;
    let (sender, responses) = mpsc::channel(1);
    tokio::spawn(listen(input, sender));
    let store = Parent { responses: Mutex::new(responses) };
    let done = match built_in::rotator(&job.config) {
        Ok(rotator) => {
            // The ARN and token are placeholders. A built-in rotator accesses its secret only through the store.
            let invocation = Invocation {
                step: job.step,
                secret: SecretArn::from_stored(""),
                token: VersionId::parse(&"0".repeat(32)).map_err(io::Error::other)?,
                timeout: job.config.timeout,
                may_reset: job.may_reset,
                purpose: job.purpose,
            };
            rotator.invoke(&invocation, &store).await
        }
        Err(invalid) => {
            Err(Failure::new(format_args!("cannot load the rotator: {invalid}; delete it and create it again")))
        }
    };
    send_to_parent(&ChildMessage::Done(done))?;
    tokio::time::sleep(SHUTDOWN_DELAY).await;
    Ok(())
}

/// Forwards the parent's responses. Exits the process when the parent is gone, because leadership can no longer be
/// confirmed.
async fn listen(mut input: Receiver, sender: mpsc::Sender<StoreResponse>) {
    while let Ok(frame) = protocol::read_frame(&mut input, protocol::FRAME_BYTES).await {
        let Some(response) = StoreResponse::decode(&frame) else { break };
        if sender.send(response).await.is_err() {
            break;
        }
    }
    std::process::exit(1)
}

/// Writes a message to the parent. Blocking is fine, because there is nothing else to do meanwhile.
fn send_to_parent(message: &ChildMessage) -> io::Result<()> {
    let frame = message.encode();
    let length = u32::try_from(frame.len()).ok().filter(|_| frame.len() <= protocol::FRAME_BYTES);
    let length = length.ok_or(io::ErrorKind::InvalidInput)?;
    let mut output = io::stdout().lock();
    output.write_all(&length.to_le_bytes())?;
    output.write_all(&frame)?;
    output.flush()
}

/// A [`Store`] that forwards every call to the parent.
struct Parent {
    responses: Mutex<mpsc::Receiver<StoreResponse>>,
}

impl Parent {
    async fn request(&self, request: StoreRequest) -> Result<StoreResponse, Failure> {
        let gone = || Failure::internal("the rotator's process lost contact with the node");
        // Only one request may be in flight.
        let mut responses = self.responses.lock().await;
        send_to_parent(&ChildMessage::StoreRequest(request)).map_err(|_| gone())?;
        match responses.recv().await.ok_or_else(gone)? {
            StoreResponse::Failed(message) => Err(Failure::new(message)),
            response => Ok(response),
        }
    }

    async fn request_value(&self, request: StoreRequest) -> Result<Option<Plaintext>, Failure> {
        match self.request(request).await? {
            StoreResponse::Value(value) => Ok(value),
            StoreResponse::Done | StoreResponse::Failed(_) => Err(unexpected()),
        }
    }

    async fn request_ack(&self, request: StoreRequest) -> Result<(), Failure> {
        match self.request(request).await? {
            StoreResponse::Done => Ok(()),
            StoreResponse::Value(_) | StoreResponse::Failed(_) => Err(unexpected()),
        }
    }
}

fn unexpected() -> Failure {
    Failure::internal("the node sent an unexpected response to the rotator's process")
}

impl Store for Parent {
    fn value(&self, which: SecretStage) -> RotationFuture<'_, Option<Plaintext>> {
        Box::pin(self.request_value(StoreRequest::Value(which)))
    }

    fn master(&self, arn: &str) -> RotationFuture<'_, Plaintext> {
        let request = StoreRequest::Master(arn.to_owned());
        Box::pin(async { self.request_value(request).await?.ok_or_else(unexpected) })
    }

    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> RotationFuture<'a, Plaintext> {
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        let request = StoreRequest::RandomPassword { length, excluded: excluded.to_owned() };
        Box::pin(async { self.request_value(request).await?.ok_or_else(unexpected) })
    }

    fn put_pending(&self, value: Plaintext) -> RotationFuture<'_, ()> {
        Box::pin(self.request_ack(StoreRequest::PutPending(value)))
    }

    fn finish(&self) -> RotationFuture<'_, ()> {
        Box::pin(async { Err(Failure::internal("the rotator's process cannot finish a rotation")) })
    }

    fn confirm_leadership(&self) -> RotationFuture<'_, ()> {
        Box::pin(self.request_ack(StoreRequest::ConfirmLeadership))
    }
}
