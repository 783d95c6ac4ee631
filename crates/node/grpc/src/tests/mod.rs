//! Tests of the gRPC frontend against a fake service that records requests and returns canned responses.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use api::{OPERATIONS, Output, RequestInput};
use axum::body::{Body, Bytes};
use axum::{Extension, Router};
use futures_util::{StreamExt, stream};
use http::Request as HttpRequest;
use net::{ClientIdentity, ConnectionInfo, PeerIdentity};
use proto::cluster::v1 as cluster_pb;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::identity::v1::AssumeRoleWithWebIdentityRequest;
use proto::identity::v1::sessions_client::SessionsClient;
use proto::prost::Message;
use proto::secrets::v1 as pb;
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::tonic::{Code, Request, Status};
use proto::{REGION_METADATA, REQUEST_ID_METADATA, WireError, from_wire_error};
use service::api::{
    CreateSecretInput, DeleteSecretInput, GetRandomPasswordInput, GetSecretValueInput, ListSecretVersionIdsInput,
    ListSecretsInput, PutSecretValueInput, RestoreSecretInput, SecretValue, TagResourceInput, UntagResourceInput,
    UpdateSecretInput, UpdateSecretVersionStageInput,
};
use service::{CallSignature, ServiceResponse, SignatureCheck};
use tower::ServiceExt;
use types::consistency::{AGE_HEADER, CONSISTENCY_HEADER};
use types::{
    AccessKeyId, ApiError, ClusterId, ErrorCode, KeyId, NodeId, Plaintext, Region, Tag, Timestamp, VersionId, limits,
};

use super::*;
use crate::encode::PreparedResponse;

mod backup;
mod cluster;
mod fake;
mod kms;
mod random;
mod reflection;
mod replication;
mod resource_policies;
mod rotation;
mod rotators;
mod seal;
mod shredding;
mod watch;

use self::fake::{Fake, arn, name};

const URI: &str = "spiffe://corp/billing";
const TOKEN: &str = "11111111-2222-3333-4444-555555555555";
const INDEX: u64 = 42;

fn connection(client: Option<&str>) -> ConnectionInfo {
    ConnectionInfo {
        peer_addr: ([127, 0, 0, 1], 1).into(),
        peer_identity: None,
        client_identity: client.map(|uri| ClientIdentity::parse(uri).unwrap()),
        leaf: None,
        tls: None,
        leaving: net::DrainSignal::default(),
        clock: net::ClientClock::default(),
    }
}

/// Wraps the frontend in a router, which accepts the body types of generated clients.
fn routes(fake: Fake) -> Router {
    Router::new().fallback_service(handler_of(fake))
}

fn app(fake: &Fake) -> Router {
    routes(fake.clone()).layer(Extension(connection(Some(URI))))
}

fn secrets(fake: &Fake) -> SecretsClient<Router> {
    SecretsClient::new(app(fake))
}

fn cluster(fake: &Fake) -> ClusterClient<Router> {
    ClusterClient::new(app(fake))
}

fn describe() -> pb::DescribeSecretRequest {
    pb::DescribeSecretRequest { secret_id: "prod/db".to_owned() }
}

fn in_region(region: &str) -> Request<pb::DescribeSecretRequest> {
    let mut request = Request::new(describe());
    request.metadata_mut().append(REGION_METADATA, region.parse().unwrap());
    request
}

/// Decodes a message into an input.
fn decoded<I: RequestInput>(message: &impl Message) -> I {
    let mut input = I::default();
    decode::read(&message.encode_to_vec(), OPERATIONS[I::OPERATION].request, &mut input).unwrap();
    input
}

/// Encodes an output as the response message of the operation for `I`.
fn encoded<I: RequestInput, M: Message + Default>(output: impl Output + 'static) -> M {
    let response = ServiceResponse { output: Box::new(output) as Box<dyn Output>, applied_index: INDEX, age: None };
    let prepared = PreparedResponse::new(response, OPERATIONS[I::OPERATION].response).unwrap();
    let mut bytes = Vec::new();
    prepared.write(&mut bytes);
    assert_eq!(bytes.len(), prepared.length());
    M::decode(&*bytes).unwrap()
}

fn wire_error(status: &Status) -> WireError {
    from_wire_error(status).unwrap_or_else(|| panic!("no details: {status:?}"))
}

#[tokio::test]
async fn certificate_identifies_the_caller() {
    let fake = Fake::new();
    let response = secrets(&fake).describe_secret(describe()).await.unwrap();
    let seen = fake.only_call();
    assert_eq!(seen.credential, URI);
    assert_eq!(response.metadata().get(REQUEST_ID_METADATA).unwrap(), seen.request_id.as_str());
}

