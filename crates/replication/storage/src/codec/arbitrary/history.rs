//! Strategies for the change history of secrets.

use std::sync::Arc;

use proptest::prelude::*;
use state::{BeginHistory, Command, Forget, GoneSecret, History, Record, RecordKey, RecordKind, SecretUid};

use super::{arn, name, namespace, timestamp};

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        any::<[u8; 16]>().prop_map(|id| Command::BeginHistory(BeginHistory { id })),
        any::<u64>().prop_map(|results_through| Command::Forget(Forget { results_through })),
    ]
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let history = any::<([u8; 16], u64, u64)>().prop_map(|(id, since, forgotten_through)| History {
        id,
        since,
        forgotten_through,
    });
    let gone = (any::<(u64, u64)>(), namespace(), name(), arn(), timestamp()).prop_map(
        |((uid, index), namespace, name, arn, removed)| GoneSecret {
            uid: SecretUid(uid),
            namespace,
            name,
            arn,
            removed,
            index,
        },
    );
    prop_oneof![
        history.prop_map(move |history| (key(RecordKind::History, 0), Record::History(Arc::new(history)))),
        gone.prop_map(move |gone| (key(RecordKind::GoneSecret, gone.uid.0), Record::GoneSecret(Arc::new(gone)))),
    ]
}
