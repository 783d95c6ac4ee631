//! Tests of a trail that is months old: expiry, copying to a new node, and verifying a recent period.

use std::collections::BTreeSet;

use types::{VerifyProgress, VerifyStep};

use super::*;
use crate::RetentionLimits;

const DAYS: u32 = 10;

/// The fixture's clock shows day 100.
const fn day(number: u32) -> Timestamp {
    Timestamp::ZERO.plus_days(number)
}

/// A node that has written one record, one archive file and one anchor on each of the days 90 to 99.
struct OldNode {
    trail: NodeTrail,
    anchors: Vec<Anchor>,
    home: TrailFixture,
}

impl OldNode {
    async fn new() -> Self {
        let mut home = TrailFixture { now: || day(90), ..TrailFixture::new() };
        let trail = home.open();
        let mut anchors = Vec::new();
        for time in (90..90 + DAYS).map(day) {
            add(&trail, [read(time.as_millis())]).await;
            anchors.push(Anchor { time, ..anchor(&trail) });
            trail.settle().await;
        }
        drop(trail);
        home.now = || day(100);
        Self { trail: home.open(), anchors, home }
    }

    fn new_peer(&self) -> (TrailFixture, NodeTrail) {
        let home = TrailFixture { now: self.home.now, ..self.home.of_peer() };
        let trail = home.open();
        let latest = *self.anchors.last().unwrap();
        trail.follow_anchors(move || vec![latest]);
        (home, trail)
    }

    fn file_of(&self, day: u32) -> PathBuf {
        self.home.audit().join(format!("archive/{:010}.trail", day - 89))
    }
}

async fn keep(trail: &NodeTrail, days: u32) {
    trail.enforce_retention(RetentionLimits { days, archive_bytes: u64::MAX });
    trail.settle().await;
}

async fn is_intact(trail: &NodeTrail, anchors: &[Anchor], days: Option<u64>) -> bool {
    let mut step = VerifyStep { id: 7, is_first: true, period: days.map(|days| Duration::from_hours(24 * days)) };
    loop {
        match trail.verify_step(step, anchors.to_vec()).await.unwrap() {
            VerifyProgress::Unfinished { .. } => step.is_first = false,
            VerifyProgress::Finished(chains) => return chains.iter().all(|chain| chain.fault.is_none()),
        }
    }
}

async fn covers(trail: &NodeTrail, period: std::ops::RangeInclusive<Timestamp>) -> Result<bool, crate::Unavailable> {
    Ok(trail.gaps(None, period).await?.is_empty())
}

fn finish_round(trail: &NodeTrail) {
    trail.finish_copy_round(trail.begin_copy_round([trail.node()].into()), &BTreeSet::new(), BTreeSet::new());
}

#[tokio::test]
async fn expired_records_go_at_once_and_never_count_as_lost() {
    let mut old = OldNode::new().await;
    keep(&old.trail, 3).await;
    until("expired files remain", async || (old.trail.archived() == 3).then_some(())).await;

    // Reopening raises the retention period to 90 days.
    drop(old.trail);
    old.trail = old.home.open();
    assert!(!old.trail.has_lost_records() && is_intact(&old.trail, &old.anchors, None).await);
    let (_home, peer) = old.new_peer();
    copy(&old.trail, &peer).await;
    peer.adopt_expiry(&old.trail.copy_status()).unwrap();
    assert!(is_intact(&peer, &old.anchors, None).await);

    drop(old.trail);
    fs::remove_file(old.home.audit().join("archive/0000000008.trail")).unwrap();
    assert!(!is_intact(&old.home.open(), &old.anchors, None).await, "a later loss is still found");
}

#[tokio::test]
async fn copied_records_expire_apart_from_new_ones() {
    let old = OldNode::new().await;
    let (mut home, peer) = old.new_peer();
    add(&peer, [read(day(100).as_millis())]).await;
    peer.settle().await;
    add(&peer, [read(day(100).as_millis())]).await;
    copy(&old.trail, &peer).await;
    peer.settle().await;
    drop(peer);
    home.now = || day(190);
    let peer = home.open();
    peer.settle().await;
    assert_eq!(found(&peer, &all()).await.len(), 2);
}

