//! Seeded fault plans.
//!
//! A plan refers to nodes by rank, because the identity of the leader at the time of a fault depends on timing, not on
//! the seed.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use fastrand::Rng;

use super::FaultKind;
use crate::machine::{DiskCalls, DiskFault};

/// How long a fault lasts, from about one election to several.
const HOLD_MS: Range<u64> = 600..2_600;
/// How long the cluster is left alone before a fault.
const QUIET_MS: Range<u64> = 400..1_100;
/// The one-way latency of a delayed link. The upper end exceeds the default election timeout.
const DELAY_MS: Range<u64> = 30..500;
/// How long a suspension lasts: longer than the difference between two clocks that the nodes ignore.
const SUSPENSION_MS: Range<u64> = 6_000..9_000;
/// How often a suspension affects all nodes, as on a laptop.
const SUSPEND_ALL_PERCENT: u8 = 30;
/// How much longer the calls to one slow disk take.
const DISK_DELAY_MS: Range<u64> = 2_000..3_000;
/// How much longer syncs take if all disks are slow. Storing a vote then takes longer than the election timeout.
const SHARED_DISK_DELAY_MS: Range<u64> = 350..500;
const DISK_CALLS: [DiskCalls; 3] = [DiskCalls::Syncs, DiskCalls::Writes, DiskCalls::All];
/// Clock steps in seconds: within the tolerance of signatures, beyond it, and beyond the validity of certificates. A
/// step back stays within the 90 days that an audit search covers.
const CLOCK_OFFSETS: [i64; 6] = [600, -600, 7_200, -7_200, 3_650 * 86_400, -30 * 86_400];
/// How often a fault targets the leader.
const LEADER_PERCENT: u8 = 65;
/// How often a second fault is added to a fault that allows it.
const OVERLAP_PERCENT: u8 = 30;
/// How often a fault that is aimed at one node hits a standby instead.
const STANDBY_PERCENT: u8 = 30;
/// How far into a switch it is interrupted.
const INTERRUPTION_MS: Range<u64> = 0..400;
/// The kinds that can be added to a fault in progress.
const OVERLAPPING: [FaultKind; 5] =
    [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition, FaultKind::OneWay, FaultKind::Delay];

/// A node's position at the start of a step: the leader, the other voters in slot order, and then the standbys.
pub(super) type Rank = usize;
pub(super) const LEADER: Rank = 0;

/// The faults of a run. The same seed, cluster size and kinds always produce the same sequence. The duration only
/// determines how much of it is executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    seed: u64,
    nodes: usize,
    standbys: usize,
    duration: Duration,
    kinds: Vec<FaultKind>,
    cooldown: Duration,
}

impl Plan {
    /// Creates a plan for `nodes` voters. The order of `kinds` and duplicates do not matter. Without kinds, or
    /// with fewer than three nodes, the plan has no faults.
    pub fn new(seed: u64, nodes: usize, duration: Duration, kinds: &[FaultKind]) -> Self {
        let kinds = FaultKind::ALL.into_iter().filter(|kind| nodes >= 3 && kinds.contains(kind)).collect();
        Self { seed, nodes, standbys: 0, duration, kinds, cooldown: Duration::ZERO }
    }

    /// Extends the faults to this number of standbys.
    #[must_use]
    pub fn with_standbys(self, standbys: usize) -> Self {
        Self { standbys, ..self }
    }

    /// Leaves the cluster alone for `cooldown` after each round, in which every kind occurs once.
    #[must_use]
    pub fn with_cooldown(self, cooldown: Duration) -> Self {
        Self { cooldown, ..self }
    }

    pub fn duration(&self) -> Duration {
        self.duration
    }

    /// Returns the endless sequence of steps. Every kind occurs once before any kind is repeated.
    pub(super) fn steps(&self) -> impl Iterator<Item = Step> + Send + '_ {
        let standbys = self.nodes..self.nodes + self.standbys;
        let mut generator =
            Generator { random: Rng::with_seed(self.seed), nodes: self.nodes, standbys, kinds: &self.kinds };
        let mut round = Vec::new();
        let mut cooldown = Duration::ZERO;
        std::iter::from_fn(move || {
            if round.is_empty() {
                round.clone_from(&self.kinds);
                generator.random.shuffle(&mut round);
            }
            let mut step = generator.step(round.pop()?);
            step.quiet += cooldown;
            cooldown = if round.is_empty() { self.cooldown } else { Duration::ZERO };
            Some(step)
        })
    }
}

