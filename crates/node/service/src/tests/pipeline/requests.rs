//! Guarantees of the request pipeline: who is admitted, which state a request sees, and that every request is audited.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Waker};

use state::{Command, DeleteMode, Owner, Record, RecordKind};
use types::{ApiError, ErrorCode, Principal, SecretArn, limits};

use crate::pipeline::audit::RequestOutcome;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::Credential;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::messages::{CreateSecretInput, GetSecretValueInput};
use crate::secrets::{CreateSecret, GetSecretValue, PutSecretValue};
use crate::startup::new_pipeline;
use crate::tests::support::world::{
    ACCESS_KEY, ACCESS_KEY_SECRET, ROOT_URI, World, account, bare_secret, bytes, caller, home, operation,
    powerless_user, seal_access_key, signed, text, token, user_id,
};

fn certificate(uri: &str) -> Credential {
    Credential::Certificate(uri.to_owned())
}

fn force_delete(arn: &SecretArn) -> Command {
    Command::DeleteSecret(state::DeleteSecret { target: arn.clone(), mode: DeleteMode::Force, expected_current: None })
}

#[tokio::test]
async fn certificate_and_signature_reach_same_account() {
    let mut world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    assert!(world.get("s").await.is_ok());
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    let root = Some(Principal::Root(account()));
    assert!(world.seen().iter().all(|seen| seen.principal == root && seen.outcome == RequestOutcome::Succeeded));
}

#[tokio::test]
async fn unknown_callers_are_rejected() {
    let mut world = World::new();
    let cases = [
        (certificate("urn:conclave:user/other"), ErrorCode::UnrecognizedClient),
        (signed("AKIAOTHER", ACCESS_KEY_SECRET), ErrorCode::UnrecognizedClient),
        (signed(ACCESS_KEY, b"wrong"), ErrorCode::InvalidSignature),
    ];
    for (credential, code) in cases {
        world.caller = caller(credential, "us-east-1");
        assert_eq!(world.get("s").await.unwrap_err().code, code);
        // An unauthenticated client gets the same error for a malformed request.
        assert_eq!(world.get("not a name").await.unwrap_err().code, code);
        assert_eq!(world.create("s", Some("one")).await.unwrap_err().code, code);
    }
    assert_eq!(world.cluster.lock().proposals, 0);
    assert!(world.seen().iter().all(|seen| seen.principal.is_none() && !seen.decided));
}

#[tokio::test]
async fn requests_before_bootstrap_are_retryable() {
    let mut world = World::without_bootstrap();
    for credential in [certificate(ROOT_URI), signed(ACCESS_KEY, ACCESS_KEY_SECRET)] {
        world.caller = caller(credential, "us-east-1");
        let error = world.get("s").await.unwrap_err();
        assert_eq!(error.code, ErrorCode::ServiceUnavailable);
        assert!(error.message.contains("cluster is starting"), "{error}");
    }
}

#[tokio::test]
async fn unserved_regions_are_rejected() {
    let mut world = World::new();
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "mars-north-1");
    assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::InvalidSignature);
    world.caller = caller(certificate(ROOT_URI), "mars-north-1");
    let error = world.create("s", None).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Validation);
    assert!(error.message.ends_with("Member must satisfy enum value set: [us-east-1, eu-central-1]"), "{error}");
}

#[tokio::test]
async fn denial_does_not_reveal_existence() {
    let mut world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world.cluster.lock().commit(powerless_user(user_id())).unwrap();
    world.cluster.lock().rewrite(|record| match record {
        Record::AccessKey(key) => {
            let owner = Owner::User(user_id());
            Record::AccessKey(Arc::new(state::AccessKey { owner, ..key.as_ref().clone() }))
        }
        other => other,
    });
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    for id in ["s", "missing"] {
        let error = world.get(id).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::AccessDenied);
        assert!(error.message.contains(&format!("on resource: {id} because")), "{error}");
        assert_eq!(world.put(id, &token("t"), "v", &[]).await.unwrap_err().code, ErrorCode::AccessDenied);
        assert_eq!(world.force_delete(id).await.unwrap_err().code, ErrorCode::AccessDenied);
    }
    assert!(
        world.seen()[1..]
            .iter()
            .all(|seen| seen.decided && seen.outcome == RequestOutcome::Failed(ErrorCode::AccessDenied))
    );
}

