//! Parsing and matching of policy strings that contain wildcards and policy variables.
//!
//! A substituted value is always literal: a tag whose value is `*` matches only an asterisk.

use crate::context::{Context, ContextKey, KeyLookup};
use crate::document::Version;

/// A tokenized string with wildcards and policy variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template {
    tokens: Box<[Token]>,
    variables: Box<[Variable]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// Literal text, matched byte for byte.
    Text(Box<str>),
    /// `*`: zero or more characters.
    Star,
    /// `?`: exactly one Unicode scalar value.
    Any,
    /// The value of the variable with this index.
    Variable(usize),
}

/// `${key}` or `${key, 'default'}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Variable {
    pub(crate) key: ContextKey,
    pub(crate) default: Option<Box<str>>,
}

/// Whether `*` and `?` are wildcards or literal characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wildcards {
    Match,
    AreLiteral,
}

/// The result of looking up a template's variables in a request context.
enum Substitution<'a> {
    /// Every variable has a value.
    Complete(Substitutes<'a>),
    /// A variable has no value, so the template matches nothing.
    Missing,
    /// A variable's key appears twice with different capitalization, so its value is unknown.
    Ambiguous,
}

/// Bytes that the CPU compares in one step.
pub(crate) const BYTES_PER_COMPARISON: usize = 16;

/// Number of variable values stored without allocating.
const INLINE: usize = 4;

/// Variable values, by index.
pub(crate) struct Substitutes<'a> {
    first: [&'a str; INLINE],
    rest: Vec<&'a str>,
}

/// The values for a template without variables.
static NONE: Substitutes<'static> = Substitutes::EMPTY;

impl<'a> Substitutes<'a> {
    const EMPTY: Self = Self { first: [""; INLINE], rest: Vec::new() };

    fn put(&mut self, number: usize, text: &'a str) {
        match self.first.get_mut(number) {
            Some(slot) => *slot = text,
            None => self.rest.push(text),
        }
    }

    fn text(&self, number: usize) -> &'a str {
        let beyond = || self.rest.get(number.wrapping_sub(INLINE)).copied();
        self.first.get(number).copied().or_else(beyond).unwrap_or_default()
    }

    /// Returns whether any value contains a colon, the ARN field separator.
    pub(crate) fn contains_colon(&self) -> bool {
        self.first.iter().chain(&self.rest).any(|text| text.contains(':'))
    }
}

impl Template {
    /// Parses a template. In the 2008 policy language, `${...}` is literal text.
    ///
    /// # Errors
    /// Returns a description of the malformed variable.
    pub(crate) fn parse(text: &str, version: Version, wildcards: Wildcards) -> Result<Self, &'static str> {
        let mut reader = Tokenizer { wildcards, tokens: Vec::new(), variables: Vec::new(), literal: String::new() };
        let mut rest = text;
        while let Some(c) = rest.chars().next() {
            rest = match (version, rest.strip_prefix("${")) {
                (Version::V2012, Some(inside)) => reader.variable(inside)?,
                _ => {
                    reader.character(c);
                    rest.get(c.len_utf8()..).unwrap_or_default()
                }
            };
        }
        Ok(reader.finish())
    }

    pub(crate) fn tokens(&self) -> &[Token] {
        &self.tokens
    }

    /// Returns the variables in index order.
    pub(crate) fn variables(&self) -> &[Variable] {
        &self.variables
    }

    /// Returns the worst-case number of extra comparisons per input byte.
    pub(crate) fn looks_per_byte(&self) -> u64 {
        looks_per_byte(&self.tokens)
    }

    /// Runs `test` with the variables' values. Returns false if a variable has no value, and `indeterminate_result` if
    /// one is ambiguous.
    pub(crate) fn test(
        &self,
        context: &Context<'_>,
        in_doubt: bool,
        test: impl FnOnce(&Substitutes<'_>) -> bool,
    ) -> bool {
        if self.variables.is_empty() {
            return test(&NONE);
        }
        match self.substitution(context) {
            Substitution::Complete(substitutes) => test(&substitutes),
            Substitution::Missing => false,
            Substitution::Ambiguous => in_doubt,
        }
    }

    fn substitution<'a>(&'a self, context: &'a Context<'_>) -> Substitution<'a> {
        let mut substitutes = Substitutes::EMPTY;
        let mut missing = false;
        for (number, variable) in self.variables.iter().enumerate() {
            let found = match context.find(&variable.key) {
                KeyLookup::Ambiguous => return Substitution::Ambiguous,
                KeyLookup::Values([one]) => Some(one.as_ref()),
                KeyLookup::Values(_) | KeyLookup::Absent => variable.default.as_deref(),
            };
            match found {
                Some(text) => substitutes.put(number, text),
                None => missing = true,
            }
        }
        if missing { Substitution::Missing } else { Substitution::Complete(substitutes) }
    }

    pub(crate) fn matches(&self, substitutes: &Substitutes<'_>, text: &str) -> bool {
        match self.tokens.as_ref() {
            [Token::Text(known)] => known.as_ref() == text,
            tokens => matches_tokens(tokens, substitutes, text),
        }
    }

    /// Compares with `text`, ignoring ASCII case. Wildcards are not supported.
    pub(crate) fn equals_ignoring_case(&self, substitutes: &Substitutes<'_>, text: &str) -> bool {
        let mut rest = text.as_bytes();
        for token in &self.tokens {
            let Some(wanted) = token.text(substitutes) else { return false };
            match rest.split_at_checked(wanted.len()) {
                Some((start, behind)) if start.eq_ignore_ascii_case(wanted.as_bytes()) => rest = behind,
                _ => return false,
            }
        }
        rest.is_empty()
    }
}

