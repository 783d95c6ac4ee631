//! `--audit-since` reads no older segment, and leaves a known gap.

use std::sync::Arc;
use std::time::Duration;

use audit::backup::{Export, Omission, Position, Series};
use audit::{KNOWN_GAP, Kind, NodeTrail, OfflineVerification, Record, Trail, TrailOptions};
use backup_store::BackupDestination;
use storage::space::Reserve;
use types::VerifyProgress;

use super::*;

/// Number of incompressible records that fill a segment.
const BATCH: u64 = 400;

fn open_trail(dir: PathBuf, node: NodeId, barrier: Arc<Barrier>) -> NodeTrail {
    let options = TrailOptions {
        segment_bytes: 1 << 20,
        log_bytes: u64::MAX,
        archive_bytes: u64::MAX,
        days: 90,
        region: String::new(),
        now: || SystemClock.now(),
        retention_now: None,
        supervisor: Default::default(),
        reserve: Reserve::default(),
    };
    NodeTrail::open(dir, node, barrier, options).unwrap()
}

/// Writes two segments whose records are two hours apart, and returns the path of the older one.
async fn back_up_trail(lost: &LostCluster) -> PathBuf {
    let trail = open_trail(lost.path("trail"), NodeId(1), Arc::new(lost.barrier.up_to(1).unwrap()));
    let destination = BackupDestination::Directory(lost.path(""));
    let mut series = Series::new(&lost.barrier);
    let earlier = Timestamp::from_millis(SystemClock.now().as_millis() - 86_400_000);
    let at = earlier.plus(Duration::from_hours(2));
    for time in [earlier, at] {
        for _ in 0..BATCH {
            let noise = key_service::random::<1_024>().iter().map(|byte| char::from(b' ' + byte % 94)).collect();
            drop(
                trail
                    .add(Record { user_agent: Some(noise), ..Record::new(time, Kind::Call, "kms:Decrypt".to_owned()) }),
            );
        }
        let mut export = Export::new(trail.export().await.unwrap(), series);
        let segment = export.next_segment().unwrap().unwrap();
        destination.put_audit_file(&segment.name, segment.bytes, &Reserve::default()).await.unwrap();
        export.segment_stored();
        series = export.finish().0;
    }
    let (_, manifest) = series.manifest(&lost.barrier, &Position { epoch: 1, lineage: lost.cluster.0, index: 1, at });
    destination.put_audit_file(&manifest.name, manifest.bytes, &Reserve::default()).await.unwrap();
    lost.path("audit").join(series.segments().next().unwrap().name)
}

#[tokio::test]
async fn audit_since_reads_no_older_segment() {
    let lost = LostCluster::new();
    let keyfile = lost.operator.keyfile();
    fs::write(back_up_trail(&lost).await, "damaged").unwrap();
    for more in [&[][..], &["--audit-since", "3h"]] {
        let error = lost.restore(&lost.backup, &keyfile, more).await.err().unwrap();
        assert!(format!("{error:#}").contains(".segment: the file is damaged"), "{error:#}");
        assert!(files(&lost.path("data")).is_empty());
    }

    let (restored, created) = lost.restore(&lost.backup, &keyfile, &["--audit-since", "1h"]).await.unwrap();
    assert_eq!(created.audit.records, BATCH);
    let dir = lost.path("data/audit");
    let mut verification = OfflineVerification::open(&dir, restored.barrier.clone(), Vec::new(), 90, None).unwrap();
    let chains = loop {
        if let VerifyProgress::Finished(chains) = verification.step(&mut std::io::sink()).unwrap() {
            break chains;
        }
    };
    drop(verification);
    let faults: Vec<_> = chains.into_iter().filter_map(|chain| chain.fault).collect();
    assert!(faults.len() == 2 && faults.iter().all(|fault| fault.what.starts_with(KNOWN_GAP)), "{faults:?}");
    let trail = open_trail(dir, created.node, restored.barrier.clone());
    assert_eq!(Omission::latest(&trail).unwrap().unwrap().segments, 1);
}
