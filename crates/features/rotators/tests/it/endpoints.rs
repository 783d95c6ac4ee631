//! Tests the requests to Lambda functions and gRPC services, and their failure modes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use proto::rotator::v1::rotator_server::{Rotator as Served, RotatorServer};
use proto::rotator::v1::{RotateRequest, RotateResponse};
use proto::tonic::transport::Server;
use proto::tonic::{Code, Request, Response, Status};
use rotation::{Failure, Invocation, Rotator, Step};
use rotators::{Config, InvalidConfig, Kind};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::TcpListenerStream;
use types::{SecretArn, VersionId};

use crate::mock_store::{NoStore, SECRET};

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

fn config(kind: Kind) -> Config {
    Config { kind, ca: None, timeout: Duration::from_secs(60), at_once: 1 }
}

async fn call(rotator: &dyn Rotator, step: Step) -> Result<(), Failure> {
    call_within(rotator, step, Duration::from_secs(60)).await
}

async fn call_within(rotator: &dyn Rotator, step: Step, timeout: Duration) -> Result<(), Failure> {
    let secret = SecretArn::from_stored(SECRET);
    let token = VersionId::parse(TOKEN).unwrap();
    let store = NoStore::default();
    let response = rotator
        .invoke(
            &Invocation { step, secret, token, timeout, may_reset: false, purpose: rotation::Purpose::Rotate },
            &store,
        )
        .await;
    assert_eq!(*store.requests.lock().unwrap(), 0, "the endpoint must read the secret itself");
    response
}

/// Versions of the runtime interface emulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    /// 1.14, which sends an empty response when the function's process has exited.
    Old,
    /// 1.19, which validates the client context before it invokes the function.
    New,
}

/// Starts a mock emulator that handles one request at a time, reports it to the test, and responds with the result of
/// `response`.
async fn emulator(
    version: Version,
    response: fn(&Value) -> Option<String>,
) -> (String, mpsc::UnboundedReceiver<(String, Value)>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let (head, event) = read_request(&mut socket).await;
            if version == Version::New && head.to_lowercase().contains("\r\nx-amz-client-context: ?") {
                let rejected = b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n";
                socket.write_all(rejected).await.unwrap();
                continue;
            }
            let body = response(&event);
            let _nobody_listens = sender.send((head, event));
            match body {
                Some(body) => {
                    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
                    socket.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
                }
                // The function hangs until the caller disconnects.
                None => assert_eq!(socket.read(&mut [0]).await.unwrap_or_default(), 0),
            }
        }
    });
    (url, requests)
}

async fn read_request(socket: &mut TcpStream) -> (String, Value) {
    let mut read = Vec::new();
    loop {
        socket.read_buf(&mut read).await.unwrap();
        let text = String::from_utf8_lossy(&read);
        // The event is the request body, and is complete once it parses as JSON.
        if let Some((head, body)) = text.split_once("\r\n\r\n")
            && let Ok(event) = serde_json::from_str(body)
        {
            return (head.to_owned(), event);
        }
    }
}

#[tokio::test]
async fn invocation_matches_lambda() {
    let (url, mut requests) = emulator(Version::New, |_| Some("null".to_owned())).await;
    let rotator = rotators::rotator(&config(Kind::Lambda { url: url.clone() }), None).unwrap();
    let mut rotation_tokens = Vec::new();
    for step in ["createSecret", "setSecret", "testSecret", "finishSecret"] {
        let named = crate::mock_store::STEPS.into_iter().find(|known| known.name() == step).unwrap();
        call(&*rotator, named).await.unwrap();
        let (head, mut event) = requests.recv().await.unwrap();
        assert!(head.starts_with("POST /2015-03-31/functions/function/invocations HTTP/1.1\r\n"), "{head}");
        assert!(head.to_lowercase().contains("x-amz-invocation-type: requestresponse"), "{head}");
        rotation_tokens.push(event.as_object_mut().unwrap().remove("RotationToken").unwrap());
        assert_eq!(event, json!({"Step": step, "SecretId": SECRET, "ClientRequestToken": TOKEN}));
    }
    // botocore rejects other lengths on the client side.
    assert!((36..=256).contains(&rotation_tokens[0].as_str().unwrap().len()));
    assert!(rotation_tokens.iter().all(|token| *token == rotation_tokens[0]));

    // A server that hosts several functions has a separate path for each.
    let named = format!("{url}/2015-03-31/functions/rotate-db/invocations");
    call(&*rotators::rotator(&config(Kind::Lambda { url: named }), None).unwrap(), Step::TestSecret).await.unwrap();
    let (head, _) = requests.recv().await.unwrap();
    assert!(head.starts_with("POST /2015-03-31/functions/rotate-db/invocations HTTP/1.1\r\n"), "{head}");
}

