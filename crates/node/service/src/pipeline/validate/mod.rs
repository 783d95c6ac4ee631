//! Input constraint validation. As on AWS, all violations are collected and reported together.

pub(crate) mod tags;

use std::fmt::{Display, Write as _};
use std::ops::RangeInclusive;

use types::{ApiError, ErrorCode};

/// The maximum number of characters of a value that an error quotes.
const ECHOED_CHARS: usize = 64;
/// The maximum number of violations that an error lists. The rest are only counted.
const LISTED_FAILURES: usize = 10;

/// A pattern constraint on a string.
pub(crate) struct Pattern {
    /// The regular expression, as AWS prints it.
    pub(crate) shown: &'static str,
    pub(crate) matches: fn(&str) -> bool,
}

/// Collects constraint violations while the fields of an input are extracted.
///
/// Each method returns the field, or a placeholder if it is invalid, so use the results only after [`Self::finish`]
/// succeeds. Field paths follow AWS: `secretId`, `filters.1.member.key`.
#[derive(Default)]
pub(crate) struct Constraints {
    failed: usize,
    listed: String,
}

/// How a field's value appears in an error.
enum ReportedValue<'a> {
    Null,
    Sensitive,
    Value(&'a dyn Display),
}

impl Constraints {
    /// Returns a ValidationException if any constraint was violated.
    pub(crate) fn finish(self) -> Result<(), ApiError> {
        match self.failed {
            0 => Ok(()),
            1 => Err(ApiError::validation(self.listed)),
            count => Err(ApiError::new(
                ErrorCode::Validation,
                format!("{count} validation errors detected: {}", self.listed),
            )),
        }
    }

    /// Checks that a string is present and has an allowed length in characters.
    pub(crate) fn required(&mut self, path: &str, text: Option<String>, chars: RangeInclusive<usize>) -> String {
        if text.is_none() {
            self.null(path);
        }
        self.text(path, text, chars).unwrap_or_default()
    }

    /// Checks the length of an optional string, in characters.
    pub(crate) fn text(&mut self, path: &str, text: Option<String>, chars: RangeInclusive<usize>) -> Option<String> {
        if let Some(text) = &text {
            self.length(&ReportedValue::Value(text), path, text.chars().count(), &chars);
        }
        text
    }

    /// Checks a string's length, then parses it into a type that has no constraint other than that length.
    pub(crate) fn parsed<T, E>(
        &mut self,
        path: &str,
        text: Option<&str>,
        chars: RangeInclusive<usize>,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let text = text?;
        if !self.length(&ReportedValue::Value(&text), path, text.chars().count(), &chars) {
            return None;
        }
        let parsed = parse(text).ok();
        debug_assert!(parsed.is_some(), "{path} has a constraint other than its length");
        parsed
    }

    /// Checks the length of a sensitive field, in bytes or characters. Errors omit the value.
    pub(crate) fn sensitive(&mut self, path: &str, length: Option<usize>, allowed: RangeInclusive<usize>) {
        if let Some(length) = length {
            self.length(&ReportedValue::Sensitive, path, length, &allowed);
        }
    }

    /// Checks a sensitive string against a pattern. Errors omit the value.
    pub(crate) fn sensitive_pattern(&mut self, path: &str, text: &str, pattern: &Pattern) {
        if !(pattern.matches)(text) {
            let shown = pattern.shown;
            self.fail(
                &ReportedValue::Sensitive,
                path,
                format_args!("Member must satisfy regular expression pattern: {shown}"),
            );
        }
    }

    pub(crate) fn pattern(&mut self, path: &str, text: &str, pattern: &Pattern) {
        if !(pattern.matches)(text) {
            let must = format_args!("Member must satisfy regular expression pattern: {}", pattern.shown);
            self.fail(&ReportedValue::Value(&text), path, must);
        }
    }

    /// Checks that a number is in range.
    pub(crate) fn number(&mut self, path: &str, number: Option<i64>, allowed: RangeInclusive<i64>) -> Option<i64> {
        if let Some(number) = &number {
            let shown = ReportedValue::Value(number);
            if number < allowed.start() {
                let min = allowed.start();
                self.fail(&shown, path, format_args!("Member must have value greater than or equal to {min}"));
            }
            if number > allowed.end() {
                let max = allowed.end();
                self.fail(&shown, path, format_args!("Member must have value less than or equal to {max}"));
            }
        }
        number
    }

