//! Moves staging labels between the versions of a secret.
//!
//! Labels are stored as a sorted list that maps each label to one version, so a label can never be on two versions. The
//! rules match recorded AWS behaviour. [`attach`] handles writing a value, and [`move_current`] handles moving only
//! AWSCURRENT.

use std::ops::{Deref, DerefMut};
use std::slice;

use types::{StagingLabel, VersionId};

/// Each label with the version that has it, sorted by label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Labels(Storage);

type Label = (StagingLabel, VersionId);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Storage {
    /// Saves an allocation for a secret whose value has never changed.
    One(Label),
    /// Never has exactly one entry.
    List(Box<[Label]>),
}

impl Default for Labels {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl From<Vec<Label>> for Labels {
    fn from(labels: Vec<Label>) -> Self {
        Self(match <[Label; 1]>::try_from(labels) {
            Ok([label]) => Storage::One(label),
            Err(labels) => Storage::List(labels.into()),
        })
    }
}

impl Deref for Labels {
    type Target = [Label];

    fn deref(&self) -> &[Label] {
        match &self.0 {
            Storage::One(label) => slice::from_ref(label),
            Storage::List(labels) => labels,
        }
    }
}

impl DerefMut for Labels {
    fn deref_mut(&mut self) -> &mut [Label] {
        match &mut self.0 {
            Storage::One(label) => slice::from_mut(label),
            Storage::List(labels) => labels,
        }
    }
}

/// Returns the version that has `label`.
pub(crate) fn holder<'a>(labels: &'a Labels, label: &StagingLabel) -> Option<&'a VersionId> {
    let at = position(labels, label).ok()?;
    labels.get(at).map(|(_, version)| version)
}

/// Attaches a write's labels to the version `to`. If this is the `first` version with a value, it also gets AWSCURRENT.
///
/// A new AWSCURRENT version removes AWSPENDING from any other version, which abandons the pending version. Other labels
/// are unaffected.
pub(crate) fn attach(labels: &mut Labels, to: &VersionId, stages: &[StagingLabel], first: bool) {
    for label in stages.iter().filter(|label| **label != StagingLabel::Current) {
        set_label(labels, label.clone(), to);
    }
    if !first && !stages.contains(&StagingLabel::Current) {
        return;
    }
    if holder(labels, &StagingLabel::Pending).is_some_and(|pending| pending != to) {
        detach(labels, &StagingLabel::Pending);
    }
    move_current(labels, to);
}

/// Moves AWSCURRENT to `to`, and AWSPREVIOUS to the version that was current.
pub(crate) fn move_current(labels: &mut Labels, to: &VersionId) {
    let from = holder(labels, &StagingLabel::Current).cloned();
    if from.as_ref() == Some(to) {
        return;
    }
    set_label(labels, StagingLabel::Current, to);
    match from {
        Some(from) => set_label(labels, StagingLabel::Previous, &from),
        None => detach(labels, &StagingLabel::Previous),
    }
}

/// Moves `label` to the version `to`, or adds it there.
pub(crate) fn set_label(labels: &mut Labels, label: StagingLabel, to: &VersionId) {
    match position(labels, &label) {
        Ok(at) => labels[at].1 = to.clone(),
        Err(at) => *labels = [&labels[..at], &[(label, to.clone())], &labels[at..]].concat().into(),
    }
}

/// Removes `label` from whichever version has it.
pub(crate) fn detach(labels: &mut Labels, label: &StagingLabel) {
    if let Ok(at) = position(labels, label) {
        *labels = [&labels[..at], &labels[at + 1..]].concat().into();
    }
}

