//! Tests of the KMS operations and of secrets whose keys change.

mod crypto;
mod dependents;
mod grants;
mod list;
mod lockout;
mod policies;
mod regions;
mod rotation;
mod secrets;
pub(crate) mod signing;
mod signing_lifecycle;
mod states;

use std::collections::BTreeMap;

use types::{ApiError, ErrorCode, Plaintext};

use super::support::world::{World, region, text, token};
use crate::kms::maintenance::{KeyMaintenance, Turn};
use crate::kms::messages::{
    CancelKeyDeletionInput, CreateAliasInput, CreateGrantInput, CreateKeyInput, DecryptInput, DecryptOutput,
    DeleteAliasInput, DescribeKeyInput, DisableKeyInput, DisableKeyRotationInput, EnableKeyInput,
    EnableKeyRotationInput, EncryptInput, GenerateDataKeyInput, GenerateDataKeyWithoutPlaintextInput,
    GenerateRandomInput, GetKeyPolicyInput, GetKeyRotationStatusInput, KeyMetadata, ListAliasesInput, ListGrantsInput,
    ListKeyPoliciesInput, ListKeyRotationsInput, ListKeysInput, ListResourceTagsInput, ListRetirableGrantsInput,
    PutKeyPolicyInput, ReEncryptInput, RetireGrantInput, RevokeGrantInput, RotateKeyOnDemandInput,
    ScheduleKeyDeletionInput, TagResourceInput, UntagResourceInput, UpdateAliasInput, UpdateKeyDescriptionInput,
};
use crate::kms::{
    CancelKeyDeletion, CreateAlias, CreateGrant, CreateKey, Decrypt, DeleteAlias, DescribeKey, DisableKey,
    DisableKeyRotation, EnableKey, EnableKeyRotation, Encrypt, GenerateDataKey, GenerateDataKeyWithoutPlaintext,
    GenerateRandom, GetKeyPolicy, GetKeyRotationStatus, ListAliases, ListGrants, ListKeyPolicies, ListKeyRotations,
    ListKeys, ListResourceTags, ListRetirableGrants, PutKeyPolicy, ReEncrypt, RetireGrant, RevokeGrant,
    RotateKeyOnDemand, ScheduleKeyDeletion, TagKey, UntagKey, UpdateAlias, UpdateKeyDescription,
};
use crate::secrets::messages::{
    BatchGetSecretValueInput, CreateSecretInput, ListSecretVersionIdsInput, ReplicaRegionInput,
    ReplicateSecretToRegionsInput, StopReplicationToReplicaInput, TagInput, UpdateSecretInput,
};
use crate::secrets::{
    BatchGetSecretValue, CreateSecret, ListSecretVersionIds, ReplicateSecretToRegions, StopReplicationToReplica,
    UpdateSecret,
};

const ALIAS: &str = "alias/app";

async fn new_key(world: &World) -> KeyMetadata {
    world.write::<CreateKey>(CreateKeyInput::default()).await.unwrap().key_metadata
}

async fn metadata(world: &World, key: &str) -> Result<KeyMetadata, ApiError> {
    let input = DescribeKeyInput { key_id: text(key), grant_tokens: None };
    world.read::<DescribeKey>(input).await.map(|output| output.key_metadata)
}

async fn create_alias(world: &World, alias: &str, key: &str) -> Result<(), ApiError> {
    world.write::<CreateAlias>(CreateAliasInput { alias_name: text(alias), target_key_id: text(key) }).await
}

async fn disable(world: &World, key: &str) -> Result<(), ApiError> {
    world.write::<DisableKey>(DisableKeyInput { key_id: text(key) }).await
}

async fn enable(world: &World, key: &str) -> Result<(), ApiError> {
    world.write::<EnableKey>(EnableKeyInput { key_id: text(key) }).await
}

async fn schedule(world: &World, key: &str) -> Result<(), ApiError> {
    let input = ScheduleKeyDeletionInput { key_id: text(key), pending_window_in_days: Some(7) };
    world.write::<ScheduleKeyDeletion>(input).await.map(drop)
}

/// Schedules the key for deletion and lets its waiting period elapse.
async fn destroy(world: &World, key: &KeyMetadata) {
    schedule(world, &key.key_id).await.unwrap();
    world.pass_days(31);
    let not_after = world.cluster.lock().next_stamp();
    let purge = state::PurgeKeys { keys: vec![key.key_id.parse().unwrap()], not_after };
    world.cluster.lock().commit(state::Command::PurgeKeys(purge)).unwrap();
    assert!(metadata(world, &key.key_id).await.is_err());
}

async fn cancel(world: &World, key: &str) -> Result<(), ApiError> {
    world.write::<CancelKeyDeletion>(CancelKeyDeletionInput { key_id: text(key) }).await.map(drop)
}

