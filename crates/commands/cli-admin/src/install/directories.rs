//! Creation and ownership of a node's configuration and data directories.

use std::os::unix::fs::{MetadataExt, lchown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::Context;
use consensus::{IncompleteDirs, is_incomplete_dir};
use files::ownership::{effective_uid, user};
use rustix::fs::{Access, access};

use crate::operator::ExternalKeys;

/// The example configuration that the package installs.
const EXAMPLE: &[u8] = include_bytes!("../../../../../deploy/conclave.toml");

/// Checks that both directories are empty and writable, as [`create`] requires, without changing them.
pub(crate) fn check_empty(dir: &Path, data_dir: &Path) -> anyhow::Result<()> {
    IncompleteDirs::check(data_dir, &[dir], is_example)?;
    [dir, data_dir].into_iter().try_for_each(check_node_dir)
}

/// Checks that a node's configuration or data directory can be written to or created.
pub(super) fn check_node_dir(dir: &Path) -> anyhow::Result<()> {
    check_writable(dir).map_err(|error| {
        anyhow::anyhow!("{error:#}. Run the command as root, or choose other directories with --dir and --data-dir")
    })
}

/// Runs `write` on two empty directories. If the process is interrupted, they stay marked as incomplete, so that no node
/// starts from them. If `write` fails, they are emptied again.
pub(crate) fn create<T>(dir: &Path, data_dir: &Path, write: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    create_and_commit(dir, data_dir, write, || Ok(()))
}

/// Like [`create`], and calls `commit` when nothing is left to do but to mark the directories as complete.
pub(super) fn create_and_commit<T>(
    dir: &Path,
    data_dir: &Path,
    write: impl FnOnce() -> anyhow::Result<T>,
    commit: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<T> {
    // If a former node's configuration directory was moved away, the new one must not belong to the owner of /etc.
    let is_new = !dir.exists() || is_incomplete_dir(dir)?;
    let dir_owner = Owner::of(if is_new && Owner::of(dir).user == 0 { data_dir } else { dir });
    let owners = [(dir, dir_owner), (data_dir, Owner::of(data_dir))];
    let incomplete = IncompleteDirs::begin(data_dir, &[dir], is_example)?;
    let written = write().and_then(|written| {
        owners.into_iter().try_for_each(|(path, owner)| owner.take_recursively(path))?;
        commit()?;
        Ok(written)
    });
    match written {
        Ok(written) => {
            incomplete.finish()?;
            Ok(written)
        }
        Err(error) => {
            // Report the original error. Anything left behind is still marked as incomplete.
            let _cleared = incomplete.abort();
            Err(error)
        }
    }
}

/// Checks that a directory can be written to or created.
pub(super) fn check_writable(dir: &Path) -> anyhow::Result<()> {
    let existing = dir.ancestors().find(|path| fs::symlink_metadata(path).is_ok()).unwrap_or(dir);
    access(existing, Access::WRITE_OK | Access::EXEC_OK)
        .with_context(|| format!("cannot write to {}", existing.display()))
}

pub(super) fn is_example(path: &Path) -> bool {
    fs::read(path).is_ok_and(|content| content == EXAMPLE)
}

/// The user and group that a node runs as.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Owner {
    pub(super) user: u32,
    group: u32,
}

impl Owner {
    /// Returns the owner of a directory or of its nearest existing ancestor.
    pub(crate) fn of(dir: &Path) -> Self {
        // An interrupted command may have created a directory as root without handing it over.
        let is_leftover =
            |dir: &Path, found: &fs::Metadata| found.uid() == 0 && is_incomplete_dir(dir).unwrap_or(false);
        let metadata = dir.ancestors().find_map(|dir| fs::metadata(dir).ok().filter(|found| !is_leftover(dir, found)));
        metadata.map_or(Self { user: 0, group: 0 }, |metadata| Self { user: metadata.uid(), group: metadata.gid() })
    }

    /// Returns whether the files that this process creates must be handed over to the owner.
    pub(crate) fn is_other_user(self) -> bool {
        effective_uid() == 0 && self.user != 0
    }

    /// Returns whether the modes of `dir` and its ancestors let the owner reach the files in it.
    pub(super) fn can_enter(self, dir: &Path) -> bool {
        let is_searchable = |found: fs::Metadata| {
            let bit = if found.uid() == self.user {
                0o100
            } else if found.gid() == self.group {
                0o010
            } else {
                0o001
            };
            found.mode() & bit != 0
        };
        !self.is_other_user() || dir.ancestors().all(|dir| fs::metadata(dir).is_ok_and(is_searchable))
    }

    /// Runs this process's command line again as the owner, in place of this process. Returns only on failure.
    pub(crate) fn rerun_command(self) -> anyhow::Error {
        self.rerun_command_with(&[])
    }

    /// Like [`Self::rerun_command`], with additional options.
    pub(crate) fn rerun_command_with(self, options: &[&str]) -> anyhow::Error {
        let mut arguments = env::args_os().chain(options.iter().map(Into::into));
        let mut command = Command::new(platform::process::executable());
        let error =
            command.arg0(arguments.next().unwrap_or_default()).args(arguments).uid(self.user).gid(self.group).exec();
        anyhow::Error::new(error).context(format!("cannot run the command as user {}", user(self.user)))
    }

    /// When running as root, gives one file or directory to this owner.
    pub(super) fn take(self, path: &Path) -> anyhow::Result<()> {
        if !self.is_other_user() {
            return Ok(());
        }
        lchown(path, Some(self.user), Some(self.group))
            .with_context(|| format!("cannot change the owner of {}", path.display()))
    }

    /// Hands over the files that `--no-copy` leaves in place.
    pub(crate) fn take_keys(self, keys: &ExternalKeys) -> anyhow::Result<()> {
        for path in [keys.keyfile_path(), keys.pin_file.as_deref()].into_iter().flatten() {
            // The medium may be read-only.
            if fs::metadata(path).is_ok_and(|found| found.uid() == self.user) {
                continue;
            }
            self.take(path).with_context(|| {
                format!("the node would stay sealed. Give the file to user {}, or omit --no-copy", user(self.user))
            })?;
        }
        Ok(())
    }

    /// Like [`Self::take`], including the contents of a directory.
    pub(crate) fn take_recursively(self, path: &Path) -> anyhow::Result<()> {
        if self.is_other_user() && fs::symlink_metadata(path)?.is_dir() {
            for entry in fs::read_dir(path)? {
                self.take_recursively(&entry?.path())?;
            }
        }
        // A directory comes last, so that its new owner cannot swap the entries for links in the meantime.
        self.take(path)
    }
}
