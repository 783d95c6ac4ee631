//! Decides whether another user could have planted a file that a command finds by itself.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

const ROOT: u32 = 0;
const GROUP_WRITABLE: u32 = 0o020;
const WORLD_WRITABLE: u32 = 0o002;

/// Returns why someone else may have chosen the file's content.
pub fn distrust(directory: &Path, file: &Path) -> io::Result<Option<String>> {
    let user = User { id: rustix::process::geteuid().as_raw(), group: rustix::process::getegid().as_raw() };
    if !user.trusts(fs::symlink_metadata(file)?.uid()) {
        return Ok(Some("it belongs to another user".to_owned()));
    }
    for (subject, path) in [("its directory", directory), ("it", file)] {
        let metadata = fs::metadata(path)?;
        if let Some(problem) = user.objection(metadata.uid(), metadata.gid(), metadata.mode()) {
            return Ok(Some(format!("{subject} {problem}")));
        }
    }
    Ok(None)
}

#[derive(Clone, Copy)]
struct User {
    id: u32,
    group: u32,
}

impl User {
    const fn trusts(self, owner: u32) -> bool {
        owner == self.id || owner == ROOT
    }

    /// The user's own group may write, because many systems give each user a group and a umask of 002.
    const fn objection(self, owner: u32, group: u32, mode: u32) -> Option<&'static str> {
        if !self.trusts(owner) {
            Some("belongs to another user")
        } else if mode & WORLD_WRITABLE != 0 || mode & GROUP_WRITABLE != 0 && group != self.group {
            Some("is writable by other users: remove that permission with `chmod go-w`")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_user_and_root_may_write() {
        let user = User { id: 1000, group: 1000 };
        for (owner, group, mode, is_trusted) in [
            (1000, 1000, 0o664, true),
            (0, 0, 0o755, true),
            (1000, 50, 0o644, true),
            (1001, 1000, 0o644, false),
            (1000, 50, 0o664, false),
            (0, 0, 0o1777, false),
        ] {
            assert_eq!(user.objection(owner, group, mode).is_none(), is_trusted, "{owner}:{group} {mode:o}");
        }
    }
}
