//! Subscription filter policies, such as `{"NewStateValue": ["ALARM"], "AlarmName": [{"prefix": "prod-"}]}`.
//!
//! Source: the SNS developer guide, "Amazon SNS subscription filter policies". Operators that [`Choices`] does not
//! cover are rejected.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use state::NoticeText;
use types::Steps;

use crate::budget::{OverBudget, charge, charge_json, try_all, try_any};

/// Base cost of a set lookup, excluding the cost per byte of the key.
const LOOKUP_STEPS: usize = 64;
/// Cost of comparing a value with one operand.
const COMPARISON_STEPS: usize = 8;

/// Maximum length of a message attribute name.
const ATTRIBUTE_NAME_BYTES: usize = 256;
/// Maximum characters of a key quoted in an error.
const QUOTED_KEY_CHARS: usize = 100;

const OPERATORS: &str = "the operators are prefix, suffix, equals-ignore-case, anything-but, numeric and exists, one per object. To \
     match objects in a list, nest the keys without the list";
const NUMERIC: &str = r#"numeric takes one or two comparisons, such as [">", 0, "<=", 5]"#;
const ANYTHING_BUT: &str = "anything-but takes a string, a number or a non-empty list of them";
const NESTED: &str = "nested keys require FilterPolicyScope to be MessageBody. Set the scope first";

/// A filter policy: the accepted values of each field. Nested keys are joined with dots.
#[derive(Clone, Debug, PartialEq)]
pub struct FilterPolicy(Vec<(String, Choices)>);

/// The remaining part of a key path, and the alternatives for the field that it leads to.
type Condition<'p> = (Option<&'p str>, &'p Choices);

/// The alternatives for one field, grouped by operator so that exact values take one lookup.
#[derive(Clone, Debug, Default, PartialEq)]
struct Choices {
    equals: ValueSet,
    /// Operands of `equals-ignore-case`, in lower case.
    lowercase: BTreeSet<String>,
    prefixes: BTreeSet<String>,
    suffixes: BTreeSet<String>,
    /// The values excluded by all `anything-but` operators, or `None` if there is no such operator.
    excluded: Option<ValueSet>,
    /// The operands of each `numeric` operator, as pairs of a comparison and a bound.
    ranges: Vec<Vec<(&'static str, f64)>>,
    accepts_present: bool,
    accepts_absent: bool,
}

type ValueSet = BTreeSet<Key>;

/// A JSON value in a form that can be ordered. Numbers are compared as floats.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Number(u64),
    Text(String),
    /// The JSON text of any other value.
    Other(String),
}

struct Parser {
    filters_body: bool,
    conditions: Vec<(String, Choices)>,
    /// The first reason why the policy cannot work as intended. Parsing continues, because stored policies may contain
    /// mistakes.
    mistake: Option<String>,
}

impl Parser {
    fn parse(text: &str, filters_body: bool) -> Result<Self, String> {
        let fields = match serde_json::from_str(text) {
            Ok(Value::Object(fields)) => fields,
            Ok(_) => return Err("it is not a JSON object".to_owned()),
            Err(error) => return Err(format!("it is not valid JSON: {error}")),
        };
        let mut parser = Self { filters_body, conditions: Vec::new(), mistake: None };
        parser.add_fields("", fields).map(|()| parser)
    }

