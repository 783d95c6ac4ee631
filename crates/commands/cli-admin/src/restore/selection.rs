//! Finds the backups for a restore: the requested one, and newer ones that record later revocations.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use anyhow::Context;
use backup_store::{
    BackupDestination, BackupInfo, BackupName, Listing, Meter, OpenBackup, Problem, newest_of_each_history,
};
use state::Ancestor;
use storage::backup::{BackupError, BackupHeader};
use types::report::Usage;

use crate::backup::store::{locate, resolve_location};
use crate::restore::args::RestoreArgs;

/// Advice appended to the error for any unusable file.
pub(super) const SKIP_ADVICE: &str = "Fix the problem, or pass --skip-unreadable to restore without this file: its changes will be lost, and \
     credentials revoked in it will work again";

/// The highest position that is accepted from the name of an unreadable file. Anything higher is not a real backup.
const MAX_NAMED_POSITION: Position = (1 << 16, 1 << 56);

/// The epoch and the log index of a backup.
pub(super) type Position = (u64, u64);

/// The backups available to a restore.
#[derive(Clone, Debug)]
pub(super) struct Sources {
    /// The directory or the bucket prefix that holds the backups.
    destination: BackupDestination,
    /// The file whose secrets are restored, followed by its fallbacks from newest to oldest. Never empty.
    pub(super) candidates: Vec<Source>,
    /// The files skipped because of `--skip-unreadable`, with their errors.
    pub(super) skipped: Vec<String>,
    /// All of the cluster's backups, oldest first.
    pub(super) backups: Vec<BackupInfo>,
    /// The names of the files whose headers are unreadable.
    unreadable: Vec<BackupName>,
}

/// A backup file.
#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) file: PathBuf,
    /// `None` if the operator named this file explicitly.
    pub(super) listed: Option<BackupInfo>,
}

impl From<&BackupInfo> for Source {
    fn from(found: &BackupInfo) -> Self {
        Self { file: found.file.clone(), listed: Some(found.clone()) }
    }
}

impl Sources {
    /// Returns the highest epoch and the highest log index of any backup. Unreadable files are judged by their names, so
    /// that the new epoch does not reuse their epoch number and node IDs.
    pub(super) fn last(&self) -> Position {
        let is_own = |name: &&BackupName| self.backups.iter().all(|found| found.name.cluster == name.cluster);
        let named = self.unreadable.iter().filter(is_own).map(|name| (name.epoch, name.index));
        let named = named.filter(|(epoch, index)| *epoch < MAX_NAMED_POSITION.0 && *index < MAX_NAMED_POSITION.1);
        let positions = self.backups.iter().map(BackupInfo::position).chain(named);
        positions.fold((0, 0), |(epoch, index), position| (epoch.max(position.0), index.max(position.1)))
    }

    pub(super) fn is_named_file(&self) -> bool {
        self.candidates.iter().any(|source| source.listed.is_none())
    }

    /// Returns the newest backup of each history, for the new epoch to record.
    pub(super) fn known_backups(&self) -> Vec<Ancestor> {
        let newest = newest_of_each_history(self.backups.iter());
        newest.into_iter().map(|found| Ancestor { lineage: found.lineage(), index: found.name.index }).collect()
    }

    /// Returns a copy with only the backups of one history.
    pub(super) fn filtered(&self, belongs: impl Fn(&BackupInfo) -> bool) -> anyhow::Result<Self> {
        let mut kept = self.clone();
        kept.backups.retain(&belongs);
        kept.candidates.retain(|source| {
            let mut listed = self.backups.iter().filter(|found| found.file == source.file);
            source.listed.as_ref().map_or_else(|| listed.all(&belongs), &belongs)
        });
        anyhow::ensure!(
            !kept.candidates.is_empty(),
            "the requested file or time has no backup in this history. \
            `conclave backup list` shows the backups and their histories"
        );
        ensure_newest_is_committed(&kept.backups)?;
        Ok(kept)
    }

    /// Returns the backups after `chosen`, newest first.
    pub(super) fn newer_than(&self, chosen: &BackupHeader) -> Vec<&BackupInfo> {
        self.backups
            .iter()
            .rev()
            .filter(|found| found.position() > (chosen.cluster_epoch.epoch, chosen.index))
            .collect()
    }

