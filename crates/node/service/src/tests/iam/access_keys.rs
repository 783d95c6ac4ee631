//! An access key ID reveals nothing to a caller that lacks the secret key.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use state::IdentityChange;
use types::{AccessKeyId, ApiError, ErrorCode};

use crate::pipeline::caller::{Credential, SignatureCheck};
use crate::secrets::GetSecretValue;
use crate::secrets::messages::GetSecretValueInput;
use crate::tests::support::principals::{People, USER_KEY};
use crate::tests::support::world::{caller, text};

/// A signature check that counts its verifications.
struct Counted {
    id: AccessKeyId,
    verified: Arc<AtomicUsize>,
}

impl SignatureCheck for Counted {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.id
    }

    fn service(&self) -> &str {
        "secretsmanager"
    }

    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        self.verified.fetch_add(1, Ordering::Relaxed);
        Err(secret.map_or(ErrorCode::UnrecognizedClient, |_| ErrorCode::InvalidSignature).into())
    }
}

#[tokio::test]
async fn all_invalid_keys_cost_the_same() {
    let people = People::new();
    let ask = async |id: &str| {
        let verified = Arc::new(AtomicUsize::new(0));
        let id = AccessKeyId::parse(id).unwrap();
        let check = Counted { id, verified: verified.clone() };
        let caller = caller(Credential::Signature(Arc::new(check)), "us-east-1");
        let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
        let error = people.world.pipeline.read::<GetSecretValue>(&caller, input).await.unwrap_err();
        (error.code, verified.load(Ordering::Relaxed))
    };
    assert_eq!(ask("AKIANOBODY").await, (ErrorCode::UnrecognizedClient, 1));
    assert_eq!(ask(USER_KEY).await, (ErrorCode::InvalidSignature, 1));
    let id = AccessKeyId::parse(USER_KEY).unwrap();
    people.change(IdentityChange::UpdateAccessKey { id, active: false }).unwrap();
    assert_eq!(ask(USER_KEY).await, (ErrorCode::UnrecognizedClient, 1));
}

#[tokio::test]
async fn cached_secret_is_dropped_with_its_key() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("*", "*");
    people.get("db").await.unwrap();
    let state = || people.world.cluster.lock().committed_state();
    people.world.pipeline.evict_unusable(&state());
    assert_eq!(people.world.pipeline.authenticator.opened(), 1);
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.world.pipeline.evict_unusable(&state());
    assert_eq!(people.world.pipeline.authenticator.opened(), 0);
}

#[tokio::test]
async fn last_use_has_hourly_resolution() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("*", "*");
    let last_used = || people.world.state().last_use(&AccessKeyId::parse(USER_KEY).unwrap()).cloned();
    let proposals = || people.world.cluster.lock().proposals;
    let use_key = async || {
        people.get("db").await.unwrap();
        people.world.pipeline.key_uses.propose().await;
    };
    assert!(last_used().is_none());
    use_key().await;
    let first = last_used().unwrap();
    let before = proposals();
    assert_eq!((&*first.service, first.region.as_str()), ("secretsmanager", "us-east-1"));
    use_key().await;
    assert_eq!(proposals(), before, "it is known well enough");
    people.world.pass_days(1);
    // The state's clock advances only with a command.
    people.world.create("other", None).await.unwrap();
    use_key().await;
    assert!(last_used().unwrap().at > first.at);
}
