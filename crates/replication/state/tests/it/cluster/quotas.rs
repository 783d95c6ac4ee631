//! Quotas: `apply` enforces the values in the state, and lowering a quota deletes nothing.

use state::{
    AddReplicas, Command, CreateSecret, KeyChange, KeyRefusal, Outcome, Quota, Record, RecordKind, Refusal,
    ReplicaRegion, ReplicateSecretToRegions, RotationKind, SetQuota, TagResource,
};
use types::{ErrorCode, Region, Tag};

use crate::records::{edited, rebuilt, records_of, write};
use crate::support::kms::{create_key_command, grant, refused_by_key, rotate, terms};
use crate::support::node::{HOUR_MS, Node, refused, token};

fn set(node: &mut Node, quota: Quota, value: usize) {
    node.run(Command::SetQuota(SetQuota { quota, value })).unwrap();
    assert_eq!(node.state.quota(quota), value);
}

fn tags(count: usize) -> Vec<Tag> {
    (0..count).map(|number| Tag { key: number.to_string().into(), value: "".into() }).collect()
}

#[test]
fn quota_has_default_and_bounds() {
    let mut node = Node::at_newest_level();
    for quota in Quota::ALL.iter().copied() {
        assert_eq!(node.state.quota(quota), quota.default_value());
        let (lowest, highest) = quota.bounds().into_inner();
        for value in [Some(highest + 1), Some(usize::MAX), lowest.checked_sub(1)].into_iter().flatten() {
            let outcome = node.run(Command::SetQuota(SetQuota { quota, value }));
            assert_eq!(refused(&outcome).0, ErrorCode::InvalidParameter, "{quota:?} {value}");
            assert_eq!(node.state.quota(quota), quota.default_value());
        }
        set(&mut node, quota, lowest);
        set(&mut node, quota, highest);
        set(&mut node, quota, quota.default_value());
    }
}

#[test]
fn set_quota_before_bootstrap_conflicts() {
    let mut node = Node::empty();
    let outcome = node.run(Command::SetQuota(SetQuota { quota: Quota::TagsPerKey, value: 7 }));
    assert_eq!(outcome, Err(Refusal::Conflict));
}

#[test]
fn quota_change_keeps_decisions_valid() {
    let mut node = Node::new();
    let earlier = node.state.clone();
    let command = node.create_command("a", "1", Some("v"));
    let mut proposal = node.proposal(Command::CreateSecret(command));
    proposal.id.0[15] = 77;
    set(&mut node, Quota::VersionsPerSecret, 10);
    assert!(node.state.is_authorization_unchanged(&earlier));
    node.apply(proposal).unwrap();
}

#[test]
fn first_override_creates_single_quota_record() {
    let mut node = Node::new();
    let mut store = records_of(&node.state);
    let is_quotas = |key: &&state::RecordKey| key.kind == RecordKind::Quotas;
    assert_eq!(store.keys().filter(is_quotas).count(), 0);
    for value in [30, 30, 20] {
        let before = node.state.clone();
        set(&mut node, Quota::VersionsPerSecret, value);
        set(&mut node, Quota::TagsPerKey, 9);
        write(&mut store, node.state.changes_since(&before).collect());
        assert_eq!(store.keys().filter(is_quotas).count(), 1);
        let built = rebuilt(store.clone()).unwrap();
        assert_eq!(built, node.state);
        assert_eq!((built.quota(Quota::VersionsPerSecret), built.quota(Quota::TagsPerSecret)), (value, 50));
    }
    let emptied = edited(&node.state, |_, record| {
        if let Record::Quotas(quotas) = record {
            *quotas = std::sync::Arc::default();
        }
    });
    assert_eq!(emptied.unwrap_err().why, "contains no quotas");
}

