//! Decides which writes bring a secret in the cluster up to date with its source. This module performs no I/O.
//!
//! An import that stops after any step must be able to continue. Metadata is therefore written before the first value,
//! and versions are written oldest first, so the current version shows which ones are missing.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::SecretValue;
use expiry::Expiry;

use crate::report::Action;
use crate::secret::{CURRENT, Lineage, PENDING, PREVIOUS, Secret, Version};
use crate::value::are_equivalent_texts;

/// What to do if a secret exists with a value that was not imported from the same source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnConflict {
    /// Leave it unchanged and report a failure.
    #[default]
    Fail,
    /// Leave it unchanged.
    Skip,
    /// Add the source's value as a new version, and overwrite metadata that differs.
    Update,
    /// Like `Update`, but keep the JSON keys that only the cluster has.
    Merge,
}

/// A secret in the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Existing {
    pub(crate) arn: String,
    pub(crate) versions: Versions,
    /// Whether its current version matches the source's.
    pub(crate) is_current: bool,
    /// The current value, if it differs from the source's and is readable.
    pub(crate) value: Option<Arc<SecretValue>>,
    /// The version that already holds the value of an unversioned source, if it is no longer current.
    pub(crate) rolled_back: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) tags: Vec<(String, String)>,
    /// Only read if the source has a policy, or if [`may_be_unfinished`] is true.
    pub(crate) policy: Option<String>,
    pub(crate) is_rotated: bool,
    pub(crate) is_deleted: bool,
}

/// The versions of a secret in the cluster. The methods predict how the cluster moves labels.
#[derive(Clone, Debug, Default)]
pub(crate) struct Versions {
    pub(crate) ids: BTreeSet<String>,
    /// The version that has each label.
    pub(crate) labels: BTreeMap<String, String>,
}

impl Versions {
    pub(crate) fn current(&self) -> Option<&String> {
        self.labels.get(CURRENT)
    }

    /// Returns whether a version has a label but has not been replaced as the current one, as it would be by a rollback.
    fn is_staged(&self, id: &String) -> bool {
        self.labels.get(PREVIOUS) != Some(id) && self.labels.values().any(|labeled| labeled == id)
    }

    fn add(&mut self, id: &str, labels: &[String]) {
        self.ids.insert(id.to_owned());
        if labels.iter().any(|label| label == CURRENT) {
            self.labels.remove(PENDING);
        }
        for label in labels.iter() {
            self.move_label(label, id);
        }
    }

    fn move_label(&mut self, label: &str, to: &str) {
        let from = self.labels.insert(label.to_owned(), to.to_owned());
        if let Some(from) = from.filter(|_| label == CURRENT) {
            self.labels.insert(PREVIOUS.to_owned(), from);
        }
    }
}

/// One write request.
#[derive(Debug)]
pub(crate) enum Step {
    /// Creates the secret with its description and tags.
    Create(Option<Arc<Version>>),
    Put {
        version: Arc<Version>,
        labels: Vec<String>,
        expected_current: Option<String>,
    },
    MoveLabel {
        label: String,
        from: Option<String>,
        to: String,
    },
    SetDescription,
    SetTags,
    SetPolicy,
}

impl Step {
    /// Returns whether the step makes another version current.
    pub(crate) fn changes_value(&self) -> bool {
        self.new_current().is_some()
    }

    /// Returns the ID of the version that the step makes current.
    pub(crate) fn new_current(&self) -> Option<&String> {
        match self {
            Self::Create(first) => first.as_ref().map(|version| &version.id),
            Self::Put { version, labels, .. } => labels.iter().any(|label| label == CURRENT).then_some(&version.id),
            Self::MoveLabel { label, to, .. } => (label == CURRENT).then_some(to),
            Self::SetDescription | Self::SetTags | Self::SetPolicy => None,
        }
    }

    pub(crate) const fn adds_version(&self) -> bool {
        matches!(self, Self::Create(Some(_)) | Self::Put { .. })
    }
}

#[derive(Debug)]
pub(crate) struct Decision {
    pub(crate) action: Action,
    pub(crate) steps: Vec<Step>,
    pub(crate) reason: Option<String>,
    pub(crate) warnings: Vec<String>,
}

impl Decision {
    pub(crate) const fn leave(action: Action, reason: String) -> Self {
        Self { action, steps: Vec::new(), reason: Some(reason), warnings: Vec::new() }
    }
}

pub(crate) fn decide(secret: &Secret, existing: Option<&Existing>, on_conflict: OnConflict) -> Decision {
    let Some(existing) = existing else { return create(secret) };
    update(secret, existing, matches!(on_conflict, OnConflict::Update | OnConflict::Merge)).unwrap_or_else(|conflict| {
        Decision::leave(if on_conflict == OnConflict::Skip { Action::Skip } else { Action::Fail }, conflict.to_owned())
    })
}

