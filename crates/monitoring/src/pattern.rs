//! Filter patterns of CloudWatch Logs: `{ $.eventName = "Get*" && $.errorCode NOT EXISTS }`, or words.
//!
//! Source: the CloudWatch Logs user guide, "Filter pattern syntax". Regular expressions and patterns for fields between
//! spaces are refused: records of the audit trail are JSON.

mod parse;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Ordering;

use audit::{Kind, Located, cloudtrail};
use serde_json::Value;

/// A filter pattern.
#[derive(Clone, Debug, PartialEq)]
pub struct Pattern(Form);

#[derive(Clone, Debug, PartialEq)]
enum Form {
    /// A text must have all of the first words, none of the second, and one of the third unless there is none.
    Words {
        all: Vec<String>,
        none: Vec<String>,
        any: Vec<String>,
    },
    Json(Condition),
}

#[derive(Clone, Debug, PartialEq)]
enum Condition {
    All(Vec<Self>),
    Any(Vec<Self>),
    Of(Selector, Test),
}

#[derive(Clone, Debug, PartialEq)]
enum Test {
    /// A text in which `*` stands for any characters, and whether the member must be like it.
    Like(String, bool),
    /// A number, and the results of the comparison that are wanted: less, equal, greater.
    Compared(f64, [bool; 3]),
    Is(Value),
    NotExists,
}

/// The place of a member in JSON: `$.resources[0].ARN`. `*` stands for every member or entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(Vec<String>);

/// A text that patterns are tried on. A record becomes JSON only if a pattern asks for more than its commonest members,
/// since that takes ten times as long as all else that is done with it.
#[derive(Debug)]
pub struct Text<'a> {
    record: Option<&'a Located>,
    text: OnceCell<Cow<'a, str>>,
    json: OnceCell<Option<Value>>,
}

impl<'a> Text<'a> {
    /// A record of the audit trail.
    pub const fn of_record(record: &'a Located) -> Self {
        Self { record: Some(record), text: OnceCell::new(), json: OnceCell::new() }
    }

    /// Any text.
    pub fn new(text: &'a str) -> Self {
        Self { record: None, text: OnceCell::from(Cow::Borrowed(text)), json: OnceCell::new() }
    }

    /// The text itself.
    pub fn as_str(&self) -> &str {
        self.text.get_or_init(|| self.record.map(cloudtrail).unwrap_or_default().into())
    }

    /// The members at a place.
    pub fn select(&self, selector: &Selector) -> Vec<Cow<'_, Value>> {
        if let Some(known) = self.common_member(selector) {
            return known.into_iter().map(|text| Cow::Owned(text.into())).collect();
        }
        let mut found: Vec<&Value> = self.json().into_iter().collect();
        for step in &selector.0 {
            found = found.into_iter().flat_map(|value| inside(value, step)).collect();
        }
        found.into_iter().map(Cow::Borrowed).collect()
    }

    fn json(&self) -> Option<&Value> {
        self.json.get_or_init(|| serde_json::from_str(self.as_str()).ok()).as_ref()
    }

    /// A member that a record has at hand. The inner `None` is one that this record lacks.
    fn common_member(&self, selector: &Selector) -> Option<Option<String>> {
        let (record, [name]) = (&self.record?.record, &selector.0[..]) else { return None };
        let failure = record.failure.as_ref();
        let text = match name.as_str() {
            "eventName" => Some(record.name().to_owned()),
            "eventSource" => Some(record.source()),
            "eventType" => Some(if record.kind == Kind::Call { "AwsApiCall" } else { "AwsServiceEvent" }.to_owned()),
            "errorCode" => failure.map(|failure| failure.code.clone()),
            "errorMessage" => failure.map(|failure| failure.message.clone()),
            _ => return None,
        };
        Some(text.filter(|text| !text.is_empty()))
    }
}

fn inside<'a>(value: &'a Value, step: &str) -> Vec<&'a Value> {
    match (value, step) {
        (Value::Object(members), "*") => members.values().collect(),
        (Value::Array(entries), "*") => entries.iter().collect(),
        (Value::Array(entries), _) => {
            step.parse().ok().and_then(|place: usize| entries.get(place)).into_iter().collect()
        }
        _ => value.get(step).into_iter().collect(),
    }
}

impl Pattern {
    /// Returns whether a text has the pattern.
    pub fn matches(&self, text: &Text<'_>) -> bool {
        match &self.0 {
            Form::Json(condition) => (text.record.is_some() || text.json().is_some()) && condition.holds(text),
            Form::Words { all, none, any } => {
                let has = |word: &String| text.as_str().contains(word.as_str());
                all.iter().all(has) && !none.iter().any(has) && (any.is_empty() || any.iter().any(has))
            }
        }
    }
}

impl Condition {
    fn holds(&self, text: &Text<'_>) -> bool {
        match self {
            Self::All(conditions) => conditions.iter().all(|condition| condition.holds(text)),
            Self::Any(conditions) => conditions.iter().any(|condition| condition.holds(text)),
            Self::Of(selector, Test::NotExists) => text.select(selector).is_empty(),
            Self::Of(selector, test) => text.select(selector).iter().any(|member| test.passes(member)),
        }
    }
}