/// A parsed signature, which the real service would verify.
struct Signature(AccessKeyId);

impl SignatureCheck for Signature {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.0
    }

    fn service(&self) -> &'static str {
        "conclave"
    }

    fn verify(&self, _: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        Ok(())
    }
}

#[tokio::test]
async fn signature_is_used_without_certificate() {
    let fake = Fake::new();
    let signature: Arc<dyn SignatureCheck> = Arc::new(Signature(AccessKeyId::parse("AKIAIOSFODNN7EXAMPLE").unwrap()));
    let called = async |client: Option<&str>, signature: Result<Arc<dyn SignatureCheck>, ApiError>| {
        let app = routes(fake.clone()).layer(Extension(connection(client))).layer(Extension(CallSignature(signature)));
        SecretsClient::new(app).describe_secret(describe()).await
    };
    called(None, Ok(signature.clone())).await.unwrap();
    assert_eq!(fake.only_call().credential, "AKIAIOSFODNN7EXAMPLE");
    called(Some(URI), Ok(signature)).await.unwrap();
    assert_eq!(fake.only_call().credential, URI);

    let status = called(None, Err(ErrorCode::InvalidSignature.into())).await.unwrap_err();
    assert_eq!(wire_error(&status).code, Some(ErrorCode::InvalidSignature));
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn unauthenticated_call_never_reaches_service() {
    let fake = Fake::new();
    let node = PeerIdentity { cluster: ClusterId([7; 16]), node: NodeId(1) };
    let on_peer_port = ConnectionInfo { peer_identity: Some(node), ..connection(None) };
    for router in [
        routes(fake.clone()),
        routes(fake.clone()).layer(Extension(connection(None))),
        routes(fake.clone()).layer(Extension(on_peer_port)),
    ] {
        let status = SecretsClient::new(router.clone()).describe_secret(describe()).await.unwrap_err();
        assert_eq!(status.code(), Code::Unauthenticated);
        assert_eq!(
            status.message(),
            "The gRPC API requires a client certificate or a signature, and the call has neither."
        );
        assert_eq!(wire_error(&status).code, Some(ErrorCode::MissingAuthenticationToken));
        let status = ClusterClient::new(router).status(cluster_pb::StatusRequest {}).await.unwrap_err();
        assert_eq!(status.code(), Code::Unauthenticated);
    }
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
    // Each call is still audited.
    let turned_away = fake.turned_away.lock().unwrap();
    assert_eq!(turned_away.len(), 6);
    assert_eq!(turned_away[0], (Some("DescribeSecret"), ErrorCode::MissingAuthenticationToken));
}

#[tokio::test]
async fn web_identity_needs_no_certificate_or_signature() {
    let fake = Fake::refusing(ErrorCode::InvalidIdentityToken.into());
    let nobody = routes(fake.clone()).layer(Extension(connection(None)));
    let expired = CallSignature(Err(ErrorCode::ExpiredToken.into()));
    for router in [nobody.clone(), nobody.layer(Extension(expired))] {
        let mut client = SessionsClient::new(router);
        let status = client.assume_role_with_web_identity(AssumeRoleWithWebIdentityRequest::default()).await;
        assert_eq!(wire_error(&status.unwrap_err()).code, Some(ErrorCode::InvalidIdentityToken));
        assert_eq!(fake.only_call().credential, "nothing");
    }
}

/// A body that panics if it is read.
fn unread() -> Body {
    Body::from_stream(stream::poll_fn(|_| -> std::task::Poll<Option<io::Result<Bytes>>> { panic!("it was read") }))
}

/// Returns `start`, the prefix of a message of `length` bytes, and then zeros without end.
fn endless_body(start: &[u8], length: usize) -> Body {
    let start = [start, &[0], &u32::try_from(length).unwrap().to_be_bytes()].concat();
    let zeros = stream::repeat(Bytes::from_static(&[0; 1 << 10]));
    Body::from_stream(stream::iter([Bytes::from(start)]).chain(zeros).map(Ok::<_, io::Error>))
}

#[tokio::test]
async fn unbound_certificate_is_rejected_before_body() {
    let fake = Fake { knows_nobody: true, ..Fake::new() };
    let send = async |path: &str, body: Body| {
        let request = HttpRequest::post(path).header("content-type", "application/grpc").body(body).unwrap();
        let response = app(&fake).oneshot(request).await.unwrap();
        assert!(response.headers().contains_key(REQUEST_ID_METADATA));
        wire_error(&Status::from_header_map(response.headers()).unwrap()).code
    };
    assert_eq!(send(DESCRIBE, unread()).await, Some(ErrorCode::UnrecognizedClient));
    // Some methods are open to anyone, but only for small messages.
    for method in ["AssumeRoleWithWebIdentity", "SignIn", "StartDeviceSignIn", "PollDeviceSignIn"] {
        let path = format!("/conclave.identity.v1.Sessions/{method}");
        assert_eq!(
            send(&path, endless_body(&[], 2 * limits::UNSIGNED_BODY_BYTES)).await,
            Some(ErrorCode::RequestTooLarge)
        );
    }
    assert_eq!((fake.seen.lock().unwrap().len(), fake.intake.held()), (0, 0));
}

#[tokio::test]
async fn cluster_status_skips_early_authentication() {
    let fake = Fake { knows_nobody: true, ..Fake::new() };
    cluster(&fake).status(cluster_pb::StatusRequest {}).await.unwrap();
    assert_eq!(fake.only_call().credential, URI);
    let status = cluster(&fake).digest(cluster_pb::DigestRequest {}).await.unwrap_err();
    assert_eq!(wire_error(&status).code, Some(ErrorCode::UnrecognizedClient));
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn too_many_entries_are_rejected_before_decoding() {
    let fake = Fake::new();
    let tags = vec![pb::Tag::default(); limits::REQUEST_ENTRIES + 1];
    let request = pb::TagResourceRequest { secret_id: "s".to_owned(), tags };
    let status = secrets(&fake).tag_resource(request).await.unwrap_err();
    assert_eq!((status.code(), wire_error(&status).code), (Code::InvalidArgument, Some(ErrorCode::Validation)));
    assert!(status.message().contains("more than 4096 list entries"), "{}", status.message());
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
    assert_eq!(*fake.turned_away.lock().unwrap(), [(Some("TagResource"), ErrorCode::Validation)]);
}

#[tokio::test]
async fn repeated_anonymous_calls_are_throttled() {
    let fake = Fake { nameless_is_throttled: true, ..Fake::new() };
    let router = routes(fake.clone()).layer(Extension(connection(None)));
    let status = SecretsClient::new(router).describe_secret(describe()).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::ResourceExhausted, "Rate exceeded"));
    assert_eq!(wire_error(&status).code, Some(ErrorCode::Throttling));
    secrets(&fake).describe_secret(describe()).await.unwrap();
}

