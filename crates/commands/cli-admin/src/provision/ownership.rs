//! Makes a volume's files private to the container's user.
//!
//! Kubernetes grants access to a volume through its group and never changes the owner, so after a pod's UID changes the
//! files belong to another user. An unprivileged process cannot change their owner or mode, but can replace them. Files
//! are replaced one at a time to limit the space needed, and an interrupted run continues where it stopped.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Added to the name of a replacement until it is complete.
const STAGING_EXTENSION: &str = "new-owner";

/// Replaces everything under `path` that `user` does not own, unless `user` is root, and removes access for others.
pub(super) fn make_private(path: &Path, user: u32) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_dir() && !metadata.is_file() {
        return Ok(());
    }
    let mut staging = path.as_os_str().to_owned();
    staging.push(format!(".{STAGING_EXTENSION}"));
    let staging = PathBuf::from(staging);
    let must_replace = (user != 0 && metadata.uid() != user) || staging.try_exists()?;
    if must_replace {
        if metadata.is_dir() {
            move_entries(path, &staging)?;
        } else {
            copy_file(path, &staging)?;
        }
        fs::rename(&staging, path)?;
        path.parent().map_or(Ok(()), sync)?;
    }
    if must_replace || metadata.mode() & 0o077 != 0 {
        fs::set_permissions(path, Permissions::from_mode(metadata.mode() & 0o700))?;
    }
    let children = if metadata.is_dir() { entries(path)? } else { Vec::new() };
    let mut originals = children.iter().filter(|child| child.extension().is_none_or(|it| it != STAGING_EXTENSION));
    originals.try_for_each(|child| make_private(child, user))
}

fn move_entries(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    to.parent().map_or(Ok(()), sync)?;
    for entry in entries(from)? {
        fs::rename(&entry, to.join(entry.file_name().unwrap_or_default()))?;
    }
    sync(to)
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    if to.try_exists()? {
        fs::remove_file(to)?;
    }
    fs::copy(from, to)?;
    sync(to)
}

/// Lists a directory in full, so that the caller can change it.
fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_files_are_replaced_after_an_interruption() {
        let volume = tempfile::tempdir().unwrap();
        let at = |name: &str| volume.path().join(name);
        for (name, text) in
            [("data/log/a", "a"), ("data/log/a.new-owner", "partial"), ("data/b", "b"), ("data.new-owner/c", "c")]
        {
            fs::create_dir_all(at(name).parent().unwrap()).unwrap();
            fs::write(at(name), text).unwrap();
            fs::set_permissions(at(name), Permissions::from_mode(0o660)).unwrap();
        }
        let original = File::open(at("data/b")).unwrap();
        make_private(&at("data"), original.metadata().unwrap().uid() + 1).unwrap();

        assert_eq!(original.metadata().unwrap().nlink(), 0);
        for (name, text) in [("data/log/a", "a"), ("data/b", "b"), ("data/c", "c")] {
            assert_eq!(fs::read_to_string(at(name)).unwrap(), text);
            assert_eq!(fs::metadata(at(name)).unwrap().mode() & 0o777, 0o600);
        }
        assert!(!at("data.new-owner").exists() && !at("data/log/a.new-owner").exists());
    }
}
