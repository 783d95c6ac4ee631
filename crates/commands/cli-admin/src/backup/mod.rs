//! `conclave backup`: creating, verifying, listing and rewrapping backups.

pub mod args;
pub(crate) mod keyring;
pub(crate) mod rescue;
mod schedule;
mod schedule_changes;
pub(crate) mod store;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, Write};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use anyhow::Context;
use backup_store::{
    BackupChunks, BackupDestination, BackupInfo, BackupName, OpenBackup, Problem, StoredBackup, describe_providers,
    format_date, replace,
};
use bytes::Bytes;
use cli::commands::{block_on, connect};
use cli::output::format::{format_timestamp, time};
use cli::output::progress::Progress;
use cli::output::{Output, Table, note, stdio};
use client::Client;
use client::backups::{Backup, ListBackupsRequest, ListedBackup, RewrapBackupRequest};
use futures_util::{StreamExt, TryStreamExt, stream};
use key_service::{Barrier, BulkSha256, Keyring};
use serde_json::{Value, json};
use state::RecordKind;
use storage::backup::{BACKUP_TRAILER_BYTES, BackupChecksum, BackupHeader, BackupReader};
use types::Timestamp;
use types::format::{counted, size};
use types::shell::{path_text, quoted};

use self::args::BackupCommand;
use self::keyring::BackupUnsealArgs;
use self::store::{StoreArgs, locate, resolve_location};
use crate::local_node;

/// Destination that means stdout.
const STDOUT: &str = "-";
/// Read buffer size.
const READ_BYTES: usize = 256 << 10;

pub fn run(command: BackupCommand, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(async move {
        match command {
            BackupCommand::Create { to, rescue, store, connection } => {
                let store = store.resolve(&connection).await?;
                // Resolve the destination first, so that an invalid one does not waste the cluster's work.
                let destination = if to == STDOUT { None } else { Some(resolve_location(&to, &store)?) };
                if let Some(BackupDestination::Directory(directory)) = &destination {
                    require_directory(directory)?;
                }
                match rescue.data_dir()? {
                    Some(dir) => rescue::create(dir, &rescue, destination, output).await,
                    None => create(&connect(&connection)?, destination, output).await,
                }
            }
            BackupCommand::Check { file, opening, store, connection } => {
                check(&file, opening, &store.resolve(&connection).await?, output).await
            }
            BackupCommand::List { place: Some(of), store, connection } => {
                let listing = resolve_location(&of, &store.resolve(&connection).await?)?.list().await?;
                let problems = listing.problems.iter().map(Row::from);
                list(listing.backups.iter().map(Row::from).chain(problems).collect(), output)
            }
            BackupCommand::List { place: None, connection, .. } => {
                let listed = connect(&connection)?.backups().list_backups(ListBackupsRequest {}).await?;
                list(listed.backups.iter().map(Row::from).collect(), output)
            }
            BackupCommand::Rewrap { file, connection } => rewrap(&connect(&connection)?, &file, output).await,
            BackupCommand::Schedule(command) => schedule::run(command, output).await,
        }
    }))
}

/// The directory is never created, because that would hide a missing mount.
fn require_directory(directory: &Path) -> anyhow::Result<()> {
    let path = path_text(directory);
    anyhow::ensure!(
        directory.try_exists().with_context(|| format!("cannot access {path}"))?,
        "the directory {path} does not exist. Check that its disk or share is mounted, or create it: mkdir -p {}",
        quoted(&path)
    );
    Ok(())
}

async fn create(client: &Client, destination: Option<BackupDestination>, output: Output) -> anyhow::Result<()> {
    let began = Instant::now();
    let progress = Progress::start();
    progress.phase("writing the backup");
    let backup = client.create_backup().await?;
    let secrets = backup.secrets();
    let Some(destination) = destination else {
        let created = to_stdout(backup, &progress).await?;
        drop(progress);
        let text = created.lines(secrets, began.elapsed(), "fully written").join("\n");
        // Stdout carries the backup, so report on stderr.
        note(&text);
        return Ok(());
    };
    let reserve = match destination {
        BackupDestination::Directory(_) => local_node::installed_reserve()?,
        _ => storage::space::Reserve::default(),
    };
    let StoredBackup { name, header, sum } =
        destination.put(with_progress(chunk_stream(backup), &progress), None, &reserve).await?;
    drop(progress);
    let created = CreatedBackup { name: name.to_string(), header, bytes: sum.bytes };
    let took = began.elapsed();
    output.print(&created.json(secrets, took), |out| {
        created.lines(secrets, took, "read back and verified").iter().try_for_each(|line| writeln!(out, "{line}"))
    })
}

/// Streams a backup's chunks to a destination, passing on the error if the stream fails.
fn chunk_stream(backup: Backup) -> BackupChunks {
    let next = |backup: Option<Backup>| async move {
        let mut backup = backup?;
        match backup.next().await {
            Ok(Some(chunk)) => Some((Ok(chunk), Some(backup))),
            Ok(None) => None,
            Err(error) => Some((Err(error.to_string()), None)),
        }
    };
    stream::unfold(Some(backup), next).boxed()
}

