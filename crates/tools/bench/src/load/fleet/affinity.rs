//! Confines the nodes to one CPU and the generator to the others, so that the generator can overload the nodes.

use std::sync::Arc;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use rustix::io::Errno;
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

#[derive(Clone, Copy)]
pub(super) struct Cpus {
    nodes: CpuSet,
    generator: CpuSet,
}

impl Cpus {
    pub(super) fn split() -> Result<Self> {
        let mut generator = sched_getaffinity(None)?;
        ensure!(generator.count() >= 2, "this benchmark needs at least two CPUs");
        let first = (0..CpuSet::MAX_CPU).find(|cpu| generator.is_set(*cpu)).context("no CPU is available")?;
        generator.unset(first);
        let mut nodes = CpuSet::new();
        nodes.set(first);
        Ok(Self { nodes, generator })
    }

    pub(super) fn pin_nodes(&self, pids: &[u32]) -> Result<()> {
        pids.iter().try_for_each(|pid| pin(*pid, &self.nodes))
    }

    pub(super) fn pin_generator(&self) -> Result<()> {
        pin(std::process::id(), &self.generator)
    }

    /// Starts threads that spin on the nodes' CPU until the returned guard is dropped.
    pub(super) fn compete_with_nodes(self, threads: usize) -> Arc<()> {
        let guard = Arc::new(());
        for _ in 0..threads {
            let guard = Arc::downgrade(&guard);
            thread::spawn(move || {
                sched_setaffinity(None, &self.nodes).expect("the nodes already have this affinity");
                while guard.strong_count() > 0 {
                    std::hint::spin_loop();
                }
            });
        }
        guard
    }
}

/// Sets the affinity of every thread of a process.
fn pin(pid: u32, cpus: &CpuSet) -> Result<()> {
    // The second pass finds threads that were created during the first.
    for _ in 0..2 {
        for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
            let thread = Pid::from_raw(entry?.file_name().to_string_lossy().parse()?);
            match sched_setaffinity(thread, cpus) {
                Ok(()) | Err(Errno::SRCH) => {}
                Err(error) => return Err(error).context("cannot set the CPU affinity"),
            }
        }
    }
    Ok(())
}
