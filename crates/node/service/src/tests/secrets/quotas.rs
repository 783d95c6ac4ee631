//! Tests of secret quotas: a request at the quota succeeds, and one beyond it is rejected without effect.

use api::cluster::{ListQuotasInput, SetQuotaInput};
use types::{ApiError, ErrorCode, limits};

use crate::admin::quotas::{ListQuotas, QuotaValue, SetQuota};
use crate::secrets::messages::{
    CreateSecretInput, PutResourcePolicyInput, RemoveRegionsFromReplicationInput, ReplicaRegionInput,
    ReplicateSecretToRegionsInput, RestoreSecretInput, TagInput, TagResourceInput, UpdateSecretInput,
};
use crate::secrets::{
    CreateSecret, PutResourcePolicy, RemoveRegionsFromReplication, ReplicateSecretToRegions, RestoreSecret,
    TagResource, UpdateSecret,
};
use crate::tests::support::world::{World, bytes, text, token};

/// Returns a world with the secret `s`, whose value is `one`.
async fn world() -> World {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, ApiError>, code: ErrorCode) {
    assert_eq!(result.unwrap_err().code, code);
}

#[tokio::test]
async fn value_size_is_limited_in_bytes() {
    let world = world().await;
    let two_bytes_each = "\u{e9}".repeat(limits::SECRET_VALUE_BYTES / 2);
    let ascii = "v".repeat(limits::SECRET_VALUE_BYTES);
    world.put("s", &token("two bytes each"), &two_bytes_each, &[]).await.unwrap();
    world.put("s", &token("one byte each"), &ascii, &[]).await.unwrap();
    // AWS's API model counts characters, so this value passes validation.
    assert_rejected(world.put("s", &token("p1"), &(two_bytes_each + "v"), &[]).await, ErrorCode::LimitExceeded);
    assert_rejected(world.put("s", &token("p2"), &(ascii.clone() + "v"), &[]).await, ErrorCode::Validation);
    let binary = |start: &str, value: &str| UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token(start)),
        secret_binary: bytes(value),
        ..UpdateSecretInput::default()
    };
    world.write::<UpdateSecret>(binary("u1", &ascii)).await.unwrap();
    assert_rejected(world.write::<UpdateSecret>(binary("u2", &(ascii + "v"))).await, ErrorCode::Validation);
    assert_eq!(world.get("s").await.unwrap().version_id.as_str(), token("u1"));
}

#[tokio::test]
async fn name_description_and_token_limits_count_characters() {
    let world = World::new();
    let create = |name: usize, description: usize, token: usize| CreateSecretInput {
        name: text(&"n".repeat(name)),
        // Each character takes several UTF-8 bytes and two UTF-16 code units.
        description: text(&"\u{1f600}".repeat(description)),
        client_request_token: text(&"t".repeat(token)),
        secret_string: bytes("one"),
        ..CreateSecretInput::default()
    };
    let names = limits::SECRET_NAME_CHARS;
    let descriptions = limits::DESCRIPTION_CHARS;
    let (shortest, longest) = limits::CLIENT_REQUEST_TOKEN_CHARS.into_inner();
    for outside in [
        create(names + 1, 1, shortest),
        create(0, 1, shortest),
        create(1, descriptions + 1, shortest),
        create(1, 1, shortest - 1),
        create(1, 1, longest + 1),
    ] {
        assert_rejected(world.write::<CreateSecret>(outside).await, ErrorCode::Validation);
    }
    for inside in [create(names, descriptions, shortest), create(1, 0, longest)] {
        world.write::<CreateSecret>(inside).await.unwrap();
    }
}

