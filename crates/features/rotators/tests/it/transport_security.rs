//! Tests that passwords do not leak over insecure connections or to the wrong server.

use std::sync::{Arc, Mutex};

use rcgen::{CertificateParams, KeyPair};
use rotation::{Failure, Step};
use rotators::{Config, Database, Kind, RotatorAllowlist};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use testkit::DatabaseKind;
use testkit::databases::{MASTER_PASSWORD, foreign_ca};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use types::TlsMode;

use crate::fixture::{TestDatabase, helper};
use crate::mock_store::{STEPS, Secret};

const USER: &str = "canary-user";
const PASSWORD: &str = "canary-password";
const SHOWN: &str = "asked for the password in cleartext";

/// Everything that a server has received, across all connections.
#[derive(Clone, Debug, Default)]
struct Wire(Arc<Mutex<Vec<u8>>>);

impl Wire {
    fn record(&self, received: &[u8]) {
        self.0.lock().unwrap().extend_from_slice(received);
    }

    fn has(&self, text: &str) -> bool {
        self.0.lock().unwrap().windows(text.len()).any(|window| window == text.as_bytes())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mock {
    /// PostgreSQL without TLS, requesting a cleartext password.
    Postgres,
    /// The same with TLS, using an untrusted certificate.
    PostgresWithTls,
    /// PostgreSQL that offers TLS and aborts the handshake.
    PostgresBrokenTls,
    /// MySQL without TLS, whose `caching_sha2_password` requests the full password.
    MySqlSha2,
    /// MySQL without TLS, requesting `mysql_clear_password`.
    MySqlClear,
    /// MongoDB that aborts the TLS handshake.
    MongoDbBrokenTls,
}

fn packet(number: u8, body: &[u8]) -> Vec<u8> {
    [&[u8::try_from(body.len()).unwrap(), 0, 0, number], body].concat()
}

impl Mock {
    async fn start(self) -> (u16, Wire) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let wire = Wire::default();
        let received = wire.clone();
        let acceptor = acceptor();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let received = received.clone();
                let acceptor = acceptor.clone();
                tokio::spawn(async move { self.serve(socket, &received, &acceptor).await });
            }
        });
        (port, wire)
    }

    async fn serve(self, mut socket: TcpStream, wire: &Wire, acceptor: &TlsAcceptor) -> std::io::Result<()> {
        match self {
            Self::Postgres | Self::PostgresWithTls | Self::PostgresBrokenTls => {
                let mut first = [0; 8];
                socket.read_exact(&mut first).await?;
                let asks_for_tls = first[4..] == 80_877_103_u32.to_be_bytes();
                if asks_for_tls && self == Self::PostgresWithTls {
                    socket.write_all(b"S").await?;
                    return request_cleartext(acceptor.accept(socket).await?, wire).await;
                }
                if asks_for_tls && self == Self::PostgresBrokenTls {
                    return socket.write_all(b"S").await;
                }
                if asks_for_tls {
                    socket.write_all(b"N").await?;
                }
                request_cleartext(socket, wire).await
            }
            Self::MySqlSha2 | Self::MySqlClear => {
                let mut greeting = b"\x0a8.4.0\0\x01\0\0\0challeng\0".to_vec();
                // CLIENT_PROTOCOL_41, SECURE_CONNECTION and PLUGIN_AUTH, and no CLIENT_SSL.
                greeting.extend_from_slice(b"\x01\x82\x2d\x02\0\x08\0\x15");
                greeting.extend_from_slice(&[0; 10]);
                greeting.extend_from_slice(b"e-of-twelve.\0caching_sha2_password\0");
                socket.write_all(&packet(0, &greeting)).await?;
                let mut response = [0; 1_024];
                let length = socket.read(&mut response).await?;
                wire.record(&response[..length]);
                let auth_request: &[u8] =
                    if self == Self::MySqlSha2 { b"\x01\x04" } else { b"\xfemysql_clear_password\0" };
                socket.write_all(&packet(2, auth_request)).await?;
                // If the driver requests a public key to encrypt the password, it gets none. Record whatever it sends.
                listen(socket, wire).await
            }
            Self::MongoDbBrokenTls => {
                let mut first = [0; 1];
                socket.read_exact(&mut first).await?;
                wire.record(&first);
                // The TLS alert `internal_error`.
                socket.write_all(b"\x15\x03\x03\0\x02\x02\x50").await
            }
        }
    }
}

async fn request_cleartext(mut socket: impl AsyncRead + AsyncWrite + Unpin, wire: &Wire) -> std::io::Result<()> {
    let mut startup = [0; 1_024];
    let length = socket.read(&mut startup).await?;
    wire.record(&startup[..length]);
    socket.write_all(b"R\0\0\0\x08\0\0\0\x03").await?;
    socket.flush().await?;
    listen(socket, wire).await
}

