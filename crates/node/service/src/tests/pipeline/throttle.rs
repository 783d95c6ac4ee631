//! Tests of rate limiting in the request pipeline.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use types::{AccessKeyId, ApiError, ErrorCode};

use crate::pipeline::audit::RequestOutcome;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Credential, SignatureCheck};
use crate::pipeline::throttle::{Rate, ServiceLimits};
use crate::secrets::messages::GetSecretValueInput;
use crate::tests::support::world::{ACCESS_KEY, ACCESS_KEY_SECRET, World, caller, operation, signed, token};

const BURST: usize = 3;

fn slow() -> Option<Rate> {
    Some(Rate { per_second: 1.try_into().unwrap(), burst: u32::try_from(BURST).unwrap().try_into().unwrap() })
}

/// An invalid signature that counts how often it is verified.
struct Guess(AccessKeyId, Arc<AtomicUsize>);

impl SignatureCheck for Guess {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.0
    }

    fn service(&self) -> &str {
        "secretsmanager"
    }

    fn verify(&self, _: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Err(ErrorCode::InvalidSignature.into())
    }
}

#[tokio::test]
async fn throttled_request_is_audited_and_has_no_effect() {
    let world = World::limited(ServiceLimits { requests: slow(), failures: None });
    world.create("s", Some("one")).await.unwrap();
    world.get("s").await.unwrap();
    assert_eq!(world.get("missing").await.unwrap_err().code, ErrorCode::ResourceNotFound);

    let proposals = world.cluster.lock().proposals;
    assert_eq!(world.get("s").await.unwrap_err(), ErrorCode::Throttling.into());
    assert_eq!(world.put("s", &token("v2"), "two", &[]).await.unwrap_err().code, ErrorCode::Throttling);
    let malformed = ApiError::from(ErrorCode::Serialization);
    let rejected = world
        .pipeline
        .refuse::<()>(operation::<GetSecretValueInput>(), Action::GetSecretValue, &world.caller, malformed)
        .await;
    assert_eq!(rejected.unwrap_err().code, ErrorCode::Throttling);
    assert_eq!(world.cluster.lock().proposals, proposals);
    let throttled =
        world.seen().into_iter().filter(|seen| seen.outcome == RequestOutcome::Failed(ErrorCode::Throttling));
    assert!(throttled.clone().all(|seen| seen.principal.is_some() && !seen.decided));
    assert_eq!(throttled.count(), 3);
}

#[tokio::test]
async fn guesses_are_throttled_before_verification() {
    let mut world = World::limited(ServiceLimits { requests: None, failures: slow() });
    world.create("s", Some("one")).await.unwrap();
    let checked = Arc::new(AtomicUsize::new(0));
    let guess = Guess(AccessKeyId::parse(ACCESS_KEY).unwrap(), checked.clone());
    world.caller = caller(Credential::Signature(Arc::new(guess)), "us-east-1");
    for _ in 0..BURST {
        assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::InvalidSignature);
    }
    for _ in 0..10 {
        assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::Throttling);
        assert_eq!(world.create("t", Some("one")).await.unwrap_err().code, ErrorCode::Throttling);
    }
    assert_eq!(checked.load(Ordering::Relaxed), BURST);
    // The key's owner connects from another address.
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    world.caller.peer = Some([10, 0, 0, 9].into());
    assert!(world.get("s").await.is_ok());
}

#[tokio::test]
async fn replication_lag_is_not_counted_as_failed_authentication() {
    let world = World::limited(ServiceLimits { requests: None, failures: slow() });
    world.lag();
    for number in 0..2 * BURST {
        world.create_with(&format!("s{number}"), &token(&number.to_string()), Some("one")).await.unwrap();
    }
}