#[tokio::test]
async fn version_quota_evicts_only_old_versions() {
    let world = world().await;
    for number in 1..limits::VERSIONS_PER_SECRET {
        world.put("s", &token(&format!("v{number}")), "more", &[]).await.unwrap();
    }
    // The third version took AWSPREVIOUS from the first.
    let first =
        world.state().find(&crate::tests::support::world::home(), &secret_id()).unwrap().versions[2].version.created;
    let past = world.put("s", &token("past"), "past", &[]).await.unwrap_err();
    assert_eq!(past.code, ErrorCode::LimitExceeded);
    let accepted = i64::try_from(first.as_millis() / 1_000 + limits::MIN_VERSION_RETENTION.as_secs() + 1).unwrap();
    let accepted = jiff::Timestamp::from_second(accepted).unwrap();
    assert!(past.message.contains(&format!("added starting at {accepted}.")), "{}", past.message);
    assert!(past.message.contains("cluster set-quota versions-per-secret"), "{}", past.message);
    assert_eq!(world.state().find(&crate::tests::support::world::home(), &secret_id()).unwrap().versions.len(), 100);
    // A retry creates no version.
    world.put("s", &token("v1"), "more", &[]).await.unwrap();

    let hours = limits::MIN_VERSION_RETENTION.as_secs() / 3_600;
    world.pass_hours(hours - 1);
    assert_rejected(world.put("s", &token("past"), "past", &[]).await, ErrorCode::LimitExceeded);
    world.pass_hours(2);
    world.put("s", &token("past"), "past", &[]).await.unwrap();
    assert_eq!(world.state().find(&crate::tests::support::world::home(), &secret_id()).unwrap().versions.len(), 100);
    let oldest = world.get_version("s", Some(&token("first")), None).await;
    assert_rejected(oldest, ErrorCode::ResourceNotFound);
    assert_eq!(world.get("s").await.unwrap().version_id.as_str(), token("past"));
}

fn secret_id() -> types::SecretId {
    types::SecretId::parse("s", &crate::tests::support::world::home()).unwrap()
}

#[tokio::test]
async fn labels_are_limited_per_request_and_secret() {
    let world = world().await;
    let labels: Vec<String> = (0..=limits::STAGING_LABELS_PER_REQUEST).map(|number| format!("l{number}")).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    assert_rejected(world.put("s", &token("v2"), "two", &labels).await, ErrorCode::Validation);
    // AWSCURRENT, on the first version, does not count toward the quota.
    let all = limits::STAGING_LABELS_PER_SECRET;
    let put = world.put("s", &token("v2"), "two", &labels[..all]).await.unwrap();
    assert_eq!(put.version_stages.len(), all);
    assert_rejected(world.put("s", &token("v3"), "three", &["more"]).await, ErrorCode::LimitExceeded);
    // Moving labels does not increase their number.
    world.put("s", &token("v3"), "three", &labels[..all]).await.unwrap();

    let longest = "l".repeat(limits::STAGING_LABEL_CHARS);
    let world = self::world().await;
    world.put("s", &token("v2"), "two", &[&longest]).await.unwrap();
    assert_rejected(world.put("s", &token("v3"), "three", &[&(longest + "l")]).await, ErrorCode::Validation);
}

