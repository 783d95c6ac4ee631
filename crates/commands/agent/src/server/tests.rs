//! Tests of the HTTP server, on a free loopback port and against an in-memory cluster.

use std::fmt::Write;

use client::testing::TestCluster;
use http::HeaderMap;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::signature::Authorization;
use super::*;
use crate::token::Token;
use crate::{Agent, Config, State, Status};

const VALUE: &str = "the \"secret\" value";
const READ: &str = "GET /secretsmanager/get?secretId=prod/db";

struct Fixture {
    cluster: TestCluster,
    address: SocketAddr,
    token: String,
    _dir: TempDir,
}

impl Fixture {
    fn start() -> Self {
        Self::with_max_connections(MAX_CONNECTIONS)
    }

    fn with_max_connections(limit: usize) -> Self {
        let cluster = TestCluster::default();
        let dir = tempfile::tempdir().unwrap();
        cluster.put("prod/db", VALUE);
        let mut config = Config::default();
        config.listen.set_port(0);
        config.token_file = dir.path().join("token");
        let mut agent = Agent::bind(config, cluster.client()).unwrap();
        agent.listener.max_connections = limit;
        let address = agent.address();
        let token = std::fs::read_to_string(dir.path().join("token")).unwrap();
        tokio::spawn(agent.run());
        Self { cluster, address, token, _dir: dir }
    }

    /// Returns the status, or 0 if the connection was reset, and the body.
    async fn send(&self, line: &str, headers: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let length = body.len();
        let request =
            format!("{line} HTTP/1.1\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}");
        let mut response = Vec::new();
        let _reset = (stream.write_all(request.as_bytes()).await, stream.read_to_end(&mut response).await);
        let response = String::from_utf8(response).unwrap();
        let Some((head, body)) = response.split_once("\r\n\r\n") else { return (0, String::new()) };
        (head[9..12].parse().unwrap(), body.to_owned())
    }

    fn host(&self) -> String {
        format!("Host: {}\r\n", self.address)
    }

    fn authenticated(&self) -> String {
        format!("{}X-Aws-Parameters-Secrets-Token: {}\r\n", self.host(), self.token)
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        let (status, body) = self.send(&format!("GET {path}"), &self.authenticated(), "").await;
        (status, serde_json::from_str(&body).unwrap_or_default())
    }

    /// Returns the headers of a signed request. The cluster tests check signatures against real SDKs.
    fn signed(&self, operation: &str, region: &str, body: &str) -> String {
        let token = Token::new(&self.token);
        let scope = format!("{}/20260101/{region}/secretsmanager/aws4_request", token.access_key_id);
        let headers = [
            ("host", self.address.to_string()),
            ("x-amz-date", "20260101T000000Z".to_owned()),
            ("x-amz-target", format!("secretsmanager.{operation}")),
            (
                "authorization",
                format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host;x-amz-target, Signature="),
            ),
        ];
        let map: HeaderMap =
            headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        let signature = Authorization::parse(&map, &token).unwrap().expected_signature(&map, body.as_bytes(), &token);
        let mut text = String::new();
        for (name, value) in headers.iter() {
            write!(text, "\r\n{name}: {value}").unwrap();
        }
        format!("{}{}\r\n", text.trim_start(), signature.unwrap())
    }

    async fn call(&self, operation: &str, region: &str, body: &str) -> (u16, Value) {
        let (status, body) = self.send("POST /", &self.signed(operation, region, body), body).await;
        (status, serde_json::from_str(&body).unwrap_or_default())
    }
}

