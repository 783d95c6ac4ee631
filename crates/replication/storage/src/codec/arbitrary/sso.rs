//! Strategies for single sign-on.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use state::{
    ApproveDevice, ChangeIdentity, CollectDevice, Command, DeletedIdentity, DeviceApproval, IdentityChange, Record,
    RecordKey, RecordKind, RevokeSubject, RevokedSubject, Sso, SsoClient,
};
use types::{IdentityKind, UniqueId};

use super::{account, bytes, some_text, timestamp};

fn client() -> impl Strategy<Value = SsoClient> {
    (some_text(), option::of(bytes()), some_text(), vec(some_text(), 0..3)).prop_map(
        |(client_id, client_secret, name_claim, scopes)| SsoClient { client_id, client_secret, name_claim, scopes },
    )
}

pub(super) fn settings() -> impl Strategy<Value = Option<Sso>> {
    option::of((client(), any::<u64>()).prop_map(|(client, enabled_at)| Sso { client, enabled_at }))
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let change = prop_oneof![
        Just(IdentityChange::RevokeRootSessions),
        (some_text(), option::of(client()))
            .prop_map(|(provider, client)| IdentityChange::ConfigureSso { provider, client }),
        (some_text(), some_text(), timestamp()).prop_map(|(provider, subject, not_after)| {
            IdentityChange::RevokeSubject(RevokeSubject { provider, subject, not_after })
        }),
    ];
    prop_oneof![
        (account(), change).prop_map(|(account, change)| Command::ChangeIdentity(ChangeIdentity { account, change })),
        (account(), any::<[u8; 32]>(), bytes()).prop_map(|(account, code_hash, grant)| Command::ApproveDevice(
            ApproveDevice { account, code_hash, grant }
        )),
        any::<[u8; 32]>().prop_map(|code_hash| Command::CollectDevice(CollectDevice { code_hash })),
    ]
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    let subject = (any::<(u64, u64)>(), account(), some_text(), some_text(), timestamp()).prop_map(
        |((uid, revoked_at), account, provider, subject, until)| {
            let revoked = RevokedSubject { uid, account, provider, subject, revoked_at, until };
            (RecordKey { kind: RecordKind::RevokedSubject, id: uid, part: 0 }, Record::RevokedSubject(revoked.into()))
        },
    );
    let approval = (any::<(u64, [u8; 32])>(), account(), option::of(bytes()), timestamp()).prop_map(
        |((uid, code_hash), account, grant, until)| {
            let approval = DeviceApproval { uid, account, code_hash, grant, until };
            (RecordKey { kind: RecordKind::DeviceApproval, id: uid, part: 0 }, Record::DeviceApproval(approval.into()))
        },
    );
    let id = any::<[u8; 17]>().prop_map(|bytes| UniqueId::new(IdentityKind::Role, bytes));
    let deleted = (any::<(u64, u64)>(), account(), option::of(id), some_text()).prop_map(
        |((uid, sessions_revoked_at), account, id, name)| {
            let deleted = DeletedIdentity { uid, account, id, name, sessions_revoked_at };
            (RecordKey { kind: RecordKind::DeletedIdentity, id: uid, part: 0 }, Record::DeletedIdentity(deleted.into()))
        },
    );
    prop_oneof![subject, approval, deleted]
}