#[test]
fn lowered_version_quota_applies_on_next_put() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    for version in 2..=20 {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    set(&mut node, Quota::VersionsPerSecret, 10);
    assert_eq!(node.secret("a").versions.len(), 20);
    let before = node.secret("a").clone();
    let (code, message) = {
        let outcome = node.put("a", "more", "v", "AWSCURRENT");
        let (code, message) = refused(&outcome);
        (code, message.to_owned())
    };
    assert_eq!(code, ErrorCode::LimitExceeded);
    assert!(message.contains("can have 10 versions"), "{message}");
    assert_eq!(*node.secret("a"), before);
    // A change that needs no new version still succeeds.
    node.move_stage("a", "mine", "3", "").unwrap();

    node.pass(24 * HOUR_MS + 1);
    node.put("a", "more", "v", "AWSCURRENT").unwrap();
    let secret = node.secret("a");
    assert_eq!(secret.versions.len(), 10);
    assert!(secret.version(&token("3")).is_some(), "a labelled version is gone");
    assert!(secret.version(&token("4")).is_none());

    set(&mut node, Quota::VersionsPerSecret, 200);
    // There is capacity for 190 more versions, and 8 old unlabelled versions can be evicted.
    for version in 21..=218 {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    assert_eq!(node.secret("a").versions.len(), 200);
    assert_eq!(refused(&node.put("a", "past", "v", "AWSCURRENT")).0, ErrorCode::LimitExceeded);
}

#[test]
fn existing_labels_move_under_lowered_quota() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.put("a", "2", "v", "one two three four").unwrap();
    set(&mut node, Quota::LabelsPerSecret, 3);
    assert_eq!(refused(&node.put("a", "3", "v", "five")).0, ErrorCode::LimitExceeded);
    assert_eq!(refused(&node.move_stage("a", "five", "1", "")).0, ErrorCode::LimitExceeded);
    node.put("a", "3", "v", "one two").unwrap();
    node.move_stage("a", "three", "3", "2").unwrap();
    assert_eq!(node.secret("a").labels.len(), 5);
    node.put("a", "4", "v", "AWSCURRENT").unwrap();
    set(&mut node, Quota::LabelsPerSecret, 5);
    node.put("a", "5", "v", "five").unwrap();
}

#[test]
fn tag_quota_applies_to_create_and_tag() {
    let mut node = Node::new();
    let create = |node: &mut Node, name: &str, count: usize| {
        let command = CreateSecret { tags: tags(count), ..node.create_command(name, "1", None) };
        node.run(Command::CreateSecret(command))
    };
    assert_eq!(
        refused(&create(&mut node, "past", 51)),
        (ErrorCode::InvalidRequest, "The request included too many tags.")
    );
    create(&mut node, "a", 50).unwrap();
    set(&mut node, Quota::TagsPerSecret, 4);
    let tag = |node: &mut Node, count: usize| {
        let target = node.secret("a").arn.clone();
        node.run(Command::TagResource(TagResource { target, tags: tags(count) }))
    };
    tag(&mut node, 50).unwrap();
    assert_eq!(refused(&tag(&mut node, 51)), (ErrorCode::InvalidRequest, "The request included too many tags."));
    assert_eq!(refused(&create(&mut node, "b", 5)).0, ErrorCode::InvalidRequest);
    // A retry succeeds even though a new request would now be rejected.
    create(&mut node, "a", 50).unwrap();
    set(&mut node, Quota::TagsPerSecret, 60);
    tag(&mut node, 60).unwrap();
}

#[test]
fn regional_secret_quota_counts_replicas() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.create("b", "1", Some("v")).unwrap();
    set(&mut node, Quota::SecretsPerRegion, 2);
    let outcome = node.create("c", "1", None);
    assert_eq!(refused(&outcome).0, ErrorCode::LimitExceeded);
    // A retry still succeeds.
    node.create("b", "1", Some("v")).unwrap();
    replicate(&mut node, "a", &["us-west-2"]).unwrap();
    replicate(&mut node, "b", &["us-west-2"]).unwrap();
    set(&mut node, Quota::SecretsPerRegion, 3);
    node.create("c", "1", Some("v")).unwrap();
    set(&mut node, Quota::SecretsPerRegion, 2);
    let before = node.state.secret_count();
    assert_eq!(refused(&replicate(&mut node, "c", &["us-west-2"])).0, ErrorCode::InvalidParameter);
    assert_eq!(refused(&replicate(&mut node, "c", &["eu-west-1", "us-west-2"])).0, ErrorCode::InvalidParameter);
    assert!(node.state.replication(node.secret("c")).is_empty(), "the command was partially applied");
    replicate(&mut node, "a", &["us-west-2"]).unwrap();
    assert_eq!(node.state.secret_count(), before);
}

