//! Rules of composite alarms: `ALARM("a") AND NOT (OK(b) OR FALSE)`.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;
use state::{Alarm, AlarmState, AlarmStatus, Monitoring, Watched};
use types::{Namespace, Timestamp};

use crate::change::NewState;
use crate::words::{STATES, dated, with_offset};

/// Alarms that a rule may name.
const CHILDREN: usize = 100;
/// Levels of parentheses and of `NOT`.
const DEPTH: usize = 32;
/// Children that the reason of a state names.
const NAMED_CHILDREN: usize = 10;

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    /// `TRUE` or `FALSE`.
    Constant(bool),
    /// The alarm of that name has that state.
    Is(AlarmState, String),
    /// `NOT`.
    Not(Box<Self>),
    /// `AND`.
    All(Vec<Self>),
    /// `OR`.
    Any(Vec<Self>),
}

impl Rule {
    /// Reads a rule of an alarm. Children are named by their names or ARNs, and are of the same account and region.
    ///
    /// # Errors
    /// The fault, in a sentence.
    pub fn parse(text: &str, home: &Namespace) -> Result<Self, String> {
        let mut parser = Parser { rest: text, own_arns: Alarm::arn_of(home, "") };
        let rule = parser.any(0).filter(|_| parser.rest.trim().is_empty());
        let at = text[..text.len() - parser.rest.trim_start().len()].chars().count() + 1;
        let rule = rule.ok_or_else(|| {
            format!("The AlarmRule cannot be read at character {at}. A rule looks like ALARM(\"a\") AND NOT OK(\"b\").")
        })?;
        if rule.children().len() > CHILDREN {
            return Err(format!("An AlarmRule names at most {CHILDREN} alarms."));
        }
        Ok(rule)
    }

    /// Names of the alarms in the rule.
    pub fn children(&self) -> BTreeSet<&str> {
        match self {
            Self::Constant(_) => BTreeSet::new(),
            Self::Is(_, name) => BTreeSet::from([name.as_str()]),
            Self::Not(rule) => rule.children(),
            Self::All(rules) | Self::Any(rules) => rules.iter().flat_map(Self::children).collect(),
        }
    }

    fn holds(&self, state_of: &dyn Fn(&str) -> Option<AlarmState>) -> bool {
        match self {
            Self::Constant(truth) => *truth,
            Self::Is(state, name) => state_of(name) == Some(*state),
            Self::Not(rule) => !rule.holds(state_of),
            Self::All(rules) => rules.iter().all(|rule| rule.holds(state_of)),
            Self::Any(rules) => rules.iter().any(|rule| rule.holds(state_of)),
        }
    }
}

fn rule_of(alarm: &Alarm) -> Option<Rule> {
    let Watched::Rule(text) = &alarm.terms.watched else { return None };
    Rule::parse(text, &alarm.home).ok()
}

/// The alarms that an alarm watches.
pub fn children_of<'a>(all: &'a Monitoring, alarm: &Alarm) -> Vec<&'a Arc<Alarm>> {
    let of = |rule: Rule| rule.children().into_iter().filter_map(|name| all.alarm(&alarm.home, name)).collect();
    rule_of(alarm).map_or_else(Vec::new, of)
}

/// Returns whether one of some alarms has that name, or watches such an alarm, directly or through others.
pub fn leads_to<'a>(all: &'a Monitoring, mut open: Vec<&'a Arc<Alarm>>, name: &str) -> bool {
    let mut seen = BTreeSet::new();
    while let Some(alarm) = open.pop() {
        if *alarm.name == *name {
            return true;
        }
        if seen.insert(alarm.uid) {
            open.extend(children_of(all, alarm));
        }
    }
    false
}

/// The next state of a composite alarm; `None` if its present one stays. A state that was set by hand stays until a
/// child changes, and an alarm that watches itself is not evaluated.
pub fn evaluate_composite(all: &Monitoring, alarm: &Alarm) -> Option<NewState> {
    evaluate_with(all, alarm, &children_of(all, alarm))
}

/// The composite alarms whose states change when `child` takes a state now, each with its next state.
pub fn parents_after<'a>(
    all: &'a Monitoring,
    child: &Alarm,
    (value, now): (AlarmState, Timestamp),
) -> impl Iterator<Item = (&'a Arc<Alarm>, NewState)> {
    let has_changed = value != child.status.value;
    let status = AlarmStatus { value, updated: now, transitioned: now, ..child.status.clone() };
    let changed = Arc::new(Alarm { status, changed_at: u64::MAX, ..child.clone() });
    all.alarms_from(&child.home, "").filter(move |_| has_changed).filter_map(move |parent| {
        let mut children = children_of(all, parent);
        *children.iter_mut().find(|known| known.uid == changed.uid)? = &changed;
        Some((parent, evaluate_with(all, parent, &children)?))
    })
}

