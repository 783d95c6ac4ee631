//! Signing and HMAC keys over their lifetime: generation, fair shares, revocation, restore, quotas and downgrades.

use std::sync::{Arc, mpsc};

use futures_util::FutureExt;
use key_service::Barrier;
use state::{Command, State, StoredBytes};
use types::{ClusterId, ErrorCode};

use super::signing::{create, create_input, mac, public_key_input, sign, sign_input, verify_input};
use super::{code, destroy, disable, enable, new_key, schedule};
use crate::admin::barrier_terms::resealed_for;
use crate::kms::messages::{CreateKeyInput, SignInput};
use crate::kms::{CreateKey, GetPublicKey, Sign, Signer, Verify};
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::messages::TagInput;
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, account, home, text};
use crate::workers::Workers;

fn signer(world: &World) -> &Signer {
    world.pipeline.extension::<Arc<Signer>>()
}

/// Occupies all threads of the test account until the result is dropped.
fn occupy(workers: &Workers) -> Vec<mpsc::Sender<()>> {
    let occupy_one = |_| {
        let (release, released) = mpsc::channel();
        assert!(workers.run(account(), move || released.recv()).now_or_never().is_none());
        release
    };
    (0..64).map(occupy_one).collect()
}

#[tokio::test]
async fn unusable_key_does_nothing_even_if_it_is_cached() {
    let world = World::new();
    let key = create(&world, "ECC_NIST_P384").await;
    let hmac = create(&world, "HMAC_256").await;
    let signature = sign(&world, &key).await.unwrap();
    let first_mac = mac(&world, &hmac).await.unwrap();
    let codes = async || {
        [
            code(sign(&world, &key).await),
            code(world.read::<Verify>(verify_input(sign_input(&key), &signature)).await),
            code(world.read::<GetPublicKey>(public_key_input(&key)).await),
            code(mac(&world, &hmac).await),
        ]
    };
    // Another node disables the keys, and this node has not applied that yet.
    world.lag();
    for key in [&key, &hmac] {
        let disable = state::ChangeKey { key: key.key_id.parse().unwrap(), change: state::KeyChange::Disable };
        world.cluster.lock().commit(Command::ChangeKey(disable)).unwrap();
    }
    assert_eq!((codes().await, signer(&world).cached_keys()), ([Some(ErrorCode::Disabled); 4], 2));
    for key in [&key, &hmac] {
        enable(&world, &key.key_id).await.unwrap();
    }
    assert_eq!((codes().await, mac(&world, &hmac).await.unwrap()), ([None; 4], first_mac));
    for key in [&key, &hmac] {
        schedule(&world, &key.key_id).await.unwrap();
    }
    assert_eq!(codes().await, [Some(ErrorCode::KmsInvalidState); 4]);
}

#[tokio::test]
async fn disabled_and_destroyed_keys_leave_the_cache() {
    let world = World::new();
    let key = create(&world, "ECC_NIST_P256").await;
    let hmac = create(&world, "HMAC_256").await;
    sign(&world, &key).await.unwrap();
    mac(&world, &hmac).await.unwrap();
    let cached = || {
        signer(&world).evict_unusable(&world.state());
        signer(&world).cached_keys()
    };
    assert_eq!(cached(), 2);
    disable(&world, &hmac.key_id).await.unwrap();
    assert_eq!(cached(), 1);
    destroy(&world, &key).await;
    assert_eq!((cached(), code(sign(&world, &key).await)), (0, Some(ErrorCode::NotFound)));
}

#[tokio::test]
async fn replanned_request_does_not_generate_again() {
    let world = World::new();
    let signer = world.pipeline.extension::<Arc<Signer>>().clone();
    let (keep, occupied) = mpsc::channel();
    world.before_next_proposal(move |cluster| {
        // A second generation would time out. Retiring a barrier key term makes the proposal conflict.
        keep.send(occupy(&signer.generation)).unwrap();
        let sealed = Arc::from([]);
        let terms = Arc::from([]);
        cluster
            .commit(Command::SetKeyring(state::SetKeyring {
                revision: 1,
                sealed,
                terms,
                retires: true,
                revokes_tokens_before: None,
            }))
            .unwrap();
    });
    let key = create(&world, "RSA_2048").await;
    assert_eq!(world.cluster.lock().proposals, 2);
    sign(&world, &key).await.unwrap();
    drop(occupied);
}

