//! A cluster with every kind of secret material, and the manual's steps after a compromise.

use std::fs;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use key_service::Keyring;
use serde_json::Value;
use state::Remedy;
use testkit::{Cluster, Program, SignedClient, WAIT_TIMEOUT, until};
use uuid::Uuid;

use crate::support::mfa::{Device, base32};
use crate::support::token_signer::TokenSigner;

const PROVIDER: &str = "arn:aws:iam::123456789012:oidc-provider/idp.invalid";
const TOPIC: &str = "alerts";
const PASSPHRASE: &str = "a temporary passphrase\n";
const SIGNING_KEYS: [(&str, &str); 2] = [("alias/signing", "ECC_NIST_P256"), ("alias/hmac", "HMAC_256")];

pub(super) struct Production {
    pub(super) cluster: Cluster,
}

impl Production {
    pub(super) async fn start() -> Self {
        let production = Self { cluster: Cluster::start(1).unwrap() };
        production.run("cluster config set notify.allow_hosts=['localhost'] notify.allow_loopback=true");
        production.run_with("secret create db", "stolen");
        production.run("key create --alias alias/encryption");
        for (alias, spec) in SIGNING_KEYS {
            production.run(&format!("key create --key-spec {spec} --alias {alias}"));
        }
        production.run("iam create-user ann");
        production.create_credentials().await;
        let jwks = production.file(&TokenSigner::new().jwks());
        production.run(&format!("iam oidc-provider create --url https://idp.invalid --client-id app --jwks {jwks}"));
        production.store_outbound_credentials().await;
        production.wait_for_certificates();
        production
    }

    pub(super) async fn apply(&self, remedy: Remedy) {
        match remedy {
            Remedy::ReplaceProviders => self.replace_keyfile(),
            Remedy::RotateKeyring => {
                self.run("operator rotate-root");
                let segments = self.cluster.node(1).unwrap().log_segments().unwrap();
                assert_eq!(self.run("operator rotate-barrier --revoke-sessions")["sessions_revoked"], true);
                assert!(!segments.iter().any(|segment| segment.exists()), "the log was not compacted");
            }
            Remedy::RotateCas => {
                for role in ["node", "server", "server --drop"] {
                    let rotate = self.command(&format!("cluster authority rotate {role}"));
                    until("the CA to rotate", WAIT_TIMEOUT, || Ok(rotate.run()?.success().ok())).unwrap();
                }
                self.wait_for_certificates();
            }
            Remedy::ReplaceCredentials => {
                self.delete_credentials();
                self.create_credentials().await;
                self.run("operator rotate-barrier --revoke-sessions");
            }
            Remedy::ReplaceOutboundCredentials => {
                let listed = self.root().sns("ListSubscriptions", &[]).await.unwrap();
                self.run(&format!("alarm unsubscribe {}", listed.element("SubscriptionArn").unwrap()));
                self.store_outbound_credentials().await;
            }
            Remedy::ReplaceKmsKeys => {
                self.run(&format!("key rotate {}", self.key_id("alias/encryption")));
                for (alias, _) in SIGNING_KEYS {
                    self.run(&format!("key disable {}", self.key_id(alias)));
                }
            }
            Remedy::ChangeSecrets => drop(self.run_with("secret put db", "changed")),
        }
    }

    pub(super) fn root(&self) -> SignedClient {
        self.client_of("root")
    }

    /// Returns a client with the current access key of `root` or `ann`.
    pub(super) fn client_of(&self, owner: &str) -> SignedClient {
        let key: Value = serde_json::from_slice(&fs::read(self.path(owner)).unwrap()).unwrap();
        self.client(text(&key["AccessKeyId"]), text(&key["SecretAccessKey"]))
    }

    pub(super) fn client(&self, id: &str, secret: &str) -> SignedClient {
        SignedClient::new(&self.cluster.node(1).unwrap().client_addr, &self.ca(), id, secret, "us-east-1").unwrap()
    }

    /// Returns the CA file that clients currently use.
    pub(super) fn ca(&self) -> String {
        fs::read_to_string(self.cluster.variable("CONCLAVE_CA").unwrap()).unwrap()
    }

    pub(super) fn keyring(&self) -> Keyring {
        Keyring::load(&self.cluster.node(1).unwrap().data_dir.join("keyring")).unwrap()
    }

    pub(super) fn keyfile(&self) -> PathBuf {
        self.path("nodes/1/root.keyfile")
    }

