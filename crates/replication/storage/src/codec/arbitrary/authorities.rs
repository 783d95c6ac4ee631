//! Strategies for certificate authorities and certificates.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use state::{
    Authority, AuthorityRole, CertificateNote, ChangeClientAuthority, ClientAuthorities, Command, DropAuthority,
    ExpiringClient, FormerAuthority, NewAuthority, NodeCertificates, NoteCertificates, Record, RecordKey, RecordKind,
    SetAuthorities,
};
use types::NodeId;

use super::{bytes, some_text, timestamp};

pub(super) fn role() -> impl Strategy<Value = AuthorityRole> {
    prop_oneof![Just(AuthorityRole::Node), Just(AuthorityRole::Server)]
}

fn new_authority() -> impl Strategy<Value = NewAuthority> {
    (role(), any::<u32>(), some_text(), bytes(), option::of(some_text())).prop_map(
        |(role, number, certificate, key, by_former)| NewAuthority { role, number, certificate, key, by_former },
    )
}

fn authority() -> impl Strategy<Value = Authority> {
    let former =
        (some_text(), some_text()).prop_map(|(certificate, successor)| FormerAuthority { certificate, successor });
    (role(), any::<u32>(), some_text(), bytes(), timestamp(), option::of(former)).prop_map(
        |(role, number, certificate, key, since, former)| Authority { role, number, certificate, key, since, former },
    )
}

fn texts() -> impl Strategy<Value = Vec<Arc<str>>> {
    vec(some_text(), 0..3)
}

fn note() -> impl Strategy<Value = CertificateNote> {
    (timestamp(), option::of(timestamp()), any::<u32>(), some_text())
        .prop_map(|(ends, renews, authority, path)| CertificateNote { ends, renews, authority, path })
}

fn certificates() -> impl Strategy<Value = NodeCertificates> {
    let client = (some_text(), timestamp()).prop_map(|(name, ends)| ExpiringClient { name, ends });
    let others = (some_text(), vec(some_text(), 0..3), vec(client, 0..3), vec(some_text(), 0..3));
    (any::<u64>(), vec(any::<[u8; 32]>(), 0..3), note(), note(), others).prop_map(
        |(node, keys, peer, server, (node_authority, client_authorities, clients, hosts))| NodeCertificates {
            node: NodeId(node),
            keys,
            peer,
            node_authority,
            server,
            client_authorities,
            clients,
            hosts,
        },
    )
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        vec(new_authority(), 0..3).prop_map(|authorities| Command::SetAuthorities(SetAuthorities { authorities })),
        (role(), any::<u32>()).prop_map(|(role, number)| Command::DropAuthority(DropAuthority { role, number })),
        (certificates(), texts()).prop_map(|(certificates, adopted_client_cas)| {
            Command::NoteCertificates(NoteCertificates { certificates, adopted_client_cas })
        }),
        (some_text(), any::<bool>(), texts()).prop_map(|(certificate, trusted, forgotten)| {
            Command::ChangeClientAuthority(ChangeClientAuthority { certificate, trusted, forgotten })
        }),
    ]
}

pub(super) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    prop_oneof![
        authority().prop_map(move |authority| {
            (key(RecordKind::Authority, authority.role as u64), Record::Authority(Arc::new(authority)))
        }),
        certificates().prop_map(move |certificates| {
            let id = certificates.node.0;
            (key(RecordKind::NodeCertificates, id), Record::NodeCertificates(Arc::new(certificates)))
        }),
        (texts(), texts(), texts(), any::<bool>()).prop_map(move |(trusted, refused, adopted, filled)| {
            let authorities = ClientAuthorities { trusted, refused, adopted, filled };
            (key(RecordKind::ClientAuthorities, 0), Record::ClientAuthorities(Arc::new(authorities)))
        }),
    ]
}
