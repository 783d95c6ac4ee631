//! Describes a violation in terms of the recorded operations.

use std::fmt;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use super::frontier::Budget;
use super::register::{Event, Guard, NULL, Problem};
use super::shrink::{self, Core};
use crate::history::{EventTime, Operation, Outcome, Request, Value};

/// The number of steps that are printed or drawn.
const SHOWN_STEPS: usize = 40;

/// The shortest part of a key's history that was found to be impossible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub key: Value,
    /// The number of operations in the key's full history.
    pub key_operations: usize,
    /// The number of other keys on which a violation was found.
    pub other_keys: usize,
    /// Why no order is possible.
    pub explanation: String,
    /// In invocation order.
    #[serde(rename = "operations")]
    pub steps: Vec<Step>,
    /// True if times are line numbers.
    #[serde(rename = "untimed")]
    pub is_untimed: bool,
}

/// An operation of a [`Violation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub operation: Operation,
    pub role: Role,
}

/// The part that an operation plays in a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// No order explains this operation's result.
    Impossible,
    /// This operation contradicts the impossible one.
    Conflict,
    /// This operation is part of the contradiction.
    Involved,
    /// This operation shows where a value came from. The history is impossible with or without it.
    Context,
}

impl Violation {
    /// Shrinks and explains the history of a key that fails at `tick`.
    pub(super) fn find(operations: &[&Operation], tick: u64, is_untimed: bool, budget: &mut Budget) -> Option<Self> {
        let problem = Problem::of(operations);
        let core = shrink::shrink(&problem, tick, budget);
        let culprit = *problem.events.iter().find(|event| event.completed == Some(core.tick))?;
        let case = Case { operations, problem: &problem, core: &core, culprit };
        let (explanation, mut roles) =
            case.never_written().or_else(|| case.overwritten()).unwrap_or_else(|| case.contradiction());
        roles.push((culprit.operation, Role::Impossible));
        roles.sort_by_key(|(operation, _)| operations[*operation].invoked.tick);
        let steps = roles.into_iter().map(|(position, role)| Step { operation: operations[position].clone(), role });
        let key = operations[culprit.operation].key.clone();
        let key_operations = operations.len();
        Some(Self { key, key_operations, other_keys: 0, explanation, steps: steps.collect(), is_untimed })
    }

    /// Returns the key and the explanation.
    pub fn headline(&self) -> String {
        let key = if self.key.is_null() { String::new() } else { format!("Key {}: ", self.key) };
        match self.other_keys {
            0 => format!("{key}{}", self.explanation),
            1 => format!("{key}{} One other key also has a violation.", self.explanation),
            others => format!("{key}{} {others} other keys also have violations.", self.explanation),
        }
    }

    /// Returns the steps to display: all of them, or the last ones and those that the explanation names.
    pub fn shown_steps(&self) -> Vec<&Step> {
        let first = self.steps.len().saturating_sub(SHOWN_STEPS);
        let steps = self.steps.iter().enumerate();
        steps
            .filter(|(position, step)| *position >= first || step.role != Role::Involved)
            .map(|(_, step)| step)
            .collect()
    }

    /// Returns one line of text for each displayed step.
    pub fn lines(&self) -> Vec<String> {
        let line = |Step { operation, role }: &Step| {
            let end = operation.completed.filter(|_| operation.outcome != Outcome::Unknown);
            let start = self.time(operation.invoked);
            let end = end.map_or("?".to_owned(), |end| self.time(end));
            let via = operation.via.as_ref().map(|via| format!(" ({via})")).unwrap_or_default();
            let mark = if *role == Role::Impossible { "  (impossible)" } else { "" };
            let Operation { process, request, outcome, .. } = operation;
            format!("{start} to {end}  process {process}{via}: {request} -> {outcome}{mark}")
        };
        let shown = self.shown_steps();
        let omitted = Some(self.steps.len() - shown.len()).filter(|omitted| *omitted > 0);
        let omitted = omitted.map(|omitted| format!("({omitted} earlier operations are only listed in report.json)"));
        omitted.into_iter().chain(shown.into_iter().map(line)).collect()
    }

