//! The one-line login that `access add-person` prints, and the saved cluster that it leaves.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::SystemTime;

use net::pki::{CertificateAndKey, CertificateAuthority};
use testkit::{Cluster, Program};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, version};

use super::run::{conclave, write};

const PASSWORD: &str = "a password of her own";

/// A developer's machine, which has none of the cluster's variables or files.
struct Laptop(Program);

impl Laptop {
    fn new(cluster: &Cluster, home: &Path) -> Self {
        Self(Program::new(cluster.provision().binary(), home).in_directory(home))
    }

    fn command(&self, line: &str) -> Program {
        self.0.clone().args(line.split(' ').map(|word| word.trim_matches('"')))
    }

    fn succeed(&self, line: &str, input: &str) -> String {
        self.command(line).stdin(input).run().unwrap().success().unwrap()
    }

    fn endpoints(&self) -> Vec<String> {
        let caller = self.command("whoami -o json").run().unwrap().json().unwrap();
        serde_json::from_value(caller["Endpoints"].clone()).unwrap()
    }
}

/// Adds a person who may read `db`. Returns the printed fingerprint and login command, and the input for it.
fn invite(cluster: &Cluster, name: &str) -> [String; 3] {
    let added = conclave(cluster, &format!("access add-person {name} -o json")).run().unwrap().json().unwrap();
    write(cluster, &format!("access grant db --to {name}"), "");
    let text = |key: &str| added[key].as_str().unwrap().to_owned();
    [
        text("ca_fingerprint"),
        text("login_command").replace("conclave ", ""),
        format!("{}\n{PASSWORD}\n", text("password")),
    ]
}