#[tokio::test]
async fn tag_quota_applies_to_every_operation() {
    let tags = |from: usize, to: usize| Some((from..to).map(|number| tag(&format!("k{number}"), "v")).collect());
    let max = limits::TAGS_PER_SECRET;
    let world = world().await;
    let tagged = |tags| world.write::<TagResource>(TagResourceInput { secret_id: text("s"), tags });
    assert_rejected(tagged(tags(0, max + 1)).await, ErrorCode::InvalidRequest);
    tagged(tags(0, max - 1)).await.unwrap();
    assert_rejected(tagged(tags(max - 1, max + 1)).await, ErrorCode::InvalidRequest);
    tagged(tags(max - 1, max)).await.unwrap();
    assert_rejected(tagged(tags(max, max + 1)).await, ErrorCode::InvalidRequest);
    // Overwriting existing keys does not increase the number of tags.
    tagged(tags(0, max)).await.unwrap();
    assert_eq!(world.describe("s").await.unwrap().tags.map(|tags| tags.len()), Some(max));

    let create = |name: &str, tags| CreateSecretInput {
        name: text(name),
        client_request_token: text(&token("first")),
        tags,
        ..CreateSecretInput::default()
    };
    world.write::<CreateSecret>(create("at", tags(0, max))).await.unwrap();
    assert!(world.write::<CreateSecret>(create("past", tags(0, max + 1))).await.is_err());
    assert!(world.describe("past").await.is_err());

    let key = "k".repeat(limits::TAG_KEY_CHARS);
    let value = "v".repeat(limits::TAG_VALUE_CHARS);
    let one = |key: &str, value: &str| create("one", Some(vec![tag(key, value)]));
    assert_rejected(world.write::<CreateSecret>(one(&(key.clone() + "k"), "")).await, ErrorCode::Validation);
    assert_rejected(world.write::<CreateSecret>(one("k", &(value.clone() + "v"))).await, ErrorCode::Validation);
    world.write::<CreateSecret>(one(&key, &value)).await.unwrap();
}

#[tokio::test]
async fn changed_quota_is_enforced_and_reported() {
    let world = world().await;
    let set = |name: &str, value: u64| {
        world.write::<SetQuota>(SetQuotaInput { name: text(name), value: Some(value.cast_signed()) })
    };
    let shown = set("versions-per-secret", 10).await.unwrap().quota;
    let QuotaValue { name, value, default, lowest, highest, .. } = shown;
    assert_eq!((name, value, default, lowest, highest), ("versions-per-secret", 10, 100, 10, 1_000));
    let all = world.read::<ListQuotas>(ListQuotasInput::default()).await.unwrap().quotas;
    assert!(all.contains(&shown));
    let others = all.iter().filter(|quota| quota.name != name);
    assert!(others.clone().count() > 9 && others.into_iter().all(|quota| quota.value == quota.default));

    for number in 1..10 {
        world.put("s", &token(&format!("v{number}")), "more", &[]).await.unwrap();
    }
    let past = world.put("s", &token("past"), "past", &[]).await.unwrap_err();
    assert_eq!(past.code, ErrorCode::LimitExceeded);
    assert!(past.message.contains(" 10 versions"), "{}", past.message);
    world.pass_hours(25);
    world.put("s", &token("past"), "past", &[]).await.unwrap();
    assert_rejected(world.get_version("s", Some(&token("first")), None).await, ErrorCode::ResourceNotFound);

    set("tags-per-secret", 3).await.unwrap();
    let tags = |count: usize| Some((0..count).map(|number| tag(&format!("k{number}"), "v")).collect());
    let tagged = |count| world.write::<TagResource>(TagResourceInput { secret_id: text("s"), tags: tags(count) });
    assert_rejected(tagged(4).await, ErrorCode::InvalidRequest);
    set("tags-per-secret", 60).await.unwrap();
    tagged(60).await.unwrap();
    assert_rejected(tagged(limits::TAGS_PER_REQUEST + 1).await, ErrorCode::InvalidRequest);

    for (name, value, code) in [
        ("versions-per-secret", 9, ErrorCode::InvalidParameter),
        ("versions-per-secret", 1_001, ErrorCode::InvalidParameter),
        ("versions-per-secret", u64::MAX, ErrorCode::InvalidParameter),
        ("no-such-quota", 10, ErrorCode::Validation),
        ("", 10, ErrorCode::Validation),
    ] {
        assert_rejected(set(name, value).await, code);
    }
    assert!(world.read::<ListQuotas>(ListQuotasInput::default()).await.unwrap().quotas.contains(&shown));
}

fn tag(key: &str, value: &str) -> TagInput {
    TagInput { key: text(key), value: text(value) }
}

