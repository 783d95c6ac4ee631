//! Tests of replica keys: a change to one region's key affects only that region.

use super::*;

const HOME: &str = "us-east-1";
pub(super) const OTHER_REGION: &str = "eu-central-1";
const FAR: &str = "us-west-2";

/// Returns a cluster that also serves a third region.
fn world() -> World {
    let mut world = World::new();
    std::sync::Arc::make_mut(&mut world.pipeline.configured_regions).push(region(FAR));
    world
}

pub(super) fn switch_region(world: &mut World, to: &str) {
    world.caller.region = region(to);
}

async fn key_in(world: &mut World, there: &str) -> KeyMetadata {
    let before = std::mem::replace(&mut world.caller.region, region(there));
    let key = new_key(world).await;
    world.caller.region = before;
    key
}

async fn replicate(world: &World, name: &str, to: &str, key: Option<&str>) -> Result<(), ApiError> {
    let to = ReplicaRegionInput { region: text(to), kms_key_id: key.and_then(text) };
    let input = ReplicateSecretToRegionsInput {
        secret_id: text(name),
        add_replica_regions: Some(vec![to]),
        ..Default::default()
    };
    let response = world.write::<ReplicateSecretToRegions>(input).await?;
    assert!(
        response.replication_status.iter().all(|there| there.status == "InSync"),
        "{:?}",
        response.replication_status
    );
    Ok(())
}

async fn promote(world: &World, name: &str) -> Result<(), ApiError> {
    world.write::<StopReplicationToReplica>(StopReplicationToReplicaInput { secret_id: text(name) }).await.map(drop)
}

/// Creates a secret with three versions under a key in the home region, and a replica under a key in another region.
pub(super) async fn replicated() -> (World, KeyMetadata, KeyMetadata) {
    let mut world = world();
    let here = new_key(&world).await;
    let there = key_in(&mut world, OTHER_REGION).await;
    create_secret_with_key(&world, "s", &here.key_id).await.unwrap();
    for version in ["v2", "v3"] {
        world.put("s", &token(version), version, &[]).await.unwrap();
    }
    replicate(&world, "s", OTHER_REGION, Some(&there.arn)).await.unwrap();
    (world, here, there)
}

/// Returns the result of reading each version of `s` in a region, oldest first.
async fn reads(world: &mut World, at: &str) -> Vec<Option<ErrorCode>> {
    let before = std::mem::replace(&mut world.caller.region, region(at));
    let mut reads = Vec::new();
    for version in ["first", "v2", "v3", "v4"] {
        match world.get_version("s", Some(&token(version)), None).await {
            Err(error) if error.code == ErrorCode::ResourceNotFound => {}
            read => reads.push(code(read)),
        }
    }
    world.caller.region = before;
    reads
}

const SHUT: Option<ErrorCode> = Some(ErrorCode::DecryptionFailure);

#[tokio::test]
async fn disabled_key_blocks_only_its_region() {
    let (mut world, here, there) = replicated().await;
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    for at in [HOME, OTHER_REGION] {
        assert_eq!(reads(&mut world, at).await, [None; 4], "{at}");
    }
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!((reads(&mut world, HOME).await, reads(&mut world, OTHER_REGION).await), (vec![SHUT; 4], vec![None; 4]));
    enable(&world, &here.key_id).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!((reads(&mut world, HOME).await, reads(&mut world, OTHER_REGION).await), (vec![None; 4], vec![SHUT; 4]));
    // Listings show the key that decrypts a version in the request's region.
    assert_eq!(keys_of_versions(&world, "s").await, vec![vec![there.arn.clone()]; 4]);
    assert_eq!(world.describe("s").await.unwrap().kms_key_id, Some(there.arn));
    switch_region(&mut world, HOME);
    assert_eq!(keys_of_versions(&world, "s").await, vec![vec![here.arn]; 4]);
}

#[tokio::test]
async fn create_wraps_data_key_for_every_replica() {
    let mut world = world();
    let here = new_key(&world).await;
    let there = key_in(&mut world, OTHER_REGION).await;
    let far = key_in(&mut world, FAR).await;
    let to = |at: &str, key: &KeyMetadata| ReplicaRegionInput { region: text(at), kms_key_id: text(&key.arn) };
    let input = CreateSecretInput {
        name: text("s"),
        client_request_token: text(&token("first")),
        secret_string: crate::tests::support::world::bytes("one"),
        kms_key_id: text(&here.key_id),
        add_replica_regions: Some(vec![to(OTHER_REGION, &there), to(FAR, &far)]),
        ..Default::default()
    };
    world.write::<CreateSecret>(input).await.unwrap();
    disable(&world, &here.key_id).await.unwrap();
    switch_region(&mut world, FAR);
    disable(&world, &far.key_id).await.unwrap();
    assert_eq!(code(value(&world, "s").await), SHUT);
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(value(&world, "s").await.unwrap(), "one");
}

