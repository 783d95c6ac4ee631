//! Evaluates the variables that the user named, in env files and with `--env`. This module performs no I/O.
//!
//! References are determined before any secret is read, and an inserted value is never scanned again. Whoever can
//! write a secret therefore cannot choose what else a program reads.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use anyhow::{Context, anyhow, bail, ensure};
use env_file::{Entry, Expansion, MAX_EXPANDED_BYTES, Problem, Text};
use inject::variables::Variable;
use inject::{Reference, SCHEME};

use super::budget::Budget;
use super::selection::{self, Selection};

const ONLY_PLAIN: &str = "a reference can use only ${CONCLAVE_ENVIRONMENT} and plain values from env files";

pub(super) struct EnvFile {
    pub(super) name: String,
    pub(super) entries: Vec<Entry>,
    /// Whether the file holds personal overrides.
    pub(super) is_local: bool,
}

/// The variables of paths and secrets, by name.
pub(super) type Derived<'a> = BTreeMap<&'a str, &'a str>;

/// The value and origin of each of [`Assignments::references`].
pub(super) type Referenced<'a> = BTreeMap<&'a Reference, Variable>;

/// All assignments, in order of increasing precedence.
pub(super) struct Assignments {
    list: Vec<Assignment>,
    /// The positions in `list` at which each name is assigned.
    positions: BTreeMap<String, Vec<usize>>,
    /// The positions of the assignments that other lines expand.
    used: BTreeSet<usize>,
    selection: Option<Selection>,
}

struct Assignment {
    name: String,
    origin: String,
    /// The position of its file among the sources. All `--env` options come last.
    source: usize,
    is_local: bool,
    /// Whether a later line of the same file assigns the name again.
    is_superseded: bool,
    /// `None` for `--env`.
    entry: Option<Entry>,
    reference: Option<Reference>,
}

/// A variable that the user named.
pub(super) struct Named {
    pub(super) variable: Variable,
    pub(super) is_local: bool,
    /// Whether any part of the value comes from a secret.
    pub(super) is_secret: bool,
}

impl Assignments {
    pub(super) fn new(
        files: Vec<EnvFile>,
        options: Vec<(String, Reference)>,
        selection: Option<Selection>,
    ) -> anyhow::Result<Self> {
        let mut assignments = Self { list: Vec::new(), positions: BTreeMap::new(), used: BTreeSet::new(), selection };
        let last_source = files.len();
        for (source, EnvFile { name: file, entries, is_local }) in files.into_iter().enumerate() {
            for entry in entries {
                assignments.push(Assignment {
                    name: entry.name.clone(),
                    origin: format!("{file}:{}", entry.line),
                    source,
                    is_local,
                    is_superseded: false,
                    entry: Some(entry),
                    reference: None,
                });
            }
        }
        for (name, reference) in options {
            assignments.push(Assignment {
                name,
                origin: "--env".to_owned(),
                source: last_source,
                is_local: false,
                is_superseded: false,
                entry: None,
                reference: Some(reference),
            });
        }
        assignments.used = assignments.find_used();
        assignments.check_literals()?;
        assignments.parse_references()?;
        Ok(assignments)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.positions.keys().map(String::as_str)
    }

    pub(super) fn references(&self) -> impl Iterator<Item = &Reference> {
        self.list.iter().filter_map(|assignment| assignment.reference.as_ref())
    }

    /// Returns the variables in order of increasing precedence. `shell` has the variables that the program inherits.
    pub(super) fn evaluate(
        &self,
        derived: &Derived<'_>,
        referenced: &Referenced<'_>,
        shell: &BTreeMap<String, String>,
    ) -> anyhow::Result<Vec<Named>> {
        let mut evaluation = Evaluation::new(self, Some(Outside { derived, referenced, shell }));
        let mut named = Vec::new();
        for (position, assignment) in self.list.iter().enumerate().filter(|(_, it)| !it.is_superseded) {
            let Value { text, origin } = evaluation.value(position)?;
            let variable =
                Variable { name: assignment.name.clone(), value: text.value.clone(), origin: origin.clone() };
            named.push(Named { variable, is_local: assignment.is_local, is_secret: text.is_secret });
        }
        Ok(named)
    }

    fn push(&mut self, assignment: Assignment) {
        let positions = self.positions.entry(assignment.name.clone()).or_default();
        if let Some(earlier) = positions.last().map(|position| &mut self.list[*position]) {
            earlier.is_superseded = earlier.source == assignment.source && assignment.entry.is_some();
        }
        positions.push(self.list.len());
        self.list.push(assignment);
    }

