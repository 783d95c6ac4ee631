//! Collects the sources of the variables from the project file and from the options.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use env_file::name::is_dangerous;
use env_file::{Entry, MAX_ITEMS};
use inject::variables::Naming;
use inject::{Reference, Source};
use types::shell::{path_text, quoted};
use zeroize::Zeroizing;

use super::RunArgs;
use super::assignments::EnvFile;
use super::budget::Budget;
use super::selection::{self, Selection, substitute};
use crate::connection::project::{FILE_NAME, Name, Project};

/// The end of the name of a project's file with personal overrides.
const LOCAL_SUFFIX: &str = ".local";

/// The sources, with the environment's name inserted. Later fields take precedence over earlier ones.
#[derive(Default)]
pub(super) struct Sources {
    pub(super) paths: Vec<String>,
    pub(super) secrets: Vec<Source>,
    pub(super) env_files: Vec<EnvFile>,
    /// The arguments of `--env`.
    pub(super) assignments: Vec<String>,
    /// Whether any of them depends on the environment's name.
    pub(super) uses_selection: bool,
    pub(super) file_sizes: FileSizes,
}

/// The size of all env files together.
#[derive(Default)]
pub(super) struct FileSizes {
    budget: Budget,
    items: usize,
}

impl Sources {
    /// Reads the env files. Each kind of option adds to the project's list of that kind.
    pub(super) fn collect(
        args: &RunArgs,
        project: Option<&Project>,
        selection: Option<&Selection>,
    ) -> anyhow::Result<Self> {
        let mut sources = Self::default();
        let mut own_files = Vec::new();
        for path in &args.env_files {
            own_files.push(match path.to_str() {
                Some(text) => PathBuf::from(sources.name(text, selection)?),
                None => path.clone(),
            });
        }
        if let Some(project) = project {
            // Development values would fill the keys that a production secret lacks.
            let adds_sources = !(args.secrets.is_empty() && args.paths.is_empty() && args.env_files.is_empty());
            ensure!(
                !adds_sources || !project.has_sources() || args.connection.project.is_some(),
                "{} lists this project's secrets. With --secret, --path or --env-file, pass `--project {}` to add to \
                 them, or --no-project to replace them",
                project.path.display(),
                quoted(&path_text(project.directory()))
            );
            sources.add_project_secrets(project, selection)?;
            sources.add_project_files(project, &own_files, &Naming::from(&args.naming), selection)?;
        }
        sources.add_options(args, selection)?;
        for path in &own_files {
            sources.read_env_file(path, false)?;
        }
        remove_repeats(&mut sources.paths);
        remove_repeats(&mut sources.secrets);
        Ok(sources)
    }

    fn add_options(&mut self, args: &RunArgs, selection: Option<&Selection>) -> anyhow::Result<()> {
        for path in &args.paths {
            let path = self.name(path, selection)?;
            self.paths.push(path);
        }
        for Reference { source, key } in &args.secrets {
            ensure!(key.is_none(), "--secret reads a whole secret: use --env VAR=NAME#KEY for one key");
            let secret_id = self.name(&source.secret_id, selection)?;
            self.secrets.push(Source { secret_id, ..source.clone() });
        }
        for assignment in &args.assignments {
            let assignment = self.name(assignment, selection)?;
            self.assignments.push(assignment);
        }
        Ok(())
    }

    fn add_project_secrets(&mut self, project: &Project, selection: Option<&Selection>) -> anyhow::Result<()> {
        for Name(path) in &project.settings.paths {
            let path = self.name(path, selection)?;
            self.paths.push(path);
        }
        for Name(secret) in &project.settings.secrets {
            let reference = self.name(secret, selection)?.parse();
            let Reference { source, key } = reference.map_err(|error| anyhow!("`secrets` in {FILE_NAME}: {error}"))?;
            ensure!(
                key.is_none(),
                "`secrets` in {FILE_NAME} lists whole secrets: for one key, write VAR=conclave://NAME#KEY in an env file"
            );
            self.secrets.push(source);
        }
        Ok(())
    }

    /// A repository can contain any of these files, even a `.local` one, so they cannot choose which code runs. The user
    /// vouches for those in `own_files`.
    fn add_project_files(
        &mut self,
        project: &Project,
        own_files: &[PathBuf],
        naming: &Naming,
        selection: Option<&Selection>,
    ) -> anyhow::Result<()> {
        let own_files: Vec<_> = own_files.iter().filter_map(|path| path.canonicalize().ok()).collect();
        for Name(file) in &project.settings.env_files {
            let path = project.directory().join(self.name(file, selection)?);
            let is_local = file.ends_with(LOCAL_SUFFIX);
            if !own_files.is_empty() && path.canonicalize().is_ok_and(|path| own_files.contains(&path)) {
                continue;
            }
            match self.read_env_file(&path, is_local) {
                Err(error) if is_local && is_missing(&error) && !path.is_symlink() => {}
                result => result?,
            }
        }
        self.env_files.iter().try_for_each(|file| refuse_dangerous(file, naming))
    }

    fn name(&mut self, text: &str, selection: Option<&Selection>) -> anyhow::Result<String> {
        self.uses_selection |= selection::is_used_in(text);
        substitute(text, selection)
    }

    fn read_env_file(&mut self, path: &Path, is_local: bool) -> anyhow::Result<()> {
        let text = Zeroizing::new(files::read_text(path)?);
        let entries = env_file::deferred(&text).with_context(|| format!("cannot read {}", path.display()))?;
        let name = path.display().to_string();
        self.file_sizes.budget.add_bytes(text.len(), &name)?;
        self.file_sizes.items += entries.iter().map(Entry::items).sum::<usize>();
        ensure!(
            self.file_sizes.items <= MAX_ITEMS,
            "with {name}, the env files exceed the limit of {MAX_ITEMS} assignments and ${{...}}"
        );
        let mut expansions = entries.iter().flat_map(|entry| &entry.expansions);
        self.uses_selection |= expansions.any(|expansion| expansion.name == selection::VARIABLE);
        self.env_files.push(EnvFile { name, entries, is_local });
        Ok(())
    }
}

/// Keeps the last of equal sources, which overrides the others.
fn remove_repeats<T: Clone + Ord>(sources: &mut Vec<T>) {
    let mut seen = BTreeSet::new();
    sources.reverse();
    sources.retain(|source| seen.insert(source.clone()));
    sources.reverse();
}

fn refuse_dangerous(file: &EnvFile, naming: &Naming) -> anyhow::Result<()> {
    for entry in &file.entries {
        let name = &entry.name;
        ensure!(
            !is_dangerous(name, naming.system) || naming.allows(name),
            "{}:{}: refusing to set {name} from a file that {FILE_NAME} lists, because it can control which code a \
             program runs. If you trust the repository, pass `--allow-variable {name}`",
            file.name,
            entry.line
        );
    }
    Ok(())
}

fn is_missing(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::NotFound)
}
