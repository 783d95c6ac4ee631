//! CloudWatch Logs filter patterns: JSON patterns such as `{ $.eventName = "Get*" && $.errorCode NOT EXISTS }`, and
//! plain terms.
//!
//! Source: the CloudWatch Logs user guide, "Filter pattern syntax". Regular expressions and space-delimited patterns
//! are rejected, since audit records are JSON.

mod check;
mod parse;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Ordering;

use audit::{LocatedRecord, cloudtrail};
use serde_json::Value;
use types::Steps;

use crate::budget::{OverBudget, charge, charge_json, try_all, try_any};

/// Cost of following one component of a selector.
const VISIT_STEPS: usize = 32;
/// Base cost of a test or a copy, excluding the cost per byte.
const TEST_STEPS: usize = 64;

#[derive(Clone, Debug, PartialEq)]
pub struct Pattern(Form);

#[derive(Clone, Debug, PartialEq)]
enum Form {
    /// Matches text that contains every term in `all`, no term in `none`, and at least one term in `any` unless `any`
    /// is empty.
    Terms {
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
    /// A pattern in which `*` matches any characters, and whether the field must match it (`=`) or must not (`!=`).
    Like(String, bool),
    /// A number, and which orderings pass: less, equal, greater.
    Compared(f64, [bool; 3]),
    Is(Value),
    NotExists,
}

/// A path to a JSON field, such as `$.resources[0].ARN`. `*` selects every field or array element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(Vec<String>);

/// The input that patterns are matched against.
///
/// An audit record is converted to JSON only if a pattern needs more than its most common fields, because the
/// conversion costs ten times as much as all other processing of the record.
#[derive(Debug)]
pub struct Text<'a> {
    record: Option<&'a LocatedRecord>,
    text: OnceCell<Cow<'a, str>>,
    json: OnceCell<Option<Value>>,
}

impl<'a> Text<'a> {
    pub const fn from_record(record: &'a LocatedRecord) -> Self {
        Self { record: Some(record), text: OnceCell::new(), json: OnceCell::new() }
    }

    pub fn new(text: &'a str) -> Self {
        Self { record: None, text: OnceCell::from(Cow::Borrowed(text)), json: OnceCell::new() }
    }

    pub fn as_str(&self) -> &str {
        self.text.get_or_init(|| self.record.map(cloudtrail).unwrap_or_default().into())
    }

    /// Returns the fields that `selector` matches.
    pub fn select(&self, selector: &Selector, steps: &Steps) -> Result<Vec<Cow<'_, Value>>, OverBudget> {
        let mut found = Vec::new();
        self.any_field(selector, steps, &mut |field| {
            found.push(field);
            Ok(false)
        })?;
        Ok(found)
    }

    /// Passes the selected fields to `predicate` until it accepts one.
    fn any_field<'t>(
        &'t self,
        selector: &Selector,
        steps: &Steps,
        predicate: &mut Predicate<'t, '_>,
    ) -> Result<bool, OverBudget> {
        if let Some(known) = self.common_field(selector) {
            charge(steps, TEST_STEPS)?;
            return try_any(known, |text| predicate(Cow::Owned(text.into())));
        }
        try_any(self.json(steps)?, |root| walk(root, &selector.0, steps, predicate))
    }

    fn json(&self, steps: &Steps) -> Result<Option<&Value>, OverBudget> {
        // Audit records are not charged: their size is bounded, and the conversion costs the same for every pattern.
        if self.record.is_none() && self.json.get().is_none() {
            charge_json(steps, self.as_str())?;
        }
        Ok(self.json.get_or_init(|| serde_json::from_str(self.as_str()).ok()).as_ref())
    }

    /// Reads a common field of an audit record without converting it to JSON. Returns `None` if the selector needs the
    /// JSON, and `Some(None)` if this record lacks the field.
    fn common_field(&self, selector: &Selector) -> Option<Option<String>> {
        let (record, [name]) = (&self.record?.record, &selector.0[..]) else { return None };
        let failure = record.failure.as_ref();
        let text = match name.as_str() {
            "eventName" => Some(record.name().to_owned()),
            "eventSource" => Some(record.source()),
            "eventType" => Some(record.event_type().to_owned()),
            "errorCode" => failure.map(|failure| failure.code.clone()),
            "errorMessage" => record.error_message().map(str::to_owned),
            _ => return None,
        };
        Some(text.filter(|text| !text.is_empty()))
    }
}

