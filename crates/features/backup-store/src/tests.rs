use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use key_service::Barrier;
use state::State;
use storage::backup::{BackupWriter, FullBackup};
use storage::log::LogId;
use storage::space::{NodeNeeds, Reserve};
use storage::{Head, scratch};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use types::{ClusterId, NodeId, Timestamp};

use crate::{BackupChunks, BackupDestination, BackupName, Bucket, DestinationError, History, Meter, S3ClientOptions};

const CLUSTER: ClusterId = ClusterId([0x7f; 16]);

/// Time of the backup at index 0. Each log entry adds one millisecond.
const START_TIME_MS: u64 = 1_700_000_000_000;

/// Returns the chunks of a backup at a log index, and the barrier that encrypted it.
fn backup(index: u64) -> (Vec<Bytes>, Arc<Barrier>) {
    backup_since(index, None)
}

/// Like [`backup`], but incremental if `since` is the index of a full backup.
fn backup_since(index: u64, since: Option<u64>) -> (Vec<Bytes>, Arc<Barrier>) {
    let full = since.map(|index| FullBackup { index, state: State::default() });
    let barrier = Arc::new(Barrier::ephemeral(CLUSTER));
    let last = LogId { term: 1, leader: NodeId(1), index };
    let head = Head { last, membership_log_id: None, membership: Vec::new() };
    let at = Timestamp::from_millis(START_TIME_MS + index);
    let writer =
        BackupWriter::begin(&barrier, scratch::keyring(CLUSTER), head, &State::default(), full.as_ref(), at, None)
            .unwrap();
    (writer.map(Bytes::from).collect(), barrier)
}

fn pieces(chunks: &[Bytes]) -> BackupChunks {
    stream::iter(chunks.to_vec()).map(Ok).boxed()
}

fn names(directory: &Path) -> Vec<String> {
    let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    names
}

#[tokio::test]
async fn backup_is_named_after_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let (whole, barrier) = backup(7);
    for barrier in [None, Some(barrier)] {
        let stored = destination.put(pieces(&whole), barrier, &Reserve::default()).await.unwrap();
        assert_eq!(stored.name.to_string(), "conclave-7f7f7f7f-e1-i7.backup");
        assert_eq!(names(directory.path()), [stored.name.to_string()]);
    }
    let listed = destination.list().await.unwrap().backups;
    let [found] = &listed[..] else { panic!("one backup") };
    assert!(found.is_whole && found.name.index == 7);
    assert_eq!(fs::read(directory.path().join(found.name.to_string())).unwrap(), whole.concat());
    let meter = Meter::default();
    assert_eq!(destination.open(&found.file, &meter).await.unwrap().finish().unwrap().bytes, found.bytes);
    assert_eq!((meter.done(), meter.total()), (found.bytes, Some(found.bytes)));

    let path = directory.path().join(found.name.to_string());
    File::options().write(true).open(path).unwrap().set_len(found.bytes - 1).unwrap();
    assert!(!destination.list().await.unwrap().backups[0].is_whole);
    destination.delete(&found.name).await.unwrap();
    assert!(names(directory.path()).is_empty());
}

#[tokio::test]
async fn backups_are_identified_by_their_headers() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let write = |name: &str, content: &[u8]| fs::write(directory.path().join(name), content).unwrap();
    write("conclave-7f7f7f7f-e1-i99.backup", &backup(3).0.concat());
    write("monday", &backup(5).0.concat());
    write("increment", &backup_since(8, Some(5)).0.concat());
    // This file takes the name of the full backup that the incremental backup depends on.
    write("conclave-7f7f7f7f-e1-i5.backup", &backup(4).0.concat());
    write("conclave-7f7f7f7f-e1-i9.backup.0123abcd.part", &backup(9).0.concat());
    write("conclave.toml", b"[node]");
    fs::create_dir(directory.path().join("audit")).unwrap();

    let listing = destination.list().await.unwrap();
    assert_eq!(listing.backups.iter().map(|found| found.name.index).collect::<Vec<_>>(), [3, 4, 5, 8]);
    assert_eq!(listing.problem_summary(), None);
    let open = async || destination.open(Path::new("increment"), &Meter::default()).await;
    open().await.unwrap().finish().unwrap();
    fs::remove_file(directory.path().join("monday")).unwrap();
    assert!(matches!(open().await, Err(DestinationError::MissingFullBackup(..))));
}

