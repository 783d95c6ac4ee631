//! A token admits one host once, only together with the keyfile, and only to the cluster that issued it.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use net::join::JoinConnection;
use net::pki::CertificateAuthority;
use net::{LeafKey, join};
use proto::prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::join_request::Step;
use proto::raft::v1::join_response::Result as Reply;
use sha2::{Digest, Sha256};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{self, ServerConfig, ServerConnection};
use types::{ClusterId, NodeId};

use super::{assert_refused, assert_refused_without_changes};
use crate::support::joined_cluster::{HOST, JoinedCluster};

const CHECKSUM_BYTES: usize = 4;

pub(crate) fn decode(token: &str) -> pb::JoinToken {
    let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix("cj1.").unwrap()).unwrap();
    pb::JoinToken::decode(&bytes[..bytes.len() - CHECKSUM_BYTES]).unwrap()
}

fn encode(token: &pb::JoinToken) -> String {
    let message = token.encode_to_vec();
    format!("cj1.{}", URL_SAFE_NO_PAD.encode([&message[..], &Sha256::digest(&message)[..CHECKSUM_BYTES]].concat()))
}

/// Returns the token with one member address, which is the listener's.
fn redirected(token: &str, to: &TcpListener) -> String {
    encode(&pb::JoinToken { addresses: vec![to.local_addr().unwrap().to_string()], ..decode(token) })
}

#[ignore = "cluster"]
#[test]
fn unusable_token_changes_nothing() {
    let cluster = JoinedCluster::start(1);
    let machine = cluster.new_machine();
    let refused =
        |token: &str, expected| assert_refused_without_changes(&machine, &cluster.join(&machine, token), expected);
    let create = |options: &[&str]| {
        let created = cluster.json(&[&["cluster", "join-token", "create"], options].concat());
        (created["id"].as_u64().unwrap(), created["token"].as_str().unwrap().to_owned())
    };

    let (used_id, used) = cluster.create_token();
    cluster.join(&cluster.new_machine(), &used).run().unwrap().success().unwrap();
    refused(&used, "already used at");

    let (id, expired) = create(&["--host", HOST, "--ttl", "1s"]);
    cluster.wait_for_join(id, "expired");
    refused(&expired, "expired at");

    let (id, revoked) = cluster.create_token();
    cluster.json(&["cluster", "join-token", "revoke", &id.to_string()]);
    refused(&revoked, "was revoked");

    // The machine listens on 127.0.0.1, so nothing responds on its port at the token's host.
    let (id, elsewhere) = create(&["--host", "127.0.0.2"]);
    refused(&elsewhere, "cannot reach this machine at 127.0.0.2");
    assert_refused(&cluster.join(&machine, &elsewhere).args(["--host", HOST]), "the token is for 127.0.0.2");
    assert_eq!(cluster.join_status(id)["status"], "unused");

    refused(
        &encode(&pb::JoinToken { secret: vec![0; 32].into(), ..decode(&elsewhere) }),
        "does not know this join token",
    );
    refused(&elsewhere[..elsewhere.len() - 1], "incomplete or damaged");
    refused("", "no join token");
    let in_arguments = cluster.program(["join", &elsewhere]).args(machine.options()).run().unwrap();
    assert!(in_arguments.code == Some(2) && !in_arguments.stderr.contains(&elsewhere), "{in_arguments:?}");

    assert_eq!(cluster.conclave(["cluster", "join-token", "revoke", "99"]).run().unwrap().code, Some(4));
    assert_refused(&cluster.conclave(["cluster", "join-token", "create", "--host", "node:7401"]), "without a port");

    // The node that redeemed its token but never started is no member, and its join can be cancelled.
    assert_eq!(cluster.roles().len(), 1);
    cluster.json(&["cluster", "join-token", "revoke", &used_id.to_string()]);
    cluster.wait_for_join(used_id, "revoked");
    let events = cluster.json(&["audit", "lookup", "--event", "FetchJoinKeyring"]).to_string();
    assert!(events.contains("already used") && events.contains("was revoked"), "{events}");
    let node = format!("arn:aws:conclave:::node/{used_id}");
    let events = cluster.json(&["audit", "lookup", "--resource", &node]).to_string();
    assert!(events.contains("FetchJoinKeyring") && events.contains("RedeemJoinToken"), "{events}");
}

