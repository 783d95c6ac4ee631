//! Builds the program's variables from their sources.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, ensure};
use client::holdings::HeldVersion;
use client::{Client, ErrorCode, Refusal, Secret};
use env_file::name;
use inject::fetch::Unreadable;
use inject::variables::{self, Naming, Variable};
use inject::{Changes, Reference, SCHEME, Source, fetch};
use types::SecretName;
use zeroize::Zeroizing;

use super::assignments::{Assignments, Derived, Named, Referenced};
use super::budget::Budget;
use super::selection::{self, Selection};
use super::sources::Sources;
use crate::connection::{CLUSTER, ENDPOINTS};
use crate::error::with_hint;

/// The variables to set, before any secret is read.
pub(super) struct Plan {
    paths: Vec<String>,
    secrets: Vec<Source>,
    assignments: Assignments,
    /// The variable of each `--env` whose secret name may be a value, by that name.
    possible_values: BTreeMap<String, String>,
    naming: Naming,
    inheritance: Inheritance,
    selection: Option<Selection>,
}

/// The environment of this process, and what the program gets of it.
#[derive(Default)]
pub(super) struct Inheritance {
    /// The values, by [`platform::System::variable_key`].
    pub(super) variables: BTreeMap<String, String>,
    /// The variables that the program does not get.
    pub(super) withheld: BTreeSet<String>,
    /// The variables that pass this command's choices on.
    pub(super) choices: BTreeMap<&'static str, String>,
}

/// The resolved variables.
#[derive(Clone, Default)]
pub(super) struct Environment {
    pub(super) variables: BTreeMap<String, Zeroizing<String>>,
    /// The inherited variables that the program does not get.
    pub(super) withheld: BTreeSet<String>,
    /// Every value that comes from a secret, even if a later source overrides its variable.
    pub(super) secret_values: Vec<Zeroizing<String>>,
    /// The version of each secret that was read.
    pub(super) versions: Vec<HeldVersion>,
    pub(super) warnings: Vec<String>,
    /// Whether a path may also hold secrets that the caller cannot find.
    pub(super) is_limited: bool,
    /// The variables of each path and then of each secret, before later ones override earlier ones.
    derived: Vec<Vec<Variable>>,
}

impl Plan {
    pub(super) fn new(
        sources: Sources,
        selection: Option<Selection>,
        naming: Naming,
        inheritance: Inheritance,
    ) -> anyhow::Result<Self> {
        let mut options = Vec::new();
        let mut possible_values = BTreeMap::new();
        for text in &sources.assignments {
            let (name, reference) = parse_assignment(text)?;
            if may_be_value(text, &reference) {
                possible_values.insert(reference.source.secret_id.clone(), name.clone());
            }
            options.push((name, reference));
        }
        let assignments = Assignments::new(sources.env_files, options, selection.clone())?;
        let Sources { paths, secrets, .. } = sources;
        Ok(Self { paths, secrets, assignments, possible_values, naming, inheritance, selection })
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
        for (path, contents) in self.paths.iter().zip(fetch::read_paths(client, &self.paths).await?) {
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

        let mut derived = self.derive(&listed, &secrets)?;
        let listed = listed.iter().flatten().map(Source::current);
        for source in listed.chain(self.secrets.iter().cloned()) {
            let secret = &secrets[&source];
            warnings.extend(variables::dotenv_warning(&secret.name, &secret.value));
        }
        let mut mixed = BTreeSet::new();
        for (group, old) in derived.iter_mut().zip(previous.iter().flat_map(|previous| &previous.derived)) {
            let found = group.len();
            warnings.extend(keep_missing(group, old));
            mixed.extend(group[found..].iter().filter_map(|kept| kept.origin.split('#').next().map(str::to_owned)));
        }
        // The program has no single version of a secret from which it keeps an earlier key.
        let version = |secret: &Secret| match mixed.contains(&secret.name) {
            true => HeldVersion::unknown(&secret.arn),
            false => HeldVersion::of(secret),
        };
        let read = |Reference { source, key }: &Reference| {
            Variable::named("", &source.secret_id, &secrets[source].value, key.as_deref())
        };
        let mut environment = self.combine(derived, &read)?;
        environment.warnings.extend(warnings);
        environment.is_limited = is_limited;
        environment.versions = secrets.values().map(version).collect();
        Ok(environment)
    }

    /// Returns the variables of each path and then of each secret. `listed` has the names in each path.
    fn derive(&self, listed: &[Vec<String>], secrets: &BTreeMap<Source, Secret>) -> anyhow::Result<Vec<Vec<Variable>>> {
        let mut budget = Budget::default();
        let mut groups = Vec::new();
        for (path, names) in self.paths.iter().zip(listed) {
            let mut group = Vec::new();
            for name in names {
                let variables = self.naming.of_path(path, [(name.as_str(), &secrets[&Source::current(name)].value)])?;
                variables.iter().try_for_each(|variable| budget.add(variable))?;
                group.extend(variables);
            }
            groups.push(group);
        }
        for source in &self.secrets {
            let variables = self.naming.of_secret(&secrets[source].name, &secrets[source].value)?;
            variables.iter().try_for_each(|variable| budget.add(variable))?;
            groups.push(variables);
        }
        Ok(groups)
    }

    /// Resolves each distinct reference.
    fn read_references(&self, read: &dyn Fn(&Reference) -> anyhow::Result<Variable>) -> anyhow::Result<Referenced<'_>> {
        let mut budget = Budget::default();
        let mut referenced = Referenced::new();
        for reference in self.assignments.references() {
            if let Entry::Vacant(entry) = referenced.entry(reference) {
                budget.add(entry.insert(read(reference)?))?;
            }
        }
        Ok(referenced)
    }