impl Token {
    /// Returns the literal text that the token requires, or `None` for a wildcard.
    fn text<'a>(&'a self, substitutes: &Substitutes<'a>) -> Option<&'a str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Variable(number) => Some(substitutes.text(*number)),
            Self::Star | Self::Any => None,
        }
    }

    /// Returns a copy of the token. If it is a variable, it is replaced by its value.
    pub(crate) fn substituted(&self, substitutes: &Substitutes<'_>) -> Self {
        match self {
            Self::Variable(number) => Self::Text(substitutes.text(*number).into()),
            other => other.clone(),
        }
    }
}

/// Returns the worst-case number of extra comparisons per input byte. A segment between two stars is tried at every
/// offset.
pub(crate) fn looks_per_byte(tokens: &[Token]) -> u64 {
    let mut segments = tokens.split(|token| *token == Token::Star);
    // The first and last segments are anchored, so each is compared only once.
    let _ends = (segments.next(), segments.next_back());
    let looks = |token: &Token| match token {
        Token::Text(text) => 1 + text.len() / BYTES_PER_COMPARISON,
        Token::Variable(_) => 1 + types::limits::TAG_VALUE_CHARS / BYTES_PER_COMPARISON,
        Token::Star | Token::Any => 1,
    };
    segments.flatten().map(looks).map(|looks| looks as u64).sum()
}

/// Returns whether `text` matches tokens that contain no variables.
pub(crate) fn matches_without_variables(tokens: &[Token], text: &str) -> bool {
    matches_tokens(tokens, &NONE, text)
}

/// Returns whether `text` matches the tokens. Does not recurse, and takes time at most proportional to the product of
/// the lengths: each segment between two stars is searched for from the left, without backtracking.
pub(crate) fn matches_tokens(tokens: &[Token], substitutes: &Substitutes<'_>, text: &str) -> bool {
    // Fast path: most patterns fail on their literal prefix.
    if let [Token::Text(start), ..] = tokens
        && !text.starts_with(start.as_ref())
    {
        return false;
    }
    let mut segments = tokens.split(|token| *token == Token::Star);
    let first = segments.next().unwrap_or_default();
    let Some(mut rest) = strip_segment(first, substitutes, text) else { return false };
    let Some(mut segment) = segments.next() else { return rest.is_empty() };
    for next in segments {
        match find(segment, substitutes, rest) {
            Some(behind) => rest = behind,
            None => return false,
        }
        segment = next;
    }
    matches_suffix(segment, substitutes, rest)
}

/// Strips a prefix that matches `segment`.
fn strip_segment<'t>(segment: &[Token], substitutes: &Substitutes<'_>, text: &'t str) -> Option<&'t str> {
    segment.iter().try_fold(text, |rest, token| match token.text(substitutes) {
        Some(wanted) => rest.strip_prefix(wanted),
        None => without_first(rest),
    })
}

