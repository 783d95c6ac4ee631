//! Decides which history a restore continues. If the backups have forked, only the operator knows.

use backup_store::{BackupInfo, History, newest_of_each_history};
use storage::backup::BackupHeader;

use super::selection::Sources;
use crate::restore::args::RestoreArgs;

/// How many backups of one history are tried in order to read its ancestry.
const MAX_ATTEMPTS: usize = 3;

/// Returns the backups from which the history to continue can be read, in order of preference. Returns none if there is
/// nothing to decide, or if the named file decides.
///
/// # Errors
/// Fails if no backup belongs to the history in `--history`.
pub(super) fn witnesses<'a>(sources: &'a Sources, args: &RestoreArgs) -> anyhow::Result<Vec<&'a BackupInfo>> {
    let all = newest_of_each_history(sources.backups.iter());
    let mut wanted = all.clone();
    match &args.history {
        Some(id) => {
            wanted.retain(|newest| newest.history_id().eq_ignore_ascii_case(id));
            anyhow::ensure!(!wanted.is_empty(), "no backup belongs to history {id:?}. Found: {}", describe(&all));
        }
        None if all.len() < 2 || sources.is_named_file() => wanted.clear(),
        None => {}
    }
    let of_history = |newest: &'a BackupInfo| {
        sources.backups.iter().rev().filter(|backup| backup.cluster_epoch == newest.cluster_epoch).take(MAX_ATTEMPTS)
    };
    Ok(wanted.into_iter().flat_map(of_history).collect())
}

/// Removes the backups that do not lead to `history`, which was read from `witness`.
///
/// # Errors
/// Fails if there is a fork and the operator has not chosen a side.
pub(super) fn follow(
    sources: &Sources,
    history: &History,
    witness: &BackupInfo,
    args: &RestoreArgs,
) -> anyhow::Result<Sources> {
    // Later epochs could not be read. They stay, so that they are reported like any other unreadable backup.
    let is_unread = |backup: &BackupInfo| args.history.is_none() && backup.name.epoch > witness.name.epoch;
    let mut forks = history.forks(&sources.backups);
    forks.retain(|fork| !is_unread(fork));
    if args.history.is_none() {
        ensure_none(witness, &forks)?;
    }
    let mut followed = sources.filtered(|backup| history.can_select(backup) || is_unread(backup))?;
    followed.skipped.extend(forks.into_iter().map(passed_over));
    Ok(followed)
}

/// Checks that the revocations for a named file come from its only continuation. Returns a line for each fork that
/// branched off before that file.
pub(super) fn check_named_file(
    sources: &Sources,
    chosen: &BackupHeader,
    (newest, history): (&BackupHeader, &History),
) -> anyhow::Result<Vec<String>> {
    let mut forks = history.forks(&sources.backups);
    // The search for the newest descendant has already ruled out everything after it.
    forks.retain(|fork| fork.position() <= (newest.cluster_epoch.epoch, newest.index));
    let (rivals, earlier): (Vec<_>, Vec<_>) = forks
        .into_iter()
        .partition(|fork| fork.cluster_epoch == chosen.cluster_epoch || fork.name.epoch > chosen.cluster_epoch.epoch);
    if let Some(newest) = sources.backups.iter().rfind(|backup| backup.cluster_epoch == newest.cluster_epoch) {
        ensure_none(newest, &rivals)?;
    }
    Ok(earlier.into_iter().map(passed_over).collect())
}

pub(super) fn drill_is_newest(sources: &Sources, drill: &BackupInfo) -> anyhow::Error {
    let all = describe(&newest_of_each_history(sources.backups.iter()));
    anyhow::anyhow!("history {} is a drill. Choose among these with --history ID: {all}", drill.history_id())
}

fn ensure_none(newest: &BackupInfo, forks: &[&BackupInfo]) -> anyhow::Result<()> {
    anyhow::ensure!(
        forks.is_empty(),
        "the backups have forked into histories that each lack changes of the other: {}. This happens if a restored \
         copy ran beside the original cluster. Choose the one that your clients used with --history ID",
        describe(&[&[newest], forks].concat())
    );
    Ok(())
}

fn describe(histories: &[&BackupInfo]) -> String {
    let line = |newest: &&BackupInfo| {
        let origin = match newest.name.epoch {
            1 => "the original cluster",
            _ => "restored or recovered",
        };
        format!(
            "history {} ({origin}, last backup at {})",
            newest.history_id(),
            cli::output::format::format_timestamp(newest.at)
        )
    };
    histories.iter().map(line).collect::<Vec<_>>().join("; ")
}

fn passed_over(fork: &BackupInfo) -> String {
    let file = fork.file.display();
    let id = fork.history_id();
    format!("{file} and the rest of history {id} since the fork: their changes and revocations do not apply")
}
