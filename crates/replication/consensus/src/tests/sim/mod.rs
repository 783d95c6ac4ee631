//! Deterministic simulation: a seed chooses a cluster, a workload and faults, and the run checks the guarantees.
//!
//! Each seed runs in its own process, on one thread and in virtual time. `determinism.c` removes the remaining sources
//! of variation, except for the TLS library's random generator, which only affects the contents of handshakes.
//! `cargo xtask sim` starts [`seeds_hold_all_guarantees`] with other seeds.

mod availability;
mod disk_monitor;
mod faults;
mod histories;
mod invariants;
mod operator;
mod rare_paths;
mod scenario;
mod standby_site;
mod workload;

use std::hash::{DefaultHasher, Hasher};
use std::path::Path;
use std::process::{Command, exit};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{env, fmt, panic, thread};

use parking_lot::Mutex;
use tasks::simulation::Host;
use tokio::time::{Instant, timeout};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use self::rare_paths::RarePaths;
use super::harness::enter_simulation;

/// The seeds to run, as `FIRST COUNT`.
const SEEDS: &str = "CONCLAVE_SIM_SEEDS";
/// `true` selects the scenario with a standby site.
const STANDBYS: &str = "CONCLAVE_SIM_STANDBYS";
/// The scratch directory of a process that runs one seed.
const DIRECTORY: &str = "CONCLAVE_SIM_DIR";
const TEST: &str = "tests::sim::seeds_hold_all_guarantees";
const FIXED_SEEDS: u64 = 10;
const FIXED_STANDBY_SEEDS: u64 = 4;
const RUN_TIMEOUT: Duration = Duration::from_mins(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scenario {
    Faults,
    StandbySite,
}

#[test]
fn seeds_hold_all_guarantees() {
    let scenario =
        if env::var(STANDBYS).is_ok_and(|value| value == "true") { Scenario::StandbySite } else { Scenario::Faults };
    if let Some(dir) = env::var_os(DIRECTORY) {
        simulate(scenario, Path::new(&dir));
    }
    let Ok(requested) = env::var(SEEDS) else {
        return assert!(run_all(scenario, 1..=FIXED_SEEDS));
    };
    let (first, count) = requested.split_once(' ').unwrap();
    let first = first.parse().unwrap();
    let count = count.parse().unwrap();
    let has_passed = if count == 1 {
        let run = Run::of(scenario, first);
        eprintln!("{}{run}", run.events);
        run.has_passed
    } else {
        run_all(scenario, (first..=u64::MAX).take(count))
    };
    exit(i32::from(!has_passed));
}

#[test]
fn standby_seeds_hold_all_guarantees() {
    assert!(run_all(Scenario::StandbySite, 1..=FIXED_STANDBY_SEEDS));
}

#[test]
fn seed_replays_exactly() {
    assert_eq!(Run::of(Scenario::Faults, 1).hash(), Run::of(Scenario::Faults, 1).hash());
}

/// Runs the seeds on all CPUs, prints a report, and returns whether all of them passed.
fn run_all(scenario: Scenario, seeds: impl Iterator<Item = u64> + Send) -> bool {
    let seeds = Mutex::new(seeds);
    let totals = Mutex::new((RarePaths::default(), 0, Vec::new()));
    let began = std::time::Instant::now();
    let faults = AtomicUsize::new(0);
    let next = || seeds.lock().next();
    let work = || {
        while let Some(run) = next().map(|seed| Run::of(scenario, seed)) {
            let (paths, passed, failed) = &mut *totals.lock();
            eprintln!("{run}");
            paths.count(&run.events);
            faults.fetch_add(run.events.matches(" inject ").count(), Ordering::Relaxed);
            if run.has_passed { *passed += 1 } else { failed.push(run.seed) }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let (paths, passed, failed) = totals.into_inner();
    eprintln!("\n{paths}\n{} faults in {:.0?}", faults.into_inner(), began.elapsed());
    eprintln!("{passed} seeds passed, and {} failed {failed:?}", failed.len());
    failed.is_empty()
}

/// The outcome of one seed.
struct Run {
    scenario: Scenario,
    seed: u64,
    has_passed: bool,
    /// Every fault, client operation and log line, with its virtual time.
    events: String,
}

impl Run {
    fn of(scenario: Scenario, seed: u64) -> Self {
        let dir = storage::scratch::directory();
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", TEST, "--nocapture", "--test-threads=1"]);
        command.env(STANDBYS, (scenario == Scenario::StandbySite).to_string());
        let output = command.env("CONCLAVE_TEST_SEED", seed.to_string()).env(DIRECTORY, dir.path()).output().unwrap();
        let mut events = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!events.is_empty(), "{TEST} did not run");
        if output.status.code().is_none() {
            events += &format!("violation: the simulation ended with {}\n", output.status);
        }
        Self { scenario, seed, has_passed: output.status.success(), events }
    }

    fn hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write(self.events.as_bytes());
        hasher.finish()
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.has_passed {
            writeln!(f, "{}", self.events.lines().find(|line| line.starts_with("violation")).unwrap_or_default())?;
            let flag = if self.scenario == Scenario::StandbySite { " --standbys" } else { "" };
            writeln!(f, "replay with: cargo xtask sim{flag} --seed {}", self.seed)?;
        }
        write!(f, "seed {} {} {:016x}", self.seed, if self.has_passed { "passed" } else { "FAILED" }, self.hash())
    }
}

/// Runs this process's seed, and writes its events to stderr.
fn simulate(scenario: Scenario, dir: &Path) -> ! {
    // A panic in any task of any node fails the run.
    panic::set_hook(Box::new(|panic| {
        eprintln!("violation: {} ({})", panic.payload_as_str().unwrap_or_default(), panic.location().unwrap());
        exit(1);
    }));
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(async {
        let filter = env::var("CONCLAVE_SIM_LOG").unwrap_or_else(|_| "consensus=debug".to_owned());
        let events = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_target(false);
        events.with_timer(TimeAndHost(Instant::now())).with_writer(std::io::stderr).init();
        enter_simulation();
        let finished = match scenario {
            Scenario::Faults => timeout(RUN_TIMEOUT, Box::pin(scenario::run(dir))).await,
            Scenario::StandbySite => timeout(RUN_TIMEOUT, Box::pin(standby_site::run(dir))).await,
        };
        finished.expect("progress: the run did not finish");
        exit(0)
    })
}

struct TimeAndHost(Instant);

impl FormatTime for TimeAndHost {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        let host = Host::current().map(|host| format!("{host:?}")).unwrap_or_default();
        write!(line, "{:8.3} {host:6}", self.0.elapsed().as_secs_f64())
    }
}
