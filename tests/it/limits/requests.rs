//! Malformed input and misbehaving clients get a clear error in their own protocol, and the node keeps serving everyone
//! else.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, Full, StreamBody};
use proto::secrets::v1::secrets_client::SecretsClient;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use testkit::outcome::as_rejection;
use testkit::signed_client::AwsResponse;
use testkit::{Cluster, SignedClient, WAIT_TIMEOUT, expensive_requests, requests, scaled, until_async};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_stream::StreamExt;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;
use tonic::{Code, Status};
use types::limits;
use uuid::Uuid;

use crate::support::kms::{create_key, sign_request};

const NODE: u64 = 1;
const SECRET: &str = "limits/pulse";
const GET: &str = "/conclave.secrets.v1.Secrets/GetSecretValue";
const IDLE_CONNECTIONS: usize = 2_000;
/// The number of connections that never send anything, with and without TLS.
const SILENT_CONNECTIONS: usize = 200;
const HALF_SENT: usize = 1_000;
/// The number of streams with partial requests on each connection.
const HALF_SENT_PER_CONNECTION: usize = 50;
/// The allowed memory growth per connection or request, and for everything else.
const BYTES_PER_CLIENT: usize = 48 << 10;
const OVERHEAD_BYTES: usize = 64 << 20;
/// The number of concurrent requests that are as expensive as the limits allow.
const COSTLY_REQUESTS: usize = 16;
/// The number of concurrent clients that sign with RSA 4096, and the number of signatures that each needs.
const SIGNERS: usize = 64;
const SIGNATURES: usize = 8;
/// The number of concurrent unauthenticated requests of the maximum size. The node may hold each body, plus a copy
/// while the buffer grows.
const UNAUTHENTICATED_REQUESTS: usize = 24;
const BYTES_PER_UNAUTHENTICATED_REQUEST: usize = 2 * limits::REQUEST_BODY_BYTES;
/// The interval between reads by the well-behaved client.
const READ_INTERVAL: Duration = Duration::from_millis(25);
/// Throttling must start within this many wrong signatures.
const GUESSES: usize = 1_000;

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_rejected_without_disruption() {
    let cluster = Cluster::start(1).unwrap();
    let pulse = BackgroundReader::start(&cluster).await;
    let before = resident(&cluster);
    over_aws(&cluster.signed(NODE).unwrap()).await;
    over_grpc(&cluster).await;
    http1_garbage_gets_an_error(&cluster).await;
    http2_garbage_closes_the_connection(&cluster).await;
    guesses_are_throttled(&cluster.signed(NODE).unwrap()).await;
    pulse.stop(&cluster, before, 0).await;
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_and_partial_requests_use_bounded_memory() {
    let idle = scaled(IDLE_CONNECTIONS);
    allow_open_files(idle + 2 * SILENT_CONNECTIONS + HALF_SENT + 1_000);
    let cluster = Cluster::start(1).unwrap();
    let pulse = BackgroundReader::start(&cluster).await;
    let before = resident(&cluster);

    let idle_connections = idle_connections(&cluster, idle).await;
    let with_idle = resident(&cluster);
    let silent = silent_connections(&cluster).await;
    let half_sent = HalfSent::begin(&cluster).await;
    let with_all = resident(&cluster);
    // The node times out each request with a response or by closing the connection.
    half_sent.wait_for_timeouts().await;
    for mut connection in silent {
        assert_eq!(read_to_end(&mut connection).await, b"");
    }
    // Idle connections stay open, because their clients are alive.
    for channel in &idle_connections {
        assert_eq!(health(channel.clone()).await, StatusCode::OK);
    }
    print_line(&format!(
        "memory of the node: {} MiB at first, {} MiB with {idle} idle connections, {} MiB with {SILENT_CONNECTIONS} \
         silent ones and {HALF_SENT} half-sent requests beside",
        before >> 20,
        with_idle >> 20,
        with_all >> 20,
    ));
    pulse.stop(&cluster, before, idle + 2 * SILENT_CONNECTIONS + HALF_SENT).await;
}

/// Each node has a single thread. Without a work budget, these requests would occupy it for minutes.
#[ignore = "cluster, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expensive_requests_cause_no_election() {
    let cluster = Cluster::start(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let client = cluster.signed(leader).unwrap();
    for name in ["costly/1", "costly/2"] {
        let created = client.call("CreateSecret", &expensive_requests::secret(name)).await.unwrap();
        assert_eq!(created.status, StatusCode::OK, "{}", created.body);
    }
    let before = leadership(&cluster, leader).await;
    let listings = (0..COSTLY_REQUESTS).map(|number| {
        let operation = if number % 2 == 0 { "ListSecrets" } else { "BatchGetSecretValue" };
        let client = client.clone();
        async move { client.call(operation, &json!({"Filters": expensive_requests::filters()})).await.unwrap() }
    });
    for response in listings.collect::<JoinSet<_>>().join_all().await {
        // Some requests time out on a slow machine.
        assert!(matches!(response.status.as_u16(), 200 | 503), "{} {}", response.status, response.body);
    }
    assert_eq!(leadership(&cluster, leader).await, before);

    read_while_signing(&cluster, &client).await;
    assert_eq!(leadership(&cluster, leader).await, before);
}

/// Saturates the `leader` with RSA signatures, while every node must serve every read of a secret.
async fn read_while_signing(cluster: &Cluster, leader: &SignedClient) {
    cluster.conclave(["secret", "create", SECRET]).stdin("value").run().unwrap().success().unwrap();
    let request = sign_request(&create_key(leader, "RSA_4096").await, "RSASSA_PSS_SHA_512", b"message");
    let signers = (0..SIGNERS).map(|_| {
        let kms = leader.kms();
        let request = request.clone();
        async move {
            for _ in 0..SIGNATURES {
                while !is_served(&kms.call("Sign", &request).await.unwrap()) {}
            }
        }
    });
    let mut signers: JoinSet<_> = signers.collect();
    let nodes: Vec<_> = cluster.ids().unwrap().into_iter().map(|id| cluster.signed(id).unwrap()).collect();
    until_async("all clients to sign", WAIT_TIMEOUT, async || {
        for node in &nodes {
            let read = node.call("GetSecretValue", &json!({ "SecretId": SECRET })).await?.success()?;
            assert_eq!(read.json()?["SecretString"], "value");
        }
        while let Some(finished) = signers.try_join_next() {
            finished?;
        }
        Ok(signers.is_empty().then_some(()))
    })
    .await
    .unwrap();
}

/// Returns whether a request succeeded. It may fail only because the node is overloaded.
fn is_served(response: &AwsResponse) -> bool {
    let is_overloaded =
        response.status == StatusCode::SERVICE_UNAVAILABLE || response.error_code() == "ThrottlingException";
    assert!(response.status.is_success() || is_overloaded, "{} {}", response.status, response.body);
    !is_overloaded
}

/// Returns the current leader, and the Raft term of the original `leader`.
async fn leadership(cluster: &Cluster, leader: u64) -> (u64, u64) {
    let term = until_async("the term of the leader", WAIT_TIMEOUT, async || {
        let nodes = cluster.status(None).await?.unwrap_or_default();
        let facts = nodes.iter().find(|node| node.id == leader).and_then(|node| node.facts.as_ref());
        Ok(facts.map(|facts| facts.term))
    });
    (cluster.leader(None).await.unwrap(), term.await.unwrap())
}

/// The credentials cannot be checked, so the node holds each body until the deadline.
#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_bodies_are_not_amplified_in_memory() {
    let cluster = Cluster::start(3).unwrap();
    cluster.settled().await.unwrap();
    let client = cluster.signed(NODE).unwrap().with_key("AKIAINVENTEDINVENTED", "invented");
    let body = format!(r#"{{"Name":"s","Tags":[{}{{}}]}}"#, "{},".repeat(limits::REQUEST_BODY_BYTES / 3 - 100));
    let signed = client.sign(client.request("CreateSecret", &body), SystemTime::now()).unwrap();
    let mut certified = requests::create_secret("s", &Uuid::new_v4().to_string(), "value");
    certified.tags = vec![proto::secrets::v1::Tag::default(); limits::REQUEST_BODY_BYTES / 2 - 100];
    for other in cluster.ids().unwrap().into_iter().filter(|id| *id != NODE) {
        cluster.pause(other).unwrap();
    }

    let before = resident(&cluster);
    let mut unauthenticated = JoinSet::new();
    for _ in 0..UNAUTHENTICATED_REQUESTS {
        let client = client.clone();
        let signed = signed.clone();
        unauthenticated.spawn(async move { client.send(signed).await.unwrap().status.as_u16() });
    }
    for response in unauthenticated.join_all().await {
        assert_eq!(response, 503);
    }
    let channel = cluster.channel_as(NODE, "spiffe://nobody/at-all").unwrap();
    let mut unauthenticated = JoinSet::new();
    for _ in 0..UNAUTHENTICATED_REQUESTS {
        let mut client = SecretsClient::new(channel.clone());
        let certified = certified.clone();
        unauthenticated.spawn(async move { client.create_secret(certified).await.unwrap_err() });
    }
    unauthenticated.join_all().await;
    let max = peak(&cluster);
    let bound = before + UNAUTHENTICATED_REQUESTS * BYTES_PER_UNAUTHENTICATED_REQUEST + OVERHEAD_BYTES;
    print_line(&format!(
        "memory of the node: {} MiB before, {} MiB at most, bound {} MiB",
        before >> 20,
        max >> 20,
        bound >> 20
    ));
    assert!(max <= bound, "the node grew from {before} to {max} bytes, which is more than {bound}");
}

/// A well-behaved client that reads sequentially in the background.
struct BackgroundReader {
    stop: Arc<AtomicBool>,
    task: JoinHandle<(usize, Duration)>,
}

impl BackgroundReader {
    async fn start(cluster: &Cluster) -> Self {
        let mut node = cluster.secrets(NODE).unwrap();
        let token = Uuid::new_v4().to_string();
        node.create_secret(requests::create_secret(SECRET, &token, "value")).await.unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut reads = 0;
            let mut slowest = Duration::ZERO;
            while !stopped.load(Ordering::Relaxed) {
                let started = Instant::now();
                let read = node.get_secret_value(requests::secret_value(SECRET, None));
                let response = tokio::time::timeout(WAIT_TIMEOUT, read).await.expect("a response").unwrap();
                assert_eq!(response.get_ref().secret_string.as_deref(), Some("value"));
                slowest = slowest.max(started.elapsed());
                reads += 1;
                tokio::time::sleep(READ_INTERVAL).await;
            }
            (reads, slowest)
        });
        Self { stop, task }
    }

    /// Stops the client and asserts that the node's peak memory stayed within bounds.
    async fn stop(self, cluster: &Cluster, before: usize, clients: usize) {
        self.stop.store(true, Ordering::Relaxed);
        let (reads, slowest) = self.task.await.unwrap();
        assert!(reads > 0);
        let after = resident(cluster);
        let max = peak(cluster);
        let bound = before + OVERHEAD_BYTES + clients * BYTES_PER_CLIENT;
        print_line(&format!(
            "{reads} reads meanwhile, the slowest in {slowest:?}; memory of the node: {} MiB before, {} MiB at most, \
             {} MiB after, bound {} MiB",
            before >> 20,
            max >> 20,
            after >> 20,
            bound >> 20,
        ));
        assert!(max <= bound, "the node grew from {before} to {max} bytes, which is more than {bound}");
    }
}

