//! The policy document parser.
//!
//! Objects are deserialized by hand, so that duplicate and unknown keys are rejected with their position. A document
//! that is nested too deeply or has too many strings is rejected before parsing. JSON numbers with more digits than an
//! `f64` preserves are also rejected, so a parsed number always equals the number in the text.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::compiled::Compiled;
use crate::condition::{Condition, Operator};
use crate::document::{Actions, Effect, Kind, Policy, Position, Principals, Resources, Span, Statement, Version};
use crate::pattern::{ActionPattern, ResourcePattern};
use crate::principal::PrincipalPattern;

mod outline;
mod principals;

pub use principals::replace_principals;

/// An error in a policy document, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} (line {line}, column {column})")]
pub struct Malformed {
    /// One sentence without a full stop. It may quote element names and short values from the document.
    pub what: String,
    /// One-based.
    pub line: usize,
    /// One-based. Points just past the error, or at the start of the statement that contains it.
    pub column: usize,
    /// Whether the error is an unsupported principal, for which AWS has a specific message.
    pub is_principal: bool,
}

/// The prefix of every unsupported-principal error.
const UNSUPPORTED_PRINCIPAL: &str = "unsupported principal";
/// The number of decimal digits that an `f64` preserves.
const EXACT_DIGITS: usize = 15;
/// The maximum number of input characters quoted in an error.
const ECHOED_CHARS: usize = 64;

pub(crate) fn parse(text: &str, kind: Kind) -> Result<Policy, Malformed> {
    let spans = outline::read(text)?;
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let read = PolicyReader(kind).deserialize(&mut deserializer);
    let mut read = read.and_then(|read| deserializer.end().map(|()| read)).map_err(|error| malformed(&error))?;
    for (statement, span) in read.statements.iter_mut().zip(spans) {
        statement.span = span;
    }
    let Read { version, id, statements } = read;
    match Compiled::new(&statements, version) {
        Ok(compiled) => Ok(Policy { version, id, statements, compiled }),
        Err((number, what)) => {
            let Position { line, column } =
                statements.get(number).map(|statement| statement.span.start).unwrap_or_default();
            Err(Malformed { what, line, column, is_principal: false })
        }
    }
}

fn malformed(error: &serde_json::Error) -> Malformed {
    let location = format!(" at line {} column {}", error.line(), error.column());
    let text = error.to_string();
    let what = text.strip_suffix(&location).unwrap_or(&text).to_owned();
    let is_principal = what.starts_with(UNSUPPORTED_PRINCIPAL);
    Malformed { what, line: error.line(), column: error.column(), is_principal }
}

/// A parsed document before compilation.
struct Read {
    version: Version,
    id: Option<String>,
    statements: Vec<Statement>,
}

struct PolicyReader(Kind);