#[ignore = "cluster"]
#[test]
fn token_alone_yields_no_certificate_and_no_membership() {
    let cluster = JoinedCluster::start(3);
    let machine = cluster.new_machine();
    let (id, token) = cluster.create_token();
    assert_refused_without_changes(
        &machine,
        &cluster.join_without_keyfile(&machine, &token),
        "a token alone cannot join",
    );
    let (other, _) = JoinedCluster::init(&[], "");
    assert_refused_without_changes(&machine, &other.join(&machine, &token), "cannot unseal");

    // The members enforce this too: a request that is complete except for the proof of the keyring gets nothing.
    let contents = decode(&token);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let reply = runtime.block_on(async {
        let listener = tokio::net::TcpListener::bind((HOST, machine.peer_port)).await.unwrap();
        tokio::spawn(join::serve_challenge(listener, [7; 32]));
        let pins: Vec<[u8; 32]> = contents.pins.iter().map(|pin| pin[..].try_into().unwrap()).collect();
        let cluster_id = ClusterId(contents.cluster[..].try_into().unwrap());
        let mut connection = JoinConnection::open(&contents.addresses[0], cluster_id, &pins).await.unwrap();
        let key = LeafKey::generate().unwrap();
        let signature = key.sign(&[&b"conclave/join-proof/v1\x01"[..], &connection.binding()].concat()).unwrap();
        let redemption = pb::JoinRedemption {
            node_key: Some(pb::JoinKeyProof {
                public_key: key.public_key().to_vec().into(),
                signature: signature.into(),
            }),
            term: Some(pb::JoinTermProof { term: 1, signature: vec![0; 64].into() }),
            server_key: key.public_key().to_vec().into(),
            peer_port: machine.peer_port.into(),
            client_port: machine.client_port.into(),
            challenge: vec![7; 32].into(),
        };
        let request =
            pb::JoinRequest { node: id, secret: contents.secret.clone(), step: Some(Step::Redeem(redemption)) };
        pb::JoinResponse::decode(&connection.call(&request.encode_to_vec()).await.unwrap()[..]).unwrap().result
    });
    drop(runtime);
    assert!(matches!(&reply, Some(Reply::Refusal(refusal)) if refusal.message.contains("not proven")), "{reply:?}");

    assert_eq!(cluster.join_status(id)["status"], "unused");
    let mut cluster = cluster;
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.kill(3);
    cluster.create_secret("two-of-three", "value");
    cluster.join_and_start(machine, &(id, token));
    cluster.wait_for_join(id, "joined");
}

#[ignore = "cluster"]
#[test]
fn server_with_another_ca_receives_nothing() {
    let cluster = JoinedCluster::start(1);
    let machine = cluster.new_machine();
    let (_, token) = cluster.create_token();
    // The mock claims to be node 1 and even presents the pinned CA, but another CA has signed its certificate.
    let now = SystemTime::now();
    let cluster_id = ClusterId(decode(&token).cluster[..].try_into().unwrap());
    let issued = CertificateAuthority::create("conclave node CA", now)
        .unwrap()
        .issue_node(cluster_id, NodeId(1), &[], now)
        .unwrap();
    let chain = issued.certificate + &std::fs::read_to_string(cluster.safe().join("node-ca.pem")).unwrap();
    let chain = CertificateDer::pem_slice_iter(chain.as_bytes()).map(Result::unwrap).collect();
    let key = PrivateKeyDer::from_pem_slice(issued.key.expose_secret().as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let mut config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    config.alpn_protocols = vec![b"conclave-join".to_vec()];

    let listener = TcpListener::bind((HOST, 0)).unwrap();
    let token = redirected(&token, &listener);
    let address = listener.local_addr().unwrap();
    let (received, plaintexts) = std::sync::mpsc::channel();
    thread::spawn(move || {
        let config = Arc::new(config);
        for socket in listener.incoming() {
            let mut stream = rustls::StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), socket.unwrap());
            let _test_is_over = received.send(stream.read(&mut [0; 64]).unwrap_or(0));
        }
    });
    let expected = format!("{address}: its certificate is not from the certificate authority that the token pins");
    assert_refused_without_changes(&machine, &cluster.join(&machine, &token), &expected);
    assert_eq!(plaintexts.recv().unwrap() + plaintexts.try_iter().sum::<usize>(), 0);
}

#[ignore = "cluster"]
#[test]
fn unreachable_peer_port_is_named() {
    let cluster = JoinedCluster::start(1);
    let machine = cluster.new_machine();
    let (_, token) = cluster.create_token();
    // A listener that never accepts behaves like a firewall that drops packets.
    let silent = TcpListener::bind((HOST, 0)).unwrap();
    let expected = format!("{}: timed out", silent.local_addr().unwrap());
    assert_refused_without_changes(&machine, &cluster.join(&machine, &redirected(&token, &silent)), &expected);
}

#[ignore = "cluster"]
#[test]
fn lost_response_does_not_lose_the_token() {
    let mut cluster = JoinedCluster::start(1);
    let machine = cluster.new_machine();
    let (id, token) = cluster.create_token();
    let proxy = TcpListener::bind((HOST, 0)).unwrap();
    let member = (HOST, cluster.machine(1).peer_port);
    let token = redirected(&token, &proxy);
    thread::spawn(move || {
        // The second connection carries the redemption.
        for (number, near) in proxy.incoming().enumerate() {
            let _closed = relay(&near.unwrap(), &TcpStream::connect(member).unwrap(), number == 1);
        }
    });
    cluster.join_and_start(machine, &(id, token));
    cluster.wait_for_voters(&[1, id]);
}

/// Relays one connection. If `drops_response` is set, only the server's part of the TLS handshake reaches the client.
fn relay(mut near: &TcpStream, mut far: &TcpStream, drops_response: bool) -> io::Result<()> {
    thread::scope(|scope| {
        let mut hello = [0; 4_096];
        let length = near.read(&mut hello)?;
        far.write_all(&hello[..length])?;
        let (request_sent, has_sent) = std::sync::mpsc::channel();
        scope.spawn(move || {
            let mut near = near;
            let mut far = far;
            let _has_finished_handshake = near.peek(&mut [0]).map(|_| request_sent.send(()));
            io::copy(&mut near, &mut far)
        });
        let mut buffer = [0; 4_096];
        let mut is_cut = false;
        while let length @ 1.. = far.read(&mut buffer)? {
            is_cut |= drops_response && has_sent.try_recv().is_ok();
            if !is_cut {
                near.write_all(&buffer[..length])?;
            }
        }
        near.shutdown(Shutdown::Both)
    })
}
