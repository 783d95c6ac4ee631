//! Tests of the operations that replicate a secret across regions.

use std::sync::Arc;

use state::Secret;
use types::{ApiError, ErrorCode, Namespace, SecretId, StagingLabel};

use crate::pipeline::encryption::SecretValue;
use crate::rotation::rotate_secret::{CancelRotateSecret, RotateSecret};
use crate::secrets::messages::{
    AssociateCrossAccountReplicaInput, BatchGetSecretValueInput, CancelRotateSecretInput, DeleteResourcePolicyInput,
    DescribeSecretInput, DisassociateCrossAccountReplicaInput, GetResourcePolicyInput, GetSecretValueOutput,
    ListResourcePoliciesInput, PutResourcePolicyInput, RemoveRegionsFromReplicationInput, ReplicaRegionInput,
    ReplicateSecretToRegionsInput, ReplicationOutput, RestoreSecretInput, RotateSecretInput,
    StopReplicationToReplicaInput, StopReplicationToReplicaOutput, TagInput, TagResourceInput, UntagResourceInput,
    UpdateSecretInput, UpdateSecretVersionStageInput,
};
use crate::secrets::{
    AssociateCrossAccountReplica, BatchGetSecretValue, DeleteResourcePolicy, DescribeSecret,
    DisassociateCrossAccountReplica, GetResourcePolicy, ListResourcePolicies, PutResourcePolicy,
    RemoveRegionsFromReplication, ReplicateSecretToRegions, RestoreSecret, StopReplicationToReplica, TagResource,
    UntagResource, UpdateSecret, UpdateSecretVersionStage,
};
use crate::tests::support::world::{World, bytes, day, home, region, text, token};

const HERE: &str = "us-east-1";
const OTHER_REGION: &str = "eu-central-1";
const OTHER_ACCOUNT: &str = "arn:aws:secretsmanager:us-east-1:210987654321:secret:s-a1b2c3";
const NOT_ON_A_REPLICA: &str =
    "Operation not permitted on a replica secret. Call must be made in primary secret's region.";

async fn replicate(world: &World, region: &str) -> Result<ReplicationOutput, ApiError> {
    let to = ReplicaRegionInput { region: text(region), kms_key_id: None };
    let input = ReplicateSecretToRegionsInput {
        secret_id: text("s"),
        add_replica_regions: Some(vec![to]),
        force_overwrite_replica_secret: None,
        refuse_failed_replica: None,
    };
    world.write::<ReplicateSecretToRegions>(input).await
}

fn associate() -> AssociateCrossAccountReplicaInput {
    AssociateCrossAccountReplicaInput {
        secret_id: text("s"),
        cross_account_replica_arn: text(OTHER_ACCOUNT),
        ..Default::default()
    }
}

async fn stop(world: &World, id: &str) -> Result<StopReplicationToReplicaOutput, ApiError> {
    world.write::<StopReplicationToReplica>(StopReplicationToReplicaInput { secret_id: text(id) }).await
}

async fn remove(world: &World, id: &str, region: &str) -> Result<ReplicationOutput, ApiError> {
    let regions = Some(vec![region.to_owned()]);
    let input = RemoveRegionsFromReplicationInput { secret_id: text(id), remove_replica_regions: regions };
    world.write::<RemoveRegionsFromReplication>(input).await
}

/// Directs subsequent requests to this region.
fn switch_region(world: &mut World, to: &str) {
    world.caller.region = region(to);
}

/// Returns the secret `s` as stored in a region.
fn stored_in(world: &World, at: &str) -> Option<Arc<Secret>> {
    let namespace = Namespace { region: region(at), ..home() };
    world.state().find(&namespace, &SecretId::parse("s", &namespace).unwrap()).cloned()
}

fn value(output: &GetSecretValueOutput) -> &[u8] {
    output.value.plaintext().expose_secret()
}

/// Creates `s` with the versions `first` (AWSPREVIOUS), `second` (AWSCURRENT) and `third` (AWSPENDING), and replicates
/// it. Subsequent requests go to the replica's region.
async fn replicated() -> World {
    let mut world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world.put("s", &token("second"), "two", &[]).await.unwrap();
    world.put("s", &token("third"), "three", &["AWSPENDING"]).await.unwrap();
    assert_eq!(replicate(&world, OTHER_REGION).await.unwrap().replication_status[0].status, "InSync");
    switch_region(&mut world, OTHER_REGION);
    world
}