/// A fault and its timing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    /// The time before the fault.
    pub(super) quiet: Duration,
    pub(super) fault: Fault,
    /// A second fault that starts halfway through the first.
    pub(super) overlap: Option<Fault>,
    /// The shortest time until both are healed.
    pub(super) hold: Duration,
}

/// A [`FaultKind`] with its parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill(Vec<Rank>),
    KillAll(Vec<Rank>),
    Stop(Rank),
    Pause(Rank),
    Partition { minority: Vec<Rank>, majority: Vec<Rank> },
    OneWay { from: Vec<Rank>, to: Vec<Rank> },
    Bridge { left: Vec<Rank>, bridge: Rank, right: Vec<Rank> },
    Delay(Rank, Duration),
    Transfer { to: Rank },
    Snapshot(Rank),
    Replace(Rank),
    Power { nodes: Vec<Rank>, seed: u64 },
    PowerAll { nodes: Vec<Rank>, seed: u64 },
    Disk(Rank, DiskFault, DiskCalls),
    DiskSlowAll { delay: Duration, successor: Option<Rank> },
    Suspend(Vec<Rank>),
    Clock { node: Rank, seconds: i64 },
    Corrupt { node: Rank, seed: u64 },
    CorruptWithLag { node: Rank, lagging: Vec<Rank>, seed: u64 },
    Switch { to: Vec<Rank>, interruption: Option<(Duration, Box<Fault>)> },
    SiteCut { voters: Vec<Rank>, standbys: Vec<Rank> },
}

impl Fault {
    pub(super) fn kind(&self) -> FaultKind {
        match self {
            Self::Kill(_) => FaultKind::Kill,
            Self::KillAll(_) => FaultKind::KillAll,
            Self::Stop(_) => FaultKind::Stop,
            Self::Pause(_) => FaultKind::Pause,
            Self::Partition { .. } => FaultKind::Partition,
            Self::OneWay { .. } => FaultKind::OneWay,
            Self::Bridge { .. } => FaultKind::Bridge,
            Self::Delay(..) => FaultKind::Delay,
            Self::Transfer { .. } => FaultKind::Transfer,
            Self::Snapshot(_) => FaultKind::Snapshot,
            Self::Replace(_) => FaultKind::Replace,
            Self::Power { .. } => FaultKind::Power,
            Self::PowerAll { .. } => FaultKind::PowerAll,
            Self::Disk(_, fault, _) => (*fault).into(),
            Self::DiskSlowAll { .. } => FaultKind::DiskSlowAll,
            Self::Suspend(_) => FaultKind::Suspend,
            Self::Clock { .. } => FaultKind::Clock,
            Self::Corrupt { .. } | Self::CorruptWithLag { .. } => FaultKind::Corrupt,
            Self::Switch { .. } => FaultKind::Switch,
            Self::SiteCut { .. } => FaultKind::SiteCut,
        }
    }

    /// Returns the nodes that the fault is aimed at. For a network fault, these are the smaller side. If all
    /// disks are slow, it is the leader.
    pub(super) fn targets(&self) -> Vec<Rank> {
        match self {
            Self::Kill(nodes)
            | Self::KillAll(nodes)
            | Self::Suspend(nodes)
            | Self::Power { nodes, .. }
            | Self::PowerAll { nodes, .. }
            | Self::Switch { to: nodes, .. }
            | Self::SiteCut { standbys: nodes, .. }
            | Self::Partition { minority: nodes, .. } => nodes.clone(),
            Self::Stop(node)
            | Self::Pause(node)
            | Self::Delay(node, _)
            | Self::Snapshot(node)
            | Self::Disk(node, ..)
            | Self::Clock { node, .. }
            | Self::Corrupt { node, .. }
            | Self::CorruptWithLag { node, .. }
            | Self::Replace(node) => {
                vec![*node]
            }
            Self::OneWay { from, to } if from.len() == to.len() => [from.as_slice(), to].concat(),
            Self::OneWay { from, to } => if from.len() < to.len() { from } else { to }.clone(),
            Self::Bridge { left, right, .. } => [left.as_slice(), right].concat(),
            Self::Transfer { to } => vec![LEADER, *to],
            Self::DiskSlowAll { .. } => vec![LEADER],
        }
    }

    /// Returns whether the fault runs to completion, so that there is nothing to hold.
    fn is_procedure(&self) -> bool {
        matches!(
            self,
            Self::Transfer { .. }
                | Self::Snapshot(_)
                | Self::Replace(_)
                | Self::CorruptWithLag { .. }
                | Self::Switch { .. }
        )
    }
}

