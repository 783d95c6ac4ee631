//! OpenSSL verifies a signature of every key spec, algorithm and message type, made through boto3, gRPC and the CLI.
//!
//! MACs can only be compared between the APIs here. `encryption/signing_keys.rs` also checks one against its key.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::ErrorCode;
use client::keys::{GenerateMac, Sign, Verify, VerifyMac};
use serde_json::{Value, json};
use testkit::Cluster;

use super::sdk_coverage::clients::{Boto3, Client};
use crate::support::frontends::ErrorResponse;
use crate::support::kms::{blob, mac_request, sign_request};
use crate::support::openssl::{PublicKey, digest};

const RSA: &[&str] = &[
    "RSASSA_PKCS1_V1_5_SHA_256",
    "RSASSA_PKCS1_V1_5_SHA_384",
    "RSASSA_PKCS1_V1_5_SHA_512",
    "RSASSA_PSS_SHA_256",
    "RSASSA_PSS_SHA_384",
    "RSASSA_PSS_SHA_512",
];
/// The only algorithm that cannot sign a digest.
const ED25519: &str = "ED25519_SHA_512";
/// Each key spec, with part of OpenSSL's description of such a key, and its algorithms in order.
const SPECS: [(&str, &str, &[&str]); 8] = [
    ("ECC_NIST_P256", "ASN1 OID: prime256v1", &["ECDSA_SHA_256"]),
    ("ECC_NIST_P384", "ASN1 OID: secp384r1", &["ECDSA_SHA_384"]),
    ("ECC_NIST_P521", "ASN1 OID: secp521r1", &["ECDSA_SHA_512"]),
    ("ECC_SECG_P256K1", "ASN1 OID: secp256k1", &["ECDSA_SHA_256"]),
    ("ECC_NIST_EDWARDS25519", "ED25519 Public-Key", &[ED25519]),
    ("RSA_2048", "Public-Key: (2048 bit)", RSA),
    ("RSA_3072", "Public-Key: (3072 bit)", RSA),
    ("RSA_4096", "Public-Key: (4096 bit)", RSA),
];
const SHORTEST: &[u8] = &[0];
const LONGEST: &[u8] = &[0xff; 4_096];
/// A file that the CLI can sign only by hashing it first.
const LARGE_FILE: &[u8] = &[0xa5; 10_000];
const OTHER: &[u8] = b"another message";

#[ignore = "cluster, python, openssl, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openssl_verifies_every_kind_of_signature() {
    let cluster = Cluster::start(1).unwrap();
    let mut clients = Clients { boto3: Boto3::start(&cluster).unwrap(), grpc: cluster.client().unwrap(), cluster };
    for (spec, description, algorithms) in SPECS {
        let key = clients.create_key(spec);
        let public = clients.public_key(&key, spec, algorithms).await;
        assert!(public.describe().contains(description), "{spec}: {}", public.describe());
        for algorithm in algorithms {
            let case = Case { spec, key: &key, public: &public, algorithm };
            for is_digest in [false, true].into_iter().filter(|is_digest| !is_digest || *algorithm != ED25519) {
                clients.sign_with_boto3(&case, is_digest);
                clients.sign_over_grpc(&case, is_digest).await;
            }
            clients.sign_with_cli(&case, *algorithm == algorithms[0]);
        }
    }
    for bits in [224, 256, 384, 512] {
        clients.compare_macs(bits).await;
    }
}

/// One algorithm of one key.
struct Case<'a> {
    spec: &'a str,
    key: &'a str,
    public: &'a PublicKey,
    algorithm: &'a str,
}

impl Case<'_> {
    /// Returns what a client sends in order to sign `message`.
    fn input(&self, message: &[u8], is_digest: bool) -> Vec<u8> {
        if is_digest { digest(self.algorithm, message) } else { message.to_vec() }
    }

    #[track_caller]
    fn assert_signs(&self, message: &[u8], signature: &[u8]) {
        let Self { spec, public, algorithm, .. } = self;
        assert!(public.verifies(algorithm, message, signature), "OpenSSL rejects {algorithm} with {spec}");
    }
}

struct Clients {
    boto3: Boto3,
    grpc: client::Client,
    cluster: Cluster,
}

impl Clients {
    fn boto3(&mut self, operation: &'static str, body: &Value) -> Result<Value, ErrorResponse> {
        self.boto3.call(operation, self.cluster.variable("AWS_REGION").unwrap(), body)
    }

    /// Creates a key with the CLI, and returns its alias.
    fn create_key(&self, spec: &str) -> String {
        let alias = format!("alias/{spec}");
        let create = self.cluster.conclave(["key", "create", "--key-spec", spec, "--alias", &alias]);
        create.run().unwrap().success().unwrap();
        alias
    }

