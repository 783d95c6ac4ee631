//! Corrupt files must be detected and reported, and never load as a different state.

use key_service::OpenError;

use super::*;

#[test]
fn missing_head_is_detected() {
    for level in LEVELS {
        let fixture = SledFixture::with_checkpoint(&history_at(level));
        fixture.tamper(|entries| drop(entries.remove(HEAD)));
        assert_eq!(fixture.damage(), Damage::NoHead);
    }
}

#[test]
fn missing_engine_directory_is_detected() {
    for level in LEVELS {
        let fixture = SledFixture::with_checkpoint(&history_at(level));
        fs::remove_dir_all(fixture.path().join("sled-1")).unwrap();
        assert_eq!(fixture.damage(), Damage::Marker);
    }
}

#[test]
fn damaged_marker_is_rewritten() {
    for level in LEVELS {
        let history = history_at(level);
        let original = SledFixture::with_checkpoint(&history);
        let text = fs::read_to_string(marker::path(&original.path())).unwrap();
        for damaged in [
            None,
            Some(String::new()),
            Some(text.replace("files 1", "files 3")),
            Some(text.replace("from 3", "from 7")),
            Some(text.replace("saved ", "saved 1")),
        ] {
            let fixture = original.copy();
            let path = marker::path(&fixture.path());
            damaged.map_or_else(|| fs::remove_file(&path), |text| fs::write(&path, text)).unwrap();
            // An unfinished checkpoint must not be chosen.
            fs::create_dir(fixture.path().join("sled-2")).unwrap();
            fixture.assert_holds(&history);
            assert_eq!(engines(&fixture.path()), ["sled-1"]);
            let (store, _) = fixture.open().unwrap();
            store.verify().unwrap();
            assert!(store.retained_data().from <= history.index);
        }
    }
}

#[test]
fn missing_pack_is_detected() {
    for level in LEVELS {
        let fixture = SledFixture::with_checkpoint(&history_at(level));
        // The last pack holds proposal results, so the state would still load without it.
        fixture.tamper(|entries| drop(entries.pop_last()));
        let damage = fixture.damage();
        assert!(matches!(damage, Damage::Count { what: "entries", expected, found } if expected > found), "{damage:?}");
    }
}

#[test]
fn packs_cannot_be_swapped() {
    for level in LEVELS {
        let fixture = SledFixture::with_checkpoint(&history_at(level));
        fixture.tamper(|entries| {
            let mut last = entries.values_mut().rev();
            std::mem::swap(last.next().unwrap(), last.next().unwrap());
        });
        assert!(matches!(fixture.damage(), Damage::OpenPack { source: OpenError::NotAuthentic, .. }));
    }
}

#[test]
fn pack_from_aborted_checkpoint_is_rejected() {
    for level in LEVELS {
        let history = history_at(level);
        let fixture = SledFixture::new();
        let other = SledFixture { directory: directory(), barrier: fixture.barrier.clone() };
        for fixture in [&fixture, &other] {
            let (store, _) = fixture.open().unwrap();
            store.checkpoint(&history.state, history.head()).unwrap();
            store.keep_second_copy(false).unwrap();
        }
        let (key, pack) = other.entries().pop_last().unwrap();
        fixture.tamper(|entries| drop(entries.insert(key, pack)));
        assert_eq!(fixture.damage(), Damage::PackDigestMismatch);
    }
}

#[test]
fn count_mismatch_is_detected() {
    for level in LEVELS {
        for (what, change) in
            [("records", (|head| head.records -= 1) as fn(&mut CheckpointHead)), ("entries", |head| head.packed += 1)]
        {
            let fixture = SledFixture::with_checkpoint(&history_at(level));
            fixture.tamper(|entries| fixture.change_head(entries, change));
            assert!(matches!(fixture.damage(), Damage::Count { what: found, .. } if found == what), "{what}");
        }
    }
}

#[test]
fn stray_key_is_detected() {
    for level in LEVELS {
        for stray in [&b"stray"[..], b"a", b"i", b"p\0\0\0\0\0\0\0\x01"] {
            let fixture = SledFixture::with_checkpoint(&history_at(level));
            fixture.tamper(|entries| drop(entries.insert(stray.to_vec(), b"value".to_vec())));
            assert_eq!(fixture.damage(), Damage::StrayKey(stray.len()), "{stray:?}");
        }
    }
}

#[test]
fn multi_chunk_load_reports_first_bad_pack() {
    let mut history = History::new(21);
    history.run(5_000);
    let fixture = SledFixture::with_checkpoint(&history);
    let mut damaged = Vec::new();
    fixture.tamper(|entries| {
        assert!(entries.values().map(Vec::len).sum::<usize>() > 12 * load::CHUNK_BYTES);
        for (key, value) in entries.iter_mut().filter(|(key, _)| *key != HEAD).step_by(40).skip(1) {
            *value.last_mut().unwrap() ^= 1;
            damaged.push(PackKey::decode(key).unwrap().first);
        }
    });
    assert!(damaged.len() > 1);
    let checkpoint = 1;
    let first = damaged[0];
    let source = OpenError::NotAuthentic;
    assert_eq!(fixture.damage(), Damage::OpenPack { checkpoint, first, source });
}

/// Opens a copy of `fixture` with one engine file modified, and asserts that it either fails or loads the same state.
///
/// The engine must not turn corruption into a different state or roll back silently.
fn expect_rejected_or_intact(
    fixture: &SledFixture,
    state: &State,
    file: &str,
    change: impl FnOnce(&mut Vec<u8>),
) -> bool {
    let copy = directory();
    copy_tree(&fixture.path(), copy.path());
    let path = copy.path().join("sled-1").join(file);
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
    match SledStateStore::open(copy.path(), fixture.barrier.clone()) {
        Ok((_, loaded)) => {
            assert!(loaded.expect("the checkpoint is gone").state == *state, "another state");
            false
        }
        Err(error) => {
            assert!(error.is_damage(), "{error:?}");
            true
        }
    }
}

fn engine_files(fixture: &SledFixture) -> Vec<(String, usize)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(fixture.path().join("sled-1")).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_file() {
            let bytes = fs::read(entry.path()).unwrap();
            let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
            files.push((entry.file_name().into_string().unwrap(), used));
        }
    }
    files
}

#[test]
fn bit_flips_never_load_wrong_state() {
    for level in LEVELS {
        let history = history_at(level);
        let fixture = SledFixture::with_checkpoint(&history);
        for (file, used) in engine_files(&fixture) {
            let flips = 24;
            let flip = |step: usize| move |bytes: &mut Vec<u8>| bytes[used * step / flips] ^= 1 << (step % 8);
            let rejected = (0..flips)
                .filter(|step| expect_rejected_or_intact(&fixture, &history.state, &file, flip(*step)))
                .count();
            assert!(rejected > 0 || file != "db", "no bit flip had any effect");
        }
    }
}

#[test]
fn truncated_files_never_load_wrong_state() {
    for level in LEVELS {
        let history = history_at(level);
        let fixture = SledFixture::with_checkpoint(&history);
        for (file, used) in engine_files(&fixture) {
            for step in 0..12 {
                expect_rejected_or_intact(&fixture, &history.state, &file, |bytes| bytes.truncate(used * step / 12));
            }
        }
    }
}
