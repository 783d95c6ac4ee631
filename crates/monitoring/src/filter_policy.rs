//! Filter policies of subscriptions: `{"NewStateValue": ["ALARM"], "AlarmName": [{"prefix": "prod-"}]}`.
//!
//! Source: the SNS developer guide, "Amazon SNS subscription filter policies". Operators that are not named in
//! [`Choice`] are refused.

use serde_json::{Map, Value};
use state::NoticeText;

/// A policy: for each member of a message, the values of which it must have one.
#[derive(Clone, Debug, PartialEq)]
pub struct FilterPolicy(Vec<(Vec<String>, Vec<Choice>)>);

#[derive(Clone, Debug, PartialEq)]
enum Choice {
    Equals(Value),
    Prefix(String),
    Suffix(String),
    EqualsIgnoreCase(String),
    AnythingBut(Vec<Value>),
    Numeric(Vec<(String, f64)>),
    Exists(bool),
}

impl FilterPolicy {
    /// Reads a policy.
    ///
    /// # Errors
    /// The fault, as the end of a sentence.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let Ok(Value::Object(members)) = serde_json::from_str(text) else { return Err("it is no JSON object") };
        let mut policy = Self(Vec::new());
        policy.add(&[], members)?;
        Ok(policy)
    }

    fn add(&mut self, path: &[String], members: Map<String, Value>) -> Result<(), &'static str> {
        for (name, value) in members {
            let is_operator = name == "$or";
            let path = [path, &[name]].concat();
            match value {
                Value::Object(members) => self.add(&path, members)?,
                Value::Array(choices) if !choices.is_empty() && !is_operator => {
                    let choices = choices.into_iter().map(Choice::parse).collect::<Option<_>>();
                    let served =
                        "its operators are prefix, suffix, equals-ignore-case, anything-but, numeric and exists";
                    self.0.push((path, choices.ok_or(served)?));
                }
                _ => return Err("each of its members needs a list of values, and $or is not served"),
            }
        }
        Ok(())
    }

    /// Returns whether a receiver wants a message, by its text or by its attributes.
    pub fn wants(&self, text: &NoticeText, filters_body: bool) -> bool {
        let attribute = |one: &state::MessageAttribute| {
            let parsed = (&*one.data_type != "String").then(|| serde_json::from_str(&one.value).ok()).flatten();
            (one.name.as_ref().to_owned(), parsed.unwrap_or_else(|| (*one.value).into()))
        };
        let message = match filters_body {
            true => serde_json::from_str(&text.message).unwrap_or_default(),
            false => Value::Object(text.attributes.iter().map(attribute).collect()),
        };
        self.0.iter().all(|(path, choices)| {
            let values = match path.iter().try_fold(&message, |value, name| value.get(name)) {
                Some(Value::Array(entries)) => entries.iter().collect(),
                found => Vec::from_iter(found),
            };
            choices.iter().any(|choice| match choice {
                Choice::Exists(wanted) => values.is_empty() != *wanted,
                _ => values.iter().any(|value| choice.takes(value)),
            })
        })
    }
}

impl Choice {
    fn parse(value: Value) -> Option<Self> {
        let Value::Object(members) = value else { return (!value.is_array()).then_some(Self::Equals(value)) };
        let [(operator, argument)] = <[_; 1]>::try_from(Vec::from_iter(members)).ok()?;
        Some(match (operator.as_str(), argument) {
            ("prefix", Value::String(text)) => Self::Prefix(text),
            ("suffix", Value::String(text)) => Self::Suffix(text),
            ("equals-ignore-case", Value::String(text)) => Self::EqualsIgnoreCase(text),
            ("exists", Value::Bool(wanted)) => Self::Exists(wanted),
            ("anything-but", Value::Array(values)) => Self::AnythingBut(values),
            ("anything-but", value @ (Value::String(_) | Value::Number(_))) => Self::AnythingBut(vec![value]),
            ("numeric", Value::Array(parts)) if [2, 4].contains(&parts.len()) => {
                let bound = |pair: &[Value]| {
                    let sign = pair[0].as_str().filter(|sign| ["<", "<=", "=", ">=", ">"].contains(sign))?;
                    Some((sign.to_owned(), pair[1].as_f64()?))
                };
                Self::Numeric(parts.chunks(2).map(bound).collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }

    fn takes(&self, value: &Value) -> bool {
        let is_equal = |other: &Value| value == other || value.as_f64().is_some_and(|one| Some(one) == other.as_f64());
        match (self, value.as_str(), value.as_f64()) {
            (Self::Equals(other), ..) => is_equal(other),
            (Self::AnythingBut(others), ..) => !others.iter().any(is_equal),
            (Self::Prefix(start), Some(text), _) => text.starts_with(start),
            (Self::Suffix(end), Some(text), _) => text.ends_with(end),
            (Self::EqualsIgnoreCase(other), Some(text), _) => text.to_lowercase() == other.to_lowercase(),
            (Self::Numeric(bounds), _, Some(number)) => bounds.iter().all(|(sign, bound)| {
                sign.contains(if number < *bound {
                    '<'
                } else if number > *bound {
                    '>'
                } else {
                    '='
                })
            }),
            _ => false,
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
        let wants = |policy, filters_body| FilterPolicy::parse(policy).unwrap().wants(&text, filters_body);
        assert!(wants(r#"{"State":["OK","ALARM"],"Trigger":{"Names":[{"prefix":"prod-"}]}}"#, true));
        assert!(wants(r#"{"size":[{"numeric":[">",1,"<=",5]}],"State":[{"exists":false}]}"#, false));
        assert!(wants("{}", false));
        assert!(!wants(r#"{"State":[{"anything-but":"ALARM"}]}"#, true));
        assert!(!wants(r#"{"State":["ALARM"]}"#, false));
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
