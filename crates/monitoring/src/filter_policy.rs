//! Filter policies of subscriptions: `{"NewStateValue": ["ALARM"], "AlarmName": [{"prefix": "prod-"}]}`.
//!
//! Source: the SNS developer guide, "Amazon SNS subscription filter policies". Operators that are not named in
//! [`Choices`] are refused.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use state::NoticeText;
use types::Steps;

use crate::budget::{OverBudget, charge, charge_json, try_all, try_any};

/// Steps of a set lookup, in addition to those for the bytes of the key.
const LOOKUP_STEPS: usize = 64;
/// Steps to compare a value with one operand.
const COMPARISON_STEPS: usize = 8;

/// A policy: for each member of a message, the values of which it must have one.
#[derive(Clone, Debug, PartialEq)]
pub struct FilterPolicy(Vec<(String, Requirement)>);

#[derive(Clone, Debug, PartialEq)]
enum Requirement {
    Nested(FilterPolicy),
    OneOf(Box<Choices>),
}

/// The alternatives for one field, grouped by operator so that exact values take one lookup.
#[derive(Clone, Debug, Default, PartialEq)]
struct Choices {
    equals: ValueSet,
    /// Operands of `equals-ignore-case`, in lower case.
    lowercase: BTreeSet<String>,
    prefixes: BTreeSet<String>,
    suffixes: BTreeSet<String>,
    /// The values that every `anything-but` excludes, if there is one.
    excluded: Option<ValueSet>,
    /// The operands of each `numeric`: a sign and a bound.
    ranges: Vec<Vec<(&'static str, f64)>>,
    accepts_present: bool,
    accepts_absent: bool,
}

type ValueSet = BTreeSet<Key>;

/// A JSON value in a form that can be ordered. Numbers are equal if their floats are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Number(u64),
    Text(String),
    /// The JSON text of any other value.
    Other(String),
}

impl FilterPolicy {
    /// Reads a policy.
    ///
    /// # Errors
    /// The fault, as the end of a sentence.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let Ok(Value::Object(fields)) = serde_json::from_str(text) else { return Err("it is no JSON object") };
        Self::from_fields(fields)
    }

    fn from_fields(fields: Map<String, Value>) -> Result<Self, &'static str> {
        let mut requirements = Vec::new();
        for (name, value) in fields {
            let requirement = match value {
                Value::Object(fields) => Requirement::Nested(Self::from_fields(fields)?),
                Value::Array(listed) if !listed.is_empty() && name != "$or" => {
                    let mut choices = Box::<Choices>::default();
                    let served =
                        "its operators are prefix, suffix, equals-ignore-case, anything-but, numeric and exists";
                    listed.into_iter().try_for_each(|choice| choices.add(choice)).ok_or(served)?;
                    Requirement::OneOf(choices)
                }
                _ => return Err("each of its members needs a list of values, and $or is not served"),
            };
            requirements.push((name, requirement));
        }
        Ok(Self(requirements))
    }

    /// Returns whether a receiver wants a message, by its text or by its attributes.
    ///
    /// # Errors
    /// [`OverBudget`].
    pub fn wants(&self, text: &NoticeText, filters_body: bool, steps: &Steps) -> Result<bool, OverBudget> {
        if filters_body {
            charge_json(steps, &text.message)?;
            return self.accepts(serde_json::from_str::<Value>(&text.message).ok().as_ref(), steps);
        }
        let mut attributes = Map::new();
        for attribute in &text.attributes {
            charge_json(steps, &attribute.value)?;
            let parsed = (&*attribute.data_type != "String").then(|| serde_json::from_str(&attribute.value).ok());
            attributes
                .insert(attribute.name.to_string(), parsed.flatten().unwrap_or_else(|| (*attribute.value).into()));
        }
        self.accepts(Some(&Value::Object(attributes)), steps)
    }

    fn accepts(&self, object: Option<&Value>, steps: &Steps) -> Result<bool, OverBudget> {
        try_all(&self.0, |(name, requirement)| {
            charge(steps, LOOKUP_STEPS + name.len())?;
            match (requirement, object.and_then(|object| object.get(name))) {
                (Requirement::Nested(policy), field) => policy.accepts(field, steps),
                (Requirement::OneOf(choices), Some(Value::Array(entries))) => choices.accept(entries, steps),
                (Requirement::OneOf(choices), Some(field)) => choices.accept(std::slice::from_ref(field), steps),
                (Requirement::OneOf(choices), None) => choices.accept(&[], steps),
            }
        })
    }
}