    fn add_fields(&mut self, prefix: &str, fields: Map<String, Value>) -> Result<(), String> {
        for (name, value) in fields {
            let key = format!("{prefix}{name}");
            let at_key = |cause: &str| format!("key \"{key:.QUOTED_KEY_CHARS$}\": {cause}");
            if self.mistake.is_none() {
                self.mistake = mistake_in_field(&name, &value, self.filters_body).map(at_key);
            }
            match value {
                Value::Object(fields) => self.add_fields(&format!("{key}."), fields)?,
                _ if name == "$or" => return Err(at_key("$or is not supported")),
                Value::Array(listed) if listed.is_empty() => return Err(at_key("an empty list can never match")),
                Value::Array(listed) => {
                    let mut choices = Choices::default();
                    listed.into_iter().try_for_each(|choice| choices.add(choice)).map_err(at_key)?;
                    if self.mistake.is_none() && !choices.ranges.iter().all(|bounds| is_satisfiable(bounds)) {
                        self.mistake = Some(at_key("the numeric range is empty, so it can never match"));
                    }
                    self.conditions.push((key, choices));
                }
                _ => return Err(at_key(r#"the values must be in a list, such as ["ALARM"]"#)),
            }
        }
        Ok(())
    }
}

fn mistake_in_field(name: &str, value: &Value, filters_body: bool) -> Option<&'static str> {
    let excludes_nothing = |choice: &Value| {
        let excluded = choice.get("anything-but").and_then(Value::as_array);
        excluded.is_some_and(|all| all.is_empty() || all.iter().any(|one| one.is_object() || one.is_array()))
    };
    let is_operand = |operator: &str| value.get(operator).is_some_and(Value::is_array);
    match value {
        _ if name.starts_with("$.") => Some("keys are plain field names, without $."),
        Value::Object(_) if name == "$or" => Some("$or is not supported"),
        Value::Object(fields) if fields.is_empty() => Some("an empty object filters nothing"),
        Value::Object(_) if is_operand("anything-but") || value["numeric"][0].as_str().and_then(sign).is_some() => {
            Some(r#"operators must be in a list, such as [{"anything-but": ["OK"]}]"#)
        }
        Value::Object(_) if !filters_body => Some(NESTED),
        _ if !filters_body && !(1..=ATTRIBUTE_NAME_BYTES).contains(&name.len()) => {
            Some("no message attribute can have this name")
        }
        Value::Array(listed) if listed.iter().any(excludes_nothing) => Some(ANYTHING_BUT),
        _ => None,
    }
}

fn sign(text: &str) -> Option<&'static str> {
    ["<", "<=", "=", ">=", ">"].into_iter().find(|sign| *sign == text)
}

fn is_within(number: f64, bounds: &[(&str, f64)]) -> bool {
    bounds.iter().all(|(sign, bound)| match number {
        _ if number < *bound => sign.starts_with('<'),
        _ if number > *bound => sign.starts_with('>'),
        _ => sign.ends_with('='),
    })
}

/// Returns whether the range is non-empty. Any non-empty range contains one of its bounds or a float adjacent to one.
fn is_satisfiable(bounds: &[(&str, f64)]) -> bool {
    let mut candidates = bounds.iter().flat_map(|(_, bound)| [bound.next_down(), *bound, bound.next_up()]);
    candidates.any(|number| is_within(number, bounds))
}

impl FilterPolicy {
    /// Parses a new policy for the message body or the message attributes, rejecting one that can never match.
    ///
    /// # Errors
    /// Returns the cause, phrased as the end of a sentence.
    pub fn parse(text: &str, filters_body: bool) -> Result<Self, String> {
        let Parser { conditions, mistake, .. } = Parser::parse(text, filters_body)?;
        mistake.map_or(Ok(Self(conditions)), Err)
    }

    /// Parses a stored policy. It may contain a mistake that an earlier release accepted.
    pub fn parse_stored(text: &str) -> Option<Self> {
        Parser::parse(text, true).ok().map(|parser| Self(parser.conditions))
    }