#[tokio::test]
async fn lagging_node_serves_current_state() {
    let mut world = World::without_bootstrap();
    world.lag();
    // Root, the keys and a secret are all committed through other nodes.
    let bootstrap = crate::tests::support::world::bootstrap(&world.barrier);
    world.cluster.lock().commit(Command::Bootstrap(bootstrap)).unwrap();
    world.create("s", Some("one")).await.unwrap();

    world.cluster.lock().commit(bare_secret("elsewhere")).unwrap();
    world.put("elsewhere", &token("v1"), "new", &[]).await.unwrap();
    world.cluster.lock().commit(bare_secret("elsewhere2")).unwrap();
    world.delete("elsewhere2", None).await.unwrap();
    assert!(world.describe("elsewhere2").await.unwrap().deleted_date.is_some());
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    assert!(world.get("elsewhere").await.is_ok());
}

#[tokio::test]
async fn lagging_node_does_not_reject_valid_writes() {
    let world = World::new();
    let arn = world.create("s", Some("one")).await.unwrap().arn;
    world.delete("s", None).await.unwrap();
    world.lag();
    // The secret is deleted and re-created through another node. This node's stale state would reject a put.
    {
        let mut replication = world.cluster.lock();
        replication.commit(force_delete(&arn)).unwrap();
        replication.commit(bare_secret("s")).unwrap();
    }
    let put = world.put("s", &token("v1"), "two", &[]).await.unwrap();
    assert!(put.arn.as_str().ends_with("-OTHER1"));
}

#[tokio::test]
async fn forced_delete_waits_for_read_barrier() {
    let world = World::new();
    world.lag();
    world.cluster.lock().commit(bare_secret("s")).unwrap();
    world.force_delete("s").await.unwrap();
    assert_eq!(world.state().secret_count(), 0);
}

#[tokio::test]
async fn conflicting_write_is_replanned() {
    let world = World::new();
    let old = world.create("s", Some("one")).await.unwrap().arn;
    let deleted = old.clone();
    world.before_next_proposal(move |replication| {
        replication.commit(force_delete(&deleted)).unwrap();
        replication.commit(bare_secret("s")).unwrap();
    });
    let put = world.put("s", &token("v2"), "two", &[]).await.unwrap();
    assert_ne!(put.arn, old);
    // The value was encrypted for the new secret, so it decrypts there.
    assert_eq!(world.get("s").await.unwrap().arn, put.arn);

    let gone = put.arn.clone();
    world.before_next_proposal(move |replication| {
        replication.commit(force_delete(&gone)).unwrap();
    });
    let error = world.put("s", &token("v3"), "three", &[]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceNotFound);
}

#[tokio::test(start_paused = true)]
async fn write_outlasts_nine_conflicting_writes() {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    for _ in 0..9 {
        world.before_next_proposal(|replication| {
            let index = replication.next_index();
            replication.rewrite(|record| touch_root(record, index));
        });
    }
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn replanning_is_bounded() {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    for _ in 0..limits::DECISIONS_PER_REQUEST {
        world.before_next_proposal(|replication| {
            let index = replication.next_index();
            replication.rewrite(|record| touch_root(record, index));
        });
    }
    let before = world.cluster.lock().proposals;
    let error = world.put("s", &token("v2"), "two", &[]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ServiceUnavailable);
    assert_eq!(world.cluster.lock().proposals - before, limits::DECISIONS_PER_REQUEST);
    assert!(world.put("s", &token("v2"), "two", &[]).await.is_ok());
}

/// Marks root as modified at `index`, as a change to one of its credentials would.
fn touch_root(record: Record, index: u64) -> Record {
    match record {
        Record::Cluster(cluster) => {
            Record::Cluster(Arc::new(state::Cluster { root_changed_at: index, ..cluster.as_ref().clone() }))
        }
        other => other,
    }
}

#[tokio::test]
async fn changed_access_key_rejects_old_secret() {
    let mut world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world.caller = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    // Caches the old secret key, which must not be used after the change.
    assert!(world.get("s").await.is_ok());
    world.lag();
    let other = seal_access_key(&world.barrier, b"another secret");
    {
        let mut replication = world.cluster.lock();
        let index = replication.next_index();
        replication.rewrite(|record| match record {
            Record::AccessKey(key) => {
                let secret = other.clone();
                let key = key.as_ref().clone();
                Record::AccessKey(Arc::new(state::AccessKey { secret, changed_at: index, ..key }))
            }
            unchanged => touch_root(unchanged, index),
        });
    }
    // This node has not seen the change yet, so it admits the request, but `apply` rejects it.
    let error = world.put("s", &token("v2"), "two", &[]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidSignature);
    assert_eq!(world.state().secret_named(&home(), &types::SecretName::parse("s").unwrap()).unwrap().versions.len(), 1);
    assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::InvalidSignature);
}

