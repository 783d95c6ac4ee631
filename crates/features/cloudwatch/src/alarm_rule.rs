//! Composite alarm rules, such as `ALARM("a") AND NOT (OK(b) OR FALSE)`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use state::{Alarm, AlarmState};
use types::{Namespace, Steps};

use crate::api_names::STATES;
use crate::budget::{OverBudget, charge};

/// Maximum number of alarms that a rule may reference.
const CHILDREN: usize = 100;
/// Maximum nesting depth of parentheses and `NOT`.
const MAX_DEPTH: usize = 32;

/// A parsed rule. Uses about as much memory as its source text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Alarm names, sorted and distinct.
    children: Box<[Box<str>]>,
    /// The expression in postfix order.
    program: Box<[Operation]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Constant(bool),
    /// True if the child at this index is in this state.
    Is(AlarmState, u16),
    Not,
    And,
    Or,
}

impl Rule {
    /// Parses an alarm rule. Children are referenced by name or ARN, and belong to the same account and region.
    ///
    /// # Errors
    /// Returns a user-facing message with the cause.
    pub fn parse(text: &str, home: &Namespace) -> Result<Self, String> {
        let own_arns = Alarm::arn_of(home, "");
        let mut parser = Parser { rest: text, own_arns, children: BTreeMap::new(), program: Vec::new() };
        if parser.any(0).is_none() || !parser.rest.trim().is_empty() {
            let at = text[..text.len() - parser.rest.trim_start().len()].chars().count() + 1;
            return Err(format!(
                "The AlarmRule is invalid at character {at}. A rule looks like ALARM(\"a\") AND NOT OK(\"b\")."
            ));
        }
        if parser.children.len() > CHILDREN {
            return Err(format!("An AlarmRule can reference at most {CHILDREN} alarms."));
        }
        Ok(parser.finish())
    }

    /// Returns the names of the alarms in the rule, sorted and distinct.
    pub fn children(&self) -> impl ExactSizeIterator<Item = &str> {
        self.children.iter().map(|name| &**name)
    }

    /// Returns whether the rule references the alarm `name`.
    pub fn has_child(&self, name: &str, steps: &Steps) -> Result<bool, OverBudget> {
        charge(steps, 64 + name.len())?;
        Ok(self.children.binary_search_by(|child| (**child).cmp(name)).is_ok())
    }

    /// Evaluates the rule. `states` holds the state of each of [`Self::children`], or `None` for a missing alarm.
    pub fn holds(&self, states: &[Option<AlarmState>], steps: &Steps) -> Result<bool, OverBudget> {
        charge(steps, 4 * self.program.len() + 16 * states.len())?;
        // The top of the operand stack is kept out of the vector.
        let mut top = false;
        let mut below = Vec::new();
        for operation in &self.program {
            match *operation {
                Operation::Constant(truth) => below.push(std::mem::replace(&mut top, truth)),
                Operation::Is(state, child) => {
                    below.push(top);
                    top = states.get(usize::from(child)) == Some(&Some(state));
                }
                Operation::Not => top = !top,
                Operation::And => top &= below.pop() == Some(true),
                Operation::Or => top |= below.pop() == Some(true),
            }
        }
        Ok(top)
    }

