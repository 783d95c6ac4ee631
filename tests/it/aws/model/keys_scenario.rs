//! A key lifecycle scenario in which every supported operation succeeds, using every field that the server reads.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::checks::Checks;

const ALGORITHM: &str = "SYMMETRIC_DEFAULT";

/// Runs the scenario. Afterwards, requests in the error table can use these placeholders: `@kept`, `@disabled` and
/// `@pending` for keys in those states, `@arn` for the ARN of the first, `@signing` and `@hmac` for keys of those
/// kinds, and `@root` for a principal with all permissions.
pub(super) async fn play(checks: &mut Checks<'_>) {
    let kept = create(checks).await;
    let (kept, arn) = (text(&kept, "KeyId"), text(&kept, "Arn"));
    let account = arn.split(':').nth(4).unwrap_or_default();
    let root = format!("arn:aws:iam::{account}:root");
    aliases(checks, &kept).await;
    encryption(checks, &kept).await;
    let signing = signing(checks).await;
    let hmac = macs(checks).await;
    rotation(checks, &kept).await;
    policies(checks, &kept).await;
    grants(checks, &kept, &root).await;
    tags(checks, &kept).await;
    let (disabled, pending) = states(checks).await;
    listings(checks).await;
    checks.names.extend([("@kept", kept), ("@disabled", disabled), ("@pending", pending), ("@arn", arn)]);
    checks.names.extend([("@root", root), ("@signing", signing), ("@hmac", hmac)]);
}

async fn create(checks: &mut Checks<'_>) -> Value {
    let wanted = json!({
        "Description": "one of a few", "KeyUsage": "ENCRYPT_DECRYPT", "KeySpec": ALGORITHM, "Origin": "AWS_KMS",
        "Tags": [{"TagKey": "team", "TagValue": "blue"}], "MultiRegion": false,
    });
    let created = checks.call_ok("CreateKey", wanted).await["KeyMetadata"].clone();
    checks.call_ok("CreateKey", json!({"CustomerMasterKeySpec": ALGORITHM})).await;
    let described = json!({"KeyId": text(&created, "KeyId"), "GrantTokens": ["any"]});
    checks.call_ok("DescribeKey", described).await;
    created
}

async fn aliases(checks: &mut Checks<'_>, key: &str) {
    for alias in ["alias/model", "alias/other"] {
        checks.call_ok("CreateAlias", json!({"AliasName": alias, "TargetKeyId": key})).await;
    }
    checks.call_ok("UpdateAlias", json!({"AliasName": "alias/other", "TargetKeyId": key})).await;
    pages(checks, "ListAliases", json!({"KeyId": key, "Limit": 1})).await;
    checks.call_ok("DeleteAlias", json!({"AliasName": "alias/other"})).await;
}

async fn encryption(checks: &mut Checks<'_>, key: &str) {
    let context = json!({"app": "model"});
    let common = |mut body: Value| {
        body["GrantTokens"] = json!(["any"]);
        body["DryRun"] = json!(false);
        body
    };
    let encrypt = json!({
        "KeyId": key, "Plaintext": STANDARD.encode("a value"), "EncryptionContext": context,
        "EncryptionAlgorithm": ALGORITHM,
    });
    let blob = text(&checks.call_ok("Encrypt", common(encrypt)).await, "CiphertextBlob");
    let decrypt = json!({
        "CiphertextBlob": blob, "EncryptionContext": context, "KeyId": key, "EncryptionAlgorithm": ALGORITHM,
    });
    checks.call_ok("Decrypt", common(decrypt)).await;
    let re_encrypt = json!({
        "CiphertextBlob": blob, "SourceEncryptionContext": context, "SourceKeyId": key,
        "DestinationKeyId": "alias/model", "DestinationEncryptionContext": context,
        "SourceEncryptionAlgorithm": ALGORITHM, "DestinationEncryptionAlgorithm": ALGORITHM,
    });
    checks.call_ok("ReEncrypt", common(re_encrypt)).await;
    for operation in ["GenerateDataKey", "GenerateDataKeyWithoutPlaintext"] {
        let by_spec = json!({"KeyId": key, "EncryptionContext": context, "KeySpec": "AES_128"});
        checks.call_ok(operation, common(by_spec)).await;
        checks.call_ok(operation, json!({"KeyId": key, "NumberOfBytes": 3})).await;
    }
    checks.call_ok("GenerateRandom", json!({"NumberOfBytes": 3})).await;
}

/// Returns a P-256 key.
async fn signing(checks: &mut Checks<'_>) -> String {
    let created = checks.call_ok("CreateKey", json!({"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"})).await;
    let key = text(&created["KeyMetadata"], "KeyId");
    for operation in ["DescribeKey", "GetPublicKey"] {
        checks.call_ok(operation, json!({"KeyId": key, "GrantTokens": ["any"]})).await;
    }
    let mut request = json!({
        "KeyId": key, "Message": STANDARD.encode("a message"), "MessageType": "RAW",
        "SigningAlgorithm": "ECDSA_SHA_256", "GrantTokens": ["any"], "DryRun": false,
    });
    request["Signature"] = checks.call_ok("Sign", request.clone()).await["Signature"].clone();
    checks.call_ok("Verify", request).await;
    key
}

/// Returns an `HMAC_224` key, which has the model's first MAC algorithm.
async fn macs(checks: &mut Checks<'_>) -> String {
    let created = checks.call_ok("CreateKey", json!({"KeySpec": "HMAC_224", "KeyUsage": "GENERATE_VERIFY_MAC"})).await;
    let key = text(&created["KeyMetadata"], "KeyId");
    checks.call_ok("DescribeKey", json!({ "KeyId": key })).await;
    let mut request = json!({
        "KeyId": key, "Message": STANDARD.encode("a message"), "MacAlgorithm": "HMAC_SHA_224",
        "GrantTokens": ["any"], "DryRun": false,
    });
    request["Mac"] = checks.call_ok("GenerateMac", request.clone()).await["Mac"].clone();
    checks.call_ok("VerifyMac", request).await;
    key
}