    /// Returns the destination that holds the audit files for `backup`, which may have been reached through a link.
    pub(super) async fn audit_destination(&self, backup: &BackupHeader) -> BackupDestination {
        let found = self
            .backups
            .iter()
            .rfind(|found| (found.cluster_epoch, found.name.index) == (backup.cluster_epoch, backup.index));
        if let Some(found) = found
            && let Some(directory) = self.destination.directory_of_target(&found.file).await
            && self.destination.audit_files().await.is_ok_and(|files| files.is_empty())
        {
            return BackupDestination::Directory(directory);
        }
        self.destination.clone()
    }

    /// Opens a backup and reads its header.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is not a backup, or is known to be truncated.
    pub(super) async fn open(&self, source: &Source, meter: &Meter) -> anyhow::Result<OpenBackup> {
        if let Some(truncated) = source.listed.as_ref().filter(|found| !found.is_whole) {
            return Err(BackupError::Truncated(truncated.bytes).into());
        }
        Ok(self.destination.open(&source.file, meter).await?)
    }
}

/// Finds the backups specified on the command line.
///
/// # Errors
/// Fails if the destination contains no backups, backups of several clusters, or unreadable files.
pub(super) async fn choose(args: &RestoreArgs) -> anyhow::Result<Sources> {
    if BackupDestination::is_bucket(&args.from) {
        return from_bucket(args).await;
    }
    let metadata = fs::metadata(&args.from).with_context(|| format!("cannot read {}", args.from))?;
    if metadata.is_dir() {
        let destination = resolve_location(&args.from, &args.store)?;
        let listing = follow_links(&destination, destination.list().await?).await;
        return from_destination(destination, listing, args);
    }
    let (destination, file) = locate(&args.from, &args.store)?;
    if !metadata.is_file() {
        // A pipe can be read only once and has no sibling files.
        return from_named_file(destination, file, Listing::default(), args);
    }
    let backup = destination.open(&file, &Meter::default()).await.with_context(|| args.from.clone())?;
    with_neighbors(destination, file, backup, args).await
}

/// Treats a bucket URL as a prefix if there are backups under it, and as an object otherwise.
async fn from_bucket(args: &RestoreArgs) -> anyhow::Result<Sources> {
    let prefix = resolve_location(&args.from, &args.store)?;
    let listed = match prefix.list().await {
        Ok(listing) if listing != Listing::default() => return from_destination(prefix, listing, args),
        listed => listed,
    };
    let Ok((destination, object)) = locate(&args.from, &args.store) else {
        return from_destination(prefix, listed?, args);
    };
    match destination.open(&object, &Meter::default()).await {
        Ok(backup) => with_neighbors(destination, object, backup, args).await,
        Err(error) => Err(anyhow::Error::new(error).context(match listed {
            Ok(_) => format!("{} contains no backups and cannot be read as a backup", args.from),
            Err(error) => format!("cannot list {} ({}), nor read it as a backup", args.from, error.with_causes()),
        })),
    }
}

async fn with_neighbors(
    destination: BackupDestination,
    file: PathBuf,
    backup: OpenBackup,
    args: &RestoreArgs,
) -> anyhow::Result<Sources> {
    let cluster = backup.header().cluster;
    drop(backup);
    match destination.list_of(cluster).await {
        Ok(listing) => {
            let listing = follow_links(&destination, listing).await;
            from_named_file(destination, file, listing, args)
        }
        Err(error) => {
            let error = format!("cannot look for newer backups next to {}: {}", args.from, error.with_causes());
            anyhow::ensure!(args.skip_unreadable, "{error}. {SKIP_ADVICE}");
            Ok(Sources { skipped: vec![error], ..from_named_file(destination, file, Listing::default(), args)? })
        }
    }
}

