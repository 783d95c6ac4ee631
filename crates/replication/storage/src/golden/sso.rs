//! Golden tests for single sign-on.

use std::sync::Arc;

use state::{
    ApproveDevice, ChangeIdentity, CollectDevice, Command, DeletedIdentity, DeviceApproval, IdentityChange,
    OidcProvider, ProviderFacts, Record, RecordKey, RecordKind, RevokeSubject, RevokedSubject, Sso, SsoClient,
};

use super::{Golden, account, at, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

const PROVIDER: &str = "arn:aws:iam::000000000042:oidc-provider/idp.example";
const CODE_HASH: [u8; 32] = [7; 32];

fn golden() -> Golden {
    Golden::parse(include_str!("../../../../../tests/golden/storage/sso.txt"))
}

fn client() -> SsoClient {
    let client_secret = Some(Arc::from(*b"sealed"));
    SsoClient { client_id: "conclave".into(), client_secret, name_claim: "email".into(), scopes: vec!["groups".into()] }
}

#[test]
fn sso_commands_match_golden() {
    let change = |change| Command::ChangeIdentity(ChangeIdentity { account: account(), change });
    let revoke = RevokeSubject { provider: PROVIDER.into(), subject: "anna".into(), not_after: at(2) };
    let approve = ApproveDevice { account: account(), code_hash: CODE_HASH, grant: Arc::from(*b"sealed") };
    for (name, command) in [
        ("configure-sso", change(IdentityChange::ConfigureSso { provider: PROVIDER.into(), client: Some(client()) })),
        ("revoke-subject", change(IdentityChange::RevokeSubject(revoke))),
        ("revoke-root-sessions", change(IdentityChange::RevokeRootSessions)),
        ("approve-device", Command::ApproveDevice(approve)),
        ("collect-device", Command::CollectDevice(CollectDevice { code_hash: CODE_HASH })),
    ] {
        let envelope = envelope_of(command);
        golden().check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden().bytes(name)), Ok(envelope), "{name}");
    }
}

#[test]
fn sso_records_match_golden() {
    let uid = 9;
    let account = account();
    let until = at(3);
    let facts = ProviderFacts {
        arn: PROVIDER.into(),
        url: "https://idp.example".into(),
        token_issuer: None,
        client_ids: Vec::new(),
        thumbprints: Vec::new(),
        keys: None,
        keys_url: None,
        authorities: None,
        tags: Vec::new(),
    };
    let sso = Some(Sso { client: client(), enabled_at: 4 });
    let provider = OidcProvider { uid, account, facts, review: None, sso, created: at(1), changed_at: 5 };
    let revoked =
        RevokedSubject { uid, account, provider: PROVIDER.into(), subject: "anna".into(), revoked_at: 5, until };
    let approval = DeviceApproval { uid, account, code_hash: CODE_HASH, grant: Some(Arc::from(*b"sealed")), until };
    let id = types::UniqueId::parse("AIDAAAAAAAAAAAAAAAAAA");
    let deleted = DeletedIdentity { uid, account, id, name: "anna".into(), sessions_revoked_at: 5 };
    for (name, kind, record) in [
        ("deleted-identity", RecordKind::DeletedIdentity, Record::DeletedIdentity(deleted.into())),
        ("sso-provider", RecordKind::OidcProvider, Record::OidcProvider(provider.into())),
        ("revoked-subject", RecordKind::RevokedSubject, Record::RevokedSubject(revoked.into())),
        ("device-approval", RecordKind::DeviceApproval, Record::DeviceApproval(approval.into())),
    ] {
        golden().check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id: uid, part: 0 }, golden().bytes(name)), Ok(record), "{name}");
    }
}