/// Wraps a chunk stream to report the bytes written, and to start the verification phase after the last chunk.
fn with_progress(chunks: BackupChunks, progress: &Progress) -> BackupChunks {
    let meter = progress.meter().clone();
    let announce = progress.deferred_phase("verifying the backup");
    let end = stream::poll_fn(move |_| {
        announce();
        Poll::Ready(None)
    });
    chunks.inspect_ok(move |chunk| meter.add(chunk.len())).chain(end).boxed()
}

struct CreatedBackup {
    name: String,
    header: BackupHeader,
    bytes: u64,
}

impl CreatedBackup {
    fn lines(&self, secrets: u64, took: Duration, end: &str) -> [String; 2] {
        let Self { name, header, bytes } = self;
        let secrets = counted(secrets, "secret");
        let size = size(*bytes);
        let took = time(took);
        [
            format!("{name}: {secrets}, {size}, {took}, {end}"),
            format!("can be decrypted with: {}", describe_providers(&header.keyring)),
        ]
    }

    fn json(&self, secrets: u64, took: Duration) -> Value {
        json!({
            "name": self.name,
            "secrets": secrets,
            "bytes": self.bytes,
            "log_index": self.header.index,
            "epoch": self.header.cluster_epoch.epoch,
            "seconds": took.as_secs_f64(),
            "opens_with": describe_providers(&self.header.keyring),
        })
    }
}

/// Writes a backup to stdout. It cannot be read back, so its hash is verified while streaming.
async fn to_stdout(mut backup: Backup, progress: &Progress) -> anyhow::Result<CreatedBackup> {
    let mut out = stdio::raw_stdout();
    let mut hash = BulkSha256::default();
    let mut bytes = 0;
    let mut header = None;
    let mut last = Bytes::new();
    while let Some(chunk) = backup.next().await? {
        if header.is_none() {
            header = Some(BackupReader::begin(&chunk[..])?.header().clone());
        }
        out.write_all(&chunk)?;
        progress.meter().add(chunk.len());
        bytes += u64::try_from(chunk.len())?;
        hash.update(&last);
        last = chunk;
    }
    out.flush()?;
    // The last chunk is the file trailer, which ends with the hash of all preceding bytes.
    let end = last.len().checked_sub(32).filter(|_| last.len() == BACKUP_TRAILER_BYTES);
    let (before, expected_digest) =
        last.split_at(end.context("the backup was truncated in transit: discard it and retry")?);
    hash.update(before);
    anyhow::ensure!(
        hash.finalize()[..] == *expected_digest,
        "the backup was corrupted in transit: its checksum does \
        not match. Run the command again"
    );
    let header = header.context("the backup is empty")?;
    Ok(CreatedBackup { name: BackupName::of(&header).to_string(), header, bytes })
}

/// Reads a whole backup. If an encryption barrier is provided, also decrypts every record and counts the secrets.
fn read(backup: OpenBackup, barrier: Option<Arc<Barrier>>) -> anyhow::Result<(BackupChecksum, Option<u64>)> {
    let Some(barrier) = barrier else { return Ok((backup.finish()?, None)) };
    let mut secrets = 0;
    let checked = backup.visit(&barrier, |key, _| {
        secrets += u64::from(key.kind == RecordKind::Secret);
        ControlFlow::Continue(())
    })?;
    Ok((checked.context("the backup was not read completely")?.sum, Some(secrets)))
}

async fn check(file: &str, opening: BackupUnsealArgs, store: &StoreArgs, output: Output) -> anyhow::Result<()> {
    let (destination, name) = locate(file, store)?;
    let progress = Progress::start();
    let backup = destination.open(&name, progress.meter()).await.with_context(|| file.to_owned())?;
    let header = backup.header().clone();
    let barrier = if opening.has_provider() { Some(Arc::new(opening.open(&header)?)) } else { None };
    let is_open = barrier.is_some();
    progress.phase("checking the backup");
    let read = tokio::task::spawn_blocking(move || read(backup, barrier));
    let (sum, secrets) = read.await?.with_context(|| file.to_owned())?;
    drop(progress);
    let full = BackupName::of(&header).full().map(|full| full.to_string());
    let opens_with = describe_providers(&header.keyring);
    let json = json!({
        "whole": true,
        "opened": is_open,
        "secrets": secrets,
        "bytes": sum.bytes,
        "sha256": hex::encode(sum.sha256),
        "cluster_id": header.cluster.to_string(),
        "epoch": header.cluster_epoch.epoch,
        "log_index": header.index,
        "increment_to": full,
        "at": format_timestamp(header.at),
        "opens_with": opens_with,
    });
    output.print(&json, |out| {
        let cluster = BackupName::short(header.cluster);
        let size = size(sum.bytes);
        let at = format_timestamp(header.at);
        writeln!(out, "cluster {cluster}, {at}: {size}, intact")?;
        if let Some(full) = &full {
            writeln!(out, "incremental backup based on {full}, which is also intact")?;
        }
        match secrets {
            Some(secrets) => writeln!(out, "decrypted, digest verified; {}", counted(secrets, "secret")),
            None => writeln!(out, "not decrypted. It can be decrypted with: {opens_with}"),
        }
    })
}