#[tokio::test]
async fn records_of_a_quiet_node_expire() {
    let mut home = TrailFixture::new();
    add(&home.open(), [read(0)]).await;
    home.now = || day(100);
    let trail = home.open();
    until("the record remains", async || found(&trail, &all()).await.is_empty().then_some(())).await;
}

#[tokio::test]
async fn partial_copy_is_never_reported_as_whole() {
    let old = OldNode::new().await;
    let (_home, peer) = old.new_peer();
    let past = day(0)..=day(100);
    peer.report_backlog();
    let step = VerifyStep { id: 1, is_first: true, period: None };
    let (searched, exported, verified) =
        tokio::join!(covers(&peer, past.clone()), peer.export(), peer.verify_step(step, Vec::new()));
    assert!(searched.is_err() && exported.is_err() && verified.is_err());
    assert_eq!(covers(&peer, day(100)..=day(101)).await, Ok(true));

    // The source becomes unreachable.
    finish_round(&peer);
    assert_eq!(covers(&peer, past.clone()).await, Ok(false));
    assert_eq!(peer.current_gaps()[0].cause, crate::GapCause::Uncopied);
    assert!(!peer.copy_status().is_complete);

    copy(&old.trail, &peer).await;
    assert_eq!(covers(&peer, past).await, Ok(true));
    assert!(peer.current_gaps().is_empty() && peer.copy_status().is_complete);
}

#[tokio::test]
async fn copying_continues_after_damage() {
    for damaged in [90, 93] {
        let old = OldNode::new().await;
        fs::write(old.file_of(damaged), "damaged").unwrap();
        let (_home, peer) = old.new_peer();
        copy(&old.trail, &peer).await;
        assert_eq!(found(&peer, &all()).await.len(), 9);
        assert_eq!(covers(&peer, day(damaged)..=day(damaged)).await, Ok(false));
        assert_eq!(covers(&peer, day(95)..=day(99)).await, Ok(true));
    }
}

#[tokio::test]
async fn recent_period_is_verified_from_its_very_start() {
    for (deleted, is_found) in [(93, false), (97, true), (98, true), (99, true)] {
        let old = OldNode::new().await;
        let file = old.file_of(deleted);
        drop(old.trail);
        fs::remove_file(file).unwrap();
        let trail = old.home.open();
        assert_eq!(is_intact(&trail, &old.anchors, Some(3)).await, !is_found, "day {deleted}");
        assert!(!is_intact(&trail, &old.anchors, None).await);
    }
}

#[tokio::test]
async fn verification_survives_expiry_but_not_a_restart() {
    let old = OldNode::new().await;
    let first = VerifyStep { id: 1, is_first: true, period: None };
    let next = VerifyStep { is_first: false, ..first };
    let progress = old.trail.verify_step(first, old.anchors.clone()).await;
    assert_eq!(progress, Ok(VerifyProgress::Unfinished { verified: 1, total: u64::from(DAYS) }));
    keep(&old.trail, 3).await;
    let chains = loop {
        if let VerifyProgress::Finished(chains) = old.trail.verify_step(next, Vec::new()).await.unwrap() {
            break chains;
        }
    };
    assert!(chains.iter().all(|chain| chain.fault.is_none()), "{chains:?}");
    assert_eq!(old.trail.verify_step(next, Vec::new()).await, Ok(VerifyProgress::Finished(chains)), "a retry");
    drop(old.trail);
    assert!(old.home.open().verify_step(next, Vec::new()).await.is_err());
}

#[tokio::test]
async fn nothing_expires_until_the_retention_is_known() {
    let home = TrailFixture { now: || Timestamp::from_millis(1_000_000).plus_days(91), ..TrailFixture::new() };
    let trail =
        NodeTrail::open_without_deleting(home.audit(), home.node, home.cluster.clone(), home.options()).unwrap();
    for number in 1..=2 {
        add(&trail, [read(number)]).await;
        trail.settle().await;
    }
    for (days, is_kept) in [(2_555, true), (90, false)] {
        trail.enforce_retention(RetentionLimits { days, archive_bytes: u64::MAX });
        trail.settle().await;
        assert_eq!(found(&trail, &all()).await.contains(&read(1)), is_kept, "{days} days");
    }
}
