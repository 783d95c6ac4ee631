//! A copy of production, and what its holder can do with each kind of material.
//!
//! Credentials for other systems, password hashes and the fingerprint key cannot be presented to production. They count
//! as working while production still uses the same bytes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use consensus::{OpenedAuthority, UnsealedHandshake, trusted_authorities};
use key_service::{Barrier, Keyfile, RootKey, SealedKind};
use net::tls::PeerDialer;
use proto::raft::v1::LocalStatusRequest;
use proto::raft::v1::raft_client::RaftClient;
use serde_json::{Value, json};
use state::{AuthorityRole, Record, SealedKey, SecretMaterial, State};
use storage::backup::BackupReader;
use testkit::signed_client::{AwsResponse, SignedClient};
use types::{NodeId, Timestamp};

use super::production::{Production, text};
use crate::operations::restore::backup;
use crate::support::kms;
use crate::support::mfa::Device;
use crate::support::restored_node::Restored;

const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(1);

/// A decrypted backup.
pub(super) struct Contents {
    pub(super) state: State,
    keyfile: Keyfile,
    root: RootKey,
    barrier: Arc<Barrier>,
}

impl Contents {
    /// Returns what production holds now.
    pub(super) fn of(production: &Production) -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self::open(&backup(&production.cluster, directory.path()), &production.keyfile())
    }

    fn open(backup: &Path, keyfile: &Path) -> Self {
        let backup = BackupReader::begin(BufReader::new(File::open(backup).unwrap())).unwrap();
        let keyfile = Keyfile::open(keyfile).unwrap();
        let unsealed = backup.header().keyring.unseal(&[&keyfile]).unwrap();
        let barrier = Arc::new(unsealed.barrier);
        Self { state: backup.load_state(&barrier).unwrap().state, keyfile, root: unsealed.root, barrier }
    }

    /// Returns the names and plaintexts of the sealed keys of one kind.
    fn decrypt(&self, material: SecretMaterial) -> BTreeSet<(String, Vec<u8>)> {
        let decrypt = |(key, sealed): (SealedKey, &Arc<[u8]>)| {
            let (kind, name) = match &key {
                SealedKey::Idempotency => (SealedKind::IdempotencyKey, ""),
                SealedKey::AccessKey(id) => (SealedKind::AccessKeySecret, id.as_str()),
                SealedKey::MfaSeed(serial) => (SealedKind::MfaSeed, &**serial),
                SealedKey::ReviewCredential(arn) => (SealedKind::ReviewCredential, &**arn),
                SealedKey::SsoClientSecret(arn) => (SealedKind::SsoClientSecret, &**arn),
                SealedKey::Setting(key) => (SealedKind::Setting, &**key),
                SealedKey::Material { .. } | SealedKey::Authority(_) => panic!("{key:?} has its own format"),
            };
            (name.to_owned(), self.barrier.open(kind, name.as_bytes(), sealed).unwrap().to_vec())
        };
        self.state.sealed_keys().filter(|(key, _)| self.state.material_of(key) == Some(material)).map(decrypt).collect()
    }

    /// Returns the material of one kind that records hold without further encryption.
    fn fields(&self, material: SecretMaterial) -> BTreeSet<Vec<u8>> {
        let fields = |(_, record)| match (material, record) {
            (SecretMaterial::PasswordHash, Record::LoginProfile(profile)) => vec![profile.password.hash.to_vec()],
            (SecretMaterial::WebhookUrl, Record::Topic(topic)) => {
                topic.settings.subscriptions.iter().map(|it| it.endpoint.as_bytes().to_vec()).collect()
            }
            _ => Vec::new(),
        };
        self.state.records().flat_map(fields).collect()
    }
}

/// A running clone or drill, whose holder has also decrypted its data.
pub(super) struct StolenCopy<'a> {
    production: &'a Production,
    contents: Contents,
    client: SignedClient,
    _node: Restored<'a>,
}

