use super::*;

fn version(id: &str, labels: &[&str]) -> Arc<Version> {
    let labels = labels.iter().map(|label| (*label).to_owned()).collect();
    Arc::new(Version { id: id.to_owned(), value: "value".into(), labels })
}

fn from_vault(ids: &[&str]) -> Secret {
    let history = ids.iter().map(|id| version(id, &[])).collect();
    Secret { history, lineage: Lineage::Versioned("v".to_owned()), ..Secret::default() }
}

fn from_aws() -> Secret {
    Secret {
        history: vec![version("1", &[]), version("2", &[PREVIOUS, PENDING]), version("3", &[CURRENT, "blue"])],
        staged: vec![version("4", &["green"])],
        lineage: Lineage::Copied(["1", "2", "3", "4"].map(str::to_owned).into()),
        description: Some("database".to_owned()),
        policy: Some("{}".to_owned()),
        ..Secret::default()
    }
}

/// Returns a secret in the cluster whose versions became current in this order.
fn existing(ids: &[&str]) -> Existing {
    let mut existing = Existing::default();
    for id in ids.iter() {
        existing.versions.add(id, &[CURRENT.to_owned()]);
    }
    existing
}

fn apply(secret: &Secret, existing: &mut Existing, step: &Step) {
    match step {
        Step::Create(first) => {
            existing.description.clone_from(&secret.description);
            if let Some(first) = first {
                existing.versions.add(&first.id, &[CURRENT.to_owned()]);
            }
        }
        Step::Put { version, labels, expected_current } => {
            assert!(!existing.versions.ids.contains(&version.id), "{} is written twice", version.id);
            assert_eq!(existing.versions.current(), expected_current.as_ref());
            assert_eq!(existing.policy, secret.policy, "the policy must precede the values");
            existing.versions.add(&version.id, labels);
        }
        Step::MoveLabel { label, to, .. } => existing.versions.move_label(label, to),
        Step::SetPolicy => existing.policy.clone_from(&secret.policy),
        Step::SetDescription | Step::SetTags => panic!("unexpected {step:?}"),
    }
    existing.is_current = existing.versions.current() == secret.current().map(|version| &version.id);
}

fn written(decision: &Decision) -> Vec<&str> {
    let ids = decision.steps.iter().filter_map(|step| match step {
        Step::Create(Some(version)) | Step::Put { version, .. } => Some(version.id.as_str()),
        _ => None,
    });
    ids.collect()
}

#[test]
fn import_resumes_after_any_step() {
    for secret in [from_vault(&["v1", "v2", "v3"]), from_aws()] {
        let steps = decide(&secret, None, OnConflict::Fail).steps;
        for done in 1..=steps.len() {
            let mut cluster = Existing::default();
            steps[..done].iter().for_each(|step| apply(&secret, &mut cluster, step));
            let rest = decide(&secret, Some(&cluster), OnConflict::Fail);
            assert_eq!(rest.steps.len(), steps.len() - done, "{rest:?}");
            rest.steps.iter().for_each(|step| apply(&secret, &mut cluster, step));
            for version in secret.versions() {
                assert!(cluster.versions.ids.contains(&version.id));
                assert!(version.labels.iter().all(|label| cluster.versions.labels[label] == version.id));
            }
            let last = decide(&secret, Some(&cluster), OnConflict::Fail);
            assert_eq!((last.action, last.warnings.len()), (Action::Same, 0));
        }
    }
}

#[test]
fn newer_source_versions_are_not_a_conflict() {
    let decision = decide(&from_vault(&["v4", "v5"]), Some(&existing(&["v1"])), OnConflict::Fail);
    assert_eq!((decision.action, written(&decision)), (Action::Update, vec!["v4", "v5"]));
}

#[test]
fn changes_in_the_cluster_are_conflicts() {
    let secret = from_vault(&["v1", "v2"]);
    // A newer local value, a local rollback, and a secret without a value.
    for cluster in [existing(&["v1", "local"]), existing(&["v2", "v1"]), existing(&[])] {
        for (on_conflict, action) in [(OnConflict::Fail, Action::Fail), (OnConflict::Skip, Action::Skip)] {
            let decision = decide(&secret, Some(&cluster), on_conflict);
            assert_eq!((decision.action, decision.steps.len()), (action, 0));
        }
        assert_eq!(decide(&secret, Some(&cluster), OnConflict::Update).action, Action::Update);
    }
}

#[test]
fn overwriting_never_makes_an_outdated_value_current() {
    let decision = decide(&from_vault(&["v1", "v2"]), Some(&existing(&["local"])), OnConflict::Update);
    assert_eq!((written(&decision), decision.warnings.len()), (vec!["v2"], 1));
}

#[test]
fn rotated_and_deleted_secrets_are_never_changed() {
    for cluster in [Existing { is_rotated: true, ..existing(&["v1"]) }, Existing { is_deleted: true, ..existing(&[]) }]
    {
        assert_eq!(decide(&from_vault(&["v2"]), Some(&cluster), OnConflict::Update).action, Action::Fail);
    }
}