type Predicate<'v, 'p> = dyn FnMut(Cow<'v, Value>) -> Result<bool, OverBudget> + 'p;

/// Visits the values at `path` below `value`. The nesting limit of the JSON parser bounds the recursion.
fn walk<'v>(
    value: &'v Value,
    path: &[String],
    steps: &Steps,
    predicate: &mut Predicate<'v, '_>,
) -> Result<bool, OverBudget> {
    charge(steps, VISIT_STEPS + path.first().map_or(0, String::len))?;
    let Some((component, rest)) = path.split_first() else { return predicate(Cow::Borrowed(value)) };
    let descend = |child: &'v Value| walk(child, rest, steps, predicate);
    match (value, component.as_str()) {
        (Value::Object(fields), "*") => try_any(fields.values(), descend),
        (Value::Array(entries), "*") => try_any(entries, descend),
        (Value::Array(entries), index) => try_any(index.parse().ok().and_then(|at: usize| entries.get(at)), descend),
        (_, key) => try_any(value.get(key), descend),
    }
}

impl Pattern {
    pub fn matches(&self, text: &Text<'_>, steps: &Steps) -> Result<bool, OverBudget> {
        match &self.0 {
            Form::Json(condition) => {
                Ok((text.record.is_some() || text.json(steps)?.is_some()) && condition.holds(text, steps)?)
            }
            Form::Terms { all, none, any } => {
                let has = |word: &String| {
                    charge(steps, TEST_STEPS + word.len() + text.as_str().len())?;
                    Ok(text.as_str().contains(word.as_str()))
                };
                Ok(try_all(all, has)? && !try_any(none, has)? && (any.is_empty() || try_any(any, has)?))
            }
        }
    }
}

impl Condition {
    fn holds(&self, text: &Text<'_>, steps: &Steps) -> Result<bool, OverBudget> {
        match self {
            Self::All(conditions) => try_all(conditions, |condition| condition.holds(text, steps)),
            Self::Any(conditions) => try_any(conditions, |condition| condition.holds(text, steps)),
            Self::Of(selector, Test::NotExists) => Ok(!text.any_field(selector, steps, &mut |_| Ok(true))?),
            Self::Of(selector, test) => text.any_field(selector, steps, &mut |field| {
                charge(steps, test.cost(&field))?;
                Ok(test.passes(&field))
            }),
        }
    }
}

impl Test {
    fn cost(&self, field: &Value) -> usize {
        let bytes = field.as_str().map_or(0, str::len);
        match self {
            // Each `*` starts a substring search.
            Self::Like(pattern, _) if pattern.contains('*') => TEST_STEPS + 2 * bytes + 16 * pattern.len(),
            Self::Like(pattern, _) => TEST_STEPS + pattern.len(),
            Self::Compared(..) | Self::Is(_) | Self::NotExists => TEST_STEPS + 2 * bytes,
        }
    }

