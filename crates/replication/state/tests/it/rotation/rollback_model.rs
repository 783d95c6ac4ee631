//! Checks what a rollback decides from, against a simulated database and the true order of events.
//!
//! The database accepts only the password that it was last given. The clock may be an hour ahead for a while.

use std::collections::BTreeMap;

use proptest::prelude::*;
use state::{
    CancelRotateSecret, ChangeRotation, Command, Current, DeleteMode, RepairTime, RotateSecret, RotationChange, Secret,
};
use types::{RotationStep, StagingLabel, Timestamp, VersionId};

use crate::support::node::{HOUR_MS, Node, token};

const NAME: &str = "db";
const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:rotate";
const STEPS: [RotationStep; 4] =
    [RotationStep::CreateSecret, RotationStep::SetSecret, RotationStep::TestSecret, RotationStep::FinishSecret];

#[derive(Clone, Debug)]
enum Event {
    /// Changes another key of the value.
    Edit,
    /// Runs this many steps of a rotation, perhaps rolls it back, and turns rotation off.
    Rotate {
        steps: usize,
        rolls_back: bool,
    },
    DeleteOrRestore,
    ClockJumps,
    ClockIsCorrected,
    TimeIsRepaired,
    RollBack(prop::sample::Index),
}

struct Model {
    node: Node,
    true_time: Timestamp,
    clock_error_ms: u64,
    /// A password is named after the version that introduced it.
    passwords: BTreeMap<VersionId, VersionId>,
    database: VersionId,
    past: Vec<(Timestamp, Current)>,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Edit),
        3 => (0..=6_usize, any::<bool>()).prop_map(|(steps, rolls_back)| Event::Rotate { steps, rolls_back }),
        2 => Just(Event::DeleteOrRestore),
        1 => Just(Event::ClockJumps),
        2 => Just(Event::ClockIsCorrected),
        2 => Just(Event::TimeIsRepaired),
        5 => any::<prop::sample::Index>().prop_map(Event::RollBack),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 2, ..ProptestConfig::default() })]

    #[test]
    fn rollback_finds_the_true_version_and_keeps_the_password_working(events in prop::collection::vec(event(), 1..30)) {
        let mut model = Model::new();
        for event in events {
            model.apply(&event);
            model.check_timeline();
        }
    }
}

#[test]
fn edits_after_a_rotation_can_be_rolled_back() {
    let mut model = Model::new();
    for event in [Event::Rotate { steps: STEPS.len(), rolls_back: false }, Event::Edit, Event::Edit] {
        model.apply(&event);
    }
    assert_eq!(Vec::from_iter(model.node.state.versions_replaced_by_rotation(model.secret())), [0]);
}

#[test]
fn only_the_time_around_a_clock_error_is_unknown() {
    let mut model = Model::new();
    let events = [Event::Edit, Event::ClockJumps, Event::Edit, Event::ClockIsCorrected, Event::TimeIsRepaired];
    for event in events.iter().chain([&Event::Edit]) {
        model.apply(event);
    }
    let known = |index: usize| model.secret().current_at(model.past[index].0).unwrap();
    assert_eq!(
        [0, 3, 5, 6].map(known),
        [Current::Version(0), Current::Unknown, Current::Version(2), Current::Version(3)]
    );
}

impl Model {
    fn new() -> Self {
        let mut node = Node::at_newest_level();
        node.create(NAME, "1", Some("v")).unwrap();
        let passwords = BTreeMap::from([(token("1"), token("1"))]);
        let true_time = node.now;
        let mut model = Self { node, true_time, clock_error_ms: 0, passwords, database: token("1"), past: Vec::new() };
        model.record();
        model
    }

    fn secret(&self) -> &Secret {
        self.node.secret(NAME)
    }

    fn current(&self) -> VersionId {
        self.secret().version_with_label(&StagingLabel::Current).unwrap().clone()
    }

    fn works(&self) -> bool {
        self.passwords[&self.current()] == self.database
    }

    fn tick(&mut self) {
        self.true_time = Timestamp::from_millis(self.true_time.as_millis() + 10);
        self.node.now = Timestamp::from_millis(self.true_time.as_millis() + self.clock_error_ms);
    }

    fn record(&mut self) {
        self.tick();
        let part = self.secret().version(&self.current()).unwrap().version.part;
        let current = if self.secret().is_scheduled_for_deletion() { Current::Deleted } else { Current::Version(part) };
        self.past.push((self.true_time, current));
    }