#[tokio::test]
async fn quorum_loss_and_lost_responses_are_reported() {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world.lose_responses();
    let error = world.put("s", &token("v2"), "two", &[]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::OutcomeUnknown);
    world.lose_quorum();
    assert_eq!(world.get("s").await.unwrap_err().code, ErrorCode::ServiceUnavailable);
    assert_eq!(world.put("s", &token("v2"), "two", &[]).await.unwrap_err().code, ErrorCode::ServiceUnavailable);
    assert_eq!(world.get("missing").await.unwrap_err().code, ErrorCode::ServiceUnavailable);
    let outcomes: Vec<RequestOutcome> = world.seen().iter().map(|seen| seen.outcome).collect();
    let unavailable = RequestOutcome::Failed(ErrorCode::ServiceUnavailable);
    assert_eq!(
        outcomes[1..],
        [RequestOutcome::Failed(ErrorCode::OutcomeUnknown), unavailable, unavailable, unavailable]
    );
}

#[tokio::test]
async fn abandoned_requests_are_still_audited() {
    let world = World::new();
    let input = CreateSecretInput {
        name: text("s"),
        client_request_token: text(&token("t")),
        secret_string: bytes("one"),
        ..CreateSecretInput::default()
    };
    world.write::<CreateSecret>(input).await.unwrap();
    world.get("missing").await.unwrap_err();

    let never = Stalled;
    let pipeline = new_pipeline(
        never,
        world.barrier.clone(),
        vec![crate::tests::support::world::region("us-east-1")],
        Arc::new(Midnight),
        world.records.clone(),
        ServiceLimits::default(),
        RelaxedReads::default(),
    );
    let input = GetSecretValueInput { secret_id: text("s"), ..GetSecretValueInput::default() };
    let mut read = Box::pin(pipeline.read::<GetSecretValue>(&world.caller, input));
    assert!(read.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    drop(read);

    let seen: Vec<_> = world.seen().iter().map(|seen| (seen.operation, seen.outcome)).collect();
    assert_eq!(
        seen,
        [
            ("secretsmanager:CreateSecret", RequestOutcome::Succeeded),
            ("secretsmanager:GetSecretValue", RequestOutcome::Failed(ErrorCode::ResourceNotFound)),
            ("secretsmanager:GetSecretValue", RequestOutcome::Abandoned),
        ]
    );
}

struct Midnight;

impl consensus::Clock for Midnight {
    fn now(&self) -> types::Timestamp {
        types::Timestamp::ZERO
    }
}

/// A cluster that never responds.
#[derive(Clone)]
struct Stalled;

impl crate::pipeline::replicated::Replicated for Stalled {
    fn leading_term(&self) -> Option<u64> {
        None
    }

    fn local_state(&self) -> Arc<consensus::Published> {
        Arc::new(consensus::Published::new(state::State::default(), 0))
    }

    fn read_barrier(
        &self,
        _: std::time::Instant,
    ) -> impl Future<Output = Result<Arc<consensus::Published>, consensus::NoQuorum>> + Send {
        std::future::pending()
    }

    fn read_stale(
        &self,
        _: std::time::Duration,
        _: std::time::Instant,
    ) -> impl Future<Output = Result<consensus::StaleState, consensus::NoQuorum>> + Send {
        std::future::pending()
    }

    fn agreed_time(&self) -> Option<types::Timestamp> {
        None
    }

    fn propose(
        &self,
        _: consensus::Proposal,
        _: std::time::Instant,
    ) -> impl Future<Output = Result<consensus::Receipt, consensus::ProposeError>> + Send {
        std::future::pending()
    }
}

#[tokio::test]
async fn values_are_bound_to_their_version() {
    let world = World::new();
    world.create_with("s", &token("v1"), Some("one")).await.unwrap();
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    // Swap the stored values of the two versions.
    let state = world.state();
    let versions: Vec<_> = state
        .records()
        .filter(|(key, _)| key.kind == RecordKind::Version)
        .map(|(_, record)| match record {
            Record::Version(version) => version.value.clone(),
            _ => None,
        })
        .collect();
    world.cluster.lock().rewrite(|record| match record {
        Record::Version(version) => {
            let swapped = versions.iter().find(|value| **value != version.value).unwrap().clone();
            Record::Version(Arc::new(state::Version { value: swapped, ..version.as_ref().clone() }))
        }
        other => other,
    });
    for version in ["v1", "v2"] {
        let error = world.get_version("s", Some(&token(version)), None).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::DecryptionFailure);
    }
}

