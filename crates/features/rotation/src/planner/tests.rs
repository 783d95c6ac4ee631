use proptest::prelude::*;

use super::*;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Limits that no test reaches.
const UNLIMITED: ConcurrencyLimits = ConcurrencyLimits { at_once: 10_000, starts: 10_000 };

fn at(ms: u64) -> Timestamp {
    Timestamp::from_millis(ms)
}

fn entry(schedule: &str, counted_from: u64) -> Entry {
    let schedule = Schedule::parse(schedule, None).unwrap();
    Entry {
        schedule: Some(Arc::new(schedule)),
        counted_from: at(counted_from),
        progress: Progress::Idle,
        rotator: "one".into(),
    }
}

fn in_progress(rotator: &str, turn: QueueClass, not_before: u64) -> Entry {
    Entry {
        schedule: None,
        counted_from: at(0),
        progress: Progress::InProgress(turn, at(not_before)),
        rotator: rotator.into(),
    }
}

impl Planner {
    /// Returns the earliest time at which a rotation may be due, ignoring concurrency limits.
    fn next_due(&self) -> Option<Timestamp> {
        self.waiting.values().filter_map(|waiting| waiting.first()).map(|(at, _)| *at).min()
    }
}

fn secrets(tasks: &[Task]) -> Vec<u64> {
    tasks.iter().map(|task| task.secret).collect()
}

#[test]
fn secret_rotates_once_within_its_window() {
    let mut planner = Planner::default();
    planner.set(1, Some(entry("rate(10 days)", 0)), at(0));
    let due = planner.next_due().unwrap();
    assert!(due >= at(10 * DAY_MS) && due < at(10 * DAY_MS + 6 * HOUR_MS), "{due:?}");
    assert_eq!(planner.plan(at(due.as_millis() - 1), UNLIMITED, |_| 1), []);
    let [task] = planner.plan(due, UNLIMITED, |_| 1)[..] else { panic!("one task") };
    assert_eq!(task.window, Some(Window { start: at(10 * DAY_MS), end: at(11 * DAY_MS) }));
    assert!(planner.running.contains_key(&1));
    assert_eq!(planner.plan(due, UNLIMITED, |_| 1), []);

    // The rotation has finished, and the next window is computed from that time.
    planner.set(1, Some(entry("rate(10 days)", due.as_millis())), due);
    planner.finished(1, due);
    assert!(planner.next_due().unwrap() >= at(20 * DAY_MS));
    planner.set(1, None, due);
    assert!(planner.entries.is_empty() && planner.next_due().is_none());
}

#[test]
fn missed_or_failed_rotation_runs_in_next_window() {
    // After two months without a leader, the secret is due immediately, in today's window.
    let mut planner = Planner::default();
    let now = at(70 * DAY_MS + 20 * HOUR_MS);
    planner.set(1, Some(entry("rate(10 days)", 0)), now);
    let [task] = planner.plan(now, UNLIMITED, |_| 1)[..] else { panic!("one task") };
    assert_eq!(task.window, Some(Window { start: at(70 * DAY_MS), end: at(71 * DAY_MS) }));

    // The rotation fails and waits until tomorrow.
    let failed = Entry { progress: Progress::Failed(now), ..entry("rate(10 days)", 0) };
    planner.set(1, Some(failed), now);
    planner.finished(1, now);
    assert_eq!(planner.plan(at(71 * DAY_MS - 1), UNLIMITED, |_| 1), []);
    let due = planner.next_due().unwrap();
    assert!(due >= at(71 * DAY_MS) && due < at(72 * DAY_MS));
    assert_eq!(secrets(&planner.plan(due, UNLIMITED, |_| 1)), [1]);

    // A cron schedule retries only on days that match it.
    let schedule = Schedule::parse("cron(0 8 1 * ? *)", Some("2h")).unwrap();
    let window = schedule.open_window(at(0), Some(at(31 * DAY_MS + 9 * HOUR_MS)), at(31 * DAY_MS + 9 * HOUR_MS));
    assert_eq!(window.unwrap().start, at(59 * DAY_MS + 8 * HOUR_MS));
}