impl<'de> DeserializeSeed<'de> for PolicyReader {
    type Value = Read;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Read, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for PolicyReader {
    type Value = Read;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a policy object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Read, A::Error> {
        let mut version = None;
        let mut id = None;
        let mut statements = None;
        while let Some(element) = members.next_key::<String>()? {
            match element.as_str() {
                "Version" => {
                    let text = members.next_value::<String>()?;
                    let read = match text.as_str() {
                        "2008-10-17" => Version::V2008,
                        "2012-10-17" => Version::V2012,
                        _ => return Err(A::Error::custom("the Version is neither 2012-10-17 nor 2008-10-17")),
                    };
                    set_once(&mut version, read, &element)?;
                }
                "Id" => set_once(&mut id, members.next_value::<String>()?, &element)?,
                "Statement" => set_once(&mut statements, members.next_value_seed(Statements(self.0))?, &element)?,
                _ => return Err(unknown(&element, "a policy")),
            }
        }
        let statements = statements.ok_or_else(|| A::Error::custom("the policy has no Statement"))?;
        Ok(Read { version: version.unwrap_or_default(), id, statements })
    }
}

/// Deserializes one statement or a list of statements.
struct Statements(Kind);

impl<'de> DeserializeSeed<'de> for Statements {
    type Value = Vec<Statement>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Statements {
    type Value = Vec<Statement>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a statement or a list of statements")
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Self::Value, A::Error> {
        StatementReader(self.0).visit_map(members).map(|statement| vec![statement])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut statements = Vec::new();
        let mut sids = BTreeSet::new();
        while let Some(statement) = entries.next_element_seed(StatementReader(self.0))? {
            if statement.sid.clone().is_some_and(|sid| !sids.insert(sid)) {
                return Err(A::Error::custom("two statements have the same Sid"));
            }
            statements.push(statement);
            if statements.len() > Policy::MAX_STATEMENTS {
                return Err(A::Error::custom(format_args!(
                    "the policy has more than {} statements",
                    Policy::MAX_STATEMENTS
                )));
            }
        }
        if statements.is_empty() { Err(A::Error::custom("the policy has no statements")) } else { Ok(statements) }
    }
}

struct StatementReader(Kind);

impl<'de> DeserializeSeed<'de> for StatementReader {
    type Value = Statement;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Statement, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for StatementReader {
    type Value = Statement;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a statement object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Statement, A::Error> {
        let mut sid = None;
        let mut effect = None;
        let mut principals = None;
        let mut actions = None;
        let mut resources = None;
        let mut conditions = None;
        while let Some(element) = members.next_key::<String>()? {
            match element.as_str() {
                "Sid" => set_once(&mut sid, sid_of(members.next_value()?, self.0)?, &element)?,
                "Effect" => set_once(&mut effect, effect_of(&members.next_value::<String>()?)?, &element)?,
                "Principal" | "NotPrincipal" => {
                    let read = members.next_value_seed(PrincipalsReader)?;
                    let is_not = element == "NotPrincipal";
                    let read = if is_not { Principals::AreNot(read) } else { Principals::Are(read) };
                    set_once(&mut principals, read, "Principal or NotPrincipal")?;
                }
                "Action" | "NotAction" => {
                    let read = patterns(members.next_value_seed(StringList)?, ActionPattern::parse, "an action")?;
                    let read = if element == "Action" { Actions::Are(read) } else { Actions::AreNot(read) };
                    set_once(&mut actions, read, "Action or NotAction")?;
                }
                "Resource" | "NotResource" => {
                    let read = resource_patterns(&members.next_value_seed(StringList)?)?;
                    let read = if element == "Resource" { Resources::Are(read) } else { Resources::AreNot(read) };
                    set_once(&mut resources, read, "Resource or NotResource")?;
                }
                "Condition" => set_once(&mut conditions, members.next_value_seed(ConditionsReader)?, &element)?,
                _ => return Err(unknown(&element, "a statement")),
            }
        }
        let kind = self.0;
        check_presence(kind != Kind::Identity, principals.is_some(), "Principal")?;
        check_presence(kind != Kind::Trust, resources.is_some(), "Resource")?;
        Ok(Statement {
            // Some tools emit an empty Sid for every statement that has none.
            sid: sid.filter(|sid: &String| !sid.is_empty()),
            effect: effect.ok_or_else(|| A::Error::custom("a statement has no Effect"))?,
            principals,
            actions: actions.ok_or_else(|| A::Error::custom("a statement has neither Action nor NotAction"))?,
            resources,
            conditions: conditions.unwrap_or_default(),
            // Filled in later from the pre-scan of the document.
            span: Span::default(),
        })
    }
}

fn check_presence<E: Error>(wanted: bool, is_there: bool, element: &str) -> Result<(), E> {
    match (wanted, is_there) {
        (true, false) => Err(E::custom(format_args!("a statement has no {element}"))),
        (false, true) => Err(E::custom(format_args!("{element} is not allowed in this kind of policy"))),
        _ => Ok(()),
    }
}

fn sid_of<E: Error>(sid: String, kind: Kind) -> Result<String, E> {
    match kind {
        Kind::Resource if sid.contains(char::is_control) => Err(E::custom("a Sid contains a control character")),
        Kind::Identity | Kind::Trust if !sid.chars().all(|c| c.is_ascii_alphanumeric()) => {
            Err(E::custom("a Sid contains an invalid character: use only ASCII letters and digits"))
        }
        _ => Ok(sid),
    }
}

fn effect_of<E: Error>(text: &str) -> Result<Effect, E> {
    match text {
        "Allow" => Ok(Effect::Allow),
        "Deny" => Ok(Effect::Deny),
        _ => Err(E::custom("the Effect of a statement is neither Allow nor Deny")),
    }
}

fn patterns<T, E: Error>(texts: Vec<String>, parse: fn(&str) -> Option<T>, what: &str) -> Result<Vec<T>, E> {
    let read =
        |text: &String| parse(text).ok_or_else(|| E::custom(format_args!("{} is not {what}", quote_truncated(text))));
    texts.iter().map(read).collect()
}

fn resource_patterns<E: Error>(texts: &[String]) -> Result<Vec<ResourcePattern>, E> {
    const MAX_EXAMPLE_BYTES: usize = 64;
    let invalid = |text: &str| {
        let is_name = (1..=MAX_EXAMPLE_BYTES).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "/_+=.@-*?".contains(c));
        let name = if is_name { text } else { "NAME" };
        let suffix = match name.chars().next_back() {
            Some('*' | '?') => "",
            Some('/') => "*",
            _ => "-??????",
        };
        E::custom(format_args!(
            "{} is not a resource: write an ARN, such as \"arn:aws:secretsmanager:*:*:secret:{name}{suffix}\"",
            quote_truncated(text)
        ))
    };
    texts.iter().map(|text| ResourcePattern::parse(text).ok_or_else(|| invalid(text))).collect()
}

/// Deserializes `"*"`, or an object that maps principal types to lists.
struct PrincipalsReader;

impl<'de> DeserializeSeed<'de> for PrincipalsReader {
    type Value = Vec<PrincipalPattern>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for PrincipalsReader {
    type Value = Vec<PrincipalPattern>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("* or an object with principals")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        if text == "*" { Ok(vec![PrincipalPattern::Anyone]) } else { Err(unsupported(text)) }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut principals = Vec::new();
        let mut seen = BTreeSet::new();
        while let Some(sort) = members.next_key::<String>()? {
            let parse = match sort.as_str() {
                "AWS" => PrincipalPattern::aws,
                "Service" => PrincipalPattern::service,
                "Federated" => PrincipalPattern::federated,
                _ => return Err(unsupported(&sort)),
            };
            for text in members.next_value_seed(StringList)? {
                principals.push(parse(&text).ok_or_else(|| unsupported(&text))?);
            }
            if !seen.insert(sort) {
                return Err(A::Error::custom("a Principal has the same key twice"));
            }
        }
        if principals.is_empty() { Err(A::Error::custom("a Principal is empty")) } else { Ok(principals) }
    }
}

fn unsupported<E: Error>(text: &str) -> E {
    E::custom(format_args!("{UNSUPPORTED_PRINCIPAL} {}", quote_truncated(text)))
}

/// Deserializes a map from operators to condition keys to values.
struct ConditionsReader;

impl<'de> DeserializeSeed<'de> for ConditionsReader {
    type Value = Vec<Condition>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for ConditionsReader {
    type Value = Vec<Condition>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of condition operators")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut conditions = Vec::new();
        let mut seen = BTreeSet::new();
        while let Some(name) = members.next_key::<String>()? {
            let operator = Operator::parse(&name).ok_or_else(|| {
                A::Error::custom(format_args!("{} is not a condition operator", quote_truncated(&name)))
            })?;
            conditions.extend(members.next_value_seed(Keys(operator))?);
            if !seen.insert(name) {
                return Err(A::Error::custom("a Condition has the same operator twice"));
            }
        }
        Ok(conditions)
    }
}

struct Keys(Operator);

impl<'de> DeserializeSeed<'de> for Keys {
    type Value = Vec<Condition>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Keys {
    type Value = Vec<Condition>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of condition keys")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut conditions = Vec::new();
        let mut seen = BTreeSet::new();
        while let Some(key) = members.next_key::<String>()? {
            let is_key = key.split_once(':').is_some_and(|(prefix, name)| !prefix.is_empty() && !name.is_empty());
            if !is_key {
                return Err(A::Error::custom(format_args!("{} is not a condition key", quote_truncated(&key))));
            }
            if !seen.insert(key.to_ascii_lowercase()) {
                return Err(A::Error::custom("an operator has the same condition key twice"));
            }
            let values = members.next_value_seed(ConditionValues)?;
            if let Some(value) = values.iter().find(|value| !self.0.accepts(value)) {
                let text = format_args!("{} is not a value that the operator can compare", quote_truncated(value));
                return Err(A::Error::custom(text));
            }
            conditions.push(Condition { operator: self.0, key, values });
        }
        Ok(conditions)
    }
}

/// Deserializes a string or a non-empty list of strings.
struct StringList;

impl<'de> DeserializeSeed<'de> for StringList {
    type Value = Vec<String>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        OneOrMany::<String>(PhantomData).deserialize(deserializer)
    }
}

/// Deserializes a condition value or a list of values: strings, numbers or booleans.
struct ConditionValues;

impl<'de> DeserializeSeed<'de> for ConditionValues {
    type Value = Vec<String>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        let scalars = OneOrMany::<Scalar>(PhantomData).deserialize(deserializer)?;
        Ok(scalars.into_iter().map(|scalar| scalar.0).collect())
    }
}