    /// Combines groups of variables with derived names and the variables that the user named. Later ones win.
    fn combine(
        &self,
        mut groups: Vec<Vec<Variable>>,
        read: &dyn Fn(&Reference) -> anyhow::Result<Variable>,
    ) -> anyhow::Result<Environment> {
        let system = self.naming.system;
        let assigned: BTreeSet<_> = self.assignments.names().map(|name| system.variable_key(name)).collect();
        let is_assigned = |variable: &Variable| assigned.contains(system.variable_key(&variable.name).as_ref());
        for group in &mut groups {
            // A dangerous key is harmless if the user's own assignment replaces it.
            group.retain(|variable| !(name::is_dangerous(&variable.name, system) && is_assigned(variable)));
            self.naming.check(group)?;
        }
        let derived = || groups.iter().flatten();
        let by_name: Derived<'_> = derived().map(|it| (it.name.as_str(), it.value.as_str())).collect();
        let mut warnings = variables::traffic_warnings(derived().filter(|it| !is_assigned(it)), system);
        let mut shell = self.inheritance.variables.clone();
        shell.retain(|name, _| !self.inheritance.withheld.contains(name));
        let referenced = self.read_references(read)?;
        let named = self.assignments.evaluate(&by_name, &referenced, &shell)?;

        let mut secret_values: Vec<_> = referenced.into_values().map(|variable| variable.value).collect();
        let referenced = secret_values.len();
        let mut winners: BTreeMap<String, Named> = BTreeMap::new();
        let unnamed = derived().map(|variable| Named { variable: variable.clone(), is_local: false, is_secret: true });
        for later in unnamed.chain(named) {
            let Variable { name, value, origin } = &later.variable;
            let key = system.variable_key(name).into_owned();
            let earlier = winners.get(&key).map(|earlier| &earlier.variable.origin);
            if let Some(earlier) = earlier.filter(|earlier| *earlier != origin && !later.is_local) {
                warnings.push(format!("{name} from {origin} overrides the value from {earlier}"));
            }
            if later.is_secret {
                secret_values.push(value.clone());
            }
            winners.insert(key, later);
        }
        for Named { variable, .. } in winners.values() {
            refuse_reference_as_text(variable, &secret_values[..referenced])?;
        }
        let variables = winners.into_values().map(|winner| (winner.variable.name, winner.variable.value)).collect();
        let mut environment =
            Environment { variables, secret_values, warnings, derived: groups, ..Environment::default() };
        self.adjust_inherited(&mut environment);
        Ok(environment)
    }

    fn adjust_inherited(&self, environment: &mut Environment) {
        let Inheritance { withheld, choices, .. } = &self.inheritance;
        environment.withheld.clone_from(withheld);
        let is_set = |name| environment.variables.keys().any(|set| self.naming.system.is_same_variable(set, name));
        // A source that selects a cluster for the program must not be mixed with this command's.
        let has_cluster = is_set(CLUSTER) || is_set(ENDPOINTS);
        let passed_on =
            choices.iter().filter(|(name, _)| !is_set(name) && (**name == selection::VARIABLE || !has_cluster));
        let passed_on: Vec<_> = passed_on.map(|(name, value)| ((*name).to_owned(), value.clone().into())).collect();
        environment.variables.extend(passed_on);
    }

    /// Names the environment in the error for a missing or denied secret. A misspelled name is denied too.
    pub(super) fn with_selection(&self, error: anyhow::Error) -> anyhow::Error {
        let code = error.downcast_ref().and_then(client::Error::code);
        let may_be_misspelled = matches!(code, Some(ErrorCode::AccessDenied | ErrorCode::ResourceNotFound));
        let mut names = self.named_sources().map(|source| &source.secret_id).chain(&self.paths);
        match &self.selection {
            Some(Selection { name, origin }) if may_be_misspelled && names.any(|it| it.contains(name.as_str())) => {
                error.context(format!("cannot use the environment {name} from {origin} (check its spelling)"))
            }
            _ => error,
        }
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
        self.secrets.iter().chain(self.assignments.references().map(|reference| &reference.source))
    }
}

