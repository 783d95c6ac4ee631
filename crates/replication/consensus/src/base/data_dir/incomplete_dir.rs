//! All-or-nothing creation of directories.
//!
//! A restore writes a data directory and a configuration directory. Until both are complete, each contains a marker
//! file. While the marker exists a node refuses to start, and rerunning the command clears the directories and starts
//! over.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The marker file. In the first directory, the marker lists the other directories, one per line.
const MARK: &str = "half-made";
/// Present at the root of a new file system. Does not count as content.
const LOST_AND_FOUND: &str = "lost+found";

/// Why a directory cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum CreateDirError {
    #[error("{} is not empty, so nothing was changed: specify an empty or new directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("cannot {what} {}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
}

fn failed<'a>(what: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> CreateDirError + 'a {
    move |source| CreateDirError::Io { what, path: path.to_owned(), source }
}

/// Returns whether a command was interrupted while creating `dir`.
pub fn is_incomplete_dir(dir: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(dir.join(MARK)) {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
        Err(error) => Err(error),
    }
}

/// A set of directories under construction.
#[derive(Debug)]
pub struct IncompleteDirs {
    /// The first directory is completed last.
    dirs: Vec<PathBuf>,
}

impl IncompleteDirs {
    /// Marks the directories as incomplete and clears them. Each must be empty, missing, or left over from an
    /// interrupted command, and one may be nested in another. Files for which `is_nothing` returns `true`, such as an
    /// example configuration, do not count as content and are deleted.
    ///
    /// # Errors
    /// If a directory is not empty, fails without changing anything.
    pub fn begin(first: &Path, others: &[&Path], is_nothing: impl Fn(&Path) -> bool) -> Result<Self, CreateDirError> {
        let dirs = Self::check(first, others, is_nothing)?;
        let names: Vec<_> = others.iter().map(|dir| dir.to_string_lossy()).collect();
        for dir in &dirs {
            DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(failed("make", dir))?;
            let names = if dir == first { names.join("\n") } else { String::new() };
            mark(dir, &names).map_err(failed("write to", dir))?;
            clear(dir, &dirs)?;
        }
        Ok(Self { dirs })
    }

    /// Takes over the directories that are still marked, in order to [finish](Self::finish) them. The caller must know
    /// that their contents are complete.
    pub fn resume(first: &Path, others: &[&Path]) -> Self {
        let marked = std::iter::once(&first).chain(others).filter(|dir| dir.join(MARK).exists());
        Self { dirs: marked.map(|dir| dir.to_path_buf()).collect() }
    }

    /// Runs the checks of [`Self::begin`] without changing anything, and returns all the directories.
    pub fn check(
        first: &Path,
        others: &[&Path],
        is_nothing: impl Fn(&Path) -> bool,
    ) -> Result<Vec<PathBuf>, CreateDirError> {
        let companions = fs::read_to_string(first.join(MARK)).unwrap_or_default();
        let mut dirs = vec![first.to_owned()];
        dirs.extend(others.iter().map(|dir| dir.to_path_buf()));
        for dir in &dirs {
            let is_left = is_incomplete_dir(dir).map_err(failed("read", dir))?
                || companions.lines().any(|line| Path::new(line) == dir);
            if !is_left && !content(dir, &dirs)?.iter().all(|path| is_nothing(path)) {
                return Err(CreateDirError::NotEmpty(dir.clone()));
            }
        }
        Ok(dirs)
    }

    /// Marks the directories as complete. Their contents must already be durable.
    ///
    /// # Errors
    /// After a failure the command must be run again.
    pub fn finish(self) -> Result<(), CreateDirError> {
        for dir in self.dirs.iter().rev() {
            let path = dir.join(MARK);
            let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            let complete = || {
                sync(parent)?;
                sync(dir)?;
                fs::remove_file(&path)?;
                sync(dir)
            };
            complete().map_err(failed("complete", dir))?;
        }
        Ok(())
    }

    /// Removes everything that was created. Call this when the command has failed.
    pub fn abort(self) -> Result<(), CreateDirError> {
        for dir in self.dirs.iter().rev() {
            clear(dir, &self.dirs)?;
            fs::remove_file(dir.join(MARK)).map_err(failed("clear", dir))?;
        }
        Ok(())
    }
}

