//! File permissions and durable renames.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{XattrFlags, fsetxattr, lgetxattr};

pub use super::project_trust::distrust;
use crate::FileOptions;

const PRIVATE_DIRECTORY: u32 = 0o700;
/// The extended attributes that decide who can read a file.
const ACCESS_ATTRIBUTES: [&str; 2] = ["security.selinux", "system.posix_acl_access"];
/// The kernel's limit for an extended attribute.
const MAX_ATTRIBUTE_BYTES: usize = 64 << 10;

/// Creates a file that must not exist. The umask applies to `mode`.
pub fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(mode).open(path)
}

/// Creates a directory and its missing parents, for the user alone.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_DIRECTORY).create(path)
}

/// Returns the permissions of a private directory, if the system has modes.
pub fn private_directory_permissions() -> Option<Permissions> {
    Some(Permissions::from_mode(PRIVATE_DIRECTORY))
}

/// Returns a file's permission bits, if the system has them.
pub fn mode(metadata: &Metadata) -> Option<u32> {
    Some(metadata.mode() & 0o7777)
}

/// Makes the creation, removal or renaming of a directory's entries durable.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Atomically replaces `to`.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

/// Returns whether a file already has the mode and ownership.
pub fn is_applied(options: FileOptions, metadata: &Metadata) -> bool {
    mode(metadata) == Some(options.mode)
        && options.owner.is_none_or(|owner| owner == metadata.uid())
        && options.group.is_none_or(|group| group == metadata.gid())
}

/// Sets the mode and ownership of a `file` that will replace the `old` one at `path`.
pub fn apply(options: FileOptions, file: &File, path: &Path, old: Option<&Metadata>) -> io::Result<()> {
    fchown(file, options.owner, options.group)?;
    if let Some(old) = old {
        inherit_access(file, path, old, options)?;
    }
    file.set_permissions(Permissions::from_mode(options.mode))
}

/// Gives `file` the ownership of the file at `path`, where the options do not set it, and its security label and ACL.
/// Fails if the old file's readers would lose access.
fn inherit_access(file: &File, path: &Path, old: &Metadata, options: FileOptions) -> io::Result<()> {
    let wanted = (options.owner.unwrap_or(old.uid()), options.group.unwrap_or(old.gid()));
    // In a directory such as `/tmp`, another user could have created the old file in order to receive the secret.
    let is_shared = fs::metadata(path.with_file_name("."))?.mode() & 0o002 != 0;
    let is_trusted = !is_shared || old.uid() == file.metadata()?.uid();
    if is_trusted {
        // An ordinary user may be able to change only the group. A failure shows in the comparison below.
        let _ = (fchown(file, None, Some(wanted.1)), fchown(file, Some(wanted.0), None));
    }
    // An ACL includes the mode, and would grant the old access until the new mode is set.
    if is_trusted && old.mode() & 0o7777 == options.mode {
        let mut value = vec![0; MAX_ATTRIBUTE_BYTES];
        for name in ACCESS_ATTRIBUTES {
            // Most files have neither attribute.
            let _ = lgetxattr(path, name, &mut value[..])
                .and_then(|length| fsetxattr(file, name, &value[..length], XattrFlags::empty()));
        }
    }
    let new = file.metadata()?;
    let is_group_relevant = options.mode & 0o070 != 0;
    if new.uid() == wanted.0 && (new.gid() == wanted.1 || !is_group_relevant) {
        return Ok(());
    }
    let cause = if is_trusted { "this user cannot assign it" } else { "every user can write to its directory" };
    Err(io::Error::other(format!(
        "it would lose its ownership, {}:{}, because {cause}. Remove the file first, or choose another path",
        old.uid(),
        old.gid()
    )))
}