#[test]
fn metadata_is_only_overwritten_on_request() {
    let cluster = Existing { is_current: true, ..existing(&["local"]) };
    let kept = decide(&from_aws(), Some(&cluster), OnConflict::Fail);
    assert_eq!(kept.action, Action::Same);
    assert!(kept.warnings[0].contains("description, resource policy, staging labels"), "{kept:?}");
    let updated = decide(&from_aws(), Some(&cluster), OnConflict::Update);
    assert!(matches!(updated.steps[..2], [Step::SetDescription, Step::SetPolicy]), "{updated:?}");
    assert_eq!(written(&updated), ["4"]);
}

#[test]
fn reused_version_id_is_a_conflict() {
    let decision = decide(&from_aws(), Some(&existing(&["3"])), OnConflict::Update);
    assert!(decision.reason.unwrap().contains("same version ID"));
}

#[test]
fn unrelated_empty_secret_is_a_conflict() {
    let plain = Secret { history: vec![version("1", &[CURRENT])], description: None, policy: None, ..from_aws() };
    assert_eq!(decide(&plain, Some(&existing(&[])), OnConflict::Fail).action, Action::Update);
    let labeled = Secret { history: vec![version("1", &[CURRENT, "blue"])], policy: None, ..from_aws() };
    let created = Existing { description: labeled.description.clone(), ..existing(&[]) };
    assert_eq!(decide(&labeled, Some(&created), OnConflict::Fail).action, Action::Update);
    let with_policy = Existing { policy: Some(r#"{"Statement":[]}"#.to_owned()), ..created.clone() };
    assert!(may_be_unfinished(&labeled, &with_policy), "the policy must be read");
    let with_tag = Existing { tags: vec![("access".to_owned(), "all".to_owned())], ..created.clone() };
    for (secret, cluster) in [
        (&from_vault(&["v1"]), &existing(&[])),
        (&labeled, &with_policy),
        (&from_aws(), &with_policy),
        (&from_aws(), &with_tag),
        (&Secret { description: None, ..from_aws() }, &created),
    ] {
        let decision = decide(secret, Some(cluster), OnConflict::Skip);
        assert_eq!((decision.action, decision.steps.len()), (Action::Skip, 0), "{cluster:?}");
        assert_eq!(decide(secret, Some(cluster), OnConflict::Update).action, Action::Update);
    }
}

#[test]
fn rollback_of_an_unversioned_import_is_a_conflict() {
    let secret = Secret { lineage: Lineage::Unversioned("v".to_owned()), ..from_vault(&["v-random"]) };
    let cluster = existing(&["v-a", "v-b", "v-a"]);
    assert_eq!(written(&decide(&secret, Some(&cluster), OnConflict::Fail)), ["v-random"]);
    let cluster = Existing { rolled_back: Some("v-b".to_owned()), ..cluster };
    assert_eq!(decide(&secret, Some(&cluster), OnConflict::Fail).action, Action::Fail);
    let forced = decide(&secret, Some(&cluster), OnConflict::Update);
    assert!(matches!(&forced.steps[..], [Step::MoveLabel { to, .. }] if to == "v-b"), "{forced:?}");
}

#[test]
fn versions_older_than_the_current_one_are_not_written() {
    for (secret, cluster, expected) in [
        // The source has deleted the cluster's current version.
        (from_vault(&["v3", "v4", "v6"]), &["v5"][..], &["v6"][..]),
        (from_vault(&["v3", "v4", "v6", "v10"]), &["v3", "v5"], &["v6", "v10"]),
        // The source secret was created again, so its numbers have restarted.
        (from_vault(&["v-new-1", "v-new-2"]), &["v-old-5"], &["v-new-2"]),
        // The age of a version that only has a custom label is unknown.
        (from_aws(), &["4"], &["3"]),
    ] {
        assert_eq!(written(&decide(&secret, Some(&existing(cluster)), OnConflict::Fail)), expected);
    }
}

#[test]
fn promotion_in_the_source_is_followed_but_a_local_rollback_is_not_undone() {
    let history = vec![version("1", &[PREVIOUS]), version("2", &[CURRENT, PENDING])];
    let secret = Secret { history, staged: Vec::new(), description: None, policy: None, ..from_aws() };
    let mut cluster = existing(&["1"]);
    cluster.versions.add("2", &[PENDING.to_owned()]);
    decide(&secret, Some(&cluster), OnConflict::Fail).steps.iter().for_each(|step| apply(&secret, &mut cluster, step));
    assert!(cluster.is_current);
    apply(&secret, &mut cluster, &Step::MoveLabel { label: CURRENT.to_owned(), from: None, to: "1".to_owned() });
    assert_eq!(decide(&secret, Some(&cluster), OnConflict::Fail).action, Action::Fail);
}