/// A string, or a number or boolean converted to a string.
struct Scalar(String);

impl From<String> for Scalar {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl<'de> de::Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;

        impl Visitor<'_> for Read {
            type Value = Scalar;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, a number or a boolean")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Scalar, E> {
                Ok(Scalar(text.to_owned()))
            }

            fn visit_bool<E: Error>(self, value: bool) -> Result<Scalar, E> {
                Ok(Scalar(value.to_string()))
            }

            fn visit_i64<E: Error>(self, value: i64) -> Result<Scalar, E> {
                Ok(Scalar(value.to_string()))
            }

            fn visit_u64<E: Error>(self, value: u64) -> Result<Scalar, E> {
                Ok(Scalar(value.to_string()))
            }

            fn visit_f64<E: Error>(self, value: f64) -> Result<Scalar, E> {
                let text = value.to_string();
                // With more digits, the parsed number may differ from the number in the text.
                match text.bytes().filter(u8::is_ascii_digit).count() <= EXACT_DIGITS {
                    true => Ok(Scalar(text)),
                    false => {
                        Err(E::custom("a number has more digits than can be represented exactly: write it as a string"))
                    }
                }
            }
        }

        deserializer.deserialize_any(Read)
    }
}

/// Deserializes one value or a non-empty list.
struct OneOrMany<T>(PhantomData<T>);

