//! Measures CPU, memory and disk usage of processes and of the machine, and the disk's sync latency.

use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use testkit::process::cpu_ticks;

/// Clock ticks per second in Linux's /proc.
const TICKS: f64 = 100.0;
/// Index of the sectors-written column in a block device's `stat`. The unit is 512 bytes on every device.
const WRITTEN_SECTORS: usize = 6;
const SECTOR_BYTES: u64 = 512;
/// Number of synced appends used to measure disk latency.
const SYNCS: usize = 100;
const SYNC_BYTES: usize = 4 << 10;
/// Servers are idle if together they use at most this many ticks within the window.
const IDLE_TICKS: u64 = 2;
const IDLE_WINDOW: Duration = Duration::from_millis(100);
/// How long to wait for servers to become idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Cumulative resource usage, in CPU seconds and bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    /// CPU seconds of the servers.
    pub(crate) servers: f64,
    /// CPU seconds of the load generator.
    pub(crate) generator: f64,
    /// CPU seconds of the whole machine.
    pub(crate) machine: f64,
    /// CPU seconds of the whole machine, including idle time.
    pub(crate) capacity: f64,
    /// Bytes that all processes wrote to the disk holding the clusters' files. `None` if the files are not on a block
    /// device.
    pub(crate) written: Option<u64>,
}

impl Usage {
    pub(crate) fn now(servers: &[u32]) -> Result<Self> {
        let (busy, all) = machine_ticks()?;
        Ok(Self {
            servers: total_ticks(servers)? as f64 / TICKS,
            generator: cpu_ticks(std::process::id())? as f64 / TICKS,
            machine: busy as f64 / TICKS,
            capacity: all as f64 / TICKS,
            written: written()?,
        })
    }

    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            servers: self.servers - earlier.servers,
            generator: self.generator - earlier.generator,
            machine: self.machine - earlier.machine,
            capacity: self.capacity - earlier.capacity,
            written: self.written.zip(earlier.written).map(|(now, then)| now.saturating_sub(then)),
        }
    }

    /// Returns the fraction of the machine's capacity that other processes used.
    pub(crate) fn others(self) -> f64 {
        (self.machine - self.servers - self.generator).max(0.0) / self.capacity
    }
}

/// Waits until the processes have finished their background work, or for [`IDLE_TIMEOUT`].
pub(crate) async fn wait_until_idle(pids: &[u32]) -> Result<()> {
    let began = Instant::now();
    loop {
        let before = total_ticks(pids)?;
        tokio::time::sleep(IDLE_WINDOW).await;
        if total_ticks(pids)? - before <= IDLE_TICKS || began.elapsed() >= IDLE_TIMEOUT {
            return Ok(());
        }
    }
}

/// Returns the number of CPUs available to this process.
pub(crate) fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the total resident bytes of `pids`.
pub(crate) fn resident(pids: &[u32]) -> Result<u64> {
    pids.iter().map(|pid| Ok(testkit::process::resident(*pid)? as u64)).sum()
}

/// Returns the mean of a size in the processes' status files, such as `RssAnon`, in megabytes.
pub(crate) fn mean_megabytes(pids: &[u32], field: &str) -> Result<f64> {
    let size = |pid: &u32| -> Result<f64> {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let kilobytes = proc_field(&status, field).and_then(|value| value.strip_suffix(" kB"));
        Ok(kilobytes.with_context(|| format!("the process status has no {field}"))?.parse::<f64>()? * 1024.0 / 1e6)
    };
    Ok(pids.iter().map(size).sum::<Result<f64>>()? / pids.len() as f64)
}

/// Returns the total number of open file descriptors of `pids`.
pub(crate) fn descriptors(pids: &[u32]) -> Result<usize> {
    pids.iter().map(|pid| Ok(fs::read_dir(format!("/proc/{pid}/fd"))?.count())).sum()
}

pub(crate) fn cpu_model() -> String {
    let text = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    proc_field(&text, "model name").unwrap_or("unknown model").to_owned()
}

fn proc_field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim_start().strip_prefix(':')?.trim()))
}

/// Returns the disk usage of a directory tree, in bytes. Files that disappear during the scan are skipped.
pub(crate) fn disk_usage(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))? {
        let entry = entry?;
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += if metadata.is_dir() { disk_usage(&entry.path())? } else { metadata.blocks() * SECTOR_BYTES };
    }
    Ok(bytes)
}

/// Measures the median fdatasync latency after a 4 KiB append, on the file system that holds the clusters' files.
pub(crate) fn sync_p50() -> Result<Duration> {
    let mut file = tempfile::tempfile()?;
    let mut times = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        file.write_all(&[0x5a; SYNC_BYTES])?;
        let began = Instant::now();
        file.sync_data()?;
        times.push(began.elapsed());
    }
    times.sort_unstable();
    Ok(times[SYNCS / 2])
}

/// Returns the bytes written to the disk that holds the clusters' files.
///
/// `write_bytes` in /proc/PID/io is unsuitable: if the page cache uses large folios, it counts the whole folio for
/// every write into it.
fn written() -> Result<Option<u64>> {
    let device = fs::metadata(std::env::temp_dir())?.dev();
    let major = rustix::fs::major(device);
    let minor = rustix::fs::minor(device);
    let Ok(text) = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")) else { return Ok(None) };
    let sectors = text.split_ascii_whitespace().nth(WRITTEN_SECTORS).and_then(|sectors| sectors.parse::<u64>().ok());
    Ok(sectors.map(|sectors| sectors * SECTOR_BYTES))
}

fn total_ticks(pids: &[u32]) -> Result<u64> {
    pids.iter().map(|pid| cpu_ticks(*pid).context("a server has exited")).sum()
}

/// Returns the machine's busy and total CPU ticks, from the first line of /proc/stat (see proc(5)). Busy time excludes
/// idle and iowait. Both exclude the guest times, which user time already includes.
fn machine_ticks() -> Result<(u64, u64)> {
    let text = fs::read_to_string("/proc/stat")?;
    let all = text.lines().next().and_then(|line| line.strip_prefix("cpu ")).context("/proc/stat has no CPUs")?;
    let ticks = all.split_ascii_whitespace().take(8).map(str::parse).collect::<Result<Vec<u64>, _>>()?;
    let total: u64 = ticks.iter().sum();
    let idle: u64 = ticks.iter().skip(3).take(2).sum();
    Ok((total - idle, total))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_grows() {
        let own = [std::process::id()];
        let before = Usage::now(&own).unwrap();
        let began = Instant::now();
        // The kernel updates the two counters independently, at different times.
        let grown = |used: &Usage| used.machine > 0.0 && used.servers > 0.0;
        while !grown(&Usage::now(&own).unwrap().since(before)) {
            assert!(began.elapsed() < testkit::WAIT_TIMEOUT);
        }
        assert!(resident(&own).unwrap() > 1 << 20);
        assert!(mean_megabytes(&own, "RssFile").unwrap() > 0.0);
    }

    #[test]
    fn disk_usage_includes_nested_files() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("deeper")).unwrap();
        let before = disk_usage(directory.path()).unwrap();
        let mut file = fs::File::create(directory.path().join("deeper/file")).unwrap();
        file.write_all(&[1; 100_000]).unwrap();
        file.sync_all().unwrap();
        assert!(disk_usage(directory.path()).unwrap() >= before + 100_000);
    }
}