#[test]
fn interrupted_rotations_resume_first() {
    let mut planner = Planner::default();
    for secret in 0..100 {
        planner.set(secret, Some(in_progress("one", QueueClass::Requested, 1_000 - secret)), at(0));
    }
    planner.set(200, Some(in_progress("one", QueueClass::Interrupted, 1_000)), at(0));
    planner.set(201, Some(in_progress("two", QueueClass::Interrupted, 1_000)), at(0));
    let bounds = |starts| ConcurrencyLimits { starts, ..UNLIMITED };
    assert_eq!(secrets(&planner.plan(at(1_000), bounds(0), |_| 100)), [200, 201]);
    assert!(planner.has_more(at(1_000), UNLIMITED, |_| 100));
    // The longest-waiting rotations come next.
    assert_eq!(secrets(&planner.plan(at(1_000), bounds(2), |_| 100)), [99, 98]);
    assert_eq!(planner.plan(at(1_000), bounds(0), |_| 100), []);
    assert!(!planner.has_more(at(1_000), UNLIMITED, |_| 1));
}

#[test]
fn no_queue_starves_another() {
    let mut planner = Planner::default();
    let now = at(70 * DAY_MS + 20 * HOUR_MS);
    for secret in 0..300 {
        let known = match secret / 100 {
            0 => entry("rate(10 days)", 0),
            1 => in_progress("one", QueueClass::Requested, now.as_millis() - 10),
            _ => in_progress("one", QueueClass::PartiallyApplied, now.as_millis()),
        };
        planner.set(secret, Some(known), now);
    }
    let mut started = Vec::new();
    for _ in 0..30 {
        let [task] = planner.plan(now, ConcurrencyLimits { starts: 1, ..UNLIMITED }, |_| 1_000)[..] else {
            panic!("one task")
        };
        started.push(task.secret / 100);
        // The rotation could not start its window, so the secret is due again immediately.
        planner.finished(task.secret, now);
    }
    assert_eq!(started, [2, 1, 0].repeat(10));
}

#[test]
fn concurrency_limits_are_enforced() {
    const TWENTY: ConcurrencyLimits = ConcurrencyLimits { at_once: 20, ..UNLIMITED };
    let mut planner = Planner::default();
    for secret in 0..100 {
        let rotator = if secret < 80 { "slow" } else { "fast" };
        planner.set(secret, Some(in_progress(rotator, QueueClass::Requested, 0)), at(0));
    }
    let at_once = |rotator: &str| if rotator == "slow" { 3 } else { 50 };
    let first = planner.plan(at(1), TWENTY, at_once);
    // A busy rotator does not block another one.
    assert_eq!(secrets(&first), [0, 1, 2].into_iter().chain(80..97).collect::<Vec<_>>());
    assert_eq!(planner.plan(at(1), TWENTY, at_once), []);
    planner.set(80, None, at(1));
    planner.finished(80, at(1));
    planner.finished(80, at(1));
    assert_eq!(secrets(&planner.plan(at(1), TWENTY, at_once)), [97]);
}

#[test]
fn starts_are_spread_over_window() {
    let mut planner = Planner::default();
    for secret in 0..1_000 {
        planner.set(secret, Some(entry("cron(0 8 * * ? *)", 0)), at(0));
    }
    let start = 8 * HOUR_MS;
    let quarters: Vec<usize> = (1..=4)
        .map(|quarter| planner.plan(at(start + quarter * 4 * HOUR_MS / 4), UNLIMITED, |_| 10_000).len())
        .collect();
    assert_eq!(quarters.iter().sum::<usize>(), 1_000);
    assert!(quarters.iter().all(|count| (150..350).contains(count)), "{quarters:?}");
}

#[test]
fn retries_back_off_until_window_closes() {
    let retries = Retries::default();
    let minutes = |minutes: u64| at(minutes * 60_000);
    let tries = (0..5).map(|failures| retries.next_retry(failures, minutes(10), None)).collect::<Vec<_>>();
    assert_eq!(tries, [Some(minutes(11)), Some(minutes(15)), Some(minutes(35)), None, None]);
    assert_eq!(retries.next_retry(1, minutes(10), Some(minutes(15))), None);
    assert_eq!(retries.next_retry(1, minutes(10), Some(minutes(16))), Some(minutes(15)));
}

