//! Golden tests for certificate authorities and certificates.

use std::sync::Arc;

use state::{
    Authority, AuthorityRole, CertificateNote, ChangeClientAuthority, ClientAuthorities, Command, DropAuthority,
    ExpiringClient, FormerAuthority, NewAuthority, NodeCertificates, NoteCertificates, Record, RecordKey, RecordKind,
    Reseal, Resealed, SealedKey, SetAuthorities,
};
use types::NodeId;

use super::{Golden, at, envelope_of, sealed_bytes};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

fn certificates() -> NodeCertificates {
    let note = |renews, authority, path: &str| CertificateNote { ends: at(9), renews, authority, path: path.into() };
    NodeCertificates {
        node: NodeId(3),
        keys: vec![*b"a digest of thirty-two bytes is."],
        peer: note(Some(at(6)), 2, "node.pem"),
        node_authority: "nodes".into(),
        server: note(None, 0, "server.pem"),
        client_authorities: vec!["clients".into()],
        clients: vec![ExpiringClient { name: "spiffe://corp/billing".into(), ends: at(3) }],
        hosts: Vec::new(),
    }
}

#[test]
fn authorities_and_certificates_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/authorities.txt"));
    let new = |role, number, by_former: Option<&str>| NewAuthority {
        role,
        number,
        certificate: "certificate".into(),
        key: sealed_bytes("sealed key"),
        by_former: by_former.map(Into::into),
    };
    let authorities = vec![new(AuthorityRole::Node, 1, None), new(AuthorityRole::Server, 2, Some("by the former"))];
    let resealed =
        Resealed { key: SealedKey::Authority(AuthorityRole::Server), from: sealed_bytes("a"), to: sealed_bytes("b") };
    let trust = |forgotten| {
        Command::ChangeClientAuthority(ChangeClientAuthority {
            certificate: "clients".into(),
            trusted: true,
            forgotten,
        })
    };
    for (name, command) in [
        ("set-authorities", Command::SetAuthorities(SetAuthorities { authorities })),
        ("drop-authority", Command::DropAuthority(DropAuthority { role: AuthorityRole::Server, number: 2 })),
        ("note-certificates", Command::NoteCertificates(NoteCertificates::new(certificates()))),
        ("trust-client-authority", trust(Vec::new())),
        ("forget-client-authority", trust(vec!["old".into()])),
        ("reseal-authority", Command::Reseal(Reseal { keys: vec![resealed] })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let former = FormerAuthority { certificate: "former".into(), successor: "by the former".into() };
    let authority = |role, number, former| {
        let certificate = "certificate".into();
        let key = sealed_bytes("sealed key");
        Record::Authority(Arc::new(Authority { role, number, certificate, key, since: at(1), former }))
    };
    let of_clients = ClientAuthorities {
        trusted: vec!["clients".into()],
        refused: vec!["old clients".into()],
        ..Default::default()
    };
    let filled = ClientAuthorities { adopted: vec!["clients".into()], filled: true, ..Default::default() };
    for (name, kind, id, record) in [
        ("node-authority", RecordKind::Authority, 1, authority(AuthorityRole::Node, 1, None)),
        ("server-authority", RecordKind::Authority, 2, authority(AuthorityRole::Server, 2, Some(former))),
        ("node-certificates", RecordKind::NodeCertificates, 3, Record::NodeCertificates(Arc::new(certificates()))),
        ("filled-client-authorities", RecordKind::ClientAuthorities, 0, Record::ClientAuthorities(Arc::new(filled))),
        ("client-authorities", RecordKind::ClientAuthorities, 0, Record::ClientAuthorities(Arc::new(of_clients))),
    ] {
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id, part: 0 }, golden.bytes(name)), Ok(record), "{name}");
    }
}