#[tokio::test]
async fn old_key_material_still_decrypts() {
    let world = World::new();
    world.create_with("s", &token("v1"), Some("one")).await.unwrap();
    let barrier = world.barrier.clone();
    {
        let mut replication = world.cluster.lock();
        let index = replication.next_index();
        replication.rewrite(move |record| match record {
            Record::EncryptionKey(key) => {
                let mut key = key.as_ref().clone();
                let second = key_service::KeyMaterial::generate(key.account, key.id, 2);
                key.material.push(second.seal(&barrier).into());
                key.changed_at = index;
                Record::EncryptionKey(Arc::new(key))
            }
            other => other,
        });
    }
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    let state = world.state();
    let secret = state.secret_named(&home(), &types::SecretName::parse("s").unwrap()).unwrap();
    let materials: Vec<u32> =
        secret.versions.iter().filter_map(|entry| entry.version.value.as_ref()).map(|value| value.material).collect();
    assert_eq!(materials, [1, 2]);
    for version in ["v1", "v2"] {
        assert!(world.get_version("s", Some(&token(version)), None).await.is_ok(), "{version}");
    }
}

#[tokio::test]
async fn response_reports_applied_index() {
    let world = World::new();
    let input = CreateSecretInput {
        name: text("s"),
        client_request_token: text(&token("t")),
        secret_string: bytes("one"),
        ..CreateSecretInput::default()
    };
    let written = world.pipeline.write::<CreateSecret>(&world.caller, input).await.unwrap().applied_index;
    let input = GetSecretValueInput { secret_id: text("s"), ..GetSecretValueInput::default() };
    let read = world.pipeline.read::<GetSecretValue>(&world.caller, input).await.unwrap().applied_index;
    assert!(written > 0 && read >= written);
}

#[test]
fn use_case_futures_are_send() {
    fn is_send<T: Send>(_: &T) {}
    let world = World::new();
    is_send(&world.read::<GetSecretValue>(GetSecretValueInput::default()));
    is_send(&world.write::<PutSecretValue>(crate::secrets::messages::PutSecretValueInput::default()));
    is_send(&world.read::<crate::secrets::ListSecrets>(crate::secrets::messages::ListSecretsInput::default()));
}

#[tokio::test]
async fn request_errors_require_authentication() {
    let mut world = World::new();
    let wrong = || ApiError::from(ErrorCode::Serialization);
    let rejected = world
        .pipeline
        .refuse::<()>(operation::<GetSecretValueInput>(), Action::GetSecretValue, &world.caller, wrong())
        .await;
    assert_eq!(rejected.unwrap_err().code, ErrorCode::Serialization);
    world.caller = caller(signed(ACCESS_KEY, b"wrong"), "us-east-1");
    let rejected = world
        .pipeline
        .refuse::<()>(operation::<GetSecretValueInput>(), Action::GetSecretValue, &world.caller, wrong())
        .await;
    assert_eq!(rejected.unwrap_err().code, ErrorCode::InvalidSignature);
    let outcomes: Vec<RequestOutcome> = world.seen().iter().map(|seen| seen.outcome).collect();
    assert_eq!(
        outcomes,
        [RequestOutcome::Failed(ErrorCode::Serialization), RequestOutcome::Failed(ErrorCode::InvalidSignature)]
    );
}