fn schedule() -> impl Strategy<Value = Schedule> {
    let duration = proptest::option::of((1..=24_u64).prop_map(|hours| format!("{hours}h")));
    let rate = prop_oneof![
        (4..=24_000_u64).prop_map(|hours| format!("rate({hours} hours)")),
        (1..=1_000_u64).prop_map(|days| format!("rate({days} days)")),
    ];
    let days = prop_oneof![
        (1..=31_u64).prop_map(|day| format!("{day} * ?")),
        Just("L * ?".to_owned()),
        (1..=7_u64, 1..=5_u64).prop_map(|(day, week)| format!("? * {day}#{week}")),
        (1..=7_u64).prop_map(|day| format!("? * {day}L")),
        (1..=12_u64).prop_map(|month| format!("1 {month} ?")),
        Just("* * ?".to_owned()),
    ];
    let hours = prop_oneof![(0..=23_u64).prop_map(|hour| hour.to_string()), (4..=12_u64).prop_map(|n| format!("/{n}"))];
    let cron = (hours, days).prop_map(|(hours, days)| format!("cron(0 {hours} {days} *)"));
    (prop_oneof![rate, cron], duration).prop_filter_map("the window has no room", |(expression, duration)| {
        Schedule::parse(&expression, duration.as_deref()).ok()
    })
}

/// A time within a thousand years of 1970.
fn moment() -> impl Strategy<Value = u64> {
    0..1_000 * 365 * DAY_MS
}

proptest! {
    /// At any time, the open window belongs to the schedule, has not closed, and starts after both the failure and the
    /// last rotation.
    #[test]
    fn open_window_is_current_or_upcoming(
        schedule in schedule(), counted_from in moment(), later in moment(), failed in proptest::option::of(moment()),
    ) {
        let now = counted_from.saturating_add(later % (400 * DAY_MS));
        let failed = failed.map(|failed| at(counted_from + failed % (later + 1)).min(at(now)));
        let window = schedule.open_window(at(counted_from), failed, at(now)).unwrap();
        prop_assert!(window.end > at(now) && window.start > at(counted_from));
        prop_assert!(failed.is_none_or(|failed| window.start > failed));
        prop_assert!(window.end.as_millis() - window.start.as_millis() <= DAY_MS);
        // No window in between is skipped.
        let first = schedule.next_window(at(counted_from)).unwrap();
        prop_assert!(window.start >= first.start);
        if window.start > first.start {
            let before = schedule.next_window(at(window.start.as_millis() - 1));
            prop_assert!(before.is_some());
        }
    }

    /// Over years of successes, failures and cluster outages, each window has at most one rotation, and no secret is
    /// skipped while the planner runs.
    #[test]
    fn each_window_rotates_at_most_once(
        schedule in schedule(), start in moment(), steps in proptest::collection::vec((any::<bool>(), 0..40_u64), 1..60),
    ) {
        let known = Entry {
            schedule: Some(Arc::new(schedule)),
            counted_from: at(start),
            progress: Progress::Idle,
            rotator: "one".into(),
        };
        let mut planner = Planner::default();
        let mut entry = known;
        let mut now = at(start);
        let mut last = None::<Window>;
        planner.set(7, Some(entry.clone()), now);
        for (succeeds, pause_days) in steps {
            // The clock skips some days, then advances until a secret is due.
            now = at(now.as_millis() + pause_days * DAY_MS);
            let mut tasks = planner.plan(now, UNLIMITED, |_| 1);
            for _ in 0..3 {
                if tasks.is_empty() {
                    now = now.max(planner.next_due().unwrap());
                    tasks = planner.plan(now, UNLIMITED, |_| 1);
                }
            }
            let [task] = tasks[..] else { panic!("{} tasks", tasks.len()) };
            let window = task.window.unwrap();
            prop_assert!(window.start <= now && now < window.end);
            prop_assert!(last.is_none_or(|last| last.start < window.start));
            last = Some(window);
            if succeeds {
                entry = Entry { counted_from: now, progress: Progress::Idle, ..entry };
            } else {
                entry.progress = Progress::Failed(now);
            }
            planner.set(7, Some(entry.clone()), now);
            planner.finished(7, now);
        }
    }
}
