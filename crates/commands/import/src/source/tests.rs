//! Tests the sources against a mock server, for responses that a real one rarely gives.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use client::{CredentialProvider, ProvidedCredentials};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::aws::{self, SecretsManager};
use super::vault::{self, Vault};
use super::*;
use crate::secret::Content;

const TOKEN: &str = "hvs.token-canary";
const MOUNT: &str = r#"{"data":{"path":"kv/","type":"kv","accessor":"kv_1","options":null}}"#;

/// The status code with any extra header lines, and the body.
type Reply = (String, String);

struct Mock {
    server: Server,
    requests: Arc<Mutex<Vec<String>>>,
    connections: Arc<AtomicUsize>,
}

impl Mock {
    async fn start(respond: impl Fn(&str) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Server { url: format!("http://{}", listener.local_addr().unwrap()), ..Server::default() };
        let mock = Self { server, requests: Arc::default(), connections: Arc::default() };
        let requests = mock.requests.clone();
        let connections = mock.connections.clone();
        let respond = Arc::new(move |request: &str| {
            requests.lock().unwrap().push(request.to_owned());
            respond(request)
        });
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                connections.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(serve(BufReader::new(stream), respond.clone()));
            }
        });
        mock
    }

    async fn read_vault(&self, mount: &str, namespace: Option<&str>) -> anyhow::Result<Vec<Entry>> {
        let selection = vault::Selection { mount, prefix: "", versions: 1 };
        let (entries, _) = Vault::new(&self.server, TOKEN, namespace)?.read(selection, &Progress::default()).await?;
        Ok(entries)
    }

    async fn read_aws(&self) -> anyhow::Result<Vec<Entry>> {
        let selection = aws::Selection { prefix: "", versions: 1, includes_policies: true, has_new_key: false };
        let source = SecretsManager::new(&self.server, "us-east-1", provider())?;
        source.read(selection, &Progress::default()).await
    }
}

fn provider() -> CredentialProvider {
    CredentialProvider::new(|| async { anyhow::Ok(ProvidedCredentials::new("AKIA", "secret", Some(TOKEN))) })
}

async fn serve(mut stream: BufReader<TcpStream>, respond: Arc<impl Fn(&str) -> Reply>) -> std::io::Result<()> {
    loop {
        let mut request = String::new();
        while !request.ends_with("\r\n\r\n") {
            if stream.read_line(&mut request).await? == 0 {
                return Ok(());
            }
        }
        let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).await?;
        let (status, body) = respond(&request);
        stream
            .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())
            .await?;
    }
}

fn reply(status: &str, body: impl ToString) -> Reply {
    (status.to_owned(), body.to_string())
}