impl Choices {
    /// Adds an alternative; `None` if it is invalid.
    fn add(&mut self, choice: Value) -> Option<()> {
        let Value::Object(fields) = choice else {
            return (!choice.is_array()).then(|| self.equals.extend([Key::of(&choice)]));
        };
        let [(operator, argument)] = <[_; 1]>::try_from(Vec::from_iter(fields)).ok()?;
        match (operator.as_str(), argument) {
            ("prefix", Value::String(text)) => self.prefixes.extend([text]),
            ("suffix", Value::String(text)) => self.suffixes.extend([text]),
            ("equals-ignore-case", Value::String(text)) => self.lowercase.extend([text.to_lowercase()]),
            ("exists", Value::Bool(true)) => self.accepts_present = true,
            ("exists", Value::Bool(false)) => self.accepts_absent = true,
            ("anything-but", Value::Array(values)) => self.exclude(&values),
            ("anything-but", value @ (Value::String(_) | Value::Number(_))) => self.exclude(&[value]),
            ("numeric", Value::Array(parts)) if [2, 4].contains(&parts.len()) => {
                let bound = |pair: &[Value]| {
                    let sign = ["<", "<=", "=", ">=", ">"].into_iter().find(|sign| pair[0].as_str() == Some(sign))?;
                    Some((sign, pair[1].as_f64()?))
                };
                self.ranges.push(parts.chunks(2).map(bound).collect::<Option<_>>()?);
            }
            _ => return None,
        }
        Some(())
    }

    fn exclude(&mut self, values: &[Value]) {
        let mut keys: ValueSet = values.iter().map(Key::of).collect();
        if let Some(earlier) = &self.excluded {
            keys.retain(|key| earlier.contains(key));
        }
        self.excluded = Some(keys);
    }

    fn accept(&self, values: &[Value], steps: &Steps) -> Result<bool, OverBudget> {
        match values {
            [] => Ok(self.accepts_absent),
            _ if self.accepts_present => Ok(true),
            _ => try_any(values, |value| self.accept_one(value, steps)),
        }
    }

    fn accept_one(&self, value: &Value, steps: &Steps) -> Result<bool, OverBudget> {
        let key = Key::of(value);
        charge(steps, LOOKUP_STEPS + 8 * key.bytes())?;
        if self.equals.contains(&key) || self.excluded.as_ref().is_some_and(|excluded| !excluded.contains(&key)) {
            return Ok(true);
        }
        if let Some(text) = value.as_str() {
            charge(steps, (COMPARISON_STEPS + text.len() / 16) * (self.prefixes.len() + self.suffixes.len()))?;
            return Ok(self.prefixes.iter().any(|prefix| text.starts_with(prefix))
                || self.suffixes.iter().any(|suffix| text.ends_with(suffix))
                || !self.lowercase.is_empty() && self.lowercase.contains(&text.to_lowercase()));
        }
        let Some(number) = value.as_f64() else { return Ok(false) };
        charge(steps, 2 * COMPARISON_STEPS * self.ranges.len())?;
        let is_within = |(sign, bound): &(&str, f64)| match number {
            _ if number < *bound => sign.starts_with('<'),
            _ if number > *bound => sign.starts_with('>'),
            _ => sign.ends_with('='),
        };
        Ok(self.ranges.iter().any(|bounds| bounds.iter().all(is_within)))
    }
}