/// Serves a read-only bucket with these objects under `prod/`. Reading an object without content is denied.
async fn bucket(objects: Vec<(&'static str, Option<Vec<u8>>)>) -> BackupDestination {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let store = S3ClientOptions {
        endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
        ..S3ClientOptions::default()
    };
    let entry = |(name, content): &(&str, Option<Vec<u8>>)| {
        let size = content.as_ref().map_or(1, Vec::len);
        let time = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
        format!("<Contents><Key>prod/{name}</Key>{time}<Size>{size}</Size></Contents>")
    };
    let listing = format!("<ListBucketResult>{}</ListBucketResult>", objects.iter().map(entry).collect::<String>());
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let (status, body) = match objects.iter().find(|(name, _)| head.contains(&format!("/prod/{name} "))) {
                Some((_, Some(content))) => (200, &content[..]),
                Some((_, None)) => (403, &b""[..]),
                None => (200, listing.as_bytes()),
            };
            let head = format!("HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
        }
    });
    BackupDestination::Bucket(Arc::new(Bucket::new("s3://bucket/prod", &store, None, Arc::new(|_, _| true)).unwrap()))
}

#[tokio::test]
async fn objects_are_identified_by_their_headers() {
    let destination = bucket(vec![
        ("monday", Some(backup(5).0.concat())),
        ("increment", Some(backup_since(8, Some(5)).0.concat())),
        ("conclave-7f7f7f7f-e1-i5.backup", Some(backup(4).0.concat())),
        ("conclave.toml", Some(b"[node]".to_vec())),
        ("audit/segment", None),
        ("denied", None),
    ])
    .await;
    // The second listing uses cached headers.
    for _ in 0..2 {
        let listing = destination.list().await.unwrap();
        assert_eq!(listing.backups.iter().map(|found| found.name.index).collect::<Vec<_>>(), [4, 5, 8]);
        let [denied] = &listing.problems[..] else { panic!("{listing:?}") };
        assert!(denied.file == Path::new("denied") && denied.error.contains("403"), "{denied}");
    }
    let increment = destination.open(Path::new("increment"), &Meter::default()).await.unwrap();
    tasks::blocking(move || increment.finish()).await.unwrap().unwrap();
}

#[tokio::test]
async fn unreadable_files_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    symlink(path("not-mounted/newest"), path("dangling")).unwrap();
    fs::write(path("emptied.backup"), "").unwrap();
    fs::write(path("half-a-header"), &backup(3).0[0][..20]).unwrap();
    let listing = BackupDestination::Directory(directory.path().to_owned()).list_of(CLUSTER).await.unwrap();
    let problems: Vec<String> = listing.problems.iter().map(ToString::to_string).collect();
    let expected =
        [("dangling", "No such file"), ("emptied.backup", "not a backup"), ("half-a-header", "is truncated")];
    assert_eq!(problems.len(), expected.len(), "{problems:?}");
    for (problem, (file, error)) in problems.iter().zip(expected) {
        assert!(problem.starts_with(file) && problem.contains(error), "{problem}");
    }
}

#[tokio::test]
async fn retention_keeps_renamed_files_and_dependencies() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    for index in [1, 2, 4, 7, 8, 9] {
        destination.put(pieces(&backup(index).0), None, &Reserve::default()).await.unwrap();
    }
    let renamed = [("copy.backup", 1, None), ("increment", 3, Some(2)), ("conclave-7f7f7f7f-e1-i5.backup", 6, None)];
    for (name, index, since) in renamed {
        fs::write(directory.path().join(name), backup_since(index, since).0.concat()).unwrap();
    }
    let left = destination
        .prune(&History::of(&State::default(), CLUSTER), Duration::ZERO, &[], Timestamp::from_millis(u64::MAX / 2))
        .await
        .unwrap();
    assert_eq!(left, destination.list().await.unwrap());
    assert_eq!(left.backups.iter().map(|found| found.name.index).collect::<Vec<_>>(), [1, 2, 3, 6, 7, 8, 9]);
    assert_eq!(left.backups[0].file, Path::new("copy.backup"));
}

