//! Tests of the seal and keyring RPCs.

use proto::cluster::v1 as wire;
use proto::cluster::v1::change_keyring_request::Change;
use proto::cluster::v1::credential::Credential;
use proto::cluster::v1::seal_client::SealClient;
use service::api::cluster::{ChangeKeyringInput, SealInput, SealStatusInput, UnsealInput, VerifyProvidersInput};
use service::{
    ChangeKeyringOutput, ProviderFacts, ProviderId, ProviderKind, ProviderReport, SealOutput, SealStatus,
    SealStatusOutput, VerifyProvidersOutput,
};

use super::*;

/// Returns the fake's response to an input tested in this module, or `None` for any other input.
pub(super) fn output(input: &dyn Any) -> Option<Box<dyn Output>> {
    Some(if input.is::<SealStatusInput>() {
        let status = SealStatus { providers: vec![shamir()], barrier_term: 4, peer_unseal: true };
        let members = vec![(NodeId(1), "h:7400".to_owned())];
        Box::new(SealStatusOutput { node: NodeId(1), status, members })
    } else if input.is::<UnsealInput>() {
        Box::new(())
    } else if input.is::<SealInput>() {
        Box::new(SealOutput { nodes: vec![(NodeId(1), Ok(())), (NodeId(2), Err("request timed out".to_owned()))] })
    } else if input.is::<ChangeKeyringInput>() {
        let shares = vec![Plaintext::copy_from(b"CKS-1")];
        let kept_backups = 0;
        let need_old_providers = Vec::new();
        let providers = vec![shamir()];
        Box::new(ChangeKeyringOutput {
            uncompacted_members: Vec::new(),
            revision: 2,
            barrier_term: 5,
            providers,
            shares,
            kept_backups,
            need_old_providers,
            lack_new_providers: Vec::new(),
            pending_members: vec![service::PendingMember { id: NodeId(3), reason: "it is sealed" }],
            sessions_revoked: false,
        })
    } else if input.is::<VerifyProvidersInput>() {
        let report = ProviderReport { provider: shamir(), result: Err("it is not available".to_owned()) };
        Box::new(VerifyProvidersOutput { reports: vec![report] })
    } else {
        return None;
    })
}

fn shamir() -> ProviderFacts {
    let id = ProviderId { kind: ProviderKind::Shamir, id: "shamir-1".to_owned() };
    ProviderFacts { id, shares: Some((3, 5)), added: Some(Timestamp::from_millis(7)) }
}

fn wire_shamir() -> wire::Provider {
    wire::Provider {
        kind: wire::ProviderKind::Shamir.into(),
        id: "shamir-1".to_owned(),
        shares_needed: Some(3),
        shares: Some(5),
        added_ms: Some(7),
    }
}

fn seal(fake: &Fake) -> SealClient<Router> {
    SealClient::new(app(fake))
}

#[tokio::test]
async fn unsealed_node_reports_its_providers() {
    let fake = Fake::new();
    let expected = wire::SealStatusResponse {
        node: 1,
        providers: vec![wire_shamir()],
        barrier_term: 4,
        peer_unseal: true,
        members: vec![wire::ClientPort { id: 1, address: "h:7400".to_owned() }],
        ..Default::default()
    };
    let status = seal(&fake).seal_status(wire::SealStatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status, expected);
    let status = seal(&fake).unseal(wire::UnsealRequest { credential: None }).await.unwrap().into_inner();
    assert_eq!(status, wire::SealStatusResponse::default());
}

#[test]
fn provider_kinds_round_trip() {
    for (kind, expected) in [
        (ProviderKind::Keyfile, wire::ProviderKind::Keyfile),
        (ProviderKind::Passphrase, wire::ProviderKind::Passphrase),
        (ProviderKind::Shamir, wire::ProviderKind::Shamir),
        (ProviderKind::Pkcs11, wire::ProviderKind::Pkcs11),
    ] {
        let provider = ProviderFacts { id: ProviderId { kind, id: "p".to_owned() }, shares: None, added: None };
        let verified = VerifyProvidersOutput { reports: vec![ProviderReport { provider, result: Ok(()) }] };
        let message: wire::VerifyProvidersResponse = encoded::<VerifyProvidersInput, _>(verified);
        let provider = message.reports[0].provider.clone().unwrap();
        assert_eq!(provider.kind(), expected);
        let removed = Change::RemoveProvider(provider);
        let message = wire::ChangeKeyringRequest { change: Some(removed), credentials: Vec::new() };
        let input: ChangeKeyringInput = decoded(&message);
        assert_eq!(input.remove_provider.unwrap().kind.as_deref(), Some(kind.as_str()));
    }
}

#[tokio::test]
async fn keyring_change_redacts_credentials_and_returns_shares() {
    let fake = Fake::new();
    let passphrase = wire::add_provider::Provider::Passphrase(b"staple".to_vec());
    let add = wire::AddProvider { provider: Some(passphrase), passphrase_memory_mib: 64 };
    let credential = |credential| wire::Credential { credential: Some(credential) };
    let credentials =
        vec![credential(Credential::Passphrase(b"horse".to_vec())), credential(Credential::Share("CKS-7".to_owned()))];
    let request = wire::ChangeKeyringRequest { change: Some(Change::AddProvider(add)), credentials };
    let input: ChangeKeyringInput = decoded(&request);
    let given = |index: usize| &input.credentials.as_ref().unwrap()[index];
    let added = input.add_provider.as_ref().unwrap();
    for (secret, expected) in
        [(&given(0).passphrase, &b"horse"[..]), (&given(1).share, b"CKS-7"), (&added.passphrase, b"staple")]
    {
        assert_eq!(secret.as_ref().unwrap().expose_secret(), expected);
    }
    assert!(given(0).share.is_none() && given(1).passphrase.is_none() && added.keyfile.is_none());

    let changed = seal(&fake).change_keyring(request).await.unwrap().into_inner();
    assert_eq!((changed.pending_members[0].id, &*changed.pending_members[0].reason), (3, "it is sealed"));
    assert_eq!((changed.revision, changed.barrier_term), (2, 5));
    assert_eq!((&changed.shares[..], &changed.providers[..]), (&["CKS-1".to_owned()][..], &[wire_shamir()][..]));
    let seen = fake.only_call().input;
    assert!(["horse", "CKS-7", "staple"].iter().all(|secret| !seen.contains(secret)), "{seen}");
    assert!(seen.contains("rotate_barrier: None") && seen.contains("passphrase_memory_mib: Some(64)"), "{seen}");
}

#[tokio::test]
async fn seal_and_verify_report_individual_results() {
    let fake = Fake::new();
    let nodes = seal(&fake).seal(wire::SealRequest {}).await.unwrap().into_inner().nodes;
    let response: Vec<(u64, &str)> = nodes.iter().map(|node| (node.id, node.error.as_str())).collect();
    assert_eq!(response, [(1, ""), (2, "request timed out")]);
    let request = wire::VerifyProvidersRequest { credentials: Vec::new() };
    let reports = seal(&fake).verify_providers(request).await.unwrap().into_inner().reports;
    assert_eq!(reports[0].error, "it is not available");
}
