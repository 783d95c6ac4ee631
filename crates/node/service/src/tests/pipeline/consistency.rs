//! Tests that stale and lease reads must be enabled, need their own permission, and apply only to secret data.

use std::time::Duration;

use state::{Binding, CertificateName, Holder, Record};
use types::{ApiError, ErrorCode};

use crate::pipeline::Read;
use crate::pipeline::caller::ServiceResponse;
use crate::pipeline::consistency::RelaxedReads;
use crate::secrets::messages::{
    DescribeSecretInput, GetRandomPasswordInput, GetSecretValueInput, ListSecretVersionIdsInput, ListSecretsInput,
};
use crate::secrets::{DescribeSecret, GetRandomPassword, GetSecretValue, ListSecretVersionIds, ListSecrets};
use crate::tests::support::world::{AGE, World, powerless_user, token, user_id};

const STALE: &str = "stale; max-age=60";

/// Returns a node that has not yet applied the value `new` of the secret `s`, with a caller that requests
/// `consistency`.
async fn lagging_world(consistency: &str) -> World {
    let mut world = World::new();
    world.create_with("s", &token("v1"), Some("old")).await.unwrap();
    world.lag();
    world.put("s", &token("v2"), "new", &[]).await.unwrap();
    world.caller.consistency = Some(consistency.to_owned());
    world
}

fn all_enabled() -> RelaxedReads {
    RelaxedReads { lease: true, stale_max_age: Some(Duration::from_secs(3_600)) }
}

async fn read_with_age<U: Read>(world: &World, input: U::Input) -> Result<ServiceResponse<U::Output>, ApiError> {
    world.pipeline.read::<U>(&world.caller, input).await
}

fn secret_id() -> Option<String> {
    Some("s".to_owned())
}

async fn value(world: &World) -> Result<(Vec<u8>, Option<Duration>), ApiError> {
    let input = GetSecretValueInput { secret_id: secret_id(), ..GetSecretValueInput::default() };
    let response = read_with_age::<GetSecretValue>(world, input).await?;
    let bytes = match response.output.value {
        crate::pipeline::encryption::SecretValue::String(value)
        | crate::pipeline::encryption::SecretValue::Binary(value) => value,
    };
    Ok((bytes.expose_secret().to_vec(), response.age))
}

#[tokio::test]
async fn disabled_read_mode_is_rejected_with_config_key() {
    for (consistency, key) in [("stale", "stale_max_age_ms"), (STALE, "stale_max_age_ms"), ("lease", "lease")] {
        let mut world = lagging_world(consistency).await;
        let error = value(&world).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidRequest);
        assert!(error.message.contains("reads are disabled") && error.message.contains(key), "{}", error.message);
        // Enabling one mode does not enable the other.
        *world.pipeline.relaxed_reads.get_mut() = match consistency {
            "lease" => RelaxedReads { lease: false, ..all_enabled() },
            _ => RelaxedReads { stale_max_age: None, ..all_enabled() },
        };
        assert_eq!(value(&world).await.unwrap_err().code, ErrorCode::InvalidRequest);
    }
}

#[tokio::test]
async fn stale_read_returns_old_data_with_age() {
    let mut world = lagging_world(STALE).await;
    *world.pipeline.relaxed_reads.get_mut() = all_enabled();
    assert_eq!(value(&world).await.unwrap(), (b"old".to_vec(), Some(AGE)));
    world.caller.consistency = Some("stale; max-age=4".to_owned());
    assert_eq!(value(&world).await.unwrap(), (b"new".to_vec(), Some(Duration::ZERO)));
}

#[tokio::test]
async fn max_age_is_capped_by_node_config() {
    for consistency in ["stale", STALE] {
        let mut world = lagging_world(consistency).await;
        *world.pipeline.relaxed_reads.get_mut() = RelaxedReads { lease: false, stale_max_age: Some(AGE / 2) };
        assert_eq!(value(&world).await.unwrap().0, b"new");
    }
}

