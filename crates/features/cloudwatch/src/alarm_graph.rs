//! The dependency graph of a region's composite alarms.
//!
//! A region can hold 10 MB of rules, too much to parse for each request. Each node caches parsed rules in a
//! [`RuleCache`], and an [`AlarmGraph`] resolves the children of each alarm at most once.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde_json::json;
use state::{Alarm, AlarmState, AlarmStatus, Monitoring, Watched};
use types::{Namespace, Steps, Timestamp};

use crate::alarm_rule::Rule;
use crate::api_names::{format_timestamp, iso_8601_with_offset};
use crate::budget::{OverBudget, charge};
use crate::state_change::NewState;

/// Maximum number of children listed in a state reason.
const NAMED_CHILDREN: usize = 10;
/// The start of the reason data that [`transition`] produces.
const COMPUTED_DATA_PREFIX: &str = r#"{"triggeringAlarms":"#;
const PARSE_STEPS_PER_BYTE: usize = 16;
/// Base cost of a hash map operation. Each byte of the key costs one more step.
const LOOKUP_STEPS: usize = 64;
/// Cost of formatting the reason for a new state.
const REASON_STEPS: usize = 1 << 15;

/// The parsed rules of stored alarms. Entries for deleted or replaced rules are evicted whenever the cache doubles in
/// size, so it stays proportional to the rules in the state.
#[derive(Debug, Default)]
pub struct RuleCache(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// Keyed by the address of the rule's text. The `Weak` keeps that address from being reused.
    by_address: HashMap<usize, (Weak<str>, Option<Arc<Rule>>)>,
    evict_at: usize,
}

impl RuleCache {
    /// Returns the rule of an alarm, or `None` for a metric alarm.
    pub fn rule(&self, alarm: &Alarm, steps: &Steps) -> Result<Option<Arc<Rule>>, OverBudget> {
        let Watched::Rule(text) = &alarm.settings.watched else { return Ok(None) };
        charge(steps, LOOKUP_STEPS)?;
        let address = text.as_ptr().addr();
        if let Some((_, rule)) = self.0.lock().by_address.get(&address) {
            return Ok(rule.clone());
        }
        charge(steps, PARSE_STEPS_PER_BYTE * text.len())?;
        let rule = Rule::parse(text, &alarm.home).ok().map(Arc::new);
        let mut entries = self.0.lock();
        if entries.by_address.len() >= entries.evict_at {
            entries.by_address.retain(|_, (text, _)| text.strong_count() > 0);
            entries.evict_at = 2 * entries.by_address.len();
        }
        entries.by_address.insert(address, (Arc::downgrade(text), rule.clone()));
        Ok(rule)
    }
}

/// The alarms of one region, with an edge from each composite alarm to the alarms in its rule.
#[derive(Debug)]
pub struct AlarmGraph<'a> {
    rules: &'a RuleCache,
    nodes: Vec<Node<'a>>,
    by_name: HashMap<&'a str, usize>,
}

#[derive(Debug)]
struct Node<'a> {
    alarm: &'a Arc<Alarm>,
    /// The node index for each entry in [`Rule::children`], or `None` if that alarm does not exist.
    children: OnceCell<Vec<Option<usize>>>,
}

/// A node whose alarm is replaced by a version that is not committed yet.
type Pending<'p> = Option<(usize, &'p Alarm)>;

impl<'a> AlarmGraph<'a> {
    /// Indexes the alarms in a region. Rules are parsed lazily, when a traversal reaches them.
    pub fn new(all: &'a Monitoring, home: &Namespace, rules: &'a RuleCache, steps: &Steps) -> Self {
        let nodes: Vec<_> = all.alarms_from(home, "").map(|alarm| Node { alarm, children: OnceCell::new() }).collect();
        let by_name = nodes.iter().enumerate().map(|(index, node)| (&*node.alarm.name, index)).collect();
        steps.take(nodes.iter().map(|node| (LOOKUP_STEPS + node.alarm.name.len()) as u64).sum());
        Self { rules, nodes, by_name }
    }

    /// Returns whether assigning `rule` to the alarm `name` would make that alarm depend on itself.
    pub fn closes_cycle(&self, name: &str, rule: &Rule, steps: &Steps) -> Result<bool, OverBudget> {
        let Some(&target) = self.by_name.get(name) else { return Ok(false) };
        self.reaches(&self.resolve(rule, steps)?, target, steps)
    }

    /// Returns the next state of a composite alarm, or `None` if it keeps its state. A manually set state lasts until a
    /// child changes, and an alarm that is part of a cycle is not evaluated.
    pub fn evaluate(&self, name: &str, steps: &Steps) -> Result<Option<NewState>, OverBudget> {
        self.by_name.get(name).map_or(Ok(None), |&index| self.next_state(index, None, steps))
    }

