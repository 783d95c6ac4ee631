//! Runs one scenario over the whole API with unmodified AWS clients: boto3, the AWS CLI, and the AWS SDKs for
//! JavaScript and Rust. Each client must call every supported Secrets Manager operation, and all but the last also sign
//! and generate MACs with KMS. Also tests AWS's caching library.

pub(super) mod clients;

use std::collections::BTreeSet;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use serde_json::{Value, json};
use testkit::Cluster;

use self::clients::{AwsCli, Boto3, Client, JavaScript, RustSdk};
use crate::aws::model;
use crate::support::frontends::ErrorResponse;
use crate::support::kms::{blob, mac_request, sign_request};

const NOT_FOUND: &str = "Secrets Manager can't find the specified secret.";
const HOME: &str = "us-east-1";
const ELSEWHERE: &str = "us-west-2";
/// A message that is not valid UTF-8.
const MESSAGE: &[u8] = b"\x00\xffmessage";

#[ignore = "cluster, python"]
#[test]
fn boto3_drives_the_whole_api() {
    let cluster = Cluster::start(3).unwrap();
    run_scenario(&mut Boto3::start(&cluster).unwrap());
}

#[ignore = "cluster, python"]
#[test]
fn aws_cli_drives_the_whole_api() {
    let cluster = Cluster::start(1).unwrap();
    run_scenario(&mut AwsCli::start(&cluster).unwrap());
}

#[ignore = "cluster, node"]
#[test]
fn javascript_drives_the_whole_api() {
    let cluster = Cluster::start(1).unwrap();
    run_scenario(&mut JavaScript::start(&cluster).unwrap());
}

#[ignore = "cluster"]
#[test]
fn rust_sdk_drives_the_whole_api() {
    let cluster = Cluster::start(1).unwrap();
    run_scenario(&mut RustSdk::start(&cluster).unwrap());
}

#[ignore = "cluster, python"]
#[test]
fn caching_library_caches_and_refreshes() {
    let cluster = Cluster::start(1).unwrap();
    let mut client = Boto3::start(&cluster).unwrap();
    let mut call = |operation, body| client.call(operation, HOME, &body).unwrap();
    call("CreateSecret", json!({"Name": "cached", "SecretString": "old"}));
    call("PutSecretValue", json!({"SecretId": "cached", "SecretString": "kept"}));
    call("CreateSecret", json!({"Name": "bytes", "SecretBinary": "AP8B"}));
    let script = clients::script("python/cached_secret.py");
    let printed = cluster.python(&[&script, "cached", "bytes"]).unwrap().run().unwrap().success().unwrap();
    let lines: Vec<&str> = printed.lines().collect();
    assert_eq!(lines, ["kept", "old", "3", "0", "renewed", "kept", "renewed"]);
}

/// Runs the scenario with one client.
fn run_scenario(client: &mut dyn Client) {
    let mut story = Scenario { client, called: BTreeSet::new() };
    story.a_secret_and_its_versions();
    story.listings();
    story.tags_and_passwords();
    story.resource_policies();
    story.replication();
    story.rotation();
    story.deletion();
    if story.client.supports_kms() {
        story.signatures();
        story.macs();
    }
    let lacks = story.client.unsupported_operations();
    let served = model::OPERATIONS.iter().copied().filter(|operation| model::is_served(operation));
    let missed: Vec<&str> =
        served.filter(|operation| !lacks.contains(operation) && !story.called.contains(*operation)).collect();
    assert!(missed.is_empty(), "the scenario does not call {missed:?}");
}

struct Scenario<'a> {
    client: &'a mut dyn Client,
    called: BTreeSet<&'static str>,
}

