//! Decides how many client connections the thread pool serves.
//!
//! A request costs about 1.6 times as much CPU in the pool as on the main thread, so the pool helps only if the main
//! thread is saturated and other cores are free. CPU time shows both: a thread that competes for its core cannot run
//! for most of the wall-clock time. Connections move to the pool gradually, and all return once it no longer helps.

use std::time::{Duration, Instant};

use net::Overflow;
use rustix::time::{ClockId, clock_gettime};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// The main thread sheds connections while it uses at least this share of a core.
const SATURATED: f64 = 0.8;
/// A process that uses less than this share of a core fits on the main thread.
const LIGHT_LOAD: f64 = 0.6;
/// Cores are scarce if the main thread waits for one for at least this share of the time.
const CONTENDED: f64 = 0.15;
/// The number of cores that the process must use for the pool to match a saturated main thread.
const BREAK_EVEN: f64 = 1.6;
/// Connections return after this many consecutive samples in which the pool did not help.
const SAMPLES_BEFORE_RETURN: u32 = 5;
/// If cores were scarce, the pool stays unused for this many samples.
const SAMPLES_BEFORE_RETRY: u32 = 100;

/// Adjusts `overflow` to the load. Must run on the main thread.
pub(super) async fn run(overflow: Overflow) {
    let mut balancer = Balancer::default();
    let mut previous = Clocks::read();
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let current = Clocks::read();
        let before = balancer.moved_groups;
        let load = current.load_since(&previous);
        balancer.observe(load);
        if balancer.moved_groups != before {
            tracing::debug!(groups = balancer.moved_groups, ?load, "changed the thread pool's share of connections");
            overflow.set_moved_groups(balancer.moved_groups);
        }
        previous = current;
    }
}

/// The load during one sample, as fractions of its duration.
#[derive(Clone, Copy, Debug)]
struct Load {
    main_running: f64,
    /// The main thread was runnable but had no core.
    main_waiting: f64,
    /// The sum over all threads.
    process_running: f64,
}

#[derive(Debug, Default)]
struct Balancer {
    moved_groups: u8,
    unhelpful_samples: u32,
    samples_until_retry: u32,
}

impl Balancer {
    fn observe(&mut self, load: Load) {
        let lacks_cores = load.main_waiting >= CONTENDED && load.process_running < BREAK_EVEN;
        let is_unhelpful = self.moved_groups > 0 && (lacks_cores || load.process_running < LIGHT_LOAD);
        self.unhelpful_samples = if is_unhelpful { self.unhelpful_samples + 1 } else { 0 };
        if self.unhelpful_samples == SAMPLES_BEFORE_RETURN {
            let samples_until_retry = if lacks_cores { SAMPLES_BEFORE_RETRY } else { 0 };
            *self = Self { samples_until_retry, ..Self::default() };
        } else if self.samples_until_retry > 0 {
            self.samples_until_retry -= 1;
        } else if load.main_running >= SATURATED && !lacks_cores {
            self.moved_groups = Overflow::GROUPS.min(self.moved_groups + 1);
        }
    }
}

/// The cumulative times from which a [`Load`] is derived.
struct Clocks {
    at: Instant,
    main_running: Duration,
    main_waiting: Duration,
    process_running: Duration,
}

impl Clocks {
    fn read() -> Self {
        let cpu_time = |clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
        Self {
            at: Instant::now(),
            main_running: cpu_time(ClockId::ThreadCPUTime),
            main_waiting: platform::thread::run_queue_time().unwrap_or_default(),
            process_running: cpu_time(ClockId::ProcessCPUTime),
        }
    }

    fn load_since(&self, earlier: &Self) -> Load {
        let share = |now: Duration, before: Duration| now.saturating_sub(before).div_duration_f64(self.at - earlier.at);
        Load {
            main_running: share(self.main_running, earlier.main_running),
            main_waiting: share(self.main_waiting, earlier.main_waiting),
            process_running: share(self.process_running, earlier.process_running),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Load = Load { main_running: 0.1, main_waiting: 0.0, process_running: 0.2 };
    const MAIN_SATURATED: Load = Load { main_running: 0.95, main_waiting: 0.02, process_running: 1.1 };
    const SHARED_CORES: Load = Load { main_running: 0.5, main_waiting: 0.4, process_running: 0.9 };

    fn groups_after(phases: &[(Load, u32)]) -> u8 {
        let mut balancer = Balancer::default();
        for (load, samples) in phases {
            (0..*samples).for_each(|_| balancer.observe(*load));
        }
        balancer.moved_groups
    }

    #[test]
    fn pool_is_unused_at_light_load_and_on_shared_cores() {
        assert_eq!(groups_after(&[(IDLE, 100)]), 0);
        assert_eq!(groups_after(&[(SHARED_CORES, 100)]), 0);
    }

    #[test]
    fn saturated_main_thread_sheds_connections_until_it_keeps_up() {
        let relieved = Load { main_running: 0.6, main_waiting: 0.0, process_running: 1.4 };
        assert_eq!(groups_after(&[(MAIN_SATURATED, 3), (relieved, 100)]), 3);
        assert_eq!(groups_after(&[(MAIN_SATURATED, 1_000)]), Overflow::GROUPS);
    }

    #[test]
    fn pool_stays_in_use_when_it_fills_a_large_machine() {
        let full = Load { main_running: 0.7, main_waiting: 0.3, process_running: 7.5 };
        assert_eq!(groups_after(&[(MAIN_SATURATED, 8), (full, 100)]), 8);
    }

    #[test]
    fn connections_return_after_the_load_but_not_after_a_brief_stall() {
        assert_eq!(groups_after(&[(MAIN_SATURATED, 3), (IDLE, SAMPLES_BEFORE_RETURN - 1)]), 3);
        assert_eq!(groups_after(&[(MAIN_SATURATED, 3), (IDLE, SAMPLES_BEFORE_RETURN)]), 0);
        assert_eq!(groups_after(&[(MAIN_SATURATED, 3), (IDLE, SAMPLES_BEFORE_RETURN), (MAIN_SATURATED, 1)]), 1);
    }

    #[test]
    fn pool_is_retried_later_if_cores_were_scarce() {
        let retried = |samples| {
            groups_after(&[(MAIN_SATURATED, 3), (SHARED_CORES, SAMPLES_BEFORE_RETURN), (MAIN_SATURATED, samples)])
        };
        assert_eq!((retried(SAMPLES_BEFORE_RETRY), retried(SAMPLES_BEFORE_RETRY + 1)), (0, 1));
    }
}
