//! `conclave backup create --from-data-dir`: backs up a stopped node's disk without a cluster.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use backup_store::{BackupDestination, BackupName};
use bytes::Bytes;
use clap::Args;
use cli::output::format::format_timestamp;
use cli::output::progress::Progress;
use cli::output::{Output, note, stdio};
use futures_util::{StreamExt, stream};
use key_service::Keyring;
use storage::backup::BackupWriter;
use types::report::Usage;

use super::keyring::{NodeUnsealArgs, unseal_node};
use super::{CreatedBackup, with_progress};
use crate::data_dir::read_data_dir;
use crate::local_node;

const KEYRING_FILE: &str = "keyring";

#[derive(Debug, Args)]
pub struct RescueArgs {
    /// Back up a stopped node's data directory instead of a running cluster. The directory is not modified, and the
    /// backup includes its whole log. Requires --keyfile, --with-passphrase, --with-shares or --pkcs11-module.
    #[arg(long, value_name = "DIR")]
    from_data_dir: Option<PathBuf>,
    /// The node's keyring [default: `keyring` in the data directory or, for an `aside-*` directory without one, in
    /// its parent].
    #[arg(long, value_name = "FILE", requires = "from_data_dir")]
    keyring: Option<PathBuf>,
    #[command(flatten)]
    unseal: NodeUnsealArgs,
}

impl RescueArgs {
    /// Returns the data directory to back up, or `None` to back up a running cluster.
    pub(super) fn data_dir(&self) -> anyhow::Result<Option<&Path>> {
        if self.from_data_dir.is_none() && self.unseal.has_provider()? {
            return Err(
                Usage("a running cluster needs no unseal keys: they apply only to --from-data-dir".to_owned()).into()
            );
        }
        Ok(self.from_data_dir.as_deref())
    }
}

/// Returns the keyring of a data directory. `join` sets it aside with the data, whereas `--rejoin` leaves it in place.
fn default_keyring(dir: &Path) -> PathBuf {
    let own = dir.join(KEYRING_FILE);
    let is_aside = dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with("aside-"));
    if is_aside && !own.exists() { dir.join("..").join(KEYRING_FILE) } else { own }
}

/// Writes the backup to `destination`, or to stdout.
pub(super) async fn create(
    dir: &Path,
    args: &RescueArgs,
    destination: Option<BackupDestination>,
    output: Output,
) -> anyhow::Result<()> {
    let path = args.keyring.clone().unwrap_or_else(|| default_keyring(dir));
    let of_file = Keyring::load(&path).context("cannot read the node's keyring (see --keyring)")?;
    let barrier = Arc::new(unseal_node(&of_file, &args.unseal.providers(&of_file)?)?);
    let began = Instant::now();
    let progress = Progress::start();
    progress.phase("reading the data directory");
    let (node, head, state, loss) = read_data_dir(dir, &barrier)?;
    // The log may end with a keyring that the node never applied.
    let of_state = state.keyring().map(|keyring| Keyring::decode(&keyring.sealed)).transpose()?;
    let keyring = of_state.filter(|keyring| keyring.newest_term() >= of_file.newest_term()).unwrap_or(of_file);
    // Date the backup by its content, because `restore --at` and `secret recover --at` select by this time.
    let writer = BackupWriter::begin(&barrier, keyring, head, &state, None, state.time(), None)?;
    let header = writer.header().clone();
    let secrets = u64::try_from(state.secret_count())?;
    let name = BackupName::of(&header).rescued_from(node);
    let until = format_timestamp(header.at);
    let origin = match &loss {
        Some(loss) => format!("contains the readable log of node {node}, up to {until}; {loss}"),
        None => format!("contains the whole log of node {node}, up to {until}"),
    };
    progress.phase("writing the backup");
    let Some(destination) = destination else {
        let bytes = to_stdout(writer)?;
        drop(progress);
        let lines = CreatedBackup { name, header, bytes }.lines(secrets, began.elapsed(), "fully written");
        note(&format!("{}\n{origin}", lines.join("\n")));
        return Ok(());
    };
    // `dir` may be the disk of another machine, so a node that is installed here takes precedence.
    let reserve = local_node::first_known_reserve([&local_node::installed_data_dir(), dir]);
    let chunks = with_progress(stream::iter(writer.map(|chunk| Ok(Bytes::from(chunk)))).boxed(), &progress);
    let bytes = destination.put_as(Some(name.clone()), chunks, Some(barrier), &reserve).await?.sum.bytes;
    drop(progress);
    let created = CreatedBackup { name, header, bytes };
    let took = began.elapsed();
    let mut json = created.json(secrets, took);
    json["node"] = node.0.into();
    json["damage"] = loss.into();
    json["at"] = format_timestamp(created.header.at).into();
    let lines = created.lines(secrets, took, "read back and verified");
    output.print(&json, |out| lines.iter().chain([&origin]).try_for_each(|line| writeln!(out, "{line}")))
}

/// Returns the number of bytes written.
fn to_stdout(writer: BackupWriter) -> anyhow::Result<u64> {
    let mut out = stdio::raw_stdout();
    let mut bytes = 0;
    for chunk in writer {
        out.write_all(&chunk)?;
        bytes += u64::try_from(chunk.len())?;
    }
    out.flush()?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyring_that_was_set_aside_is_preferred() {
        let dir = tempfile::tempdir().unwrap();
        let aside = dir.path().join("aside-1");
        std::fs::create_dir(&aside).unwrap();
        assert_eq!(default_keyring(&aside), aside.join("../keyring"));
        std::fs::write(aside.join("keyring"), "").unwrap();
        assert_eq!(default_keyring(&aside), aside.join("keyring"));
    }
}