impl<'de, T: de::Deserialize<'de> + From<String>> DeserializeSeed<'de> for OneOrMany<T> {
    type Value = Vec<T>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, T: de::Deserialize<'de> + From<String>> Visitor<'de> for OneOrMany<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("one value or a list of values")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(vec![T::from(text.to_owned())])
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Self::Value, E> {
        T::deserialize(de::value::BoolDeserializer::new(value)).map(|one| vec![one])
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        T::deserialize(de::value::I64Deserializer::new(value)).map(|one| vec![one])
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Self::Value, E> {
        T::deserialize(de::value::U64Deserializer::new(value)).map(|one| vec![one])
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        T::deserialize(de::value::F64Deserializer::new(value)).map(|one| vec![one])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(entry) = entries.next_element()? {
            list.push(entry);
        }
        if list.is_empty() { Err(A::Error::invalid_length(0, &"at least one value")) } else { Ok(list) }
    }
}

fn set_once<T, E: Error>(slot: &mut Option<T>, read: T, element: &str) -> Result<(), E> {
    match slot.replace(read) {
        None => Ok(()),
        Some(_) => Err(E::custom(format_args!("{element} appears twice"))),
    }
}

fn unknown<E: Error>(element: &str, of: &str) -> E {
    E::custom(format_args!("{} is not an element of {of}", quote_truncated(element)))
}

/// Quotes and truncates document text for an error message.
fn quote_truncated(text: &str) -> String {
    let mut chars = text.chars();
    let mut start: String = chars.by_ref().take(ECHOED_CHARS).collect();
    if chars.next().is_some() {
        start.push_str("...");
    }
    format!("{start:?}")
}

#[cfg(test)]
mod tests;