#[tokio::test]
async fn memory_exhaustion_is_reported_and_recovers() {
    let fake = Fake::new();
    let mut all = Vec::new();
    while let Ok(held) = fake.intake.begin(Some([127, 0, 0, 1].into()), 0) {
        all.push(held);
    }
    while all[0].grow(1).is_ok() {}
    let status = secrets(&fake).describe_secret(describe()).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert_eq!(wire_error(&status).code, Some(ErrorCode::ServiceUnavailable));
    // Leave enough memory for a request's headers, but not for its message.
    all.pop();
    let status = secrets(&fake).describe_secret(describe()).await.unwrap_err();
    assert_eq!(wire_error(&status).code, Some(ErrorCode::ServiceUnavailable));
    drop(all);
    secrets(&fake).describe_secret(describe()).await.unwrap();
    assert_eq!(fake.intake.held(), 0);
}

#[tokio::test]
async fn region_defaults_to_the_first() {
    let fake = Fake::new();
    secrets(&fake).describe_secret(describe()).await.unwrap();
    assert_eq!(fake.only_call().region, "eu-central-1");
    // The service checks whether a region is served, after authenticating the caller.
    secrets(&fake).describe_secret(in_region("ap-south-1")).await.unwrap();
    assert_eq!(fake.only_call().region, "ap-south-1");
}

