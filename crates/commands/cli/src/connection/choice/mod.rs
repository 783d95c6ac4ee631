//! Chooses the cluster, identity, region and environment of every command. [`choose`] performs no I/O.
//!
//! The leftmost source wins. A source that cannot be used is an error, and never a reason to try the next one.
//!
//! | | Option | Variable | Project file | If nothing is named |
//! |---|---|---|---|---|
//! | Project | `--project`, `--no-project` | | | The nearest file |
//! | Cluster | `--cluster`, `--endpoints` | `CONCLAVE_CLUSTER` | `cluster` | `CONCLAVE_ENDPOINTS`, the AWS endpoint, the only saved login |
//! | Identity | `--cert`, `--key` | | | That of the cluster's source |
//! | Region | `--region` | `CONCLAVE_REGION` | | That of the cluster's source |
//! | Environment | `--environment` | `CONCLAVE_ENVIRONMENT` | `environment` | |

#[cfg(test)]
mod tests;

use super::project::{FILE_NAME, Project};
use super::saved_clusters::{SavedCluster, SavedLogins};
use super::{CLUSTER, ConnectionOptions, ENDPOINTS, ENVIRONMENT, Environment, OWN_REGION, aws, sourced_env};

/// Everything besides the options that a choice depends on.
pub(crate) struct Facts<'a> {
    pub(crate) variables: Environment<'a>,
    /// The file that the options select. Its error matters only if the choice depends on the file.
    pub(crate) project: Result<Option<Project>, String>,
    pub(crate) logins: SavedLogins,
    /// `CONCLAVE_ENDPOINTS`, as the `env` file that set it has it now.
    pub(crate) endpoints: Option<String>,
    /// Returns whether the AWS tools have an endpoint. It is lazy, because most commands need not read `~/.aws`.
    pub(crate) has_aws_endpoint: Box<dyn Fn() -> Result<bool, String> + 'a>,
}

impl<'a> Facts<'a> {
    pub(crate) fn collect(options: &ConnectionOptions, variables: Environment<'a>) -> Self {
        // A caller with a certificate takes no settings from the AWS tools.
        let has_certificate = options.has_certificate(variables);
        Self {
            variables,
            project: Project::select(options).map_err(|error| format!("{error:#}")),
            logins: SavedLogins::load(variables),
            endpoints: sourced_env::endpoints(variables),
            has_aws_endpoint: Box::new(move || Ok(!has_certificate && aws::has_endpoint(variables)?)),
        }
    }

    pub(crate) fn project(&self) -> Result<Option<&Project>, String> {
        self.project.as_ref().map(Option::as_ref).map_err(Clone::clone)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) source: Source,
    /// The region that overrides the source's.
    pub(crate) region: Option<String>,
    pub(crate) environment: Option<Selection>,
}

/// Where the addresses, the CA, the identity and the region come from. Options override them one by one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Login {
        name: String,
        saved: Box<SavedCluster>,
        /// Whether an option or a variable chose it, so that a nested command could not find it by itself.
        is_explicit: bool,
    },
    /// Conclave's variables, and then the settings of the AWS tools.
    Shell,
}

impl Source {
    pub(crate) fn login_name(&self) -> Option<&str> {
        match self {
            Self::Login { name, .. } => Some(name),
            Self::Shell => None,
        }
    }
}

/// An environment, such as `staging`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selection {
    pub(crate) name: String,
    /// The option, variable or file that has selected it.
    pub(crate) origin: &'static str,
}

/// `environment` is the value of `--environment`, for the commands that have it.
///
/// # Errors
/// Names the sources that conflict or cannot be used, and the option that decides.
pub(crate) fn choose(
    options: &ConnectionOptions,
    environment: Option<&str>,
    facts: &Facts<'_>,
) -> Result<Choice, String> {
    // An unset variable in a script, as in `--cluster "$TARGET"`, must not select the default cluster.
    for (option, value) in [("--cluster", &options.cluster), ("--endpoints", &options.endpoints)] {
        if value.as_ref().is_some_and(String::is_empty) {
            return Err(format!("{option} is empty. Give it a value, or omit it"));
        }
    }
    let options = options.clone().without_empty();
    if options.project.is_some() {
        facts.project()?;
    }
    let source = source(&options, facts)?;
    // The variable accompanies the cluster that `run` passed on, so it does not apply to another one.
    let is_by_option = options.cluster.is_some() || options.endpoints.is_some();
    let region = options.region.or_else(|| facts.variables.text(OWN_REGION).filter(|_| !is_by_option));
    let candidates = [
        (environment.map(str::to_owned), "--environment"),
        (facts.variables.text(ENVIRONMENT), ENVIRONMENT),
        (facts.project().ok().flatten().and_then(|project| project.settings.environment.clone()), FILE_NAME),
    ];
    let environment = candidates.into_iter().find_map(|(name, origin)| Some(Selection { name: name?, origin }));
    Ok(Choice { source, region, environment })
}

fn source(options: &ConnectionOptions, facts: &Facts<'_>) -> Result<Source, String> {
    if let Some(name) = &options.cluster {
        return login(name, true, facts);
    }
    if options.endpoints.is_some() {
        return Ok(Source::Shell);
    }
    if let Some(name) = facts.variables.text(CLUSTER) {
        let source = login(&name, true, facts).map_err(|problem| format!("cannot use {CLUSTER}: {problem}"))?;
        return ensure_endpoints_agree(source, CLUSTER, facts);
    }
    if let Some(project) = facts.project()?
        && let Some(name) = project.cluster()
    {
        let file = project.path.display().to_string();
        if facts.logins.has(name) {
            return ensure_endpoints_agree(login(name, false, facts)?, &file, facts);
        }
        // A CI job has the cluster's address, and no saved logins.
        return facts.endpoints.as_ref().map(|_| Source::Shell).ok_or_else(|| {
            format!(
                "{file} names the cluster {name}, which is not saved on this machine. Get the `conclave login` line \
                 from an administrator or the console, and run it with `--cluster {name}` added"
            )
        });
    }
    default_source(facts)
}

fn default_source(facts: &Facts<'_>) -> Result<Source, String> {
    let names = facts.logins.names();
    if facts.endpoints.is_some() || names.is_empty() {
        return Ok(Source::Shell);
    }
    let advice = format!("select one with --cluster or {CLUSTER}");
    let has_aws_endpoint = (facts.has_aws_endpoint)().map_err(|problem| {
        format!("{problem}. The AWS settings may name a cluster: correct them or, to use a saved login, {advice}")
    })?;
    match names[..] {
        _ if has_aws_endpoint => Ok(Source::Shell),
        [only] => login(only, false, facts),
        _ => Err(format!("several clusters are saved ({}): {advice}", names.join(", "))),
    }
}

fn login(given: &str, is_explicit: bool, facts: &Facts<'_>) -> Result<Source, String> {
    let name = facts.logins.resolve_name(given);
    Ok(Source::Login { name: name.to_owned(), saved: Box::new(facts.logins.find(name)?.clone()), is_explicit })
}

/// `origin` is the variable or the file that names the login.
fn ensure_endpoints_agree(source: Source, origin: &str, facts: &Facts<'_>) -> Result<Source, String> {
    match (&source, &facts.endpoints) {
        (Source::Login { name, saved, .. }, Some(endpoints)) if !saved.lists_any(endpoints) => Err(format!(
            "{origin} names the cluster {name} at {}, but {ENDPOINTS} has other addresses. Choose with `--cluster \
             {name}` or `--endpoints`, or unset {ENDPOINTS}",
            saved.endpoints
        )),
        _ => Ok(source),
    }
}