    fn check_literals(&self) -> anyhow::Result<()> {
        for Assignment { name, origin, is_superseded, entry, .. } in &self.list {
            let Some(entry) = entry else { continue };
            let is_mistyped = !is_superseded && !entry.is_reference() && resembles_reference(&entry.value);
            ensure!(!is_mistyped, "{origin}: a reference must start with exactly {SCHEME}");
            // The program would get secrets from two environments.
            if let Some(selected) = self.selection.as_ref() {
                ensure!(
                    name != selection::VARIABLE || *entry.value == selected.name || !entry.expansions.is_empty(),
                    "{origin}: an env file cannot change the environment, which is {}: pass --environment, or export \
                     {name} in your shell",
                    selected.name
                );
            }
        }
        Ok(())
    }

    /// Determines the secret of each reference that is still in effect, or that another line uses.
    fn parse_references(&mut self) -> anyhow::Result<()> {
        let mut evaluation = Evaluation::new(self, None);
        let mut references = Vec::new();
        for (position, Assignment { origin, is_superseded, entry, .. }) in self.list.iter().enumerate() {
            let is_needed = !is_superseded || self.used.contains(&position);
            if let Some(entry) = entry.as_ref().filter(|entry| is_needed && entry.is_reference()) {
                evaluation.evaluate_targets(position)?;
                let text = evaluation.expand(position, entry)?.value;
                let reference = text.parse().map_err(|error| anyhow!("{origin}: invalid reference: {error}"))?;
                references.push((position, reference));
            }
        }
        for (position, reference) in references {
            self.list[position].reference = Some(reference);
        }
        Ok(())
    }

    fn find_used(&self) -> BTreeSet<usize> {
        (0..self.list.len()).flat_map(|position| self.targets(position)).collect()
    }

    /// Returns the positions of the assignments that one of them expands.
    fn targets(&self, position: usize) -> impl Iterator<Item = usize> {
        let expansions = self.list[position].entry.iter().flat_map(|entry| &entry.expansions);
        expansions.filter_map(move |expansion| self.target(position, expansion))
    }

    /// Returns the assignment that an expansion uses: an override from a later source, or else the last one before it. A
    /// variable that extends itself, as in `A=${A}:b`, always gets its earlier value.
    fn target(&self, position: usize, expansion: &Expansion) -> Option<usize> {
        let own = &self.list[position];
        let positions = self.positions.get(&expansion.name)?;
        let overriding =
            positions.last().filter(|last| expansion.name != own.name && self.list[**last].source > own.source);
        let earlier = &positions[..positions.partition_point(|other| *other < position)];
        overriding.or(earlier.last()).copied()
    }
}

struct Value {
    text: Rc<Text>,
    origin: String,
}

/// The values from outside the env files.
#[derive(Clone, Copy)]
struct Outside<'a> {
    derived: &'a Derived<'a>,
    referenced: &'a Referenced<'a>,
    shell: &'a BTreeMap<String, String>,
}

struct Evaluation<'a> {
    assignments: &'a Assignments,
    /// `None` while the references are being determined.
    outside: Option<Outside<'a>>,
    values: BTreeMap<usize, Value>,
    /// The number of bytes that have been inserted into each source.
    expanded_bytes: BTreeMap<usize, usize>,
    budget: Budget,
}

impl<'a> Evaluation<'a> {
    fn new(assignments: &'a Assignments, outside: Option<Outside<'a>>) -> Self {
        Self {
            assignments,
            outside,
            values: BTreeMap::new(),
            expanded_bytes: BTreeMap::new(),
            budget: Budget::default(),
        }
    }

    fn value(&mut self, position: usize) -> anyhow::Result<&Value> {
        if !self.values.contains_key(&position) {
            self.evaluate_targets(position)?;
            self.evaluate(position)?;
        }
        Ok(&self.values[&position])
    }

    /// Evaluates the assignments that one of them depends on, each once. A chain can be too long for recursion.
    fn evaluate_targets(&mut self, root: usize) -> anyhow::Result<()> {
        let assignments = self.assignments;
        let mut path = vec![(root, assignments.targets(root))];
        let mut visited = BTreeSet::from([root]);
        while let Some((position, mut targets)) = path.pop() {
            if let Some(target) = targets.find(|target| !self.values.contains_key(target)) {
                let Assignment { name, origin, .. } = &assignments.list[target];
                ensure!(visited.insert(target), "{origin}: {name} depends on itself");
                path.extend([(position, targets), (target, assignments.targets(target))]);
            } else if position != root {
                self.evaluate(position)?;
            }
        }
        Ok(())
    }

