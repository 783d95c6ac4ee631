//! Collects the sources of the variables from the options or from the project file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use inject::{Reference, Source};
use zeroize::Zeroizing;

use super::RunArgs;
use super::assignments::EnvFile;
use super::project::{FILE_NAME, Name, Project};
use super::selection::{self, Selection, substitute};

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
}

impl Sources {
    pub(super) fn from_options(args: &RunArgs, selection: Option<&Selection>) -> anyhow::Result<Self> {
        let mut sources = Self::default();
        for path in &args.paths {
            let path = sources.name(path, selection)?;
            sources.paths.push(path);
        }
        for Reference { source, key } in &args.secrets {
            ensure!(key.is_none(), "--secret reads a whole secret: use --env VAR=NAME#KEY for one key");
            let secret_id = sources.name(&source.secret_id, selection)?;
            sources.secrets.push(Source { secret_id, ..source.clone() });
        }
        for path in &args.env_files {
            let path = match path.to_str() {
                Some(text) => PathBuf::from(sources.name(text, selection)?),
                None => path.clone(),
            };
            sources.read_env_file(&path, false)?;
        }
        for assignment in &args.assignments {
            let assignment = sources.name(assignment, selection)?;
            sources.assignments.push(assignment);
        }
        Ok(sources)
    }

    pub(super) fn from_project(project: &Project, selection: Option<&Selection>) -> anyhow::Result<Self> {
        let mut sources = Self::default();
        for Name(path) in &project.settings.paths {
            let path = sources.name(path, selection)?;
            sources.paths.push(path);
        }
        for Name(secret) in &project.settings.secrets {
            let reference = sources.name(secret, selection)?.parse();
            let Reference { source, key } = reference.map_err(|error| anyhow!("`secrets` in {FILE_NAME}: {error}"))?;
            ensure!(
                key.is_none(),
                "`secrets` in {FILE_NAME} lists whole secrets: for one key, write VAR=conclave://NAME#KEY in an env file"
            );
            sources.secrets.push(source);
        }
        for Name(file) in &project.settings.env_files {
            let path = project.directory.join(sources.name(file, selection)?);
            let is_local = file.ends_with(LOCAL_SUFFIX);
            match sources.read_env_file(&path, is_local) {
                Err(error) if is_local && is_missing(&error) && !path.is_symlink() => {}
                result => result?,
            }
        }
        Ok(sources)
    }

    fn name(&mut self, text: &str, selection: Option<&Selection>) -> anyhow::Result<String> {
        self.uses_selection |= selection::is_used_in(text);
        substitute(text, selection)
    }

    fn read_env_file(&mut self, path: &Path, is_local: bool) -> anyhow::Result<()> {
        let text = Zeroizing::new(files::read_text(path)?);
        let entries = env_file::deferred(&text).with_context(|| format!("cannot read {}", path.display()))?;
        let mut expansions = entries.iter().flat_map(|entry| &entry.expansions);
        self.uses_selection |= expansions.any(|expansion| expansion.name == selection::VARIABLE);
        self.env_files.push(EnvFile { name: path.display().to_string(), entries, is_local });
        Ok(())
    }
}

fn is_missing(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::NotFound)
}
