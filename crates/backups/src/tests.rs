use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use key_service::Barrier;
use state::State;
use storage::backup::BackupWriter;
use storage::log::LogId;
use storage::{Head, scratch};
use types::{ClusterId, NodeId, Timestamp};

use crate::{BackupName, Pieces, Place, PlaceError};

const CLUSTER: ClusterId = ClusterId([0x7f; 16]);

/// Time of the backup at index 0. Each entry of the log takes a millisecond.
const BEGINNING: u64 = 1_700_000_000_000;

/// The pieces of a backup at a log index, and the barrier that has sealed it.
fn backup(index: u64) -> (Vec<Bytes>, Arc<Barrier>) {
    let barrier = Arc::new(Barrier::ephemeral(CLUSTER));
    let last = LogId { term: 1, leader: NodeId(1), index };
    let head = Head { last, membership_log_id: None, membership: Vec::new() };
    let at = Timestamp::from_millis(BEGINNING + index);
    let writer = BackupWriter::begin(&barrier, scratch::keyring(CLUSTER), head, &State::default(), None, at).unwrap();
    (writer.map(Bytes::from).collect(), barrier)
}

fn pieces(pieces: &[Bytes]) -> Pieces {
    stream::iter(pieces.to_vec()).map(Ok).boxed()
}

fn names(directory: &Path) -> Vec<String> {
    let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    names
}

#[tokio::test]
async fn a_backup_gets_its_name_once_it_was_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    let (whole, barrier) = backup(7);
    for barrier in [None, Some(barrier)] {
        let stored = place.put(pieces(&whole), barrier).await.unwrap();
        assert_eq!(stored.name.to_string(), "conclave-7f7f7f7f-e1-i7.backup");
        assert_eq!(names(directory.path()), [stored.name.to_string()]);
    }
    let listed = place.list().await.unwrap();
    let [found] = &listed[..] else { panic!("one backup") };
    assert!(found.is_whole && found.name.index == 7);
    assert_eq!(fs::read(directory.path().join(found.name.to_string())).unwrap(), whole.concat());
    assert_eq!(place.open(&found.name).await.unwrap().finish().unwrap().bytes, found.bytes);
    assert_eq!(place.header(&found.name).await.unwrap().index, 7);

    let path = directory.path().join(found.name.to_string());
    File::options().write(true).open(path).unwrap().set_len(found.bytes - 1).unwrap();
    assert!(!place.list().await.unwrap()[0].is_whole);
    place.delete(&found.name).await.unwrap();
    assert!(names(directory.path()).is_empty());
}

#[tokio::test]
async fn a_time_finds_the_last_backup_before_it() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    for index in [3, 5, 9, 20] {
        place.put(pieces(&backup(index).0), None).await.unwrap();
    }
    let names: Vec<_> = place.list().await.unwrap().into_iter().map(|found| found.name).collect();
    for (after, index) in [(2, None), (3, Some(3)), (8, Some(5)), (9, Some(9)), (99, Some(20))] {
        let last = place.last_until(&names, Timestamp::from_millis(BEGINNING + after)).await.unwrap();
        assert_eq!(last.map(|name| name.index), index, "{after}");
    }
}

#[tokio::test]
async fn copies_are_kept_by_the_age_of_the_backup_and_not_of_the_file() {
    const DAY: Duration = Duration::from_hours(24);
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    let day = |days: u32| Duration::from_millis(BEGINNING) + DAY * days;
    for days in 0..7 {
        let index = u64::try_from((DAY * days).as_millis()).unwrap();
        let stored = place.put(pieces(&backup(index).0), None).await.unwrap();
        // All of them were copied on the last day.
        let file = File::options().write(true).open(directory.path().join(stored.name.to_string())).unwrap();
        file.set_modified(UNIX_EPOCH + day(6)).unwrap();
    }
    let now = Timestamp::from_millis(day(8).as_millis().try_into().unwrap());
    let left = async |cluster, keep| place.forget(cluster, keep, &[], now).await.unwrap().len();
    assert_eq!(left(CLUSTER, DAY * 30).await, 7);
    // Another cluster whose id begins with the same digits.
    let mut other = CLUSTER;
    other.0[15] = 0;
    assert_eq!(left(other, DAY).await, 7);
    assert_eq!(left(CLUSTER, DAY * 5).await, 4);
    assert_eq!(names(directory.path()).len(), 4);
}

#[tokio::test]
async fn a_full_backup_stays_as_long_as_an_increment_that_is_not_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    for index in [1, 3, 5, 6, 7] {
        place.put(pieces(&backup(index).0), None).await.unwrap();
    }
    // A file whose header cannot be read is never deleted.
    fs::write(directory.path().join("conclave-7f7f7f7f-e1-i4-since-i3.backup"), "unreadable").unwrap();
    let left = place.forget(CLUSTER, Duration::ZERO, &[], Timestamp::from_millis(u64::MAX / 2)).await.unwrap();
    assert_eq!(left.iter().map(|found| found.name.index).collect::<Vec<_>>(), [3, 4, 5, 6, 7]);
}

#[tokio::test]
async fn nothing_is_left_of_a_backup_that_ends_early_or_is_not_whole() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    let (whole, barrier) = backup(7);
    place.put(pieces(&whole), None).await.unwrap();
    let before = fs::read(directory.path().join(&names(directory.path())[0])).unwrap();

    let broken = stream::iter([Ok(whole[0].clone()), Err("the node has stopped".to_owned())]).boxed();
    let refused = place.put(broken, None).await.unwrap_err();
    assert!(matches!(refused, PlaceError::Pieces(why) if why == "the node has stopped"));
    assert!(matches!(place.put(pieces(&whole[..whole.len() - 1]), None).await, Err(PlaceError::Backup(_))));
    assert!(matches!(place.put(pieces(&[]), None).await, Err(PlaceError::Backup(_))));
    // Whole, and sealed by another barrier.
    let (other, _) = backup(7);
    assert!(matches!(place.put(pieces(&other), Some(barrier)).await, Err(PlaceError::Backup(_))));
    assert_eq!(names(directory.path()).len(), 1);
    assert_eq!(fs::read(directory.path().join(&names(directory.path())[0])).unwrap(), before);
}

#[tokio::test]
async fn the_next_backup_removes_what_a_killed_process_has_left() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().to_owned());
    let name = BackupName { cluster: "7f7f7f7f".to_owned(), epoch: 1, index: 6, since: None };
    let [left, busy, other] =
        [format!("{name}.00000001.part"), format!("{name}.00000002.part"), "of-a-person.part".to_owned()];
    let writers = [&left, &busy, &other].map(|name| File::create(directory.path().join(name)).unwrap());
    writers[1].lock().unwrap();
    let stored = place.put(pieces(&backup(7).0), None).await.unwrap();
    assert_eq!(names(directory.path()), [busy, stored.name.to_string(), other]);
}

#[tokio::test]
async fn a_directory_that_is_not_there_is_not_made() {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::Directory(directory.path().join("not-mounted"));
    assert!(matches!(place.put(pieces(&backup(7).0), None).await, Err(PlaceError::File { .. })));
    assert!(names(directory.path()).is_empty());
}
