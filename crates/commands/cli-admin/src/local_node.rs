//! Finds the node on this machine, so that a command leaves the disk space that the node needs.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context;
use storage::space::Reserve;
use toml::Table;

/// The paths of a node that was installed with the defaults.
pub(crate) const SYSTEM_CONFIG: &str = "/etc/conclave/conclave.toml";
pub(crate) const SYSTEM_DATA_DIR: &str = "/var/lib/conclave/data";

/// Returns the reserve of the installed node, or the usual reserve if this user can see none.
pub(crate) fn installed_reserve() -> anyhow::Result<Reserve> {
    Ok(reserve_of(&installed_data_dir())?.unwrap_or_default())
}

/// Returns the reserve of the node in `data_dir`, if there is one that this user can read.
pub(crate) fn reserve_of(data_dir: &Path) -> anyhow::Result<Option<Reserve>> {
    match ::server::estimate_reserve(data_dir) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(None),
        measured => measured.with_context(|| {
            format!("cannot measure how much disk space must stay free for the node in {}", data_dir.display())
        }),
    }
}

/// Returns the reserve of the first node that can be measured, or the usual reserve. This is for the commands that rescue
/// or diagnose a node, which must work when its directory is damaged.
pub(crate) fn first_known_reserve<P: AsRef<Path>>(data_dirs: impl IntoIterator<Item = P>) -> Reserve {
    data_dirs.into_iter().find_map(|dir| reserve_of(dir.as_ref()).ok().flatten()).unwrap_or_default()
}

pub(crate) fn installed_data_dir() -> PathBuf {
    configured_data_dir(Path::new(SYSTEM_CONFIG)).unwrap_or_else(|| SYSTEM_DATA_DIR.into())
}

/// Reads one key of a configuration file, whose other keys may be invalid.
pub(crate) fn configured_data_dir(config: &Path) -> Option<PathBuf> {
    let table = files::parse_toml::<Table>(&files::read_text(config).ok()?).ok()?;
    table.get("node")?.get("data_dir")?.as_str().map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use consensus::{LOG_DIR, STATE_DIR};

    use super::*;

    #[test]
    fn command_leaves_the_reserve_of_a_large_node() {
        const CHECKPOINT_BYTES: u64 = 3 << 30;
        const SEGMENT_BYTES: u64 = 512 << 20;
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("conclave.toml");
        let data_dir = dir.path().join("data");
        fs::write(&config, format!("[node]\ndata_dir = '{}'\n", data_dir.display())).unwrap();
        // The files are sparse.
        for (file, bytes) in
            [(format!("{STATE_DIR}/sled/db"), CHECKPOINT_BYTES), (format!("{LOG_DIR}/spare"), SEGMENT_BYTES)]
        {
            let file = data_dir.join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            File::create(file).unwrap().set_len(bytes).unwrap();
        }

        let reserve = reserve_of(&configured_data_dir(&config).unwrap()).unwrap().unwrap();

        let out = dir.path().join("bundle.tar.gz");
        let budget = reserve.budget(&out).unwrap();
        assert!(budget.reserve > CHECKPOINT_BYTES + SEGMENT_BYTES, "{budget:?}");
        let leaving_one_gib = budget.free.saturating_sub(1 << 30);
        assert_eq!(reserve.require_unreserved(&out, leaving_one_gib).unwrap_err().kind(), ErrorKind::StorageFull);
    }

    #[test]
    fn directory_without_a_node_has_no_reserve() {
        let dir = tempfile::tempdir().unwrap();
        assert!(reserve_of(dir.path()).unwrap().is_none());
        assert!(reserve_of(&dir.path().join("missing")).unwrap().is_none());
    }
}
