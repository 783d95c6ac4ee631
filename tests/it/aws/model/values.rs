//! Generates boundary values just inside and just outside the constraints of a shape.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::{Map, Value, json};

use super::botocore::{FieldPath, Model, Step, members};

/// The length to try for an unbounded list or string.
const UNBOUNDED_LENGTH: u8 = 8;

/// A test value.
#[derive(Debug)]
pub(super) struct Case {
    pub(super) value: Value,
    /// The bound under test, such as `max 2048`.
    pub(super) bound: String,
    /// The constraints that the value violates, in AWS's wording. Empty for a valid value.
    pub(super) fails: Vec<Violation>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Violation {
    Text(String),
    /// The value is not in this enum. AWS lists the allowed values in arbitrary order.
    EnumValues(Vec<String>),
}

/// Returns values at every bound of a shape.
pub(super) fn cases(model: &Model, shape: &Value) -> Vec<Case> {
    match shape["type"].as_str().unwrap_or_default() {
        "string" if shape["enum"].is_array() => enum_cases(shape),
        "string" => texts(shape),
        "integer" | "long" => numbers(shape),
        "blob" => sizes(shape, &|length| json!(STANDARD.encode(vec![7; length]))),
        "list" => {
            let entry = typical(model, model.shape(&shape["member"]));
            sizes(shape, &|length| Value::Array(vec![entry.clone(); length]))
        }
        _ => Vec::new(),
    }
}

/// Returns strings at the length bounds of a shape, and one that does not match its pattern.
fn texts(shape: &Value) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut at = |value: String, bound: String| {
        cases.push(Case { fails: failures(shape, &value), value: json!(value), bound });
    };
    if let Some(min) = number(shape, "min") {
        at(nearest(shape, min, true), format!("min {min}"));
        if min > 0 {
            at(near(shape, min - 1), format!("below min {min}"));
        }
    }
    if let Some(max) = number(shape, "max") {
        at(nearest(shape, max, false), format!("max {max}"));
        at(near(shape, max + 1), format!("above max {max}"));
    }
    if let Some(pattern) = shape["pattern"].as_str() {
        let length = number(shape, "min").unwrap_or(1).max(1);
        // Every pattern in the models excludes at least one of these characters.
        let strange = ["~", "\u{100}"].map(|character| character.repeat(length));
        let outside = strange.into_iter().find(|text| !is_match(shape, text));
        at(outside.unwrap_or_default(), format!("not matching {pattern}"));
    }
    cases
}

fn enum_cases(shape: &Value) -> Vec<Case> {
    let words: Vec<String> =
        shape["enum"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
    let inside =
        words.iter().map(|word| Case { value: json!(word), bound: format!("enum value {word}"), fails: Vec::new() });
    let outside = Case {
        value: json!("no-such-word"),
        bound: "unknown enum value".to_owned(),
        fails: vec![Violation::EnumValues(words.clone())],
    };
    inside.chain([outside]).collect()
}

fn numbers(shape: &Value) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut at = |value: i64, bound: String, fails: Option<String>| {
        cases.push(Case { value: json!(value), bound, fails: fails.into_iter().map(Violation::Text).collect() });
    };
    if let Some(min) = shape["min"].as_i64() {
        at(min, format!("min {min}"), None);
        let must = format!("Member must have value greater than or equal to {min}");
        at(min - 1, format!("below min {min}"), Some(must));
    }
    if let Some(max) = shape["max"].as_i64() {
        at(max, format!("max {max}"), None);
        let must = format!("Member must have value less than or equal to {max}");
        at(max + 1, format!("above max {max}"), Some(must));
    }
    cases
}

fn sizes(shape: &Value, of: &dyn Fn(usize) -> Value) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut at = |length: usize, bound: String| {
        let fails = length_failure(shape, length).into_iter().map(Violation::Text).collect();
        cases.push(Case { value: of(length), bound, fails });
    };
    if let Some(min) = number(shape, "min") {
        at(min, format!("min {min}"));
        if min > 0 {
            at(min - 1, format!("below min {min}"));
        }
    }
    if let Some(max) = number(shape, "max") {
        at(max, format!("max {max}"));
        at(max + 1, format!("above max {max}"));
    }
    cases
}

/// Returns AWS's message for a list with an invalid element. The message lists all constraints on the elements.
pub(super) fn element_constraints(shape: &Value) -> String {
    let length = |word: &str, key: &str| {
        let bound = number(shape, key).unwrap_or(0);
        format!("Member must have length {word} than or equal to {bound}")
    };
    let mut rules = vec![length("less", "max"), length("greater", "min")];
    if let Some(pattern) = shape["pattern"].as_str() {
        rules.push(format!("Member must satisfy regular expression pattern: {pattern}"));
    }
    format!("Member must satisfy constraint: [{}]", rules.join(", "))
}

