//! Builds the program's variables from the command-line options.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use client::{Client, ErrorCode, Refusal};
use env_file::name;
use inject::fetch::Unreadable;
use inject::variables::{self, Naming, Variable};
use inject::{Changes, Reference, SCHEME, Source, fetch};
use types::SecretName;
use zeroize::Zeroizing;

use super::RunArgs;
use crate::error::with_hint;

/// The variables to set, before any secret is read. Later fields take precedence over earlier ones.
pub(super) struct Plan {
    paths: Vec<String>,
    secrets: Vec<Source>,
    /// Variables that the user named, from env files and then from `--env`.
    assignments: Vec<Assignment>,
    /// The variable of each `--env` whose secret name may be a value, by that name.
    possible_values: BTreeMap<String, String>,
    naming: Naming,
}

enum Assignment {
    Literal(Variable),
    Secret(String, Reference),
}

/// The resolved variables.
#[derive(Clone, Default)]
pub(super) struct Environment {
    pub(super) variables: BTreeMap<String, Zeroizing<String>>,
    pub(super) warnings: Vec<String>,
    /// Whether a path may also hold secrets that the caller cannot find.
    pub(super) is_limited: bool,
    /// The variables of each path and then of each secret, before later ones override earlier ones.
    derived: Vec<Vec<Variable>>,
}

impl Plan {
    pub(super) fn new(args: &RunArgs) -> anyhow::Result<Self> {
        ensure!(
            args.secrets.iter().all(|reference| reference.key.is_none()),
            "--secret reads a whole secret: use --env VAR=NAME#KEY for one key"
        );
        let mut assignments = Vec::new();
        for path in &args.env_files {
            assignments.extend(read_env_file(path)?);
        }
        let mut possible_values = BTreeMap::new();
        for text in &args.assignments {
            let (name, reference) = parse_assignment(text)?;
            if may_be_value(text, &reference) {
                possible_values.insert(reference.source.secret_id.clone(), name.clone());
            }
            assignments.push(Assignment::Secret(name, reference));
        }
        let secrets = args.secrets.iter().map(|reference| reference.source.clone()).collect();
        Ok(Self {
            paths: args.paths.clone(),
            secrets,
            assignments,
            possible_values,
            naming: Naming::from(&args.naming),
        })
    }

    /// Starts following the secrets that the variables depend on.
    pub(super) fn changes(&self, client: &Client) -> Changes {
        Changes::new(client, self.named_sources().map(|source| source.secret_id.clone()).collect(), self.paths.clone())
    }

    /// Reads all secrets and builds the variables. Fails if any of them is missing or unusable.
    ///
    /// A variable of `previous` whose secret or key has disappeared from a path or a secret keeps its value.
    pub(super) async fn resolve(&self, client: &Client, previous: Option<&Environment>) -> anyhow::Result<Environment> {
        let mut listed = Vec::new();
        let mut warnings = Vec::new();
        let mut secrets = BTreeMap::new();
        let mut is_limited = false;
        for path in &self.paths {
            let contents = fetch::read_path(client, path).await?;
            if previous.is_none() {
                contents.ensure_not_empty(path)?;
            }
            is_limited |= contents.is_limited;
            warnings.extend(contents.warnings);
            listed.push(contents.secrets.iter().map(|secret| secret.name.clone()).collect::<Vec<_>>());
            secrets.extend(contents.secrets.into_iter().map(|secret| (Source::current(&secret.name), secret)));
        }
        let unread = self.named_sources().filter(|source| !secrets.contains_key(*source)).cloned().collect();
        secrets.extend(fetch::read_all(client, unread).await.map_err(|error| self.without_possible_value(error))?);

        let mut derived = Vec::new();
        for (path, names) in self.paths.iter().zip(&listed) {
            let values = names.iter().map(|name| (name.as_str(), &secrets[&Source::current(name)].value));
            derived.push(self.naming.of_path(path, values)?);
        }
        for source in &self.secrets {
            derived.push(self.naming.of_secret(&secrets[source].name, &secrets[source].value)?);
        }
        let listed = listed.iter().flatten().map(Source::current);
        for source in listed.chain(self.secrets.iter().cloned()) {
            let secret = &secrets[&source];
            warnings.extend(variables::dotenv_warning(&secret.name, &secret.value));
        }
        for (group, old) in derived.iter_mut().zip(previous.iter().flat_map(|previous| &previous.derived)) {
            warnings.extend(keep_missing(group, old));
        }
        let named = self.assignments.iter().map(|assignment| match assignment {
            Assignment::Literal(variable) => Ok(variable.clone()),
            Assignment::Secret(name, Reference { source, key }) => {
                Variable::named(name, &source.secret_id, &secrets[source].value, key.as_deref())
            }
        });
        let mut environment = merge(&self.naming, derived, named.collect::<anyhow::Result<_>>()?)?;
        environment.warnings.extend(warnings);
        environment.is_limited = is_limited;
        Ok(environment)
    }

