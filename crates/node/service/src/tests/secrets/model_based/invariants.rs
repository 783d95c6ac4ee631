//! Invariants that hold after every request, checked against the service's own responses.

use std::collections::{BTreeMap, BTreeSet};

use types::{ErrorCode, Timestamp, limits};

use crate::secrets::messages::{ListSecretVersionIdsInput, ListSecretsInput, SecretDescription};
use crate::secrets::{ListSecretVersionIds, ListSecrets};
use crate::tests::support::world::{World, text};

/// A secret as the API reports it.
#[derive(Clone, Debug)]
pub(crate) struct ObservedSecret {
    pub(crate) description: SecretDescription,
    /// All versions that have a value, in creation order, with their labels.
    pub(crate) versions: Vec<(String, BTreeSet<String>, Timestamp, Option<Timestamp>)>,
}

impl ObservedSecret {
    pub(crate) async fn of(world: &World, id: &str) -> Self {
        let input = ListSecretVersionIdsInput {
            secret_id: text(id),
            max_results: Some(100),
            include_deprecated: Some(true),
            ..ListSecretVersionIdsInput::default()
        };
        let listed = world.read::<ListSecretVersionIds>(input).await.unwrap();
        assert_eq!(listed.next_token, None, "a secret has at most as many versions as a page");
        let versions = listed.versions.into_iter().map(|version| {
            let labels = version.version_stages.iter().map(ToString::to_string).collect();
            (version.version_id.to_string(), labels, version.created_date, version.last_accessed_date)
        });
        Self { description: world.describe(id).await.unwrap(), versions: versions.collect() }
    }

    fn holders(&self, label: &str) -> Vec<&str> {
        let holders = self.versions.iter().filter(|(_, labels, ..)| labels.contains(label));
        holders.map(|(id, ..)| id.as_str()).collect()
    }
}

/// Each label is on at most one version, and DescribeSecret agrees with ListSecretVersionIds.
pub(crate) fn invariant_each_label_is_on_one_version(shown: &ObservedSecret) {
    let mut seen = BTreeSet::new();
    for (id, labels, ..) in &shown.versions {
        for label in labels {
            assert!(seen.insert(label), "{label} is on {id} and on another version");
        }
    }
    let described: BTreeMap<String, BTreeSet<String>> = (shown.description.version_ids_to_stages.iter())
        .map(|(id, labels)| (id.to_string(), labels.iter().map(ToString::to_string).collect()))
        .collect();
    let labelled = shown.versions.iter().filter(|(_, labels, ..)| !labels.is_empty());
    let listed: BTreeMap<_, _> = labelled.map(|(id, labels, ..)| (id.clone(), labels.clone())).collect();
    assert_eq!(described, listed);
}

/// A secret with a value has exactly one AWSCURRENT version.
pub(crate) fn invariant_a_value_means_one_current_version(shown: &ObservedSecret) {
    let expected = usize::from(!shown.versions.is_empty());
    assert_eq!(shown.holders("AWSCURRENT").len(), expected, "{:?}", shown.versions);
}

/// When AWSCURRENT moves, its former version gets AWSPREVIOUS.
pub(crate) fn invariant_previous_is_what_was_current(before: &ObservedSecret, after: &ObservedSecret) {
    let from = before.holders("AWSCURRENT");
    let to = after.holders("AWSCURRENT");
    if !from.is_empty() && from != to {
        assert_eq!(after.holders("AWSPREVIOUS"), from);
    }
}

pub(crate) fn invariant_quotas_hold(shown: &ObservedSecret) {
    let labels = shown.versions.iter().flat_map(|(_, labels, ..)| labels);
    let labels = labels.filter(|label| !["AWSCURRENT", "AWSPENDING", "AWSPREVIOUS"].contains(&label.as_str())).count();
    assert!(labels <= limits::STAGING_LABELS_PER_SECRET, "{labels} labels");
    assert!(shown.versions.len() <= limits::VERSIONS_PER_SECRET, "{} versions", shown.versions.len());
}

/// LastChangedDate increases if and only if the secret changed.
pub(crate) fn invariant_last_changed_date_increases(before: &ObservedSecret, after: &ObservedSecret, changed: bool) {
    let earlier = before.description.last_changed_date;
    let later = after.description.last_changed_date;
    assert!(if changed { earlier < later } else { earlier == later }, "{earlier:?} {later:?} changed: {changed}");
}

/// A recent version survives every step and keeps its creation date.
pub(crate) fn invariant_young_versions_are_kept(before: &ObservedSecret, after: &ObservedSecret, now: Timestamp) {
    for (id, _, created, _) in &before.versions {
        if now.since(*created) <= limits::MIN_VERSION_RETENTION {
            let kept = after.versions.iter().any(|(other, _, at, _)| (other, at) == (id, created));
            assert!(kept, "{id} is missing; it was created at {created:?}");
        }
    }
}

/// A purged secret leaves no visible trace.
pub(crate) async fn invariant_nothing_is_visible_after_purge(world: &World, purged: &[String]) {
    let input = ListSecretsInput { include_planned_deletion: Some(true), ..ListSecretsInput::default() };
    let listed = world.read::<ListSecrets>(input).await.unwrap().secrets;
    for arn in purged {
        assert!(listed.iter().all(|secret| secret.arn.to_string() != *arn), "{arn} is listed");
        assert_eq!(world.describe(arn).await.unwrap_err().code, ErrorCode::ResourceNotFound);
        assert_eq!(world.get(arn).await.unwrap_err().code, ErrorCode::ResourceNotFound);
        let input = ListSecretVersionIdsInput { secret_id: text(arn), ..ListSecretVersionIdsInput::default() };
        assert_eq!(world.read::<ListSecretVersionIds>(input).await.unwrap_err().code, ErrorCode::ResourceNotFound);
    }
}