/// A row in a backup listing.
struct Row {
    name: String,
    /// The file's metadata, or the error if the file is unreadable.
    facts: Result<BackupFileInfo, String>,
}

struct BackupFileInfo {
    history: Option<String>,
    bytes: u64,
    at: Timestamp,
    is_whole: bool,
    /// `None` without a cluster to compare the backup with.
    is_fork: Option<bool>,
}

impl BackupFileInfo {
    fn remark(&self, histories: usize) -> String {
        match &self.history {
            _ if !self.is_whole => "truncated: not a usable backup".to_owned(),
            Some(id) if self.is_fork == Some(true) => format!("history {id}, conflicting"),
            Some(id) if histories > 1 => format!("history {id}"),
            _ => String::new(),
        }
    }
}

impl From<&BackupInfo> for Row {
    fn from(found: &BackupInfo) -> Self {
        let facts = BackupFileInfo {
            history: Some(found.history_id()),
            bytes: found.bytes,
            at: found.at,
            is_whole: found.is_whole,
            is_fork: None,
        };
        Self { name: found.file.display().to_string(), facts: Ok(facts) }
    }
}

impl From<&Problem> for Row {
    fn from(problem: &Problem) -> Self {
        Self { name: problem.file.display().to_string(), facts: Err(problem.error.clone()) }
    }
}

impl From<&ListedBackup> for Row {
    fn from(listed: &ListedBackup) -> Self {
        let facts = BackupFileInfo {
            history: listed.history.clone(),
            bytes: listed.bytes,
            at: Timestamp::from_millis(listed.at_ms),
            is_whole: listed.whole,
            is_fork: Some(listed.fork),
        };
        Self { name: listed.name.clone(), facts: listed.error.clone().map_or(Ok(facts), Err) }
    }
}

fn list(rows: Vec<Row>, output: Output) -> anyhow::Result<()> {
    let json = |Row { name, facts }: &Row| match facts {
        Ok(facts) => json!({
            "name": name,
            "bytes": facts.bytes,
            "at": format_timestamp(facts.at),
            "whole": facts.is_whole,
            "history": facts.history,
            "fork": facts.is_fork,
        }),
        Err(error) => json!({ "name": name, "bytes": null, "at": null, "whole": false, "error": error }),
    };
    let json: Vec<Value> = rows.iter().map(json).collect();
    let histories: BTreeSet<_> = rows.iter().filter_map(|row| row.facts.as_ref().ok()?.history.as_ref()).collect();
    let cells = |Row { name, facts }: &Row| match facts {
        Ok(facts) => {
            let remark = facts.remark(histories.len());
            [name.clone(), format_timestamp(facts.at), size(facts.bytes), remark]
        }
        Err(error) => [name.clone(), "-".to_owned(), "-".to_owned(), format!("unreadable: {error}")],
    };
    output.print_table(
        &json!({ "backups": json }),
        || Table::new(["NAME", "WRITTEN", "SIZE", ""]).with(rows.iter().map(cells)),
        |out| {
            rows.iter().map(cells).try_for_each(|cells| {
                let used = cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1);
                stdio::write_fields(out, &cells[..used])
            })
        },
    )
}

async fn rewrap(client: &Client, file: &Path, output: Output) -> anyhow::Result<()> {
    let opened = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let backup = BackupReader::begin(BufReader::with_capacity(READ_BYTES, opened));
    let backup = backup.with_context(|| file.display().to_string())?;
    let response = client.backups().rewrap_backup(RewrapBackupRequest { front: backup.preamble() }).await?;
    let keyring = Keyring::decode(&response.keyring).context("cannot decode the cluster's keyring")?;
    let day = format_date(backup.header().at);
    let opens_with = describe_providers(&keyring);
    let chunks = backup.rewrapped(keyring)?.map(|chunk| chunk.map(Bytes::from).map_err(|error| error.to_string()));
    let progress = Progress::start();
    progress.phase("rewriting the backup");
    let sum = replace(file, with_progress(stream::iter(chunks).boxed(), &progress), &local_node::installed_reserve()?)
        .await?;
    drop(progress);
    let json = json!({ "file": file.display().to_string(), "bytes": sum.bytes, "opens_with": opens_with });
    output.print(&json, |out| {
        writeln!(out, "{}: the backup from {day} can now be decrypted with {opens_with}", file.display())?;
        writeln!(out, "other copies of this backup can still be decrypted with the old keys")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_forked_backups_are_marked() {
        for (fork, remark) in [(true, "history a, conflicting"), (false, "history a")] {
            let listed =
                ListedBackup { history: Some("a".into()), whole: true, diverged: true, fork, ..Default::default() };
            assert_eq!(Row::from(&listed).facts.unwrap().remark(2), remark);
        }
    }
}