    pub(super) fn run(&self, line: &str) -> Value {
        self.run_with(line, "")
    }

    pub(super) fn run_with(&self, line: &str, input: &str) -> Value {
        self.command(line).stdin(input).run().unwrap().ignoring_audit_gaps().json().unwrap()
    }

    pub(super) fn command(&self, line: &str) -> Program {
        self.cluster.conclave(line.split(' ')).args(["--output", "json"])
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir().join(name)
    }

    /// Writes a private file and returns its path.
    pub(super) fn file(&self, contents: &str) -> String {
        let (_, path) = tempfile::NamedTempFile::new_in(self.cluster.dir()).unwrap().keep().unwrap();
        fs::write(&path, contents).unwrap();
        path.display().to_string()
    }

    pub(super) fn key_id(&self, alias: &str) -> String {
        text(&self.run(&format!("key describe {alias}"))["KeyMetadata"]["KeyId"]).to_owned()
    }

    /// Waits until the cluster holds both CAs, and neither is being rotated.
    fn wait_for_certificates(&self) {
        until("the CAs to settle", WAIT_TIMEOUT, || {
            let state = super::copy::Contents::of(self).state;
            let is_settled = |role| state.authority(role).is_some_and(|authority| authority.former.is_none());
            Ok([state::AuthorityRole::Node, state::AuthorityRole::Server].into_iter().all(is_settled).then_some(()))
        })
        .unwrap();
    }

    fn replace_keyfile(&self) {
        let first_provider = || self.keyring().providers().next().unwrap().id.clone();
        self.run_with("operator provider add passphrase --passphrase-memory-mib 64", PASSPHRASE);
        self.run_with(&format!("operator provider remove {} --with-passphrase", first_provider()), PASSPHRASE);
        fs::write(self.keyfile(), key_service::random::<32>()).unwrap();
        self.run_with("operator provider add keyfile --with-passphrase", PASSPHRASE);
        self.run(&format!("operator provider remove {}", first_provider()));
    }

    async fn create_credentials(&self) {
        fs::write(self.path("root"), self.run("iam create-access-key")["AccessKey"].to_string()).unwrap();
        fs::write(self.path("ann"), self.run("iam create-access-key ann")["AccessKey"].to_string()).unwrap();
        self.run_with("iam create-login-profile ann", &Uuid::new_v4().to_string());
        let root = self.root();
        let created = root.iam("CreateVirtualMFADevice", &[("VirtualMFADeviceName", "ann")]).await.unwrap();
        let seed = base32(&STANDARD.decode(created.element("Base32StringSeed").unwrap()).unwrap());
        let device = Device { serial: created.element("SerialNumber").unwrap().to_owned(), seed };
        let step = Device::step();
        let [first, second] = [step - 1, step].map(|step| device.code_at(step));
        let parameters = [
            ("UserName", "ann"),
            ("SerialNumber", &device.serial),
            ("AuthenticationCode1", &first),
            ("AuthenticationCode2", &second),
        ];
        root.iam("EnableMFADevice", &parameters).await.unwrap().success().unwrap();
    }

    fn delete_credentials(&self) {
        for owner in ["", " --user-name ann"] {
            for key in self.run(&format!("iam list-access-keys{owner}"))["AccessKeyMetadata"].as_array().unwrap() {
                self.run(&format!("iam delete-access-key {}{owner}", text(&key["AccessKeyId"])));
            }
        }
        for device in self.run("iam mfa list ann")["MFADevices"].as_array().unwrap() {
            self.run(&format!("iam mfa disable {} --user-name ann", text(&device["SerialNumber"])));
        }
        self.run("iam delete-login-profile ann");
    }

    /// Stores new credentials for servers that the test never contacts.
    async fn store_outbound_credentials(&self) {
        let token = Uuid::new_v4().to_string();
        let file = self.file(&token);
        self.run(&format!("iam oidc-provider review-tokens {PROVIDER} --api-server https://kubernetes.invalid --credential-file {file}"));
        self.run(&format!("iam oidc-provider sign-in {PROVIDER} --client-id app --client-secret-file {file}"));
        self.run(&format!("cluster config set notify.signing_key_file={file}"));
        let url = format!("https://localhost:{}/{token}", testkit::free_port().unwrap());
        self.root().subscribe(TOPIC, &url, &[]).await.unwrap();
    }
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
