//! The `${...}` in a value. The parser only records them, and the caller supplies their variables.

use std::fmt;
use std::rc::Rc;

use zeroize::Zeroizing;

use crate::ambiguity::{Ambiguity, Purpose, check_operand};
use crate::parse::{Entry, Problem, REFERENCE};
use crate::url::{Credential, looks_encoded, urlencode};

/// Maximum number of bytes that all expansions in one file may insert. Each line could otherwise double the previous one.
pub const MAX_EXPANDED_BYTES: usize = 1 << 20;
const URLENCODE: &str = "urlencode";

/// A `${...}` in a value.
pub struct Expansion {
    pub name: String,
    /// The offset in the entry's value at which its result belongs.
    pub(crate) position: usize,
    /// The text between the name and the closing brace.
    operator: Zeroizing<String>,
}

/// The value of a variable.
#[derive(Default)]
pub struct Text {
    pub value: Zeroizing<String>,
    /// Whether any part comes from a secret.
    pub is_secret: bool,
    /// Whether any part went through `|urlencode`, and must not be encoded again.
    is_encoded: bool,
}

impl Text {
    pub fn new(value: &str, is_secret: bool) -> Self {
        Self { value: Zeroizing::new(value.to_owned()), is_secret, is_encoded: false }
    }
}

impl Entry {
    /// Returns the value with its expansions. `variables` has the variable of each, or `None` if that is unset.
    ///
    /// # Errors
    /// Also returns the name of the variable that caused the problem.
    pub fn expand(&self, variables: &[Option<Rc<Text>>]) -> Result<Text, (&str, Problem)> {
        let mut text = Text::default();
        let mut end = 0;
        for (expansion, variable) in self.expansions.iter().zip(variables) {
            let (before, after) = self.value.split_at(expansion.position);
            let inserted = expansion.insert(variable.as_deref(), Credential::between(before, after));
            let inserted = inserted.map_err(|problem| (expansion.name.as_str(), problem))?;
            text.value.extend([&before[end..], inserted.as_str()]);
            text.is_secret |= variable.as_ref().is_some_and(|variable| variable.is_secret);
            text.is_encoded |= expansion.encodes() || variable.as_ref().is_some_and(|variable| variable.is_encoded);
            end = expansion.position;
            if text.value.len() - end > MAX_EXPANDED_BYTES {
                return Err((&expansion.name, Problem::ExpansionTooLarge));
            }
        }
        text.value.push_str(&self.value[end..]);
        Ok(text)
    }
}

impl Expansion {
    /// Parses the start of `text`, which follows a `${`. Also returns the text after its `}`.
    pub(crate) fn parse(text: &str, position: usize, purpose: Purpose) -> Result<(Self, &str), Problem> {
        let (inside, rest) = text
            .split_once('}')
            .filter(|(inside, _)| !inside.contains(['$', '"', '\\', '\n']))
            .ok_or(Problem::InvalidExpansion)?;
        let (name, operator) = inside
            .split_at(inside.find(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c)).unwrap_or(inside.len()));
        let expansion = Self { name: name.to_owned(), position, operator: Zeroizing::new(operator.to_owned()) };
        if name.is_empty() || !expansion.encodes() && expansion.apply(Some("set")).is_none() {
            return Err(Problem::InvalidExpansion);
        }
        if operator.contains(REFERENCE) {
            return Err(Ambiguity::EmbeddedReference.into());
        }
        if !expansion.encodes() && operator.rsplit_once('|').is_some_and(|(_, last)| last.trim() == URLENCODE) {
            return Err(Ambiguity::IgnoredFilter.into());
        }
        check_operand(expansion.operation().map_or("", |(_, operand)| operand), purpose)?;
        Ok((expansion, rest))
    }

    /// Returns the result of the operator, before any encoding, or `None` if it requires a value that is missing.
    pub fn apply<'a>(&'a self, value: Option<&'a str>) -> Option<&'a str> {
        let value = self.if_set(value);
        match self.operation() {
            _ if self.operator.is_empty() || self.encodes() => value,
            Some(("?", _)) => value,
            Some(("-", default)) => value.or(Some(default)),
            Some(("+", alternative)) => Some(value.map_or("", |_| alternative)),
            _ => None,
        }
    }

    fn insert(&self, variable: Option<&Text>, credential: Option<Credential>) -> Result<Zeroizing<String>, Problem> {
        let value = variable.map(|variable| variable.value.as_str());
        let result = self.apply(value).ok_or(Problem::Interpolation)?;
        if self.encodes() {
            return Ok(urlencode(result));
        }
        // The operator's own text is part of the line, and is already written for the URL.
        let is_operand = self.if_set(value).is_none() || self.is_alternative();
        match credential.zip(variable).filter(|(_, variable)| !is_operand && !variable.is_encoded) {
            Some((_, variable)) if !variable.is_secret && looks_encoded(result) => Err(Ambiguity::Encoded.into()),
            Some((credential, _)) => Ok(credential.encode(result)),
            None => Ok(Zeroizing::new(result.to_owned())),
        }
    }

    /// Returns whether the result depends only on whether the variable is set.
    pub(crate) fn is_alternative(&self) -> bool {
        matches!(self.operation(), Some(("+", _)))
    }

    /// With a colon, an empty value counts as unset.
    fn if_set<'a>(&self, value: Option<&'a str>) -> Option<&'a str> {
        value.filter(|value| !(value.is_empty() && self.operator.starts_with(':')))
    }

    fn encodes(&self) -> bool {
        self.operator.trim_start().strip_prefix('|').map(str::trim) == Some(URLENCODE)
    }

    fn operation(&self) -> Option<(&str, &str)> {
        self.operator.strip_prefix(':').unwrap_or(&self.operator).split_at_checked(1)
    }
}

impl fmt::Debug for Expansion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Expansion").field("position", &self.position).finish_non_exhaustive()
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Text")
    }
}
