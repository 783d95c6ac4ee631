//! `conclave agent`: resolves the agent's settings and credentials, and runs it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent::{Agent, Config, State, Status};
use anyhow::ensure;
use clap::{Args, Subcommand};
use client::sessions::AssumeRoleRequest;
use client::{Builder, Client, ConfigError};
use serde_json::{Map, Value, json};
use tokio::signal::unix::{SignalKind, signal};
use types::report::Usage;
use types::shell::quoted;

use super::{block_on, warn_certificate_validity, warn_ignored_env};
use crate::connection::aws::ACCESS_KEY_ID;
use crate::connection::{Caller, Connection, ConnectionOptions, Environment};
use crate::input::read_token;
use crate::output::{Output, warn};

const DEFAULT_SESSION_NAME: &str = "conclave-agent";
/// How long `status` waits for an agent that is starting.
const STATUS_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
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

pub(crate) fn run(args: AgentArgs, output: Output) -> anyhow::Result<()> {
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
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let connection = Connection::find(with_config(options, &config), Environment::from_process());
        let client = connect(&connection, &config)?;
        config.region = connection.region;
        let token_file = config.token_file.to_string_lossy().into_owned();
        let agent = Agent::bind(config, client)?;
        let url = format!("http://{}", agent.address());
        let json = json!({ "Url": url, "TokenFile": token_file });
        output.print(&json, |out| writeln!(out, "listening on {url}; the token is in {token_file}"))?;
        tokio::select! {
            _ = Box::pin(agent.run()) => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        anyhow::Ok(())
    });
    // Do not wait for a template that is blocked on an unavailable cluster.
    runtime.shutdown_background();
    result
}

/// Fills in the options that the command line omits. The environment supplies the rest.
fn with_config(options: ConnectionOptions, config: &Config) -> ConnectionOptions {
    if options.cluster.is_some() {
        return options;
    }
    ConnectionOptions {
        cluster: None,
        endpoints: options.endpoints.or_else(|| Some(config.endpoints.join(","))),
        ca: options.ca.or_else(|| config.ca.clone()),
        cert: options.cert.or_else(|| config.certificate.clone()),
        key: options.key.or_else(|| config.key.clone()),
        region: options.region.or_else(|| config.region.clone()),
    }
}

/// Creates a client for a long-running process. Unlike other commands' clients, it reloads its certificate and renews
/// its session, and it ignores `conclave login`, whose sessions cannot be renewed.
fn connect(connection: &Connection, config: &Config) -> anyhow::Result<Client> {
    warn_ignored_env(connection);
    let environment = Environment::from_process();
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    let endpoints = endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty());
    let builder = Client::builder().endpoints(endpoints).ca_file(ca).map_err(usage)?;
    let builder = connection.region.iter().fold(builder, Builder::region);
    let session_name = config.role_session_name.clone().or_else(|| environment.text("AWS_ROLE_SESSION_NAME"));
    let role_session_name = session_name.unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned());

    if let Some(token_file) = web_identity_token_file(connection, config, environment) {
        let role_arn = config.role_arn.clone().or_else(|| environment.text("AWS_ROLE_ARN"));
        let missing = || Usage("a web identity token needs a role: set `role_arn` or AWS_ROLE_ARN".to_owned());
        let role_arn = role_arn.ok_or_else(missing)?;
        check_token_file(&token_file)?;
        let client = builder.anonymous().connect().map_err(usage)?;
        return Ok(client.in_role_with_web_identity(role_arn, role_session_name, token_file));
    }
    let client = with_identity(builder, connection)?.connect().map_err(usage)?;
    let Some(role_arn) = config.role_arn.clone() else { return Ok(client) };
    Ok(client.in_role(AssumeRoleRequest { role_arn, role_session_name, ..Default::default() })?)
}

/// As in the AWS SDKs, explicit credentials take precedence over a token that the environment names.
fn web_identity_token_file(connection: &Connection, config: &Config, environment: Environment<'_>) -> Option<PathBuf> {
    let has_credentials = connection.cert.is_some() || environment.text(ACCESS_KEY_ID).is_some();
    let from_environment = environment.path("AWS_WEB_IDENTITY_TOKEN_FILE").filter(|_| !has_credentials);
    config.web_identity_token_file.clone().or(from_environment)
}

fn check_token_file(path: &Path) -> Result<(), Usage> {
    read_token(path).map(zeroize::Zeroizing::new).map(drop).map_err(|error| Usage(format!("{error:#}")))
}

fn with_identity(builder: Builder, connection: &Connection) -> Result<Builder, Usage> {
    warn_certificate_validity(connection);
    match connection.caller()? {
        Caller::Certificate { cert, key } => builder.identity_files(cert, key).map_err(usage),
        Caller::AccessKey(key) => {
            let missing =
                || Usage("the agent cannot use a login session: give it a certificate or an access key".into());
            let token = key.session_token.as_ref().map(|token| token.as_str());
            Ok(builder.access_key(&key.id, key.secret.as_ref().ok_or_else(missing)?.as_str(), token))
        }
    }
}

fn usage(error: ConfigError) -> Usage {
    Usage(format!("{:#}", anyhow::Error::from(error)))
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