#[tokio::test]
async fn default_and_lease_reads_are_linearizable() {
    for consistency in [None, Some("linearizable"), Some("lease")] {
        let mut world = lagging_world("stale").await;
        *world.pipeline.relaxed_reads.get_mut() = all_enabled();
        world.caller.consistency = consistency.map(str::to_owned);
        assert_eq!(value(&world).await.unwrap(), (b"new".to_vec(), None));
    }
}

#[tokio::test]
async fn invalid_consistency_is_reported_after_authentication() {
    let mut world = lagging_world("eventual").await;
    *world.pipeline.relaxed_reads.get_mut() = all_enabled();
    let error = value(&world).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Validation);
    assert!(error.message.contains("x-conclave-consistency") && !error.message.contains("eventual"));
    assert_eq!(world.put("s", &token("v3"), "x", &[]).await.unwrap_err().code, ErrorCode::Validation);
    let password = read_with_age::<GetRandomPassword>(&world, GetRandomPasswordInput::default()).await;
    assert_eq!(password.unwrap_err().code, ErrorCode::Validation);
    world.caller.credential = crate::pipeline::caller::Credential::Certificate("urn:conclave:user/other".to_owned());
    assert_eq!(value(&world).await.unwrap_err().code, ErrorCode::UnrecognizedClient);
}

#[tokio::test]
async fn only_secret_reads_can_be_stale() {
    let mut world = lagging_world(STALE).await;
    *world.pipeline.relaxed_reads.get_mut() = all_enabled();
    let described =
        read_with_age::<DescribeSecret>(&world, DescribeSecretInput { secret_id: secret_id() }).await.unwrap();
    assert_eq!((described.age, described.output.version_ids_to_stages.len()), (Some(AGE), 1));
    let listed = read_with_age::<ListSecrets>(&world, ListSecretsInput::default()).await.unwrap();
    assert_eq!((listed.age, listed.output.secrets.len()), (Some(AGE), 1));
    let input = ListSecretVersionIdsInput { secret_id: secret_id(), ..ListSecretVersionIdsInput::default() };
    let versions = read_with_age::<ListSecretVersionIds>(&world, input).await.unwrap();
    assert_eq!((versions.age, versions.output.versions.len()), (Some(AGE), 1));

    let password = read_with_age::<GetRandomPassword>(&world, GetRandomPasswordInput::default()).await.unwrap();
    assert_eq!(password.age, None);
    // An operation that has no relaxed mode ignores the header, even if the mode is disabled.
    *world.pipeline.relaxed_reads.get_mut() = RelaxedReads::default();
    assert!(read_with_age::<GetRandomPassword>(&world, GetRandomPasswordInput::default()).await.is_ok());
    world.put("s", &token("v3"), "newer", &[]).await.unwrap();
}

/// The caller has been deleted in the meantime.
#[tokio::test]
async fn stale_read_is_denied_to_revoked_caller() {
    let mut world = lagging_world(STALE).await;
    *world.pipeline.relaxed_reads.get_mut() = all_enabled();
    value(&world).await.unwrap();
    world.cluster.lock().rewrite(|record| match record {
        Record::Binding(binding) => {
            let name = CertificateName::Uri("urn:conclave:user/next".into());
            Record::Binding(Binding { name, ..Binding::clone(&binding) }.into())
        }
        other => other,
    });
    assert_eq!(value(&world).await.unwrap_err().code, ErrorCode::UnrecognizedClient);
}

#[tokio::test]
async fn relaxed_reads_need_their_own_permission() {
    for (consistency, action) in [(STALE, "conclave:StaleRead"), ("lease", "conclave:LeaseRead")] {
        let mut world = lagging_world(consistency).await;
        *world.pipeline.relaxed_reads.get_mut() = all_enabled();
        world.cluster.lock().commit(powerless_user(user_id())).unwrap();
        world.cluster.lock().rewrite(|record| match record {
            Record::Binding(binding) => {
                let holder = Holder::User(user_id());
                Record::Binding(Binding { holder, ..Binding::clone(&binding) }.into())
            }
            other => other,
        });
        let error = value(&world).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::AccessDenied);
        assert!(error.message.contains(&format!("perform: {action} on resource: s ")), "{}", error.message);
    }
}