    /// Returns a child for which the rule is false in every state, as in `ALARM(a) AND OK(a)`. Constants count as
    /// unknown, since `AND FALSE` is a deliberate way to disable a rule.
    pub fn contradiction(&self, steps: &Steps) -> Result<Option<&str>, OverBudget> {
        for (child, name) in (0..).zip(self.children()) {
            charge(steps, 4 * STATES.len() * self.program.len())?;
            if STATES.iter().all(|(_, state)| self.is_false_if(child, *state)) {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Evaluates the rule in three-valued logic, knowing only one child's state: -1 is false, 0 unknown and 1 true.
    fn is_false_if(&self, known: u16, known_state: AlarmState) -> bool {
        let mut top = 0_i8;
        let mut below = Vec::new();
        for operation in &self.program {
            match *operation {
                Operation::Is(state, child) if child == known => {
                    below.push(std::mem::replace(&mut top, if state == known_state { 1 } else { -1 }));
                }
                Operation::Is(..) | Operation::Constant(_) => below.push(std::mem::take(&mut top)),
                Operation::Not => top = -top,
                Operation::And => top = top.min(below.pop().unwrap_or_default()),
                Operation::Or => top = top.max(below.pop().unwrap_or_default()),
            }
        }
        top < 0
    }
}

struct Parser<'a> {
    rest: &'a str,
    /// The ARN prefix of the alarms that the rule may reference.
    own_arns: String,
    /// The index of each name, in order of first appearance.
    children: BTreeMap<Box<str>, u16>,
    program: Vec<Operation>,
}

impl<'a> Parser<'a> {
    /// Renumbers the children in name order.
    fn finish(mut self) -> Rule {
        let mut sorted_index = vec![0; self.children.len()];
        (0..).zip(self.children.values()).for_each(|(sorted, first)| sorted_index[usize::from(*first)] = sorted);
        for operation in &mut self.program {
            if let Operation::Is(_, child) = operation {
                *child = sorted_index[usize::from(*child)];
            }
        }
        Rule { children: self.children.into_keys().collect(), program: self.program.into() }
    }

    fn any(&mut self, depth: usize) -> Option<()> {
        self.joined("OR", Operation::Or, |parser| parser.joined("AND", Operation::And, |parser| parser.one(depth)))
    }

    fn joined(&mut self, word: &str, join: Operation, part: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        part(self)?;
        while self.take(word) {
            part(self)?;
            self.program.push(join);
        }
        Some(())
    }

    fn one(&mut self, depth: usize) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        let operation = if self.take("NOT") {
            self.one(depth + 1)?;
            Operation::Not
        } else if self.take("(") {
            return self.any(depth + 1).filter(|()| self.take(")"));
        } else if self.take("TRUE") {
            Operation::Constant(true)
        } else if self.take("FALSE") {
            Operation::Constant(false)
        } else {
            let (_, state) = STATES.into_iter().find(|(word, _)| self.take(word))?;
            let name = self.take("(").then(|| self.name())??;
            Operation::Is(state, self.take(")").then(|| self.index_of(&name))??)
        };
        self.program.push(operation);
        Some(())
    }

    fn index_of(&mut self, name_or_arn: &str) -> Option<u16> {
        let name = name_or_arn.strip_prefix(&self.own_arns).unwrap_or(name_or_arn);
        if let Some(index) = self.children.get(name) {
            return Some(*index);
        }
        let index = u16::try_from(self.children.len()).ok()?;
        self.children.insert(name.into(), index);
        Some(index)
    }

    fn name(&mut self) -> Option<Cow<'a, str>> {
        if !self.take("\"") {
            let (name, rest) = self.rest.split_at(self.rest.find(')')?);
            self.rest = rest;
            return Some(name.trim()).filter(|name| !name.is_empty()).map(Cow::Borrowed);
        }
        let mut name = String::new();
        let mut characters = self.rest.chars();
        loop {
            match characters.next()? {
                '"' => break,
                '\\' => name.push(characters.next()?),
                other => name.push(other),
            }
        }
        self.rest = characters.as_str();
        Some(name.into())
    }

    fn take(&mut self, word: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(word).inspect(|rest| self.rest = rest).is_some()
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
    fn precedence_and_arn_children_are_parsed() {
        let state_of = |name: &str| Some(if name == "a \"b\"" { AlarmState::Alarm } else { AlarmState::Ok });
        let holds = |text| {
            let rule = parse(text).unwrap();
            rule.holds(&rule.children().map(state_of).collect::<Vec<_>>(), &Steps::default()).unwrap()
        };
        assert!(holds(r#"OK(z) AND ALARM("a \"b\"") AND NOT (FALSE OR ALARM(z))"#));
        assert!(holds(r#"ALARM("a \"b\"") OR ALARM(c) AND FALSE"#));
        assert!(!holds(r#"(ALARM("a \"b\"") OR ALARM(c)) AND FALSE"#));
        assert!(holds("NOT ALARM( c ) AND NOT INSUFFICIENT_DATA(c) AND OK(c)"));
        let by_arn = parse("OK(arn:aws:cloudwatch:eu-west-1:000000000001:alarm:c)").unwrap();
        assert!(by_arn.children().eq(["c"]));
    }

    #[test]
    fn invalid_or_oversized_rules_are_rejected() {
        assert!(parse("ALARM(a) AND").unwrap_err().contains("at character 13"));
        assert!(parse(&format!("{}TRUE{}", "(".repeat(5_000), ")".repeat(5_000))).is_err());
        let wide: Vec<String> = (0..101).map(|number| format!("OK(a{number})")).collect();
        assert!(parse(&wide[..100].join(" OR ")).is_ok() && parse(&wide.join(" OR ")).is_err());
    }

    proptest! {
        #[test]
        fn any_input_parses_or_reports_error(text in r#"(ALARM|OK|NOT|AND|OR|TRUE|[()" é\\])*"#) {
            prop_assert!(parse(&text).map_or_else(|reason| reason.contains("AlarmRule"), |rule| rule.children().len() <= CHILDREN));
        }
    }
}