    /// Describes a failed read by its variable, if the secret's name may be a value.
    fn without_possible_value(&self, error: anyhow::Error) -> anyhow::Error {
        let Some(Unreadable(secret_id)) = error.downcast_ref() else { return error };
        let Some(name) = self.possible_values.get(secret_id) else { return error };
        let failure = format!("cannot read the secret that --env {name} names");
        match error.downcast::<client::Error>() {
            Ok(client::Error::Refused(refusal)) if is_about_secret(&refusal) => {
                let message = "it does not exist, or you may not read it".to_owned();
                let error = anyhow::Error::from(client::Error::Refused(Refusal { message, ..refusal }));
                let hint =
                    format!("{}. To see a secret's full error, write {name}={SCHEME}NAME", plain_variable_advice(name));
                with_hint(error.context(failure), hint)
            }
            Ok(cause) => anyhow::Error::from(cause).context(failure),
            Err(_) => anyhow!(failure),
        }
    }

    fn named_sources(&self) -> impl Iterator<Item = &Source> {
        let assigned = self.assignments.iter().filter_map(|assignment| match assignment {
            Assignment::Literal(_) => None,
            Assignment::Secret(_, reference) => Some(&reference.source),
        });
        self.secrets.iter().chain(assigned)
    }
}

/// Adds the variables of `old` that `group` lacks, and returns a warning for each. Without them, the program would
/// fail, or silently use a default or the value of an earlier source.
fn keep_missing(group: &mut Vec<Variable>, old: &[Variable]) -> Vec<String> {
    let names: BTreeSet<&String> = group.iter().map(|variable| &variable.name).collect();
    let missing: Vec<Variable> = old.iter().filter(|variable| !names.contains(&variable.name)).cloned().collect();
    let warning = |Variable { name, origin, .. }: &Variable| {
        format!("{origin} no longer exists; {name} keeps its last value until `conclave run` is started again")
    };
    let warnings = missing.iter().map(warning).collect();
    group.extend(missing);
    warnings
}

/// Combines groups of variables with derived names and the variables that the user named. Later ones win.
fn merge(naming: &Naming, mut derived: Vec<Vec<Variable>>, named: Vec<Variable>) -> anyhow::Result<Environment> {
    let explicit: BTreeSet<&String> = named.iter().map(|variable| &variable.name).collect();
    for group in &mut derived {
        // A dangerous key is harmless if the user's own assignment replaces it.
        group.retain(|variable| !(name::is_dangerous(&variable.name) && explicit.contains(&variable.name)));
        naming.check(group)?;
    }
    let warnings = variables::traffic_warnings(derived.iter().flatten().filter(|it| !explicit.contains(&it.name)));
    let mut environment = Environment { warnings, derived: derived.clone(), ..Environment::default() };
    let mut origins = BTreeMap::new();
    for Variable { name, value, origin } in derived.into_iter().flatten().chain(named) {
        if let Some(earlier) = origins.insert(name.clone(), origin.clone()).filter(|earlier| *earlier != origin) {
            environment.warnings.push(format!("{name} from {origin} overrides the value from {earlier}"));
        }
        environment.variables.insert(name, value);
    }
    Ok(environment)
}