#[tokio::test]
async fn replica_serves_every_version() {
    let mut world = replicated().await;
    let arn = stored_in(&world, OTHER_REGION).unwrap().arn.clone();
    for (version, label, expected) in [
        (None, None, "two"),
        (None, Some("AWSPREVIOUS"), "one"),
        (None, Some("AWSPENDING"), "three"),
        (Some("first"), None, "one"),
        (Some("third"), Some("AWSPENDING"), "three"),
    ] {
        let version = version.map(token);
        for id in ["s", arn.as_str(), &arn.as_str()[..arn.as_str().len() - 7]] {
            let got = world.get_version(id, version.as_deref(), label).await.unwrap();
            assert_eq!((value(&got), &got.arn), (expected.as_bytes(), &arn), "{id} {version:?} {label:?}");
        }
    }
    let batch = BatchGetSecretValueInput { secret_id_list: Some(vec!["s".to_owned()]), ..Default::default() };
    let batch = world.read::<BatchGetSecretValue>(batch).await.unwrap();
    assert_eq!((value(&batch.secret_values[0]), batch.errors.len()), (&b"two"[..], 0));
    // The primary's ARN belongs to another region.
    let elsewhere = stored_in(&world, HERE).unwrap().arn.clone();
    assert_eq!(world.get(elsewhere.as_str()).await.unwrap_err().code, ErrorCode::ResourceNotFound);

    // Later writes, string or binary, are visible immediately. LastAccessedDate is tracked per region.
    switch_region(&mut world, HERE);
    let binary = UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token("fourth")),
        secret_binary: bytes("four"),
        ..UpdateSecretInput::default()
    };
    world.write::<UpdateSecret>(binary).await.unwrap();
    assert_eq!(world.describe("s").await.unwrap().last_accessed_date, None);
    switch_region(&mut world, OTHER_REGION);
    let got = world.get("s").await.unwrap();
    assert!(matches!(got.value, SecretValue::Binary(_)) && value(&got) == b"four");
    assert_eq!(world.describe("s").await.unwrap().last_accessed_date, Some(day(0)));
}

#[tokio::test]
async fn replica_rejects_every_write() {
    let world = replicated().await;
    let id = || text("s");
    let before = (stored_in(&world, HERE), stored_in(&world, OTHER_REGION), world.cluster.lock().proposals);
    let own_policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"*","Resource":"*"}]}"#;
    let update = UpdateSecretInput { secret_id: id(), client_request_token: text(&token("new")), ..Default::default() };
    let stage = UpdateSecretVersionStageInput {
        secret_id: id(),
        version_stage: text("AWSCURRENT"),
        move_to_version_id: text(&token("third")),
        remove_from_version_id: text(&token("second")),
        ..Default::default()
    };
    let tags = Some(vec![TagInput { key: text("k"), value: None }]);
    let policy = PutResourcePolicyInput { secret_id: id(), resource_policy: text(own_policy), ..Default::default() };
    let rotate = RotateSecretInput { secret_id: id(), client_request_token: text(&token("new")), ..Default::default() };
    let disassociate =
        DisassociateCrossAccountReplicaInput { secret_id: id(), cross_account_replica_arn: text(OTHER_ACCOUNT) };
    let refusals = [
        world.put("s", &token("new"), "new", &[]).await.map(drop),
        // In this region, a retry of a request to the primary refers to a different secret.
        world.put("s", &token("second"), "two", &[]).await.map(drop),
        world.write::<UpdateSecret>(update).await.map(drop),
        world.write::<UpdateSecretVersionStage>(stage).await.map(drop),
        world.write::<TagResource>(TagResourceInput { secret_id: id(), tags }).await.map(drop),
        world
            .write::<UntagResource>(UntagResourceInput { secret_id: id(), tag_keys: Some(Vec::new()) })
            .await
            .map(drop),
        world.write::<PutResourcePolicy>(policy).await.map(drop),
        world
            .write::<DeleteResourcePolicy>(DeleteResourcePolicyInput { secret_id: id(), policy_name: None })
            .await
            .map(drop),
        world.write::<RotateSecret>(rotate).await.map(drop),
        world.write::<CancelRotateSecret>(CancelRotateSecretInput { secret_id: id() }).await.map(drop),
        replicate(&world, HERE).await.map(drop),
        remove(&world, "s", HERE).await.map(drop),
        world.read::<AssociateCrossAccountReplica>(associate()).await.map(drop),
        world.read::<DisassociateCrossAccountReplica>(disassociate).await.map(drop),
    ];
    for (number, rejected) in refusals.into_iter().enumerate() {
        let error = rejected.unwrap_err();
        assert_eq!((error.code, error.message.as_ref()), (ErrorCode::InvalidParameter, NOT_ON_A_REPLICA), "{number}");
    }
    assert_eq!((stored_in(&world, HERE), stored_in(&world, OTHER_REGION), world.cluster.lock().proposals), before);
    // The policy can be read in both regions.
    world.read::<GetResourcePolicy>(GetResourcePolicyInput { secret_id: id(), policy_name: None }).await.unwrap();
    let list = ListResourcePoliciesInput { secret_id: id(), ..Default::default() };
    world.read::<ListResourcePolicies>(list).await.unwrap();
    // `apply` decides whether these two are allowed.
    for rejected in [
        world.delete("s", None).await.map(drop),
        world.force_delete("s").await.map(drop),
        world.write::<RestoreSecret>(RestoreSecretInput { secret_id: id(), ..Default::default() }).await.map(drop),
    ] {
        let error = rejected.unwrap_err();
        assert_eq!((error.code, error.message.as_ref()), (ErrorCode::InvalidParameter, NOT_ON_A_REPLICA));
    }
    assert_eq!((stored_in(&world, HERE), stored_in(&world, OTHER_REGION)), (before.0, before.1));
}

