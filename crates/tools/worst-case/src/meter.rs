//! Measures each case's peak allocation, which is bounded, and its longest stretches of CPU time, which are only reported.

use std::cmp::Reverse;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use peak_alloc::PeakAlloc;
use rustix::time::{ClockId, clock_gettime};

use crate::isolation::assert_isolated;

/// How far one request may raise the allocated bytes. The Helm chart requests about ten times as much.
const MAX_BYTES: usize = 48 << 20;
const PASSWORD_HASH_BYTES: usize = 64 << 20;
/// The target for a stretch, in an optimized build.
const TARGET: Duration = Duration::from_millis(50);
const ROWS_PER_RANKING: usize = 8;

/// Where a stretch ran.
#[derive(Clone, Copy, Debug)]
pub enum Thread {
    Raft,
    Other,
}

/// CPU time that the current thread spends without yielding. It ends when it is dropped.
#[derive(Debug)]
pub struct Stretch {
    thread: Thread,
    started: Duration,
}

impl Stretch {
    pub fn start(thread: Thread) -> Self {
        Self { thread, started: cpu_time() }
    }
}

impl Drop for Stretch {
    fn drop(&mut self) {
        let longest = &mut longest_stretches()[self.thread as usize];
        *longest = cpu_time().saturating_sub(self.started).max(*longest);
    }
}

/// The measurements of one test.
#[derive(Debug, Default)]
pub struct Meter {
    cases: Vec<Case>,
}

#[derive(Debug)]
struct Case {
    name: String,
    bytes: usize,
    raft: Duration,
    other: Duration,
}

impl Meter {
    pub async fn measure<T>(&mut self, name: impl Into<String>, case: impl Future<Output = T>) -> T {
        assert_isolated();
        *longest_stretches() = Default::default();
        PeakAlloc.reset_peak_usage();
        let before = PeakAlloc.current_usage();
        let output = case.await;
        let bytes = PeakAlloc.peak_usage().saturating_sub(before);
        let [raft, other] = *longest_stretches();
        self.cases.push(Case { name: name.into(), bytes, raft, other });
        output
    }

    /// Deducts one password hash from the last case. Hashes are memory-hard by design, and have their own pool.
    pub fn allow_password_hash(&mut self) {
        if let Some(case) = self.cases.last_mut() {
            case.bytes = case.bytes.saturating_sub(PASSWORD_HASH_BYTES);
        }
    }

    /// Prints the worst cases.
    ///
    /// # Panics
    /// If there was no case, or one allocated too much.
    #[expect(clippy::print_stdout, reason = "the test runner captures the report")]
    pub fn finish(mut self) {
        let slow = self.cases.iter().filter(|case| case.raft.max(case.other) > TARGET).count();
        println!("{} cases, {slow} with more than {TARGET:?} of CPU time without a yield", self.cases.len());
        let rankings: [fn(&Case) -> u128; 3] =
            [|case| case.raft.as_millis(), |case| case.other.as_millis(), |case| case.bytes as u128 >> 20];
        for (unit, value) in
            ["ms on the Raft thread", "ms on another thread", "MiB allocated"].into_iter().zip(rankings)
        {
            self.cases.sort_by_key(|case| Reverse(value(case)));
            for case in self.cases.iter().take(ROWS_PER_RANKING).filter(|case| value(case) > 0) {
                println!("{:>6} {unit}: {}", value(case), case.name);
            }
        }
        assert!(!self.cases.is_empty());
        self.cases.retain(|case| case.bytes > MAX_BYTES);
        assert!(self.cases.is_empty(), "these cases allocated more than {MAX_BYTES} bytes: {:#?}", self.cases);
    }
}

/// Returns the longest stretch on each [`Thread`] during the current case.
fn longest_stretches() -> MutexGuard<'static, [Duration; 2]> {
    static LONGEST: Mutex<[Duration; 2]> = Mutex::new([Duration::ZERO; 2]);
    LONGEST.lock()
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}
