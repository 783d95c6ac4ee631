//! Passes each command to its implementation.

use std::process::ExitCode;

#[cfg(feature = "server")]
use cli::commands::key::args::{KeyCommand, KeyPolicyCommand};
use cli::output::{Output, full_binary};
use cli::{commands, error, prompt};

use crate::completions;
use crate::parser::{AuditCommand, Command, aliases, unavailable};
#[cfg(feature = "server")]
use crate::{manual_file, parser::man};

/// Parses the process's arguments, runs the command and returns its exit code.
pub(crate) fn run() -> ExitCode {
    #[cfg(unix)]
    if let Some(failure) = commands::run::exec_if_supervised() {
        return failure;
    }
    completions::handle_completion_request();
    full_binary::set_missing_commands(unavailable::MISSING);
    if let Some(refusal) = unavailable::refuse() {
        return refusal;
    }
    let cli = aliases::parse();
    let has_csv = match &cli.command {
        Command::Secret(group) => group.command.has_csv(),
        command => matches!(command, Command::Usage(_)),
    };
    let output = match Output::resolve(cli.output, has_csv) {
        Ok(output) => output,
        // An invalid output format must not prevent a node from starting.
        #[cfg(feature = "server")]
        Err(_) if matches!(cli.command, Command::Server(_)) => Output::default(),
        Err(error) => return error::report(&error.into(), Output::default()),
    };
    let done = match cli.command {
        #[cfg(feature = "server")]
        Command::Server(args) => cli_admin::server::run(&args, manual::HTML, output),
        #[cfg(feature = "server")]
        Command::Dev(args) => cli_admin::dev::run(args, output),
        #[cfg(feature = "server")]
        Command::Chaos(command) => match cli_admin::chaos::run(*command, output) {
            Ok(verdict) => return verdict,
            Err(error) => Err(error),
        },
        #[cfg(feature = "server")]
        Command::Operator(command) => cli_admin::operator::run(command, output),
        #[cfg(feature = "server")]
        Command::Init(args) => cli_admin::install::init::run(&args, output),
        #[cfg(feature = "server")]
        Command::Join(args) => cli_admin::install::join::run(&args, output),
        #[cfg(feature = "server")]
        Command::Provision(args) => cli_admin::provision::run(&args, output),
        #[cfg(feature = "server")]
        Command::Probe(args) => cli_admin::probe::run(&args, output),
        #[cfg(feature = "server")]
        Command::SupportBundle(args) => cli_admin::support_bundle::run(&args, output),
        #[cfg(feature = "server")]
        Command::Restore(args) => cli_admin::restore::run(&args, output),
        #[cfg(feature = "server")]
        Command::Cluster(command) => cli_admin::cluster::run(command, output),
        #[cfg(feature = "server")]
        Command::Backup(command) => cli_admin::backup::run(command, output),
        Command::Secret(group) => commands::secret::run(group.command, &group.connection, output),
        Command::Run(args) => return commands::run::run(&args, output),
        Command::Import(command) => commands::import::run(&command, output),
        Command::Export(args) => commands::export::run(&args, output),
        Command::Render(args) => commands::render::run(&args, output),
        #[cfg(unix)]
        Command::Agent(args) => commands::agent::run(*args, output),
        #[cfg(feature = "server")]
        Command::Key(group) => match group.command {
            KeyCommand::Policy(KeyPolicyCommand::Reset(args)) => {
                cli_admin::key_policy_reset::run(args, &group.connection, output)
            }
            command => commands::key::run(command, &group.connection, output),
        },
        #[cfg(not(feature = "server"))]
        Command::Key(group) => commands::key::run(group.command, &group.connection, output),
        #[cfg(feature = "server")]
        Command::Account(group) => cli_admin::account::run(group.command, &group.connection, output),
        Command::Audit(AuditCommand::Events(command)) => commands::audit::run(*command, output),
        #[cfg(feature = "server")]
        Command::Audit(AuditCommand::Trail(command)) => cli_admin::audit::run(command, output),
        Command::Alarm(group) => commands::alarm::run(group.command, &group.connection, output),
        Command::Usage(command) => commands::usage::run(command, output),
        Command::Rotator(args) => commands::rotator::run(*args, output),
        Command::Access(group) => commands::access::run(group.command, &group.connection, output),
        Command::Iam(group) => commands::iam::run(group.command, &group.connection, output),
        Command::Policy(command) => commands::policy::run(command, output),
        Command::Sts(group) => commands::iam::sessions::run(group.command, &group.connection, output),
        Command::Login(args) => commands::login::login(*args, output),
        Command::Logout { connection } => commands::login::logout(connection, output),
        Command::CredentialProcess { connection } => commands::login::credential_process::run(&connection),
        Command::Console { print, fingerprint, connection } => {
            commands::console::run(&connection, print, fingerprint, output)
        }
        Command::Env { endpoints, format } => commands::env::run(&endpoints, format, output),
        Command::Whoami { connection } => commands::login::whoami(&connection, output),
        #[cfg(feature = "server")]
        Command::Manual(args) => manual_file::run(&args, manual::HTML, output),
        Command::Completions { shell } => completions::run(shell),
        #[cfg(feature = "server")]
        Command::ManPages { dir } => man::write(&dir),
        #[cfg(feature = "server")]
        Command::Pkcs11Helper => return key_service::pkcs11::helper_main(),
        #[cfg(feature = "server")]
        Command::RotatorHelper => return rotators::helper_main(),
    };
    prompt::restore_terminal();
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error::report(&error, output),
    }
}
