//! Atomic replacement of files that contain secrets.

use std::fs::{self, Metadata, Permissions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use anyhow::{Context, bail};
use atomic_file::{PRIVATE, Replacement};
use zeroize::Zeroizing;

/// The mode and ownership of a file. The default is mode 0600, owned by the current user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileOptions {
    /// The permission bits. The umask does not apply.
    pub mode: u32,
    /// The owner's user ID.
    pub owner: Option<u32>,
    /// The group ID.
    pub group: Option<u32>,
}

impl Default for FileOptions {
    fn default() -> Self {
        Self { mode: 0o600, owner: None, group: None }
    }
}

impl FileOptions {
    fn matches(self, metadata: &Metadata) -> bool {
        metadata.mode() & 0o7777 == self.mode
            && self.owner.is_none_or(|owner| owner == metadata.uid())
            && self.group.is_none_or(|group| group == metadata.gid())
    }
}

/// Replaces a file atomically and durably, unless it is already up to date. Returns whether it was replaced.
///
/// The new file is private until it is complete. On failure, the old file is untouched.
pub fn replace(path: &Path, contents: &[u8], options: FileOptions) -> anyhow::Result<bool> {
    let replace = || match fs::symlink_metadata(path) {
        // Renaming would replace a symbolic link or a device such as `/dev/null` instead of writing to it.
        Ok(old) if !old.is_file() => bail!("it is not a regular file"),
        Ok(old) if options.matches(&old) && has_contents(path, &old, contents) => Ok(false),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(write(path, contents, options).map(|()| true)?),
    };
    replace().with_context(|| format!("cannot write {}", path.display()))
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
    name.parse().or_else(|_| {
        let entries = fs::read_to_string(database).map_err(|error| format!("cannot read {database}: {error}"))?;
        let id = |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok();
        entries.lines().find_map(id).ok_or_else(|| format!("{name} is not in {database}; use its numeric ID"))
    })
}

fn has_contents(path: &Path, metadata: &Metadata, contents: &[u8]) -> bool {
    metadata.len() == contents.len() as u64 && fs::read(path).map(Zeroizing::new).is_ok_and(|old| *old == contents)
}

fn write(path: &Path, contents: &[u8], options: FileOptions) -> io::Result<()> {
    // The name is hidden, so that a service that includes the whole directory does not read it.
    let temporary = path.with_file_name(format!(".conclave-{:016x}.tmp", RandomState::new().hash_one(path)));
    let replacement = Replacement::write(path, temporary, PRIVATE, |file| {
        file.write_all(contents)?;
        fchown(&*file, options.owner, options.group)?;
        file.set_permissions(Permissions::from_mode(options.mode))
    });
    replacement?.commit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_replaced_only_if_it_differs() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        fs::write(&path, "a").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        let reader = fs::File::open(&path).unwrap();
        for (contents, is_replaced) in [("a", true), ("a", false), ("b", true)] {
            assert_eq!(replace(&path, contents.as_bytes(), FileOptions::default()).unwrap(), is_replaced);
            assert_eq!(fs::read_to_string(&path).unwrap(), contents);
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        }
        assert_eq!(io::read_to_string(reader).unwrap(), "a");
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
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
