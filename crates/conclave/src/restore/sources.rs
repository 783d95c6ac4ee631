//! The backups that a restore begins with: the one that was asked for, and newer ones that tell what has ended since.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use backups::{BackupName, OpenBackup, Place, open_file};
use cli::RestoreArgs;
use cli::failure::Usage;
use cli::store::place;

/// A backup that can be read.
#[derive(Clone, Debug)]
pub(super) enum Source {
    File(PathBuf),
    Stored(Place, BackupName),
}

/// The backups of a restore.
#[derive(Debug)]
pub(super) struct Sources {
    /// The one whose secrets come back.
    pub(super) chosen: Source,
    /// Later ones of the same cluster, the newest first.
    pub(super) newer: Vec<Source>,
}

impl Sources {
    /// The highest epoch and the highest log index that the names of backups tell of.
    pub(super) fn last(&self) -> (u64, u64) {
        let names = self.newer.iter().chain([&self.chosen]).filter_map(|source| match source {
            Source::Stored(_, name) => Some(name),
            Source::File(_) => None,
        });
        names.fold((0, 0), |(epoch, index), name| (epoch.max(name.epoch), index.max(name.index)))
    }
}

impl Source {
    /// Opens the backup, and reads its header.
    ///
    /// # Errors
    /// A file that cannot be read, or is no backup.
    pub(super) async fn open(&self) -> anyhow::Result<OpenBackup> {
        let opened = match self {
            Self::File(path) => open_file(path).await,
            Self::Stored(place, name) => place.open(name).await,
        };
        opened.with_context(|| self.to_string())
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(f),
            Self::Stored(_, name) => name.fmt(f),
        }
    }
}

/// Finds the backups that the command line means.
///
/// # Errors
/// A place without backups, or with those of several clusters.
pub(super) async fn choose(args: &RestoreArgs) -> anyhow::Result<Sources> {
    let path = Path::new(&args.from);
    if Place::is_bucket(&args.from) || path.is_dir() {
        return of_place(place(&args.from, &args.store)?, args).await;
    }
    if args.at.is_some() {
        return Err(Usage("--at chooses among the backups of a directory: name that, and not a file".to_owned()).into());
    }
    let name = path.file_name().and_then(|name| BackupName::parse(name.to_str()?));
    let place = Place::around(path);
    let newer = match name {
        Some(name) if path.exists() => newer_than(&place, &whole_names(&place).await?, &name),
        _ => Vec::new(),
    };
    Ok(Sources { chosen: Source::File(path.to_owned()), newer })
}

async fn of_place(place: Place, args: &RestoreArgs) -> anyhow::Result<Sources> {
    let names = whole_names(&place).await?;
    let clusters: BTreeSet<&str> = names.iter().map(|name| name.cluster.as_str()).collect();
    anyhow::ensure!(
        clusters.len() < 2,
        "{} has backups of the clusters {}: name one of the files",
        args.from,
        clusters.into_iter().collect::<Vec<_>>().join(", ")
    );
    let newest = names.last().with_context(|| format!("{} has no backup", args.from))?;
    let chosen = match args.at {
        None => newest,
        Some(at) => {
            let last = place.last_until(&names, at).await?;
            let first = names.first().map(ToString::to_string).unwrap_or_default();
            last.with_context(|| format!("all backups are later than that; {first} is the first one"))?
        }
    };
    let newer = newer_than(&place, &names, chosen);
    Ok(Sources { chosen: Source::Stored(place, chosen.clone()), newer })
}

/// The names of the backups that were not cut, in the order of the cluster's history.
async fn whole_names(place: &Place) -> anyhow::Result<Vec<BackupName>> {
    let found = place.list().await?;
    Ok(found.into_iter().filter(|found| found.is_whole).map(|found| found.name).collect())
}

fn newer_than(place: &Place, names: &[BackupName], chosen: &BackupName) -> Vec<Source> {
    let newer = names.iter().rev().filter(|name| name.cluster == chosen.cluster && *name > chosen);
    newer.map(|name| Source::Stored(place.clone(), name.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(cluster: &str, epoch: u64, index: u64) -> BackupName {
        BackupName { cluster: cluster.to_owned(), epoch, index, since: None }
    }

    #[test]
    fn newer_backups_are_of_the_same_cluster_and_come_with_the_newest_first() {
        let names = [name("a", 1, 5), name("a", 1, 9), name("a", 2, 1), name("b", 9, 9)];
        let newer = newer_than(&Place::Directory("/".into()), &names, &names[0]);
        let names: Vec<_> = newer.iter().map(ToString::to_string).collect();
        assert_eq!(names, ["conclave-a-e2-i1.backup", "conclave-a-e1-i9.backup"]);
    }
}