#[tokio::test]
async fn policy_length_is_limited() {
    let world = world().await;
    let policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":{"AWS":"123456789012"},"Action":"secretsmanager:DeleteSecret","Resource":"*"}]}"#;
    let put = |chars: usize| PutResourcePolicyInput {
        secret_id: text("s"),
        resource_policy: text(&format!("{policy:<chars$}")),
        ..PutResourcePolicyInput::default()
    };
    world.write::<PutResourcePolicy>(put(limits::RESOURCE_POLICY_CHARS)).await.unwrap();
    let past = world.write::<PutResourcePolicy>(put(limits::RESOURCE_POLICY_CHARS + 1)).await;
    assert_rejected(past, ErrorCode::InvalidParameter);
}

#[tokio::test]
async fn recovery_window_is_bounded() {
    let world = world().await;
    let (min, max) = limits::RECOVERY_WINDOW_DAYS.into_inner();
    for outside in [min - 1, max + 1] {
        assert_rejected(world.delete("s", Some(outside)).await, ErrorCode::InvalidParameter);
    }
    for inside in [Some(min), Some(max), None] {
        let deleted = world.delete("s", inside).await.unwrap();
        let days = inside.unwrap_or(i64::from(limits::DEFAULT_RECOVERY_WINDOW_DAYS));
        let today = crate::tests::support::world::START.start_of_day().as_millis();
        let end = deleted.deletion_date.start_of_day().as_millis();
        assert_eq!(i64::try_from((end - today) / 86_400_000).unwrap(), days);
        world.write::<RestoreSecret>(RestoreSecretInput { secret_id: text("s"), ..Default::default() }).await.unwrap();
    }
}

#[tokio::test]
async fn replica_regions_are_validated_and_deduplicated() {
    let world = world().await;
    let replicate = |regions: &[String]| ReplicateSecretToRegionsInput {
        secret_id: text("s"),
        add_replica_regions: Some(
            regions.iter().map(|region| ReplicaRegionInput { region: text(region), kms_key_id: None }).collect(),
        ),
        force_overwrite_replica_secret: None,
        refuse_failed_replica: None,
    };
    let region = |chars: usize| format!("{}-1", "a".repeat(chars - 2));
    // First a valid region that is not served, then an invalid one.
    let at = world.write::<ReplicateSecretToRegions>(replicate(&[region(limits::REGION_CHARS)])).await;
    assert_rejected(at, ErrorCode::InvalidParameter);
    let past = world.write::<ReplicateSecretToRegions>(replicate(&[region(limits::REGION_CHARS + 1)])).await;
    assert_rejected(past, ErrorCode::Validation);
    assert_rejected(world.write::<ReplicateSecretToRegions>(replicate(&[])).await, ErrorCode::Validation);
    // Duplicates are ignored, so there are never more replicas than regions.
    let often = vec!["eu-central-1".to_owned(); 1_000];
    let replicated = world.write::<ReplicateSecretToRegions>(replicate(&often)).await.unwrap();
    assert_eq!(replicated.replication_status.len(), 1);
}

#[tokio::test]
async fn regions_removed_per_request_are_bounded() {
    let world = world().await;
    let remove = |count: usize| RemoveRegionsFromReplicationInput {
        secret_id: text("s"),
        remove_replica_regions: Some((0..count).map(|number| format!("a-{number}")).collect()),
    };
    let max = limits::REGIONS_PER_REQUEST;
    let often = RemoveRegionsFromReplicationInput {
        secret_id: text("s"),
        remove_replica_regions: Some(vec!["eu-central-1".to_owned(); 100 * max]),
    };
    world.write::<RemoveRegionsFromReplication>(often).await.unwrap();
    let proposals = world.cluster.lock().proposals;
    // Regions that the cluster does not serve are rejected, no matter how few there are.
    for past in [1, max + 1, limits::REQUEST_BODY_BYTES / 10] {
        let rejected = world.write::<RemoveRegionsFromReplication>(remove(past)).await;
        assert_rejected(rejected, ErrorCode::InvalidParameter);
    }
    assert_eq!(world.cluster.lock().proposals, proposals);
}
