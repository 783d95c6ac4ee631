//! Keys that are about to cause an outage: KMS keys that secrets need, and the signing keys of identity providers.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::routing::get;
use http::StatusCode;
use net::ListenerLimits;
use net::pki::CertificateAuthority;
use serde_json::json;
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, until};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::until_accepted;
use crate::support::health::{Health, succeed};
use crate::support::token_signer::TokenSigner;

#[ignore = "cluster"]
#[test]
fn secrets_under_a_doomed_key_are_reported() {
    let cluster = Cluster::start(1).unwrap();
    let health = Health::of(&cluster);
    let [used, unused] = [(); 2].map(|()| succeed(cluster.conclave(["key", "create"])).trim().to_owned());
    for name in ["first", "second"] {
        succeed(cluster.conclave(["secret", "create", name, "--kms-key-id", &used]).stdin("value"));
    }
    let warning = |command, key: &str| cluster.conclave(["key", command, key]).run().unwrap().stderr;
    assert_eq!(warning("schedule-deletion", &unused), "");
    assert!(health.findings().iter().all(|finding| finding["check"] != "secret-key"));

    assert!(warning("schedule-deletion", &used).contains("2 secrets under this key will be unreadable at once"));
    assert_eq!(succeed(cluster.conclave(["secret", "get", "first"])).trim(), "value");
    succeed(cluster.conclave(["key", "schedule-deletion", &used, "--yes"]));
    let doomed = health.expect("secret-key", "and 2 secrets with it");
    assert_eq!(doomed.json["severity"], "problem");
    let cancel = doomed.printed("secret_keys", "conclave key cancel-deletion {} --region {}").program();
    assert!(cancel.run().unwrap().stderr.contains("until you run `conclave key enable"));
    doomed.clears();

    let disabled = health.expect("secret-key", "is disabled");
    disabled.printed("secret_keys", "conclave key enable {} --region {}").run();
    disabled.clears();
    assert_eq!(succeed(cluster.conclave(["secret", "get", "first"])).trim(), "value");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_outage_is_reported_and_survives_a_restart() {
    let cluster = Cluster::start(1).unwrap();
    let provider = Provider::start(&cluster).await;
    assert!(!provider.add_job(&cluster, "early").stderr.contains("cannot"));
    let saved = cluster.node(1).unwrap().data_dir.join("provider-keys");
    let is_saved =
        || fs::read_dir(&saved).is_ok_and(|mut files| files.any(|it| it.unwrap().path().extension().is_none()));
    until("the keys to be saved", WAIT_TIMEOUT, || Ok(is_saved().then_some(()))).unwrap();

    provider.is_down.store(true, Ordering::Relaxed);
    restart(&cluster);
    assert_eq!(provider.assume(&cluster, "early").code, Some(0));
    assert!(provider.add_job(&cluster, "late").stderr.contains("cannot fetch the issuer's keys"));
    let health = Health::of(&cluster);
    let outage = health.expect("identity-provider", "its tokens will be rejected from");

    // A change discards the keys, also those on disk.
    let arn = format!("arn:aws:iam::123456789012:oidc-provider/{}", provider.address);
    succeed(cluster.conclave(["iam", "oidc-provider", "set-keys", &arn]).args(provider.key_options(&cluster)));
    restart(&cluster);
    // The node reports the provider even before it has tried to fetch the keys.
    assert!(health.findings().iter().any(|finding| finding["check"] == "identity-provider"));
    assert!(provider.assume(&cluster, "early").stderr.contains("could not be retrieved"));
    let lockout = health.expect("identity-provider", "its tokens are rejected");
    assert_eq!(lockout.json["severity"], "problem");
    until("the keys to be deleted", WAIT_TIMEOUT, || Ok((!is_saved()).then_some(()))).unwrap();

    succeed(cluster.conclave(["iam", "oidc-provider", "delete", &arn]));
    outage.clears();
    lockout.clears();
}

fn restart(cluster: &Cluster) {
    cluster.kill_9(&[1]).unwrap();
    cluster.restart(1).unwrap();
    until_accepted(&cluster.conclave(["secret", "list"]));
}

/// An identity provider on loopback.
struct Provider {
    address: String,
    signer: TokenSigner,
    is_down: Arc<AtomicBool>,
}

impl Provider {
    async fn start(cluster: &Cluster) -> Self {
        let authority = CertificateAuthority::create("idp", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["127.0.0.1".to_owned()], SystemTime::now()).unwrap();
        let tls = net::tls::client_port_server_config(authority.to_pem().0, &own.certificate, &own.key).unwrap();
        fs::write(cluster.dir().join("idp.pem"), authority.to_pem().0).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let provider = Self { address, signer: TokenSigner::new(), is_down: Arc::default() };
        let jwks = provider.signer.jwks();
        let is_down = provider.is_down.clone();
        let keys = move || {
            let is_down = is_down.load(Ordering::Relaxed);
            std::future::ready(if is_down { Err(StatusCode::SERVICE_UNAVAILABLE) } else { Ok(jwks.clone()) })
        };
        let app = Router::new().route("/keys", get(keys));
        let _serving = net::serve(listener, Arc::new(tls), app, ListenerLimits::client(), CancellationToken::new());
        provider
    }

    fn issuer(&self) -> String {
        format!("https://{}", self.address)
    }

    fn key_options(&self, cluster: &Cluster) -> [String; 2] {
        let ca = cluster.dir().join("idp.pem");
        [format!("--jwks-url={}/keys", self.issuer()), format!("--ca-file={}", ca.display())]
    }

    fn add_job(&self, cluster: &Cluster, name: &str) -> ProcessOutput {
        let add = cluster.conclave(["access", "add-service", name, "--subject", name, "--issuer", &self.issuer()]);
        let output = add.args(self.key_options(cluster)).run().unwrap();
        assert_eq!(output.code, Some(0), "{output:?}");
        output
    }

    fn assume(&self, cluster: &Cluster, name: &str) -> ProcessOutput {
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        let claims = json!({"iss": self.issuer(), "sub": name, "aud": "conclave", "iat": now, "exp": now + 3_600});
        let token = cluster.dir().join("token");
        fs::write(&token, self.signer.sign(&claims)).unwrap();
        let role = format!("--role-arn=arn:aws:iam::123456789012:role/{name}");
        let assume = cluster.conclave(["sts", "assume-role-with-web-identity", &role, "--role-session-name", name]);
        assume.args(["--web-identity-token-file"]).args([token]).run().unwrap()
    }
}