#[tokio::test]
async fn emulator_failure_is_detected_despite_status_200() {
    let (url, _requests) = emulator(Version::Old, |event| match event["Step"].as_str().unwrap() {
        "createSecret" => {
            Some(json!({"errorMessage": "Secret version has no stage", "errorType": "ValueError"}).to_string())
        }
        "setSecret" => Some("Task timed out after 3.00 seconds".to_owned()),
        "testSecret" => Some(String::new()),
        _ => None,
    })
    .await;
    let rotator = rotators::rotator(&config(Kind::Lambda { url: url.clone() }), None).unwrap();
    for (step, expected) in [
        (Step::CreateSecret, "failed with ValueError"),
        (Step::SetSecret, "function timed out"),
        (Step::TestSecret, "empty response"),
    ] {
        let failure = call(&*rotator, step).await.unwrap_err();
        assert!(failure.message.contains(expected), "{failure}");
    }
    let hung = call_within(&*rotator, Step::FinishSecret, Duration::from_millis(200)).await.unwrap_err();
    assert!(hung.message.contains("finishSecret timed out after"), "{hung}");
    // The rotator's permit has been released.
    assert!(call(&*rotator, Step::TestSecret).await.unwrap_err().message.contains("empty response"));

    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let rotator = rotators::rotator(&config(Kind::Lambda { url: format!("http://{nobody}") }), None).unwrap();
    let failure = call(&*rotator, Step::CreateSecret).await.unwrap_err();
    assert!(failure.message.contains("the connection was refused"), "{failure}");
}

/// .NET handlers without a return value behave like this.
#[tokio::test]
async fn empty_response_succeeds_only_on_new_emulator() {
    for version in [Version::New, Version::Old] {
        let (url, mut requests) = emulator(version, |_| Some(String::new())).await;
        let rotator = rotators::rotator(&config(Kind::Lambda { url: url.clone() }), None).unwrap();
        let done = call(&*rotator, Step::TestSecret).await;
        requests.recv().await.unwrap();
        if version == Version::New {
            done.unwrap();
            assert!(requests.try_recv().is_err(), "the function was called twice");
            continue;
        }
        let failure = done.unwrap_err().message;
        assert!(failure.contains("empty response") && failure.contains("1.19"), "{failure}");
        // Other servers report a failed function in a header.
        let named = format!("{url}/2015-03-31/functions/rotate-db/invocations");
        call(&*rotators::rotator(&config(Kind::Lambda { url: named }), None).unwrap(), Step::TestSecret).await.unwrap();
    }
}

/// A service that counts its concurrent calls.
#[derive(Debug, Default)]
struct Counting {
    now: AtomicUsize,
    peak: AtomicUsize,
    received: Mutex<Vec<RotateRequest>>,
}

struct Shared(Arc<Counting>);

#[proto::tonic::async_trait]
impl Served for Shared {
    async fn rotate(&self, request: Request<RotateRequest>) -> Result<Response<RotateResponse>, Status> {
        let Self(service) = self;
        let now = service.now.fetch_add(1, Ordering::SeqCst) + 1;
        service.peak.fetch_max(now, Ordering::SeqCst);
        tokio::task::yield_now().await;
        service.now.fetch_sub(1, Ordering::SeqCst);
        let request = request.into_inner();
        let step = request.step();
        service.received.lock().await.push(request);
        match step {
            proto::rotator::v1::Step::TestSecret => Err(Status::failed_precondition("the new password\nis refused")),
            _ => Ok(Response::new(RotateResponse {})),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grpc_service_receives_steps_within_concurrency_limit() {
    let service = Arc::new(Counting::default());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = Server::builder().add_service(RotatorServer::new(Shared(service.clone())));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));

    let rotator = rotators::rotator(&config(Kind::Grpc { url }), None).unwrap();
    let calls: Vec<_> = (0..50)
        .map(|_| {
            let rotator = rotator.clone();
            tokio::spawn(async move { call(&*rotator, Step::SetSecret).await })
        })
        .collect();
    for done in calls {
        done.await.unwrap().unwrap();
    }
    assert_eq!(service.peak.load(Ordering::SeqCst), 1);
    let received = service.received.lock().await.pop().unwrap();
    assert_eq!(received.step(), proto::rotator::v1::Step::SetSecret);
    assert_eq!((received.secret_id.as_str(), received.client_request_token.as_str()), (SECRET, TOKEN));

    let failure = call(&*rotator, Step::TestSecret).await.unwrap_err();
    assert!(failure.message.contains(&format!("{:?}", Code::FailedPrecondition)), "{failure}");
    assert!(!failure.message.contains("password"), "{failure}");
    assert_eq!(failure.rotator_message.unwrap(), "the new password\nis refused");
}

#[tokio::test]
async fn invalid_config_reports_cause() {
    for url in ["", "example", "ftp://a", "http://", "http://a:0", "http://user@a", "http://a/?b=c", "http://a b"] {
        for kind in [Kind::Lambda { url: url.to_owned() }, Kind::Grpc { url: url.to_owned() }] {
            assert!(matches!(rotators::rotator(&config(kind), None), Err(InvalidConfig::Url(_))), "{url:?}");
        }
    }
    let valid = config(Kind::Lambda { url: "https://[::1]:8080/x".to_owned() });
    assert!(rotators::rotator(&valid, None).is_ok());
    for (wrong, why) in [
        (Config { ca: Some("no PEM".to_owned()), ..valid.clone() }, InvalidConfig::Ca),
        (Config { timeout: Duration::ZERO, ..valid.clone() }, InvalidConfig::Timeout),
        (Config { timeout: Duration::from_secs(1_000_000), ..valid.clone() }, InvalidConfig::Timeout),
        (Config { at_once: 0, ..valid.clone() }, InvalidConfig::Concurrency),
    ] {
        assert_eq!(rotators::rotator(&wrong, None).unwrap_err(), why);
    }
}
