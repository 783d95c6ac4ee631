//! Tests of the epoch lease and of the uptime that it records.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::advance;

use super::clock::{TestClock, now};
use crate::base::eligibility::epoch_lease::EpochLease;

const SECOND: Duration = Duration::from_secs(1);

fn lease() -> (EpochLease, Arc<TestClock>) {
    let clock = Arc::new(TestClock::default());
    (EpochLease::new(SECOND, clock.clone()), clock)
}

#[tokio::test(start_paused = true)]
async fn expired_lease_cannot_be_extended() {
    let (lease, _) = lease();
    assert!(!lease.extend() && !lease.has_lease());
    lease.renew(lease.uptime.wakeups());
    assert!(lease.extend() && lease.has_lease());
    advance(Duration::from_hours(24)).await;
    assert!(!lease.was_in_contact() && !lease.extend() && !lease.has_lease());
}

#[tokio::test(start_paused = true)]
async fn pause_voids_a_longer_lease() {
    let lease = EpochLease::new(10 * SECOND, Arc::new(TestClock::default()));
    let before = lease.uptime.wakeups();
    lease.renew(before);
    for _ in 0..10 {
        advance(SECOND).await;
        assert!(lease.has_lease());
    }
    advance(5 * SECOND).await;
    assert!(!lease.extend() && !lease.has_lease());
    lease.renew(before);
    assert!(!lease.has_lease(), "the response predates the pause");
}

#[tokio::test(start_paused = true)]
async fn only_a_jump_ahead_voids_the_lease() {
    let (lease, clock) = lease();
    let before = lease.uptime.wakeups();
    lease.renew(before);
    for ahead_ms in [1_000, -60_000] {
        clock.set_ahead_ms(ahead_ms);
        assert!(lease.extend(), "{ahead_ms}");
    }
    clock.set_ahead_ms(0);
    assert!(!lease.extend() && !lease.has_lease() && lease.was_in_contact());
    lease.renew(before);
    assert!(!lease.has_lease(), "the response predates the suspension");
    lease.renew(lease.uptime.wakeups());
    assert!(lease.has_lease());
}

#[tokio::test(start_paused = true)]
async fn uptime_excludes_pauses_and_survives_many_steps() {
    let (lease, clock) = lease();
    let covers = |moment| lease.uptime.periods().iter().any(|period| period.contains(moment));
    let running = now();
    advance(SECOND).await;
    assert!(covers(running));
    let paused = now().plus(SECOND);
    advance(60 * SECOND).await;
    assert!(!covers(paused));
    for hours in 1..100 {
        clock.set_ahead_ms(hours * 3_600_000);
        assert!(covers(running) && lease.uptime.periods().len() <= 17);
    }
}