    fn passes(&self, member: &Value) -> bool {
        match (self, member) {
            (Self::Like(pattern, wanted), Value::String(text)) => matches_wildcard(text, pattern) == *wanted,
            (Self::Like(pattern, wanted), Value::Bool(_) | Value::Number(_)) => {
                matches_wildcard(&member.to_string(), pattern) == *wanted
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

fn matches_wildcard(text: &str, pattern: &str) -> bool {
    let Some((first, later)) = pattern.split_once('*') else { return text == pattern };
    let (middle, last) = later.rsplit_once('*').unwrap_or(("", later));
    let between = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    between
        .and_then(|between| middle.split('*').try_fold(between, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use audit::{Failure, Kind, Record, RecordPosition};
    use proptest::prelude::*;
    use types::Timestamp;

    use super::*;

    const EVENT: &str = r#"{"eventName":"GetSecretValue","n":3,"readOnly":true,"response":null,"account":"123",
        "user":{"type":"Root"},"resources":[{"ARN":"arn:a"},{"ARN":"arn:b"}]}"#;

    fn matches(pattern: &str, text: &str) -> bool {
        Pattern::parse(pattern).unwrap().matches(&Text::new(text), &Steps::default()).unwrap()
    }

    #[test]
    fn exhausted_budget_is_error_not_mismatch() {
        let list = format!("[{}]", ["1"; 1_000].join(","));
        let wildcards = format!("{{{}}}", ["$.*=a"; 100].join("||"));
        for pattern in [wildcards, "?a ".repeat(1_000)] {
            let pattern = Pattern::parse(&pattern).unwrap();
            assert_eq!(pattern.matches(&Text::new(&list), &Steps::new(1_000_000)), Err(OverBudget));
            assert_eq!(pattern.matches(&Text::new(&list), &Steps::default()), Ok(false));
        }
    }

    #[test]
    fn json_patterns_follow_aws_guide() {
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
        for pattern in found {
            assert!(matches(pattern, EVENT), "{pattern}");
        }
        for pattern in missed {
            assert!(!matches(pattern, EVENT), "{pattern}");
        }
        assert!(!matches("{ $.a NOT EXISTS }", "no JSON"));
    }

    #[test]
    fn terms_are_required_unless_prefixed() {
        let patterns = ["", "Root GetSecret", r#""\"n\":3""#, "?Put ?Get", "Root -Get", "root", "?Put ?Delete"];
        assert_eq!(patterns.map(|pattern| matches(pattern, EVENT)), [true, true, true, true, false, false, false]);
    }

    #[test]
    fn invalid_and_unsupported_patterns_are_rejected() {
        let deep = format!("{{ {}$.a = 1{} }}", "(".repeat(100), ")".repeat(100));
        for text in
            ["{", "{ $.a }", "{ a = 1 }", "{ $.a > x }", "{ $.a = 1 } x", "%a.*%", "{ $.a = %x% }", "[a, b]", &deep]
        {
            assert!(Pattern::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn optional_terms_ignored_with_other_terms() {
        assert!(matches("?ERROR ?ARGUMENTS REQUEST", "BAD REQUEST"));
        assert!(matches("?ERROR -ARGUMENTS", "BAD REQUEST"));
        assert!(!matches("?ERROR ?ARGUMENTS REQUEST", "ERROR"));
        assert!(matches(r#"" ""#, "{}"));
    }

    #[test]
    fn mistyped_patterns_report_the_cause() {
        for (pattern, cause) in [
            ("{ $.user.type = 'Root' }", "character 17. Enclose strings in straight double quotes"),
            ("{ $.errorMessage = 'Failed authentication' }", "double quotes"),
            ("{ $.user.type = “Root” }", "typographic"),
            ("{ $.user.type = \"Root” }", "typographic"),
            ("{ $.user.type = \"Root }", "closing quote"),
            ("{ $.user.type = Root\" }", "whole value"),
            (r#"{ $.user.type = \"Root\" }"#, "backslashes"),
            ("{ $.user.type = \"Root\u{200b}\" }", "invisible"),
            ("$.eventName = \"Get*\"", "starts with {"),
            ("($.eventName = Get*)", "starts with {"),
            ("'{ $.eventName = Get* }'", "starts with {"),
            ("\"{ $.eventName = Get* }\"", "starts with {"),
            ("eventName=GetSecretValue", "starts with {"),
            ("{ $.eventName = Get*", "closing brace"),
            ("{ ($.eventName = Get* }", "unbalanced"),
            ("{ $.eventName == \"Get*\" }", "operators are"),
            ("{ $.eventName==Get* }", "operators are"),
            ("{ $.eventName =~Get }", "operators are"),
            ("{ $.eventName LIKE Get }", "operators are"),
            ("{ $.eventName EXISTS }", "operators are"),
            ("{ $.eventName = Get*,Put* }", "||"),
            ("{ $.a = 1 AND $.b = 2 }", "&&"),
            ("{ $.a = 1 | $.b = 2 }", "&&"),
            ("{ $.a = null }", "IS NULL"),
            ("{ $.a = $.b }", "constant"),
            ("{ $.a > \"1\" }", "number"),
            ("{ $.[\"user\"].type = Root }", "Brackets"),
            ("{ $.resources[-1].ARN = x }", "Brackets"),
            ("{ $.event* = x }", "whole field name"),
            ("Denied OR Failed", "no operators"),
            ("Access*", "no wildcards"),
            ("'Root'", "double quotes"),
        ] {
            let error = Pattern::parse(pattern).unwrap_err();
            assert!(error.contains(cause), "{pattern}: {error}");
        }
    }

    #[test]
    fn quoted_punctuation_is_accepted() {
        for pattern in
            [r#"{ $.a = "can't = “x”, null" }"#, r#""OR" "a*" "'a'""#, r#""eventName":"Get""#, "{$.a=a/b:c@d}"]
        {
            assert!(Pattern::parse(pattern).is_ok(), "{pattern}");
        }
    }

    #[test]
    fn stored_patterns_with_mistakes_still_evaluate() {
        for (pattern, expected) in
            [("{ $.user.type = 'Root' || $.n = 3 }", true), ("{ $.n = 3 && $.n = 4 }", false), ("?Root ?Get*", true)]
        {
            assert!(Pattern::parse(pattern).is_err());
            let stored = Pattern::parse_stored(pattern).unwrap();
            assert_eq!(stored.matches(&Text::new(EVENT), &Steps::default()), Ok(expected), "{pattern}");
        }
    }

    #[test]
    fn common_fields_match_json() {
        for (action, failure) in [
            ("cloudwatch:DescribeAlarms", None),
            ("cloudwatch:DescribeAlarms", Some(("AccessDenied", "no"))),
            ("cloudwatch:DescribeAlarms", Some(("", "a step has failed"))),
            ("signin:ConsoleLogin", Some(("UnrecognizedClientException", "wrong password"))),
        ] {
            let mut record = Record::new(Timestamp::ZERO, Kind::Call, action.to_owned());
            record.failure =
                failure.map(|(code, text)| Failure { code: code.to_owned(), message: text.to_owned(), reason: None });
            let position = RecordPosition { time: record.time, node: 1, sequence: 1 };
            let located = LocatedRecord { position, event_id: String::new(), record };
            let json = cloudtrail(&located);
            let record = Text::from_record(&located);
            for name in ["eventName", "eventSource", "eventType", "errorCode", "errorMessage"] {
                let selector = Selector::parse(&format!("$.{name}")).unwrap();
                let steps = Steps::default();
                assert_eq!(record.select(&selector, &steps), Text::new(&json).select(&selector, &steps), "{name}");
            }
            assert!(record.json.get().is_none());
        }
    }

    proptest! {
        #[test]
        fn any_input_parses_or_reports_error(text in r#"\{?(\$|\.a|\[0\]|\['|&&|IS|NULL|[()"=<*1 é\\])*\}?"#) {
            assert!(Pattern::parse(&text).map_or_else(|reason| !reason.is_empty(), |pattern| {
                pattern.matches(&Text::new(EVENT), &Steps::default()).is_ok()
            }));
        }
    }
}
