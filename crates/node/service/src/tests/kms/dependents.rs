//! Tests of the warnings about secrets whose key is unusable.

use ::health::KeyFault;

use super::regions::{OTHER_REGION, replicated, switch_region};
use super::*;
use crate::admin::health::secret_keys::UnusableKeys;
use crate::kms::CountDependentSecrets;
use crate::kms::messages::CountDependentSecretsInput;

async fn count(world: &World, key: &str) -> u64 {
    world.read::<CountDependentSecrets>(CountDependentSecretsInput { key_id: text(key) }).await.unwrap().count
}

fn unusable(world: &World) -> Vec<(KeyFault, u64)> {
    UnusableKeys::default().count(&world.state()).iter().map(|key| (key.fault, key.secrets)).collect()
}

#[tokio::test]
async fn live_secrets_are_reported_in_every_unusable_state() {
    let world = World::new();
    let key = new_key(&world).await;
    for name in ["first", "second", "deleted"] {
        create_secret_with_key(&world, name, &key.key_id).await.unwrap();
    }
    world.put("first", &token("next"), "next", &[]).await.unwrap();
    world.delete("deleted", None).await.unwrap();
    world.create("unrelated", Some("value")).await.unwrap();
    assert_eq!(count(&world, &key.key_id).await, 2);
    assert_eq!(unusable(&world), []);

    schedule(&world, &key.key_id).await.unwrap();
    let due = metadata(&world, &key.key_id).await.unwrap().deletion_date.unwrap();
    assert_eq!(unusable(&world), [(KeyFault::PendingDeletion(due), 2)]);

    cancel(&world, &key.key_id).await.unwrap();
    assert_eq!(unusable(&world), [(KeyFault::Disabled, 2)]);

    destroy(&world, &key).await;
    assert_eq!(unusable(&world), [(KeyFault::Destroyed, 2)]);
}

#[tokio::test]
async fn key_is_not_reported_once_its_secrets_have_moved() {
    let world = World::new();
    let old = new_key(&world).await;
    let new = new_key(&world).await;
    create_secret_with_key(&world, "s", &old.key_id).await.unwrap();
    change_secret_key(&world, "s", &new.key_id).await.unwrap();

    schedule(&world, &old.key_id).await.unwrap();
    assert_eq!(unusable(&world), []);
}

#[tokio::test]
async fn replica_depends_on_the_key_of_its_own_region() {
    let (mut world, here, there) = replicated().await;
    assert_eq!(count(&world, &here.key_id).await, 1);

    switch_region(&mut world, OTHER_REGION);
    disable(&world, &there.key_id).await.unwrap();
    let keys = UnusableKeys::default().count(&world.state());
    assert_eq!(Vec::from_iter(keys.iter().map(|key| (key.region.as_str(), key.secrets))), [(OTHER_REGION, 1)]);
}
