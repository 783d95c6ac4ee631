//! Shell completion of secret names and saved cluster names.

use std::env;
use std::ffi::OsStr;
use std::time::Duration;

use clap_complete::CompletionCandidate;
use cli::commands::login::session::Session;
use cli::commands::{block_on, connect_in};
use cli::connection::{Connection, ConnectionOptions, Environment, saved_clusters};
use inject::listing;

/// Request timeout, kept short because the user is waiting at the prompt.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the secrets and folders that complete `word` up to the next slash, or none if the request fails or times out.
pub(crate) fn complete_secrets(word: &OsStr) -> Vec<CompletionCandidate> {
    let listed = word.to_str().and_then(|word| list(word).ok()).unwrap_or_default();
    listed.into_iter().map(CompletionCandidate::new).collect()
}

/// Returns the names of the saved clusters.
pub(crate) fn complete_clusters() -> Vec<CompletionCandidate> {
    saved_clusters::names(Environment::from_process()).into_iter().map(CompletionCandidate::new).collect()
}

fn list(prefix: &str) -> anyhow::Result<Vec<String>> {
    let options = ConnectionOptions {
        cluster: option_value("--cluster"),
        region: option_value("--region"),
        project: option_value("--project").map(Into::into),
        no_project: env::args().any(|word| word == "--no-project"),
        ..Default::default()
    };
    let connection = Connection::find(options, Environment::from_process());
    let session = Session::of(&connection)?;
    block_on(async {
        let client = connect_in(session.as_ref(), &connection, |builder| builder.deadline(COMPLETION_TIMEOUT))?;
        Ok(listing::completions(&client, prefix).await?)
    })
}

/// Returns an option's value from the command line being completed, which the shell passes as this process's arguments.
fn option_value(option: &str) -> Option<String> {
    env::args().skip_while(|word| word != option).nth(1)
}
