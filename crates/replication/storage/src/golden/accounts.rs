//! Golden tests for tenant accounts.

use std::sync::Arc;

use state::{
    Account, AccountChange, AccountState, Applied, ChangeAccount, Command, NewAccount, PurgeAccount, Record, RecordKey,
    RecordKind,
};
use types::{AccessKeyId, AccountId};

use super::{Golden, at, envelope_of, sealed_bytes};
use crate::codec::{decode_envelope, decode_outcome, decode_record, encode_envelope, encode_outcome, encode_record};

fn tenant() -> AccountId {
    "210987654321".parse().unwrap()
}

#[test]
fn accounts_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/accounts.txt"));
    let new = NewAccount {
        name: "payments".into(),
        access_key_id: AccessKeyId::parse("AKIAGOLDEN").unwrap(),
        access_key_secret: sealed_bytes("sealed access key"),
        root_certificate_uri: "conclave://cluster/tenant/210987654321/root".into(),
    };
    let change = |change| Command::ChangeAccount(ChangeAccount { account: tenant(), change });
    for (name, command) in [
        ("create-account", change(AccountChange::Create(new))),
        ("close-account", change(AccountChange::Close { window_days: 30 })),
        ("reopen-account", change(AccountChange::Reopen)),
        ("purge-account", Command::PurgeAccount(PurgeAccount { account: tenant(), not_after: at(2) })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
    let changed = Ok(Applied::AccountChanged);
    golden.check("account-changed", &encode_outcome(&changed));
    assert_eq!(decode_outcome(golden.bytes("account-changed")), Ok(changed));

    for (name, state) in [
        ("account", AccountState::Open),
        ("closed-account", AccountState::Closed { ends: at(9) }),
        ("account-that-goes", AccountState::Purging),
        ("purged-account", AccountState::Purged),
    ] {
        let account =
            Account { uid: 12, id: tenant(), name: "payments".into(), created: at(1), state, changed_at: 300 };
        let key = RecordKey { kind: RecordKind::Account, id: 12, part: 0 };
        let record = Record::Account(Arc::new(account));
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(key, golden.bytes(name)), Ok(record), "{name}");
    }
}
