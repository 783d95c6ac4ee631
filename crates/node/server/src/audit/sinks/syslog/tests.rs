use net::ClientIdentity;
use net::pki::CertificateAuthority;
use net::tls::ServerTls;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream as ServerStream;
use types::{AccountId, ClusterId};

use super::*;
use crate::audit::sinks::testing::{TestTrail, request_ids, server_tls};

struct Server {
    listener: TcpListener,
    tls: ServerTls,
    ca: CertificateAuthority,
}

impl Server {
    async fn new() -> Self {
        let (ca, tls) = server_tls();
        Self { listener: TcpListener::bind("127.0.0.1:0").await.unwrap(), tls, ca }
    }

    /// Creates a sink with a client certificate issued by `issuer`.
    fn sink(&self, trail: &TestTrail, issuer: &CertificateAuthority) -> SyslogSink {
        let identity = ClientIdentity::root(ClusterId([7; 16]), AccountId::from_number(1).unwrap());
        let own = issuer.issue_client(identity.uri(), "node1", SystemTime::now()).unwrap();
        let config = json!({
            "address": self.listener.local_addr().unwrap().to_string(),
            "ca": trail.write("ca.pem", self.ca.to_pem().0),
            "certificate": trail.write("client.pem", &own.certificate),
            "key": trail.write("client.key", own.key.expose_secret()),
        });
        SyslogSink::new(serde_json::from_value(config).unwrap(), "node1.example.com:7401").unwrap()
    }

    async fn accept(&self) -> io::Result<ServerStream<TcpStream>> {
        let (socket, _) = self.listener.accept().await?;
        TlsAcceptor::from(self.tls.for_connection(Duration::ZERO)).accept(socket).await
    }

    /// Serves one connection as a conforming server does, and returns its messages.
    async fn receive(&self) -> Vec<String> {
        let mut stream = self.accept().await.unwrap();
        let mut text = String::new();
        assert!(stream.get_ref().1.peer_certificates().is_some());
        stream.read_to_string(&mut text).await.unwrap();
        let mut rest = text.as_str();
        let mut messages = Vec::new();
        while let Some((length, after)) = rest.split_once(' ') {
            let message;
            (message, rest) = after.split_at(length.parse().unwrap());
            messages.push(message.to_owned());
        }
        messages
    }
}

fn record(message: &str) -> &str {
    message.split_once(" - audit - ").unwrap().1
}

fn ids(messages: &[String]) -> Vec<String> {
    messages.iter().flat_map(|message| request_ids(record(message))).collect()
}

/// Steps the sink until everything is confirmed or a step fails.
async fn deliver(sink: &mut SyslogSink, feed: &mut Feed, is_stopping: bool) -> anyhow::Result<()> {
    while sink.step(feed, is_stopping).await.inspect_err(|_| feed.rewind())? != Step::Idle {}
    Ok(())
}

#[tokio::test]
async fn clean_close_confirms_records() {
    let trail = TestTrail::new();
    let server = Server::new().await;
    let mut sink = server.sink(&trail, &server.ca);
    let mut feed = trail.feed();
    trail.add("ä", 0).await;
    trail.add("large", 20_000).await;
    let (delivered, messages) = tokio::join!(deliver(&mut sink, &mut feed, true), server.receive());
    delivered.unwrap();
    assert_eq!(ids(&messages), ["ä", "large"]);
    assert!(messages[0].starts_with("<110>1 2023-11-14T22:13:20.5Z node1.example.com conclave - audit - {"));
    assert!(messages[1].len() <= 8_096);
    assert_eq!(serde_json::from_str::<Value>(record(&messages[1])).unwrap()["omittedFields"], json!(["userAgent"]));
    assert_eq!((feed.cursor(), feed.progress().shortened()), (trail.trail.head().unwrap().sequence, 1));
}

#[tokio::test]
async fn unconfirmed_records_are_resent_after_restart() {
    let trail = TestTrail::new();
    let server = Server::new().await;
    let mut sink = server.sink(&trail, &server.ca);
    let mut feed = trail.feed();
    sink.timing.settle = Duration::ZERO;
    let mut expected = trail.add_many("before", 3).await;
    let (step, stream) = tokio::join!(sink.step(&mut feed, false), server.accept());
    assert_eq!((step.unwrap(), feed.progress().lag(&trail.trail)), (Step::Unconfirmed, 0));
    feed.save();
    assert_eq!(trail.feed().progress().lag(&trail.trail), 3);

    drop(stream);
    expected.extend(trail.add_many("after", 2).await);
    deliver(&mut sink, &mut feed, false).await.unwrap_err();
    assert_eq!(feed.progress().lag(&trail.trail), 5);
    let (delivered, messages) = tokio::join!(deliver(&mut sink, &mut feed, true), server.receive());
    delivered.unwrap();
    assert_eq!(ids(&messages), expected);
}

#[tokio::test]
async fn rejected_certificate_confirms_no_records() {
    let trail = TestTrail::new();
    let server = Server::new().await;
    let other = CertificateAuthority::create("other", SystemTime::now()).unwrap();
    let mut sink = server.sink(&trail, &other);
    let mut feed = trail.feed();
    let expected = trail.add_many("a", 3).await;
    for _ in 0..=UNSTABLE_AFTER {
        let (delivered, accepted) = tokio::join!(deliver(&mut sink, &mut feed, false), server.accept());
        assert!(delivered.is_err() && accepted.is_err());
        assert_eq!((feed.cursor(), feed.progress().lag(&trail.trail)), (0, 3));
    }
    // This replaces the files that the first sink reads.
    server.sink(&trail, &server.ca);
    let (delivered, messages) = tokio::join!(deliver(&mut sink, &mut feed, false), server.receive());
    delivered.unwrap();
    assert_eq!(ids(&messages), expected);
}

#[tokio::test]
async fn stalled_server_confirms_no_records() {
    let trail = TestTrail::new();
    let server = Server::new().await;
    let mut sink = server.sink(&trail, &server.ca);
    let mut feed = trail.feed();
    sink.timing.close = Duration::from_millis(50);
    trail.add_many("a", 3).await;
    let (delivered, _open) = tokio::join!(deliver(&mut sink, &mut feed, true), server.accept());
    assert!(delivered.unwrap_err().to_string().contains("did not confirm"));
    assert_eq!(feed.progress().lag(&trail.trail), 3);

    sink.config.confirm_by_close = false;
    sink.timing.settle = Duration::ZERO;
    let (delivered, _open) = tokio::join!(deliver(&mut sink, &mut feed, true), server.accept());
    delivered.unwrap();
    assert_eq!(feed.progress().lag(&trail.trail), 0);
}