    fn apply(&mut self, event: &Event) {
        self.tick();
        let is_deleted = self.secret().is_scheduled_for_deletion();
        let fresh = token(&(self.past.len() + 1).to_string());
        match *event {
            Event::ClockJumps => self.clock_error_ms = HOUR_MS,
            Event::ClockIsCorrected => self.clock_error_ms = 0,
            Event::TimeIsRepaired => {
                self.node.run(Command::RepairTime(RepairTime { agreed: self.node.now })).unwrap();
            }
            _ if is_deleted => drop(self.node.restore(NAME).unwrap()),
            Event::DeleteOrRestore => drop(self.node.delete(NAME, DeleteMode::Window { days: 7 }).unwrap()),
            Event::Edit => {
                self.passwords.insert(fresh.clone(), self.passwords[&self.current()].clone());
                self.node.put(NAME, fresh.as_str(), "edited", "AWSCURRENT").unwrap();
            }
            Event::Rotate { steps, rolls_back } => self.rotate(fresh, steps, rolls_back),
            Event::RollBack(moment) => self.roll_back(moment.get(&self.past).0),
        }
        self.record();
    }

    fn rotate(&mut self, token: VersionId, steps: usize, rolls_back: bool) {
        let target = self.secret().arn.clone();
        let function = Some(FUNCTION.into());
        let rotate = RotateSecret {
            target: target.clone(),
            token,
            function,
            rules: None,
            immediately: true,
            retire_after_seconds: None,
        };
        self.node.run(Command::RotateSecret(rotate)).unwrap();
        // An unfinished rotation resumes with its own version.
        let version = self.node.state.rotation_job(self.secret().uid).unwrap().token.clone();
        self.passwords.insert(version.clone(), version.clone());
        for step in STEPS.into_iter().take(steps) {
            match step {
                RotationStep::CreateSecret => drop(self.node.put(NAME, version.as_str(), "new", "AWSPENDING").unwrap()),
                RotationStep::SetSecret => self.database = version.clone(),
                RotationStep::TestSecret | RotationStep::RetireSecret => {}
                RotationStep::FinishSecret => {
                    let current = self.current();
                    self.node.move_stage(NAME, "AWSCURRENT", version.as_str(), current.as_str()).unwrap();
                }
            }
            self.change_rotation(&version, RotationChange::Done(step));
        }
        if rolls_back && steps < STEPS.len() {
            self.change_rotation(&version, RotationChange::RollBack);
            if self.node.state.rotation_job(self.secret().uid).unwrap().is_in_progress() {
                self.database = self.passwords[&self.current()].clone();
                self.change_rotation(&version, RotationChange::Done(RotationStep::SetSecret));
                self.change_rotation(&version, RotationChange::Done(RotationStep::TestSecret));
            }
        }
        self.node.run(Command::CancelRotateSecret(CancelRotateSecret { target })).unwrap();
    }

    fn change_rotation(&mut self, version: &VersionId, change: RotationChange) {
        self.tick();
        let command = ChangeRotation { target: self.secret().arn.clone(), token: version.clone(), change };
        self.node.run(Command::ChangeRotation(command)).unwrap();
    }

    /// Returns what a node says was current at a time.
    fn answer(&self, at: Timestamp) -> Option<Current> {
        self.secret().without_future_events(self.node.now).as_ref().unwrap_or(self.secret()).current_at(at)
    }

    fn roll_back(&mut self, at: Timestamp) {
        let Some(Current::Version(part)) = self.answer(at) else { return };
        if self.node.state.versions_replaced_by_rotation(self.secret()).contains(&part) {
            return;
        }
        let worked = self.works();
        let to = self.secret().versions.iter().find(|entry| entry.version.part == part).unwrap().version.id.clone();
        let from = self.current();
        self.node.move_stage(NAME, "AWSCURRENT", to.as_str(), from.as_str()).unwrap();
        assert!(self.works() || !worked, "the database rejects version {part}");
    }

    /// While the clock is wrong, the cluster cannot know that it is.
    fn check_timeline(&self) {
        for (at, truth) in self.past.iter().filter(|_| self.clock_error_ms == 0) {
            let answer = self.answer(*at).unwrap();
            assert!([*truth, Current::Unknown].contains(&answer), "{answer:?} instead of {truth:?} at {at:?}");
        }
    }
}