#[tokio::test]
async fn query_interface_matches_the_aws_agent() {
    let agent = Fixture::start();
    agent.cluster.put("a+b", vec![0, 255]);
    for path in ["/secretsmanager/get?secretId=prod%2Fdb&versionStage=AWSCURRENT", "/v1/prod/db", "/v1/prod%2Fdb"] {
        let (status, secret) = agent.get(path).await;
        assert_eq!((status, &secret["SecretString"], &secret["Name"]), (200, &json!(VALUE), &json!("prod/db")));
        assert!(secret["CreatedDate"].as_str().unwrap().parse::<f64>().is_ok());
    }
    assert_eq!(agent.get("/secretsmanager/get?secretId=a+b").await.1["SecretBinary"], "AP8=");
    let reads = agent.cluster.reads();
    assert_eq!(agent.get("/v1/prod/db?refreshNow=true").await.0, 200);
    assert_eq!(agent.cluster.reads(), reads + 1);

    let headers = format!("Host: localhost:{}\r\nX-Vault-Token: {}\r\n", agent.address.port(), agent.token);
    assert_eq!(agent.send(READ, &headers, "").await.0, 200);
    assert_eq!(agent.send(READ, &format!("{headers}Sec-Fetch-Mode: cors\r\n"), "").await.0, 200);
    assert!(agent.get("/v1/prod/db?roleArn=b").await.1.to_string().contains("roleArn parameter is not supported"));
    assert_eq!(agent.send("GET /ping", &agent.host(), "").await, (200, "healthy".to_owned()));
    assert_eq!(agent.get("/v1/missing").await.1["__type"], "ResourceNotFoundException");
    assert_eq!(agent.get("/other").await.0, 404);
    for path in ["/secretsmanager/get", "/v1/", "/v1/a?secretId=b", "/v1/a?roleArn=b", "/v1/a?refreshNow=maybe"] {
        let (status, error) = agent.get(path).await;
        assert!(status == 400 && error["__type"] != "ResourceNotFoundException", "{path}: {error}");
    }
}

#[tokio::test]
async fn guard_refuses_before_any_lookup() {
    let agent = Fixture::start();
    let host = agent.host();
    let token = &agent.token;
    let authenticated = agent.authenticated();
    let mut requests = vec![
        (READ.to_owned(), host.clone()),
        (READ.to_owned(), format!("{host}X-Vault-Token: {}\r\n", "0".repeat(token.len()))),
        (READ.to_owned(), format!("{host}X-Vault-Token: \r\n")),
        (format!("{READ}&X-Aws-Parameters-Secrets-Token={token}"), host.clone()),
        ("GET /credentials".to_owned(), host.clone()),
        (READ.to_owned(), authenticated.replace("127.0.0.1", "rebound.example")),
        (READ.to_owned(), authenticated.replace(&host, "")),
        (format!("GET http://{}/v1/prod/db", agent.address), authenticated.clone()),
    ];
    for method in ["POST /", "POST /v1/prod/db", "PUT /v1/prod/db", "DELETE /v1/prod/db", "OPTIONS /"] {
        requests.push((method.to_owned(), authenticated.clone()));
    }
    for name in ["X-Forwarded-For", "X-Forwarded-Host", "Forwarded", "Via", "Origin", "Sec-Fetch-Site", "Host"] {
        requests.push((READ.to_owned(), format!("{authenticated}{name}: a\r\n")));
        requests.push(("GET /credentials".to_owned(), format!("{host}Authorization: {token}\r\n{name}: a\r\n")));
    }
    for (line, headers) in requests {
        assert_eq!(agent.send(&line, &headers, "").await.0, 403, "{line}\n{headers}");
    }

    let body = r#"{"SecretId": "prod/db"}"#;
    let signed = agent.signed("GetSecretValue", "us-east-1", body);
    for headers in [
        agent.signed("PutSecretValue", "us-east-1", body),
        agent.signed("GetSecretValue", "us-east-1", "{}"),
        signed.replace("GetSecretValue", "DescribeSecret"),
        signed.replace("ASIA", "AKIA"),
        format!("{signed}Origin: null\r\n"),
    ] {
        assert_eq!(agent.send("POST /", &headers, body).await.0, 403, "{headers}");
    }
    assert_eq!(agent.cluster.reads(), 0);
    assert_eq!(agent.send("POST /", &signed, body).await.0, 200);
}

#[tokio::test]
async fn responses_cannot_cross_a_router() {
    let listener = Listener::bind(([127, 0, 0, 1], 0).into(), Vec::new()).unwrap();
    let _client = TcpStream::connect(listener.address()).await.unwrap();
    assert_eq!(listener.socket.accept().await.unwrap().0.ttl().unwrap(), 1);
}