async fn over_aws(client: &SignedClient) {
    let create = "CreateSecret";
    let put = "PutSecretValue";
    let get = "GetSecretValue";
    let token = Uuid::new_v4().to_string();
    let large = "v".repeat(limits::SECRET_VALUE_BYTES + 1);
    let nested = format!(r#"{{"SecretId":{}{}}}"#, "[".repeat(10_000), "]".repeat(10_000));
    let objects = format!(r#"{{"SecretId":{}"#, r#"{"a":"#.repeat(10_000));
    let two_values =
        json!({"SecretId": SECRET, "ClientRequestToken": token, "SecretString": "a", "SecretBinary": "YQ=="});
    let long = json!({"SecretId": "n".repeat(limits::SECRET_ID_CHARS + 1)});
    let cases: Vec<(&str, String, u16, &str)> = vec![
        (
            create,
            json!({"Name": "x", "ClientRequestToken": token, "SecretString": large}).to_string(),
            400,
            "ValidationException",
        ),
        (
            put,
            json!({"SecretId": SECRET, "ClientRequestToken": token, "SecretString": large}).to_string(),
            400,
            "ValidationException",
        ),
        (get, " ".repeat(limits::REQUEST_BODY_BYTES + 1), 413, "RequestEntityTooLargeException"),
        (get, nested, 400, "SerializationException"),
        (get, objects, 400, "SerializationException"),
        (get, r#"{"SecretId":7}"#.to_owned(), 400, "SerializationException"),
        (get, r#"{"SecretId":["limits/pulse"]}"#.to_owned(), 400, "SerializationException"),
        (get, r#"["limits/pulse"]"#.to_owned(), 400, "SerializationException"),
        (get, r#"{"SecretId":"#.to_owned(), 400, "SerializationException"),
        (get, String::new(), 400, "SerializationException"),
        ("ListSecrets", r#"{"MaxResults":"many"}"#.to_owned(), 400, "SerializationException"),
        ("DeleteSecret", r#"{"SecretId":"x","RecoveryWindowInDays":1e400}"#.to_owned(), 400, "SerializationException"),
        ("Frobnicate", "{}".to_owned(), 400, "UnknownOperationException"),
        (get, r#"{"SecretId":""}"#.to_owned(), 400, "ValidationException"),
        (get, long.to_string(), 400, "ValidationException"),
        (put, two_values.to_string(), 400, "InvalidParameterException"),
    ];
    for (operation, body, status, code) in cases {
        let request = client.sign(client.request(operation, &body), SystemTime::now()).unwrap();
        let response = client.send(request).await.unwrap();
        let shown = format!("{operation} {:.60}: {}", body, response.body);
        assert_eq!((response.status.as_u16(), response.error_code().as_str()), (status, code), "{shown}");
        assert_eq!(response.headers["x-amzn-errortype"], code, "{shown}");
        let json = response.json().unwrap();
        assert!([&json["Message"], &json["message"]].iter().any(|text| text.is_string()), "no message: {shown}");
        assert!(response.body.len() < 2_000, "{}", response.body.len());
    }
    let mut elsewhere = client.request(get, "{}");
    *elsewhere.uri_mut() = "/v1/secrets".parse().unwrap();
    assert_eq!(client.send(elsewhere).await.unwrap().error_code(), "UnknownOperationException");
}

async fn over_grpc(cluster: &Cluster) {
    let mut client = cluster.secrets(NODE).unwrap();
    let token = Uuid::new_v4().to_string();
    let refused = |status: Status, code: Code, reason: &str| {
        let ours = as_rejection(&status).unwrap_or_else(|| panic!("{reason}: not a Conclave error: {status:?}"));
        assert_eq!((ours.status, ours.code.as_str()), (code, reason), "{status:?}");
        assert!(!ours.message.is_empty(), "{reason}");
    };
    let large = "v".repeat(limits::SECRET_VALUE_BYTES + 1);
    let error = client.create_secret(requests::create_secret("x", &token, &large)).await.unwrap_err();
    refused(error, Code::InvalidArgument, "ValidationException");
    let error = client.put_secret_value(requests::put_secret_value(SECRET, &token, &large)).await.unwrap_err();
    refused(error, Code::InvalidArgument, "ValidationException");
    let larger = "v".repeat(limits::REQUEST_BODY_BYTES + 1);
    let error = client.put_secret_value(requests::put_secret_value(SECRET, &token, &larger)).await.unwrap_err();
    refused(error, Code::ResourceExhausted, "RequestEntityTooLargeException");
    for id in [String::new(), "n".repeat(limits::SECRET_ID_CHARS + 1)] {
        let error = client.get_secret_value(requests::secret_value(&id, None)).await.unwrap_err();
        refused(error, Code::InvalidArgument, "ValidationException");
    }
    let mut both = requests::put_secret_value(SECRET, &token, "a");
    both.secret_binary = Some(b"b".to_vec());
    refused(client.put_secret_value(both).await.unwrap_err(), Code::InvalidArgument, "InvalidParameterException");

    let malformed = Code::InvalidArgument;
    let serialization = "SerializationException";
    let deep = [0x0b].repeat(10_000);
    let cases: Vec<(&str, Vec<u8>, Code, &str)> = vec![
        ("/conclave.secrets.v1.Secrets/Frobnicate", frame(b""), Code::Unimplemented, "UnknownOperationException"),
        ("/nothing.v1.Nothing/Nothing", frame(b""), Code::Unimplemented, "UnknownOperationException"),
        // An integer in a string field, invalid UTF-8, a length past the end of the message, and nested groups.
        (GET, frame(&[0x08, 0x07]), malformed, serialization),
        (GET, frame(&[0x0a, 0x02, 0xff, 0xfe]), malformed, serialization),
        (GET, frame(&[0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]), malformed, serialization),
        (GET, frame(&deep), malformed, serialization),
        (GET, frame(&[0xff; 100]), malformed, serialization),
        // Bodies that are truncated in the frame header, truncated in the message, and empty.
        (GET, vec![0, 0, 0], malformed, serialization),
        (GET, frame(&[0x0a, 0x04, b'n', b'a', b'm', b'e'])[..8].to_vec(), malformed, serialization),
        (GET, Vec::new(), malformed, serialization),
        // Frames that claim to be compressed or to exceed the size limit.
        (GET, [&[1, 0, 0, 0, 2], &b"{}"[..]].concat(), malformed, serialization),
        (GET, vec![7, 0, 0, 0, 0], malformed, serialization),
        (GET, vec![0, 0xff, 0xff, 0xff, 0xff], Code::ResourceExhausted, "RequestEntityTooLargeException"),
    ];
    let channel = cluster.channel(NODE).unwrap();
    for (path, body, code, reason) in cases {
        let response = call(channel.clone(), path, Body::new(Full::new(Bytes::from(body)))).await.unwrap();
        refused(status_of(response).await, code, reason);
    }
}

/// Wraps a message in a gRPC frame.
fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0], &length[..], message].concat()
}

async fn call(mut channel: Channel, path: &str, body: Body) -> Result<Response<Body>, tonic::transport::Error> {
    let request = Request::post(format!("https://localhost{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(body)
        .unwrap();
    std::future::poll_fn(|cx| GrpcService::<Body>::poll_ready(&mut channel, cx)).await?;
    GrpcService::call(&mut channel, request).await
}

/// Extracts the gRPC status from the headers or trailers of a response.
async fn status_of(response: Response<Body>) -> Status {
    let (head, body) = response.into_parts();
    assert_eq!(head.status, StatusCode::OK);
    match Status::from_header_map(&head.headers) {
        Some(status) => status,
        None => Status::from_header_map(body.collect().await.unwrap().trailers().unwrap()).unwrap(),
    }
}

async fn http1_garbage_gets_an_error(cluster: &Cluster) {
    let json = "content-type: application/x-amz-json-1.1\r\nx-amz-target: secretsmanager.GetSecretValue\r\n";
    let cases = [
        ("GARBAGE\r\n\r\n".to_owned(), "400"),
        ("\x01\x02\x03\x04\x05\x06\x07\r\n\r\n".to_owned(), "400"),
        ("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\ncontent-length: 6\r\n\r\nhello".to_owned(), "400"),
        ("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999999999999999999\r\n\r\n".to_owned(), "400"),
        (format!("POST / HTTP/1.1\r\nhost: x\r\nx-long: {}\r\n\r\n", "h".repeat(100_000)), "431"),
        (format!("POST / HTTP/1.1\r\nhost: x\r\n{json}transfer-encoding: chunked\r\n\r\nZZ\r\n"), "400"),
        (
            format!(
                "POST / HTTP/1.1\r\nhost: x\r\n{json}connection: close\r\n{}content-length: 2\r\n\r\n{{}}",
                "authorization: AWS4-HMAC-SHA256 Credential=x\r\n".repeat(50)
            ),
            "400",
        ),
    ];
    for (sent, status) in cases {
        let mut connection = tls(cluster, "http/1.1").await;
        // The node may close the connection before the write completes.
        let _heard_enough = connection.write_all(sent.as_bytes()).await;
        let response = read_to_end(&mut connection).await;
        let response = String::from_utf8_lossy(&response);
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{sent:.60?}: {response}");
    }
    // The node closes the connection without reading everything, so its response may be lost.
    let mut connection = tls(cluster, "http/1.1").await;
    let endless = format!("POST / HTTP/1.1\r\nhost: x\r\nauthorization: {}\r\n\r\n", "A".repeat(1 << 20));
    let _heard_enough = connection.write_all(endless.as_bytes()).await;
    let response = read_to_end(&mut connection).await;
    assert!(response.is_empty() || response.starts_with(b"HTTP/1.1 431 "), "{}", String::from_utf8_lossy(&response));
    // A plaintext connection.
    let mut plain = TcpStream::connect(cluster.node(NODE).unwrap().client_addr).await.unwrap();
    plain.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let response = String::from_utf8(read_to_end(&mut plain).await).unwrap();
    assert!(response.starts_with("HTTP/1.1 400 ") && response.ends_with("use https://\n"), "{response}");
}

async fn http2_garbage_closes_the_connection(cluster: &Cluster) {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const CONTINUATION: u8 = 9;
    // `GET https://x/`, encoded with the HPACK static table.
    let get = [0x82, 0x87, 0x84, 0x41, 0x01, b'x'];
    let resets = (0..1_000u32)
        .flat_map(|n| [h2_frame(HEADERS, 5, 2 * n + 1, &get), h2_frame(RST_STREAM, 0, 2 * n + 1, &[0; 4])]);
    let endless = std::iter::repeat_n(h2_frame(CONTINUATION, 0, 1, &[0; 16_384]), 256);
    let cases: [(&str, Vec<u8>); 7] = [
        ("noise", vec![0xff; 1_000]),
        ("data on stream 0", h2_frame(DATA, 0, 0, b"data")),
        ("data on a stream that is not open", h2_frame(DATA, 0, 7, b"data")),
        ("headers that cannot be decompressed", h2_frame(HEADERS, 5, 1, &[0xff; 64])),
        ("a frame that is too large", [&[0xff, 0xff, 0xff, DATA, 0], &[0; 4][..], &[0; 1_000]].concat()),
        ("unterminated headers", h2_frame(HEADERS, 0, 1, &get).into_iter().chain(endless.flatten()).collect()),
        ("streams that are reset at once", resets.flatten().collect()),
    ];
    for (name, sent) in cases {
        let mut connection = tls(cluster, "h2").await;
        let settings = h2_frame(4, 0, 0, &[]);
        let all = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &settings[..], &sent].concat();
        let _heard_enough = connection.write_all(&all).await;
        let response = read_to_end(&mut connection).await;
        assert!(has_goaway(&response), "{name}: {response:?}");
    }
    // An invalid connection preface, and an incomplete one.
    let mut connection = tls(cluster, "h2").await;
    connection.write_all(b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n").await.unwrap();
    read_to_end(&mut connection).await;
}

fn h2_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn has_goaway(mut bytes: &[u8]) -> bool {
    while let Some((head, rest)) = bytes.split_at_checked(9) {
        if head[3] == 7 {
            return true;
        }
        let length = usize::from(head[0]) << 16 | usize::from(head[1]) << 8 | usize::from(head[2]);
        bytes = rest.get(length..).unwrap_or_default();
    }
    false
}

async fn guesses_are_throttled(valid: &SignedClient) {
    let body = json!({"SecretId": SECRET});
    let guesser = valid.with_key("AKIAIOSFODNN7EXAMPLE", "guess");
    let mut codes = Vec::new();
    while codes.last().is_none_or(|code| code != "ThrottlingException") {
        assert!(codes.len() < GUESSES, "{GUESSES} wrong signatures were not throttled");
        codes.push(guesser.call("GetSecretValue", &body).await.unwrap().error_code());
    }
    let looked_at = codes.len() - 1;
    assert!(codes[..looked_at].iter().all(|code| code == "UnrecognizedClientException"), "{codes:?}");
    print_line(&format!("throttled after {looked_at} wrong signatures"));
    // A client at the same address with a valid signature is still served.
    let response = valid.call("GetSecretValue", &body).await.unwrap();
    assert_eq!(response.json().unwrap()["SecretString"], Value::from("value"));
}

/// Opens connections that make one request and then stay idle.
async fn idle_connections(cluster: &Cluster, count: usize) -> Vec<Channel> {
    let mut connecting = JoinSet::new();
    let mut connected = Vec::with_capacity(count);
    for _ in 0..count {
        let channel = cluster.channel(NODE).unwrap();
        connecting.spawn(async move {
            assert_eq!(health(channel.clone()).await, StatusCode::OK);
            channel
        });
        if connecting.len() == 32 {
            connected.push(connecting.join_next().await.unwrap().unwrap());
        }
    }
    connected.extend(connecting.join_all().await);
    connected
}

async fn health(mut channel: Channel) -> StatusCode {
    let request = Request::get("https://localhost/healthz").body(Body::empty()).unwrap();
    std::future::poll_fn(|cx| GrpcService::<Body>::poll_ready(&mut channel, cx)).await.unwrap();
    GrpcService::call(&mut channel, request).await.unwrap().status()
}

/// Opens connections that send nothing. Half of them do not even start TLS.
async fn silent_connections(cluster: &Cluster) -> Vec<Connection> {
    let address = cluster.node(NODE).unwrap().client_addr;
    let mut silent: Vec<Connection> = Vec::new();
    for _ in 0..SILENT_CONNECTIONS / 2 {
        silent.push(Box::new(tls(cluster, "http/1.1").await));
        silent.push(Box::new(TcpStream::connect(&address).await.unwrap()));
    }
    silent
}

trait Socket: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {}
impl<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin> Socket for S {}
type Connection = Box<dyn Socket>;

/// Partial requests that are never completed.
struct HalfSent {
    heads: Vec<TlsStream<TcpStream>>,
    bodies: Vec<TlsStream<TcpStream>>,
    messages: JoinSet<Status>,
}

impl HalfSent {
    async fn begin(cluster: &Cluster) -> Self {
        let mut heads = Vec::new();
        let mut bodies = Vec::new();
        let mut messages = JoinSet::new();
        let head = "POST / HTTP/1.1\r\nhost: x\r\ncontent-type: application/x-amz-json-1.1\r\n\
                    x-amz-target: secretsmanager.PutSecretValue\r\ncontent-length: 1000000\r\n";
        for _ in 0..HALF_SENT / 4 {
            let mut connection = tls(cluster, "http/1.1").await;
            connection.write_all(head.as_bytes()).await.unwrap();
            heads.push(connection);
            let mut connection = tls(cluster, "http/1.1").await;
            connection.write_all(format!("{head}\r\n{{\"SecretId\":\"{}", "x".repeat(4_000)).as_bytes()).await.unwrap();
            bodies.push(connection);
        }
        for _ in 0..HALF_SENT / 2 / HALF_SENT_PER_CONNECTION {
            let channel = cluster.channel(NODE).unwrap();
            for _ in 0..HALF_SENT_PER_CONNECTION {
                let started = [&[0, 0, 0x0f, 0, 0], &[b'x'; 4_000][..]].concat();
                let started = Ok::<_, Status>(Frame::data(Bytes::from(started)));
                let body = StreamBody::new(tokio_stream::once(started).chain(tokio_stream::pending()));
                let call = call(channel.clone(), GET, Body::new(body));
                messages.spawn(async move { status_of(call.await.unwrap()).await });
            }
        }
        Self { heads, bodies, messages }
    }

    /// Waits until the node has timed out each request.
    async fn wait_for_timeouts(self) {
        for mut connection in self.heads {
            // The request head is incomplete, so there may be no response.
            let response = read_to_end(&mut connection).await;
            assert!(response.is_empty() || response.starts_with(b"HTTP/1.1 408 "), "{response:?}");
        }
        for mut connection in self.bodies {
            let response = read_to_end(&mut connection).await;
            let response = String::from_utf8_lossy(&response);
            assert!(
                response.starts_with("HTTP/1.1 408 ") && response.contains("RequestTimeoutException"),
                "{response}"
            );
        }
        for status in self.messages.join_all().await {
            let ours = as_rejection(&status).unwrap_or_else(|| panic!("not a Conclave error: {status:?}"));
            assert_eq!((ours.status, ours.code.as_str()), (Code::Unavailable, "RequestTimeoutException"));
        }
    }
}

async fn tls(cluster: &Cluster, protocol: &str) -> TlsStream<TcpStream> {
    let ca = fs::read_to_string(cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
    let mut config = ClientConfig::clone(&*net::tls::client_config(&ca, None).unwrap());
    config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
    let socket = TcpStream::connect(cluster.node(NODE).unwrap().client_addr).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, socket).await.unwrap()
}

/// Reads until the node closes or resets the connection.
async fn read_to_end(connection: &mut (impl tokio::io::AsyncRead + Unpin)) -> Vec<u8> {
    let mut all = Vec::new();
    let _reset = tokio::time::timeout(WAIT_TIMEOUT, connection.read_to_end(&mut all))
        .await
        .expect("the connection should close");
    all
}

/// Returns the node's resident memory in bytes.
fn resident(cluster: &Cluster) -> usize {
    memory(cluster, "VmRSS:")
}

/// Returns the node's peak resident memory in bytes.
fn peak(cluster: &Cluster) -> usize {
    memory(cluster, "VmHWM:")
}

fn memory(cluster: &Cluster, name: &str) -> usize {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.node(NODE).unwrap().pid)).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<usize>().unwrap() << 10
}

/// Raises the open file limit for this process and its children.
fn allow_open_files(count: usize) {
    let limit = getrlimit(Resource::Nofile);
    let wanted = u64::try_from(count).unwrap();
    if limit.current.is_some_and(|current| current < wanted) {
        let maximum = limit.maximum.map(|maximum| maximum.max(wanted));
        setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).unwrap();
    }
}

fn print_line(line: &str) {
    use std::io::Write;
    writeln!(std::io::stderr().lock(), "{line}").unwrap();
}
