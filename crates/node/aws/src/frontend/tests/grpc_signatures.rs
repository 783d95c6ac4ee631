//! Tests of gRPC calls signed with SigV4.

use axum::Router;
use http::header::HeaderValue;
use service::CallSignature;

use super::*;
use crate::grpc_signatures;

const PATH: &str = "/conclave.secrets.v1.Secrets/GetSecretValue";

fn call() -> UnsignedRequest {
    let headers = [("host", "localhost:7400"), ("content-type", "application/grpc"), ("conclave-region", "eu-west-1")];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    UnsignedRequest { method: "POST", target: PATH.to_owned(), headers, body: b"\0\0\0\0\x02\x0a\0".to_vec() }
}

/// Returns the signature and body that the inner handler receives.
async fn carried(head: Parts, body: &[u8]) -> (Option<CallSignature>, Bytes) {
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let frontend = Router::new().fallback(move |request: Request| async move {
        let signature = request.extensions().get::<CallSignature>().cloned();
        sender.send((signature, request.into_body().collect().await.unwrap().to_bytes())).unwrap();
    });
    let request = Request::from_parts(head, Body::from(body.to_vec()));
    grpc_signatures::wrap(frontend.into(), Script::new()).oneshot(request).await.unwrap();
    receiver.recv().await.unwrap()
}

async fn refusal(head: Parts, body: &[u8]) -> ErrorCode {
    let (Some(CallSignature(Err(error))), _) = carried(head, body).await else { panic!("accepted") };
    error.code
}

#[tokio::test]
async fn signed_call_forwards_its_signature() {
    let call = call();
    let (signature, body) = carried(call.signed("us-east-1", "conclave"), &call.body).await;
    let signature = signature.unwrap().0.unwrap();
    assert_eq!(signature.access_key_id().as_str(), ACCESS_KEY);
    signature.verify(Some((SECRET.as_bytes(), 1))).unwrap();
    assert_eq!(signature.verify(Some((b"another", 2))).unwrap_err().code, ErrorCode::InvalidSignature);
    assert_eq!(body, call.body);

    let mut unsigned = call.signed("us-east-1", "conclave");
    unsigned.headers.remove("authorization");
    assert!(carried(unsigned, &call.body).await.0.is_none());
}

#[tokio::test]
async fn signature_covers_call_and_is_grpc_scoped() {
    let call = call();
    let body = &call.body;
    for service in ["secretsmanager", "kms"] {
        assert_eq!(refusal(call.signed("us-east-1", service), body).await, ErrorCode::InvalidSignature);
    }
    let without_region = UnsignedRequest { headers: call.headers[..2].to_vec(), ..call.clone() };
    let mut added = without_region.signed("us-east-1", "conclave");
    added.headers.insert("conclave-region", HeaderValue::from_static("eu-west-1"));
    assert_eq!(refusal(added, body).await, ErrorCode::InvalidSignature);

    // The signature covers the body.
    let (signature, _) = carried(call.signed("us-east-1", "conclave"), b"\0\0\0\0\x02\x0a\x01").await;
    let rejected = signature.unwrap().0.unwrap().verify(Some((SECRET.as_bytes(), 1))).unwrap_err();
    assert_eq!(rejected.code, ErrorCode::InvalidSignature);
}