/// Returns the rest of `text` after the first match of `segment`.
fn find<'t>(segment: &[Token], substitutes: &Substitutes<'_>, text: &'t str) -> Option<&'t str> {
    let start = segment.first().and_then(|token| token.text(substitutes)).unwrap_or_default();
    let mut rest = text;
    loop {
        rest = rest.get(position(rest, start)?..)?;
        if let Some(behind) = strip_segment(segment, substitutes, rest) {
            return Some(behind);
        }
        rest = without_first(rest)?;
    }
}

/// Returns the offset of `wanted` in `text`. The strings are short, so scanning for the first byte is cheaper than
/// setting up a smarter search.
fn position(text: &str, wanted: &str) -> Option<usize> {
    let text = text.as_bytes();
    let wanted = wanted.as_bytes();
    let Some(first) = wanted.first() else { return Some(0) };
    let mut from = 0;
    loop {
        let rest = text.get(from..)?;
        let at = rest.iter().position(|byte| byte == first)?;
        if rest.get(at..)?.starts_with(wanted) {
            return Some(from + at);
        }
        from += at + 1;
    }
}

/// Returns whether `text` ends with a match of `segment`.
fn matches_suffix(segment: &[Token], substitutes: &Substitutes<'_>, text: &str) -> bool {
    let stripped = segment.iter().rev().try_fold(text, |rest, token| match token.text(substitutes) {
        Some(wanted) => rest.strip_suffix(wanted),
        None => {
            let mut chars = rest.chars();
            chars.next_back().map(|_| chars.as_str())
        }
    });
    stripped.is_some()
}

fn without_first(text: &str) -> Option<&str> {
    let mut chars = text.chars();
    chars.next().map(|_| chars.as_str())
}

struct Tokenizer {
    wildcards: Wildcards,
    tokens: Vec<Token>,
    variables: Vec<Variable>,
    literal: String,
}

impl Tokenizer {
    fn character(&mut self, c: char) {
        let token = match c {
            '*' if self.wildcards == Wildcards::Match => Token::Star,
            '?' if self.wildcards == Wildcards::Match => Token::Any,
            _ => return self.literal.push(c),
        };
        self.end_literal();
        // Consecutive stars are equivalent to one.
        if token != Token::Star || self.tokens.last() != Some(&Token::Star) {
            self.tokens.push(token);
        }
    }

