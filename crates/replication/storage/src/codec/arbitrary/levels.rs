//! Strategies for cluster versions.

use std::sync::Arc;

use proptest::prelude::*;
use state::{Command, Level, Record, RecordKey, RecordKind, SetLevel, Upgrade};

pub(super) fn level() -> impl Strategy<Value = Level> {
    prop_oneof![1..4_u32, 1..=u32::MAX].prop_map(Level)
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    (level(), level(), any::<bool>()).prop_map(|(from, to, held)| Command::SetLevel(SetLevel { from, to, held }))
}

pub(super) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = RecordKey { kind: RecordKind::Upgrade, id: 0, part: 0 };
    (level(), any::<bool>()).prop_map(move |(level, held)| (key, Record::Upgrade(Arc::new(Upgrade { level, held }))))
}