#[tokio::test]
async fn invalid_and_oversized_requests_are_rejected() {
    let agent = Fixture::start();
    let too_many = json!({ "SecretIdList": vec!["prod/db"; 21] }).to_string();
    for (operation, region, body, expected) in [
        ("GetSecretValue", "us-east-1", "{", "SerializationException"),
        ("GetSecretValue", "us-east-1", "{}", "ValidationException"),
        ("GetSecretValue", "eu-west-1", r#"{"SecretId": "prod/db"}"#, "InvalidRequestException"),
        ("BatchGetSecretValue", "us-east-1", too_many.as_str(), "InvalidParameterException"),
    ] {
        assert_eq!(agent.call(operation, region, body).await.1["__type"], expected, "{body}");
    }
    // The connection may be reset before the response is read.
    let large = format!("{}{{\"SecretId\": \"prod/db\"}}", " ".repeat(100_000));
    assert!(matches!(agent.call("GetSecretValue", "us-east-1", &large).await.0, 0 | 413));
    let headers = format!("{}X-Large: {}\r\n", agent.authenticated(), "a".repeat(100_000));
    assert!(matches!(agent.send(READ, &headers, "").await.0, 0 | 431));
}

#[tokio::test]
async fn batch_reports_refusals_by_secret_and_fails_in_an_outage() {
    let agent = Fixture::start();
    let body = r#"{"SecretIdList": ["prod/db", "missing", "prod/db"]}"#;
    let (_, batch) = agent.call("BatchGetSecretValue", "us-east-1", body).await;
    assert_eq!(batch["SecretValues"].as_array().unwrap().len(), 1);
    assert_eq!(batch["Errors"][0]["ErrorCode"], "ResourceNotFoundException");
    agent.cluster.fail(Some(client::ErrorCode::InternalService));
    assert_eq!(agent.call("BatchGetSecretValue", "us-east-1", body).await.0, 503);
}

/// Sends a request on a keep-alive connection, and reads until the response ends with `end`.
async fn exchange(stream: &mut TcpStream, line: &str, headers: &str, end: &str) -> String {
    stream.write_all(format!("{line} HTTP/1.1\r\n{headers}\r\n").as_bytes()).await.unwrap();
    let mut response = String::new();
    while !response.ends_with(end) {
        response.push(stream.read_u8().await.unwrap().into());
    }
    response
}

#[tokio::test]
async fn unauthenticated_responses_close_the_connection() {
    let agent = Fixture::start();
    for line in ["GET /ping", "GET /readyz", "GET /metrics", READ] {
        let mut stream = TcpStream::connect(agent.address).await.unwrap();
        assert!(exchange(&mut stream, line, &agent.host(), "\r\n\r\n").await.contains("connection: close"), "{line}");
        stream.read_to_end(&mut Vec::new()).await.unwrap();
    }
}

#[tokio::test]
async fn oldest_unauthenticated_connection_is_evicted_when_full() {
    let agent = Fixture::with_max_connections(3);
    let connect = async || TcpStream::connect(agent.address).await.unwrap();
    let mut authenticated = connect().await;
    exchange(&mut authenticated, READ, &agent.authenticated(), "}").await;
    let mut oldest = connect().await;
    let mut newer = connect().await;
    assert_eq!(agent.get("/v1/prod/db").await.0, 200);
    assert!(oldest.read_u8().await.is_err());
    for stream in [&mut authenticated, &mut newer] {
        assert!(exchange(stream, READ, &agent.authenticated(), "}").await.starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test]
async fn status_waits_for_a_starting_agent() {
    let agent = Fixture::start();
    agent.cluster.fail(Some(client::ErrorCode::InternalService));
    assert_eq!(Status::fetch(agent.address, Duration::ZERO).await.unwrap().state, State::Starting);
    agent.cluster.fail(None);
    let status = Status::fetch(agent.address, Duration::from_mins(1)).await.unwrap();
    assert_eq!(status, Status { state: State::Ready, problems: Vec::new() });
}

#[tokio::test]
async fn status_explains_a_rejection() {
    let agent = Fixture::start();
    agent.cluster.fail(Some(client::ErrorCode::UnrecognizedClient));
    let status = Status::fetch(agent.address, Duration::from_mins(1)).await.unwrap();
    assert!(status.state == State::Rejected && status.problems[0].contains("credentials"), "{status}");
    assert_eq!(agent.get("/readyz").await.0, 503);
}
