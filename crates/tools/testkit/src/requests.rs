//! Constructors for gRPC requests with the fields that most tests set.

use proto::secrets::v1::{CreateSecretRequest, DeleteSecretRequest, GetSecretValueRequest, PutSecretValueRequest};

pub fn create_secret(name: &str, token: &str, value: &str) -> CreateSecretRequest {
    CreateSecretRequest {
        name: name.to_owned(),
        client_request_token: token.to_owned(),
        description: None,
        kms_key_id: None,
        secret_string: Some(value.to_owned()),
        secret_binary: None,
        tags: Vec::new(),
        add_replica_regions: Vec::new(),
        force_overwrite_replica_secret: false,
        refuse_failed_replica: false,
    }
}

pub fn put_secret_value(secret: &str, token: &str, value: &str) -> PutSecretValueRequest {
    PutSecretValueRequest {
        secret_id: secret.to_owned(),
        client_request_token: token.to_owned(),
        secret_string: Some(value.to_owned()),
        secret_binary: None,
        version_stages: None,
        rotation_token: None,
        expected_current_version_id: None,
        refuse_if_rotating: false,
    }
}

/// Builds a GetSecretValue request for `version`, or for the current version if `version` is `None`.
pub fn secret_value(secret: &str, version: Option<&str>) -> GetSecretValueRequest {
    GetSecretValueRequest { secret_id: secret.to_owned(), version_id: version.map(str::to_owned), version_stage: None }
}

/// Builds a DeleteSecret request without a recovery window.
pub fn force_delete(secret: &str) -> DeleteSecretRequest {
    DeleteSecretRequest {
        secret_id: secret.to_owned(),
        recovery_window_in_days: None,
        force_delete_without_recovery: Some(true),
        expected_current_version_id: None,
    }
}