    /// Parses a variable, starting after its `${`, and returns the remaining text.
    fn variable<'t>(&mut self, inside: &'t str) -> Result<&'t str, &'static str> {
        for escaped in ['*', '?', '$'] {
            if let Some(rest) = inside.strip_prefix(escaped).and_then(|rest| rest.strip_prefix('}')) {
                self.literal.push(escaped);
                return Ok(rest);
            }
        }
        let end = inside.find(['}', ',', '$', '\'']).ok_or("a variable has no closing brace")?;
        let (key, rest) = inside.split_at_checked(end).unwrap_or_default();
        let (default, rest) = match rest.strip_prefix(',') {
            Some(rest) => {
                let rest = rest
                    .trim_start_matches(' ')
                    .strip_prefix('\'')
                    .ok_or("the default value of a variable must be in single quotes")?;
                let (default, rest) =
                    rest.split_once('\'').ok_or("the default value of a variable must be in single quotes")?;
                (Some(default.into()), rest.trim_start_matches(' '))
            }
            None => (None, rest),
        };
        let rest = rest.strip_prefix('}').ok_or("a variable has no closing brace")?;
        let key = key.trim_matches(' ');
        if key.is_empty() {
            return Err("a variable has no name");
        }
        self.end_literal();
        self.tokens.push(Token::Variable(self.variables.len()));
        self.variables.push(Variable { key: ContextKey::new(key), default });
        Ok(rest)
    }

    fn end_literal(&mut self) {
        if !self.literal.is_empty() {
            self.tokens.push(Token::Text(std::mem::take(&mut self.literal).into()));
        }
    }

    fn finish(mut self) -> Template {
        self.end_literal();
        Template { tokens: self.tokens.into(), variables: self.variables.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(text: &str) -> Template {
        Template::parse(text, Version::V2012, Wildcards::Match).unwrap()
    }

    fn matches(pattern: &str, text: &str, context: &Context<'_>) -> bool {
        let template = template(pattern);
        template.test(context, false, |with| template.matches(with, text))
    }

    #[test]
    fn wildcards_match_runs_and_single_characters() {
        let none = Context::new();
        for (pattern, text, fits) in [
            ("", "", true),
            ("", "a", false),
            ("*", "", true),
            ("**", "a\nb", true),
            ("a*c", "abbc", true),
            ("a*c", "abbd", false),
            ("a*b*c", "aXbYbZc", true),
            ("*ab*ab", "abab", true),
            ("*ab*ab", "aab", false),
            ("a?c", "a\nc", true),
            ("a?c", "aéc", true),
            ("a?c", "ae\u{301}c", false),
            ("?*?", "é", false),
            ("?*?", "éé", true),
            ("*?", "", false),
            ("*a?b*", "xaab aéb", true),
            ("a*a", "a", false),
            ("*aab", "aaab", true),
        ] {
            assert_eq!(matches(pattern, text, &none), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn pathological_pattern_matches_quickly() {
        let pattern = "a*".repeat(2_000) + "b";
        assert!(!matches(&pattern, &"a".repeat(20_000), &Context::new()));
    }

    #[test]
    fn substituted_values_are_literal() {
        let mut context = Context::new();
        context.set("aws:username", "a*?");
        context.set("aws:PrincipalTag/Team", "pay");
        context.set_many("aws:TagKeys", ["a", "b"]);
        for (pattern, text, fits) in [
            ("${aws:username}", "a*?", true),
            ("${AWS:UserName}", "a*?", true),
            ("${aws:username}", "abc", false),
            ("x/${aws:username}/*", "x/a*?/y", true),
            ("${ aws:principaltag/team }", "pay", true),
            ("${aws:PrincipalTag/team, 'x'}", "pay", true),
            ("${aws:PrincipalTag/none, 'x'}", "x", true),
            ("${aws:PrincipalTag/none, 'x*'}", "xy", false),
            ("${aws:PrincipalTag/none,''}*", "anything", true),
            ("${aws:PrincipalTag/none}*", "anything", false),
            ("${aws:TagKeys}", "a", false),
            ("${aws:TagKeys, 'c'}", "c", true),
            ("${*}${?}${$}", "*?$", true),
            ("${*}", "a", false),
            ("$a{}", "$a{}", true),
        ] {
            assert_eq!(matches(pattern, text, &context), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn variables_spill_beyond_inline_capacity() {
        let mut context = Context::new();
        for key in ["a:1", "a:2", "a:3", "a:4", "a:5", "a:6"] {
            context.set(key, &key[2..]);
        }
        assert!(matches("${a:1}${a:2}${a:3}${a:4}${a:5}${a:6}", "123456", &context));
        assert!(!matches("${a:1}${a:2}${a:3}${a:4}${a:5}${a:6}", "123465", &context));
    }

    #[test]
    fn malformed_variables_are_rejected() {
        for bad in ["${", "x${aws:username", "${}", "${ }", "${a:b, c}", "${a:b, 'c}", "${a${b}}", "${a:b 'c'}"] {
            assert!(Template::parse(bad, Version::V2012, Wildcards::Match).is_err(), "{bad}");
            assert!(Template::parse(bad, Version::V2008, Wildcards::Match).is_ok(), "{bad}");
        }
    }

    #[test]
    fn version_2008_treats_variables_as_text() {
        let template = Template::parse("${*}", Version::V2008, Wildcards::Match).unwrap();
        let context = Context::new();
        assert!(template.test(&context, false, |with| template.matches(with, "${anything}")));
        assert!(!template.test(&context, false, |with| template.matches(with, "*")));
    }

    #[test]
    fn only_ascii_case_is_ignored() {
        let mut context = Context::new();
        context.set("a:b", "Kö");
        let template = Template::parse("x${a:b}y*", Version::V2012, Wildcards::AreLiteral).unwrap();
        for (text, fits) in
            [("XKöY*", true), ("xkÖy*", false), ("x\u{212a}öy*", false), ("xköyz", false), ("xköy*z", false)]
        {
            let equals = template.test(&context, false, |with| template.equals_ignoring_case(with, text));
            assert_eq!(equals, fits, "{text}");
        }
    }
}
