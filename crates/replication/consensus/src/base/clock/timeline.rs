//! Decides which time a node believes.
//!
//! A clock is represented by its *offset*: its time minus this node's monotonic uptime, in milliseconds. The offset of
//! a steady clock is constant. The *shared* offset is that of a quorum of system clocks. The *settled* one obeys these
//! rules, in order of precedence:
//!
//! 1. Small changes of the system clock are followed at once.
//! 2. A jump is accepted after a quorum of system clocks has agreed on it for [`SETTLE`]. This covers a correction, and
//!    a virtual machine that was suspended.
//! 3. A node that disagrees with a quorum of settled clocks takes their time. This covers a start with a wrong clock.
//!
//! An accepted jump may still be an error. The previous offset therefore stays *trusted* during a probation, so that
//! nothing is deleted early and a return to it is recognized.

use types::limits;

const MINUTE: i64 = 60_000;
const DAY: i64 = 24 * 60 * MINUTE;

const SETTLE: i64 = MINUTE;
/// The probation after a start, and after a jump of up to [`SMALL_JUMP`].
const SHORT_PROBATION: i64 = DAY;
const SMALL_JUMP: i64 = 60 * MINUTE;
/// The probation after a larger jump equals the longest recovery window. A window that began just before a real jump was
/// accepted then still lasts its full length.
const LONG_PROBATION: i64 = 90 * DAY;
/// The longest downtime that does not delay deletions. A start with a wrong clock looks like downtime.
const SHORT_DOWNTIME: i64 = DAY;
/// A clock that jumps back to at most this much after the trusted time has been corrected. It allows for a reboot.
const RETURN_MARGIN: i64 = 10 * MINUTE;
/// A time further than this before the trusted one is shared only once it has settled. Audit records with such a date
/// could count as expired.
const MAX_SHARED_SETBACK: i64 = DAY / 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct PeerOffsets {
    pub(super) system: i64,
    pub(super) settled: i64,
}

/// A probation that delays deletions, in a form that survives a restart. Both fields are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Probation {
    pub(super) trusted_time: i64,
    pub(super) remaining: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClockStatus {
    Uncompared,
    /// No quorum has agreed on a time since startup.
    Disputed,
    Confirmed,
}

#[derive(Debug)]
pub(super) struct Timeline {
    shared: i64,
    /// This node's system clock when a quorum last shared a time.
    judged_system: Option<i64>,
    is_sole_voter: bool,
    settled: i64,
    system: i64,
    trusted: i64,
    status: ClockStatus,
    /// The uptime since which a quorum has agreed with the system clock.
    supported_since: Option<i64>,
    /// The uptime until which `trusted` is retained.
    probation_ends: i64,
    delays_deletions: bool,
}

impl Timeline {
    pub(super) const fn new(system: i64) -> Self {
        Self {
            shared: system,
            judged_system: None,
            is_sole_voter: false,
            settled: system,
            system,
            trusted: system,
            status: ClockStatus::Uncompared,
            supported_since: None,
            probation_ends: 0,
            delays_deletions: false,
        }
    }

    pub(super) const fn shared(&self) -> i64 {
        self.shared
    }

    pub(super) const fn settled(&self) -> i64 {
        self.settled
    }

    pub(super) fn latest(&self) -> i64 {
        let is_judged = self.judged_system.is_some_and(|judged| agree(judged, self.system));
        if is_judged { self.shared } else { self.shared.max(self.system) }
    }

    pub(super) fn earliest(&self) -> i64 {
        let earliest = self.settled.min(self.system);
        if self.delays_deletions || self.status != ClockStatus::Confirmed {
            earliest.min(self.trusted)
        } else {
            earliest
        }
    }

    pub(super) const fn ignored_jump(&self) -> i64 {
        self.system.saturating_sub(self.settled)
    }

    pub(super) fn is_compared(&self) -> bool {
        self.status != ClockStatus::Uncompared
    }

