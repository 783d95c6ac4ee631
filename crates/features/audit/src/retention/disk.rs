//! Decides how large the archive may be on its disk.
//!
//! The archive grows until only the [reserve](storage::space) is free. If something else then takes the reserve, the
//! archive keeps its size, because that space may soon be returned and evicted records never are. It shrinks only by
//! what the node needs for its next writes, or to regain the reserve after an hour.
//!
//! A program that takes every freed byte could still consume the whole archive. A shortage therefore costs at most one
//! reserve, and one more for each hour that it lasts.
//!
//! Neither rule applies to the node's own growth. The limit is on the node's whole *footprint*, so whatever its other
//! files and its reserve add comes out of the archive at once.

use std::time::Duration;

/// How long another program may use the reserve, and the time in which a shortage may cost another reserve.
const GRACE: Duration = Duration::from_hours(1);

/// Sizes in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Measurement {
    /// The size of the archive, including retained records.
    pub(crate) stored: u64,
    /// The size of the node's logs and checkpoints.
    pub(crate) node: u64,
    pub(crate) free: u64,
    pub(crate) reserve: u64,
    /// The free space without which the node's next writes fail.
    pub(crate) needed: u64,
}

impl Measurement {
    /// Returns the archive size that leaves the reserve free.
    pub(crate) const fn fitting(&self) -> u64 {
        self.stored.saturating_add(self.free).saturating_sub(self.reserve)
    }

    const fn footprint(&self) -> u64 {
        self.stored + self.node + self.reserve
    }

    /// Returns the footprint that leaves `free` bytes free.
    const fn leaving(&self, free: u64) -> u64 {
        self.footprint().saturating_add(self.free).saturating_sub(free)
    }
}

/// The history of a node's footprint, from which the capacity of its archive follows.
#[derive(Debug)]
pub(crate) struct DiskLimit {
    /// The footprint before the current shortage.
    held: u64,
    /// How long the reserve has been incomplete.
    shortage: Option<Duration>,
}

impl DiskLimit {
    pub(crate) const fn new(disk: Measurement) -> Self {
        Self { held: disk.footprint(), shortage: None }
    }

    /// Returns the capacity of the archive. `elapsed` is the time since the previous measurement.
    pub(crate) fn capacity(&mut self, disk: Measurement, elapsed: Duration) -> u64 {
        self.allowed_footprint(disk, elapsed).saturating_sub(disk.node + disk.reserve)
    }

    fn allowed_footprint(&mut self, disk: Measurement, elapsed: Duration) -> u64 {
        let reserve = disk.reserve.max(disk.needed);
        let fitting = disk.leaving(reserve);
        if fitting >= self.held {
            self.held = disk.footprint().min(fitting);
        } else if self.held > disk.footprint() {
            let forgotten = u128::from(reserve) * elapsed.as_millis() / GRACE.as_millis();
            self.held = self.held.saturating_sub(u64::try_from(forgotten).unwrap_or(u64::MAX)).max(disk.footprint());
        }
        if disk.free >= reserve {
            self.shortage = None;
            return fitting;
        }
        let shortage = self.shortage.map_or(Duration::ZERO, |so_far| so_far + elapsed);
        self.shortage = Some(shortage);
        let wanted = if shortage < GRACE { disk.needed } else { reserve };
        disk.leaving(wanted).clamp(self.held.saturating_sub(reserve), self.held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESERVE: u64 = 3_600;
    const SECOND: Duration = Duration::from_secs(1);

    /// An archive on a disk, which evicts exactly down to its capacity.
    struct Disk {
        limit: DiskLimit,
        stored: u64,
        node: u64,
        free: u64,
    }

    impl Disk {
        fn new(stored: u64, free: u64) -> Self {
            let limit = DiskLimit::new(Measurement { stored, node: 0, free, reserve: RESERVE, needed: 0 });
            let mut disk = Self { limit, stored, node: 0, free };
            disk.pass(0);
            disk
        }

        fn archive(&mut self, bytes: u64) {
            self.stored += bytes;
            self.free -= bytes;
        }

        fn pass(&mut self, needed: u64) {
            let measurement =
                Measurement { stored: self.stored, node: self.node, free: self.free, reserve: RESERVE, needed };
            let evicted = self.stored.saturating_sub(self.limit.capacity(measurement, SECOND));
            self.stored -= evicted;
            self.free += evicted;
        }
    }

    #[test]
    fn archive_grows_until_only_the_reserve_is_free() {
        let mut disk = Disk::new(0, 50_000);
        for _ in 0..1_000 {
            disk.archive(700);
            disk.pass(0);
            assert!(disk.free >= RESERVE);
        }
        assert_eq!(disk.stored, 50_000 - RESERVE);
    }

    #[test]
    fn full_disk_costs_only_what_the_node_needs() {
        let mut disk = Disk::new(50_000, 10_000);
        disk.free = 0;
        for _ in 0..600 {
            disk.pass(0);
        }
        assert_eq!(disk.stored, 50_000);

        for _ in 0..600 {
            disk.pass(500);
        }
        assert_eq!(disk.stored, 49_500);

        disk.archive(200);
        disk.pass(500);
        assert_eq!(disk.stored, 49_500);

        disk.free += 10_000;
        disk.archive(2_000);
        disk.pass(500);
        assert_eq!(disk.stored, 51_500);
    }

    #[test]
    fn lasting_shortage_ends_after_an_hour() {
        let mut disk = Disk::new(50_000, 10_000);
        disk.free = 1_000;
        for _ in 0..3_500 {
            disk.pass(0);
        }
        assert_eq!(disk.stored, 50_000);

        for _ in 0..200 {
            disk.pass(0);
        }
        assert_eq!(disk.free, RESERVE);
    }

    #[test]
    fn runaway_program_costs_one_reserve_an_hour() {
        let mut disk = Disk::new(50_000, 10_000);
        for hours in 1..=3 {
            for _ in 0..3_600 {
                disk.free = 0;
                disk.pass(500);
            }
            assert!(disk.stored >= 50_000 - (hours + 1) * RESERVE, "{} after {hours} hours", disk.stored);
        }
    }

    #[test]
    fn own_growth_evicts_at_once_and_without_a_limit() {
        for free in [RESERVE, 1_000] {
            let mut disk = Disk::new(50_000, RESERVE);
            disk.free = free;
            for _ in 0..80 {
                disk.node += 500;
                disk.free -= 500;
                disk.pass(0);
                assert_eq!(disk.free, free);
            }
            assert_eq!(disk.stored, 10_000);
        }
    }
}