#[tokio::test]
async fn promoted_replica_keeps_versions_and_accepts_writes() {
    let mut world = replicated().await;
    let arn = stop(&world, "s").await.unwrap().arn;
    assert_eq!(stored_in(&world, OTHER_REGION).unwrap().arn, arn);
    // The promoted secret no longer depends on the primary.
    switch_region(&mut world, HERE);
    world.put("s", &token("fourth"), "elsewhere", &[]).await.unwrap();
    world.force_delete("s").await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    for (version, expected) in [("first", "one"), ("second", "two"), ("third", "three")] {
        let got = world.get_version(arn.as_str(), Some(&token(version)), None).await.unwrap();
        assert_eq!(value(&got), expected.as_bytes(), "{version}");
    }
    assert_eq!(
        world.get_version("s", Some(&token("fourth")), None).await.unwrap_err().code,
        ErrorCode::ResourceNotFound
    );

    // A retried write of one of its versions is recognized, and reusing the token for another value is rejected.
    let again = world.put("s", &token("second"), "two", &[]).await.unwrap();
    assert_eq!(again.version_stages, [StagingLabel::Current]);
    let misuse = world.put("s", &token("second"), "other", &[]).await.unwrap_err();
    assert_eq!(misuse.code, ErrorCode::ResourceExists);

    world.put("s", &token("fifth"), "five", &[]).await.unwrap();
    assert_eq!(value(&world.get("s").await.unwrap()), b"five");
    assert_eq!(value(&world.get_version("s", None, Some("AWSPREVIOUS")).await.unwrap()), b"two");
    assert_eq!(value(&world.get_version("s", Some(&token("first")), None).await.unwrap()), b"one");
    let update = UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token("sixth")),
        secret_string: bytes("six"),
        ..UpdateSecretInput::default()
    };
    world.write::<UpdateSecret>(update).await.unwrap();
    assert_eq!(value(&world.get("s").await.unwrap()), b"six");
    let described = world.describe("s").await.unwrap();
    assert!(described.primary_region.is_none() && described.replication_status.is_empty());

    // The promoted secret can have its own replicas, whose versions are then encrypted under three different ARNs.
    replicate(&world, HERE).await.unwrap();
    switch_region(&mut world, HERE);
    for (version, expected) in [("first", "one"), ("third", "three"), ("fifth", "five"), ("sixth", "six")] {
        let got = world.get_version("s", Some(&token(version)), None).await.unwrap();
        assert_eq!(value(&got), expected.as_bytes(), "{version}");
    }
    // The same holds after one of those replicas is promoted.
    stop(&world, "s").await.unwrap();
    switch_region(&mut world, OTHER_REGION);
    world.force_delete("s").await.unwrap();
    switch_region(&mut world, HERE);
    assert_eq!(value(&world.get_version("s", Some(&token("first")), None).await.unwrap()), b"one");
    assert_eq!(value(&world.get("s").await.unwrap()), b"six");
}

#[tokio::test]
async fn replicas_and_pending_deletion_are_mutually_exclusive() {
    let mut world = World::new();
    world.create("s", Some("one")).await.unwrap();
    replicate(&world, OTHER_REGION).await.unwrap();
    let error = world.delete("s", None).await.unwrap_err();
    let message = format!("You can't delete secret s that still has replica regions [{OTHER_REGION}]");
    assert_eq!((error.code, error.message.as_ref()), (ErrorCode::InvalidParameter, message.as_str()));
    assert!(remove(&world, "s", OTHER_REGION).await.unwrap().replication_status.is_empty());
    world.delete("s", None).await.unwrap();
    for rejected in [
        replicate(&world, OTHER_REGION).await.map(drop),
        remove(&world, "s", OTHER_REGION).await.map(drop),
        stop(&world, "s").await.map(drop),
    ] {
        assert_eq!(rejected.unwrap_err().code, ErrorCode::InvalidRequest);
    }
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::ResourceNotFound);
}