impl Scenario<'_> {
    /// Returns whether both this client and the cluster support the operation.
    fn supports(&self, operation: &str) -> bool {
        model::is_served(operation) && !self.client.unsupported_operations().contains(&operation)
    }

    fn call_ok(&mut self, operation: &'static str, body: Value) -> Value {
        self.call_ok_in(HOME, operation, body)
    }

    fn call_ok_in(&mut self, region: &str, operation: &'static str, body: Value) -> Value {
        self.called.insert(operation);
        let response = self.client.call(operation, region, &body);
        response.unwrap_or_else(|rejected| panic!("{operation} {body}: {rejected:?}"))
    }

    fn expect_error(&mut self, operation: &'static str, body: Value, codes: &[&str], text: &str) {
        self.called.insert(operation);
        match self.client.call(operation, HOME, &body) {
            Ok(response) => panic!("{operation} {body} succeeded instead of failing with {codes:?}: {response}"),
            Err(ErrorResponse { code, message }) => {
                assert!(codes.contains(&code.as_str()), "{operation} {body}: {code} {message}, not {codes:?}");
                assert!(message.contains(text), "{operation} {body}: {message:?} lacks {text:?}");
            }
        }
    }

    fn a_secret_and_its_versions(&mut self) {
        // The client generates the token.
        let created = self.call_ok(
            "CreateSecret",
            json!({"Name": "kept", "Description": "one", "SecretString": "Ä first", "Tags": [{"Key": "team", "Value": "a b"}]}),
        );
        assert_eq!(created["Name"], "kept");
        let first = created["VersionId"].as_str().unwrap().to_owned();
        assert_eq!(first.len(), 36, "{first}");
        let described = self.call_ok("DescribeSecret", json!({"SecretId": created["ARN"]}));
        assert_eq!(described["VersionIdsToStages"], json!({ first.as_str(): ["AWSCURRENT"] }));
        assert_eq!(described["Tags"], json!([{"Key": "team", "Value": "a b"}]));
        let age = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        let created_date = described["CreatedDate"].as_f64().unwrap();
        assert!((age - created_date).abs() < 3_600.0, "{created_date} is not recent");
        let got = self.call_ok("GetSecretValue", json!({"SecretId": "kept"}));
        assert_eq!((&got["SecretString"], &got["VersionId"]), (&json!("Ä first"), &json!(first)));
        assert!(got.get("SecretBinary").is_none());

        let second = "00000000-0000-0000-0000-00000000000A";
        let put = json!({
            "SecretId": "kept", "ClientRequestToken": second, "SecretBinary": "AP8B",
            "VersionStages": ["AWSPENDING", "blue"],
        });
        let put = self.call_ok("PutSecretValue", put);
        assert_eq!((&put["VersionId"], &put["VersionStages"]), (&json!(second), &json!(["AWSPENDING", "blue"])));
        let got =
            self.call_ok("GetSecretValue", json!({"SecretId": "kept", "VersionId": second, "VersionStage": "blue"}));
        assert_eq!((&got["SecretBinary"], got.get("SecretString")), (&json!("AP8B"), None));
        let moved = json!({
            "SecretId": "kept", "VersionStage": "AWSCURRENT", "RemoveFromVersionId": first, "MoveToVersionId": second,
        });
        self.call_ok("UpdateSecretVersionStage", moved);
        let updated =
            self.call_ok("UpdateSecret", json!({"SecretId": "kept", "SecretString": "third", "Description": "two"}));
        assert_eq!(updated["VersionId"].as_str().map(str::len), Some(36));

        let mut found = Vec::new();
        let mut listing = json!({"SecretId": "kept", "MaxResults": 1, "IncludeDeprecated": true});
        for _ in 0..3 {
            let page = self.call_ok("ListSecretVersionIds", listing.clone());
            found.extend(page["Versions"].as_array().unwrap().iter().map(|version| version["VersionId"].clone()));
            listing["NextToken"] = page["NextToken"].clone();
        }
        assert_eq!(found, [json!(first), json!(second), updated["VersionId"].clone()]);
        assert!(listing["NextToken"].is_null());

        self.expect_error("GetSecretValue", json!({"SecretId": "missing"}), &["ResourceNotFoundException"], NOT_FOUND);
        let again = json!({"Name": "kept", "SecretString": "x"});
        self.expect_error("CreateSecret", again, &["ResourceExistsException"], "already exists");
        let long = json!({"SecretId": "kept", "VersionStage": "x".repeat(257)});
        self.expect_error("GetSecretValue", long, &["ValidationException"], "less than or equal to 256");
    }

    fn listings(&mut self) {
        self.call_ok("CreateSecret", json!({"Name": "kept/2", "SecretString": "second"}));
        let filters = json!([{"Key": "name", "Values": ["kept"]}]);
        let mut listing = json!({"Filters": filters, "SortBy": "name", "SortOrder": "desc", "MaxResults": 1});
        let mut names = Vec::new();
        for _ in 0..2 {
            let page = self.call_ok("ListSecrets", listing.clone());
            names.extend(page["SecretList"].as_array().unwrap().iter().map(|entry| entry["Name"].clone()));
            listing["NextToken"] = page["NextToken"].clone();
        }
        assert_eq!(names, ["kept/2", "kept"]);
        assert!(listing["NextToken"].is_null());

        let batch = self.call_ok("BatchGetSecretValue", json!({"SecretIdList": ["kept", "missing"]}));
        assert_eq!(batch["SecretValues"].as_array().unwrap().len(), 1);
        assert_eq!(batch["SecretValues"][0]["SecretString"], "third");
        assert_eq!(batch["Errors"][0]["SecretId"], "missing");
        assert_eq!(batch["Errors"][0]["ErrorCode"], "ResourceNotFoundException");
        let batch = self.call_ok("BatchGetSecretValue", json!({"Filters": filters, "MaxResults": 20}));
        assert_eq!(batch["SecretValues"].as_array().unwrap().len(), 2);
    }

    fn tags_and_passwords(&mut self) {
        self.call_ok("TagResource", json!({"SecretId": "kept", "Tags": [{"Key": "cost", "Value": "1"}]}));
        self.call_ok("UntagResource", json!({"SecretId": "kept", "TagKeys": ["team"]}));
        let described = self.call_ok("DescribeSecret", json!({"SecretId": "kept"}));
        assert_eq!(described["Tags"], json!([{"Key": "cost", "Value": "1"}]));
        assert_eq!(described["Description"], "two");
        let generated = self.call_ok("GetRandomPassword", json!({"PasswordLength": 20, "ExcludePunctuation": true}));
        let password = generated["RandomPassword"].as_str().unwrap();
        assert!(password.len() == 20 && password.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{password}");
    }

    fn resource_policies(&mut self) {
        let policy = json!({
            "Version": "2012-10-17",
            "Statement": [{
                "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::123456789012:root"},
                "Action": "secretsmanager:GetSecretValue", "Resource": "*",
            }],
        });
        let mut body = json!({"SecretId": "kept", "ResourcePolicy": policy.to_string()});
        if self.supports("ValidateResourcePolicy") {
            let validated = self.call_ok("ValidateResourcePolicy", body.clone());
            assert_eq!(validated["PolicyValidationPassed"], true);
        }
        if !self.supports("PutResourcePolicy") {
            return;
        }
        body["BlockPublicPolicy"] = json!(true);
        self.call_ok("PutResourcePolicy", body);
        let got = self.call_ok("GetResourcePolicy", json!({"SecretId": "kept"}));
        let stored: Value = serde_json::from_str(got["ResourcePolicy"].as_str().unwrap()).unwrap();
        assert_eq!(stored, policy);
        if self.supports("ListResourcePolicies") {
            let listed = self.call_ok("ListResourcePolicies", json!({"SecretId": "kept"}));
            assert_eq!(listed["ResourcePolicies"][0]["PolicyName"], "default");
        }
        let bad = json!({"SecretId": "kept", "ResourcePolicy": "{}"});
        self.expect_error("PutResourcePolicy", bad, &["MalformedPolicyDocumentException"], "");
        self.call_ok("DeleteResourcePolicy", json!({"SecretId": "kept"}));
        assert!(self.call_ok("GetResourcePolicy", json!({"SecretId": "kept"})).get("ResourcePolicy").is_none());
    }

    fn replication(&mut self) {
        if self.supports("ReplicateSecretToRegions") {
            let replicas = json!({"SecretId": "kept", "AddReplicaRegions": [{"Region": ELSEWHERE}]});
            let replicated = self.call_ok("ReplicateSecretToRegions", replicas.clone());
            assert_eq!(replicated["ReplicationStatus"][0]["Region"], ELSEWHERE);
            assert_eq!(replicated["ReplicationStatus"][0]["Status"], "InSync");
            let read = self.call_ok_in(ELSEWHERE, "GetSecretValue", json!({"SecretId": "kept"}));
            assert_eq!(read["SecretString"], "third");
            let regions = json!({"SecretId": "kept", "RemoveReplicaRegions": [ELSEWHERE]});
            let removed = self.call_ok("RemoveRegionsFromReplication", regions);
            assert!(removed["ReplicationStatus"].as_array().is_none_or(Vec::is_empty), "{removed}");
            self.call_ok("ReplicateSecretToRegions", replicas);
            self.call_ok_in(ELSEWHERE, "StopReplicationToReplica", json!({"SecretId": "kept"}));
            let alone = self.call_ok_in(ELSEWHERE, "GetSecretValue", json!({"SecretId": "kept"}));
            assert_eq!(alone["SecretString"], "third");
        }
        let refusals = ["InvalidParameterException", "InvalidRequestException"];
        for operation in ["AssociateCrossAccountReplica", "DisassociateCrossAccountReplica"] {
            if self.supports(operation) {
                let other = "arn:aws:secretsmanager:us-east-1:210987654321:secret:kept-a1b2c3";
                let body = json!({"SecretId": "kept", "CrossAccountReplicaARN": other});
                self.expect_error(operation, body, &refusals, "");
            }
        }
    }

    fn rotation(&mut self) {
        if self.supports("RotateSecret") {
            let never = "No Lambda rotation function ARN is associated with this secret.";
            self.expect_error("RotateSecret", json!({"SecretId": "kept"}), &["InvalidRequestException"], never);
            let rotation = json!({
                "SecretId": "kept", "RotationRules": {"AutomaticallyAfterDays": 7},
                "RotationLambdaARN": "arn:aws:lambda:us-east-1:123456789012:function:none",
            });
            let text = "Secrets Manager cannot invoke the specified Lambda function.";
            self.expect_error("RotateSecret", rotation, &["AccessDeniedException"], text);
        }
        if self.supports("CancelRotateSecret") {
            assert_eq!(self.call_ok("CancelRotateSecret", json!({"SecretId": "kept"}))["Name"], "kept");
        }
    }

    fn deletion(&mut self) {
        let deleted = self.call_ok("DeleteSecret", json!({"SecretId": "kept/2", "RecoveryWindowInDays": 7}));
        assert!(deleted["DeletionDate"].is_number(), "{deleted}");
        let get = json!({"SecretId": "kept/2"});
        self.expect_error("GetSecretValue", get.clone(), &["InvalidRequestException"], "marked for deletion");
        assert_eq!(self.call_ok("RestoreSecret", get.clone())["Name"], "kept/2");
        assert_eq!(self.call_ok("GetSecretValue", get.clone())["SecretString"], "second");
        self.call_ok("DeleteSecret", json!({"SecretId": "kept/2", "ForceDeleteWithoutRecovery": true}));
        self.expect_error("DescribeSecret", get, &["ResourceNotFoundException"], NOT_FOUND);
    }

    fn signatures(&mut self) {
        let created = self.call_ok("CreateKey", json!({"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}));
        assert_eq!(created["KeyMetadata"]["SigningAlgorithms"], json!(["ECDSA_SHA_256"]));
        let key = created["KeyMetadata"]["Arn"].as_str().unwrap();
        let public = blob(&self.call_ok("GetPublicKey", json!({ "KeyId": key }))["PublicKey"]);
        let mut request = sign_request(key, "ECDSA_SHA_256", MESSAGE);
        let signed = self.call_ok("Sign", request.clone());
        assert_eq!((&signed["KeyId"], &signed["SigningAlgorithm"]), (&json!(key), &json!("ECDSA_SHA_256")));
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, public).verify(MESSAGE, &blob(&signed["Signature"])).unwrap();

        request["Signature"] = signed["Signature"].clone();
        assert_eq!(self.call_ok("Verify", request.clone())["SignatureValid"], true);
        request["Message"] = json!("AA==");
        self.expect_error("Verify", request, &["KMSInvalidSignatureException"], "");
    }

    fn macs(&mut self) {
        let created = self.call_ok("CreateKey", json!({"KeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC"}));
        assert_eq!(created["KeyMetadata"]["MacAlgorithms"], json!(["HMAC_SHA_256"]));
        let mut request = mac_request(created["KeyMetadata"]["Arn"].as_str().unwrap(), "HMAC_SHA_256", MESSAGE);
        request["Mac"] = self.call_ok("GenerateMac", request.clone())["Mac"].take();
        assert_eq!(self.call_ok("VerifyMac", request.clone())["MacValid"], true);
        request["Message"] = json!("AA==");
        self.expect_error("VerifyMac", request, &["KMSInvalidMacException"], "");
    }
}