#[ignore = "cluster"]
#[test]
fn saved_login_follows_the_members() {
    let cluster = Cluster::start(3).unwrap();
    let home = tempfile::tempdir().unwrap();
    let laptop = Laptop::new(&cluster, home.path());
    let addresses = [1, 2, 3].map(|id| cluster.node(id).unwrap().client_addr);
    write(&cluster, "secret create db", "value");
    let [fingerprint, printed, input] = invite(&cluster, "anna");
    assert_eq!(printed, format!("login \"{}\" --ca-fingerprint {fingerprint} --user anna", addresses.join(",")));

    laptop.succeed(&format!("login https://{} --ca-fingerprint {fingerprint} --user anna", addresses[0]), &input);
    assert_eq!(laptop.endpoints(), addresses);
    let alias = addresses[0].replace("127.0.0.1", "localhost");
    laptop.succeed(&format!("login {alias} --ca-fingerprint {fingerprint}"), PASSWORD);
    assert_eq!(laptop.endpoints(), [&[alias], &addresses[..]].concat());
    laptop.succeed(&printed, PASSWORD);
    write(&cluster, &format!("access add-service shop --out shop --endpoints {}", addresses[0]), "");
    let env = fs::read_to_string(cluster.dir().join("shop/env")).unwrap();
    assert!(env.contains(&format!("CONCLAVE_ENDPOINTS={}\n", addresses.join(","))));

    cluster.kill_9(&[1]).unwrap();
    write(&cluster, "secret put db", "value");
    laptop.succeed("secret get db", "");
    laptop.succeed("login", PASSWORD);
    write(&cluster, "cluster remove-node 1 --yes", "");
    testkit::until("the node is dropped", testkit::WAIT_TIMEOUT, || {
        Ok((laptop.endpoints() == addresses[1..]).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster"]
#[test]
fn saved_login_outlives_its_ca_file_and_concurrent_logins() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let laptop = Laptop::new(&cluster, home.path());
    write(&cluster, "secret create db", "value");
    let [_, printed, input] = invite(&cluster, "anna");
    let download = home.path().join("ca.pem");
    fs::copy(cluster.variable("CONCLAVE_CA").unwrap(), &download).unwrap();
    let endpoints = cluster.variable("CONCLAVE_ENDPOINTS").unwrap();
    laptop.succeed(&format!("login --cluster prod --endpoints {endpoints} --ca ca.pem --user anna"), &input);
    fs::remove_file(&download).unwrap();
    laptop.succeed("secret get db", "");

    std::thread::scope(|scope| {
        let logins = scope.spawn(|| (0..4).for_each(|_| drop(laptop.succeed("login", PASSWORD))));
        while !logins.is_finished() {
            laptop.succeed("secret get db", "");
        }
    });

    // A second saved cluster would make commands without --cluster fail.
    laptop.succeed(&printed, PASSWORD);
    laptop.succeed("secret get db", "");

    let [_, other, other_input] = invite(&cluster, "ben");
    let refused = laptop.command(&other).stdin(other_input.clone()).run().unwrap();
    assert_eq!(refused.code, Some(2));
    assert!(refused.stderr.contains("replaces the login of anna"), "{refused:?}");
    laptop.succeed(&format!("{other} --yes"), &other_input);
    laptop.succeed(&format!("{printed} --yes"), PASSWORD);

    // The second CA is not cross-signed, so the node has to present it.
    for _ in 0..2 {
        write(&cluster, "cluster authority rotate server", "");
        let finished = conclave(&cluster, "cluster authority rotate server --drop").run().unwrap().success().unwrap();
        let refused = laptop.command(&printed).stdin(PASSWORD).run().unwrap();
        assert!(refused.stderr.contains("no credentials were sent"), "{refused:?}");
        let advice = finished.split('`').find_map(|text| text.strip_prefix("conclave ")).unwrap();
        laptop.succeed(advice, PASSWORD);
        laptop.succeed("secret get db", "");
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unverified_server_never_receives_the_password() {
    let now = SystemTime::now();
    let [real, other] = [(); 2].map(|()| CertificateAuthority::create_for_servers("conclave server CA", now).unwrap());
    let [real_pem, other_pem] = [&real, &other].map(|ca| ca.to_pem().0);
    let fingerprint = net::pinned_ca::CaFingerprint::of(real_pem).unwrap().to_string();
    let leaf = |ca: &CertificateAuthority, host: &str| ca.issue_server(&[host.to_owned()], now).unwrap();
    let almost = format!("{}{}", &fingerprint[..70], if fingerprint.ends_with('0') { '1' } else { '0' });
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let laptop = Laptop::new(&cluster, home.path());

    for (case, leaf, chain, fingerprint, is_trusted) in [
        ("another CA", leaf(&other, "127.0.0.1"), other_pem.to_owned(), &fingerprint, false),
        ("the real CA beside another", leaf(&other, "127.0.0.1"), [real_pem, other_pem].concat(), &fingerprint, false),
        ("another host", leaf(&real, "127.0.0.2"), real_pem.to_owned(), &fingerprint, false),
        ("the last digit differs", leaf(&real, "127.0.0.1"), real_pem.to_owned(), &almost, false),
        ("the real server", leaf(&real, "127.0.0.1"), real_pem.to_owned(), &fingerprint, true),
    ] {
        let (address, received) = serve(&leaf, &chain).await;
        let command = laptop.command(&format!("login {address} --ca-fingerprint {fingerprint} --user anna"));
        // Without input, a login that has accepted the server fails at the prompt.
        let input = if is_trusted { "" } else { PASSWORD };
        let result = command.stdin(input).run().unwrap();
        assert_eq!(result.stderr.contains("no credentials were sent"), !is_trusted, "{case}: {result:?}");
        assert_ne!(result.code, Some(0), "{case}");
        assert_eq!(received.load(Ordering::SeqCst), 0, "{case}");
        assert!(!home.path().join(".config/conclave/clusters").exists(), "{case}");
    }
    for line in ["login 127.0.0.1:1 --user anna", &format!("login 127.0.0.1:1 --ca-fingerprint {}", &fingerprint[..70])]
    {
        assert_eq!(laptop.command(line).stdin(PASSWORD).run().unwrap().code, Some(2), "{line}");
    }
}

/// Starts a TLS server that counts the bytes it receives after a handshake.
async fn serve(leaf: &CertificateAndKey, chain: &str) -> (String, Arc<AtomicUsize>) {
    let pem = format!("{}{chain}", leaf.certificate);
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect();
    let key = PrivateKeyDer::from_pem_slice(leaf.key.expose_secret().as_bytes()).unwrap();
    let builder = ServerConfig::builder_with_provider(default_provider().into());
    let builder = builder.with_protocol_versions(&[&version::TLS13]).unwrap().with_no_client_auth();
    let mut config = builder.with_single_cert(certificates, key).unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let received = Arc::new(AtomicUsize::new(0));
    let counter = received.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            if let Ok(mut stream) = acceptor.accept(socket).await {
                counter.fetch_add(stream.read(&mut [0; 64]).await.unwrap_or_default(), Ordering::SeqCst);
            }
        }
    });
    (address, received)
}
