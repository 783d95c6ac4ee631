//! `conclave agent`: resolves the agent's settings and credentials, and runs it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use agent::{Agent, Config, State, Status};
use anyhow::ensure;
use clap::{Args, Subcommand};
use client::Client;
use client::sessions::AssumeRoleRequest;
use serde_json::{Map, Value, json};
use tokio::signal::unix::{SignalKind, signal};
use types::report::Usage;
use types::shell::quoted;

use super::login::session::Session;
use super::{block_on, connect_in};
use crate::connection::aws::{ACCESS_KEY_ID, AccessKey};
use crate::connection::warnings::warn_certificate_validity;
use crate::connection::web_identity::{ROLE_ARN, ROLE_SESSION_NAME, TOKEN_FILE, Token, WebIdentity};
use crate::connection::{Caller, Connection, ConnectionOptions, Environment};
use crate::output::{Output, warn};

const DEFAULT_SESSION_NAME: &str = "conclave-agent";
/// How long `status` waits for an agent that is starting.
const STATUS_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub struct AgentArgs {
    #[command(subcommand)]
    command: Option<AgentCommand>,
    /// Configuration file (TOML). Options override its settings.
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    /// Address to listen on [default: 127.0.0.1:2773].
    #[arg(long, value_name = "IP:PORT", global = true)]
    listen: Option<SocketAddr>,
    /// File with the token that programs must present; created if missing [default: /run/conclave-agent/token].
    #[arg(long, value_name = "FILE", global = true)]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Debug, Subcommand)]
enum AgentCommand {
    /// Print the environment variables that point AWS SDKs at the agent.
    Env,
    /// Check that the agent is running and has loaded its secrets and files. Exits 1 if not.
    Status,
}

pub fn run(args: AgentArgs, output: Output) -> anyhow::Result<()> {
    let mut config = args.config.as_deref().map(Config::read).transpose()?.unwrap_or_default();
    config.listen = args.listen.unwrap_or(config.listen);
    config.token_file = std::path::absolute(args.token_file.as_ref().unwrap_or(&config.token_file))?;
    match args.command {
        None => serve(config, args.connection, output),
        Some(AgentCommand::Env) => print_environment(&config, output),
        Some(AgentCommand::Status) => block_on(print_status(config.local_address(), output)),
    }
}

async fn print_status(address: SocketAddr, output: Output) -> anyhow::Result<()> {
    let Status { state, problems } = Status::fetch(address, STATUS_WAIT).await?;
    ensure!(state == State::Ready, "the agent is not ready: {}. See its log", problems.join("; "));
    for problem in &problems {
        warn(problem);
    }
    output.print(&json!({ "Ready": true, "Warnings": problems }), |out| writeln!(out, "ready"))
}

fn serve(mut config: Config, options: ConnectionOptions, output: Output) -> anyhow::Result<()> {
    agent::init_logging();
    if let Some(warning) = platform::Limitation::Memory.warning() {
        warn(warning);
    }
    refuse_other_aws_token(&config)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let connection = Connection::find(with_config(options, &config), Environment::from_process());
        let client = connect(&connection, &config).map_err(|error| Usage(format!("{error:#}")))?;
        super::login::members::start_refresh(&client, &connection);
        config.region = connection.region;
        let token_file = config.token_file.to_string_lossy().into_owned();
        let agent = Agent::bind(config, client)?;
        let url = format!("http://{}", agent.address());
        let json = json!({ "Url": url, "TokenFile": token_file });
        output.print(&json, |out| writeln!(out, "listening on {url}; the token is in {token_file}"))?;
        tokio::select! {
            panicked = Box::pin(agent.run()) => return Err(panicked.into()),
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        anyhow::Ok(())
    });
    // Do not wait for a template that is blocked on an unavailable cluster.
    runtime.shutdown_background();
    result
}

/// AWS's agent takes its token from this variable, so programs that were set up for it may send that token.
fn refuse_other_aws_token(config: &Config) -> Result<(), Usage> {
    let names_token_file = |value: &String| {
        value.strip_prefix("file://").is_some_and(|path| config.token_file == std::path::Path::new(path))
    };
    if Environment::from_process().text("AWS_TOKEN").is_some_and(|value| !names_token_file(&value)) {
        return Err(Usage(format!(
            "AWS_TOKEN names another token than the one in {}, which programs must send. Unset it, or set `token_file` \
             to its file",
            config.token_file.display()
        )));
    }
    Ok(())
}

/// Fills in the options that the command line omits. The environment supplies the rest.
fn with_config(options: ConnectionOptions, config: &Config) -> ConnectionOptions {
    if options.cluster.is_some() {
        return options;
    }
    ConnectionOptions {
        endpoints: options.endpoints.or_else(|| (!config.endpoints.is_empty()).then(|| config.endpoints.join(","))),
        ca: options.ca.or_else(|| config.ca.clone()),
        cert: options.cert.or_else(|| config.certificate.clone()),
        key: options.key.or_else(|| config.key.clone()),
        region: options.region.or_else(|| config.region.clone()),
        ..options
    }
}

/// Creates the agent's client. Unlike other commands, the agent uses the session of `conclave login` only if it has no
/// credentials of its own, so that a person's login cannot change a service's identity.
fn connect(connection: &Connection, config: &Config) -> anyhow::Result<Client> {
    let environment = Environment::from_process();
    let session_name = config.role_session_name.clone().or_else(|| environment.text(ROLE_SESSION_NAME));
    let role_session_name = session_name.unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned());
    if let Some(token_file) = web_identity_token_file(connection, config, environment) {
        let role_arn = config.role_arn.clone().or_else(|| environment.text(ROLE_ARN));
        ensure!(role_arn.is_some(), Usage(format!("a web identity token needs a role: set `role_arn` or {ROLE_ARN}")));
        let identity = WebIdentity { token: Token::File(token_file), role_arn, role_session_name };
        let connection = connection.clone().with_web_identity(identity);
        return connect_in(None, &connection, |builder| builder);
    }
    warn_certificate_validity(connection);
    let session = match connection.caller() {
        Ok(Caller::AccessKey(AccessKey { secret: None, .. })) | Err(_) => Session::of(connection)?,
        Ok(_) => None,
    };
    let client = connect_in(session.as_ref(), connection, |builder| builder)?;
    let Some(role_arn) = config.role_arn.clone() else { return Ok(client) };
    Ok(client.in_role(AssumeRoleRequest { role_arn, role_session_name, ..Default::default() })?)
}

/// As in the AWS SDKs, a token that the environment names takes precedence over a profile, but not over explicit
/// credentials.
fn web_identity_token_file(connection: &Connection, config: &Config, environment: Environment<'_>) -> Option<PathBuf> {
    let has_credentials = connection.cert.is_some() || environment.text(ACCESS_KEY_ID).is_some();
    let from_environment = environment.path(TOKEN_FILE).filter(|_| !has_credentials);
    config.web_identity_token_file.clone().or(from_environment)
}

fn print_environment(config: &Config, output: Output) -> anyhow::Result<()> {
    let url = format!("http://{}", config.local_address());
    let variables = [
        ("AWS_ENDPOINT_URL_SECRETS_MANAGER", url.clone()),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{url}/credentials")),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", config.token_file.to_string_lossy().into_owned()),
    ];
    let json: Map<String, Value> = variables.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect();
    output.print(&json, |out| {
        variables.iter().try_for_each(|(name, value)| writeln!(out, "export {name}={}", quoted(value)))
    })
}
