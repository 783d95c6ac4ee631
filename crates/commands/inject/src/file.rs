//! Atomic replacement of files that contain secrets and belong to another program.

use std::fs::{self, Metadata};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use atomic_file::{PRIVATE, Replacement};
pub use platform::FileOptions;
use zeroize::Zeroizing;

/// The result of bringing a file up to date.
#[derive(Debug, Default)]
pub struct Written {
    pub is_changed: bool,
}

/// What makes an existing file up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compare {
    ContentsAndOptions,
    Contents,
}

/// A complete new file that has not yet replaced the old one.
#[derive(Debug)]
pub(crate) struct Staged {
    path: PathBuf,
    replacement: Replacement,
}

/// Replaces a file atomically and durably, unless it is already up to date. On failure, the old file is untouched.
pub fn replace(path: &Path, contents: &[u8], options: FileOptions) -> anyhow::Result<Written> {
    stage(path, contents, options, Compare::ContentsAndOptions)?.map_or_else(|| Ok(Written::default()), Staged::commit)
}

/// Prepares the replacement of a file. Returns `None` if it is up to date.
pub(crate) fn stage(
    path: &Path,
    contents: &[u8],
    options: FileOptions,
    compare: Compare,
) -> anyhow::Result<Option<Staged>> {
    let is_current = |old: &Metadata| {
        (compare == Compare::Contents || platform::files::is_applied(options, old)) && has_contents(path, old, contents)
    };
    let stage = || match fs::symlink_metadata(path) {
        // Renaming would replace a symbolic link or a device such as `/dev/null` instead of writing to it.
        Ok(old) if !old.is_file() => bail!("it is not a regular file"),
        Ok(old) if is_current(&old) => Ok(None),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        old => Ok(Some(Staged::write(path, contents, options, old.ok().as_ref())?)),
    };
    stage().with_context(|| format!("cannot write {}", path.display()))
}

impl Staged {
    fn write(path: &Path, contents: &[u8], options: FileOptions, old: Option<&Metadata>) -> io::Result<Self> {
        // The name is hidden, so that a service that includes the whole directory does not read it.
        let temporary = path.with_file_name(format!(".conclave-{:016x}.tmp", RandomState::new().hash_one(path)));
        let replacement = Replacement::write(path, temporary, PRIVATE, |file| {
            file.write_all(contents)?;
            platform::files::apply(options, file, path, old)
        })?;
        Ok(Self { path: path.to_owned(), replacement })
    }

    pub(crate) fn commit(self) -> anyhow::Result<Written> {
        self.replacement.commit().with_context(|| format!("cannot write {}", self.path.display()))?;
        Ok(Written { is_changed: true })
    }
}

/// Parses an octal file mode, such as `0640`.
pub fn parse_mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| "expected an octal mode, such as 0640".to_owned())
}

/// Resolves a local user name or a numeric user ID.
pub fn user_id(name: &str) -> Result<u32, String> {
    look_up("/etc/passwd", name)
}

/// Resolves a local group name or a numeric group ID.
pub fn group_id(name: &str) -> Result<u32, String> {
    look_up("/etc/group", name)
}

fn look_up(database: &str, name: &str) -> Result<u32, String> {
    if cfg!(windows) {
        return Err("this option is not available on Windows".to_owned());
    }
    name.parse().or_else(|_| {
        let entries = fs::read_to_string(database).map_err(|error| format!("cannot read {database}: {error}"))?;
        let id = |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok();
        entries.lines().find_map(id).ok_or_else(|| format!("{name} is not in {database}; use its numeric ID"))
    })
}

fn has_contents(path: &Path, metadata: &Metadata, contents: &[u8]) -> bool {
    metadata.len() == contents.len() as u64 && fs::read(path).map(Zeroizing::new).is_ok_and(|old| *old == contents)
}

#[cfg(test)]
mod tests {
    use std::fs::{File, Permissions};
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use super::*;

    #[test]
    fn file_is_replaced_only_if_it_differs() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        fs::write(&path, "a").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        let reader = File::open(&path).unwrap();
        for (contents, is_replaced) in [("a", true), ("a", false), ("b", true)] {
            assert_eq!(replace(&path, contents.as_bytes(), FileOptions::default()).unwrap().is_changed, is_replaced);
            assert_eq!(fs::read_to_string(&path).unwrap(), contents);
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        }
        assert_eq!(io::read_to_string(reader).unwrap(), "a");
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn replaced_file_keeps_its_owner_or_is_not_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        let ownership = || fs::metadata(&path).map(|it| (it.uid(), it.gid())).unwrap();
        fs::write(&path, "old").unwrap();
        let own = ownership();
        // Only root can give a file away.
        let is_root = std::os::unix::fs::chown(&path, Some(4321), Some(4322)).is_ok();
        let before = ownership();
        replace(&path, b"a", FileOptions::default()).unwrap();
        assert_eq!(ownership(), before);

        replace(&path, b"b", FileOptions { group: Some(own.1), ..FileOptions::default() }).unwrap();
        assert_eq!(ownership(), (before.0, own.1));

        fs::set_permissions(&dir, Permissions::from_mode(0o1777)).unwrap();
        assert_eq!(replace(&path, b"c", FileOptions::default()).is_err(), is_root);
        assert_eq!(ownership(), (before.0, own.1));
    }

    #[test]
    fn symbolic_link_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("target", &link).unwrap();
        assert!(replace(&link, b"a", FileOptions::default()).is_err());
        assert!(link.is_symlink() && !link.exists());
    }
}