    /// Returns whether a message's body or attributes match the policy.
    pub fn matches_message(&self, text: &NoticeText, filters_body: bool, steps: &Steps) -> Result<bool, OverBudget> {
        let conditions: Vec<_> = self.0.iter().map(|(key, choices)| (Some(key.as_str()), choices)).collect();
        if filters_body {
            charge_json(steps, &text.message)?;
            return accepts(&conditions, &serde_json::from_str(&text.message).unwrap_or_default(), steps);
        }
        let mut attributes = Map::new();
        for attribute in &text.attributes {
            charge_json(steps, &attribute.value)?;
            let parsed = (&*attribute.data_type != "String").then(|| serde_json::from_str(&attribute.value).ok());
            attributes
                .insert(attribute.name.to_string(), parsed.flatten().unwrap_or_else(|| (*attribute.value).into()));
        }
        accepts(&conditions, &Value::Object(attributes), steps)
    }
}

/// Returns whether `value` meets all conditions. The nesting limit of the JSON parser bounds the recursion.
fn accepts(conditions: &[Condition<'_>], value: &Value, steps: &Steps) -> Result<bool, OverBudget> {
    charge(steps, LOOKUP_STEPS + COMPARISON_STEPS * conditions.len())?;
    let (own, nested): (Vec<Condition<'_>>, Vec<_>) = conditions.iter().copied().partition(|(key, _)| key.is_none());
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    if !try_all(own, |(_, choices)| choices.accept(values, steps))? {
        return Ok(false);
    }
    match value {
        _ if nested.is_empty() => Ok(true),
        // As on AWS, all conditions nested under a list must be met by the same entry.
        Value::Array(entries) if !entries.is_empty() => try_any(entries, |entry| accepts(&nested, entry, steps)),
        Value::Object(fields) => accepts_fields(&nested, fields, steps),
        _ => Ok(nested.iter().all(|(_, choices)| choices.accepts_absent)),
    }
}

fn accepts_fields(
    conditions: &[Condition<'_>],
    fields: &Map<String, Value>,
    steps: &Steps,
) -> Result<bool, OverBudget> {
    let mut by_field: BTreeMap<&str, Vec<Condition<'_>>> = BTreeMap::new();
    for (key, choices) in conditions {
        match split_key(key.unwrap_or_default(), fields, steps)? {
            Some((name, rest)) => by_field.entry(name).or_default().push((rest, *choices)),
            None if choices.accepts_absent => {}
            None => return Ok(false),
        }
    }
    try_all(by_field, |(name, conditions)| accepts(&conditions, &fields[name], steps))
}

/// Splits a key into the longest field name that exists, and the rest. Field names can contain dots too.
fn split_key<'k>(
    key: &'k str,
    fields: &Map<String, Value>,
    steps: &Steps,
) -> Result<Option<(&'k str, Option<&'k str>)>, OverBudget> {
    for end in [key.len()].into_iter().chain(key.rmatch_indices('.').map(|(at, _)| at)) {
        charge(steps, 2 * LOOKUP_STEPS + end)?;
        if fields.contains_key(&key[..end]) {
            return Ok(Some((&key[..end], key.get(end + 1..))));
        }
    }
    Ok(None)
}

impl Choices {
    /// Adds an alternative, or returns the reason why it is invalid.
    fn add(&mut self, choice: Value) -> Result<(), &'static str> {
        let fields = match choice {
            Value::Object(fields) => fields,
            Value::Array(_) => return Err("lists of values cannot be nested"),
            literal => {
                self.equals.insert(Key::of(&literal));
                return Ok(());
            }
        };
        let [(operator, argument)] = <[_; 1]>::try_from(Vec::from_iter(fields)).map_err(|_| OPERATORS)?;
        match (operator.as_str(), argument) {
            ("prefix", Value::String(text)) => self.prefixes.extend([text]),
            ("suffix", Value::String(text)) => self.suffixes.extend([text]),
            ("equals-ignore-case", Value::String(text)) => self.lowercase.extend([text.to_lowercase()]),
            ("prefix" | "suffix" | "equals-ignore-case", _) => return Err("the operator takes a string"),
            ("exists", Value::Bool(true)) => self.accepts_present = true,
            ("exists", Value::Bool(false)) => self.accepts_absent = true,
            ("exists", _) => return Err("exists takes true or false, without quotes"),
            ("anything-but", Value::Array(values)) => self.exclude(&values),
            ("anything-but", value @ (Value::String(_) | Value::Number(_))) => self.exclude(&[value]),
            ("anything-but", _) => return Err(ANYTHING_BUT),
            ("numeric", Value::Array(parts)) if [2, 4].contains(&parts.len()) => {
                let bound = |pair: &[Value]| pair[0].as_str().and_then(sign).zip(pair[1].as_f64());
                self.ranges.push(parts.chunks(2).map(bound).collect::<Option<_>>().ok_or(NUMERIC)?);
            }
            ("numeric", _) => return Err(NUMERIC),
            _ => return Err(OPERATORS),
        }
        Ok(())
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
        Ok(self.ranges.iter().any(|bounds| is_within(number, bounds)))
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
    fn every_field_must_match_an_alternative() {
        let size = MessageAttribute { name: "size".into(), data_type: "Number".into(), value: "5".into() };
        let message = r#"{"State":"ALARM","Trigger":{"Names":["prod-db","x"]}}"#.into();
        let text = NoticeText { id: "".into(), subject: None, message, attributes: vec![size] };
        let wants = |policy, filters_body| {
            FilterPolicy::parse(policy, filters_body)
                .unwrap()
                .matches_message(&text, filters_body, &Steps::default())
                .unwrap()
        };
        assert!(wants(r#"{"State":["OK","ALARM"],"Trigger":{"Names":[{"prefix":"prod-"}]}}"#, true));
        assert!(wants(r#"{"size":[{"numeric":[">",1,"<=",5]}],"State":[{"exists":false}]}"#, false));
        assert!(wants("{}", false));
        assert!(!wants(r#"{"State":[{"anything-but":"ALARM"}]}"#, true));
        assert!(!wants(r#"{"State":["ALARM"]}"#, false));
    }

    fn matches_body(policy: &str, message: &str, steps: u64) -> Result<bool, OverBudget> {
        let text = NoticeText { id: "".into(), subject: None, message: message.into(), attributes: Vec::new() };
        FilterPolicy::parse_stored(policy).unwrap().matches_message(&text, true, &Steps::new(steps))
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
            let policy = format!(r#"{{"a":[{policy}]}}"#);
            let message = format!(r#"{{"a":{value}}}"#);
            assert_eq!(matches_body(&policy, &message, u64::MAX), Ok(expected), "{policy} {message}");
        }
    }

    #[test]
    fn only_inexact_operators_cost_per_operand() {
        let message = field((10_000..15_000).map(|number| number.to_string()));
        let exact = field((0..1_000).map(|number| number.to_string()));
        let ranges = field((0..300).map(|number| format!(r#"{{"numeric":["=",{number}]}}"#)));
        assert_eq!(matches_body(&exact, &message, 2_000_000), Ok(false));
        assert_eq!(matches_body(&ranges, &message, 2_000_000), Err(OverBudget));
    }

    #[test]
    fn keys_reach_into_lists_and_dots_mean_nesting() {
        let message = r#"{"T":{"M":"x","D":[{"name":"a","value":"1"},{"name":"b","value":"2"}],"E":[]},"p.q":{"r":1}}"#;
        for (policy, expected) in [
            (r#"{"T":{"D":{"value":["2"]}}}"#, true),
            (r#"{"T":{"D":{"name":["b"],"value":["2"]}}}"#, true),
            (r#"{"T.D.name":["a"],"T":{"D.value":["2"]}}"#, false),
            (r#"{"T.M":["x"],"T.D.name":["a"]}"#, true),
            (r#"{"T.M":["y"]}"#, false),
            (r#"{"p":{"q":{"r":[1]}}}"#, true),
            (r#"{"T.D.name":[{"exists":false}]}"#, false),
            (r#"{"T.E.name":[{"exists":false}],"T.M.name":[{"exists":false}]}"#, true),
        ] {
            assert!(FilterPolicy::parse(policy, true).is_ok());
            assert_eq!(matches_body(policy, message, u64::MAX), Ok(expected), "{policy}");
        }
    }

    #[test]
    fn lists_of_objects_are_charged() {
        let policy = format!(r#"{{"a{}":[1]}}"#, ".b".repeat(1_000));
        let message = field((0..100).map(|_| "{}".into()));
        assert_eq!(matches_body(&policy, &message, 2_000_000), Err(OverBudget));
    }

    #[test]
    fn invalid_policies_are_rejected_with_the_cause() {
        for (policy, cause) in [
            ("[]", "not a JSON object"),
            ("{“a”:[1]}", "line 1 column 2"),
            (r#"{"a":"b"}"#, "in a list"),
            (r#"{"a":[]}"#, "empty list"),
            (r#"{"a":{}}"#, "empty object"),
            (r#"{"a":{"b":[{"cidr":"10.0.0.0/8"}]}}"#, r#"key "a.b": the operators are"#),
            (r#"{"$or":[{"a":[1]}]}"#, "not supported"),
            (r#"{"$or":{"a":[1]}}"#, "not supported"),
            (r#"{"$.a":[1]}"#, "plain field names"),
            (r#"{"a":{"anything-but":["OK"]}}"#, "operators must be in a list"),
            (r#"{"a":{"numeric":[">",1]}}"#, "operators must be in a list"),
            (r#"{"a":[{"anything-but":[]}]}"#, "non-empty"),
            (r#"{"a":[{"exists":"true"}]}"#, "without quotes"),
            (r#"{"a":[{"numeric":[">","1"]}]}"#, "comparisons"),
            (r#"{"a":[{"numeric":[">",5,"<",3]}]}"#, "never match"),
            (r#"{"a":[{"numeric":[">",5,"<=",5]}]}"#, "never match"),
            (r#"{"a":[{"numeric":["=",1,"=",2]}]}"#, "never match"),
        ] {
            let error = FilterPolicy::parse(policy, true).unwrap_err();
            assert!(error.contains(cause), "{policy}: {error}");
        }
        assert!(FilterPolicy::parse(r#"{"a":{"b":[1]}}"#, false).unwrap_err().contains("MessageBody"));
        assert!(FilterPolicy::parse(r#"{"a.b":[{"numeric":[">=",5,"<=",5]}]}"#, false).is_ok());
    }

    #[test]
    fn stored_policies_with_mistakes_still_evaluate() {
        let policy = r#"{"a":[{"numeric":[">",5,"<",3]},1],"b":{}}"#;
        assert_eq!(
            [r#"{"a":1}"#, r#"{"a":4}"#].map(|body| matches_body(policy, body, u64::MAX)),
            [Ok(true), Ok(false)]
        );
    }
}