impl Key {
    fn of(value: &Value) -> Self {
        match (value, value.as_f64()) {
            // Adding zero turns -0.0 into 0.0.
            (_, Some(number)) => Self::Number((number + 0.0).to_bits()),
            (Value::String(text), None) => Self::Text(text.clone()),
            (other, None) => Self::Other(other.to_string()),
        }
    }

    const fn bytes(&self) -> usize {
        match self {
            Self::Number(_) => 0,
            Self::Text(text) | Self::Other(text) => text.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use state::MessageAttribute;

    use super::*;

    #[test]
    fn a_message_is_wanted_if_each_member_has_one_of_its_values() {
        let size = MessageAttribute { name: "size".into(), data_type: "Number".into(), value: "5".into() };
        let message = r#"{"State":"ALARM","Trigger":{"Names":["prod-db","x"]}}"#.into();
        let text = NoticeText { id: "".into(), subject: None, message, attributes: vec![size] };
        let wants = |policy, filters_body| {
            FilterPolicy::parse(policy).unwrap().wants(&text, filters_body, &Steps::default()).unwrap()
        };
        assert!(wants(r#"{"State":["OK","ALARM"],"Trigger":{"Names":[{"prefix":"prod-"}]}}"#, true));
        assert!(wants(r#"{"size":[{"numeric":[">",1,"<=",5]}],"State":[{"exists":false}]}"#, false));
        assert!(wants("{}", false));
        assert!(!wants(r#"{"State":[{"anything-but":"ALARM"}]}"#, true));
        assert!(!wants(r#"{"State":["ALARM"]}"#, false));
    }

    fn wants_body(policy: &str, message: &str, steps: u64) -> Result<bool, OverBudget> {
        let text = NoticeText { id: "".into(), subject: None, message: message.into(), attributes: Vec::new() };
        FilterPolicy::parse(policy).unwrap().wants(&text, true, &Steps::new(steps))
    }

    fn field(entries: impl Iterator<Item = String>) -> String {
        format!(r#"{{"a":[{}]}}"#, entries.collect::<Vec<_>>().join(","))
    }

    #[test]
    fn alternatives_of_one_field_are_a_union() {
        for (policy, value, expected) in [
            ("1, null", "1.0", true),
            ("0", "-0.0", true),
            ("null", "null", true),
            (r#""1", "true""#, "[1, true]", false),
            (r#"{"anything-but":["x","y"]}, {"anything-but":"x"}"#, r#""y""#, true),
            (r#"{"anything-but":["x","y"]}, {"anything-but":"x"}"#, r#""x""#, false),
            (r#"{"equals-ignore-case":"Ab"}, {"suffix":"z"}"#, r#""aB""#, true),
            (r#"{"numeric":["<",1]}, {"numeric":[">",1]}"#, "1", false),
            (r#"{"exists":true}"#, "[]", false),
        ] {
            let (policy, message) = (format!(r#"{{"a":[{policy}]}}"#), format!(r#"{{"a":{value}}}"#));
            assert_eq!(wants_body(&policy, &message, u64::MAX), Ok(expected), "{policy} {message}");
        }
    }

    #[test]
    fn exact_values_cost_one_lookup_and_other_operators_are_charged() {
        let message = field((10_000..15_000).map(|number| number.to_string()));
        let exact = field((0..1_000).map(|number| number.to_string()));
        let ranges = field((0..300).map(|number| format!(r#"{{"numeric":["=",{number}]}}"#)));
        assert_eq!(wants_body(&exact, &message, 2_000_000), Ok(false));
        assert_eq!(wants_body(&ranges, &message, 2_000_000), Err(OverBudget));
    }

    #[test]
    fn operators_that_are_not_served_are_refused() {
        for policy in
            ["[]", r#"{"a":"b"}"#, r#"{"a":[]}"#, r#"{"a":[{"cidr":"10.0.0.0/8"}]}"#, r#"{"$or":[{"a":[1]}]}"#]
        {
            assert!(FilterPolicy::parse(policy).is_err(), "{policy}");
        }
    }
}
