//! Names that a shell completes: secrets of the cluster, and remembered clusters.

use std::env;
use std::ffi::OsStr;
use std::time::Duration;

use clap_complete::CompletionCandidate;
use client::ListSecrets;

use crate::commands::login::session::Session;
use crate::commands::{block_on, connect_in};
use crate::connection::{Connection, ConnectionOptions, Environment, saved_clusters};

/// Time that a person waits behind the Tab key.
const PATIENCE: Duration = Duration::from_secs(1);
/// Names that are offered.
const MOST: i32 = 100;

/// Secrets whose names begin with the word; none where the cluster does not answer soon.
pub(crate) fn of_secrets(word: &OsStr) -> Vec<CompletionCandidate> {
    let listed = word.to_str().and_then(|word| list(word).ok()).unwrap_or_default();
    listed.into_iter().map(CompletionCandidate::new).collect()
}

/// Remembered clusters.
pub(crate) fn of_clusters() -> Vec<CompletionCandidate> {
    saved_clusters::names(Environment::of_process()).into_iter().map(CompletionCandidate::new).collect()
}

fn list(prefix: &str) -> anyhow::Result<Vec<String>> {
    let options = ConnectionOptions { cluster: typed("--cluster"), region: typed("--region"), ..Default::default() };
    let connection = Connection::find(options, Environment::of_process());
    let session = Session::of(&connection)?;
    let mut request = ListSecrets::default().sort_by("name").max_results(MOST);
    if !prefix.is_empty() {
        request = request.filter("name", [prefix]);
    }
    block_on(async {
        let client = connect_in(session.as_ref(), &connection, |builder| builder.deadline(PATIENCE))?;
        Ok(client.list_secrets(request).await?.secrets.into_iter().map(|secret| secret.name).collect())
    })
}

/// The value of an option on the command line that is being completed: it stands among this process's arguments.
fn typed(option: &str) -> Option<String> {
    env::args().skip_while(|word| word != option).nth(1)
}