    /// Formats the time of an invocation or completion.
    pub fn time(&self, time: EventTime) -> String {
        let last = self.steps.last().map_or(0, |step| step.operation.invoked.nanos);
        match last {
            _ if self.is_untimed => format!("line {}", time.nanos),
            0..10_000_000 => format!("{} ns", time.nanos),
            _ => format!("{:.6} s", time.elapsed().as_secs_f64()),
        }
    }
}

/// An explanation, and the operations other than the impossible one that it refers to.
type Explained = (String, Vec<(usize, Role)>);

/// The material for an explanation. Its claims are checked against the full history rather than the shrunk one.
#[derive(Debug)]
struct Case<'a> {
    operations: &'a [&'a Operation],
    problem: &'a Problem,
    core: &'a Core,
    culprit: Event,
}

impl Case<'_> {
    /// Returns the writes that could have given the culprit the value that it needs.
    fn sources(&self) -> impl Iterator<Item = &Event> {
        self.problem.events.iter().filter(|event| {
            event.operation != self.culprit.operation
                && event.invoked < self.core.tick
                && event.effect.is_some_and(|value| self.culprit.guard.accepts(value))
        })
    }

    fn never_written(&self) -> Option<Explained> {
        if self.culprit.guard.accepts(NULL) || self.sources().next().is_some() {
            return None;
        }
        let culprit = self.operations[self.culprit.operation];
        let writes_it = |other: &&Operation| {
            needed_value(culprit).is_some_and(|value| other.request.written() == Some(value)) && *other != culprit
        };
        let is_earlier = |other: &&Operation| other.invoked.tick < self.core.tick;
        let failed = self.operations.iter().rposition(|other| is_earlier(other) && writes_it(other));
        let attempt = failed.or_else(|| self.operations.iter().position(writes_it));
        let reason = match (failed, attempt) {
            (Some(_), _) => "every earlier attempt to write that value was reported to have had no effect",
            (None, Some(_)) => "the first write of that value only began afterwards",
            (None, None) => "nothing had written such a value, and a key starts as null",
        };
        Some((
            format!("{}, but {reason}.", claim(culprit)),
            attempt.map(|at| (at, Role::Conflict)).into_iter().collect(),
        ))
    }

    /// Explains a stale result. A write that replaced the value is the clearest evidence, and a later read the next best.
    fn overwritten(&self) -> Option<Explained> {
        // Events are ordered by completion, so this source can take effect last.
        let origin = self.sources().last();
        let after = origin.map_or(0, Event::deadline);
        let between = self.problem.events.iter().filter(|event| event.invoked >= after && self.rules_out(event));
        let conflict = between.max_by_key(|event| (event.effect.is_some(), event.invoked))?;
        let observed = self.problem.events.iter().rfind(|event| {
            conflict.effect.is_none()
                && event.invoked < conflict.deadline()
                && event.effect.is_some_and(|value| conflict.guard == Guard::Is(value))
        });
        let context = origin.into_iter().chain(observed).map(|event| (event.operation, Role::Context));
        let claim = claim(self.operations[self.culprit.operation]);
        let fact = fact(self.operations[conflict.operation]);
        let is_read = matches!(self.operations[self.culprit.operation].outcome, Outcome::Found(_));
        let label = if is_read { " This is a stale read." } else { "" };
        let text = format!("{claim}, but before it began, {fact}, and no write could have changed that back.{label}");
        Some((text, context.chain([(conflict.operation, Role::Conflict)]).collect()))
    }

    fn contradiction(&self) -> Explained {
        let others = self.core.problem.events.iter().filter(|event| event.operation != self.culprit.operation);
        let others: Vec<&Event> = others.collect();
        let claim = claim(self.operations[self.culprit.operation]);
        let (conflict, explanation) = if let [rival] = others[..]
            && self.is_rival(rival)
        {
            let fact = fact(self.operations[rival.operation]);
            let text = format!("{claim}, but {fact} too. Only one can succeed, because nothing restored that value.");
            (Some(rival.operation), text)
        } else {
            let text = format!(
                "{claim}, but no order of the other operations allows that while it is in flight and also explains \
                 their own results. Each write takes effect at most once."
            );
            (None, text)
        };
        let role = |event: &Event| if conflict == Some(event.operation) { Role::Conflict } else { Role::Involved };
        let mut roles: Vec<(usize, Role)> = others.iter().map(|event| (event.operation, role(event))).collect();
        let start = self.core.problem.events.iter().map(|event| event.invoked).min().unwrap_or(0);
        let origin = self.sources().filter(|source| source.deadline() < start).last();
        roles.extend(origin.map(|origin| (origin.operation, Role::Context)));
        (explanation, roles)
    }

    /// Returns whether `event` left a value that the culprit does not accept, before the culprit was invoked.
    fn rules_out(&self, event: &Event) -> bool {
        let is_rejected = match (event.effect, event.guard, self.culprit.guard) {
            (Some(value), _, needed) | (None, Guard::Is(value), needed) => !needed.accepts(value),
            (None, observed, Guard::Is(needed)) => !observed.accepts(needed),
            (None, ..) => false,
        };
        is_rejected && event.deadline() < self.culprit.invoked
    }

    /// Returns whether `event` and the culprit both replaced the same value.
    fn is_rival(&self, event: &Event) -> bool {
        let replaces =
            |event: &Event| event.is_required && event.effect.is_some() && matches!(event.guard, Guard::Is(_));
        replaces(event) && replaces(&self.culprit) && event.guard == self.culprit.guard
    }
}

