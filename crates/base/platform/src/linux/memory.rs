//! The memory that the machine and the control groups provide.

use std::io;
use std::path::Path;

/// Returns the smallest of the machine's memory and the limits of the process's cgroups, if any is known.
pub fn limit_bytes() -> Option<u64> {
    system_limit(&|path| std::fs::read_to_string(path).ok())
}

/// Disables transparent huge pages for this process.
pub fn disable_huge_pages() -> io::Result<()> {
    Ok(rustix::thread::disable_transparent_huge_pages(true)?)
}

type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<String>;

fn system_limit(read: ReadFile<'_>) -> Option<u64> {
    let cgroups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    cgroups.lines().filter_map(|line| cgroup_limit(line, read)).chain(physical_memory(read)).min()
}

fn physical_memory(read: ReadFile<'_>) -> Option<u64> {
    let info = read(Path::new("/proc/meminfo"))?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1_024)
}

/// Returns the limit for one line of `/proc/self/cgroup`. The limits of all ancestors apply. In a container, the root of
/// the mount is the container's own cgroup.
fn cgroup_limit(line: &str, read: ReadFile<'_>) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
    let (mount, files) = if controllers.is_empty() {
        ("/sys/fs/cgroup", &["memory.max", "memory.high"][..])
    } else if controllers.split(',').any(|controller| controller == "memory") {
        ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
    } else {
        return None;
    };
    let groups = Path::new(group.trim_start_matches('/')).ancestors();
    let paths = groups.flat_map(|group| files.iter().map(move |file| Path::new(mount).join(group).join(file)));
    paths.filter_map(|path| read(&path)?.trim().parse::<u64>().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(cgroups: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let common = [("/proc/meminfo", "MemTotal:   1000 kB\nMemFree: 1 kB\n"), ("/proc/self/cgroup", cgroups)];
        let files = [&common[..], limits].concat();
        system_limit(&|path| files.iter().find(|file| Path::new(file.0) == path).map(|file| file.1.to_owned()))
    }

    #[test]
    fn smallest_limit_applies() {
        assert_eq!(system_limit(&|_| None), None);
        assert_eq!(limit("0::/\n", &[("/sys/fs/cgroup/memory.max", "max\n")]), Some(1_024_000));
        let nested = [("/sys/fs/cgroup/a/b/memory.max", "900\n"), ("/sys/fs/cgroup/a/memory.max", "500\n")];
        assert_eq!(limit("0::/a/b\n", &nested), Some(500));
        let container = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n")];
        assert_eq!(limit("5:cpu:/\n4:memory:/docker/abc\n0::/\n", &container), Some(700));
    }
}