/// Durably writes the marker. An identical marker is not rewritten, because it may be the only record of the other
/// directories.
fn mark(dir: &Path, names: &str) -> io::Result<()> {
    let path = dir.join(MARK);
    if fs::read(&path).is_ok_and(|known| known == names.as_bytes()) {
        return Ok(());
    }
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path)?;
    file.write_all(names.as_bytes())?;
    file.sync_all()?;
    sync(dir)
}

fn clear(dir: &Path, dirs: &[PathBuf]) -> Result<(), CreateDirError> {
    for path in content(dir, dirs)?.into_iter().filter(|path| !path.ends_with(MARK)) {
        let is_dir = fs::symlink_metadata(&path).is_ok_and(|it| it.is_dir());
        let removed = if is_dir { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.map_err(failed("remove", &path))?;
    }
    Ok(())
}

/// Lists the entries of `dir`, except those that are on the path to another directory in `dirs`. A missing directory
/// counts as empty.
fn content(dir: &Path, dirs: &[PathBuf]) -> Result<Vec<PathBuf>, CreateDirError> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed("list", dir)(error)),
    };
    let paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>();
    let paths = paths.map_err(failed("list", dir))?;
    let counts = |path: &PathBuf| !path.ends_with(LOST_AND_FOUND) && !dirs.iter().any(|other| other.starts_with(path));
    Ok(paths.into_iter().filter(counts).collect())
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(dir: &Path) -> Vec<PathBuf> {
        content(dir, &[]).unwrap().into_iter().map(|path| path.file_name().unwrap().into()).collect()
    }

    #[test]
    fn directory_is_incomplete_until_finished() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let config = root.path().join("config");
        let created = IncompleteDirs::begin(&data, &[&config], |_| false).unwrap();
        assert!(is_incomplete_dir(&data).unwrap() && is_incomplete_dir(&config).unwrap());
        fs::write(data.join("db"), "").unwrap();
        fs::write(config.join("conclave.toml"), "").unwrap();
        created.finish().unwrap();
        assert!(!is_incomplete_dir(&data).unwrap() && !is_incomplete_dir(&config).unwrap());
        assert_eq!((names(&data), names(&config)), (vec!["db".into()], vec!["conclave.toml".into()]));
        assert!(
            matches!(IncompleteDirs::begin(&data, &[], |_| false), Err(CreateDirError::NotEmpty(dir)) if dir == data)
        );
    }

    #[test]
    fn interrupted_command_can_be_rerun() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let config = root.path().join("config");
        let begin = || {
            IncompleteDirs::begin(&data, &[&config], |_| false).unwrap();
            fs::create_dir(data.join("log")).unwrap();
            fs::write(config.join("conclave.toml"), "").unwrap();
        };
        begin();
        // Simulate an interruption midway, and another after only one of the two directories was completed.
        begin();
        fs::remove_file(config.join(MARK)).unwrap();
        begin();
        IncompleteDirs::begin(&data, &[&config], |_| false).unwrap().abort().unwrap();
        assert!(names(&data).is_empty() && names(&config).is_empty());
    }

    #[test]
    fn nested_directories_and_example_files_are_allowed() {
        let root = tempfile::tempdir().unwrap();
        let config = root.path().join("config");
        let data = root.path().join("config/data");
        fs::create_dir(&config).unwrap();
        fs::write(config.join("example"), "").unwrap();
        let begin = || IncompleteDirs::begin(&data, &[&config], |path| path.ends_with("example"));
        for _ in 0..2 {
            begin().unwrap();
            assert!(
                is_incomplete_dir(&data).unwrap()
                    && is_incomplete_dir(&config).unwrap()
                    && !config.join("example").exists()
            );
            fs::write(data.join("db"), "").unwrap();
        }
        begin().unwrap().finish().unwrap();
        assert!(content(&data, &[]).unwrap().is_empty());
    }

    #[test]
    fn non_empty_directory_aborts_without_changes() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let config = root.path().join("config");
        fs::create_dir(&config).unwrap();
        fs::write(config.join("mine"), "").unwrap();
        assert!(matches!(IncompleteDirs::begin(&data, &[&config], |_| false), Err(CreateDirError::NotEmpty(_))));
        assert!(!data.exists() && config.join("mine").exists());
        fs::create_dir_all(data.join(LOST_AND_FOUND)).unwrap();
        IncompleteDirs::begin(&data, &[], |_| false).unwrap().finish().unwrap();
        assert!(data.join(LOST_AND_FOUND).exists());
    }
}