#[tokio::test]
async fn metadata_has_two_spellings_and_rejects_unknown_keys() {
    let fake = Fake::new();
    let with = |metadata: &[(&'static str, &str)]| {
        let mut request = Request::new(describe());
        for (name, value) in metadata {
            request.metadata_mut().append(*name, value.parse().unwrap());
        }
        request
    };
    for region in [REGION_METADATA, "x-conclave-region"] {
        secrets(&fake).describe_secret(with(&[(region, "ap-south-1")])).await.unwrap();
        assert_eq!(fake.only_call().region, "ap-south-1", "{region}");
    }
    let response = secrets(&fake).describe_secret(with(&[("conclave-consistency", "stale; max-age=5")])).await.unwrap();
    assert!(response.metadata().contains_key(AGE_HEADER));
    fake.only_call();
    // Response metadata echoed by a proxy is ignored, and so is unrelated metadata.
    secrets(&fake)
        .describe_secret(with(&[(REQUEST_ID_METADATA, "1"), ("conclave", "2"), ("x-region", "3")]))
        .await
        .unwrap();
    fake.only_call();

    for rejected in [
        with(&[("conclave-regoin", "us-east-1")]),
        with(&[("x-conclave-anything", "us-east-1")]),
        with(&[(REGION_METADATA, "us-east-1"), ("x-conclave-region", "us-east-1")]),
    ] {
        let status = secrets(&fake).describe_secret(rejected).await.unwrap_err();
        assert_eq!(wire_error(&status).code, Some(ErrorCode::Validation), "{status:?}");
    }
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn client_timeout_reaches_the_service() {
    let fake = Fake::new();
    secrets(&fake).describe_secret(describe()).await.unwrap();
    assert_eq!(fake.only_call().response_timeout, None);
    let mut request = Request::new(describe());
    request.set_timeout(Duration::from_secs(5));
    secrets(&fake).describe_secret(request).await.unwrap();
    let timeout = fake.only_call().response_timeout.unwrap();
    assert!(timeout > Duration::from_secs(4) && timeout < Duration::from_secs(5), "{timeout:?}");
}

#[tokio::test]
async fn errors_use_proto_field_names() {
    let text =
        "1 validation error detected: Value null at 'secretId' failed to satisfy constraint: Member must not be null";
    let fake = Fake::refusing(ApiError::new(ErrorCode::Validation, text));
    let status = secrets(&fake).describe_secret(describe()).await.unwrap_err();
    assert_eq!(status.message(), text.replace("secretId", "secret_id"));
}

#[tokio::test]
async fn consistency_is_forwarded_and_age_returned() {
    let fake = Fake::new();
    let asking = |consistencies: &[&str]| {
        let mut request = Request::new(describe());
        for consistency in consistencies {
            request.metadata_mut().append(CONSISTENCY_HEADER, consistency.parse().unwrap());
        }
        request
    };
    for (requested, age_ms) in [
        (&[][..], None),
        (&["linearizable"], None),
        (&["stale; max-age=5"], Some("5000")),
        // Sending two values is invalid, and the service reports the error.
        (&["stale; max-age=5", "stale; max-age=6"], None),
    ] {
        let response = secrets(&fake).describe_secret(asking(requested)).await.unwrap();
        let age = response.metadata().get(AGE_HEADER).map(|age| age.to_str().unwrap());
        assert_eq!(age, age_ms, "{requested:?}");
    }
}

#[tokio::test]
async fn invalid_or_repeated_region_is_rejected() {
    let fake = Fake::new();
    let mut two = in_region("us-east-1");
    two.metadata_mut().append(REGION_METADATA, "eu-central-1".parse().unwrap());
    for request in [in_region(""), in_region("US EAST"), two] {
        let status = secrets(&fake).describe_secret(request).await.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument);
        assert_eq!(wire_error(&status).code, Some(ErrorCode::Validation));
    }
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn errors_have_status_details_and_request_id() {
    for &code in ErrorCode::ALL {
        let fake = Fake::refusing(ApiError::new(code, "what was wrong"));
        let status = secrets(&fake).describe_secret(describe()).await.unwrap_err();
        assert_eq!(status.code() as i32, code.grpc_status() as i32, "{code:?}");
        assert_eq!(status.message(), "what was wrong");
        let error = wire_error(&status);
        assert_eq!((error.code, error.reason.as_str()), (Some(code), code.aws_name()));
        assert_eq!(error.request_id, fake.only_call().request_id);
        assert_eq!(status.metadata().get(REQUEST_ID_METADATA).unwrap(), error.request_id.as_str());
    }
}

#[tokio::test]
async fn absent_fields_stay_absent() {
    let fake = Fake::new();
    secrets(&fake).create_secret(pb::CreateSecretRequest::default()).await.unwrap();
    let nothing = CreateSecretInput {
        force_overwrite_replica_secret: Some(false),
        refuse_failed_replica: Some(false),
        ..CreateSecretInput::default()
    };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).put_secret_value(pb::PutSecretValueRequest::default()).await.unwrap();
    let nothing = PutSecretValueInput { refuse_if_rotating: Some(false), ..PutSecretValueInput::default() };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).get_secret_value(pb::GetSecretValueRequest::default()).await.unwrap();
    assert_eq!(fake.only_call().input, format!("{:?}", GetSecretValueInput::default()));
    secrets(&fake).delete_secret(pb::DeleteSecretRequest::default()).await.unwrap();
    assert_eq!(fake.only_call().input, format!("{:?}", DeleteSecretInput::default()));
    secrets(&fake).list_secrets(pb::ListSecretsRequest::default()).await.unwrap();
    let nothing = ListSecretsInput { include_planned_deletion: Some(false), ..ListSecretsInput::default() };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).update_secret(pb::UpdateSecretRequest::default()).await.unwrap();
    let nothing = UpdateSecretInput { refuse_if_rotating: Some(false), ..Default::default() };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).update_secret_version_stage(pb::UpdateSecretVersionStageRequest::default()).await.unwrap();
    let nothing = UpdateSecretVersionStageInput { refuse_if_rotating: Some(false), ..Default::default() };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).list_secret_version_ids(pb::ListSecretVersionIdsRequest::default()).await.unwrap();
    let nothing = ListSecretVersionIdsInput { include_deprecated: Some(false), ..Default::default() };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).restore_secret(pb::RestoreSecretRequest::default()).await.unwrap();
    let nothing = RestoreSecretInput { secret_id: None, resume_rotation: Some(false) };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
    secrets(&fake).tag_resource(pb::TagResourceRequest::default()).await.unwrap();
    assert_eq!(fake.only_call().input, format!("{:?}", TagResourceInput::default()));
    secrets(&fake).untag_resource(pb::UntagResourceRequest::default()).await.unwrap();
    assert_eq!(fake.only_call().input, format!("{:?}", UntagResourceInput::default()));
    secrets(&fake).get_random_password(pb::GetRandomPasswordRequest::default()).await.unwrap();
    let no = Some(false);
    let nothing = GetRandomPasswordInput {
        exclude_numbers: no,
        exclude_punctuation: no,
        exclude_uppercase: no,
        exclude_lowercase: no,
        include_space: no,
        ..GetRandomPasswordInput::default()
    };
    assert_eq!(fake.only_call().input, format!("{nothing:?}"));
}