/// Fails if the program would get a reference instead of its value. The values in `referenced` were requested one by
/// one, and are only data.
fn refuse_reference_as_text(variable: &Variable, referenced: &[Zeroizing<String>]) -> anyhow::Result<()> {
    let Variable { name, value, origin } = variable;
    ensure!(
        !value.contains(SCHEME) || referenced.contains(value),
        "{name} from {origin} contains {SCHEME}, which the program would get as text. A reference works only as a whole \
         value in an env file, where other lines can use it as ${{NAME}}. To pass a stored value as it is, name it with \
         --env {name}=SECRET#KEY"
    );
    Ok(())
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

/// Parses `VAR=NAME#KEY`. Errors do not quote the argument, in case the user passed a value instead of a reference.
fn parse_assignment(text: &str) -> anyhow::Result<(String, Reference)> {
    let (name, reference) = text
        .split_once('=')
        .filter(|(name, _)| name::is_valid(name))
        .context("--env expects VAR=NAME#KEY. To select an environment, pass --environment NAME")?;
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
    use crate::commands::run::assignments::EnvFile;

    fn variable(name: &str, origin: &str) -> Variable {
        Variable { name: name.to_owned(), value: Zeroizing::new(origin.to_owned()), origin: origin.to_owned() }
    }

    /// Combines the groups with an env file, for a command that has chosen a saved login.
    fn combine(groups: Vec<Vec<Variable>>, text: &str, is_local: bool) -> anyhow::Result<Environment> {
        let file = EnvFile { name: "file".to_owned(), entries: env_file::deferred(text)?, is_local };
        let sources = Sources { env_files: vec![file], ..Sources::default() };
        let choices = [(CLUSTER, "acme".to_owned())].into();
        let inheritance = Inheritance { choices, ..Inheritance::default() };
        let plan = Plan::new(sources, None, Naming::default(), inheritance)?;
        plan.combine(groups, &|_| Ok(variable("", "referenced")))
    }

    #[test]
    fn choices_are_passed_on_unless_a_source_makes_its_own() {
        for (text, expected) in
            [("", Some("acme")), ("CONCLAVE_CLUSTER=own", Some("own")), ("CONCLAVE_ENDPOINTS=own:1", None)]
        {
            let environment = combine(Vec::new(), text, false).unwrap();
            assert_eq!(environment.variables.get(CLUSTER).map(|it| it.as_str()), expected, "{text}");
        }
    }

    #[test]
    fn reference_is_never_passed_as_text() {
        let stored = vec![vec![variable("STORED", "conclave://db")]];
        assert!(combine(stored, "", false).is_err());
        assert!(combine(Vec::new(), "URL=pg://conclave://db@host", false).is_err());
    }

    #[test]
    fn later_sources_override_earlier_ones_with_a_warning() {
        let derived = vec![vec![variable("A", "first")], vec![variable("A", "second")]];
        let environment = combine(derived.clone(), "A=named", false).unwrap();
        assert_eq!(*environment.variables["A"], "named");
        assert_eq!(environment.warnings.len(), 2);
        assert_eq!(combine(derived, "A=named", true).unwrap().warnings.len(), 1);
    }

    #[test]
    fn later_source_wins_on_windows_whatever_its_case() {
        let entries = env_file::deferred("KEY=named\nPATH=named").unwrap();
        let file = EnvFile { name: "file".to_owned(), entries, is_local: false };
        let sources = Sources { env_files: vec![file], ..Sources::default() };
        let naming = Naming { system: platform::System::Windows, ..Naming::default() };
        let plan = Plan::new(sources, None, naming, Inheritance::default()).unwrap();

        let derived = vec![vec![variable("key", "secret"), variable("Path", "secret")]];
        let environment = plan.combine(derived, &|_| Ok(variable("", "referenced"))).unwrap();

        let variables = environment.variables.iter().map(|(name, value)| format!("{name}={}", value.as_str()));
        assert_eq!(variables.collect::<Vec<_>>(), ["KEY=named", "PATH=named"]);
        assert_eq!(environment.warnings, ["KEY from file:1 overrides the value from secret"]);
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
        assert!(combine(derived(), "A=named", false).is_err());
        assert!(combine(derived(), "PATH=${PATH}", false).is_err());
        assert_eq!(*combine(derived(), "PATH=named", false).unwrap().variables["PATH"], "named");
    }
}