/// Returns the nodes that must serve while all of `faults` are in place. Empty if the cluster need not tolerate them.
pub(super) fn must_serve(faults: &[&Fault], voters: usize, standbys: usize) -> Vec<Rank> {
    let targets: BTreeSet<Rank> = faults.iter().flat_map(|fault| fault.targets()).collect();
    let healthy: Vec<Rank> = (0..voters + standbys).filter(|rank| !targets.contains(rank)).collect();
    let is_tolerated = match faults {
        [fault] if fault.is_procedure() => false,
        // The targets only lose each other, so a majority is still connected. Any leader can reach the other nodes.
        [Fault::Bridge { .. } | Fault::OneWay { .. }] => true,
        _ => healthy.iter().filter(|rank| **rank < voters).count() > voters / 2,
    };
    if is_tolerated { healthy } else { Vec::new() }
}

struct Generator<'a> {
    random: Rng,
    /// The number of voters.
    nodes: usize,
    standbys: Range<Rank>,
    kinds: &'a [FaultKind],
}

impl Generator<'_> {
    fn step(&mut self, kind: FaultKind) -> Step {
        let order = self.order();
        let mut fault = self.fault(kind, &order);
        self.involve_standbys(&mut fault);
        let hold = match kind {
            FaultKind::Switch => self.duration(HOLD_MS),
            _ if fault.is_procedure() => Duration::ZERO,
            FaultKind::Suspend => self.duration(SUSPENSION_MS),
            _ => self.duration(HOLD_MS),
        };
        let is_exclusive =
            matches!(kind, FaultKind::KillAll | FaultKind::PowerAll | FaultKind::Corrupt | FaultKind::DiskSlowAll)
                || matches!(&fault, Fault::Suspend(nodes) if nodes.len() >= self.nodes);
        let overlaps = !fault.is_procedure() && !is_exclusive && self.chance(OVERLAP_PERCENT);
        let overlap = if overlaps { self.overlap(kind, order) } else { None };
        Step { quiet: self.duration(QUIET_MS), fault, overlap, hold }
    }

    /// Generates a second fault. It picks its targets from the other end of `order`, so they are still running.
    fn overlap(&mut self, first: FaultKind, mut order: Vec<Rank>) -> Option<Fault> {
        let kinds: Vec<_> =
            OVERLAPPING.into_iter().filter(|kind| *kind != first && self.kinds.contains(kind)).collect();
        let kind = self.random.choice(kinds)?;
        order.reverse();
        Some(self.fault(kind, &order))
    }

    /// Generates a fault that is aimed at the first nodes in `order`.
    fn fault(&mut self, kind: FaultKind, order: &[Rank]) -> Fault {
        let target = order[0];
        let half = (self.nodes - 1) / 2;
        let (minority, majority) = order.split_at(self.random.usize(1..=half));
        match kind {
            FaultKind::Kill => Fault::Kill(minority.to_vec()),
            FaultKind::KillAll => Fault::KillAll((0..self.nodes).collect()),
            FaultKind::Stop => Fault::Stop(target),
            FaultKind::Pause => Fault::Pause(target),
            FaultKind::Partition => Fault::Partition { minority: minority.to_vec(), majority: majority.to_vec() },
            FaultKind::OneWay => {
                let others = if self.random.bool() { &order[1..] } else { &order[1..2] };
                let one = vec![target];
                let others = others.to_vec();
                let (from, to) = if self.random.bool() { (one, others) } else { (others, one) };
                Fault::OneWay { from, to }
            }
            FaultKind::Bridge => {
                Fault::Bridge { left: order[..half].to_vec(), bridge: order[half], right: order[half + 1..].to_vec() }
            }
            FaultKind::Delay => Fault::Delay(target, self.duration(DELAY_MS)),
            FaultKind::Transfer => Fault::Transfer { to: self.random.usize(1..self.nodes) },
            FaultKind::Snapshot => Fault::Snapshot(target),
            FaultKind::Replace => Fault::Replace(target),
            FaultKind::Power => Fault::Power { nodes: minority.to_vec(), seed: self.random.u64(..) },
            FaultKind::PowerAll => Fault::PowerAll { nodes: (0..self.nodes).collect(), seed: self.random.u64(..) },
            FaultKind::DiskSlow => Fault::Disk(target, DiskFault::Slow(self.duration(DISK_DELAY_MS)), self.calls()),
            FaultKind::DiskHang => Fault::Disk(target, DiskFault::Hang, self.calls()),
            FaultKind::DiskError => Fault::Disk(target, DiskFault::Error, self.calls()),
            FaultKind::DiskFull => Fault::Disk(target, DiskFault::Full, DiskCalls::Writes),
            FaultKind::DiskSlowAll => {
                let successor = self.random.bool().then(|| self.random.usize(1..self.nodes));
                Fault::DiskSlowAll { delay: self.duration(SHARED_DISK_DELAY_MS), successor }
            }
            FaultKind::Suspend if self.chance(SUSPEND_ALL_PERCENT) => Fault::Suspend((0..self.nodes).collect()),
            FaultKind::Suspend => Fault::Suspend(minority.to_vec()),
            FaultKind::Clock => {
                Fault::Clock { node: target, seconds: CLOCK_OFFSETS[self.random.usize(..CLOCK_OFFSETS.len())] }
            }
            FaultKind::Corrupt if self.random.bool() => {
                Fault::CorruptWithLag { node: target, lagging: order[1..=half].to_vec(), seed: self.random.u64(..) }
            }
            FaultKind::Corrupt => Fault::Corrupt { node: target, seed: self.random.u64(..) },
            FaultKind::Switch => self.switch(),
            FaultKind::SiteCut => self.site_cut(),
        }
    }

    /// Promotes as many standbys as possible without changing the number of voters. The leader is always demoted.
    fn switch(&mut self) -> Fault {
        let to = self.standbys.clone().chain((0..self.nodes).rev()).take(self.nodes).collect();
        let interruptions = [None, Some(Fault::Kill(vec![LEADER])), Some(self.site_cut())];
        let interruption = self.random.choice(interruptions).flatten();
        Fault::Switch { to, interruption: interruption.map(|fault| (self.duration(INTERRUPTION_MS), Box::new(fault))) }
    }

    fn site_cut(&self) -> Fault {
        Fault::SiteCut { voters: (0..self.nodes).collect(), standbys: self.standbys.clone().collect() }
    }

    /// Extends a fault of voters to the standbys, or aims it at one of them instead.
    fn involve_standbys(&mut self, fault: &mut Fault) {
        // Drawing a random number would change what existing seeds mean.
        if self.standbys.is_empty() {
            return;
        }
        let standby = self.random.usize(self.standbys.clone());
        let hits_standby = self.chance(STANDBY_PERCENT);
        match fault {
            // In a partition, the minority would have a quorum if standbys counted toward it.
            Fault::KillAll(nodes) | Fault::PowerAll { nodes, .. } | Fault::Partition { minority: nodes, .. } => {
                nodes.extend(self.standbys.clone());
            }
            Fault::Suspend(nodes) if nodes.len() == self.nodes => nodes.extend(self.standbys.clone()),
            Fault::Kill(nodes) | Fault::Power { nodes, .. } => nodes.push(standby),
            Fault::Stop(node)
            | Fault::Pause(node)
            | Fault::Delay(node, _)
            | Fault::Snapshot(node)
            | Fault::Disk(node, ..)
            | Fault::Clock { node, .. }
            | Fault::Corrupt { node, .. }
                if hits_standby =>
            {
                *node = standby
            }
            _ => {}
        }
    }

    /// Returns the ranks of the voters in random order, usually with the leader first.
    fn order(&mut self) -> Vec<Rank> {
        let mut order: Vec<Rank> = (1..self.nodes).collect();
        self.random.shuffle(&mut order);
        let position = if self.chance(LEADER_PERCENT) { 0 } else { self.random.usize(1..self.nodes) };
        order.insert(position, LEADER);
        order
    }

    fn calls(&mut self) -> DiskCalls {
        DISK_CALLS[self.random.usize(..DISK_CALLS.len())]
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.random.u8(..100) < percent
    }

    fn duration(&mut self, milliseconds: Range<u64>) -> Duration {
        Duration::from_millis(self.random.u64(milliseconds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(seed: u64, nodes: usize, kinds: &[FaultKind], count: usize) -> Vec<Step> {
        Plan::new(seed, nodes, Duration::MAX, kinds).steps().take(count).collect()
    }

    #[test]
    fn plan_depends_only_on_seed_size_and_set_of_kinds() {
        let kill = FaultKind::Kill;
        let pause = FaultKind::Pause;
        assert_eq!(steps(1, 3, &[kill, pause], 50), steps(1, 3, &[pause, kill, pause], 50));
        assert_ne!(steps(1, 3, &[kill, pause], 50), steps(2, 3, &[kill, pause], 50));
    }

    #[test]
    fn every_round_covers_all_kinds() {
        for seed in 0..50 {
            for round in steps(seed, 3, &FaultKind::ALL, 3 * FaultKind::ALL.len()).chunks(FaultKind::ALL.len()) {
                assert_eq!(round.iter().map(|step| step.fault.kind()).collect::<BTreeSet<_>>(), FaultKind::ALL.into());
            }
        }
    }

    #[test]
    fn cooldown_separates_rounds_and_changes_no_fault() {
        let kinds = [FaultKind::Kill, FaultKind::Pause];
        let cooldown = Duration::from_secs(15);
        let mut expected = steps(1, 3, &kinds, 6);
        for first_of_round in [2, 4] {
            expected[first_of_round].quiet += cooldown;
        }
        let plan = Plan::new(1, 3, Duration::MAX, &kinds).with_cooldown(cooldown);
        assert_eq!(plan.steps().take(6).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn only_selected_kinds_occur() {
        let kinds = [FaultKind::Bridge, FaultKind::Delay];
        for step in steps(7, 5, &kinds, 200) {
            assert!(step.overlap.iter().chain([&step.fault]).all(|fault| kinds.contains(&fault.kind())), "{step:?}");
        }
        assert_eq!(steps(7, 3, &[], 1), []);
    }

    #[test]
    fn leader_is_favored_and_some_faults_overlap() {
        for nodes in [3, 5] {
            let steps = steps(3, nodes, &[FaultKind::Pause, FaultKind::Kill], 1_000);
            let at_leader = steps.iter().filter(|step| step.fault.targets().contains(&LEADER)).count();
            assert!((550..850).contains(&at_leader), "{at_leader}");
            assert!((200..400).contains(&steps.iter().filter(|step| step.overlap.is_some()).count()));
            for step in steps {
                let first = step.fault.targets();
                assert!(first.len() <= nodes / 2 && first.iter().all(|rank| *rank < nodes), "{step:?}");
                assert!(step.overlap.iter().flat_map(Fault::targets).all(|rank| !first.contains(&rank)), "{step:?}");
            }
        }
    }

    #[test]
    fn healthy_nodes_must_serve_only_if_the_faults_are_tolerated() {
        let kill = Fault::Kill(vec![0]);
        let pause = Fault::Pause(2);
        assert_eq!(must_serve(&[&kill], 3, 0), [1, 2]);
        assert_eq!(must_serve(&[&kill, &pause], 5, 0), [1, 3, 4]);
        assert_eq!(must_serve(&[&Fault::DiskSlowAll { delay: Duration::MAX, successor: None }], 3, 0), [1, 2]);
        let bridge = Fault::Bridge { left: vec![0], bridge: 1, right: vec![2] };
        assert_eq!(must_serve(&[&bridge], 3, 0), [1]);
        for nodes in [1, 2] {
            assert!(must_serve(&[&kill], nodes, 0).is_empty());
        }
        let all = Fault::Suspend(vec![0, 1, 2]);
        let snapshot = Fault::Snapshot(0);
        for faults in [&[&kill, &pause][..], &[&bridge, &pause], &[&all], &[&snapshot]] {
            assert!(must_serve(faults, 3, 0).is_empty(), "{faults:?}");
        }
    }

    #[test]
    fn standbys_must_serve_but_do_not_count_toward_the_majority() {
        let kill = Fault::Kill(vec![0]);
        let cut = Fault::SiteCut { voters: vec![0, 1, 2], standbys: vec![3, 4, 5] };
        assert_eq!(must_serve(&[&kill], 3, 3), [1, 2, 3, 4, 5]);
        assert_eq!(must_serve(&[&cut, &kill], 3, 3), [1, 2]);
        assert!(must_serve(&[&kill, &Fault::Pause(1)], 3, 3).is_empty());
    }

    #[test]
    fn switch_keeps_the_number_of_voters_and_demotes_the_leader() {
        for (standbys, expected) in [(1, [3, 2, 1]), (3, [3, 4, 5]), (4, [3, 4, 5])] {
            let plan = Plan::new(1, 3, Duration::MAX, &[FaultKind::Switch]).with_standbys(standbys);
            assert_eq!(plan.steps().next().unwrap().fault.targets(), expected);
        }
    }

    #[test]
    fn seed_chooses_the_calls_that_a_disk_fault_affects() {
        let steps = steps(1, 3, &[FaultKind::DiskHang], 30);
        for calls in DISK_CALLS {
            assert!(steps.iter().any(|step| matches!(step.fault, Fault::Disk(_, _, chosen) if chosen == calls)));
        }
    }

    #[test]
    fn fifteen_seconds_fit_several_faults() {
        for seed in 0..200 {
            let planned: Duration =
                steps(seed, 3, &FaultKind::defaults(0), 4).iter().map(|step| step.quiet + step.hold).sum();
            assert!(planned < Duration::from_secs(15), "seed {seed}");
        }
    }
}