/// Adds the backups beside the targets of symbolic links, because they may record later revocations.
async fn follow_links(destination: &BackupDestination, mut listing: Listing) -> Listing {
    let mut directories = BTreeMap::new();
    for found in &listing.backups {
        directories
            .extend(destination.directory_of_target(&found.file).await.map(|directory| (directory, found.cluster)));
    }
    for (directory, cluster) in directories {
        match BackupDestination::Directory(directory.clone()).list_of(cluster).await {
            Ok(beside) => listing.include(&directory, beside),
            Err(error) => listing.problems.push(Problem { file: directory, error: error.with_causes() }),
        }
    }
    listing
}

fn from_named_file(
    destination: BackupDestination,
    file: PathBuf,
    listing: Listing,
    args: &RestoreArgs,
) -> anyhow::Result<Sources> {
    if args.at.is_some() {
        return Err(Usage(
            "--at selects among the backups in a directory: pass the directory instead of a file".to_owned(),
        )
        .into());
    }
    let skipped = skipped(&listing, args)?;
    ensure_newest_is_committed(&listing.backups)?;
    let unreadable = unreadable_names(&listing);
    Ok(Sources {
        destination,
        candidates: vec![Source { file, listed: None }],
        skipped,
        unreadable,
        backups: listing.backups,
    })
}

fn from_destination(destination: BackupDestination, listing: Listing, args: &RestoreArgs) -> anyhow::Result<Sources> {
    let skipped = skipped(&listing, args)?;
    let Some(first) = listing.backups.first() else {
        let problems = listing.problem_summary().map(|problems| format!(" that can be read: {problems}"));
        anyhow::bail!("{} has no backup{}", args.from, problems.unwrap_or_default());
    };
    let clusters: BTreeSet<[u8; 16]> = listing.backups.iter().map(|found| found.cluster.0).collect();
    anyhow::ensure!(
        clusters.len() == 1,
        "{} has backups of several clusters ({}): specify one of the files",
        args.from,
        clusters.into_iter().map(types::ClusterId).map(BackupName::short).collect::<Vec<_>>().join(", ")
    );
    ensure_newest_is_committed(&listing.backups)?;
    let in_time = listing.backups.iter().rev().filter(|found| args.at.is_none_or(|at| found.at <= at));
    // Backups beside the targets of links supply only revocations.
    let candidates: Vec<Source> = in_time.filter(|found| found.file.is_relative()).map(Source::from).collect();
    anyhow::ensure!(
        !candidates.is_empty(),
        "all backups are later than the requested time; the oldest is {}. Pass a later --at, or omit it to restore the \
         newest backup",
        first.file.display()
    );
    let unreadable = unreadable_names(&listing);
    Ok(Sources { destination, candidates, skipped, unreadable, backups: listing.backups })
}

/// Fails if the backup with the longest log was rescued from a deposed leader.
///
/// A rescued backup is dated by its last log entry. If a regular backup was taken after that and has a shorter log, the
/// entry was never committed, and the rescued backup may lack acknowledged writes and revocations.
fn ensure_newest_is_committed(backups: &[BackupInfo]) -> anyhow::Result<()> {
    let Some(rescued) = backups.last().filter(|found| found.is_rescued()) else { return Ok(()) };
    let is_later = |other: &&BackupInfo| {
        !other.is_rescued()
            && other.cluster_epoch == rescued.cluster_epoch
            && other.position() < rescued.position()
            && other.at > rescued.at
    };
    match backups.iter().rev().find(is_later) {
        Some(later) => anyhow::bail!(
            "{} has the longest log, but it ends with writes that were never committed, and {} is more recent. Move \
             the rescued backup to another directory and try again",
            rescued.file.display(),
            later.file.display()
        ),
        None => Ok(()),
    }
}

fn unreadable_names(listing: &Listing) -> Vec<BackupName> {
    listing.problems.iter().filter_map(|problem| BackupName::parse(problem.file.file_name()?.to_str()?)).collect()
}

/// Returns the unreadable files, or fails unless the operator has agreed to skip them. Any of them may be the newest
/// backup.
fn skipped(listing: &Listing, args: &RestoreArgs) -> anyhow::Result<Vec<String>> {
    if let Some(problems) = listing.problem_summary().filter(|_| !args.skip_unreadable) {
        anyhow::bail!("a file that may be a newer backup is unreadable: {problems}. {SKIP_ADVICE}");
    }
    Ok(listing.problems.iter().map(ToString::to_string).collect())
}