    /// Checks that a string is one of the enum values in `set`.
    pub(crate) fn one_of<T: Copy>(&mut self, path: &str, word: Option<&str>, set: &[(&str, T)]) -> Option<T> {
        let word = word?;
        let found = set.iter().find(|(known, _)| *known == word).map(|(_, meaning)| *meaning);
        if found.is_none() {
            let known: Vec<&str> = set.iter().map(|(known, _)| *known).collect();
            let known = known.join(", ");
            self.fail(
                &ReportedValue::Value(&word),
                path,
                format_args!("Member must satisfy enum value set: [{known}]"),
            );
        }
        found
    }

    /// Checks the length of a list.
    pub(crate) fn list_length(&mut self, path: &str, count: Option<usize>, allowed: RangeInclusive<usize>) {
        if let Some(count) = count {
            let shown = if count == 0 { "[]" } else { "[...]" };
            self.length(&ReportedValue::Value(&shown), path, count, &allowed);
        }
    }

    /// Checks the length, and optionally the pattern, of each string in a list. As on AWS, a violation is reported once
    /// for the whole list, with all of the element constraints.
    pub(crate) fn each(
        &mut self,
        path: &str,
        texts: &[String],
        chars: RangeInclusive<usize>,
        pattern: Option<&Pattern>,
    ) {
        let fits = |text: &String| {
            chars.contains(&text.chars().count()) && pattern.is_none_or(|pattern| (pattern.matches)(text))
        };
        if texts.iter().all(fits) {
            return;
        }
        let mut must = format!(
            "Member must satisfy constraint: [Member must have length less than or equal to {}, Member must have length \
             greater than or equal to {}",
            chars.end(),
            chars.start()
        );
        if let Some(pattern) = pattern {
            must.push_str(", Member must satisfy regular expression pattern: ");
            must.push_str(pattern.shown);
        }
        must.push(']');
        let shown = format!("[{}]", texts.join(", "));
        self.fail(&ReportedValue::Value(&shown), path, must);
    }

    /// Reports a missing required field.
    pub(crate) fn null(&mut self, path: &str) {
        self.fail(&ReportedValue::Null, path, "Member must not be null");
    }

    /// Reports a violation of a field-specific rule.
    pub(crate) fn violation(&mut self, path: &str, value: &str, must: &str) {
        self.fail(&ReportedValue::Value(&value), path, must);
    }

    /// Reports a violation of a field-specific rule without quoting the value.
    pub(crate) fn sensitive_violation(&mut self, path: &str, must: &str) {
        self.fail(&ReportedValue::Sensitive, path, must);
    }

    fn length(
        &mut self,
        shown: &ReportedValue<'_>,
        path: &str,
        length: usize,
        allowed: &RangeInclusive<usize>,
    ) -> bool {
        let min = allowed.start();
        let max = allowed.end();
        if length < *min {
            self.fail(shown, path, format_args!("Member must have length greater than or equal to {min}"));
        } else if length > *max {
            self.fail(shown, path, format_args!("Member must have length less than or equal to {max}"));
        }
        allowed.contains(&length)
    }

    fn fail(&mut self, shown: &ReportedValue<'_>, path: &str, must: impl Display) {
        self.failed += 1;
        if self.failed > LISTED_FAILURES {
            return;
        }
        let separator = if self.listed.is_empty() { "" } else { "; " };
        let value = match shown {
            ReportedValue::Null => " null".to_owned(),
            ReportedValue::Sensitive => String::new(),
            ReportedValue::Value(value) => format!(" '{}'", shortened(&value.to_string())),
        };
        write!(self.listed, "{separator}Value{value} at '{path}' failed to satisfy constraint: {must}")
            .expect("writing to a String cannot fail");
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(ECHOED_CHARS) {
        Some((end, _)) => format!("{} ...", &text[..end]),
        None => text.to_owned(),
    }
}