fn replicate(node: &mut Node, secret: &str, regions: &[&str]) -> Outcome {
    let target = node.secret(secret).arn.clone();
    let to = |region: &&str| ReplicaRegion {
        region: Region::parse(region).unwrap(),
        kms_key_id: None,
        key_alias: None,
        wraps: None,
        lacks_key: false,
    };
    let add = AddReplicas { regions: regions.iter().map(to).collect(), force: None };
    node.run(Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target, add }))
}

#[test]
fn replica_quota_is_enforced() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    set(&mut node, Quota::ReplicasPerSecret, 1);
    let outcome = replicate(&mut node, "a", &["eu-west-1", "us-west-2"]);
    assert_eq!(refused(&outcome).0, ErrorCode::InvalidParameter);
    replicate(&mut node, "a", &["us-west-2", "us-west-2"]).unwrap();
    assert_eq!(refused(&replicate(&mut node, "a", &["eu-west-1"])).0, ErrorCode::InvalidParameter);
    set(&mut node, Quota::ReplicasPerSecret, 0);
    replicate(&mut node, "a", &["us-west-2"]).unwrap();
    assert_eq!(node.state.replication(node.secret("a")).len(), 1);
}

#[test]
fn key_quotas_are_enforced() {
    let mut node = Node::new();
    let [one, other] = [1, 2].map(|number| node.create_key(number));
    node.create_alias("a", one).unwrap();
    node.create_alias("b", one).unwrap();
    node.change_key(one, KeyChange::Tag(tags(3))).unwrap();
    node.change_key(one, rotate(2, RotationKind::OnDemand)).unwrap();
    for (quota, value) in [
        (Quota::KeysPerRegion, 1),
        (Quota::AliasesPerKey, 1),
        (Quota::GrantsPerKey, 0),
        (Quota::TagsPerKey, 2),
        (Quota::OnDemandRotationsPerKey, 1),
        (Quota::KeyPolicyBytes, 1_024),
    ] {
        set(&mut node, quota, value);
    }
    let policy = |bytes: usize| KeyChange::Policy(format!("{{}}{}", " ".repeat(bytes - 2)).into());
    let grant = grant(1, &terms(None, "a", None));
    let create = node.run(Command::CreateKey(create_key_command(3)));
    let refusals = [
        (create, KeyRefusal::KeyQuota),
        (node.create_alias("c", one), KeyRefusal::AliasQuota),
        (node.change_key(one, grant.clone()), KeyRefusal::GrantQuota),
        (node.change_key(one, KeyChange::Tag(tags(4))), KeyRefusal::TagQuota),
        (node.change_key(one, rotate(3, RotationKind::OnDemand)), KeyRefusal::OnDemandRotationQuota),
        (node.change_key(one, policy(1_025)), KeyRefusal::PolicyTooLong),
    ];
    for (outcome, refusal) in refusals {
        assert_eq!(refused_by_key(&outcome), refusal);
    }
    // Existing resources remain, and requests within the quotas succeed.
    node.change_key(one, KeyChange::Tag(tags(3))).unwrap();
    node.change_key(one, policy(1_024)).unwrap();
    node.create_alias("c", other).unwrap();
    set(&mut node, Quota::KeysPerRegion, 4);
    set(&mut node, Quota::GrantsPerKey, 1);
    set(&mut node, Quota::OnDemandRotationsPerKey, 2);
    node.run(Command::CreateKey(create_key_command(3))).unwrap();
    node.change_key(one, grant).unwrap();
    node.change_key(one, rotate(3, RotationKind::OnDemand)).unwrap();
}
