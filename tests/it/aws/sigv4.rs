//! Incorrectly signed requests fail with AWS's error codes. The tests use AWS's own signer.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode};
use serde_json::json;
use testkit::Cluster;
use testkit::signed_client::AwsResponse;

const MINUTE: Duration = Duration::from_secs(60);

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_signatures_get_aws_error_codes() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let first = cluster.signed(ids[0]).unwrap();
    let token = uuid::Uuid::new_v4().to_string();
    let created = json!({"Name": "signed", "SecretString": "value", "ClientRequestToken": token});
    assert_eq!(first.call("CreateSecret", &created).await.unwrap().status, StatusCode::OK);

    for id in ids {
        let valid = cluster.signed(id).unwrap();
        let now = SystemTime::now();
        let body = json!({"SecretId": "signed"}).to_string();
        let request = || valid.request("GetSecretValue", &body);
        let sent = |request: Request<Bytes>| valid.send(request);

        let response = sent(valid.sign(request(), now).unwrap()).await.unwrap();
        assert_eq!(
            (response.status, response.json().unwrap()["SecretString"].clone()),
            (StatusCode::OK, json!("value"))
        );

        let wrong_key = valid.with_secret("wrong");
        assert_error(&sent(wrong_key.sign(request(), now).unwrap()).await.unwrap(), "InvalidSignatureException");

        let unknown_key = valid.with_key("AKIAIOSFODNN7EXAMPLE", "secret");
        assert_error(&sent(unknown_key.sign(request(), now).unwrap()).await.unwrap(), "UnrecognizedClientException");

        let mut tampered = valid.sign(request(), now).unwrap();
        *tampered.body_mut() = body.replace("signed", "signes").into();
        assert_error(&sent(tampered).await.unwrap(), "InvalidSignatureException");

        let mut other_operation = valid.sign(request(), now).unwrap();
        other_operation.headers_mut().insert("x-amz-target", HeaderValue::from_static("secretsmanager.DeleteSecret"));
        assert_error(&sent(other_operation).await.unwrap(), "InvalidSignatureException");

        for off in [now - 20 * MINUTE, now + 20 * MINUTE] {
            assert_error(&sent(valid.sign(request(), off).unwrap()).await.unwrap(), "InvalidSignatureException");
        }
        for close in [now - 10 * MINUTE, now + 10 * MINUTE] {
            assert_eq!(sent(valid.sign(request(), close).unwrap()).await.unwrap().status, StatusCode::OK);
        }

        assert_error(&sent(request()).await.unwrap(), "MissingAuthenticationTokenException");

        let mut unreadable = valid.sign(request(), now).unwrap();
        unreadable
            .headers_mut()
            .insert("authorization", HeaderValue::from_static("AWS4-HMAC-SHA256 Credential=nobody"));
        assert_error(&sent(unreadable).await.unwrap(), "IncompleteSignatureException");

        let elsewhere = valid.in_region("mars-north-1");
        let response = sent(elsewhere.sign(request(), now).unwrap()).await.unwrap();
        assert_eq!(
            response.status,
            StatusCode::BAD_REQUEST,
            "a region that the cluster does not serve: {}",
            response.body
        );

        // Each region of the cluster is a separate namespace.
        let other_region = valid.in_region("eu-west-1");
        assert_error(&sent(other_region.sign(request(), now).unwrap()).await.unwrap(), "ResourceNotFoundException");
    }
}

fn assert_error(response: &AwsResponse, code: &str) {
    assert_eq!(response.status, StatusCode::BAD_REQUEST, "{code}: {}", response.body);
    assert_eq!(response.error_code(), code, "{}", response.body);
    assert_eq!(response.headers["x-amzn-errortype"], code);
    assert!(response.headers.contains_key("x-amzn-requestid"));
    assert!(response.headers.contains_key("date"), "SDKs need it to correct clock skew");
    assert!(!response.body.contains("value"), "{}", response.body);
}