fn create(secret: &Secret) -> Decision {
    let mut writes = Writes::default();
    let first = initial_version(secret);
    writes.steps.push(Step::Create(first.cloned()));
    if let Some(first) = first {
        writes.versions.add(&first.id, &history_labels(first));
    }
    if secret.policy.is_some() {
        writes.steps.push(Step::SetPolicy);
    }
    writes.advance(secret);
    writes.align_labels(secret);
    Decision { action: Action::Create, steps: writes.steps, reason: None, warnings: Vec::new() }
}

/// Returns the version that the secret is created with, if any.
fn initial_version(secret: &Secret) -> Option<&Arc<Version>> {
    // CreateSecret accepts neither labels nor a policy, and a value must not be readable before its policy applies.
    secret.history.first().filter(|first| secret.policy.is_none() && history_labels(first) == [CURRENT])
}

/// Fails with a description of the conflict.
fn update(secret: &Secret, existing: &Existing, overwrites: bool) -> Result<Decision, &'static str> {
    if existing.is_deleted {
        return Err("the secret in the cluster is scheduled for deletion: restore it, or delete it permanently");
    }
    let mut differences = metadata_differences(secret, existing);
    let is_unfinished = is_unfinished(secret, existing);
    let is_imported = is_unfinished || existing.versions.current().is_some_and(|id| secret.lineage.contains(id));
    let mut writes = Writes { steps: Vec::new(), versions: existing.versions.clone() };
    if overwrites || is_unfinished {
        writes.steps.extend(differences.drain(..).map(|(_, step)| step));
    }
    if !existing.is_current {
        writes.update_value(secret, existing, is_imported, overwrites)?;
    }
    let mut differences: Vec<&str> = differences.into_iter().map(|(name, _)| name).collect();
    let required = writes.steps.len();
    writes.align_labels(secret);
    if !is_imported && !overwrites && writes.steps.len() > required {
        writes.steps.truncate(required);
        differences.push("staging labels");
    }
    if existing.is_rotated && !writes.steps.is_empty() {
        return Err("the secret in the cluster differs and has rotation enabled: cancel its rotation to change it");
    }
    let action = if writes.steps.is_empty() { Action::Same } else { Action::Update };
    let mut warnings = update_warnings(secret, &writes.versions, &differences);
    if let Some(warning) = expiry_warning(secret, existing, &writes.steps) {
        warnings.push(warning);
    }
    Ok(Decision { action, steps: writes.steps, reason: None, warnings })
}

/// Returns whether an earlier import created the secret but wrote no value, or the source had none yet.
fn is_unfinished(secret: &Secret, existing: &Existing) -> bool {
    may_be_unfinished(secret, existing) && (existing.policy.is_none() || has_same_policy(secret, existing))
}

/// Returns whether the secret, apart from its policy, is exactly what an import creates before it writes a value.
/// Additional tags could grant access to the value, so they do not match.
pub(crate) fn may_be_unfinished(secret: &Secret, existing: &Existing) -> bool {
    secret.current().is_some()
        && matches!(secret.lineage, Lineage::Copied(_))
        && existing.versions.ids.is_empty()
        && secret.description == existing.description
        && secret.tags.iter().collect::<BTreeSet<_>>() == existing.tags.iter().collect::<BTreeSet<_>>()
}

fn has_same_policy(secret: &Secret, existing: &Existing) -> bool {
    let policies = existing.policy.as_ref().zip(secret.policy_for(&existing.arn));
    policies.is_some_and(|(own, wanted)| are_equivalent_texts(own, &wanted))
}

/// Returns the source's metadata that the cluster lacks. Metadata that only the cluster has is never removed.
fn metadata_differences(secret: &Secret, existing: &Existing) -> Vec<(&'static str, Step)> {
    let all = [
        (
            secret.description.is_none() || secret.description == existing.description,
            "description",
            Step::SetDescription,
        ),
        (secret.tags.iter().all(|tag| existing.tags.contains(tag)), "tags", Step::SetTags),
        (secret.policy.is_none() || has_same_policy(secret, existing), "resource policy", Step::SetPolicy),
    ];
    all.into_iter().filter(|(is_same, ..)| !is_same).map(|(_, name, step)| (name, step)).collect()
}

