//! Explains file permission errors and suggests a command that fixes them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use rustix::io::Errno;
use types::shell::{path_text, quoted};

/// Returns the effective user ID.
pub fn effective_uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns a user's name, or the numeric ID if `/etc/passwd` has no entry.
pub fn user(id: u32) -> String {
    let known = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = known.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(id)).then(|| name.to_owned())
    });
    name.unwrap_or_else(|| id.to_string())
}

/// Explains why the current user lacks `access` to some of `paths` and suggests a fix. Returns `None` if no access is
/// denied.
pub fn explain_denied_access<'a>(paths: impl IntoIterator<Item = &'a Path>, access: Access) -> Option<String> {
    let is_refused = |path: &Path, access| rustix::fs::access(path, access) == Err(Errno::ACCESS);
    let rejected: Vec<&Path> = paths.into_iter().filter(|path| is_refused(path, access)).collect();
    let own = effective_uid();
    let first = rejected.first()?;
    // An inaccessible parent directory denies access regardless of the file's mode.
    let shut: Option<PathBuf> = first
        .ancestors()
        .skip(1)
        .filter(|dir| !dir.as_os_str().is_empty() && is_refused(dir, Access::EXEC_OK))
        .last()
        .map(Path::to_owned);
    if let Some(dir) = shut {
        let owner = fs::metadata(&dir).map_or(0, |metadata| metadata.uid());
        return Some(directory_advice(&dir, owner, own));
    }
    let owner = fs::metadata(first).map_or(own, |metadata| metadata.uid());
    let of_owner = rejected.into_iter().filter(|path| fs::metadata(path).is_ok_and(|metadata| metadata.uid() == owner));
    Some(ownership_advice(&of_owner.collect::<Vec<_>>(), owner, own))
}

/// Returns advice for a file that another user owns, or `None` if the current user owns it.
pub fn foreign_owner_advice(path: &Path) -> Option<String> {
    let owner = fs::metadata(path).ok()?.uid();
    let own = effective_uid();
    (owner != own).then(|| ownership_advice(&[path], owner, own))
}

fn directory_advice(dir: &Path, owner: u32, own: u32) -> String {
    let shown = dir.display();
    let owner = user(owner);
    let own = user(own);
    format!(
        "directory {shown} belongs to user {owner} and is not accessible to {own}: put the files where {own} \
         can read them. Only if it is a node's own directory and the node runs as {own}, run `chown {own}: {}` as root",
        quoted(&path_text(dir))
    )
}

fn ownership_advice(paths: &[&Path], owner: u32, own: u32) -> String {
    let files = paths.iter().map(|path| quoted(&path_text(path))).collect::<Vec<_>>().join(" ");
    if owner == own {
        return format!("the file mode denies access to the owner: run `chmod u+r {files}`");
    }
    let owner_name = user(owner);
    let own_name = user(own);
    let belong = if paths.len() == 1 { "it belongs" } else { "they belong" };
    let rerun = format!("run the command as that user, with `runuser -u {owner_name} -- conclave ...`");
    let chown = format!("run `chown {own_name}: {files}`, as root");
    // If another user takes ownership of a node's files, the node starts sealed or fails to start.
    let advice = match (owner, own) {
        (0, _) => chown,
        (_, 0) => rerun,
        _ => format!("{rerun}. Alternatively, if the node is meant to run as {own_name}, {chown}"),
    };
    format!("{belong} to user {owner_name}, but this process runs as {own_name}: {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_lists_all_files_in_one_command() {
        let paths = [Path::new("/etc/conclave/tls/node.key"), Path::new("/etc/con clave/root.keyfile")];
        let message = ownership_advice(&paths, 0, 65_534);
        assert!(message.contains("belong to user root"), "{message}");
        assert!(message.ends_with(": /etc/conclave/tls/node.key '/etc/con clave/root.keyfile'`, as root"), "{message}");
        assert!(ownership_advice(&paths, 7, 7).contains("`chmod u+r /etc/conclave/tls/node.key "));
        assert!(directory_advice(Path::new("/root"), 0, 65_534).contains("put the files where"));
    }

    #[test]
    fn root_is_not_advised_to_chown() {
        let message = ownership_advice(&[Path::new("/etc/conclave/root.keyfile")], 65_534, 0);
        assert!(
            message.contains(&format!("runuser -u {} --", user(65_534))) && !message.contains("chown"),
            "{message}"
        );
    }

    #[test]
    fn accessible_files_need_no_advice() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        assert_eq!(explain_denied_access([file.as_path(), &dir.path().join("none")], Access::READ_OK), None);
    }
}
