//! Replicas: contents, rejected operations, removal and promotion.

use state::{
    AddReplicas, Applied, Command, DeleteMode, DeleteSecret, Outcome, Proposal, PutResourcePolicy, Refusal,
    RegionStatus, RemoveRegionsFromReplication, ReplicaRegion, ReplicaStatus, ReplicateSecretToRegions, Secret,
    StopReplicationToReplica, Touch,
};
use types::{ErrorCode, ProposalId, Region, SecretArn, Timestamp, ValueKind};

use crate::records::{rebuilt, records_of, write};
use crate::support::node::{Node, name, namespace_of, refused, sealed, token};

const WEST: &str = "us-west-2";
const EUROPE: &str = "eu-west-1";
const REFUSED: &str = "Operation not permitted on a replica secret. Call must be made in primary secret's region.";

fn add(regions: &[&str], force: Option<Vec<SecretArn>>) -> AddReplicas {
    let to = |region: &&str| ReplicaRegion {
        region: Region::parse(region).unwrap(),
        kms_key_id: None,
        key_alias: None,
        wraps: None,
        lacks_key: false,
    };
    AddReplicas { regions: regions.iter().map(to).collect(), force }
}

fn secret<'a>(node: &'a Node, region: &str, secret: &str) -> &'a Secret {
    node.state.secret_named(&namespace_of(region), &name(secret)).unwrap()
}

fn replicate(node: &mut Node, secret: &str, regions: &[&str], force: bool) -> Outcome {
    let target = node.secret(secret).arn.clone();
    let there = |region: &&str| node.state.secret_named(&namespace_of(region), &name(secret));
    let force = force.then(|| regions.iter().filter_map(there).map(|secret| secret.arn.clone()).collect());
    node.run(Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target, add: add(regions, force) }))
}

fn remove(node: &mut Node, secret: &str, regions: &[&str]) -> Outcome {
    let target = node.secret(secret).arn.clone();
    let regions = regions.iter().map(|region| Region::parse(region).unwrap()).collect();
    node.run(Command::RemoveRegionsFromReplication(RemoveRegionsFromReplication { target, regions }))
}

fn promote(node: &mut Node, region: &str, name: &str) -> Outcome {
    let target = secret(node, region, name).arn.clone();
    node.run(Command::StopReplicationToReplica(StopReplicationToReplica { target }))
}

/// Adds a replica's missing wrapped keys for all versions except the oldest.
fn wrap_newer(node: &mut Node, region: &str, name: &str) {
    let replica = secret(node, region, name);
    let newer = replica.versions.iter().skip(1).map(|entry| &entry.version);
    let wrap = |version: &std::sync::Arc<state::Version>| {
        let from = version.value.as_ref().unwrap().wrapped_by();
        state::ReplicaWrap { part: version.part, from, wrapped_key: (*b"theirs").into() }
    };
    let wraps: Vec<_> = newer.map(wrap).collect();
    let command = state::WrapForReplica { replica: replica.uid, by: wraps[0].from, wraps };
    node.run(Command::WrapForReplica(command)).unwrap();
}

fn statuses(outcome: &Outcome) -> Vec<(&str, ReplicaStatus)> {
    let Ok(Applied::Replicated { regions, .. }) = outcome else { panic!("{outcome:?}") };
    regions.iter().map(|RegionStatus { region, status, .. }| (region.as_str(), *status)).collect()
}

/// Returns a node with secret `a`, which has one version and a replica in `WEST`.
fn replicated() -> Node {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    assert_eq!(statuses(&replicate(&mut node, "a", &[WEST], false)), [(WEST, ReplicaStatus::InSync)]);
    node
}

fn create_in(node: &mut Node, region: &str, secret: &str, value: &str) {
    let mut command = node.create_command(secret, "9", Some(value));
    command.namespace = namespace_of(region);
    command.arn = SecretArn::new(&command.namespace, &command.name, "others");
    node.run(Command::CreateSecret(command)).unwrap();
}

