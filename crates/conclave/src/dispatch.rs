//! Passes each command to its implementation.

use std::process::ExitCode;

use cli::output::Output;
use cli::{commands, error, prompt};

use crate::parser::{AuditCommand, Command, aliases, man};
use crate::{completions, manual_file};

/// Parses the process's arguments, runs the command and returns its exit code.
pub(crate) fn run() -> ExitCode {
    if let Some(failure) = commands::run::exec_if_supervised() {
        return failure;
    }
    completions::handle_completion_request();
    let cli = aliases::parse();
    let output = match Output::resolve(cli.output, matches!(cli.command, Command::Usage(_))) {
        Ok(output) => output,
        // An invalid output format must not prevent a node from starting.
        Err(_) if matches!(cli.command, Command::Server(_)) => Output::default(),
        Err(error) => return error::report(&error.into(), Output::default()),
    };
    let done = match cli.command {
        Command::Server(args) => cli_admin::server::run(&args, manual::HTML, output),
        Command::Dev(args) => cli_admin::dev::run(args, output),
        Command::Chaos(command) => match cli_admin::chaos::run(*command, output) {
            Ok(verdict) => return verdict,
            Err(error) => Err(error),
        },
        Command::Operator(command) => cli_admin::operator::run(command, output),
        Command::Init(args) => cli_admin::install::init::run(&args, output),
        Command::Join(args) => cli_admin::install::join::run(&args, output),
        Command::Provision(args) => cli_admin::provision::run(&args, output),
        Command::Probe(args) => cli_admin::probe::run(&args, output),
        Command::SupportBundle(args) => cli_admin::support_bundle::run(&args, output),
        Command::Restore(args) => cli_admin::restore::run(&args, output),
        Command::Cluster(command) => cli_admin::cluster::run(command, output),
        Command::Backup(command) => cli_admin::backup::run(command, output),
        Command::Secret(group) => commands::secret::run(group.command, &group.connection, output),
        Command::Run(args) => return commands::run::run(&args, output),
        Command::Import(command) => commands::import::run(&command, output),
        Command::Export(args) => commands::export::run(&args, output),
        Command::Render(args) => commands::render::run(&args, output),
        Command::Agent(args) => commands::agent::run(*args, output),
        Command::Key(group) => commands::key::run(group.command, &group.connection, output),
        Command::Account(group) => cli_admin::account::run(group.command, &group.connection, output),
        Command::Audit(AuditCommand::Events(command)) => commands::audit::run(*command, output),
        Command::Audit(AuditCommand::Trail(command)) => cli_admin::audit::run(command, output),
        Command::Alarm(group) => commands::alarm::run(group.command, &group.connection, output),
        Command::Usage(command) => commands::usage::run(command, output),
        Command::Rotator(group) => commands::rotator::run(group.command, &group.connection, output),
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
        Command::Env { endpoints } => commands::env::run(&endpoints, output),
        Command::Whoami { connection } => commands::login::whoami(&connection, output),
        Command::Manual(args) => manual_file::run(&args, manual::HTML, output),
        Command::Completions { shell } => completions::run(shell),
        Command::ManPages { dir } => man::write(&dir),
        Command::Pkcs11Helper => return key_service::pkcs11::helper_main(),
        Command::RotatorHelper => return rotators::helper_main(),
    };
    prompt::restore_terminal();
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error::report(&error, output),
    }
}
