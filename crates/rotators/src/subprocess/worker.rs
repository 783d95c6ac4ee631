//! The child: it carries out one step, and asks its parent for all that a rotator asks the store for.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::time::Duration;

use rotation::{Answering, Failure, Invocation, Store, Which};
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Builder;
use tokio::sync::{Mutex, mpsc};
use types::{Plaintext, SecretArn, VersionId};

use super::protocol::{self, Answer, Ask, Job, Said};
use crate::built_in;

/// The exit status of a program that has panicked.
const PANICKED: i32 = 101;
/// For what the drivers still have to say when a session is over.
const GOODBYE: Duration = Duration::from_millis(20);

/// Carries out a step of a rotation over standard input and output, and answers when it is done.
///
/// The process is made undumpable first. It ends with the thread that has started it, and when its input does.
pub fn main() -> ExitCode {
    let Ok(runtime) = harden().and_then(|()| Builder::new_current_thread().enable_all().build()) else {
        return ExitCode::FAILURE;
    };
    runtime.block_on(serve()).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn harden() -> io::Result<()> {
    use rustix::process::{DumpableBehavior, Signal, set_dumpable_behavior, set_parent_process_death_signal};
    // A driver that is busy does not see that its input has ended. A parent that has ended before this has closed it.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // Nor does it leave a core then.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    // The panic message of a driver may quote the server, or have a password in it.
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let _nobody_listens = writeln!(io::stderr(), "a rotator has panicked at {place}");
        std::process::exit(PANICKED)
    }));
    Ok(())
}

async fn serve() -> io::Result<()> {
    let mut input = Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
    let frame = protocol::read_frame(&mut input, protocol::JOB_BYTES).await?;
    let job = Job::decode(&frame).ok_or(io::ErrorKind::InvalidData)?;
    let (sender, answers) = mpsc::channel(1);
    tokio::spawn(listen(input, sender));
    let store = Parent { answers: Mutex::new(answers) };
    let done = match built_in::rotator(&job.config) {
        Ok(rotator) => {
            // A built-in rotator knows its secret by what the store answers.
            let invocation = Invocation {
                step: job.step,
                secret: SecretArn::from_stored(""),
                token: VersionId::parse(&"0".repeat(32)).map_err(io::Error::other)?,
                timeout: job.config.timeout,
            };
            rotator.invoke(&invocation, &store).await
        }
        Err(invalid) => Err(Failure::new(invalid)),
    };
    say(&Said::Done(done))?;
    tokio::time::sleep(GOODBYE).await;
    Ok(())
}

/// Passes answers on, and ends the process when its parent cannot be asked any more whether the node leads.
async fn listen(mut input: Receiver, sender: mpsc::Sender<Answer>) {
    while let Ok(frame) = protocol::read_frame(&mut input, protocol::FRAME_BYTES).await {
        let Some(answer) = Answer::decode(&frame) else { break };
        if sender.send(answer).await.is_err() {
            break;
        }
    }
    std::process::exit(1)
}

/// Speaks to the parent, at once and in one piece: nothing else is to be done meanwhile.
fn say(said: &Said) -> io::Result<()> {
    let frame = said.encode();
    let length = u32::try_from(frame.len()).ok().filter(|_| frame.len() <= protocol::FRAME_BYTES);
    let length = length.ok_or(io::ErrorKind::InvalidInput)?;
    let mut output = io::stdout().lock();
    output.write_all(&length.to_le_bytes())?;
    output.write_all(&frame)?;
    output.flush()
}

/// The store, as the parent has it.
struct Parent {
    answers: Mutex<mpsc::Receiver<Answer>>,
}

impl Parent {
    async fn ask(&self, ask: Ask) -> Result<Answer, Failure> {
        let gone = || Failure::new("the node does not answer its rotator");
        // One question at a time.
        let mut answers = self.answers.lock().await;
        say(&Said::Ask(ask)).map_err(|_| gone())?;
        match answers.recv().await.ok_or_else(gone)? {
            Answer::Failed(message) => Err(Failure { message }),
            answer => Ok(answer),
        }
    }

    async fn ask_for_value(&self, ask: Ask) -> Result<Option<Plaintext>, Failure> {
        match self.ask(ask).await? {
            Answer::Value(value) => Ok(value),
            Answer::Done | Answer::Failed(_) => Err(unexpected()),
        }
    }

    async fn ask_whether(&self, ask: Ask) -> Result<(), Failure> {
        match self.ask(ask).await? {
            Answer::Done => Ok(()),
            Answer::Value(_) | Answer::Failed(_) => Err(unexpected()),
        }
    }
}

fn unexpected() -> Failure {
    Failure::new("the node has answered something else than its rotator has asked")
}

impl Store for Parent {
    fn value(&self, which: Which) -> Answering<'_, Option<Plaintext>> {
        Box::pin(self.ask_for_value(Ask::Value(which)))
    }

    fn master(&self, arn: &str) -> Answering<'_, Plaintext> {
        let ask = Ask::Master(arn.to_owned());
        Box::pin(async { self.ask_for_value(ask).await?.ok_or_else(unexpected) })
    }

    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> Answering<'a, Plaintext> {
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        let ask = Ask::RandomPassword { length, excluded: excluded.to_owned() };
        Box::pin(async { self.ask_for_value(ask).await?.ok_or_else(unexpected) })
    }

    fn put_pending(&self, value: Plaintext) -> Answering<'_, ()> {
        Box::pin(self.ask_whether(Ask::PutPending(value)))
    }

    fn finish(&self) -> Answering<'_, ()> {
        Box::pin(async { Err(Failure::new("the node finishes rotations itself")) })
    }

    fn must_lead(&self) -> Answering<'_, ()> {
        Box::pin(self.ask_whether(Ask::MustLead))
    }
}