impl Test {
    fn passes(&self, member: &Value) -> bool {
        match (self, member) {
            (Self::Like(pattern, wanted), Value::String(text)) => is_like(text, pattern) == *wanted,
            (Self::Like(pattern, wanted), Value::Bool(_) | Value::Number(_)) => {
                is_like(&member.to_string(), pattern) == *wanted
            }
            (Self::Compared(number, [less, equal, greater]), _) => {
                let given = member.as_f64().or_else(|| member.as_str()?.parse().ok());
                given.and_then(|given| given.partial_cmp(number)).is_some_and(|order| match order {
                    Ordering::Less => *less,
                    Ordering::Equal => *equal,
                    Ordering::Greater => *greater,
                })
            }
            (Self::Is(value), _) => member == value,
            (Self::Like(..) | Self::NotExists, _) => false,
        }
    }
}

fn is_like(text: &str, pattern: &str) -> bool {
    let Some((first, later)) = pattern.split_once('*') else { return text == pattern };
    let (middle, last) = later.rsplit_once('*').unwrap_or(("", later));
    let between = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    between
        .and_then(|between| middle.split('*').try_fold(between, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use audit::{Failure, Place, Record};
    use proptest::prelude::*;
    use types::Timestamp;

    use super::*;

    const EVENT: &str = r#"{"eventName":"GetSecretValue","n":3,"readOnly":true,"response":null,"account":"123",
        "user":{"type":"Root"},"resources":[{"ARN":"arn:a"},{"ARN":"arn:b"}]}"#;

    fn matches(pattern: &str, text: &str) -> bool {
        Pattern::parse(pattern).unwrap().matches(&Text::new(text))
    }

    #[test]
    fn members_are_compared_as_the_guide_says() {
        let found = [
            r#"{ $.eventName = "GetSecretValue" }"#,
            "{$.eventName=Get*Val*}",
            "{ ($.eventName != Put*) && ($.n >= 3 || $.c NOT EXISTS) }",
            "{ $.n < 1 || $.n > 2 && $.n != 4e0 }",
            "{ $.readOnly IS TRUE && $.response IS NULL && $.account = 123 }",
            r#"{ $.resources[1].ARN = "arn:b" && $.resources[*].ARN = "arn:a" && $.*.type = Root }"#,
            "{ $.['user'].type = Root }",
        ];
        let missed = ["{ $.eventName = Get }", "{ $.missing != x }", "{ $.n NOT EXISTS }", "{ $.readOnly IS FALSE }"];
        found.into_iter().for_each(|pattern| assert!(matches(pattern, EVENT), "{pattern}"));
        missed.into_iter().for_each(|pattern| assert!(!matches(pattern, EVENT), "{pattern}"));
        assert!(!matches("{ $.a NOT EXISTS }", "no JSON"));
    }

    #[test]
    fn words_must_all_be_there_unless_they_are_marked() {
        let patterns = ["", "Root GetSecret", r#""\"n\":3""#, "?Put ?Get", "Root -Get", "root", "?Put ?Delete"];
        assert_eq!(patterns.map(|pattern| matches(pattern, EVENT)), [true, true, true, true, false, false, false]);
    }

    #[test]
    fn patterns_that_are_broken_or_not_served_are_refused() {
        let deep = format!("{{ {}$.a = 1{} }}", "(".repeat(100), ")".repeat(100));
        for text in
            ["{", "{ $.a }", "{ a = 1 }", "{ $.a > x }", "{ $.a = 1 } x", "%a.*%", "{ $.a = %x% }", "[a, b]", &deep]
        {
            assert!(Pattern::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn members_at_hand_are_those_of_the_json() {
        for failure in [None, Some(("AccessDenied", "no")), Some(("", "a step has failed"))] {
            let mut record = Record::new(Timestamp::ZERO, Kind::Call, "cloudwatch:DescribeAlarms".to_owned());
            record.failure = failure.map(|(code, text)| Failure { code: code.to_owned(), message: text.to_owned() });
            let place = Place { time: record.time, node: 1, sequence: 1 };
            let located = Located { place, event_id: String::new(), record };
            let (json, record) = (cloudtrail(&located), Text::of_record(&located));
            for name in ["eventName", "eventSource", "eventType", "errorCode", "errorMessage"] {
                let selector = Selector::parse(&format!("$.{name}")).unwrap();
                assert_eq!(record.select(&selector), Text::new(&json).select(&selector), "{name}");
            }
            assert!(record.json.get().is_none());
        }
    }

    proptest! {
        #[test]
        fn every_text_is_a_pattern_or_has_a_reason(text in r#"\{?(\$|\.a|\[0\]|\['|&&|IS|NULL|[()"=<*1 é\\])*\}?"#) {
            assert!(Pattern::parse(&text).map_or_else(|why| !why.is_empty(), |pattern| {
                pattern.matches(&Text::new(EVENT)) == pattern.matches(&Text::new(EVENT))
            }));
        }
    }
}
