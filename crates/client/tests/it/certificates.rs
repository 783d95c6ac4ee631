//! Tests of client certificate renewal and rejection.

use std::fs;
use std::path::Path;

use client::{Client, Error, PutSecretValue, Why};

use crate::pki::Pki;
use crate::server::{Node, Reaction};

/// Writes a certificate and its key, and returns a client that uses these files.
fn client(pki: &Pki, dir: &Path, uris: &[&str], last_year: i32, nodes: &[&Node]) -> Client {
    write(pki, dir, uris, last_year);
    let endpoints: Vec<_> = nodes.iter().map(|node| node.address).collect();
    let builder = pki.client(&endpoints).identity_files(dir.join("client.pem"), dir.join("client.key"));
    builder.unwrap().connect().unwrap()
}

fn write(pki: &Pki, dir: &Path, uris: &[&str], last_year: i32) {
    let (certificate, key) = pki.identity_with_uris(uris, last_year);
    fs::write(dir.join("client.pem"), certificate).unwrap();
    fs::write(dir.join("client.key"), key).unwrap();
}

#[tokio::test]
async fn new_connection_uses_renewed_certificate() {
    let pki = Pki::new();
    let dir = tempfile::tempdir().unwrap();
    let first = Node::start(&pki, []).await;
    let second = Node::start(&pki, []).await;
    let client = client(&pki, dir.path(), &["spiffe://corp/old"], 4096, &[&first, &second]);
    client.get_secret_value("prod/db").await.unwrap();
    write(&pki, dir.path(), &["spiffe://corp/new"], 4096);
    first.push_reaction(Reaction::Crash);
    client.get_secret_value("prod/db").await.unwrap();
    assert_eq!(
        (first.callers(), second.callers()),
        (vec!["spiffe://corp/old".into()], vec!["spiffe://corp/new".into()])
    );
}

#[tokio::test]
async fn rejected_certificate_error_names_file() {
    let pki = Pki::new();
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&pki, []).await;
    for (uris, last_year, fault) in [
        (&["spiffe://corp/billing"][..], 2020, "client.pem expired on 2020-12-31T00:00:00Z"),
        (&[], 4096, "client.pem, which expires on 4096-12-31T00:00:00Z, has no URI "),
    ] {
        // Use one endpoint per attempt, because the first attempt at an endpoint has no backoff.
        let client = client(&pki, dir.path(), uris, last_year, &[&node; 10]);
        let error = client.put_secret_value(PutSecretValue::new("prod/db", "hunter2".into())).await.unwrap_err();
        assert!(error.to_string().contains(fault), "{error}");
        let Error::Unavailable(last) = error else { panic!("{error:?}") };
        assert!(matches!(last.why, Why::Certificate(_)), "{last:?}");
    }
    assert_eq!(node.calls().len(), 0);
}

#[tokio::test]
async fn untrusted_certificate_is_a_rejection() {
    let pki = Pki::new();
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&pki, []).await;
    let client = client(&pki, dir.path(), &["spiffe://corp/app"], 4096, &[&node]);
    write(&Pki::new(), dir.path(), &["spiffe://corp/other"], 4096);
    let error = client.get_secret_value("prod/db").await.unwrap_err();
    assert!(matches!(&error, Error::Unavailable(attempt) if attempt.rejects_credential()), "{error:?}");
}