fn position(labels: &Labels, label: &StagingLabel) -> Result<usize, usize> {
    labels.binary_search_by(|(known, _)| known.cmp(label))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses labels in the notation of the traces: `C`, `P` and `Pend` for the AWS labels, any other word literally.
    fn stages(text: &str) -> Vec<StagingLabel> {
        let label = |word: &str| match word {
            "C" => StagingLabel::Current,
            "P" => StagingLabel::Previous,
            "Pend" => StagingLabel::Pending,
            custom => StagingLabel::parse(custom).unwrap(),
        };
        text.split_whitespace().map(label).collect()
    }

    fn version(number: u32) -> VersionId {
        VersionId::parse(&format!("{number:032}")).unwrap()
    }

    #[derive(Default)]
    struct Trace(Labels);

    impl Trace {
        fn put(&mut self, number: u32, labels: &str) -> &mut Self {
            let first = self.0.is_empty();
            attach(&mut self.0, &version(number), &stages(labels), first);
            self
        }

        fn move_current_to(&mut self, number: u32) -> &mut Self {
            move_current(&mut self.0, &version(number));
            self
        }

        fn remove(&mut self, label: &str) -> &mut Self {
            for label in stages(label).iter() {
                detach(&mut self.0, label);
            }
            self
        }

        #[track_caller]
        fn shows(&mut self, expected: &[(u32, &str)]) -> &mut Self {
            let mut wanted = Vec::new();
            for (number, labels) in expected {
                wanted.extend(stages(labels).into_iter().map(|label| (label, version(*number))));
            }
            wanted.sort();
            assert_eq!(*self.0, wanted);
            self
        }
    }

    #[test]
    fn put_demotes_current_and_drops_previous() {
        Trace::default()
            .put(1, "C")
            .shows(&[(1, "C")])
            .put(2, "C")
            .shows(&[(2, "C"), (1, "P")])
            .put(3, "C")
            .shows(&[(3, "C"), (2, "P")]);
    }

    #[test]
    fn pending_survives_promotion_until_next_put() {
        Trace::default()
            .put(1, "C")
            .put(2, "Pend")
            .shows(&[(1, "C"), (2, "Pend")])
            .move_current_to(2)
            .shows(&[(1, "P"), (2, "C Pend")])
            .put(3, "C")
            .shows(&[(3, "C"), (2, "P")]);
    }

    #[test]
    fn new_current_value_drops_pending() {
        Trace::default().put(1, "C").put(2, "Pend").put(3, "C").shows(&[(3, "C"), (1, "P")]);
        Trace::default().put(1, "C").put(2, "Pend mine").put(3, "C").shows(&[(3, "C"), (1, "P"), (2, "mine")]);
        // A put that does not move AWSCURRENT leaves AWSPENDING alone.
        Trace::default().put(1, "C").put(2, "Pend").put(3, "mine").shows(&[(1, "C"), (2, "Pend"), (3, "mine")]);
    }

    #[test]
    fn second_rotation_moves_pending() {
        Trace::default()
            .put(1, "C")
            .put(2, "Pend")
            .move_current_to(2)
            .put(3, "Pend")
            .shows(&[(1, "P"), (2, "C"), (3, "Pend")])
            .move_current_to(3)
            .shows(&[(3, "C Pend"), (2, "P")]);
    }

    #[test]
    fn custom_labels_stay_on_demoted_version() {
        let mut by_stage_update = Trace::default();
        by_stage_update.put(1, "C").put(2, "PUT0").move_current_to(2).shows(&[(1, "P"), (2, "C PUT0")]);
        by_stage_update.put(3, "x").move_current_to(3).shows(&[(3, "C x"), (2, "P PUT0")]);
        Trace::default().put(1, "C mine").put(2, "C").shows(&[(2, "C"), (1, "P mine")]);
    }

    #[test]
    fn custom_labels_move_to_new_version() {
        let mut trace = Trace::default();
        trace.put(1, "C").put(2, "one two three").shows(&[(1, "C"), (2, "one two three")]);
        trace.put(3, "one two four").shows(&[(1, "C"), (2, "three"), (3, "one two four")]);
        trace.put(4, "three").shows(&[(1, "C"), (3, "one two four"), (4, "three")]);
    }

    #[test]
    fn removing_custom_label_keeps_previous() {
        let mut trace = Trace::default();
        trace.put(1, "C").put(2, "C PENDING").shows(&[(1, "P"), (2, "C PENDING")]);
        trace.remove("PENDING").shows(&[(1, "P"), (2, "C")]);
    }

    #[test]
    fn first_version_always_becomes_current() {
        Trace::default().put(1, "Pend").shows(&[(1, "C Pend")]);
        Trace::default().put(1, "mine").shows(&[(1, "C mine")]);
        Trace::default().put(1, "C").shows(&[(1, "C")]);
        // AWSPREVIOUS goes to the previously current version. There was none, so the label is dropped.
        Trace::default().put(1, "P").shows(&[(1, "C")]);
    }

    #[test]
    fn put_can_set_current_and_pending() {
        Trace::default().put(1, "C Pend").put(2, "C Pend").shows(&[(2, "C Pend"), (1, "P")]);
    }

    #[test]
    fn previous_can_be_set_explicitly() {
        let mut trace = Trace::default();
        trace.put(1, "C").put(2, "C").put(3, "P").shows(&[(2, "C"), (3, "P")]);
        trace.put(4, "C P").shows(&[(4, "C"), (2, "P")]);
    }

    #[test]
    fn duplicate_labels_are_merged() {
        Trace::default().put(1, "x x C C").shows(&[(1, "C x")]);
    }

    #[test]
    fn labels_are_case_sensitive_and_allow_aws_prefix() {
        Trace::default()
            .put(1, "C")
            .put(2, "AWSSOMETHING awssomething")
            .shows(&[(1, "C"), (2, "AWSSOMETHING awssomething")]);
    }
}
