//! Windows has no modes: a new file inherits the access control list of its directory, which is private in a user's
//! profile. Elsewhere, a private file gets a list of its own.

use std::fs::{self, File, Metadata, Permissions};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, io, thread};

use gix_sec::identity::is_path_owned_by_current_user;

use crate::FileOptions;

/// How long a rename waits for a virus scanner, an indexer or another reader to close one of the files.
const RENAME_TIMEOUT: Duration = Duration::from_secs(10);
const RENAME_INTERVAL: Duration = Duration::from_millis(50);
const ERROR_SHARING_VIOLATION: i32 = 32;
/// The arguments of `icacls` that leave access to the owner, the system and the administrators, as in a profile.
const PRIVATE_ACCESS: [&str; 5] = ["/inheritance:r", "/grant:r", "*S-1-3-4:F", "*S-1-5-18:F", "*S-1-5-32-544:F"];

pub fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    let file = File::create_new(path)?;
    if mode & 0o077 == 0
        && !is_in_profile(path)
        && let Err(error) = make_private(path)
    {
        drop(file);
        fs::remove_file(path)?;
        return Err(error);
    }
    Ok(file)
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

fn is_in_profile(path: &Path) -> bool {
    let directory = std::path::absolute(path).ok().and_then(|path| path.parent()?.canonicalize().ok());
    let profile = env::home_dir().and_then(|profile| profile.canonicalize().ok());
    directory.zip(profile).is_some_and(|(directory, profile)| directory.starts_with(profile))
}

fn make_private(path: &Path) -> io::Result<()> {
    let windows = env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
    let mut icacls = Command::new(Path::new(&windows).join(r"System32\icacls.exe"));
    if icacls.arg(std::path::absolute(path)?).args(PRIVATE_ACCESS).output()?.status.success() {
        return Ok(());
    }
    Err(io::Error::other("`icacls` cannot make the file private: choose a path in your profile"))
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

pub const fn apply(_options: FileOptions, _file: &File, _path: &Path, _old: Option<&Metadata>) -> io::Result<()> {
    Ok(())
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
