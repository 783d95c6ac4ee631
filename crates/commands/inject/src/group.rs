//! Rendered files that one service loads together.
//!
//! No file of a group is replaced until all of them are rendered and staged. While the reload is outstanding, an empty
//! marker file beside each changed file records that, so that a restart does not lose the reload.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use client::holdings::HeldVersion;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::task::spawn_blocking;

use crate::file::{self, Compare, FileOptions, Written};
use crate::{MAX_IN_FLIGHT, Reload, Rendered, Snapshot, Template};

/// A file and the template that produces it.
#[derive(Debug)]
pub struct RenderedFile {
    /// Identifies the file in errors and events.
    pub id: usize,
    pub template_path: PathBuf,
    pub template: Template,
    pub path: PathBuf,
    pub options: FileOptions,
}

/// A failed update.
#[derive(Debug)]
pub struct UpdateError {
    /// The ID of the file that caused it.
    pub file: usize,
    pub stage: Stage,
    pub error: anyhow::Error,
}

/// The stage at which an update failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The outermost message of the error is the template's name and line. Its causes can name secrets.
    Render,
    Write,
    Reload,
}

/// Files that share a reload command, or a single file without one.
#[derive(Debug)]
pub struct FileGroup {
    pub(crate) files: Vec<RenderedFile>,
    reload: Option<Reload>,
    /// The secrets that the last successful rendering read.
    secrets: BTreeSet<String>,
    /// The versions of those secrets.
    pub(crate) versions: Vec<HeldVersion>,
    compare: Compare,
    is_reload_due: bool,
}

/// A file's new contents.
struct Output {
    id: usize,
    path: PathBuf,
    options: FileOptions,
    rendered: Rendered,
}

impl FileGroup {
    pub fn new(file: RenderedFile, reload: Option<Reload>) -> Self {
        let is_reload_due = reload.is_some() && marker(&file.path).exists();
        Self {
            files: vec![file],
            reload,
            secrets: BTreeSet::new(),
            versions: Vec::new(),
            compare: Compare::ContentsAndOptions,
            is_reload_due,
        }
    }

    /// Merges the groups that have the same command.
    pub fn merge(groups: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut merged: Vec<Self> = Vec::new();
        for group in groups {
            match merged.iter_mut().find(|known| known.reload.is_some() && known.reload == group.reload) {
                Some(known) => {
                    known.files.extend(group.files);
                    known.is_reload_due |= group.is_reload_due;
                }
                None => merged.push(group),
            }
        }
        merged
    }

    /// Returns the secrets that the last successful rendering read.
    pub const fn secrets(&self) -> &BTreeSet<String> {
        &self.secrets
    }

    /// Brings all files up to date, without running the command. Returns one result per file.
    pub async fn write(&mut self, snapshot: &Snapshot) -> Result<Vec<Written>, UpdateError> {
        let renderings: Vec<_> = self.files.iter().map(|file| render(file, snapshot)).collect();
        let outputs: Vec<Output> = stream::iter(renderings).buffered(MAX_IN_FLIGHT).try_collect().await?;
        self.secrets = outputs.iter().flat_map(|output| output.rendered.secret_ids()).collect();
        let sources = outputs.iter().flat_map(|output| &output.rendered.sources);
        self.versions = sources.filter_map(|source| snapshot.version(source)).collect();
        let compare = self.compare;
        let has_reload = self.reload.is_some();
        let task = spawn_blocking(move || {
            let mut is_marked = false;
            (write_all(&outputs, compare, has_reload.then_some(&mut is_marked)), is_marked)
        });
        let (written, is_marked) = task.await.map_err(|error| failed(self.first_id(), Stage::Write)(error.into()))?;
        self.is_reload_due |= is_marked;
        // The command may change a file's mode or owner. Undoing that would cause another reload.
        written.inspect(|_| self.compare = Compare::Contents)
    }

    /// If the files have changed since the command last succeeded, returns a future that runs it. Call
    /// [`Self::mark_reloaded`] when it succeeds, and do not write the files meanwhile.
    pub(crate) fn due_reload(&self) -> Option<impl Future<Output = Result<(), UpdateError>> + use<>> {
        let reload = self.reload.clone().filter(|_| self.is_reload_due)?;
        let id = self.first_id();
        let markers = self.files.iter().map(|file| marker(&file.path)).collect::<Vec<_>>();
        Some(async move {
            reload.run().await.map_err(failed(id, Stage::Reload))?;
            for marker in markers {
                // A marker that remains only causes one extra reload at the next start.
                let _ = tokio::fs::remove_file(marker).await;
            }
            Ok(())
        })
    }

    pub(crate) const fn mark_reloaded(&mut self) {
        self.is_reload_due = false;
    }

    fn first_id(&self) -> usize {
        self.files[0].id
    }
}

async fn render(file: &RenderedFile, snapshot: &Snapshot) -> Result<Output, UpdateError> {
    let rendered = file.template.render(snapshot, Some(&file.path)).await.map_err(failed(file.id, Stage::Render))?;
    Ok(Output { id: file.id, path: file.path.clone(), options: file.options, rendered })
}