#[tokio::test]
async fn promoted_replica_uses_only_its_own_key() {
    let (mut world, here, there) = replicated().await;
    switch_region(&mut world, OTHER_REGION);
    promote(&world, "s").await.unwrap();
    assert_eq!(keys_of_versions(&world, "s").await, vec![vec![there.arn]; 3]);
    switch_region(&mut world, HOME);
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!((reads(&mut world, HOME).await, reads(&mut world, OTHER_REGION).await), (vec![SHUT; 3], vec![None; 3]));
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 3]);
    enable(&world, &there.key_id).await.unwrap();
    world.put("s", &token("v4"), "own", &[]).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "own");
}

#[tokio::test]
async fn primary_key_change_keeps_replica_wraps() {
    let (mut world, here, there) = replicated().await;
    let other = new_key(&world).await;
    change_secret_key(&world, "s", &other.key_id).await.unwrap();
    disable(&world, &here.key_id).await.unwrap();
    // The oldest version has no label, so it stays under the old key in the home region.
    assert_eq!(reads(&mut world, HOME).await, [SHUT, None, None]);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
    disable(&world, &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 3]);
}

#[tokio::test]
async fn unusable_replica_key_defers_wraps_not_writes() {
    let (mut world, here, there) = replicated().await;
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    assert_eq!(reads(&mut world, HOME).await, [None; 4]);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 4]);
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing, "its key is still disabled");
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &there.key_id).await.unwrap();
    // A version with no wrapped key for the replica is decrypted with the primary's wrapped key, as long as both KMS
    // keys are usable.
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 4]);
    switch_region(&mut world, HOME);
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None, None, None, SHUT]);
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing, "the data key is unavailable");
    enable(&world, &here.key_id).await.unwrap();
    assert_eq!((run_key_maintenance(&world).await, run_key_maintenance(&world).await), (Turn::Step, Turn::Nothing));
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 4]);
}

#[tokio::test]
async fn promotion_adds_missing_wraps() {
    let (mut world, here, there) = replicated().await;
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &there.key_id).await.unwrap();
    promote(&world, "s").await.unwrap();
    switch_region(&mut world, HOME);
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 4]);

    // A version that cannot be wrapped now would stay under the primary's key permanently.
    let (mut world, here, there) = replicated().await;
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(code(promote(&world, "s").await), Some(ErrorCode::InvalidRequest));
    enable(&world, &there.key_id).await.unwrap();
    promote(&world, "s").await.unwrap();
    switch_region(&mut world, HOME);
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 4]);
}

/// Without this guarantee, the value would stay readable through a further replica after the promoted secret's key was
/// disabled.
#[tokio::test]
async fn promoted_replica_never_depends_on_primary_key() {
    let (mut world, here, there) = replicated().await;
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    disable(&world, &here.key_id).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &there.key_id).await.unwrap();
    let rejected = promote(&world, "s").await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::InvalidRequest);
    assert!(rejected.message.contains("primary secret's KMS key"), "{}", rejected.message);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None, None, None, SHUT]);

    // Once the version has lost its labels, promotion leaves it behind.
    switch_region(&mut world, HOME);
    let other = new_key(&world).await;
    for version in ["v5", "v6"] {
        let update = UpdateSecretInput {
            secret_id: text("s"),
            client_request_token: text(&token(version)),
            kms_key_id: text(&other.key_id),
            secret_string: crate::tests::support::world::bytes(version),
            ..Default::default()
        };
        world.write::<UpdateSecret>(update).await.unwrap();
    }
    switch_region(&mut world, OTHER_REGION);
    promote(&world, "s").await.unwrap();
    assert_eq!(keys_of_versions(&world, "s").await, vec![vec![there.arn]; 5]);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
    assert_eq!(value(&world, "s").await.unwrap(), "v6");
}

#[tokio::test]
async fn replica_with_unusable_key_reports_failure() {
    let mut world = world();
    let there = key_in(&mut world, OTHER_REGION).await;
    create_secret_with_key(&world, "s", "").await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    let other = format!("arn:aws:kms:{OTHER_REGION}:123456789012:key/00000000-0000-4000-8000-000000000000");
    for key in [&there.arn, &other, &there.arn] {
        let status = status_of_replica(&world, key).await;
        assert_eq!((status.status, &status.kms_key_id), ("Failed", key));
        switch_region(&mut world, OTHER_REGION);
        assert_eq!(code(value(&world, "s").await), Some(ErrorCode::ResourceNotFound));
        switch_region(&mut world, HOME);
    }
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    assert_eq!(status_of_replica(&world, &there.arn).await.status, "InSync");
}