#[test]
fn primary_write_reaches_all_regions_atomically() {
    let mut node = replicated();
    replicate(&mut node, "a", &[EUROPE], false).unwrap();
    node.put("a", "2", "w", "AWSCURRENT blue").unwrap();
    for region in [WEST, EUROPE] {
        let primary = node.secret("a");
        let replica = secret(&node, region, "a");
        assert_eq!((&replica.labels, replica.versions.len()), (&primary.labels, 2));
        assert!(replica.versions == primary.versions && replica.last_changed == primary.last_changed);
        assert_eq!(replica.arn.as_str(), primary.arn.as_str().replace("us-east-1", region));
        assert!(node.state.secret_by_arn(&replica.arn).is_some_and(|found| **found == *replica));
        assert!(node.state.is_replica(replica) && node.state.primary_region(replica).unwrap().as_str() == "us-east-1");
        let version = replica.versions.last().unwrap().version.as_ref();
        assert_eq!(node.state.sealed_under(replica, version), &primary.arn);
    }
}

#[test]
fn replica_rejects_writes() {
    let mut node = replicated();
    let arn = secret(&node, WEST, "a").arn.clone();
    let before = records_of(&node.state);
    let commands = [
        Command::PutSecretValue(state::PutSecretValue {
            target: arn.clone(),
            token: token("2"),
            value: sealed("w", ValueKind::String, 9),
            stages: Vec::new(),
            expected_current: None,
        }),
        Command::DeleteSecret(DeleteSecret { target: arn.clone(), mode: DeleteMode::Force, expected_current: None }),
        Command::RestoreSecret(state::RestoreSecret { target: arn.clone(), resume_rotation: false }),
        Command::TagResource(state::TagResource { target: arn.clone(), tags: Vec::new() }),
        Command::PutResourcePolicy(PutResourcePolicy { target: arn.clone(), policy: "{}".into() }),
        Command::ReplicateSecretToRegions(ReplicateSecretToRegions {
            target: arn.clone(),
            add: add(&[EUROPE], Some(Vec::new())),
        }),
        Command::RemoveRegionsFromReplication(RemoveRegionsFromReplication { target: arn, regions: Vec::new() }),
    ];
    for command in commands {
        let kind = command.kind();
        let outcome = node.run(command);
        assert_eq!(refused(&outcome), (ErrorCode::InvalidParameter, REFUSED), "{kind}");
    }
    let secrets = |records: &crate::records::Records| records.keys().filter(|key| key.kind as u8 == 6).count();
    assert_eq!(secrets(&records_of(&node.state)), secrets(&before));
}

#[test]
fn name_collision_fails_unless_forced() {
    let mut node = Node::new();
    create_in(&mut node, WEST, "a", "other");
    node.create("a", "1", Some("v")).unwrap();
    let changed = node.secret("a").last_changed;
    assert_eq!(statuses(&replicate(&mut node, "a", &[WEST], false)), [(WEST, ReplicaStatus::NameTaken)]);
    assert!(node.secret("a").last_changed > changed && !node.state.is_replica(secret(&node, WEST, "a")));
    // Retrying changes nothing.
    let changed = node.secret("a").last_changed;
    replicate(&mut node, "a", &[WEST], false).unwrap();
    assert_eq!(node.secret("a").last_changed, changed);
    assert_eq!(statuses(&replicate(&mut node, "a", &[WEST], true)), [(WEST, ReplicaStatus::InSync)]);
    assert!(node.state.is_replica(secret(&node, WEST, "a")));
    let changed = node.secret("a").last_changed;
    replicate(&mut node, "a", &[WEST], true).unwrap();
    assert_eq!(node.secret("a").last_changed, changed);
}