#[tokio::test]
async fn empty_token_and_version_mean_absent() {
    let fake = Fake::new();
    let list = pb::ListSecretsRequest { next_token: Some(String::new()), ..pb::ListSecretsRequest::default() };
    secrets(&fake).list_secrets(list).await.unwrap();
    assert!(fake.only_call().input.contains("next_token: None"));
    let get = pb::GetSecretValueRequest {
        secret_id: "s".to_owned(),
        version_id: Some(String::new()),
        version_stage: Some(String::new()),
    };
    secrets(&fake).get_secret_value(get).await.unwrap();
    let input = GetSecretValueInput { secret_id: Some("s".to_owned()), ..GetSecretValueInput::default() };
    assert_eq!(fake.only_call().input, format!("{input:?}"));
}

#[tokio::test]
async fn present_empty_fields_stay_present() {
    let fake = Fake::new();
    let mut create = pb::CreateSecretRequest::default();
    create.description = Some(String::new());
    create.secret_string = Some(String::new());
    secrets(&fake).create_secret(create).await.unwrap();
    let seen = fake.only_call();
    assert_eq!(seen.values, [Vec::<u8>::new()]);
    assert!(seen.input.contains(r#"description: Some("")"#), "{}", seen.input);

    let mut put = pb::PutSecretValueRequest::default();
    put.version_stages = Some(pb::Stages::default());
    put.secret_binary = Some(Vec::new());
    secrets(&fake).put_secret_value(put).await.unwrap();
    let seen = fake.only_call();
    assert_eq!(seen.values, [Vec::<u8>::new()]);
    assert!(seen.input.contains("version_stages: Some([])"), "{}", seen.input);
}

#[tokio::test]
async fn inputs_carry_every_field() {
    let fake = Fake::new();
    let mut create = pb::CreateSecretRequest::default();
    create.name = "prod/db".to_owned();
    create.client_request_token = TOKEN.to_owned();
    create.description = Some("d".to_owned());
    create.kms_key_id = Some("k".to_owned());
    create.secret_string = Some("hunter2".to_owned());
    create.tags = vec![pb::Tag { key: "team".to_owned(), value: String::new() }];
    secrets(&fake).create_secret(create).await.unwrap();
    let seen = fake.only_call();
    assert_eq!(seen.values, [b"hunter2"]);
    for part in
        [r#"name: Some("prod/db")"#, TOKEN, r#"Some("d")"#, r#"Some("k")"#, r#"key: Some("team"), value: Some("")"#]
    {
        assert!(seen.input.contains(part), "{part} in {}", seen.input);
    }
    assert!(!seen.input.contains("hunter2"));

    let list = pb::ListSecretsRequest {
        max_results: Some(-7),
        next_token: Some("t".to_owned()),
        filters: vec![pb::Filter { key: "name".to_owned(), values: vec!["!a".to_owned()] }],
        sort_order: Some("asc".to_owned()),
        sort_by: Some("name".to_owned()),
        include_planned_deletion: true,
    };
    secrets(&fake).list_secrets(list).await.unwrap();
    let seen = fake.only_call();
    for part in ["Some(-7)", r#"Some("t")"#, r#"Some(["!a"])"#, r#"Some("asc")"#, "Some(true)"] {
        assert!(seen.input.contains(part), "{part} in {}", seen.input);
    }

    let delete = pb::DeleteSecretRequest {
        secret_id: "s".to_owned(),
        recovery_window_in_days: Some(7),
        force_delete_without_recovery: Some(false),
        expected_current_version_id: None,
    };
    secrets(&fake).delete_secret(delete).await.unwrap();
    let seen = fake.only_call();
    assert!(seen.input.contains("Some(7)") && seen.input.contains("Some(false)"), "{}", seen.input);
}

#[tokio::test]
async fn version_tag_and_password_inputs_are_complete() {
    let fake = Fake::new();
    let mut update = pb::UpdateSecretRequest::default();
    update.secret_id = "s".to_owned();
    update.client_request_token = TOKEN.to_owned();
    update.description = Some(String::new());
    update.kms_key_id = Some("k".to_owned());
    update.secret_binary = Some(b"hunter2".to_vec());
    secrets(&fake).update_secret(update).await.unwrap();
    let seen = fake.only_call();
    assert_eq!(seen.values, [b"hunter2"]);
    for part in [r#"secret_id: Some("s")"#, TOKEN, r#"description: Some("")"#, r#"Some("k")"#] {
        assert!(seen.input.contains(part), "{part} in {}", seen.input);
    }
    assert!(!seen.input.contains("hunter2"));

    let stage = pb::UpdateSecretVersionStageRequest {
        secret_id: "s".to_owned(),
        version_stage: "blue".to_owned(),
        remove_from_version_id: Some("from".to_owned()),
        move_to_version_id: Some(String::new()),
        refuse_if_rotating: false,
    };
    secrets(&fake).update_secret_version_stage(stage).await.unwrap();
    let seen = fake.only_call();
    for part in [r#"Some("blue")"#, r#"remove_from_version_id: Some("from")"#, r#"move_to_version_id: Some("")"#] {
        assert!(seen.input.contains(part), "{part} in {}", seen.input);
    }

    let versions = pb::ListSecretVersionIdsRequest {
        secret_id: "s".to_owned(),
        max_results: Some(7),
        next_token: Some("t".to_owned()),
        include_deprecated: true,
    };
    secrets(&fake).list_secret_version_ids(versions).await.unwrap();
    let seen = fake.only_call();
    assert!(["Some(7)", r#"Some("t")"#, "Some(true)"].iter().all(|part| seen.input.contains(part)), "{}", seen.input);

    let tags = vec![pb::Tag { key: "team".to_owned(), value: String::new() }];
    secrets(&fake).tag_resource(pb::TagResourceRequest { secret_id: "s".to_owned(), tags }).await.unwrap();
    assert!(fake.only_call().input.contains(r#"key: Some("team"), value: Some("")"#));
    let tag_keys = vec!["team".to_owned()];
    secrets(&fake).untag_resource(pb::UntagResourceRequest { secret_id: "s".to_owned(), tag_keys }).await.unwrap();
    assert!(fake.only_call().input.contains(r#"tag_keys: Some(["team"])"#));

    let password = pb::GetRandomPasswordRequest {
        password_length: Some(7),
        exclude_characters: Some("x".to_owned()),
        exclude_numbers: true,
        require_each_included_type: Some(false),
        ..Default::default()
    };
    secrets(&fake).get_random_password(password).await.unwrap();
    let seen = fake.only_call();
    for part in ["Some(7)", r#"Some("x")"#, "exclude_numbers: Some(true)", "require_each_included_type: Some(false)"] {
        assert!(seen.input.contains(part), "{part} in {}", seen.input);
    }
}

#[tokio::test]
async fn version_tag_and_password_responses_are_complete() {
    let fake = Fake::new();
    let mut client = secrets(&fake);
    let updated = client.update_secret(pb::UpdateSecretRequest::default()).await.unwrap().into_inner();
    assert_eq!((updated.name.as_str(), updated.version_id.as_deref()), ("prod/db", Some(TOKEN)));
    assert_eq!(updated.applied_index, INDEX);
    let moved = client.update_secret_version_stage(pb::UpdateSecretVersionStageRequest::default()).await.unwrap();
    assert_eq!((moved.get_ref().name.as_str(), moved.get_ref().applied_index), ("prod/db", INDEX));
    let listed = client.list_secret_version_ids(pb::ListSecretVersionIdsRequest::default()).await.unwrap().into_inner();
    let version = &listed.versions[0];
    assert_eq!((version.version_id.as_str(), listed.next_token.as_deref()), (TOKEN, Some("next")));
    assert_eq!(
        (&version.version_stages[..], &version.kms_key_ids[..]),
        (&["AWSCURRENT".to_owned()][..], &["DefaultEncryptionKey".to_owned()][..])
    );
    assert_eq!((version.created_date.unwrap().nanos, version.last_accessed_date), (500_000_000, None));
    assert_eq!(listed.applied_index, INDEX);
    let restored = client.restore_secret(pb::RestoreSecretRequest::default()).await.unwrap().into_inner();
    assert_eq!((restored.name.as_str(), restored.applied_index), ("prod/db", INDEX));
    let tagged = client.tag_resource(pb::TagResourceRequest::default()).await.unwrap();
    let untagged = client.untag_resource(pb::UntagResourceRequest::default()).await.unwrap();
    assert_eq!((tagged.get_ref().applied_index, untagged.get_ref().applied_index), (INDEX, INDEX));
    let created = client.get_random_password(pb::GetRandomPasswordRequest::default()).await.unwrap().into_inner();
    assert_eq!((created.random_password.as_str(), created.applied_index), ("hunter2", INDEX));
    assert!(!format!("{created:?}").contains("hunter2"));
}

#[tokio::test]
async fn value_keeps_its_type_and_applied_index() {
    let mut fake = Fake::new();
    let response = secrets(&fake).get_secret_value(pb::GetSecretValueRequest::default()).await.unwrap().into_inner();
    assert_eq!((response.secret_string.as_deref(), response.secret_binary.as_deref()), (Some("hunter2"), None));
    assert_eq!((response.version_id.as_str(), response.applied_index), (TOKEN, INDEX));
    assert_eq!(response.version_stages, ["AWSCURRENT"]);
    let created = response.created_date.unwrap();
    assert_eq!((created.seconds, created.nanos), (1, 500_000_000));

    fake.value = Arc::new(|| SecretValue::Binary(Plaintext::copy_from(&[0xff, 0])));
    let response = secrets(&fake).get_secret_value(pb::GetSecretValueRequest::default()).await.unwrap().into_inner();
    assert_eq!((response.secret_string.as_deref(), response.secret_binary.as_deref()), (None, Some(&[0xff, 0][..])));
}

#[tokio::test]
async fn every_response_has_applied_index() {
    let fake = Fake::new();
    let mut client = secrets(&fake);
    let created = client.create_secret(pb::CreateSecretRequest::default()).await.unwrap().into_inner();
    assert_eq!((created.version_id.as_deref(), created.applied_index), (None, INDEX));
    assert_eq!(
        client.put_secret_value(pb::PutSecretValueRequest::default()).await.unwrap().into_inner().applied_index,
        INDEX
    );
    assert_eq!(client.describe_secret(describe()).await.unwrap().into_inner().applied_index, INDEX);
    let listed = client.list_secrets(pb::ListSecretsRequest::default()).await.unwrap().into_inner();
    assert_eq!((listed.next_token.as_deref(), listed.applied_index), (Some("next"), INDEX));
    let deleted = client.delete_secret(pb::DeleteSecretRequest::default()).await.unwrap().into_inner();
    assert_eq!((deleted.deletion_date.unwrap().seconds, deleted.applied_index), (3, INDEX));
}

#[tokio::test]
async fn absent_tags_differ_from_empty_tags() {
    let mut fake = Fake::new();
    let mut described = Vec::new();
    for tags in [None, Some(Vec::new()), Some(vec![Tag { key: "k".into(), value: "v".into() }])] {
        fake.tags = tags;
        let secret = secrets(&fake).describe_secret(describe()).await.unwrap().into_inner().secret.unwrap();
        assert_eq!(secret.version_ids_to_stages[TOKEN].stages, ["AWSCURRENT"]);
        described.push(secret.tags.map(|tags| tags.tags.len()));
    }
    assert_eq!(described, [None, Some(0), Some(1)]);
}

#[tokio::test]
async fn oversized_message_is_rejected_unread() {
    let fake = Fake::new();
    let mut put = pb::PutSecretValueRequest::default();
    put.secret_binary = Some(vec![0; limits::REQUEST_BODY_BYTES]);
    let status = secrets(&fake).put_secret_value(put).await.unwrap_err();
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert_eq!(wire_error(&status).code, Some(ErrorCode::RequestTooLarge));
    assert_eq!(fake.seen.lock().unwrap().len(), 0);
}

/// Sends a raw body and returns the status.
async fn raw(path: &str, body: Body) -> Status {
    let request = HttpRequest::post(path).header("content-type", "application/grpc").body(body).unwrap();
    let response = app(&Fake::new()).oneshot(request).await.unwrap();
    assert!(response.headers().contains_key(REQUEST_ID_METADATA));
    Status::from_header_map(response.headers()).unwrap()
}

const DESCRIBE: &str = "/conclave.secrets.v1.Secrets/DescribeSecret";
const EMPTY_MESSAGE: [u8; 5] = [0; 5];

#[tokio::test]
async fn tonic_statuses_get_error_details() {
    for (path, body, code) in [
        ("/conclave.secrets.v1.Secrets/Nothing", Body::from(&EMPTY_MESSAGE[..]), ErrorCode::UnknownOperation),
        ("/conclave.nothing.v1.Nothing/Nothing", Body::from(&EMPTY_MESSAGE[..]), ErrorCode::UnknownOperation),
        (DESCRIBE, Body::empty(), ErrorCode::Serialization),
        (DESCRIBE, Body::from(&[0, 0, 0, 0, 2, 0xff, 0xff][..]), ErrorCode::Serialization),
        (DESCRIBE, Body::from(&[7, 0, 0, 0, 0][..]), ErrorCode::Serialization),
        (DESCRIBE, Body::from(&[0, 0, 0, 0][..]), ErrorCode::Serialization),
    ] {
        let status = raw(path, body).await;
        assert_eq!(wire_error(&status).code, Some(code), "{path} {status:?}");
        assert_eq!(status.code() as i32, code.grpc_status() as i32);
    }
}

#[tokio::test]
async fn endless_body_is_cut_off() {
    let status = raw(DESCRIBE, endless_body(&EMPTY_MESSAGE, limits::REQUEST_BODY_BYTES)).await;
    assert_eq!(wire_error(&status).code, Some(ErrorCode::RequestTooLarge));
}

#[tokio::test(start_paused = true)]
async fn stalled_body_times_out() {
    let started = stream::iter([Ok::<_, io::Error>(Bytes::from_static(&EMPTY_MESSAGE[..3]))]);
    let status = raw(DESCRIBE, Body::from_stream(started.chain(stream::pending()))).await;
    assert_eq!(wire_error(&status).code, Some(ErrorCode::RequestTimeout));
}

#[tokio::test]
async fn interrupted_body_is_rejected() {
    let broken = stream::iter([Err::<Bytes, _>(io::Error::from(io::ErrorKind::ConnectionReset))]);
    let status = raw(DESCRIBE, Body::from_stream(broken)).await;
    assert_eq!(wire_error(&status).code, Some(ErrorCode::Serialization));
}

#[tokio::test]
async fn batch_separates_values_and_errors() {
    let fake = Fake::new();
    let filter = pb::Filter { key: "name".to_owned(), values: vec!["prod/".to_owned()] };
    let batch = pb::BatchGetSecretValueRequest {
        filters: vec![filter],
        max_results: Some(7),
        ..pb::BatchGetSecretValueRequest::default()
    };
    let response = secrets(&fake).batch_get_secret_value(batch).await.unwrap().into_inner();
    assert_eq!(
        fake.only_call().input,
        "BatchGetSecretValueInput { secret_id_list: None, filters: Some([FilterInput { key: Some(\"name\"), values: \
         Some([\"prod/\"]) }]), max_results: Some(7), next_token: None }"
    );
    assert_eq!(response.secret_values[0].secret_string.as_deref(), Some("hunter2"));
    assert_eq!(response.errors[0].error_code, "ResourceNotFoundException");
    assert_eq!(response.errors[0].message, "Secrets Manager can't find the specified secret.");
    assert_eq!((response.next_token.as_deref(), response.applied_index), (Some("next"), INDEX));
}