/// Returns an ordinary valid value for a shape.
pub(super) fn typical(model: &Model, shape: &Value) -> Value {
    match shape["type"].as_str().unwrap_or_default() {
        "string" => match shape["enum"].get(0) {
            Some(word) => word.clone(),
            None => json!(nearest(shape, usize::from(UNBOUNDED_LENGTH), true)),
        },
        "integer" | "long" => json!(shape["min"].as_i64().unwrap_or(i64::from(UNBOUNDED_LENGTH))),
        "boolean" => json!(true),
        "blob" => json!(STANDARD.encode([7; UNBOUNDED_LENGTH as usize])),
        "map" => json!({"key": "value"}),
        "list" => json!([typical(model, model.shape(&shape["member"]))]),
        "structure" => {
            let typical = |(name, reference): (&str, &Value)| (name.to_owned(), typical(model, model.shape(reference)));
            Value::Object(members(shape).map(typical).collect())
        }
        other => panic!("cannot generate a value of type {other:?}: extend this function"),
    }
}

/// Returns a value of the wrong type for a shape.
pub(super) fn wrong_type(shape: &Value) -> Value {
    match shape["type"].as_str().unwrap_or_default() {
        "string" | "blob" | "list" | "map" | "structure" => json!(1),
        _ => json!("a text"),
    }
}

/// Sets `value` at a path in the request, filling the enclosing structures with typical values.
pub(super) fn put(model: &Model, request: &mut Map<String, Value>, field_path: &FieldPath<'_>, value: Value) {
    let mut built = value;
    let mut structures = field_path.within.iter().rev();
    for step in field_path.steps.iter().rev() {
        built = match step {
            Step::Entry => json!([built]),
            Step::Member(name) => {
                let structure = structures.next().expect("a field belongs to a structure");
                if field_path.within.len() > 1 && !std::ptr::eq(*structure, field_path.within[0]) {
                    let mut around = typical(model, structure);
                    around[*name] = built;
                    around
                } else {
                    json!({ *name: built })
                }
            }
        };
    }
    let Value::Object(built) = built else { panic!("a request is an object") };
    request.extend(built);
}

/// Returns the constraints that a string violates.
fn failures(shape: &Value, text: &str) -> Vec<Violation> {
    let length = length_failure(shape, text.chars().count());
    let pattern = shape["pattern"].as_str().filter(|_| !is_match(shape, text));
    let pattern = pattern.map(|pattern| format!("Member must satisfy regular expression pattern: {pattern}"));
    length.into_iter().chain(pattern).map(Violation::Text).collect()
}

fn length_failure(shape: &Value, length: usize) -> Option<String> {
    match (number(shape, "min"), number(shape, "max")) {
        (Some(min), _) if length < min => Some(format!("Member must have length greater than or equal to {min}")),
        (_, Some(max)) if length > max => Some(format!("Member must have length less than or equal to {max}")),
        _ => None,
    }
}

/// Returns a valid string of `length` characters, or of the nearest valid length in the direction given by `at_least`.
fn nearest(shape: &Value, length: usize, at_least: bool) -> String {
    let allowed = number(shape, "min").unwrap_or(0)..=number(shape, "max").unwrap_or(usize::MAX);
    let length = length.clamp(*allowed.start(), *allowed.end());
    let lengths: Vec<usize> = if at_least {
        (length..length + usize::from(UNBOUNDED_LENGTH)).collect()
    } else {
        (0..=length).rev().collect()
    };
    let legal = |length: &usize| {
        let legal = allowed.contains(length) && is_match(shape, &near(shape, *length));
        legal.then(|| near(shape, *length))
    };
    lengths.iter().find_map(legal).unwrap_or_else(|| panic!("cannot generate a string for {shape}: extend `near`"))
}

/// Tries a few candidate strings of `length` characters and returns one that matches the shape's pattern, if possible.
fn near(shape: &Value, length: usize) -> String {
    let followed = |start: &str, with: &str, end: &str| {
        let rest = length.saturating_sub(start.len() + end.len());
        let text = format!("{start}{}{end}", with.repeat(rest));
        text.chars().take(length).collect::<String>()
    };
    let texts = [
        followed("", "a", ""),
        followed("a-", "1", ""),
        followed("", "1", "h"),
        followed("a.a.", "a", ""),
        followed("arn:aws:a:a:123456789012:", "a", ""),
    ];
    texts.iter().find(|text| is_match(shape, text)).unwrap_or(&texts[0]).clone()
}

/// Returns whether the whole string matches the shape's pattern, if it has one.
fn is_match(shape: &Value, text: &str) -> bool {
    let Some(pattern) = shape["pattern"].as_str() else { return true };
    // Java treats `\!`, `\/`, `\_` and `\=` as literals, but other regex engines reject them as unknown escapes.
    let pattern = ["!", "/", "_", "=", "@"]
        .iter()
        .fold(pattern.to_owned(), |pattern, plain| pattern.replace(&format!("\\{plain}"), plain));
    Regex::new(&format!("^(?:{pattern})$")).unwrap_or_else(|error| panic!("{pattern}: {error}")).is_match(text)
}

fn number(shape: &Value, key: &str) -> Option<usize> {
    shape[key].as_u64().and_then(|number| usize::try_from(number).ok())
}