#[tokio::test]
async fn replacing_secret_pending_deletion_requires_force() {
    let mut world = World::new();
    switch_region(&mut world, OTHER_REGION);
    world.create("s", Some("theirs")).await.unwrap();
    world.delete("s", None).await.unwrap();
    switch_region(&mut world, HERE);
    world.create("s", Some("ours")).await.unwrap();
    let status = replicate(&world, OTHER_REGION).await.unwrap().replication_status;
    assert_eq!((status[0].status, status.len()), ("Failed", 1));
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::InvalidRequest);

    switch_region(&mut world, HERE);
    let to = ReplicaRegionInput { region: text(OTHER_REGION), kms_key_id: None };
    let forced = ReplicateSecretToRegionsInput {
        secret_id: text("s"),
        add_replica_regions: Some(vec![to]),
        force_overwrite_replica_secret: Some(true),
        refuse_failed_replica: None,
    };
    let status = world.write::<ReplicateSecretToRegions>(forced).await.unwrap().replication_status;
    assert_eq!((status[0].status, status.len()), ("InSync", 1));
    switch_region(&mut world, OTHER_REGION);
    assert_eq!(value(&world.get("s").await.unwrap()), b"ours");
}

#[tokio::test]
async fn own_or_unserved_region_is_rejected() {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    for region in ["us-east-1", "xx-nowhere-9"] {
        let error = replicate(&world, region).await.unwrap_err();
        assert_eq!((error.code, error.message.as_ref()), (ErrorCode::InvalidParameter, "Invalid replica region."));
    }
    let described = world.read::<DescribeSecret>(DescribeSecretInput { secret_id: text("s") }).await.unwrap();
    assert!(described.primary_region.is_none() && described.replication_status.is_empty());
}

#[tokio::test]
async fn cross_account_replication_is_rejected() {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    let error = world.read::<AssociateCrossAccountReplica>(associate()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn deny_on_the_primary_arn_covers_its_replicas() {
    let mut people = crate::tests::support::principals::People::new();
    people.allow("secretsmanager:GetSecretValue", "*");
    let arn = people.world.create("s", Some("one")).await.unwrap().arn.to_string();
    replicate(&people.world, OTHER_REGION).await.unwrap();
    for (resource, denies_primary, denies_replica) in [
        (arn.clone(), true, true),
        (arn.replace(HERE, "us-*"), true, true),
        (arn.replace(HERE, OTHER_REGION), false, true),
        (arn.replace(":secret:s", ":secret:other"), false, false),
    ] {
        let action = "secretsmanager:GetSecretValue";
        let deny = format!(r#"{{"Effect":"Deny","Principal":"*","Action":"{action}","Resource":"{resource}"}}"#);
        people.secret_policy("s", &deny).await.unwrap();
        for (at, is_denied) in [(HERE, denies_primary), (OTHER_REGION, denies_replica)] {
            people.ann.region = region(at);
            let code = people.get("s").await.err().map(|error| error.code);
            assert_eq!(code, is_denied.then_some(ErrorCode::AccessDenied), "{resource} in {at}");
        }
    }
}

#[tokio::test]
async fn forced_replica_audits_overwritten_secret() {
    let mut world = World::new();
    switch_region(&mut world, OTHER_REGION);
    let overwritten = world.create("s", Some("old")).await.unwrap().arn;
    switch_region(&mut world, HERE);
    world.create("s", Some("new")).await.unwrap();
    for _ in 0..2 {
        let input = ReplicateSecretToRegionsInput {
            secret_id: text("s"),
            add_replica_regions: Some(vec![ReplicaRegionInput { region: text(OTHER_REGION), kms_key_id: None }]),
            force_overwrite_replica_secret: Some(true),
            refuse_failed_replica: None,
        };
        world.write::<ReplicateSecretToRegions>(input).await.unwrap();
    }
    let records = world.trail.records().into_iter().map(|stored| stored.record);
    let deletions = records.filter(|record| record.name() == "EndSecretVersionDelete");
    let deleted: Vec<String> = deletions.map(|record| record.resources[0].arn.clone()).collect();
    assert_eq!(deleted, [overwritten.as_str()]);
}