/// Overwriting a secret requires permission to delete it. The command therefore fails with Conflict if a different
/// secret now has the name, or if the secret's policy or tags have changed.
#[test]
fn force_overwrites_only_authorized_secrets() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    // Each command needs its own proposal ID, because other proposals are applied in between.
    let over = |node: &Node, id: u8, force: &[&SecretArn]| {
        let add = add(&[WEST], Some(force.iter().map(|arn| (*arn).clone()).collect()));
        let target = node.secret("a").arn.clone();
        let command = Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target, add });
        Proposal { id: ProposalId([id; 16]), ..node.proposal(command) }
    };
    let unseen = over(&node, 1, &[]);
    create_in(&mut node, WEST, "a", "other");
    assert_eq!(node.apply(unseen), Err(Refusal::Conflict));
    let mut create = node.create_command("b", "1", Some("v"));
    create.add_replicas = add(&[WEST], Some(Vec::new()));
    create_in(&mut node, WEST, "b", "other");
    assert_eq!(node.run(Command::CreateSecret(create)), Err(Refusal::Conflict));

    let target = secret(&node, WEST, "a").arn.clone();
    let decided = over(&node, 2, &[&target]);
    node.run(Command::PutResourcePolicy(PutResourcePolicy { target: target.clone(), policy: "{}".into() })).unwrap();
    assert_eq!(node.apply(decided), Err(Refusal::Conflict));
    assert!(!node.state.is_replica(secret(&node, WEST, "a")));
    let again = over(&node, 3, &[&target]);
    assert_eq!(statuses(&node.apply(again)), [(WEST, ReplicaStatus::InSync)]);
}

#[test]
fn force_never_overwrites_replicated_secrets() {
    let mut node = replicated();
    create_in(&mut node, EUROPE, "a", "other");
    let target = secret(&node, EUROPE, "a").arn.clone();
    let outcome = node.run(Command::ReplicateSecretToRegions(ReplicateSecretToRegions {
        target,
        add: add(&[WEST, "us-east-1"], Some(Vec::new())),
    }));
    assert_eq!(statuses(&outcome), [(WEST, ReplicaStatus::NameTaken), ("us-east-1", ReplicaStatus::NameTaken)]);
}

#[test]
fn replicated_secret_cannot_be_deleted() {
    let mut node = replicated();
    for mode in [DeleteMode::Force, DeleteMode::Window { days: 7 }] {
        let target = node.secret("a").arn.clone();
        assert_eq!(
            node.run(Command::DeleteSecret(DeleteSecret { target, mode, expected_current: None })),
            Err(Refusal::Conflict)
        );
    }
    assert_eq!(statuses(&remove(&mut node, "a", &[EUROPE, WEST])), []);
    assert!(node.state.secret_named(&namespace_of(WEST), &name("a")).is_none());
    let changed = node.secret("a").last_changed;
    remove(&mut node, "a", &[WEST]).unwrap();
    assert_eq!(node.secret("a").last_changed, changed);
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    let outcome = replicate(&mut node, "a", &[WEST], false);
    assert_eq!(refused(&outcome).0, ErrorCode::InvalidRequest);
}

#[test]
fn promotion_keeps_versions_wrapped_for_region() {
    let mut node = replicated();
    for version in 2..5 {
        node.put("a", &version.to_string(), "w", "AWSCURRENT").unwrap();
    }
    let arn = node.secret("a").arn.clone();
    let policy = "{}";
    node.run(Command::PutResourcePolicy(PutResourcePolicy { target: arn.clone(), policy: policy.into() })).unwrap();
    let changed = node.secret("a").last_changed;
    assert_eq!(promote(&mut node, WEST, "a"), Err(Refusal::Conflict), "AWSCURRENT would stay under the primary's key");
    wrap_newer(&mut node, WEST, "a");
    promote(&mut node, WEST, "a").unwrap();
    assert!(node.secret("a").last_changed > changed && node.state.replication(node.secret("a")).is_empty());
    let promoted = secret(&node, WEST, "a");
    assert!(!node.state.is_replica(promoted) && node.state.primary_region(promoted).is_none());
    assert_eq!((promoted.versions.len(), &promoted.labels), (3, &node.secret("a").labels));
    assert_eq!(node.state.resource_policy(promoted).map(AsRef::as_ref), Some(policy));
    for entry in promoted.versions.iter() {
        assert_eq!(node.state.sealed_under(promoted, &entry.version), &arn);
        assert_eq!(promoted.namespace_of_token(&entry.version.id), node.secret("a").namespace);
    }
    // The promoted secret survives with its own copy of the values.
    let own = promoted.arn.clone();
    let uid = promoted.uid;
    assert_eq!(refused(&promote(&mut node, WEST, "a")).0, ErrorCode::InvalidParameter);
    let put = state::PutSecretValue {
        target: own.clone(),
        token: token("7"),
        value: sealed("mine", ValueKind::String, 77),
        stages: crate::support::node::labels("AWSCURRENT"),
        expected_current: None,
    };
    node.run(Command::PutSecretValue(put)).unwrap();
    let promoted = secret(&node, WEST, "a");
    let newest = promoted.versions.last().unwrap();
    assert_eq!((node.state.sealed_under(promoted, &newest.version), promoted.uid), (&own, uid));
    assert_eq!(node.secret("a").versions.len(), 4);
    assert!(rebuilt(records_of(&node.state)).unwrap() == node.state);
    // A primary cannot be promoted.
    replicate(&mut node, "a", &[EUROPE], false).unwrap();
    let outcome = promote(&mut node, "us-east-1", "a");
    assert_eq!(refused(&outcome).0, ErrorCode::InvalidParameter);
}