fn read_env_file(path: &Path) -> anyhow::Result<Vec<Assignment>> {
    let text = Zeroizing::new(files::read_text(path)?);
    let entries = env_file::parse(&text).with_context(|| format!("cannot read {}", path.display()))?;
    let assignment = |env_file::Entry { name, value, line, warning }| {
        let origin = format!("{}:{line}", path.display());
        if let Some(warning) = warning {
            crate::output::warn(&format!("{origin}: {name} {warning}"));
        }
        if !value.starts_with(SCHEME) {
            ensure!(!resembles_reference(&value), "{origin}: a reference must start with exactly {SCHEME}");
            return Ok(Assignment::Literal(Variable { name, value, origin }));
        }
        let reference = value.parse().map_err(|error| anyhow!("{origin}: invalid reference: {error}"))?;
        Ok(Assignment::Secret(name, reference))
    };
    entries.into_iter().map(assignment).collect()
}

/// Returns whether a literal value is probably a mistyped reference, such as `Conclave://db` or `conclave:/db`.
fn resembles_reference(value: &str) -> bool {
    const START: &str = "conclave:/";
    value.trim_start().get(..START.len()).is_some_and(|start| start.eq_ignore_ascii_case(START))
}

/// Parses `VAR=NAME#KEY`. Errors do not quote the argument, in case the user passed a value instead of a reference.
fn parse_assignment(text: &str) -> anyhow::Result<(String, Reference)> {
    let (name, reference) =
        text.split_once('=').filter(|(name, _)| name::is_valid(name)).context("--env expects VAR=NAME#KEY")?;
    let invalid = |error| with_hint(error, plain_variable_advice(name));
    let reference: Reference = reference.parse().map_err(|error| invalid(anyhow!("--env {name}: {error}")))?;
    let secret_id = &reference.source.secret_id;
    if !secret_id.starts_with("arn:") && SecretName::parse(secret_id).is_err() {
        return Err(invalid(anyhow!("--env {name} expects the name of a secret, not a value")));
    }
    Ok((name.to_owned(), reference))
}

/// Returns whether `--env` may have been given a value, as in Docker. Most tokens and passwords are valid secret names.
fn may_be_value(assignment: &str, reference: &Reference) -> bool {
    let secret_id = &reference.source.secret_id;
    let is_path = secret_id.contains(['/', ':']) && !types::redact::is_confidential(secret_id);
    !is_path && !assignment.contains(SCHEME)
}

/// Returns whether the secret is missing or denied. A job's token can be denied too, before any secret is requested.
fn is_about_secret(refusal: &Refusal) -> bool {
    match refusal.code {
        Some(ErrorCode::AccessDenied) => refusal.message.contains("secretsmanager:"),
        code => code == Some(ErrorCode::ResourceNotFound),
    }
}

fn plain_variable_advice(name: &str) -> String {
    format!(
        "--env takes the name of a secret. To set a plain variable, end the command with `-- env {name}=VALUE PROGRAM`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variable(name: &str, origin: &str) -> Variable {
        Variable { name: name.to_owned(), value: Zeroizing::new(origin.to_owned()), origin: origin.to_owned() }
    }

    #[test]
    fn later_sources_override_earlier_ones_with_a_warning() {
        let derived = vec![vec![variable("A", "first")], vec![variable("A", "second")]];
        let environment = merge(&Naming::default(), derived, vec![variable("A", "named")]).unwrap();
        assert_eq!(*environment.variables["A"], "named");
        assert_eq!(environment.warnings.len(), 2);
    }

    #[test]
    fn only_paths_and_explicit_references_are_quoted() {
        for (text, expected) in [
            ("A=hunter2", true),
            ("A=hunter#2", true),
            ("A=wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", true),
            ("A=prod/db#password", false),
            ("A=conclave://db", false),
        ] {
            assert_eq!(may_be_value(text, &parse_assignment(text).unwrap().1), expected, "{text}");
        }
    }

    #[test]
    fn only_the_user_can_set_a_dangerous_variable() {
        let derived = || vec![vec![variable("PATH", "secret")]];
        assert!(merge(&Naming::default(), derived(), vec![variable("A", "named")]).is_err());
        assert_eq!(
            *merge(&Naming::default(), derived(), vec![variable("PATH", "named")]).unwrap().variables["PATH"],
            "named"
        );
    }
}
