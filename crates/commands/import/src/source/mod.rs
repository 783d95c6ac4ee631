//! The systems and files that secrets are imported from. Sources are only ever read.

pub mod aws;
pub mod file;
mod server;
#[cfg(test)]
mod tests;
pub mod vault;

use anyhow::ensure;
use futures_util::{StreamExt, stream};
use types::limits::SECRETS_PER_REGION;

use crate::progress::Progress;
use crate::secret::Entry;

pub use self::server::Server;

/// Maximum number of concurrent requests to a source.
const MAX_IN_FLIGHT: usize = 16;
/// Maximum number of secrets and directories in one import.
const MAX_ENTRIES: usize = SECRETS_PER_REGION;
/// Maximum total size of the values, which are all held in memory.
const MAX_TOTAL_BYTES: usize = 2 << 30;

/// Why a source could not be read.
#[derive(Debug)]
enum ReadError {
    /// Other secrets may still be readable.
    Secret(String),
    /// The source is unusable.
    Fatal(anyhow::Error),
}

impl ReadError {
    /// Converts the failure of a request that the import cannot do without.
    fn into_fatal(self) -> anyhow::Error {
        match self {
            Self::Secret(reason) => anyhow::Error::msg(reason),
            Self::Fatal(error) => error,
        }
    }
}

fn check_count(entries: usize) -> anyhow::Result<()> {
    ensure!(entries <= MAX_ENTRIES, "the source has more than {MAX_ENTRIES} entries: import it in parts with --prefix");
    Ok(())
}

/// Reads the named secrets concurrently.
async fn read_each(
    names: &[String],
    progress: &Progress,
    read: impl AsyncFn(&str) -> Result<Entry, ReadError>,
) -> anyhow::Result<Vec<Entry>> {
    progress.start(names.len());
    let read = &read;
    let reads = stream::iter(names).map(|name| async move { (name, read(name.as_str()).await) });
    let mut reads = reads.buffer_unordered(MAX_IN_FLIGHT);
    let mut entries = Vec::with_capacity(names.len());
    let mut bytes = 0;
    while let Some((name, result)) = reads.next().await {
        let entry = match result {
            Ok(entry) => entry,
            Err(ReadError::Secret(reason)) => Entry::failed(name, reason),
            Err(ReadError::Fatal(error)) => return Err(error),
        };
        bytes += entry.size();
        ensure!(bytes <= MAX_TOTAL_BYTES, "the values exceed {MAX_TOTAL_BYTES} bytes: import in parts with --prefix");
        entries.push(entry);
        progress.advance(1);
    }
    Ok(entries)
}
