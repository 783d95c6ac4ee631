//! Connects the CLI's sources of credentials, which block, to the client library's renewal.

use std::sync::Arc;
use std::thread;

use anyhow::Context;
use client::{CredentialProvider, ProvidedCredentials};
use tokio::sync::oneshot;

/// Returns a provider that starts with `initial` and calls `fetch` for newer credentials.
pub(crate) fn blocking_provider(
    initial: ProvidedCredentials,
    fetch: impl Fn() -> anyhow::Result<ProvidedCredentials> + Send + Sync + 'static,
) -> CredentialProvider {
    let fetch = Arc::new(fetch);
    let provider = CredentialProvider::new(move || {
        let fetch = fetch.clone();
        let (sender, receiver) = oneshot::channel();
        async move {
            // Unlike Tokio's blocking pool, a detached thread does not delay the command's exit.
            thread::Builder::new().spawn(move || drop(sender.send(fetch()))).context("cannot start a thread")?;
            receiver.await.context("the renewal was aborted")?
        }
    });
    provider.starting_with(initial)
}