fn update_warnings(secret: &Secret, versions: &Versions, differences: &[&str]) -> Vec<String> {
    let mut warnings = Vec::new();
    if !differences.is_empty() {
        let differences = differences.join(", ");
        warnings.push(format!("differs in the cluster: {differences}; pass --on-conflict update to overwrite"));
    }
    let missing = secret.history.iter().rev().skip(1).filter(|version| !versions.ids.contains(&version.id)).count();
    if missing > 0 {
        warnings.push(format!("older versions cannot be added to an existing secret ({missing} not imported)"));
    }
    warnings
}

/// Mentions an expiry date that outlasts the value for which it was set.
fn expiry_warning(secret: &Secret, existing: &Existing, steps: &[Step]) -> Option<String> {
    let expiry_in =
        |tags: &[(String, String)]| Expiry::from_tags(tags.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    let sets_date = steps.iter().any(|step| matches!(step, Step::SetTags)) && expiry_in(&secret.tags).is_some();
    if sets_date || !steps.iter().any(Step::changes_value) {
        return None;
    }
    let date = match expiry_in(&existing.tags)? {
        Expiry::On(date) => date.to_string(),
        Expiry::Unreadable => "unreadable".to_owned(),
    };
    Some(format!("the expiry date is still {date}. To change it, run `conclave secret update NAME --expires WHEN`"))
}

/// Returns the labels with which a version in the history is written. The cluster moves AWSPREVIOUS by itself.
fn history_labels(version: &Version) -> Vec<String> {
    let own = version.labels.iter().filter(|label| ![CURRENT, PREVIOUS].contains(&label.as_str()));
    own.cloned().chain([CURRENT.to_owned()]).collect()
}

/// A list of steps, and the versions that the secret has after them.
#[derive(Default)]
struct Writes {
    steps: Vec<Step>,
    versions: Versions,
}

impl Writes {
    fn update_value(
        &mut self,
        secret: &Secret,
        existing: &Existing,
        is_imported: bool,
        overwrites: bool,
    ) -> Result<(), &'static str> {
        let Some(current) = secret.current() else {
            return Err("the secret has a value in the cluster, but none in the source");
        };
        if self.versions.current() == Some(&current.id) {
            return Err("the secret in the cluster has a different value under the same version ID");
        }
        let copy = existing.versions.ids.get(&current.id).or(existing.rolled_back.as_ref());
        if is_imported && copy.is_none() {
            self.advance(secret);
        } else if is_imported && existing.versions.is_staged(&current.id) {
            self.move_label(CURRENT, &current.id);
        } else if !overwrites && self.versions.current().is_none() {
            return Err("the secret exists without a value: pass --on-conflict update or --on-conflict skip");
        } else if !overwrites {
            return Err("the secret exists with a different value: pass --on-conflict merge to keep its other keys, \
                 --on-conflict update to replace the whole value, or --on-conflict skip");
        } else if let Some(copy) = copy {
            self.move_label(CURRENT, copy);
        } else if self.versions.current().is_none() {
            self.advance(secret);
        } else {
            // The secret may be in use, so outdated values must not become current even briefly.
            self.put(current, history_labels(current));
        }
        Ok(())
    }

    /// Writes the versions that follow the newest one in the cluster. Each becomes current in turn, so none may be
    /// older than the current version.
    fn advance(&mut self, secret: &Secret) {
        let history = self.versions.current().map_or(secret.history.as_slice(), |id| secret.history_after(id));
        let written = history.iter().rposition(|version| self.versions.ids.contains(&version.id));
        for version in history.iter().skip(written.map_or(0, |position| position + 1)) {
            self.put(version, history_labels(version));
        }
    }

    /// Adds the staged versions, and moves each label to the version that has it in the source.
    fn align_labels(&mut self, secret: &Secret) {
        // The first value of a secret always becomes current.
        let Some(current) = self.versions.current().cloned() else { return };
        for version in &secret.staged {
            if !self.versions.ids.contains(&version.id) {
                self.put(version, version.labels.clone());
            }
        }
        for version in secret.versions() {
            // The cluster may have the current value under another ID.
            let id = if version.has_label(CURRENT) { &current } else { &version.id };
            for label in &version.labels {
                if self.versions.ids.contains(id) && self.versions.labels.get(label) != Some(id) {
                    self.move_label(label, id);
                }
            }
        }
    }

    fn put(&mut self, version: &Arc<Version>, labels: Vec<String>) {
        let expected_current = self.versions.current().cloned();
        self.versions.add(&version.id, &labels);
        self.steps.push(Step::Put { version: version.clone(), labels, expected_current });
    }

    fn move_label(&mut self, label: &str, to: &str) {
        let from = self.versions.labels.get(label).cloned();
        self.versions.move_label(label, to);
        self.steps.push(Step::MoveLabel { label: label.to_owned(), from, to: to.to_owned() });
    }
}