    pub(super) fn is_consistent_with_history(&self) -> bool {
        self.is_near_trusted(self.settled)
    }

    pub(super) fn probation(&self, uptime: i64) -> Option<Probation> {
        let trusted_time = self.trusted.saturating_add(uptime);
        let remaining = self.probation_ends - uptime;
        self.delays_deletions.then_some(Probation { trusted_time, remaining })
    }

    /// Downtime cannot be measured, so it is treated like an accepted jump.
    pub(super) fn resume_from(&mut self, log_time: i64, unfinished: Option<Probation>, uptime: i64) {
        self.trusted = log_time;
        self.probation_ends = uptime + SHORT_PROBATION;
        self.delays_deletions = self.settled.saturating_sub(log_time) > SHORT_DOWNTIME;
        if let Some(Probation { trusted_time, remaining }) = unfinished {
            let min = if self.delays_deletions { SHORT_PROBATION } else { 0 };
            self.trusted = log_time.min(trusted_time.saturating_sub(uptime));
            self.probation_ends = uptime + remaining.clamp(min, LONG_PROBATION);
            self.delays_deletions = true;
        }
    }

    pub(super) fn observe_system(&mut self, system: i64) {
        if !agree(system, self.system) {
            self.supported_since = None;
        }
        if agree(system, self.settled) {
            self.settled = system;
        }
        if agree(system, self.shared) || self.is_sole_voter && self.may_share(system) {
            self.shared = system;
        }
        self.system = system;
    }

    pub(super) fn compare(&mut self, peers: &[Option<PeerOffsets>], log_time: i64, uptime: i64) {
        let own = PeerOffsets { system: self.system, settled: self.settled };
        let clocks: Vec<_> = [own].into_iter().chain(peers.iter().flatten().copied()).collect();
        let voters = peers.len() + 1;
        let systems = || clocks.iter().map(|clock| clock.system);
        let is_shared = |offset: &i64| systems().filter(|other| agree(*other, *offset)).count() * 2 > voters;
        // Half of the voters can be enough to lead during a membership change.
        if clocks.len() * 2 >= voters && (clocks.len() > 1 || voters == 1) {
            self.settle(&clocks, voters, is_shared(&own.system), log_time, uptime);
        }
        let shared = systems().find(is_shared).filter(|offset| self.may_share(*offset));
        self.shared = shared.filter(|offset| !agree(*offset, self.settled)).unwrap_or(self.settled);
        self.judged_system = shared.map(|_| self.system);
        self.is_sole_voter = voters == 1;
    }

    const fn may_share(&self, offset: i64) -> bool {
        offset >= self.trusted.saturating_sub(MAX_SHARED_SETBACK)
    }

    /// `is_supported` says whether a quorum agrees with this node's system clock.
    fn settle(&mut self, clocks: &[PeerOffsets], voters: usize, is_supported: bool, log_time: i64, uptime: i64) {
        let since = if self.has_returned() { uptime - SETTLE } else { self.supported_since.unwrap_or(uptime) };
        self.supported_since = is_supported.then_some(since);
        let has_settled = is_supported && uptime - since >= SETTLE;

        let settled = || clocks.iter().map(|clock| clock.settled);
        let has_quorum = |offset: &i64| settled().filter(|other| agree(*other, *offset)).count() * 2 > voters;
        if let Some(agreed) = has_settled.then_some(self.system).or_else(|| settled().find(has_quorum)) {
            self.accept(agreed, uptime);
            self.status = ClockStatus::Confirmed;
        } else if self.status != ClockStatus::Confirmed {
            // Too early a time only pauses log time, whereas too late a time would advance it.
            let possible = settled().filter(|offset| is_not_before(*offset, log_time));
            self.accept(possible.min().unwrap_or(self.settled), uptime);
            self.status = ClockStatus::Disputed;
        }
        let is_over = uptime >= self.probation_ends || is_not_before(self.trusted, self.settled);
        if is_over && is_not_before(self.settled, log_time) {
            self.trusted = self.settled;
            self.delays_deletions = false;
        }
    }

