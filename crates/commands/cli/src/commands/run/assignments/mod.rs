//! Evaluates the variables that the user named, in env files and with `--env`. This module performs no I/O.
//!
//! References are determined before any secret is read, and an inserted value is never scanned again. Whoever can
//! write a secret therefore cannot choose what else a program reads.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, bail, ensure};
use env_file::{Binding, Entry, Expansion, MAX_EXPANDED_BYTES};
use inject::variables::Variable;
use inject::{Reference, SCHEME};
use zeroize::Zeroizing;

use super::selection::{self, Selection};

/// Maximum number of variables that can wait for each other's values.
const MAX_DEPTH: usize = 32;

pub(super) struct EnvFile {
    pub(super) name: String,
    pub(super) entries: Vec<Entry>,
    /// Whether the file holds personal overrides.
    pub(super) is_local: bool,
}

/// The variables of paths and secrets, by name.
pub(super) type Derived<'a> = BTreeMap<&'a str, &'a str>;

/// All assignments, in order of increasing precedence.
pub(super) struct Assignments {
    list: Vec<Assignment>,
    /// The positions in `list` at which each name is assigned.
    positions: BTreeMap<String, Vec<usize>>,
    /// For each position in `list`, whether the parser's result is the value.
    is_plain: Vec<bool>,
    selection: Option<Selection>,
    /// Whether `${CONCLAVE_ENVIRONMENT:-default}` uses the selection. An exported variable alone does not change the
    /// result of a file that already worked without it.
    overrides_defaults: bool,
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

/// Where an expansion gets its value.
enum Target {
    Assignment(usize),
    /// The selected environment, a path or a secret.
    Outside,
    /// The parser's result stands.
    Parsed,
}

impl Assignments {
    pub(super) fn new(
        files: Vec<EnvFile>,
        options: Vec<(String, Reference)>,
        selection: Option<Selection>,
        overrides_defaults: bool,
    ) -> anyhow::Result<Self> {
        let mut assignments =
            Self { list: Vec::new(), positions: BTreeMap::new(), is_plain: Vec::new(), selection, overrides_defaults };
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
        assignments.find_plain_values();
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

    /// Returns the variables in order of increasing precedence, and adds to `warnings`. `read` resolves a reference.
    pub(super) fn evaluate(
        &self,
        derived: &Derived<'_>,
        read: &dyn Fn(&str, &Reference) -> anyhow::Result<Variable>,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<Vec<Named>> {
        let mut evaluation = Evaluation::new(self, Some(Secrets { derived, read }));
        let mut named = Vec::new();
        for (position, assignment) in self.list.iter().enumerate().filter(|(_, it)| !it.is_superseded) {
            let Value { text, origin, is_secret } = evaluation.value(position, 0)?;
            let variable = Variable { name: assignment.name.clone(), value: text, origin };
            named.push(Named { variable, is_local: assignment.is_local, is_secret });
        }
        warnings.append(&mut evaluation.warnings);
        Ok(named)
    }

    /// Describes the lines that other dotenv readers would read differently.
    pub(super) fn syntax_warnings(&self) -> Vec<String> {
        let warning = |it: &Assignment| Some(format!("{}: {} {}", it.origin, it.name, it.entry.as_ref()?.warning?));
        self.list.iter().filter(|assignment| !assignment.is_superseded).filter_map(warning).collect()
    }

    /// Describes the expansions that ignore a value from outside their file.
    pub(super) fn ignored_values(&self, derived: &Derived<'_>, inherited: &BTreeMap<String, String>) -> Vec<String> {
        let mut warnings = Vec::new();
        for (position, entry, expansion) in self.expansions() {
            let own = &self.list[position];
            let name = expansion.name.as_str();
            let is_ignored = match self.target(position, expansion) {
                Target::Parsed => true,
                Target::Assignment(target) => self.list[target].source == own.source,
                Target::Outside => false,
            };
            if !is_ignored || expansion.binding == Binding::Deferred {
                continue;
            }
            let is_unset = expansion.binding == Binding::Unset;
            let used = &entry.value[expansion.range.clone()];
            let differs = |value: &str| expansion.apply(Some(value)).is_some_and(|text| *text != used);
            let other = self.positions_of(name).iter().rev().find(|other| self.list[**other].source != own.source);
            let other = other.map(|other| &self.list[*other]);
            let other = other.filter(|other| is_unset || other.source > own.source && name != own.name);
            let setter = if let Some(other) = other.filter(|it| it.entry.as_ref().is_none_or(|it| differs(&it.value))) {
                other.origin.as_str()
            } else if is_unset && derived.get(name).is_some_and(|value| differs(value)) {
                "a secret"
            } else if (is_unset || entry.is_reference()) && inherited.get(name).is_some_and(|value| differs(value)) {
                "your shell"
            } else {
                continue;
            };
            let reason = match setter {
                _ if !is_unset => "an earlier line of the file sets it".to_owned(),
                "your shell" if name != selection::VARIABLE => {
                    "the shell's variables are never expanded. To switch environments, use ${CONCLAVE_ENVIRONMENT}"
                        .to_owned()
                }
                _ => format!("`:-` and `:+` see only earlier lines. To use that value, write ${{{name}}}"),
            };
            warnings.push(format!("{}: {} ignores {name} from {setter}, because {reason}", own.origin, own.name));
        }
        warnings
    }

    fn push(&mut self, assignment: Assignment) {
        let positions = self.positions.entry(assignment.name.clone()).or_default();
        if let Some(earlier) = positions.last().map(|position| &mut self.list[*position]) {
            earlier.is_superseded = earlier.source == assignment.source && assignment.entry.is_some();
        }
        positions.push(self.list.len());
        self.list.push(assignment);
    }

    fn find_plain_values(&mut self) {
        for (position, assignment) in self.list.iter().enumerate() {
            let is_settled = |expansion: &Expansion| match self.target(position, expansion) {
                Target::Parsed => true,
                Target::Assignment(target) => {
                    expansion.binding == Binding::EarlierLine && self.is_plain.get(target) == Some(&true)
                }
                Target::Outside => false,
            };
            let literal = assignment.entry.as_ref().filter(|entry| !entry.is_reference());
            let is_plain = literal.is_some_and(|entry| entry.expansions.iter().all(is_settled));
            self.is_plain.push(is_plain);
        }
    }

    fn check_literals(&self) -> anyhow::Result<()> {
        for Assignment { name, origin, is_superseded, entry, .. } in &self.list {
            let Some(entry) = entry else { continue };
            let is_mistyped = !is_superseded && !entry.is_reference() && resembles_reference(&entry.value);
            ensure!(!is_mistyped, "{origin}: a reference must start with exactly {SCHEME}");
            // The program would get secrets from two environments.
            if let Some(selected) = self.selection.as_ref().filter(|_| self.overrides_defaults) {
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
        let mut used = BTreeSet::new();
        for (position, _, expansion) in self.expansions() {
            if let Target::Assignment(target) = self.target(position, expansion) {
                used.insert(target);
            }
        }
        let mut evaluation = Evaluation::new(self, None);
        let mut references = Vec::new();
        for (position, Assignment { origin, is_superseded, entry, .. }) in self.list.iter().enumerate() {
            let is_needed = !is_superseded || used.contains(&position);
            if let Some(entry) = entry.as_ref().filter(|entry| is_needed && entry.is_reference()) {
                let text = evaluation.expand(position, entry, 0)?.text;
                ensure!(text.starts_with(SCHEME), "{origin}: a reference must start with exactly {SCHEME}");
                let reference = text.parse().map_err(|error| anyhow!("{origin}: invalid reference: {error}"))?;
                references.push((position, reference));
            }
        }
        for (position, reference) in references {
            self.list[position].reference = Some(reference);
        }
        Ok(())
    }

    fn expansions(&self) -> impl Iterator<Item = (usize, &Entry, &Expansion)> {
        let entries = self.list.iter().enumerate().filter_map(|(position, it)| Some((position, it.entry.as_ref()?)));
        entries.flat_map(|(position, entry)| entry.expansions.iter().map(move |expansion| (position, entry, expansion)))
    }

    fn positions_of(&self, name: &str) -> &[usize] {
        self.positions.get(name).map_or(&[], Vec::as_slice)
    }

    /// An override from a later source applies, unless the file has a complete result by itself. A personal override
    /// always applies. A variable that extends itself, as in `A=${A}:b`, gets its earlier value.
    fn target(&self, position: usize, expansion: &Expansion) -> Target {
        let own = &self.list[position];
        let positions = self.positions_of(&expansion.name);
        if let Some(&last) = positions.last().filter(|_| expansion.name != own.name)
            && self.list[last].source > own.source
            && (expansion.binding == Binding::Deferred || self.list[last].is_local)
        {
            return Target::Assignment(last);
        }
        if expansion.binding == Binding::Unset {
            let is_selected = expansion.name == selection::VARIABLE && self.selection.is_some();
            return if is_selected && self.overrides_defaults { Target::Outside } else { Target::Parsed };
        }
        let earlier = &positions[..positions.partition_point(|other| *other < position)];
        earlier.last().map_or(Target::Outside, |earlier| Target::Assignment(*earlier))
    }
}

#[derive(Clone)]
struct Value {
    text: Zeroizing<String>,
    origin: String,
    is_secret: bool,
}

#[derive(Clone, Copy)]
struct Secrets<'a> {
    derived: &'a Derived<'a>,
    read: &'a dyn Fn(&str, &Reference) -> anyhow::Result<Variable>,
}

struct Evaluation<'a> {
    assignments: &'a Assignments,
    /// `None` while the references are being determined.
    secrets: Option<Secrets<'a>>,
    values: BTreeMap<usize, Value>,
    /// The number of bytes that have been inserted into each source.
    expanded_bytes: BTreeMap<usize, usize>,
    warnings: Vec<String>,
}

impl<'a> Evaluation<'a> {
    const fn new(assignments: &'a Assignments, secrets: Option<Secrets<'a>>) -> Self {
        Self { assignments, secrets, values: BTreeMap::new(), expanded_bytes: BTreeMap::new(), warnings: Vec::new() }
    }

    fn value(&mut self, position: usize, depth: usize) -> anyhow::Result<Value> {
        if let Some(value) = self.values.get(&position) {
            return Ok(value.clone());
        }
        let Assignment { name, origin, entry, reference, .. } = &self.assignments.list[position];
        let value = match (entry, reference.as_ref().zip(self.secrets)) {
            (_, Some((reference, secrets))) => {
                let Variable { value, origin, .. } = (secrets.read)(name, reference)?;
                Value { text: value, origin, is_secret: true }
            }
            (Some(entry), None) if self.assignments.is_plain[position] => {
                Value { text: entry.value.clone(), origin: origin.clone(), is_secret: false }
            }
            (Some(entry), None) if !entry.is_reference() => self.expand(position, entry, depth)?,
            _ => bail!("{origin}: {name} comes from a secret, so it cannot be part of another reference"),
        };
        self.values.insert(position, value.clone());
        Ok(value)
    }

    fn expand(&mut self, position: usize, entry: &Entry, depth: usize) -> anyhow::Result<Value> {
        let Assignment { name, origin, source, .. } = &self.assignments.list[position];
        ensure!(depth < MAX_DEPTH, "{origin}: {name} depends on itself, or on a chain of over {MAX_DEPTH} variables");
        let mut value = Value { text: Zeroizing::default(), origin: origin.clone(), is_secret: false };
        let mut end = 0;
        for expansion in &entry.expansions {
            let used = &expansion.name;
            let (text, is_secret) = match self.assignments.target(position, expansion) {
                Target::Parsed => continue,
                Target::Assignment(target) => self.value(target, depth + 1).map(|it| (it.text, it.is_secret))?,
                Target::Outside => self.outside(used).with_context(|| format!("{origin}: cannot set {name}"))?,
            };
            let inserted = expansion.apply(Some(&text));
            let inserted = inserted.with_context(|| format!("{origin}: {name} requires {used}, which is empty"))?;
            let expanded_bytes = self.expanded_bytes.entry(*source).or_default();
            *expanded_bytes += inserted.len();
            ensure!(*expanded_bytes <= MAX_EXPANDED_BYTES, "{origin}: the file expands variables to more than 1 MiB");
            if is_secret && breaks_url(entry, expansion, &inserted) {
                self.warnings.push(format!(
                    "{origin}: {used} has characters that break the URL in {name}: write ${{{used}|urlencode}}"
                ));
            }
            value.text.extend([&entry.value[end..expansion.range.start], inserted.as_str()]);
            value.is_secret |= is_secret;
            end = expansion.range.end;
        }
        value.text.push_str(&entry.value[end..]);
        Ok(value)
    }

    /// Returns a value that no assignment sets, and whether it comes from a secret.
    fn outside(&self, name: &str) -> anyhow::Result<(Zeroizing<String>, bool)> {
        if name == selection::VARIABLE {
            let selected = self.assignments.selection.as_ref().context(selection::NOT_SELECTED)?;
            return Ok((Zeroizing::new(selected.name.clone()), false));
        }
        let Some(secrets) = self.secrets else {
            bail!(
                "a reference can use only ${{CONCLAVE_ENVIRONMENT}} and plain values from env files, but not ${{{name}}}"
            );
        };
        let value = secrets.derived.get(name).with_context(|| {
            format!(
                "no secret, earlier line or other env file sets {name}, and the shell's variables are never expanded. \
                 For literal text, use single quotes"
            )
        })?;
        Ok((Zeroizing::new((*value).to_owned()), true))
    }
}

/// Returns whether the text would end the user name or password of the URL that it is inserted into.
fn breaks_url(entry: &Entry, expansion: &Expansion, inserted: &str) -> bool {
    let authority = || entry.value[..expansion.range.start].split_once("://").map(|(_, rest)| rest);
    inserted.contains(['@', '/', '#', '?'])
        && authority().is_some_and(|start| !start.contains(['@', '/']))
        && entry.value[expansion.range.end..].contains('@')
}

/// Returns whether a literal value is probably a mistyped reference, such as `Conclave://db` or `conclave:/db`.
fn resembles_reference(value: &str) -> bool {
    const START: &str = "conclave:/";
    value.trim_start().get(..START.len()).is_some_and(|start| start.eq_ignore_ascii_case(START))
}
