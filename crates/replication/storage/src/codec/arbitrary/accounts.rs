//! Strategies for tenant accounts.

use proptest::prelude::*;
use state::{Account, AccountChange, AccountState, ChangeAccount, Command, NewAccount, PurgeAccount};

use super::{access_key_id, account as account_id, bytes, some_text, timestamp};

pub(super) fn command() -> impl Strategy<Value = Command> {
    let new = (some_text(), access_key_id(), bytes(), some_text()).prop_map(
        |(name, access_key_id, access_key_secret, root_certificate_uri)| {
            AccountChange::Create(NewAccount { name, access_key_id, access_key_secret, root_certificate_uri })
        },
    );
    let change = prop_oneof![
        new,
        any::<u32>().prop_map(|window_days| AccountChange::Close { window_days }),
        Just(AccountChange::Reopen),
    ];
    prop_oneof![
        (account_id(), change).prop_map(|(account, change)| Command::ChangeAccount(ChangeAccount { account, change })),
        (account_id(), timestamp())
            .prop_map(|(account, not_after)| Command::PurgeAccount(PurgeAccount { account, not_after })),
    ]
}

pub(super) fn account() -> impl Strategy<Value = Account> {
    let state = prop_oneof![
        Just(AccountState::Open),
        timestamp().prop_map(|ends| AccountState::Closed { ends }),
        Just(AccountState::Purging),
        Just(AccountState::Purged),
    ];
    (any::<(u64, u64)>(), account_id(), some_text(), timestamp(), state)
        .prop_map(|((uid, changed_at), id, name, created, state)| Account { uid, id, name, created, state, changed_at })
}