impl<'a> StolenCopy<'a> {
    /// Restores a new backup of production. Also returns the command's output.
    pub(super) fn restore(production: &'a Production, options: &[&str]) -> (Self, Value) {
        let directory = tempfile::tempdir().unwrap();
        let mut node = Restored::new(&production.cluster);
        let restore = node.restore(&backup(&production.cluster, directory.path()), &node.keyfile());
        let summary = restore.args(options).args(["--output", "json"]).run().unwrap().json().unwrap();
        if options.contains(&"--as-new-cluster") {
            node.start_clone();
        } else {
            node.start();
        }
        let run = |line: &str| node.conclave(line.split(' ')).args(["--output", "json"]).run().unwrap().json().unwrap();
        let own = run(&format!("backup create --to {}", directory.path().display()));
        let contents =
            Contents::open(&directory.path().join(text(&own["name"])), &node.directories()[0].join("root.keyfile"));
        let session = &run("sts get-session-token")["Credentials"];
        let [id, secret, token] = ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| text(&session[name]));
        let client = node.signed().with_session(id, secret, token);
        (Self { production, contents, client, _node: node }, summary)
    }

    pub(super) async fn works(&self, material: SecretMaterial) -> bool {
        let Self { production, contents, .. } = self;
        match material {
            SecretMaterial::UnsealProvider => production.keyring().unseal(&[&contents.keyfile]).is_ok(),
            SecretMaterial::RootKey => production.keyring().add_term(&contents.root, Timestamp::ZERO).is_ok(),
            SecretMaterial::BarrierKey => self.issues_session().await,
            SecretMaterial::NodeCaKey => self.connects_as_peer().await,
            SecretMaterial::ServerCaKey => self.impersonates_server().await,
            SecretMaterial::AccessKey => self.signs_request().await,
            SecretMaterial::MfaSeed => self.passes_mfa().await,
            SecretMaterial::PasswordHash | SecretMaterial::WebhookUrl => {
                !contents.fields(material).is_disjoint(&Contents::of(production).fields(material))
            }
            SecretMaterial::ReviewCredential
            | SecretMaterial::SsoClientSecret
            | SecretMaterial::SecretSetting
            | SecretMaterial::FingerprintKey => {
                !contents.decrypt(material).is_disjoint(&Contents::of(production).decrypt(material))
            }
            SecretMaterial::EncryptionKey => {
                let request = json!({"KeyId": "alias/encryption", "Plaintext": "bmV3"});
                let encrypted = kms::call(&production.root(), "Encrypt", request).await;
                let request = json!({"CiphertextBlob": encrypted["CiphertextBlob"]});
                is_accepted(self.client.kms().call("Decrypt", &request).await)
            }
            SecretMaterial::SigningKey => {
                self.forges(
                    ["Sign", "Verify"],
                    kms::sign_request("alias/signing", "ECDSA_SHA_256", b"new"),
                    "Signature",
                )
                .await
            }
            SecretMaterial::HmacKey => {
                self.forges(["GenerateMac", "VerifyMac"], kms::mac_request("alias/hmac", "HMAC_SHA_256", b"new"), "Mac")
                    .await
            }
            SecretMaterial::SecretValue => {
                let own = self.client.call("GetSecretValue", &json!({"SecretId": "db"})).await.unwrap().json().unwrap();
                text(&own["SecretString"]) == text(&production.run("secret get db")["SecretString"])
            }
        }
    }

    /// Encrypts the claims of a new, genuine session under the copy's first barrier key. No forgery could be better.
    async fn issues_session(&self) -> bool {
        let session = &self.production.run("sts get-session-token")["Credentials"];
        let [id, secret, token] = ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| text(&session[name]));
        let genuine = URL_SAFE_NO_PAD.decode(token.strip_prefix("v1.").unwrap()).unwrap();
        let claims = Contents::of(self.production).barrier.open(SealedKind::SessionToken, b"", &genuine).unwrap();
        let forged = self.contents.barrier.up_to(1).unwrap().seal(SealedKind::SessionToken, b"", &claims);
        let client = self.production.root().with_session(id, secret, &format!("v1.{}", URL_SAFE_NO_PAD.encode(forged)));
        is_accepted(client.sts("GetCallerIdentity", &[]).await)
    }

    /// Uses production's own barrier keys, so that only the certificate can be at fault.
    async fn connects_as_peer(&self) -> bool {
        let Contents { state, barrier, .. } = Contents::of(self.production);
        let cluster = barrier.cluster();
        let caller = NodeId(99);
        let node = NodeId(1);
        let authority =
            OpenedAuthority::open(&self.contents.state, &self.contents.barrier, AuthorityRole::Node).unwrap();
        let issued = authority
            .issue_node(cluster, caller, &["localhost".to_owned()], CERTIFICATE_LIFETIME, SystemTime::now())
            .unwrap();
        let trusted =
            [&state, &self.contents.state].map(|state| trusted_authorities(state, AuthorityRole::Node)).concat();
        let tls =
            PeerDialer::new(&trusted, &issued.certificate, &issued.key, cluster).unwrap().config_for(node).unwrap();
        let address = self.production.cluster.node(1).unwrap().peer_addr;
        let channel =
            net::connect::peer_channel(&address, tls, Arc::new(UnsealedHandshake::new(barrier, caller, node)));
        // This response comes only after both handshakes have succeeded.
        RaftClient::new(channel.unwrap()).local_status(LocalStatusRequest::default()).await.unwrap_err().message()
            == "not a member"
    }

    async fn impersonates_server(&self) -> bool {
        let Contents { state, barrier, .. } = &self.contents;
        let authority = OpenedAuthority::open(state, barrier, AuthorityRole::Server).unwrap();
        let issued =
            authority.issue_server(&["localhost".to_owned()], CERTIFICATE_LIFETIME, SystemTime::now()).unwrap();
        let ca = self.production.ca();
        let server = net::tls::client_port_server_config(&ca, &issued.certificate, &issued.key).unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(server.for_connection(Duration::ZERO));
        let connector = tokio_rustls::TlsConnector::from(net::tls::client_config(&ca, None).unwrap());
        let (near, far) = tokio::io::duplex(64 << 10);
        let (connected, _) =
            tokio::join!(connector.connect("localhost".try_into().unwrap(), near), acceptor.accept(far));
        connected.is_ok()
    }

    async fn signs_request(&self) -> bool {
        for (id, secret) in self.contents.decrypt(SecretMaterial::AccessKey) {
            let client = self.production.client(&id, str::from_utf8(&secret).unwrap());
            if is_accepted(client.sts("GetCallerIdentity", &[]).await) {
                return true;
            }
        }
        false
    }

    async fn passes_mfa(&self) -> bool {
        let Some((serial, seed)) = self.contents.decrypt(SecretMaterial::MfaSeed).pop_first() else { return false };
        let device = Device { serial, seed };
        let parameters = [("SerialNumber", &*device.serial), ("TokenCode", &device.code())];
        is_accepted(self.production.client_of("ann").sts("GetSessionToken", &parameters).await)
    }

    /// Creates a signature or a MAC in the copy, and verifies it in production.
    async fn forges(&self, [create, verify]: [&str; 2], mut request: Value, field: &str) -> bool {
        let created = self.client.kms().call(create, &request).await.unwrap();
        if created.error_code() == "NotFoundException" {
            return false;
        }
        request[field] = created.success().unwrap().json().unwrap()[field].take();
        is_accepted(self.production.root().kms().call(verify, &request).await)
    }
}

fn is_accepted(response: anyhow::Result<AwsResponse>) -> bool {
    let response = response.unwrap();
    assert!(!response.status.is_server_error(), "{}", response.body);
    response.status.is_success()
}