/// Responds as a version 1 engine with the one secret `db`.
fn engine(request: &str, secret: impl FnOnce() -> Reply) -> Reply {
    match request {
        _ if request.contains("/ui/mounts/") => reply("200 OK", MOUNT),
        _ if request.contains("/lookup-self") => reply("200 OK", r#"{"data":{"ttl":0}}"#),
        _ if request.contains("?list=true") => reply("200 OK", r#"{"data":{"keys":["db"]}}"#),
        _ => secret(),
    }
}

fn failure(entries: &[Entry]) -> &str {
    match entries {
        [Entry { content: Content::Failed(reason), .. }] => reason,
        _ => panic!("{entries:?}"),
    }
}

#[tokio::test]
async fn redirects_are_not_followed() {
    let other = Mock::start(|_| reply("200 OK", MOUNT)).await;
    let status = format!("307 Temporary Redirect\r\nlocation: {}/v1/?token={TOKEN}", other.server.url);
    let mock = Mock::start(move |_| reply(&status, "")).await;
    for error in [mock.read_vault("kv", None).await.unwrap_err(), mock.read_aws().await.unwrap_err()] {
        let error = format!("{error:#}");
        assert!(error.contains(&other.server.url) && !error.contains(TOKEN), "{error}");
    }
    assert_eq!(other.connections.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn errors_quote_neither_tokens_nor_bodies() {
    for (status, body) in [
        ("403 Forbidden", json!({ "errors": [format!("bad token {TOKEN}")] }).to_string()),
        ("404 Not Found", format!("<html>{TOKEN}</html>")),
        ("200 OK", format!("\"{TOKEN}\"")),
        ("200 OK", json!({ "data": null, "wrap_info": { "token": TOKEN } }).to_string()),
    ] {
        let mock = Mock::start(move |request| engine(request, || reply(status, &body))).await;
        assert!(!failure(&mock.read_vault("kv", None).await.unwrap()).contains(TOKEN));
    }
}

#[tokio::test]
async fn temporary_failures_are_retried_on_one_connection() {
    let statuses = Mutex::new(vec!["200 OK", "503 Service Unavailable", "429 Too Many Requests"]);
    let secret = move || reply(statuses.lock().unwrap().pop().unwrap(), r#"{"data":{"a":1}}"#);
    let mock = Mock::start(move |request| engine(request, &secret)).await;
    assert_eq!(mock.read_vault("kv", None).await.unwrap()[0].size(), r#"{"a":1}"#.len());
    assert_eq!(mock.connections.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn namespaces_work_as_a_header_and_in_the_path() {
    let mock = Mock::start(|request| engine(request, || reply("200 OK", r#"{"data":{}}"#))).await;
    mock.read_vault("child/kv/app", Some("parent")).await.unwrap();
    let requests = mock.requests.lock().unwrap();
    assert!(requests.iter().all(|request| request.contains("x-vault-namespace: parent\r\n")));
    assert!(requests[3].starts_with("GET /v1/child/kv/app/db "), "{requests:?}");
}

#[tokio::test]
async fn aws_listing_is_paged_and_an_unreadable_policy_fails_the_secret() {
    let calls = AtomicUsize::new(0);
    let mock = Mock::start(move |request| match request {
        _ if calls.fetch_add(1, Ordering::Relaxed) == 0 => {
            reply("400 Bad Request", json!({ "__type": "com.amazon#ThrottlingException" }))
        }
        _ if request.contains("NextToken") => reply("200 OK", json!({ "SecretList": [{ "Name": "db" }] })),
        _ if request.contains("ListSecrets") => reply("200 OK", json!({ "SecretList": [], "NextToken": "next" })),
        _ if request.contains("DescribeSecret") => reply("200 OK", json!({ "ARN": "arn" })),
        _ => reply("400 Bad Request", json!({ "__type": "AccessDeniedException", "Message": "denied" })),
    })
    .await;
    assert!(failure(&mock.read_aws().await.unwrap()).contains("--no-policies"));
}

#[tokio::test]
async fn aws_credentials_are_renewed() {
    let mock = Mock::start(|request| match request {
        _ if !request.contains(TOKEN) => reply("400 Bad Request", json!({ "__type": "ExpiredTokenException" })),
        _ if request.contains("ListSecrets") => reply("200 OK", json!({ "SecretList": [{ "Name": "db" }] })),
        _ => reply("200 OK", json!({ "ARN": "arn", "DeletedDate": 1 })),
    })
    .await;
    let expiry = SystemTime::now() + std::time::Duration::from_secs(3_600);
    let rejected = ProvidedCredentials::new("ASIA", "secret", Some("old")).expires_at(Some(expiry));
    let source = SecretsManager::new(&mock.server, "us-east-1", provider().starting_with(rejected)).unwrap();
    // A provider is called at most once per second.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let selection = aws::Selection { prefix: "", versions: 1, includes_policies: false, has_new_key: false };
    assert_eq!(source.read(selection, &Progress::default()).await.unwrap().len(), 1);
    assert!(mock.requests.lock().unwrap()[0].contains("x-amz-security-token: old"));
}

/// Starts a Vault whose token has one second left, and which throttles reads until it has been renewed.
async fn vault_with_expiring_token(is_renewable: bool) -> Mock {
    let lookups = AtomicUsize::new(0);
    let renewals = AtomicUsize::new(0);
    Mock::start(move |request| match request {
        _ if request.starts_with("POST /v1/auth/token/renew-self ") => {
            renewals.fetch_add(1, Ordering::Relaxed);
            reply("200 OK", "{}")
        }
        _ if request.contains("/lookup-self") => match lookups.fetch_add(1, Ordering::Relaxed) {
            1.. if !is_renewable => reply("403 Forbidden", r#"{"errors":["permission denied"]}"#),
            _ => reply("200 OK", json!({ "data": { "ttl": 1, "renewable": is_renewable } })),
        },
        _ => engine(request, || match renewals.load(Ordering::Relaxed) {
            0 => reply("429 Too Many Requests", ""),
            _ => reply("200 OK", r#"{"data":{"a":1}}"#),
        }),
    })
    .await
}

#[tokio::test]
async fn vault_token_is_renewed_or_its_expiry_is_reported() {
    let entries = vault_with_expiring_token(true).await.read_vault("kv", None).await.unwrap();
    assert_eq!(entries[0].size(), r#"{"a":1}"#.len());
    let error = vault_with_expiring_token(false).await.read_vault("kv", None).await.unwrap_err();
    assert!(error.to_string().contains("token has expired"), "{error}");
}

#[tokio::test]
async fn empty_vault_name_does_not_hide_its_siblings() {
    let mock = Mock::start(|request| match request.contains("?list=true") {
        true => reply("200 OK", r#"{"data":{"keys":["","db"]}}"#),
        false => engine(request, || reply("200 OK", r#"{"data":{"a":1}}"#)),
    })
    .await;
    let entries = mock.read_vault("kv", None).await.unwrap();
    assert!(failure(&entries[..1]).contains("empty name"));
    assert!(matches!(&entries[1..], [Entry { source, content: Content::Secret(_), .. }] if source == "db"));
}
