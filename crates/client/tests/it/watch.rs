//! Tests of watch failover.

use client::{Client, ErrorCode, WatchEvent, WatchPosition, WatchSecrets};
use proto::secrets::v1 as pb;
use proto::secrets::v1::watch_secrets_response::Event;

use crate::pki::Pki;
use crate::server::{ARN, CREATED, Node, Reaction, ServedWatch, dead_address};

impl ServedWatch {
    fn send_event(&self, index: u64, event: Event) {
        let message = pb::WatchSecretsResponse { index, history: b"h".to_vec(), event: Some(event) };
        self.event_sender.send(Ok(message)).unwrap();
    }
}

fn changed(version: &str) -> Event {
    let secret = pb::SecretEntry {
        arn: ARN.to_owned(),
        name: "prod/db".to_owned(),
        created_date: Some(CREATED),
        last_changed_date: Some(CREATED),
        ..pb::SecretEntry::default()
    };
    let current_version_id = version.to_owned();
    Event::Changed(pb::Changed { secret: Some(secret), current_version_id, value: None, value_refused: false })
}

async fn version(watch: &mut client::Watch) -> String {
    match watch.next().await {
        Some(Ok(WatchEvent::Changed(changed))) => changed.current_version_id,
        other => panic!("{other:?}"),
    }
}

fn client(pki: &Pki, nodes: &[&Node]) -> Client {
    let endpoints: Vec<_> = nodes.iter().map(|node| node.address).collect();
    pki.client(&endpoints).connect().unwrap()
}

#[tokio::test]
async fn watch_lists_requested_secrets_that_it_has_not_reported() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let partial_arn = &ARN[..ARN.len() - 7];
    let request = WatchSecrets::from("prod/db").secret(ARN).secret(partial_arn).secret("prod/typo");
    let mut watch = client(&pki, &[&node]).watch(request);
    let (_, watching) = tokio::join!(version(&mut watch), async {
        let watching = node.next_watch().await;
        watching.send_event(5, changed("v-1"));
        watching
    });
    assert_eq!(watch.missing(), ["prod/typo"]);

    watching.send_event(0, Event::Reset(pb::Reset {}));
    assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Reset))));
    assert_eq!(watch.missing(), ["prod/db", ARN, partial_arn, "prod/typo"]);
}

#[tokio::test]
async fn watch_resumes_on_another_node() {
    let pki = Pki::new();
    let first = Node::start(&pki, []).await;
    let second = Node::start(&pki, []).await;
    let mut watch = client(&pki, &[&first, &second]).watch("prod/db");
    let (received, watching) = tokio::join!(version(&mut watch), async {
        let watching = first.next_watch().await;
        watching.send_event(5, changed("v-1"));
        watching
    });
    assert_eq!((received.as_str(), &watching.request.secret_ids[..]), ("v-1", &["prod/db".to_owned()][..]));
    assert_eq!((watching.request.after_index, watching.request.include_values), (None, false));
    assert_eq!(*watch.position(), WatchPosition { index: 5, history: b"h".to_vec() });

    // The node shuts down.
    drop(watching);
    let (received, watching) = tokio::join!(version(&mut watch), async {
        let watching = second.next_watch().await;
        watching.send_event(8, changed("v-2"));
        watching
    });
    assert_eq!((received.as_str(), watching.request.after_index), ("v-2", Some(5)));
    assert_eq!(watching.request.history, b"h");

    // A rejection after the first message, such as an expired session, is not final. The outcome of the next stream
    // determines whether the watch continues.
    watching.event_sender.send(Err(proto::to_wire_error(&ErrorCode::ExpiredToken.into(), "r"))).unwrap();
    let (received, _watching) = tokio::join!(version(&mut watch), async {
        let watching = first.next_watch().await;
        watching.send_event(9, changed("v-3"));
        watching
    });
    assert_eq!(received, "v-3");
}

#[tokio::test]
async fn watch_ends_on_rejection_but_survives_outage() {
    let pki = Pki::new();
    let node = Node::start(&pki, [Reaction::Error(ErrorCode::AccessDenied)]).await;
    let mut watch = client(&pki, &[&node]).watch(WatchSecrets::default().prefix("prod/"));
    let rejected = watch.next().await.unwrap().unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::AccessDenied));
    assert!(watch.next().await.is_none());

    let mut watch = pki.client(&[dead_address()]).connect().unwrap().watch("prod/db");
    let interrupted = watch.next().await;
    assert!(matches!(interrupted, Some(Ok(WatchEvent::Interrupted(_)))), "{interrupted:?}");
}