/// If `is_marked` is given, creates the markers before it replaces any file, and sets the flag.
fn write_all(outputs: &[Output], compare: Compare, is_marked: Option<&mut bool>) -> Result<Vec<Written>, UpdateError> {
    let stage = |Output { id, path, options, rendered }: &Output| {
        file::stage(path, &rendered.content, *options, compare).map_err(failed(*id, Stage::Write))
    };
    let staged = outputs.iter().map(stage).collect::<Result<Vec<_>, _>>()?;
    if let Some(is_marked) = is_marked {
        for (output, _) in outputs.iter().zip(&staged).filter(|(_, staged)| staged.is_some()) {
            create_marker(&output.path).map_err(failed(output.id, Stage::Write))?;
            *is_marked = true;
        }
    }
    let commit = |(output, staged): (&Output, Option<file::Staged>)| {
        staged.map_or_else(|| Ok(Written::default()), |staged| staged.commit().map_err(failed(output.id, Stage::Write)))
    };
    outputs.iter().zip(staged).map(commit).collect()
}

/// Returns `.NAME.reload` for the file `NAME`.
fn marker(path: &Path) -> PathBuf {
    path.with_file_name(OsString::from_iter([".".as_ref(), path.file_name().unwrap_or_default(), ".reload".as_ref()]))
}

fn create_marker(path: &Path) -> anyhow::Result<()> {
    let marker = marker(path);
    match atomic_file::create(&marker, atomic_file::PRIVATE, b"") {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        created => created.with_context(|| format!("cannot write {}", marker.display())),
    }
}

fn failed(file: usize, stage: Stage) -> impl FnOnce(anyhow::Error) -> UpdateError {
    move |error| UpdateError { file, stage, error }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use client::testing::TestCluster;
    use tempfile::TempDir;

    use super::*;

    struct Fixture {
        cluster: TestCluster,
        dir: TempDir,
    }

    impl Fixture {
        fn new() -> Self {
            let fixture = Self { cluster: TestCluster::default(), dir: TempDir::new().unwrap() };
            fixture.cluster.put("tls", r#"{"cert":"1","key":"1"}"#);
            fixture
        }

        /// Returns the files `cert` and `key` as a newly started process would find them.
        fn group(&self, command: &str) -> FileGroup {
            let groups = ["cert", "key"].into_iter().enumerate().map(|(id, name)| {
                let template = Template::parse(name, &format!("{{{{ secret('tls').{name} }}}}")).unwrap();
                let path = self.dir.path().join(name);
                let options = FileOptions::default();
                let file = RenderedFile { id, template_path: PathBuf::new(), template, path, options };
                FileGroup::new(file, Some(Reload::shell(command).unwrap()))
            });
            let [group] = FileGroup::merge(groups).try_into().unwrap();
            group
        }

        async fn write(&self, group: &mut FileGroup) -> Result<Vec<Written>, UpdateError> {
            group.write(&Snapshot::new(&self.cluster.client())).await
        }

        fn read(&self, name: &str) -> String {
            fs::read_to_string(self.dir.path().join(name)).unwrap()
        }
    }

    #[tokio::test]
    async fn files_are_written_together_or_not_at_all() {
        let fixture = Fixture::new();
        let mut group = fixture.group("true");
        fixture.write(&mut group).await.unwrap();
        assert_eq!(fixture.cluster.reads(), 1);

        fixture.cluster.put("tls", r#"{"cert":"2"}"#);
        let failure = fixture.write(&mut group).await.unwrap_err();
        assert_eq!((failure.file, failure.stage, fixture.read("cert").as_str()), (1, Stage::Render, "1"));

        fixture.cluster.put("tls", r#"{"cert":"3","key":"3"}"#);
        fs::remove_file(fixture.dir.path().join("key")).unwrap();
        fs::create_dir(fixture.dir.path().join("key")).unwrap();
        let failure = fixture.write(&mut group).await.unwrap_err();
        assert_eq!((failure.file, failure.stage, fixture.read("cert").as_str()), (1, Stage::Write, "1"));
    }

    #[tokio::test]
    async fn reload_stays_due_across_restarts_until_it_succeeds() {
        let fixture = Fixture::new();
        let mut failing = fixture.group("false");
        fixture.write(&mut failing).await.unwrap();
        assert_eq!(failing.due_reload().unwrap().await.unwrap_err().stage, Stage::Reload);

        fixture.group("true").due_reload().unwrap().await.unwrap();
        let mut restarted = fixture.group("true");
        fixture.write(&mut restarted).await.unwrap();
        assert!(restarted.due_reload().is_none());
        assert_eq!(fs::read_dir(&fixture.dir).unwrap().count(), 2);
    }

    #[tokio::test]
    async fn mode_that_the_command_sets_causes_no_further_reload() {
        let fixture = Fixture::new();
        let mut group = fixture.group("true");
        fixture.write(&mut group).await.unwrap();
        group.mark_reloaded();
        fs::set_permissions(fixture.dir.path().join("cert"), fs::Permissions::from_mode(0o644)).unwrap();
        assert!(fixture.write(&mut group).await.unwrap().iter().all(|written| !written.is_changed));
        assert!(group.due_reload().is_none());
    }
}
