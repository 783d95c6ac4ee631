//! `conclave agent`: a local, in-memory cache of secrets for programs that know nothing about Conclave.
//!
//! The agent serves the Secrets Manager read API and the HTTP interface of AWS's Secrets Manager Agent on a loopback
//! port, and keeps rendered files up to date. It reads from the cluster under one identity, so every local program that
//! can read the token file can read whatever that identity can. It never writes to the cluster, and never logs a secret's
//! name or value.
//!
//! ```text
//! server    connection limits, request guard, token and signature checks, the two protocols
//! cache     shared fetches, watches, staleness and eviction
//! prefetch  loads the configured secrets into the cache
//! render    renders templates; reads from the cluster directly, like `conclave render`
//! ```

mod cache;
mod config;
mod prefetch;
mod readiness;
mod render;
mod server;
mod status;
mod token;

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::sync::Arc;

use client::Client;
use tasks::{Supervisor, TaskPanicked};

pub use crate::config::Config;
pub use crate::server::routes;
pub use crate::status::{State, Status};

use crate::cache::Cache;
use crate::readiness::Readiness;
use crate::render::Files;
use crate::server::{Listener, Routes};
use crate::token::Token;

/// An agent that has bound its port and written its token file.
#[derive(Debug)]
pub struct Agent {
    config: Config,
    client: Client,
    listener: Listener,
    token: Token,
    files: Files,
}

impl Agent {
    /// Checks the templates, binds the port and prepares the token file. Does not contact the cluster, so an agent can
    /// start during an outage.
    ///
    /// # Errors
    /// Returns [`Usage`](types::report::Usage) if the configuration is invalid.
    pub fn bind(config: Config, client: Client) -> anyhow::Result<Self> {
        config.validate()?;
        let files = Files::load(&config.files)?;
        let listener = Listener::bind(config.listen, config.allowed_networks.clone())?;
        let token = Token::load_or_create(&config.token_file, config.token_options())?;
        Ok(Self { config, client, listener, token, files })
    }

    /// Returns the address that the agent listens on.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Serves requests until a background task panics, after which the cache could serve revoked values. Background tasks run until the runtime shuts down.
    pub async fn run(self) -> TaskPanicked {
        let Self { config, client, listener, token, files } = self;
        let supervisor = Supervisor::default();
        let spawner = supervisor.critical();
        let cache = Cache::start(client.clone(), config.cache_limits(), &spawner);
        let mut readiness = Readiness::default();
        if !config.prefetch.is_empty() {
            let step = readiness.step("the secrets in `prefetch` are not loaded yet".to_owned());
            spawner.spawn("prefetch", prefetch::run(cache.clone(), config.prefetch, step));
        }
        files.spawn(client, &mut readiness, &spawner);
        let routes = Arc::new(Routes::new(cache, token, config.region, readiness));
        tokio::select! {
            never = listener.serve(routes) => match never {},
            panicked = supervisor.failed() => panicked,
        }
    }
}

/// Sends the agent's log to stderr. The level is fixed, because the HTTP libraries' debug output can contain requests.
pub fn init_logging() {
    let logger = tracing_subscriber::fmt().with_max_level(tracing::Level::INFO).with_target(false);
    // This fails only if a logger is already installed.
    let _installed = logger
        .with_ansi(io::stderr().is_terminal())
        .with_writer(|| types::redact::RedactedLog(io::stderr()))
        .try_init();
}