#[test]
fn access_dates_are_per_region() {
    let mut node = replicated();
    let day = Timestamp::from_millis(node.now.as_millis()).start_of_day();
    let access = state::Access { secret: secret(&node, WEST, "a").uid, part: 0 };
    let changed = node.secret("a").last_changed;
    node.run(Command::Touch(Touch { day, entries: vec![access, state::Access { part: 99, ..access }] })).unwrap();
    let primary = node.secret("a");
    let replica = secret(&node, WEST, "a");
    assert_eq!((replica.last_accessed, replica.versions[0].last_accessed), (Some(day), Some(day)));
    assert_eq!((primary.last_accessed, primary.versions[0].last_accessed), (None, None));
    assert_eq!((primary.last_changed, replica.last_changed), (changed, changed));
    assert_eq!(node.state.replication(primary)[0].last_accessed, Some(day));
    node.put("a", "2", "w", "AWSCURRENT").unwrap();
    assert_eq!(secret(&node, WEST, "a").versions[0].last_accessed, Some(day));
}

#[test]
fn checkpoint_stores_only_replica_specific_data() {
    let mut node = replicated();
    let checkpoint = node.state.clone();
    let mut store = records_of(&checkpoint);
    node.put("a", "2", "w", "AWSCURRENT").unwrap();
    let touches_replica = |change: &state::Change| {
        let (state::Change::Add(key, _) | state::Change::Update(key, _) | state::Change::Remove(key)) = change;
        key.kind == state::RecordKind::Replica
    };
    assert!(!node.state.changes_since(&checkpoint).any(|change| touches_replica(&change)));
    write(&mut store, node.state.changes_since(&checkpoint).collect());
    assert!(rebuilt(store).unwrap() == node.state);
}

#[test]
fn create_with_replicas_is_idempotent() {
    let mut node = Node::new();
    let command =
        state::CreateSecret { add_replicas: add(&[WEST, EUROPE], None), ..node.create_command("a", "1", Some("v")) };
    for _ in 0..2 {
        let outcome = node.run(Command::CreateSecret(command.clone()));
        assert_eq!(statuses(&outcome), [(WEST, ReplicaStatus::InSync), (EUROPE, ReplicaStatus::InSync)]);
    }
    // In a replica's region the name is in use, even for the request that created the replica.
    let mut again = command;
    again.namespace = namespace_of(WEST);
    let outcome = node.run(Command::CreateSecret(again));
    assert_eq!(refused(&outcome).0, ErrorCode::ResourceExists);
}

#[test]
fn removal_leaves_tombstone_but_promotion_does_not() {
    let mut node = Node::new();
    node.run(Command::BeginHistory(state::BeginHistory { id: [1; 16] })).unwrap();
    node.create("a", "1", Some("v")).unwrap();
    node.create("b", "1", None).unwrap();
    for name in ["a", "b"] {
        replicate(&mut node, name, &[WEST], false).unwrap();
        // The values are new in `WEST`, so watchers there must be notified.
        assert_eq!(secret(&node, WEST, name).value_changed_at, node.index);
    }
    let arn = secret(&node, WEST, "a").arn.clone();
    remove(&mut node, "a", &[WEST]).unwrap();
    let removed = node.index;
    promote(&mut node, WEST, "b").unwrap();
    assert_eq!(secret(&node, WEST, "b").changed_at, node.index);
    let gone: Vec<_> = node.state.tombstones_after(0).map(|gone| (gone.arn.clone(), gone.index)).collect();
    assert_eq!(gone, [(arn, removed)]);
}
