//! The command-line interface: argument parsing, client and operator commands, and output formatting.
//!
//! `commands` has one directory per command, with its arguments and its implementation, and `parser` combines the
//! arguments into one command line. `conclave server`, `dev`, `chaos` and `restore` are implemented by the binary, which
//! passes them to [`run`]. The public modules exist to support those commands.

mod commands;
mod connection;
mod error;
mod input;
mod interrupt;
pub mod output;
mod parser;
pub mod period;
mod prompt;
mod tls_failure;

use std::path::Path;
use std::process::ExitCode;

use key_service::Barrier;

use crate::output::Output;
use crate::parser::{Command, aliases};

pub use crate::commands::backup::rescue::ReadDataDir;
pub use crate::commands::backup::{keyring, store};
pub use crate::commands::chaos;
pub use crate::commands::cluster::client_ca;
pub use crate::commands::cluster::recover::{Recover, RecoverArgs};
pub use crate::commands::dev::{
    DEV_SECRET_ACCESS_KEY, DevArgs, DevCommand, FaultCalls, FaultCommand, FaultGroup, FaultTarget,
};
pub use crate::commands::restore::{EnteredCredential, RestoreArgs};
pub use crate::commands::run::is_run_command;
pub use crate::commands::server::ServerArgs;
pub use crate::commands::{install, operator, provision};
pub use crate::interrupt::ScratchDir;

/// Unseals a node's barrier key terms, given the path of its configuration file. Uses only providers that need no
/// operator input. Also returns the node's audit retention in days.
pub type OpenBarrier = fn(&Path) -> anyhow::Result<(Barrier, u32)>;

/// The entry points that the binary implements.
#[derive(Clone, Copy, Debug)]
pub struct Binary {
    /// `conclave server`.
    pub server: fn(&ServerArgs, Output) -> anyhow::Result<()>,
    /// `conclave dev`.
    pub dev: fn(DevArgs, Output) -> anyhow::Result<()>,
    /// `conclave chaos`, whose exit code is its verdict.
    pub chaos: fn(chaos::ChaosCommand, Output) -> anyhow::Result<ExitCode>,
    /// `conclave init`.
    pub init: fn(&install::InitArgs, Output) -> anyhow::Result<()>,
    /// `conclave join`.
    pub join: fn(&install::JoinArgs, Output) -> anyhow::Result<()>,
    /// `conclave provision`.
    pub provision: fn(&provision::ProvisionArgs, Output) -> anyhow::Result<()>,
    /// `conclave restore`.
    pub restore: fn(&RestoreArgs, Output) -> anyhow::Result<()>,
    /// `conclave cluster recover`.
    pub recover: Recover,
    /// `conclave cluster unfence`.
    pub unfence: fn(&Path, Output) -> anyhow::Result<()>,
    /// `conclave operator rebuild`.
    pub rebuild: operator::Rebuild,
    /// Reads a stopped node's data, for `conclave backup create --from-data-dir`.
    pub read_data_dir: ReadDataDir,
    /// Unseals the encryption barrier, to decrypt copies of a node's audit trail.
    pub barrier: OpenBarrier,
    /// Entry point of the helper process that runs a built-in rotator's steps.
    pub rotator_helper: fn() -> ExitCode,
    /// The HTML document that `conclave manual` writes.
    pub manual: &'static str,
}

/// Parses the process's arguments, runs the command and returns its exit code.
pub fn run(binary: &Binary) -> ExitCode {
    if let Some(failure) = commands::run::exec_if_supervised() {
        return failure;
    }
    commands::completions::handle_completion_request();
    let cli = aliases::parse();
    let output = match Output::resolve(cli.output, matches!(cli.command, Command::Usage(_))) {
        Ok(output) => output,
        // An invalid output format must not prevent a node from starting.
        Err(_) if matches!(cli.command, Command::Server(_)) => Output::default(),
        Err(error) => return error::report(&error.into(), Output::default()),
    };
    let done = match cli.command {
        Command::Server(args) => (binary.server)(&args, output),
        Command::Dev(args) => (binary.dev)(args, output),
        Command::Chaos(command) => match (binary.chaos)(*command, output) {
            Ok(verdict) => return verdict,
            Err(error) => Err(error),
        },
        Command::Operator(command) => operator::run(command, output, binary.rebuild),
        Command::Init(args) => (binary.init)(&args, output),
        Command::Join(args) => (binary.join)(&args, output),
        Command::Provision(args) => (binary.provision)(&args, output),
        Command::Probe(args) => commands::probe::run(&args, output),
        Command::SupportBundle(args) => commands::support_bundle::run(&args, output),
        Command::Restore(args) => (binary.restore)(&args, output),
        Command::Cluster(command) => commands::cluster::run(command, output, binary),
        Command::Backup(command) => commands::backup::run(command, output, binary.read_data_dir),
        Command::Secret(command) => commands::secret::run(command, output),
        Command::Run(args) => return commands::run::run(&args, output),
        Command::Import(command) => commands::import::run(&command, output),
        Command::Export(args) => commands::export::run(&args, output),
        Command::Render(args) => commands::render::run(&args, output),
        Command::Agent(args) => commands::agent::run(*args, output),
        Command::Key(command) => commands::key::run(command, output),
        Command::Account(command) => commands::account::run(command, output),
        Command::Audit(command) => commands::audit::run(command, output, binary.barrier),
        Command::Alarm(command) => commands::alarm::run(*command, output),
        Command::Usage(command) => commands::usage::run(command, output),
        Command::Rotator(command) => commands::rotator::run(command, output),
        Command::Access(command) => commands::access::run(*command, output),
        Command::Iam(command) => commands::iam::run(*command, output),
        Command::Policy(command) => commands::policy::run(command, output),
        Command::Sts(command) => commands::iam::sessions::run(*command, output),
        Command::Login(args) => commands::login::login(*args, output),
        Command::Logout { connection } => commands::login::logout(connection, output),
        Command::CredentialProcess { connection } => commands::login::credential_process::run(&connection),
        Command::Console { print, fingerprint, connection } => {
            commands::console::run(&connection, print, fingerprint, output)
        }
        Command::Env { endpoints } => commands::env::run(&endpoints, output),
        Command::Whoami { connection } => commands::login::whoami(&connection, output),
        Command::Manual(args) => commands::manual::run(&args, binary.manual, output),
        Command::Completions { shell } => commands::completions::run(shell),
        Command::ManPages { dir } => parser::man::write(&dir),
        Command::Pkcs11Helper => return key_service::pkcs11::helper_main(),
        Command::RotatorHelper => return (binary.rotator_helper)(),
    };
    prompt::restore_terminal();
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error::report(&error, output),
    }
}
