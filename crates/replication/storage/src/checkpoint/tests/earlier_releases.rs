//! Directories as releases up to 0.4.0 left them: with incremental checkpoints, and after a crash while sled was open.

use state::Change;

use super::*;
use crate::checkpoint::pack_key::PackSetDigest;
use crate::codec::{begin_pack, encode_record, push_entry};

/// Adds the packs and the head of an incremental checkpoint, but does not update the marker.
fn add_changes(fixture: &SledFixture, entries: &mut Entries, history: &mut History) {
    let previous = history.state.clone();
    let next = history.run(100);
    let mut packs = Entries::new();
    fixture.change_head(entries, |head| {
        head.checkpoint += 1;
        let mut digest = PackSetDigest::from_bytes(&head.packs);
        for change in next.changes_since(&previous) {
            let (first, record) = match change {
                Change::Add(key, record) | Change::Update(key, record) => (key, Some(encode_record(&record))),
                Change::Remove(key) => (key, None),
            };
            let mut pack = begin_pack();
            push_entry(&mut pack, first, record);
            let key = PackKey { checkpoint: head.checkpoint, first }.encode();
            let sealed = fixture.barrier.seal(SealedKind::StateRecord, &key, &pack);
            digest.add(&key, &sealed);
            packs.insert(key.to_vec(), sealed);
            head.packed += 1;
        }
        head.packs = digest.to_bytes();
        head.records = next.records().count() as u64;
        head.head = Some(history.head());
    });
    entries.extend(packs);
}

#[test]
fn incremental_checkpoints_are_merged() {
    let mut history = history();
    let base = history.index;
    let fixture = SledFixture::with_checkpoint(&history);
    let first = fixture.entries();
    fixture.tamper(|entries| (0..2).for_each(|_| add_changes(&fixture, entries, &mut history)));
    fixture.assert_holds(&history);
    assert_eq!(fixture.open().unwrap().0.retained_data().from, base);
    fixture.tamper(|entries| *entries = first);
    assert_eq!(fixture.damage(), Damage::RolledBack { taken: 3, found: 1 });
}

#[test]
fn packs_of_an_unfinished_checkpoint_are_ignored() {
    let history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    fixture.tamper(|entries| {
        let head = entries[HEAD].clone();
        add_changes(&fixture, entries, &mut history.clone());
        entries.insert(HEAD.to_vec(), head);
    });
    fixture.assert_holds(&history);
}

#[test]
fn unfinished_sled_snapshot_is_ignored() {
    let history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    for contents in [&[][..], &[1; 40]] {
        fs::write(fixture.path().join("sled-1/snap.7FFFFFFFFFFFFFFF.generating"), contents).unwrap();
        fixture.assert_holds(&history);
    }
}
