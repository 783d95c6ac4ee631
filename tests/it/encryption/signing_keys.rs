//! Signing and HMAC keys survive a barrier key rotation and a restore, and no file holds a private key in plaintext.

use std::fs;

use key_service::{KeyIdentity, MacKey};
use state::KeyKind;
use testkit::{Canary, Cluster, SignedClient};

use super::plaintext_leaks::expect_clean;
use super::rewrap::state_on_disk;
use super::seal::conclave;
use crate::operations::restore::backup;
use crate::support::kms;
use crate::support::openssl::{self, PublicKey};
use crate::support::restored_node::Restored;

/// One key spec of each family, with an algorithm and the options with which OpenSSL generates such a key.
const SPECS: [(&str, &str, &str); 3] = [
    ("ECC_NIST_P256", "ECDSA_SHA_256", "-algorithm EC -pkeyopt ec_paramgen_curve:P-256"),
    ("ECC_NIST_EDWARDS25519", "ED25519_SHA_512", "-algorithm ED25519"),
    ("RSA_2048", "RSASSA_PSS_SHA_256", "-algorithm RSA"),
];
const HMAC: &str = "HMAC_SHA_512";
const MESSAGE: &[u8] = b"signed before and after";
/// The start of every Ed25519 private key in PKCS #8 (RFC 8410).
const ED25519_HEADER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
/// Short enough that the line breaks of PEM cannot split every needle.
const NEEDLE_BYTES: usize = 16;

#[ignore = "cluster, openssl"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_stay_encrypted_and_survive_rotation_and_restore() {
    scanner_finds_plaintext_keys();
    let mut cluster = Cluster::start(1).unwrap();
    let node = cluster.signed(1).unwrap();
    let keys = Keys::create(&node).await;
    let scanner = scanner(keys.signing.iter().map(|(_, _, public)| public));
    keys.assert_usable(&node).await;
    expect_clean(&cluster, &scanner, "before a checkpoint");

    conclave(&cluster, &["operator", "rotate-barrier"]);
    keys.assert_usable(&node).await;
    conclave(&cluster, &["cluster", "snapshot"]);
    let destination = tempfile::tempdir().unwrap();
    let backup = backup(&cluster, destination.path());
    expect_clean(&cluster, &scanner, "after a rotation and a checkpoint");
    cluster.terminate().unwrap();
    keys.assert_mac_uses_stored_key(&cluster);

    let mut restored = Restored::new(&cluster);
    restored.restore(&backup, &restored.keyfile()).run().unwrap().success().unwrap();
    restored.start();
    keys.assert_usable(&restored.signed()).await;
    let [_, data] = restored.directories();
    // The parent directory also contains the node's configuration and log.
    let restored_files = data.parent().unwrap().to_owned();
    for root in [backup, restored_files] {
        let scan = scanner.scan([&root]).unwrap();
        assert!(scan.bytes > 0 && scan.findings.is_empty(), "{root:?}: {scan:?}");
    }
}

/// The test's keys, and what was observed when they were new.
struct Keys {
    /// The ID, algorithm and public key of each signing key.
    signing: Vec<(String, &'static str, PublicKey)>,
    hmac: String,
    mac: Vec<u8>,
}

impl Keys {
    async fn create(node: &SignedClient) -> Self {
        let mut signing = Vec::new();
        for (spec, algorithm, _) in SPECS {
            let id = kms::create_key(node, spec).await;
            let public = kms::public_key(node, &id).await;
            signing.push((id, algorithm, public));
        }
        let hmac = kms::create_key(node, "HMAC_512").await;
        Self { signing, mac: kms::generate_mac(node, &hmac, HMAC, MESSAGE).await, hmac }
    }

    async fn assert_usable(&self, node: &SignedClient) {
        for (id, algorithm, public) in &self.signing {
            let signature = kms::sign(node, id, algorithm, MESSAGE).await;
            assert!(public.verifies(algorithm, MESSAGE, &signature), "OpenSSL rejects {algorithm}");
            assert_eq!(kms::public_key(node, id).await, *public);
        }
        assert_eq!(kms::generate_mac(node, &self.hmac, HMAC, MESSAGE).await, self.mac);
    }

    /// An HMAC key cannot be exported, so no other implementation can recompute a MAC. This checks that the API returns
    /// the unmodified result of `MacKey`, which `key-service` tests with the vectors of RFC 4231.
    fn assert_mac_uses_stored_key(&self, stopped: &Cluster) {
        let (state, barrier) = state_on_disk(stopped, &stopped.node(1).unwrap()).unwrap();
        let stored = state.encryption_key(&self.hmac.parse().unwrap()).unwrap();
        let KeyKind::Hmac(spec) = stored.kind else { panic!("not an HMAC key") };
        let identity = KeyIdentity { account: stored.account, key: stored.id };
        let key = MacKey::open(&barrier, identity, spec, &stored.material[0]).unwrap();
        assert!(key.verify(MESSAGE, &self.mac));
    }
}

/// Returns a scanner for the private keys that belong to `public_keys`. An ECDSA or RSA private key in DER contains
/// the end of its public key, which a node stores only in encrypted form. An Ed25519 key is found by its header.
fn scanner<'a>(public_keys: impl IntoIterator<Item = &'a PublicKey>) -> Canary {
    let parts = public_keys.into_iter().flat_map(|public| public.0.rchunks_exact(NEEDLE_BYTES).take(2));
    let parts = parts.map(|part| ("part of a key", part));
    Canary::new(parts.chain([("an Ed25519 private key", ED25519_HEADER)])).unwrap()
}

fn scanner_finds_plaintext_keys() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("key");
    for (spec, _, options) in SPECS {
        let (pem, public) = openssl::generate_key(options);
        for content in [openssl::pem_to_der(&pem), pem.into_bytes()] {
            fs::write(&file, content).unwrap();
            assert!(!scanner([&public]).scan([&file]).unwrap().findings.is_empty(), "{spec}");
        }
    }
}