fn evaluate_with(all: &Monitoring, alarm: &Alarm, children: &[&Arc<Alarm>]) -> Option<NewState> {
    let state_of = |name: &str| children.iter().find(|child| *child.name == *name).map(|child| child.status.value);
    let holds = rule_of(alarm)?.holds(&state_of);
    let value = if holds { AlarmState::Alarm } else { AlarmState::Ok };
    if value == alarm.status.value {
        return None;
    }
    // A child that changed in the same command as the alarm has had its effect.
    let is_news =
        |child: &Alarm| child.status.transitioned >= alarm.status.updated && child.changed_at != alarm.changed_at;
    let mut changed: Vec<_> = children.iter().filter(|child| is_news(child)).collect();
    if (changed.is_empty() && alarm.configured < alarm.status.updated) || leads_to(all, children.to_vec(), &alarm.name)
    {
        return None;
    }
    changed.sort_by_key(|child| std::cmp::Reverse(child.status.transitioned));
    let reason = match changed.first() {
        Some(child) => {
            let at = dated(child.status.transitioned, "%A %d %B, %Y %H:%M:%S UTC");
            format!("{} transitioned to {} at {at}", child.arn(), child.status.value.name())
        }
        None => format!("{} was configured and its alarm rule evaluates to {}", alarm.arn(), value.name()),
    };
    let told = |child: &&&Arc<Alarm>| {
        let state = json!({ "value": child.status.value.name(), "timestamp": with_offset(child.status.transitioned) });
        json!({ "arn": child.arn(), "state": state })
    };
    let data = json!({ "triggeringAlarms": changed.iter().take(NAMED_CHILDREN).map(told).collect::<Vec<_>>() });
    Some(NewState { value, reason, data: Some(data.to_string()) })
}

struct Parser<'a> {
    rest: &'a str,
    /// The beginning of the ARNs of the alarms that a rule may name.
    own_arns: String,
}

impl Parser<'_> {
    fn any(&mut self, depth: usize) -> Option<Rule> {
        self.joined("OR", Rule::Any, |parser| parser.joined("AND", Rule::All, |parser| parser.one(depth)))
    }

    fn joined(
        &mut self,
        word: &str,
        join: fn(Vec<Rule>) -> Rule,
        part: impl Fn(&mut Self) -> Option<Rule>,
    ) -> Option<Rule> {
        let mut parts = vec![part(self)?];
        while self.take(word) {
            parts.push(part(self)?);
        }
        if parts.len() == 1 { parts.pop() } else { Some(join(parts)) }
    }

    fn one(&mut self, depth: usize) -> Option<Rule> {
        if depth > DEPTH {
            return None;
        }
        if self.take("NOT") {
            return Some(Rule::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.take("(") {
            return self.any(depth + 1).filter(|_| self.take(")"));
        }
        if let Some((_, truth)) = [("TRUE", true), ("FALSE", false)].into_iter().find(|(word, _)| self.take(word)) {
            return Some(Rule::Constant(truth));
        }
        let (_, state) = STATES.into_iter().find(|(word, _)| self.take(word))?;
        let name = self.take("(").then(|| self.name())??;
        self.take(")").then(|| Rule::Is(state, name.strip_prefix(&self.own_arns).unwrap_or(&name).to_owned()))
    }

    fn name(&mut self) -> Option<String> {
        if !self.take("\"") {
            let (name, rest) = self.rest.split_at(self.rest.find(')')?);
            self.rest = rest;
            return Some(name.trim().to_owned()).filter(|name| !name.is_empty());
        }
        let (mut name, mut characters) = (String::new(), self.rest.chars());
        loop {
            match characters.next()? {
                '"' => break,
                '\\' => name.push(characters.next()?),
                other => name.push(other),
            }
        }
        self.rest = characters.as_str();
        Some(name)
    }

    fn take(&mut self, word: &str) -> bool {
        self.rest.trim_start().strip_prefix(word).inspect(|rest| self.rest = rest).is_some()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use types::{AccountId, Region};

    use super::*;

    fn parse(text: &str) -> Result<Rule, String> {
        let home =
            Namespace { account: AccountId::from_number(1).unwrap(), region: Region::parse("eu-west-1").unwrap() };
        Rule::parse(text, &home)
    }

    #[test]
    fn and_binds_closer_than_or_and_children_have_names_or_arns() {
        let state_of = |name: &str| Some(if name == "a \"b\"" { AlarmState::Alarm } else { AlarmState::Ok });
        let holds = |text| parse(text).unwrap().holds(&state_of);
        assert!(holds(r#"ALARM("a \"b\"") OR ALARM(c) AND FALSE"#));
        assert!(!holds(r#"(ALARM("a \"b\"") OR ALARM(c)) AND FALSE"#));
        assert!(holds("NOT ALARM( c ) AND NOT INSUFFICIENT_DATA(c) AND OK(c)"));
        let by_arn = parse("OK(arn:aws:cloudwatch:eu-west-1:000000000001:alarm:c)").unwrap();
        assert_eq!(by_arn.children(), BTreeSet::from(["c"]));
    }

    #[test]
    fn a_rule_that_is_broken_deep_or_wide_is_refused() {
        assert!(parse("ALARM(a) AND").unwrap_err().contains("at character 13"));
        assert!(parse(&format!("{}TRUE{}", "(".repeat(5_000), ")".repeat(5_000))).is_err());
        let wide: Vec<String> = (0..101).map(|number| format!("OK(a{number})")).collect();
        assert!(parse(&wide[..100].join(" OR ")).is_ok() && parse(&wide.join(" OR ")).is_err());
    }

    proptest! {
        #[test]
        fn every_text_is_a_rule_or_has_a_reason(text in r#"(ALARM|OK|NOT|AND|OR|TRUE|[()" é\\])*"#) {
            prop_assert!(parse(&text).map_or_else(|why| why.contains("AlarmRule"), |rule| rule.children().len() <= CHILDREN));
        }
    }
}