/// Returns the value that an operation must have found, if there is exactly one.
fn needed_value(operation: &Operation) -> Option<&Value> {
    match (&operation.request, &operation.outcome) {
        (_, Outcome::Found(value)) | (Request::Cas { expected: value, .. }, Outcome::Done) => Some(value),
        _ => None,
    }
}

/// Says what an operation's result implies.
fn claim(Operation { process, request, outcome, .. }: &Operation) -> String {
    let result = match (request, outcome) {
        (_, Outcome::Found(value)) => format!("returned {value}"),
        (Request::Cas { expected, .. }, Outcome::Done) => format!("succeeded, so it found {expected}"),
        (_, Outcome::Done) => "succeeded, so it found a value other than null".to_owned(),
        (Request::Cas { expected, .. }, Outcome::Mismatch { exists: None }) => {
            format!("failed because it found a value other than {expected}")
        }
        (Request::Cas { expected, .. }, Outcome::Mismatch { exists: Some(true) }) => {
            format!("failed because it found an existing value other than {expected}")
        }
        _ => "failed because it found null".to_owned(),
    };
    format!("The {} by process {process} {result}", request.name())
}

/// Says what an operation did or saw.
fn fact(Operation { process, request, outcome, .. }: &Operation) -> String {
    let deed = match (request, outcome) {
        (_, Outcome::Found(value)) => format!("read {value}"),
        (Request::Cas { expected, new }, Outcome::Done) => format!("replaced {expected} with {new}"),
        (Request::Write(new) | Request::Update(new), Outcome::Done) => format!("finished writing {new}"),
        (Request::Cas { expected, .. }, Outcome::Mismatch { exists: None | Some(true) }) => {
            format!("found a value other than {expected}")
        }
        _ => "found null".to_owned(),
    };
    format!("process {process} had {deed}")
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NOT LINEARIZABLE: {}", self.headline())?;
        self.lines().iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut step = serializer.serialize_struct("Step", 3)?;
        step.serialize_field("role", &self.role)?;
        step.serialize_field("invocation", &self.operation.invocation_line())?;
        step.serialize_field("completion", &self.operation.completion_line())?;
        step.end()
    }
}