    /// Returns the public key, after checking that all clients get the same one.
    async fn public_key(&mut self, key: &str, spec: &str, algorithms: &[&str]) -> PublicKey {
        let response = self.boto3("GetPublicKey", &json!({ "KeyId": key })).unwrap();
        assert_eq!((&response["KeySpec"], &response["SigningAlgorithms"]), (&json!(spec), &json!(algorithms)));
        let public = PublicKey(blob(&response["PublicKey"]));

        let over_grpc = self.grpc.keys().get_public_key(key).await.unwrap();
        assert_eq!((&over_grpc.public_key, over_grpc.key_spec.as_str()), (&public.0, spec));
        assert_eq!(over_grpc.signing_algorithms, algorithms);

        let pem = self.cluster.conclave(["key", "public-key", key]).run().unwrap().success().unwrap();
        assert!(pem.ends_with("-----END PUBLIC KEY-----\n") && public.describe().starts_with(&pem), "{pem}");
        public
    }

    fn sign_with_boto3(&mut self, case: &Case<'_>, is_digest: bool) {
        let request = |message| {
            let mut request = sign_request(case.key, case.algorithm, &case.input(message, is_digest));
            request["MessageType"] = json!(if is_digest { "DIGEST" } else { "RAW" });
            request
        };
        let mut same = request(LONGEST);
        let mut other = request(OTHER);
        let signature = self.boto3("Sign", &same).unwrap()["Signature"].take();
        case.assert_signs(LONGEST, &blob(&signature));
        assert!(!case.public.verifies(case.algorithm, OTHER, &blob(&signature)));

        same["Signature"] = signature.clone();
        other["Signature"] = signature;
        assert_eq!(self.boto3("Verify", &same).unwrap()["SignatureValid"], true);
        assert_eq!(self.boto3("Verify", &other).unwrap_err().code, "KMSInvalidSignatureException");
    }

    async fn sign_over_grpc(&self, case: &Case<'_>, is_digest: bool) {
        let keys = self.grpc.keys();
        let sign = Sign::new(case.key, case.algorithm, case.input(SHORTEST, is_digest));
        let signature = keys.sign(if is_digest { sign.prehashed() } else { sign }).await.unwrap().signature;
        case.assert_signs(SHORTEST, &signature);

        let verify = |message| {
            let verify = Verify::new(case.key, case.algorithm, case.input(message, is_digest), signature.clone());
            if is_digest { verify.prehashed() } else { verify }
        };
        keys.verify(verify(SHORTEST)).await.unwrap();
        assert_eq!(keys.verify(verify(OTHER)).await.unwrap_err().code(), Some(ErrorCode::KmsInvalidSignature));
    }

    /// If the algorithm `is_default`, the commands do not name it.
    fn sign_with_cli(&self, case: &Case<'_>, is_default: bool) {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, content: &[u8]| fs::write(directory.path().join(name), content).unwrap();
        let run = |command: &[&str]| {
            let algorithm: &[&str] = if is_default { &[] } else { &["--algorithm", case.algorithm] };
            let conclave = self.cluster.conclave(["key"]).args(command).args([case.key, "--from-file", "file"]);
            conclave.args(algorithm).in_directory(directory.path()).run().unwrap()
        };
        let content = if case.algorithm == ED25519 { LONGEST } else { LARGE_FILE };
        write("file", content);
        let signature = run(&["sign"]).success().unwrap();
        case.assert_signs(content, &STANDARD.decode(signature.trim_end()).unwrap());

        write("signature", signature.as_bytes());
        let verify = ["verify", "--signature-file", "signature"];
        run(&verify).success().unwrap();
        write("file", OTHER);
        assert_eq!(run(&verify).code, Some(1));
    }

    /// Checks that both APIs generate the same MAC, and accept it only for its message.
    async fn compare_macs(&mut self, bits: usize) {
        let key = self.create_key(&format!("HMAC_{bits}"));
        let algorithm = format!("HMAC_SHA_{bits}");
        let [mut same, mut other] = [LONGEST, OTHER].map(|message| mac_request(&key, &algorithm, message));
        let encoded = self.boto3("GenerateMac", &same).unwrap()["Mac"].take();
        let mac = blob(&encoded);
        assert_eq!(mac.len() * 8, bits);
        same["Mac"] = encoded.clone();
        other["Mac"] = encoded;
        assert_eq!(self.boto3("VerifyMac", &same).unwrap()["MacValid"], true);
        assert_eq!(self.boto3("VerifyMac", &other).unwrap_err().code, "KMSInvalidMacException");

        let keys = self.grpc.keys();
        assert_eq!(keys.generate_mac(GenerateMac::new(&key, &algorithm, LONGEST)).await.unwrap().mac, mac);
        let verify = |message: &[u8]| VerifyMac::new(&key, &algorithm, message, mac.clone());
        keys.verify_mac(verify(LONGEST)).await.unwrap();
        assert_eq!(keys.verify_mac(verify(OTHER)).await.unwrap_err().code(), Some(ErrorCode::KmsInvalidMac));
    }
}