    /// Yields the composite alarms whose state changes when `child` enters a new state, each with its next state.
    pub fn parents_after<'g>(
        &'g self,
        child: &'g Alarm,
        (value, now): (AlarmState, Timestamp),
        steps: &'g Steps,
    ) -> impl Iterator<Item = Result<(&'a Arc<Alarm>, NewState), OverBudget>> + use<'a, 'g> {
        let position = self.by_name.get(&*child.name).copied().filter(|_| value != child.status.value);
        let status = AlarmStatus { value, updated: now, transitioned: now, ..child.status.clone() };
        let changed = Alarm { status, changed_at: u64::MAX, ..child.clone() };
        self.nodes.iter().enumerate().filter_map(move |(index, node)| {
            let pending = Some((position?, &changed));
            let next = self.rules.rule(node.alarm, steps).and_then(|rule| match rule {
                Some(rule) if rule.has_child(&child.name, steps)? => self.next_state(index, pending, steps),
                _ => Ok(None),
            });
            Some(next.transpose()?.map(|next| (node.alarm, next)))
        })
    }

    fn resolve(&self, rule: &Rule, steps: &Steps) -> Result<Vec<Option<usize>>, OverBudget> {
        charge(steps, rule.children().map(|name| LOOKUP_STEPS + name.len()).sum())?;
        Ok(rule.children().map(|name| self.by_name.get(name).copied()).collect())
    }

    fn children(&self, index: usize, steps: &Steps) -> Result<&[Option<usize>], OverBudget> {
        let node = &self.nodes[index];
        if let Some(children) = node.children.get() {
            return Ok(children);
        }
        let children = match self.rules.rule(node.alarm, steps)? {
            Some(rule) => self.resolve(&rule, steps)?,
            None => Vec::new(),
        };
        Ok(node.children.get_or_init(|| children))
    }

    /// Returns whether `target` is among `starts` or their descendants.
    fn reaches(&self, starts: &[Option<usize>], target: usize, steps: &Steps) -> Result<bool, OverBudget> {
        let mut visited = vec![false; self.nodes.len()];
        let mut stack = Vec::new();
        let mut edges = starts;
        loop {
            charge(steps, 16 + 4 * edges.len())?;
            for &child in edges.iter().flatten() {
                if !std::mem::replace(&mut visited[child], true) {
                    stack.push(child);
                }
            }
            match stack.pop() {
                Some(next) if !visited[target] => edges = self.children(next, steps)?,
                _ => return Ok(visited[target]),
            }
        }
    }

    fn next_state(&self, index: usize, pending: Pending<'_>, steps: &Steps) -> Result<Option<NewState>, OverBudget> {
        let alarm = self.nodes[index].alarm;
        let Some(rule) = self.rules.rule(alarm, steps)? else { return Ok(None) };
        let edges = self.children(index, steps)?;
        let child_at = |child: usize| match pending {
            Some((position, changed)) if position == child => changed,
            _ => &**self.nodes[child].alarm,
        };
        let states: Vec<_> = edges.iter().map(|edge| edge.map(|child| child_at(child).status.value)).collect();
        let value = if rule.holds(&states, steps)? { AlarmState::Alarm } else { AlarmState::Ok };
        if value == alarm.status.value {
            return Ok(None);
        }
        // A child that changed in the same command as the alarm has already been accounted for.
        let is_news =
            |child: &&Alarm| child.status.transitioned >= alarm.status.updated && child.changed_at != alarm.changed_at;
        let children = edges.iter().flatten().copied().map(child_at);
        let mut changed: Vec<_> = children.clone().filter(is_news).collect();
        if changed.is_empty() && alarm.configured < alarm.status.updated {
            if !alarm.status.reason_data.as_ref().is_some_and(|data| data.starts_with(COMPUTED_DATA_PREFIX)) {
                return Ok(None);
            }
            // The state was not set manually, so a child must have changed after the state was computed but before it
            // was committed.
            changed = children.collect();
        }
        // Concurrent updates to two rules can create a cycle that neither request detected.
        if self.reaches(edges, index, steps)? {
            return Ok(None);
        }
        charge(steps, REASON_STEPS)?;
        Ok(Some(transition(alarm, value, changed)))
    }
}

/// Describes a composite alarm's transition, caused by the children in `changed`.
fn transition(alarm: &Alarm, value: AlarmState, mut changed: Vec<&Alarm>) -> NewState {
    changed.sort_by_key(|child| std::cmp::Reverse(child.status.transitioned));
    let reason = match changed.first() {
        Some(child) => {
            let at = format_timestamp(child.status.transitioned, "%A %d %B, %Y %H:%M:%S UTC");
            format!("{} transitioned to {} at {at}", child.arn(), child.status.value.name())
        }
        None => format!("{} was configured and its alarm rule evaluates to {}", alarm.arn(), value.name()),
    };
    let entry = |child: &&Alarm| {
        let state =
            json!({ "value": child.status.value.name(), "timestamp": iso_8601_with_offset(child.status.transitioned) });
        json!({ "arn": child.arn(), "state": state })
    };
    let data = json!({ "triggeringAlarms": changed.iter().take(NAMED_CHILDREN).map(entry).collect::<Vec<_>>() });
    NewState { value, reason, data: Some(data.to_string()) }
}