    /// Returns whether the system clock has undone a large jump. Such a correction need not settle.
    fn has_returned(&self) -> bool {
        self.is_near_trusted(self.system) && self.ignored_jump() < -2 * RETURN_MARGIN
    }

    fn is_near_trusted(&self, offset: i64) -> bool {
        is_not_before(offset, self.trusted) && offset.saturating_sub(self.trusted) <= RETURN_MARGIN
    }

    fn accept(&mut self, offset: i64, uptime: i64) {
        let jump = offset.saturating_sub(self.settled);
        if jump > 0 {
            let probation = if jump > SMALL_JUMP { LONG_PROBATION } else { SHORT_PROBATION };
            self.probation_ends = self.probation_ends.max(uptime + probation);
            self.delays_deletions = true;
        }
        self.settled = offset;
    }
}

fn agree(one: i64, other: i64) -> bool {
    u128::from(one.abs_diff(other)) <= limits::PURGE_CLOCK_SKEW.as_millis()
}

fn is_not_before(one: i64, other: i64) -> bool {
    one >= other || agree(one, other)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECADE: i64 = 3_650 * DAY;

    /// Nodes whose correct offset is zero. The first one leads.
    struct Nodes {
        running: Vec<Timeline>,
        down: usize,
        uptime: i64,
        log_time: i64,
    }

    impl Nodes {
        fn start(clocks: &[i64], down: usize) -> Self {
            let mut running: Vec<_> = clocks.iter().copied().map(Timeline::new).collect();
            for node in running.iter_mut() {
                node.resume_from(0, None, 0);
            }
            let mut nodes = Self { running, down, uptime: 0, log_time: 0 };
            nodes.run(clocks, 1);
            nodes
        }

        /// Runs with the given system clocks, and returns the offsets that the nodes believe.
        fn run(&mut self, clocks: &[i64], seconds: u32) -> Vec<i64> {
            self.running.iter_mut().zip(clocks).for_each(|(node, clock)| node.observe_system(*clock));
            for _ in 0..seconds {
                self.uptime += 1_000;
                (0..clocks.len()).for_each(|at| self.compare(at));
                self.log_time = self.log_time.max(self.running[0].settled + self.uptime);
            }
            self.running.iter().map(Timeline::settled).collect()
        }

        fn compare(&mut self, at: usize) {
            let offsets = |node: &Timeline| Some(PeerOffsets { system: node.system, settled: node.settled });
            let mut peers: Vec<_> = self.running.iter().map(offsets).chain(vec![None; self.down]).collect();
            peers.remove(at);
            self.running[at].compare(&peers, self.log_time - self.uptime, self.uptime);
        }
    }

    #[test]
    fn brief_jump_of_all_clocks_is_ignored() {
        for (size, jump) in [(1, DECADE), (1, -DECADE), (2, MINUTE), (3, DECADE), (5, -DAY)] {
            let right = vec![0; size];
            let wrong = vec![jump; size];
            let mut nodes = Nodes::start(&right, 0);
            for _ in 0..3 {
                assert_eq!(nodes.run(&right, 100), right);
                assert_eq!(nodes.run(&wrong, 50), right);
                assert_eq!((nodes.running[0].earliest(), nodes.running[0].ignored_jump()), (jump.min(0), jump));
            }
        }
    }

    #[test]
    fn time_of_a_quorum_is_shared_at_once() {
        let hours = 8 * 60 * MINUTE;
        for (clocks, shared) in [
            (vec![DECADE], DECADE),
            (vec![hours; 3], hours),
            (vec![0, -hours, -hours], -hours),
            (vec![hours, 0, 0], 0),
            (vec![-hours, 0, 0], 0),
            (vec![-DECADE; 3], 0),
        ] {
            let right = vec![0; clocks.len()];
            let mut nodes = Nodes::start(&right, 0);
            nodes.run(&clocks, 1);
            assert!(nodes.running.iter().all(|node| [node.shared, node.latest()] == [shared; 2]), "{clocks:?}");
            nodes.run(&right, 1);
            assert!(nodes.running.iter().all(|node| [node.shared, node.latest()] == [0; 2]), "{clocks:?}");
        }
    }

    #[test]
    fn woken_node_accepts_no_expired_credential() {
        for (size, shared) in [(1, DAY), (3, 0)] {
            let node = &mut Nodes::start(&vec![0; size], 0).running[0];
            node.observe_system(DAY);
            assert_eq!((node.shared, node.latest()), (shared, DAY));
        }
    }

    #[test]
    fn minority_is_never_believed() {
        assert_eq!(Nodes::start(&[0; 3], 0).run(&[DECADE, 0, 0], 1_000), [0; 3]);
        assert_eq!(Nodes::start(&[0; 2], 1).run(&[DECADE, 0], 1_000), [0; 2]);
    }

    #[test]
    fn leader_that_starts_wrong_takes_time_from_peers() {
        for error in [DECADE, -DECADE] {
            for (clocks, down) in
                [(vec![error, 0, 0], 0), (vec![error, 0], 1), (vec![error, 0], 0), (vec![0, error], 1)]
            {
                let mut nodes = Nodes::start(&clocks, down);
                assert_eq!(nodes.run(&clocks, 100), vec![0; clocks.len()]);
                assert_eq!(nodes.log_time, nodes.uptime);
            }
        }
        assert!(!Nodes::start(&[DECADE], 2).running[0].is_compared());
    }

    #[test]
    fn lasting_jump_is_followed_before_it_deletes() {
        let mut nodes = Nodes::start(&[0; 3], 0);
        let resumed = [8 * DAY; 3];
        assert_eq!(nodes.run(&resumed, 62), resumed);
        for (days, earliest) in [(89, 0), (1, 8 * DAY)] {
            nodes.uptime += days * DAY;
            nodes.run(&resumed, 1);
            assert_eq!(nodes.running[0].earliest(), earliest);
        }
    }

    #[test]
    fn restart_continues_probation() {
        let mut nodes = Nodes::start(&[0], 0);
        assert_eq!(nodes.run(&[DECADE], 62), [DECADE]);
        let unfinished = nodes.running[0].probation(nodes.uptime);
        nodes.running[0] = Timeline::new(DECADE);
        nodes.running[0].resume_from(DECADE, unfinished, nodes.uptime);
        nodes.run(&[DECADE], 100);
        assert_eq!(nodes.running[0].earliest(), 0);
        assert_eq!(nodes.run(&[0], 1), [0]);
        assert!(nodes.running[0].is_consistent_with_history());
    }

    #[test]
    fn step_back_into_downtime_is_not_a_correction() {
        let mut nodes = Nodes::start(&[30 * DAY], 0);
        assert_eq!(nodes.run(&[27 * DAY], 62), [27 * DAY]);
        assert!(!nodes.running[0].is_consistent_with_history());
    }

    #[test]
    fn long_downtime_delays_deletions_by_a_day() {
        for (downtime, earliest) in [(DAY, DAY), (8 * DAY, 0), (DECADE, 0)] {
            let mut nodes = Nodes::start(&[downtime], 0);
            assert_eq!((nodes.running[0].settled, nodes.running[0].earliest()), (downtime, earliest));
            nodes.uptime += DAY;
            nodes.run(&[downtime], 1);
            assert_eq!(nodes.running[0].earliest(), downtime);
        }
    }

    #[test]
    fn correction_is_distinguished_from_clock_in_the_past() {
        let mut nodes = Nodes::start(&[DECADE; 3], 0);
        assert_eq!(nodes.run(&[0; 3], 1), [0; 3]);
        assert!(nodes.running[0].is_consistent_with_history());

        let mut nodes = Nodes::start(&[0], 0);
        assert_eq!(nodes.run(&[-DAY], 62), [-DAY]);
        assert!(!nodes.running[0].is_consistent_with_history());
    }
}