/// Records everything that a client sends. Disconnects once the password arrives, because the client would wait for a
/// response.
async fn listen(mut socket: impl AsyncRead + Unpin, wire: &Wire) -> std::io::Result<()> {
    let mut received = Vec::new();
    while !wire.has(PASSWORD) && socket.read_buf(&mut received).await? > 0 {
        wire.record(&received);
        received.clear();
    }
    Ok(())
}

fn acceptor() -> TlsAcceptor {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["db".to_owned()]).unwrap().self_signed(&key).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config = config.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key.into()).unwrap();
    TlsAcceptor::from(Arc::new(config))
}

/// Runs testSecret against a mock server.
async fn test_secret_against(mock: Mock, mode: Option<TlsMode>, members: &Value) -> (Result<(), Failure>, Wire) {
    let (port, wire) = mock.start().await;
    let (database, engine) = match mock {
        Mock::Postgres | Mock::PostgresWithTls | Mock::PostgresBrokenTls => (Database::Postgres, "postgres"),
        Mock::MySqlSha2 | Mock::MySqlClear => (Database::MySql, "mysql"),
        Mock::MongoDbBrokenTls => (Database::MongoDb, "mongo"),
    };
    let reach = RotatorAllowlist {
        cidrs: vec!["127.0.0.1".to_owned()],
        users: vec!["*".to_owned()],
        ..RotatorAllowlist::default()
    };
    let config = Config {
        kind: Kind::BuiltIn { database, reach, tls_mode: mode },
        ca: None,
        timeout: std::time::Duration::from_secs(60),
        at_once: 1,
    };
    let mut value =
        json!({"engine": engine, "host": "127.0.0.1", "port": port, "username": USER, "password": PASSWORD});
    value.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    let secret = Secret::new(value, Value::Null);
    let rotator = rotators::rotator(&config, Some(&helper())).unwrap();
    // The step tests version 1.
    (secret.rotation(1).step(&*rotator, Step::TestSecret).await, wire)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_cleartext_password_without_tls() {
    for mock in [Mock::Postgres, Mock::MySqlSha2, Mock::MySqlClear] {
        for (mode, members) in [
            (None, json!({})),
            (None, json!({"ssl": false})),
            (None, json!({"sslmode": "prefer"})),
            (Some(TlsMode::Disable), json!({})),
        ] {
            let (tried, wire) = test_secret_against(mock, mode, &members).await;
            let failure = tried.unwrap_err().message;
            assert!(failure.contains(SHOWN) && failure.contains("--tls-mode"), "{mock:?} {members}: {failure}");
            assert!(wire.has(USER) && !wire.has(PASSWORD), "{mock:?} {members}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn required_tls_prevents_plaintext_login() {
    for mock in [Mock::Postgres, Mock::MySqlSha2] {
        for (mode, members) in [
            (Some(TlsMode::Require), json!({"ssl": false})),
            (None, json!({"sslmode": "require"})),
            (None, json!({"ssl": true, "sslmode": "disable"})),
        ] {
            let (tried, wire) = test_secret_against(mock, mode, &members).await;
            assert!(tried.unwrap_err().message.contains("the server does not offer it"), "{mock:?} {members}");
            assert!(!wire.has(USER), "{mock:?} {members}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_plaintext_fallback_after_tls_failure() {
    for mock in [Mock::PostgresBrokenTls, Mock::MongoDbBrokenTls] {
        let (tried, wire) = test_secret_against(mock, None, &json!({})).await;
        tried.unwrap_err();
        // No connection, including a retry, has sent the user name.
        assert!(!wire.has(USER), "{mock:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unverified_server_gets_password_only_by_opt_in() {
    let (tried, wire) = test_secret_against(Mock::PostgresWithTls, None, &json!({})).await;
    let failure = tried.unwrap_err().message;
    assert!(failure.contains(SHOWN), "{failure}");
    assert!(wire.has(USER) && !wire.has(PASSWORD));

    for mode in [TlsMode::VerifyCa, TlsMode::VerifyFull] {
        let (tried, wire) = test_secret_against(Mock::PostgresWithTls, Some(mode), &json!({})).await;
        let failure = tried.unwrap_err().message;
        assert!(failure.contains("certificate") && failure.contains("--rotator-ca"), "{failure}");
        assert!(!wire.has(USER));
    }

    let (_, wire) = test_secret_against(Mock::PostgresWithTls, None, &json!({"sslmode": "require"})).await;
    assert!(wire.has(PASSWORD));
}

#[tokio::test]
async fn invalid_sslmode_is_reported() {
    let (tried, _) = test_secret_against(Mock::Postgres, None, &json!({"sslmode": "verify_full"})).await;
    let failure = tried.unwrap_err().message;
    assert!(failure.contains("\"sslmode\"") && failure.contains("verify-full"), "{failure}");
}

/// Starts a recording proxy that makes a real server appear to lack TLS.
async fn without_tls(software: DatabaseKind, port: u16) -> (u16, Wire) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let own = listener.local_addr().unwrap().port();
    let wire = Wire::default();
    let received = wire.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let received = received.clone();
            tokio::spawn(async move { pass_plain(software, client, port, &received).await });
        }
    });
    (own, wire)
}

async fn pass_plain(software: DatabaseKind, mut client: TcpStream, port: u16, wire: &Wire) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    match software {
        DatabaseKind::Postgres => {
            client.read_exact(&mut [0; 8]).await?;
            client.write_all(b"N").await?;
        }
        DatabaseKind::MariaDb | DatabaseKind::MySql => {
            let mut greeting = vec![0; 1_024];
            let length = server.read(&mut greeting).await?;
            let version = greeting[4..].iter().position(|byte| *byte == 0).unwrap();
            greeting[4 + version + 15] &= !0x08;
            client.write_all(&greeting[..length]).await?;
        }
        // A server without TLS closes the connection.
        DatabaseKind::MongoDb => {
            let mut first = [0; 1];
            client.peek(&mut first).await?;
            if first[0] == 0x16 {
                return Ok(());
            }
        }
    }
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let there = async {
        let mut received = Vec::new();
        while from_client.read_buf(&mut received).await? > 0 {
            wire.record(&received);
            to_server.write_all(&received).await?;
            received.clear();
        }
        Ok::<_, std::io::Error>(())
    };
    tokio::select! {
        ended = there => ended,
        ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
    }
}

/// A database without TLS still rotates, and an eavesdropper sees no password.
async fn rotates_without_leaks(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator_with(|config| config.ca = None);
    let (port, wire) = without_tls(software, served.server.port()).await;
    for (name, alternating) in [("single", false), ("turns", true)] {
        let mut secret = served.user(name, alternating).await;
        secret.move_to(port);
        for _ in 0..2 {
            let version = secret.rotate(&*rotator).await;
            let value = secret.value(version);
            assert!(served.accepts_login(&value).await, "{name}");
            assert!(wire.has(name) && !wire.has(value["password"].as_str().unwrap()), "{name}: a password was read");
        }
    }
    assert!(!wire.has(MASTER_PASSWORD) && !wire.has("the first"));
}

#[ignore = "postgres"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_rotates_without_tls_or_leaks() {
    rotates_without_leaks(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mariadb_rotates_without_tls_or_leaks() {
    rotates_without_leaks(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_rotates_without_tls_or_leaks() {
    rotates_without_leaks(DatabaseKind::MongoDb).await;
}

/// Tests each mode against a server with a certificate for 127.0.0.1 from a private CA.
async fn enforces_tls_modes(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let own = served.server.ca().to_owned();
    let other = foreign_ca().unwrap();
    let secret = served.user("app", false).await;
    for (ca, mode, host, is_let_in) in [
        (None, TlsMode::Require, "127.0.0.1", true),
        (None, TlsMode::VerifyCa, "127.0.0.1", false),
        (Some(&other), TlsMode::Require, "127.0.0.1", false),
        (Some(&other), TlsMode::Prefer, "127.0.0.1", false),
        (Some(&own), TlsMode::VerifyFull, "127.0.0.1", true),
        (Some(&own), TlsMode::VerifyFull, "localhost", false),
        (Some(&own), TlsMode::VerifyCa, "localhost", true),
    ] {
        let rotator = served.rotator_with(|config| {
            config.ca = ca.cloned();
            let Kind::BuiltIn { tls_mode, .. } = &mut config.kind else { unreachable!("not a database") };
            *tls_mode = Some(mode);
        });
        let mut value = secret.value(1);
        value["host"] = host.into();
        // The secret cannot lower the rotator's TLS mode.
        value["sslmode"] = "disable".into();
        secret.put(2, value);
        let tried = secret.rotation(2).step(&*rotator, STEPS[2]).await;
        assert_eq!(tried.is_ok(), is_let_in, "{mode} at {host}: {tried:?}");
    }
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_enforces_tls_modes() {
    enforces_tls_modes(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mariadb_enforces_tls_modes() {
    enforces_tls_modes(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_enforces_tls_modes() {
    enforces_tls_modes(DatabaseKind::MongoDb).await;
}