    /// Evaluates an assignment whose targets have their values.
    fn evaluate(&mut self, position: usize) -> anyhow::Result<()> {
        let Assignment { name, origin, entry, reference, .. } = &self.assignments.list[position];
        let value = match (entry, reference.as_ref().zip(self.outside)) {
            (_, Some((reference, outside))) => {
                if let Some(entry) = entry.as_ref().filter(|entry| !entry.expansions.is_empty()) {
                    // The reference was determined with the defaults of variables that a secret may have set since.
                    let current = self.expand(position, entry)?.value.parse::<Reference>();
                    ensure!(
                        current.as_ref().ok() == Some(reference),
                        "{origin}: {ONLY_PLAIN}, but a secret sets one of its variables"
                    );
                }
                let Variable { value, origin, .. } = &outside.referenced[reference];
                Value { text: Rc::new(Text::new(value, true)), origin: origin.clone() }
            }
            (Some(entry), None) if !entry.is_reference() => {
                Value { text: Rc::new(self.expand(position, entry)?), origin: origin.clone() }
            }
            _ => bail!("{origin}: {name} comes from a secret, so it cannot be part of another reference"),
        };
        self.budget.add_bytes(value.text.value.len(), origin)?;
        self.values.insert(position, value);
        Ok(())
    }

    fn expand(&mut self, position: usize, entry: &Entry) -> anyhow::Result<Text> {
        let Assignment { name, origin, source, .. } = &self.assignments.list[position];
        let mut variables = Vec::new();
        for expansion in &entry.expansions {
            let cannot_set = || format!("{origin}: cannot set {name}");
            let variable = match self.assignments.target(position, expansion) {
                Some(target) => Some(self.values[&target].text.clone()),
                None => {
                    let variable = self.unassigned(expansion).with_context(cannot_set)?;
                    let variable = variable.or_else(|| self.inherited(position, entry, expansion));
                    // Each of these is a copy.
                    self.budget.add_bytes(variable.as_ref().map_or(0, |text| text.value.len()), origin)?;
                    variable.map(Rc::new)
                }
            };
            self.check_shell(entry, expansion, variable.as_deref()).with_context(cannot_set)?;
            variables.push(variable);
        }
        let text = entry.expand(&variables).map_err(|(used, problem)| match problem {
            Problem::Interpolation => anyhow!("{origin}: {name} requires {used}, which is empty"),
            problem => anyhow!("{origin}: {name} {problem}"),
        })?;
        let expanded_bytes = self.expanded_bytes.entry(*source).or_default();
        *expanded_bytes += text.value.len() - entry.value.len();
        ensure!(*expanded_bytes <= MAX_EXPANDED_BYTES, "{origin}: the file expands variables to more than 1 MiB");
        Ok(text)
    }

    /// Returns a variable that no assignment sets, or `None` if the expansion can do without it.
    fn unassigned(&self, expansion: &Expansion) -> anyhow::Result<Option<Text>> {
        let name = expansion.name.as_str();
        let variable = if name == selection::VARIABLE {
            self.assignments.selection.as_ref().map(|selected| Text::new(&selected.name, false))
        } else {
            self.outside.and_then(|outside| outside.derived.get(name)).map(|value| Text::new(value, true))
        };
        if variable.is_some() || expansion.apply(None).is_some() {
            return Ok(variable);
        }
        ensure!(name != selection::VARIABLE, selection::NOT_SELECTED);
        ensure!(self.outside.is_some(), "{ONLY_PLAIN}, but not ${{{name}}}");
        bail!(
            "no secret, earlier line or other env file sets {name}, and the shell's variables are never expanded. For \
             literal text, use single quotes"
        )
    }

    /// Returns the shell's value for `NAME=${NAME:-default}`, which the program would inherit without that line. It can
    /// reach no other variable, so the shell never chooses a secret or a part of a URL.
    fn inherited(&self, position: usize, entry: &Entry, expansion: &Expansion) -> Option<Text> {
        let name = &self.assignments.list[position].name;
        let exported = self.outside?.shell.get(name).filter(|_| *name == expansion.name && !entry.is_reference())?;
        (!self.assignments.used.contains(&position)).then(|| Text::new(exported, false))
    }

    /// Fails if a default, or the choice of a secret, would contradict a variable that the user has exported.
    fn check_shell(&self, entry: &Entry, expansion: &Expansion, variable: Option<&Text>) -> anyhow::Result<()> {
        let name = &expansion.name;
        let Some(exported) = self.outside.and_then(|outside| outside.shell.get(name)) else { return Ok(()) };
        let is_relevant = name != selection::VARIABLE && (variable.is_none() || entry.is_reference());
        let used = expansion.apply(variable.map(|variable| variable.value.as_str()));
        ensure!(
            !is_relevant || used == expansion.apply(Some(exported)),
            "your shell sets {name} to another value, but its variables are never expanded: unset it, or give it that \
             value in an env file. To switch environments, use ${{CONCLAVE_ENVIRONMENT}}"
        );
        Ok(())
    }
}

/// Returns whether a literal value is probably a mistyped reference, such as `Conclave://db` or `conclave:/db`.
fn resembles_reference(value: &str) -> bool {
    const START: &str = "conclave:/";
    value.trim_start().get(..START.len()).is_some_and(|start| start.eq_ignore_ascii_case(START))
}