async fn rotation(checks: &mut Checks<'_>, key: &str) {
    let named = json!({ "KeyId": key });
    for _ in 0..2 {
        checks.call_ok("RotateKeyOnDemand", named.clone()).await;
    }
    let all = json!({"KeyId": key, "Limit": 1, "IncludeKeyMaterial": "ALL_KEY_MATERIAL"});
    pages(checks, "ListKeyRotations", all).await;
    checks.call_ok("EnableKeyRotation", json!({"KeyId": key, "RotationPeriodInDays": 90})).await;
    checks.call_ok("GetKeyRotationStatus", named.clone()).await;
    checks.call_ok("DisableKeyRotation", named).await;
}

async fn policies(checks: &mut Checks<'_>, key: &str) {
    let named = json!({"KeyId": key, "PolicyName": "default"});
    let policy = text(&checks.call_ok("GetKeyPolicy", named.clone()).await, "Policy");
    let mut put = named;
    put["Policy"] = json!(policy);
    put["BypassPolicyLockoutSafetyCheck"] = json!(true);
    checks.call_ok("PutKeyPolicy", put).await;
    checks.call_ok("CreateKey", json!({"Policy": policy, "BypassPolicyLockoutSafetyCheck": false})).await;
    checks.call_ok("ListKeyPolicies", json!({"KeyId": key, "Limit": 1})).await;
}

async fn grants(checks: &mut Checks<'_>, key: &str, root: &str) {
    let mut created = Vec::new();
    for (name, constraint) in [("one", "EncryptionContextSubset"), ("two", "EncryptionContextEquals")] {
        let wanted = json!({
            "KeyId": key, "GranteePrincipal": root, "RetiringPrincipal": root, "Operations": ["Decrypt", "Encrypt"],
            "Constraints": {constraint: {"app": "model"}}, "GrantTokens": ["any"], "Name": name, "DryRun": false,
        });
        created.push(checks.call_ok("CreateGrant", wanted).await);
    }
    pages(checks, "ListGrants", json!({"KeyId": key, "Limit": 1})).await;
    let one = json!({"KeyId": key, "GrantId": created[0]["GrantId"], "GranteePrincipal": root});
    checks.call_ok("ListGrants", one).await;
    pages(checks, "ListRetirableGrants", json!({"RetiringPrincipal": root, "Limit": 1})).await;
    let revoked = json!({"KeyId": key, "GrantId": created[0]["GrantId"], "DryRun": false});
    checks.call_ok("RevokeGrant", revoked).await;
    checks.call_ok("RetireGrant", json!({"GrantToken": created[1]["GrantToken"], "DryRun": false})).await;
    let third = json!({"KeyId": key, "GranteePrincipal": root, "Operations": ["Decrypt"], "RetiringPrincipal": root});
    let third = checks.call_ok("CreateGrant", third).await;
    let described = checks.call_ok("DescribeKey", json!({ "KeyId": key })).await;
    let arn = &described["KeyMetadata"]["Arn"];
    checks.call_ok("RetireGrant", json!({"KeyId": arn, "GrantId": third["GrantId"]})).await;
}

async fn tags(checks: &mut Checks<'_>, key: &str) {
    let tags = json!([{"TagKey": "cost", "TagValue": "1"}, {"TagKey": "more", "TagValue": ""}]);
    checks.call_ok("TagResource", json!({"KeyId": key, "Tags": tags})).await;
    pages(checks, "ListResourceTags", json!({"KeyId": key, "Limit": 1})).await;
    checks.call_ok("UntagResource", json!({"KeyId": key, "TagKeys": ["more"]})).await;
    checks.call_ok("UpdateKeyDescription", json!({"KeyId": key, "Description": "another"})).await;
}

/// Returns a disabled key and a key that is pending deletion.
async fn states(checks: &mut Checks<'_>) -> (String, String) {
    let disabled = text(&checks.call_ok("CreateKey", json!({})).await["KeyMetadata"], "KeyId");
    checks.call_ok("DisableKey", json!({ "KeyId": disabled })).await;
    checks.call_ok("EnableKey", json!({ "KeyId": disabled })).await;
    checks.call_ok("DisableKey", json!({ "KeyId": disabled })).await;
    let pending = text(&checks.call_ok("CreateKey", json!({})).await["KeyMetadata"], "KeyId");
    let schedule = json!({"KeyId": pending, "PendingWindowInDays": 7});
    checks.call_ok("ScheduleKeyDeletion", schedule.clone()).await;
    checks.call_ok("CancelKeyDeletion", json!({ "KeyId": pending })).await;
    checks.call_ok("ScheduleKeyDeletion", schedule).await;
    checks.call_ok("DescribeKey", json!({ "KeyId": pending })).await;
    (disabled, pending)
}

async fn listings(checks: &mut Checks<'_>) {
    pages(checks, "ListKeys", json!({"Limit": 1, "ResourceOwners": ["SELF"]})).await;
}

/// Fetches the first two pages.
async fn pages(checks: &mut Checks<'_>, operation: &str, mut body: Value) {
    let first = checks.call_ok(operation, body.clone()).await;
    body["Marker"] = first["NextMarker"].clone();
    checks.call_ok(operation, body).await;
}

fn text(response: &Value, member: &str) -> String {
    response[member].as_str().unwrap_or_default().to_owned()
}
