//! KMS calls over the AWS API that must succeed.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testkit::SignedClient;

use crate::support::openssl::PublicKey;

/// Calls a KMS operation, whichever service `client` is set up for.
pub(crate) async fn call(client: &SignedClient, operation: &str, body: Value) -> Value {
    let response = client.kms().call(operation, &body).await.unwrap();
    assert!(response.status.is_success(), "{operation} {body}: {}", response.body);
    response.json().unwrap()
}

/// Creates a signing or HMAC key and returns its ID.
pub(crate) async fn create_key(client: &SignedClient, spec: &str) -> String {
    let usage = if spec.starts_with("HMAC_") { "GENERATE_VERIFY_MAC" } else { "SIGN_VERIFY" };
    let created = call(client, "CreateKey", json!({"KeySpec": spec, "KeyUsage": usage})).await;
    created["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned()
}

pub(crate) async fn public_key(client: &SignedClient, key: &str) -> PublicKey {
    PublicKey(blob(&call(client, "GetPublicKey", json!({ "KeyId": key })).await["PublicKey"]))
}

pub(crate) async fn sign(client: &SignedClient, key: &str, algorithm: &str, message: &[u8]) -> Vec<u8> {
    blob(&call(client, "Sign", sign_request(key, algorithm, message)).await["Signature"])
}

pub(crate) async fn generate_mac(client: &SignedClient, key: &str, algorithm: &str, message: &[u8]) -> Vec<u8> {
    blob(&call(client, "GenerateMac", mac_request(key, algorithm, message)).await["Mac"])
}

/// Returns the body of `Sign`. `Verify` needs a `Signature` in addition.
pub(crate) fn sign_request(key: &str, algorithm: &str, message: &[u8]) -> Value {
    json!({"KeyId": key, "SigningAlgorithm": algorithm, "Message": STANDARD.encode(message)})
}

/// Returns the body of `GenerateMac`. `VerifyMac` needs a `Mac` in addition.
pub(crate) fn mac_request(key: &str, algorithm: &str, message: &[u8]) -> Value {
    json!({"KeyId": key, "MacAlgorithm": algorithm, "Message": STANDARD.encode(message)})
}

/// Decodes a binary field.
pub(crate) fn blob(field: &Value) -> Vec<u8> {
    STANDARD.decode(field.as_str().unwrap()).unwrap()
}