#[tokio::test]
async fn retention_uses_backup_time_not_mtime() {
    const DAY: Duration = Duration::from_hours(24);
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let day = |days: u32| Duration::from_millis(START_TIME_MS) + DAY * days;
    for days in 0..7 {
        let index = u64::try_from((DAY * days).as_millis()).unwrap();
        let stored = destination.put(pieces(&backup(index).0), None, &Reserve::default()).await.unwrap();
        // All of them were copied on the last day.
        let file = File::options().write(true).open(directory.path().join(stored.name.to_string())).unwrap();
        file.set_modified(UNIX_EPOCH + day(6)).unwrap();
    }
    let now = Timestamp::from_millis(day(8).as_millis().try_into().unwrap());
    let left = async |cluster, keep| {
        destination.prune(&History::of(&State::default(), cluster), keep, &[], now).await.unwrap().backups.len()
    };
    assert_eq!(left(CLUSTER, DAY * 30).await, 7);
    // Another cluster whose ID starts with the same digits.
    let mut other = CLUSTER;
    other.0[15] = 0;
    assert_eq!((left(other, DAY).await, names(directory.path()).len()), (0, 7));
    assert_eq!(left(CLUSTER, DAY * 5).await, 4);
    assert_eq!(names(directory.path()).len(), 4);
}

#[tokio::test]
async fn undeleted_incremental_backup_pins_full() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    for index in [1, 3, 5, 6, 7] {
        destination.put(pieces(&backup(index).0), None, &Reserve::default()).await.unwrap();
    }
    // A file whose header cannot be read is never deleted.
    fs::write(directory.path().join("conclave-7f7f7f7f-e1-i4-since-i3.backup"), "unreadable").unwrap();
    let left = destination
        .prune(&History::of(&State::default(), CLUSTER), Duration::ZERO, &[], Timestamp::from_millis(u64::MAX / 2))
        .await
        .unwrap();
    assert_eq!(left.backups.iter().map(|found| found.name.index).collect::<Vec<_>>(), [3, 5, 6, 7]);
    assert_eq!((left.problems.len(), names(directory.path()).len()), (1, 5));
}

#[tokio::test]
async fn failed_backup_leaves_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let (whole, barrier) = backup(7);
    destination.put(pieces(&whole), None, &Reserve::default()).await.unwrap();
    let before = fs::read(directory.path().join(&names(directory.path())[0])).unwrap();

    let broken = stream::iter([Ok(whole[0].clone()), Err("the node has stopped".to_owned())]).boxed();
    let rejected = destination.put(broken, None, &Reserve::default()).await.unwrap_err();
    assert!(matches!(rejected, DestinationError::SourceFailed(why) if why == "the node has stopped"));
    assert!(matches!(
        destination.put(pieces(&whole[..whole.len() - 1]), None, &Reserve::default()).await,
        Err(DestinationError::Backup(_))
    ));
    assert!(matches!(destination.put(pieces(&[]), None, &Reserve::default()).await, Err(DestinationError::Backup(_))));
    // Complete, but encrypted with a different barrier key.
    let (other, _) = backup(7);
    assert!(matches!(
        destination.put(pieces(&other), Some(barrier), &Reserve::default()).await,
        Err(DestinationError::Backup(_))
    ));
    assert_eq!(names(directory.path()).len(), 1);
    assert_eq!(fs::read(directory.path().join(&names(directory.path())[0])).unwrap(), before);
}

#[tokio::test]
async fn next_backup_removes_abandoned_partial_files() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let name = BackupName { cluster: "7f7f7f7f".to_owned(), epoch: 1, index: 6, since: None };
    let [left, busy, other] =
        [format!("{name}.00000001.part"), format!("{name}.00000002.part"), "of-a-person.part".to_owned()];
    let writers = [&left, &busy, &other].map(|name| File::create(directory.path().join(name)).unwrap());
    writers[1].lock().unwrap();
    let stored = destination.put(pieces(&backup(7).0), None, &Reserve::default()).await.unwrap();
    assert_eq!(names(directory.path()), [busy, stored.name.to_string(), other]);
}

#[tokio::test]
async fn missing_directory_is_not_created() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().join("not-mounted"));
    assert!(matches!(
        destination.put(pieces(&backup(7).0), None, &Reserve::default()).await,
        Err(DestinationError::File { .. })
    ));
    assert!(names(directory.path()).is_empty());
}

#[tokio::test]
async fn writes_to_a_directory_leave_the_reserve() {
    let directory = tempfile::tempdir().unwrap();
    let destination = BackupDestination::Directory(directory.path().to_owned());
    let reserve = Reserve::default();
    reserve.set_node_needs(directory.path(), NodeNeeds { minimum: 1 << 60, growth: 0 }).unwrap();

    let of_backup = destination.put(pieces(&backup(7).0), None, &reserve).await.unwrap_err();
    let of_audit_file = destination.put_audit_file("a", Bytes::from_static(b"abc"), &reserve).await.unwrap_err();

    for error in [of_backup.with_causes(), of_audit_file.with_causes()] {
        assert!(error.contains("except for a reserve"), "{error}");
    }
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}