async fn status_of_replica(world: &World, key: &str) -> crate::secrets::messages::ReplicationStatusDescription {
    let to = ReplicaRegionInput { region: text(OTHER_REGION), kms_key_id: text(key) };
    let input = ReplicateSecretToRegionsInput {
        secret_id: text("s"),
        add_replica_regions: Some(vec![to]),
        ..Default::default()
    };
    let mut response = world.write::<ReplicateSecretToRegions>(input).await.unwrap().replication_status;
    assert_eq!(response.len(), 1);
    response.remove(0)
}

/// Everything except the key comes from the primary.
#[tokio::test]
async fn replica_key_can_change_in_its_region() {
    let (mut world, _, there) = replicated().await;
    let other = key_in(&mut world, OTHER_REGION).await;
    switch_region(&mut world, OTHER_REGION);
    let arn = world.describe("s").await.unwrap().arn;
    let update = UpdateSecretInput { secret_id: text("s"), ..Default::default() };
    let described = UpdateSecretInput {
        client_request_token: text(&token("u")),
        kms_key_id: text(&other.key_id),
        description: text("x"),
        ..update
    };
    assert_eq!(code(world.write::<UpdateSecret>(described).await), Some(ErrorCode::InvalidParameter));
    change_secret_key(&world, "s", &other.key_id).await.unwrap();
    let shown = world.describe("s").await.unwrap();
    assert_eq!((shown.arn, shown.kms_key_id), (arn, Some(other.key_id.clone())));
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await[..3], [None; 3]);
    disable(&world, &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await[..3], [SHUT; 3]);
    assert_eq!(reads(&mut world, HOME).await[..3], [None; 3]);

    // The key can also be set from the primary's region.
    switch_region(&mut world, HOME);
    assert_eq!(status_of_replica(&world, &there.arn).await.kms_key_id, other.key_id, "it cannot be used");
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &there.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    let shut = replicate(&world, "s", OTHER_REGION, Some(&there.arn)).await;
    assert_eq!(code(shut), Some(ErrorCode::DecryptionFailure), "nobody may read values encrypted with its own key");
    switch_region(&mut world, OTHER_REGION);
    enable(&world, &other.key_id).await.unwrap();
    switch_region(&mut world, HOME);
    assert_eq!(status_of_replica(&world, &there.arn).await.kms_key_id, there.arn);
    assert_eq!(reads(&mut world, OTHER_REGION).await[..3], [None; 3]);
}

#[tokio::test]
async fn replica_key_change_never_loses_readable_versions() {
    let (mut world, here, there) = replicated().await;
    let other = key_in(&mut world, OTHER_REGION).await;
    disable(&world, &here.key_id).await.unwrap();
    let rejected = replicate(&world, "s", OTHER_REGION, Some(&other.arn)).await;
    assert_eq!(code(rejected), Some(ErrorCode::DecryptionFailure));
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(code(change_secret_key(&world, "s", &other.key_id).await), Some(ErrorCode::DecryptionFailure));
    assert_eq!(reads(&mut world, OTHER_REGION).await[..3], [None; 3]);
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await[..3], [SHUT; 3]);
}

#[tokio::test]
async fn replica_recovers_from_deleted_key() {
    let (mut world, _, there) = replicated().await;
    let other = key_in(&mut world, OTHER_REGION).await;
    switch_region(&mut world, OTHER_REGION);
    destroy(&world, &there).await;
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 3]);
    change_secret_key(&world, "s", &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
    disable(&world, &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 3]);
}

#[tokio::test]
async fn undecryptable_versions_do_not_block_replica_key_change() {
    let (mut world, here, _) = replicated().await;
    let home = new_key(&world).await;
    let other = key_in(&mut world, OTHER_REGION).await;
    disable(&world, &here.key_id).await.unwrap();
    let update = UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token("v4")),
        kms_key_id: text(&home.key_id),
        secret_string: crate::tests::support::world::bytes("v4"),
        ..Default::default()
    };
    world.write::<UpdateSecret>(update).await.unwrap();
    destroy(&world, &here).await;
    let far = key_in(&mut world, FAR).await;
    replicate(&world, "s", FAR, Some(&far.arn)).await.unwrap();
    let next = key_in(&mut world, FAR).await;
    switch_region(&mut world, FAR);
    change_secret_key(&world, "s", &next.key_id).await.unwrap();
    assert_eq!(reads(&mut world, FAR).await, [SHUT, SHUT, SHUT, None]);
    // The first replica can still read every version, and must not lose that access.
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(code(change_secret_key(&world, "s", &other.key_id).await), SHUT);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 4]);
}

