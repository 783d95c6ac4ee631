//! Windows has no modes: a new file inherits the access control list of its directory, which is private in a user's
//! profile.

use std::fs::{self, File, Metadata, Permissions};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, io, thread};

use gix_sec::identity::is_path_owned_by_current_user;

use crate::FileOptions;

/// How long a rename waits for a virus scanner, an indexer or another reader to close one of the files.
const RENAME_TIMEOUT: Duration = Duration::from_secs(10);
const RENAME_INTERVAL: Duration = Duration::from_millis(50);
const ERROR_SHARING_VIOLATION: i32 = 32;

pub fn create_new(path: &Path, _mode: u32) -> io::Result<File> {
    File::create_new(path)
}

pub fn create_private_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

pub const fn private_directory_permissions() -> Option<Permissions> {
    None
}

pub const fn mode(_metadata: &Metadata) -> Option<u32> {
    None
}

pub fn privacy_warning(path: &Path) -> Option<String> {
    let directory = std::path::absolute(path).ok().and_then(|path| path.parent()?.canonicalize().ok());
    let profile = env::home_dir().and_then(|profile| profile.canonicalize().ok());
    let is_in_profile = directory.zip(profile).is_some_and(|(directory, profile)| directory.starts_with(profile));
    (!is_in_profile).then(|| {
        format!(
            "{} is outside your profile and inherits the permissions of its directory, so other users may be able to \
             read it: check with `icacls`",
            path.display()
        )
    })
}

/// A directory cannot be opened as a file. NTFS journals the changes to it.
pub const fn sync_directory(_path: &Path) -> io::Result<()> {
    Ok(())
}

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let deadline = Instant::now() + RENAME_TIMEOUT;
    loop {
        match fs::rename(from, to) {
            Err(error) if may_be_in_use(&error) && Instant::now() < deadline => thread::sleep(RENAME_INTERVAL),
            result => return result,
        }
    }
}

fn may_be_in_use(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied || error.raw_os_error() == Some(ERROR_SHARING_VIOLATION)
}

pub const fn is_applied(_options: FileOptions, _metadata: &Metadata) -> bool {
    true
}

pub fn apply(_options: FileOptions, _file: &File, path: &Path, _old: Option<&Metadata>) -> io::Result<Option<String>> {
    Ok(privacy_warning(path))
}

/// Applies Git's rule for a repository: the user must own it. Access control lists are not examined.
pub fn distrust(directory: &Path, file: &Path) -> io::Result<Option<String>> {
    for (subject, path) in [("it", file), ("its directory", directory)] {
        if !is_path_owned_by_current_user(path)? {
            return Ok(Some(format!("{subject} belongs to another user: if you trust it, claim it with `takeown /f`")));
        }
    }
    Ok(None)
}
