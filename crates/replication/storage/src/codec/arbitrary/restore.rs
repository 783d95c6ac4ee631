//! Strategies for cluster epochs and resuming after a restore.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use state::{Ancestor, Command, FormerMember, LastRestore, Lineage, Record, RecordKey, RecordKind, Resume};
use types::NodeId;

use super::timestamp;

pub(super) fn command() -> impl Strategy<Value = Command> {
    any::<u64>().prop_map(|epoch| Command::Resume(Resume { epoch }))
}

pub(super) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = RecordKey { kind: RecordKind::LastRestore, id: 0, part: 0 };
    let lineage = || any::<[u8; 16]>().prop_map(Lineage);
    let former = (any::<u64>(), "\\PC{0,30}")
        .prop_map(|(node, address)| FormerMember { node: NodeId(node), peer_address: address.into() });
    let ancestor = (option::of(lineage()), any::<u64>()).prop_map(|(lineage, index)| Ancestor { lineage, index });
    let lineages = (lineage(), option::of(lineage()), vec(ancestor, 0..3), any::<(u64, u64, u64)>());
    (lineages, timestamp(), any::<[bool; 3]>(), vec(former, 0..3)).prop_map(move |(lineages, at, flags, former)| {
        let [held, drill, recovered] = flags;
        let (lineage, parent, ancestors, (epoch, index, parent_index)) = lineages;
        let known_backups = ancestors.iter().rev().copied().collect();
        let restore = LastRestore {
            epoch,
            lineage,
            index,
            parent,
            parent_index,
            at,
            held,
            former,
            ancestors,
            drill,
            recovered,
            known_backups,
        };
        (key, Record::LastRestore(Arc::new(restore)))
    })
}