#[tokio::test]
async fn new_replica_key_covers_versions_wrapped_later() {
    let (mut world, here, there) = replicated().await;
    let home = new_key(&world).await;
    let other = key_in(&mut world, OTHER_REGION).await;
    change_secret_key(&world, "s", &home.key_id).await.unwrap();
    // The unlabelled version is still under this key.
    disable(&world, &here.key_id).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    change_secret_key(&world, "s", &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT, None, None]);
    switch_region(&mut world, HOME);
    enable(&world, &here.key_id).await.unwrap();
    assert_eq!((run_key_maintenance(&world).await, run_key_maintenance(&world).await), (Turn::Step, Turn::Nothing));
    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
    disable(&world, &other.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [SHUT; 3]);
}

#[tokio::test]
async fn replica_keeps_key_if_primary_is_corrupt() {
    let (mut world, ..) = replicated().await;
    let other = key_in(&mut world, OTHER_REGION).await;
    let damaged = |value: state::SealedValue| state::SealedValue {
        ciphertexts: value.ciphertexts.with_wrapped_key(b"damaged"),
        ..value
    };
    world.cluster.lock().rewrite(|record| match record {
        state::Record::Version(version) => state::Record::Version(std::sync::Arc::new(state::Version {
            value: version.value.clone().map(damaged),
            ..version.as_ref().clone()
        })),
        other => other,
    });
    assert_eq!((reads(&mut world, HOME).await, reads(&mut world, OTHER_REGION).await), (vec![SHUT; 3], vec![None; 3]));
    assert_eq!(code(replicate(&world, "s", OTHER_REGION, Some(&other.arn)).await), SHUT);
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(code(change_secret_key(&world, "s", &other.key_id).await), SHUT);
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
}

#[tokio::test]
async fn concurrent_write_is_wrapped_for_new_replica() {
    let (mut world, here, _) = replicated().await;
    let target = world.state().secrets_from(state::SecretUid(0)).last().unwrap().arn.clone();
    world.before_next_proposal(move |replication| {
        let regions = vec![region(OTHER_REGION)];
        let command = state::RemoveRegionsFromReplication { target: target.clone(), regions };
        replication.commit(state::Command::RemoveRegionsFromReplication(command)).unwrap();
        let to = state::ReplicaRegion {
            region: region(FAR),
            kms_key_id: None,
            key_alias: None,
            wraps: None,
            lacks_key: false,
        };
        let add = state::AddReplicas { regions: vec![to], force: None };
        let command = state::ReplicateSecretToRegions { target, add };
        replication.commit(state::Command::ReplicateSecretToRegions(command)).unwrap();
    });
    world.put("s", &token("v4"), "v4", &[]).await.unwrap();
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, FAR).await, [SHUT, SHUT, SHUT, None]);
}

#[tokio::test]
async fn key_rotation_rewraps_replica_data_keys() {
    let (mut world, here, there) = replicated().await;
    let materials = |world: &World| {
        let state = world.state();
        let primary = state.secrets_from(state::SecretUid(0)).last().unwrap();
        let replica = state.materialized_replicas(primary).next().unwrap();
        let material = |entry: &state::VersionEntry| state.used_wrap(replica, &entry.version).unwrap().by.material;
        replica.versions.iter().map(material).collect::<Vec<_>>()
    };
    switch_region(&mut world, OTHER_REGION);
    rotate(&world, &there.key_id).await.unwrap();
    assert_eq!(materials(&world), [1, 1, 1]);
    while run_key_maintenance(&world).await == Turn::Step {}
    assert_eq!(materials(&world), [2, 2, 2]);
    switch_region(&mut world, HOME);
    disable(&world, &here.key_id).await.unwrap();
    assert_eq!(reads(&mut world, OTHER_REGION).await, [None; 3]);
}

#[tokio::test]
async fn first_replica_creates_default_key() {
    let mut world = world();
    world.cluster.lock().rewrite(|record| match record {
        state::Record::EncryptionKey(key) => state::Record::EncryptionKey(std::sync::Arc::new(state::EncryptionKey {
            region: Some(region(HOME)),
            ..key.as_ref().clone()
        })),
        other => other,
    });
    create_secret_with_key(&world, "s", "").await.unwrap();
    replicate(&world, "s", OTHER_REGION, None).await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(metadata(&world, "alias/aws/secretsmanager").await.unwrap().key_manager, "AWS");
    assert_eq!(value(&world, "s").await.unwrap(), "one");
}