#[tokio::test]
async fn rejected_and_dry_requests_take_no_thread() {
    let people = People::new();
    let world = &people.world;
    let occupied = occupy(&signer(world).generation);
    assert_eq!(code(people.write::<CreateKey>(create_input("RSA_4096")).await), Some(ErrorCode::AccessDenied));
    people.allow("kms:CreateKey", "*");
    let tags = Some(vec![TagInput { key: text("team"), value: text("red") }]);
    let tagged = CreateKeyInput { tags, ..create_input("RSA_4096") };
    assert_eq!(code(people.write::<CreateKey>(tagged).await), Some(ErrorCode::AccessDenied));
    drop(occupied);

    let key = create(world, "RSA_2048").await;
    let _occupied = occupy(&signer(world).signing);
    assert_eq!(code(people.read::<Sign>(sign_input(&key)).await), Some(ErrorCode::AccessDenied));
    let dry_run = SignInput { dry_run: Some(true), ..sign_input(&key) };
    assert_eq!(code(world.read::<Sign>(dry_run).await), Some(ErrorCode::DryRunOperation));
}

#[tokio::test]
async fn slow_operations_queue_without_delaying_others() {
    let world = World::new();
    world.create("db", Some("one")).await.unwrap();
    let rsa = create(&world, "RSA_2048").await;
    let occupied = (occupy(&signer(&world).signing), occupy(&signer(&world).generation));
    let mut signature = Box::pin(sign(&world, &rsa));
    assert!((&mut signature).now_or_never().is_none());
    let create_rsa = || Box::pin(world.write::<CreateKey>(create_input("RSA_4096")));
    let mut queued: Vec<_> = (0..types::limits::WAITING_KEY_GENERATIONS).map(|_| create_rsa()).collect();
    assert!(queued.iter_mut().all(|request| request.now_or_never().is_none()));
    assert_eq!(code(create_rsa().await), Some(ErrorCode::Throttling));

    world.get("db").await.unwrap();
    sign(&world, &create(&world, "ECC_NIST_P256").await).await.unwrap();
    drop((queued, occupied));
    signature.await.unwrap();
}

#[tokio::test]
async fn keys_work_after_a_restore_and_in_a_clone() {
    let world = World::new();
    let key = create(&world, "RSA_2048").await;
    let hmac = create(&world, "HMAC_512").await;
    let revoked = create(&world, "ECC_NIST_P256").await;
    let expected = (sign(&world, &key).await, mac(&world, &hmac).await);
    let saved = world.state();
    assert!(expected.0.is_ok() && expected.1.is_ok());
    disable(&world, &revoked.key_id).await.unwrap();

    let restored = world.state().with_secrets_of(&saved).unwrap();
    let barrier = Arc::new(Barrier::ephemeral(ClusterId([2; 16])));
    let keys = resealed_for(&restored, &world.barrier, &barrier).unwrap();
    let cloned = restored.clone().into_cloned_cluster(keys, state::SigningKeys::Keep);
    for (state, barrier) in [(restored, world.barrier.clone()), (cloned, barrier)] {
        let there = World::with_barrier(ServiceLimits::default(), barrier);
        there.cluster.lock().rewind(state);
        there.cluster.lock().start_epoch();
        // PKCS #1 v1.5 signatures are deterministic.
        assert_eq!((sign(&there, &key).await, mac(&there, &hmac).await), expected);
        assert_eq!(code(sign(&there, &revoked).await), Some(ErrorCode::Disabled));
    }
}

#[tokio::test]
async fn stored_bytes_include_both_halves_of_a_key_pair() {
    let world = World::new();
    let usage = |state: &State| {
        StoredBytes::default().advance(state, storage::codec::encoded_record_len).of_account(home().account)
    };
    let empty = usage(&world.state());
    new_key(&world).await;
    let symmetric = usage(&world.state()) - empty;
    let key = create(&world, "RSA_2048").await;
    let full = usage(&world.state());
    // A 2,048-bit key takes about 1,200 bytes as PKCS #8, and 294 as a public key.
    assert!(full - empty - symmetric > symmetric + 1_400, "{empty} {symmetric} {full}");
    destroy(&world, &key).await;
    assert!(usage(&world.state()) < full - 1_400);
}