async fn rotate(world: &World, key: &str) -> Result<(), ApiError> {
    world.write::<RotateKeyOnDemand>(RotateKeyOnDemandInput { key_id: text(key) }).await.map(drop)
}

fn context(pairs: &[(&str, &str)]) -> Option<BTreeMap<String, String>> {
    Some(pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
}

async fn encrypt(world: &World, key: &str, pairs: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
    let input = EncryptInput {
        key_id: text(key),
        plaintext: Some(Plaintext::copy_from(b"plain")),
        encryption_context: context(pairs),
        ..Default::default()
    };
    world.read::<Encrypt>(input).await.map(|output| output.ciphertext_blob)
}

async fn decrypt(
    world: &World,
    key: Option<&str>,
    blob: &[u8],
    pairs: &[(&str, &str)],
) -> Result<DecryptOutput, ApiError> {
    let input = DecryptInput {
        ciphertext_blob: Some(blob.to_vec()),
        key_id: key.and_then(text),
        encryption_context: context(pairs),
        ..Default::default()
    };
    world.read::<Decrypt>(input).await
}

async fn re_encrypt(world: &World, blob: &[u8], to: &str) -> Result<Vec<u8>, ApiError> {
    let input =
        ReEncryptInput { ciphertext_blob: Some(blob.to_vec()), destination_key_id: text(to), ..Default::default() };
    world.read::<ReEncrypt>(input).await.map(|output| output.ciphertext_blob)
}

async fn data_key(world: &World, key: &str) -> Result<(), ApiError> {
    let input = GenerateDataKeyInput { key_id: text(key), key_spec: text("AES_256"), ..Default::default() };
    world.read::<GenerateDataKey>(input).await.map(drop)
}

async fn data_key_without_plaintext(world: &World, key: &str) -> Result<(), ApiError> {
    let input =
        GenerateDataKeyWithoutPlaintextInput { key_id: text(key), number_of_bytes: Some(64), ..Default::default() };
    world.read::<GenerateDataKeyWithoutPlaintext>(input).await.map(drop)
}

async fn grant(world: &World, key: &str, name: Option<&str>, dry_run: bool) -> Result<(String, String), ApiError> {
    let input = CreateGrantInput {
        key_id: text(key),
        grantee_principal: text("arn:aws:iam::210987654321:role/app"),
        retiring_principal: text("arn:aws:iam::210987654321:role/boss"),
        operations: Some(vec!["Decrypt".to_owned()]),
        name: name.and_then(text),
        dry_run: Some(dry_run),
        ..Default::default()
    };
    world.write::<CreateGrant>(input).await.map(|output| (output.grant_token, output.grant_id))
}

async fn grants(world: &World, key: &str) -> Vec<String> {
    let input = ListGrantsInput { key_id: text(key), ..Default::default() };
    world.read::<ListGrants>(input).await.unwrap().grants.into_iter().map(|grant| grant.grant_id).collect()
}

async fn policy(world: &World, key: &str, text_of: &str) -> Result<(), ApiError> {
    let input = PutKeyPolicyInput { key_id: text(key), policy: text(text_of), ..Default::default() };
    world.write::<PutKeyPolicy>(input).await
}

async fn create_secret_with_key(world: &World, name: &str, key: &str) -> Result<(), ApiError> {
    let input = CreateSecretInput {
        name: text(name),
        client_request_token: text(&token("first")),
        secret_string: crate::tests::support::world::bytes("one"),
        kms_key_id: text(key),
        ..Default::default()
    };
    world.write::<CreateSecret>(input).await.map(drop)
}

async fn change_secret_key(world: &World, name: &str, key: &str) -> Result<(), ApiError> {
    let input = UpdateSecretInput {
        secret_id: text(name),
        client_request_token: text(&token("update")),
        kms_key_id: text(key),
        ..Default::default()
    };
    world.write::<UpdateSecret>(input).await.map(drop)
}

async fn keys_of_versions(world: &World, name: &str) -> Vec<Vec<String>> {
    let input =
        ListSecretVersionIdsInput { secret_id: text(name), include_deprecated: Some(true), ..Default::default() };
    let listed = world.read::<ListSecretVersionIds>(input).await.unwrap();
    listed.versions.into_iter().map(|version| version.kms_key_ids).collect()
}

async fn value(world: &World, name: &str) -> Result<String, ApiError> {
    let got = world.get(name).await?;
    Ok(String::from_utf8(got.value.plaintext().expose_secret().to_vec()).unwrap())
}

fn code<T>(result: Result<T, ApiError>) -> Option<ErrorCode> {
    result.err().map(|error| error.code)
}

/// Runs one iteration of the leader's background key maintenance.
async fn run_key_maintenance(world: &World) -> Turn {
    KeyMaintenance::default().turn_inline(&world.pipeline).await
}
