//! Decodes form parameters into an operation's input.
//!
//! The dot-separated parameter names form a tree, which is matched against the message's field table.

use api::{Field, Input, Message, Slot};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use types::{Plaintext, Timestamp};
use zeroize::Zeroizing;

/// Maximum number of segments in a parameter name. The deepest name in the APIs has nine:
/// `MetricDataQueries.member.1.MetricStat.Metric.Dimensions.member.1.Name`.
const MAX_DEPTH: usize = 9;
/// The name segments that precede the index of a list item or a map entry.
const LIST_SEGMENT: &str = "member";
const MAP_SEGMENT: &str = "entry";

/// A request parameter. The value may be secret.
pub(super) struct Parameter {
    pub(super) name: String,
    pub(super) value: Zeroizing<String>,
}

/// A request's parameters, sorted by name segment so that the fields of a structure are adjacent. Memory use is the
/// text plus a small overhead per parameter, regardless of nesting depth.
pub(super) struct Parameters(Vec<Parameter>);

/// A subtree: either a single value or the parameters that share a name prefix.
#[derive(Clone, Copy)]
pub(super) struct Tree<'a> {
    parameters: &'a [Parameter],
    /// Byte offset just past the common name prefix. For a leaf it is beyond the end of the name.
    from: usize,
}

/// A failure to decode parameters. The messages never echo the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ParameterError {
    #[error(
        "The request has a parameter with an invalid name: it has an empty part between dots, or is nested too deeply."
    )]
    Name,
    #[error("The request has a duplicate parameter. Send each parameter once.")]
    Duplicate,
    #[error(
        "The request has a parameter of the wrong type. Check its numbers, booleans (true or false), ISO 8601 \
         timestamps and lists (NAME.member.1) against the operation's AWS API reference."
    )]
    Type,
}

impl Parameter {
    fn has_valid_name(&self) -> bool {
        self.name.split('.').all(|part| !part.is_empty()) && self.name.split('.').nth(MAX_DEPTH).is_none()
    }

    /// Returns whether `other` has the same name as this parameter or is nested under it.
    fn is_prefix_of(&self, other: &Self) -> bool {
        other.name.strip_prefix(&self.name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

impl Parameters {
    pub(super) fn new(mut all: Vec<Parameter>) -> Result<Self, ParameterError> {
        if !all.iter().all(Parameter::has_valid_name) {
            return Err(ParameterError::Name);
        }
        all.sort_unstable_by(|one, other| one.name.split('.').cmp(other.name.split('.')));
        // After sorting, nested parameters directly follow their parent.
        match all.windows(2).any(|pair| matches!(pair, [one, next] if one.is_prefix_of(next))) {
            true => Err(ParameterError::Duplicate),
            false => Ok(Self(all)),
        }
    }

    pub(super) fn tree(&self) -> Tree<'_> {
        Tree { parameters: &self.0, from: 0 }
    }
}

impl<'a> Tree<'a> {
    fn text(self) -> Result<&'a str, ParameterError> {
        match self.parameters {
            [parameter] if parameter.name.len() < self.from => Ok(&parameter.value),
            _ => Err(ParameterError::Type),
        }
    }

    fn boolean(self) -> Result<bool, ParameterError> {
        match self.text()? {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(ParameterError::Type),
        }
    }

    fn integer(self) -> Result<i64, ParameterError> {
        let text = self.text()?;
        text.parse().ok().filter(|_| !text.starts_with('+')).ok_or(ParameterError::Type)
    }

    fn number(self) -> Result<f64, ParameterError> {
        self.text()?.parse().map_err(|_| ParameterError::Type)
    }

    /// Parses an ISO 8601 timestamp.
    fn timestamp(self) -> Result<Timestamp, ParameterError> {
        let moment: jiff::Timestamp = self.text()?.parse().map_err(|_| ParameterError::Type)?;
        u64::try_from(moment.as_millisecond()).map(Timestamp::from_millis).map_err(|_| ParameterError::Type)
    }

    fn members(self) -> Result<Members<'a>, ParameterError> {
        if self.text().is_ok() { Err(ParameterError::Type) } else { Ok(Members(self)) }
    }

    fn member(self, name: &str) -> Result<Option<Self>, ParameterError> {
        Ok(self.members()?.find(|(given, _)| *given == name).map(|(_, member)| member))
    }

    /// Returns the entries of a list or map, ordered by index.
    fn entries(self) -> Result<Vec<Self>, ParameterError> {
        // SDKs encode an empty list as an empty value.
        if self.text() == Ok("") {
            return Ok(Vec::new());
        }
        let mut members = self.members()?;
        let (Some((LIST_SEGMENT | MAP_SEGMENT, entries)), None) = (members.next(), members.next()) else {
            return Err(ParameterError::Type);
        };
        let numbered = entries.members()?.map(|(number, entry)| Ok((parse_index(number)?, entry)));
        let mut numbered = numbered.collect::<Result<Vec<_>, ParameterError>>()?;
        numbered.sort_unstable_by_key(|(number, _)| *number);
        Ok(numbered.into_iter().map(|(_, entry)| entry).collect())
    }
}

/// An iterator over a structure's fields, yielding each name segment and its subtree.
struct Members<'a>(Tree<'a>);

impl<'a> Iterator for Members<'a> {
    type Item = (&'a str, Tree<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let Tree { parameters, from } = self.0;
        let part_of = |parameter: &'a Parameter| parameter.name.get(from..)?.split('.').next();
        let part = part_of(parameters.first()?)?;
        let count = parameters.iter().take_while(|parameter| part_of(parameter) == Some(part)).count();
        let (member, rest) = parameters.split_at(count);
        self.0.parameters = rest;
        Some((part, Tree { parameters: member, from: from + part.len() + 1 }))
    }
}

/// Parses a 1-based list index. Only the canonical decimal form is accepted.
fn parse_index(text: &str) -> Result<u32, ParameterError> {
    let number: u32 = text.parse().map_err(|_| ParameterError::Name)?;
    if number > 0 && number.to_string() == text { Ok(number) } else { Err(ParameterError::Name) }
}

/// Decodes a structure into `input` using the field table of `message`. Unknown fields are ignored.
pub(super) fn read(tree: Tree<'_>, message: &Message, input: &mut dyn Input) -> Result<(), ParameterError> {
    for (name, member) in tree.members()? {
        let Some(index) = message.fields.iter().position(|field| field.name == name) else { continue };
        if let Some(slot) = input.slot(index) {
            read_field(member, &message.fields[index], slot)?;
        }
    }
    Ok(())
}

fn read_field(tree: Tree<'_>, field: &Field, slot: Slot<'_>) -> Result<(), ParameterError> {
    match slot {
        Slot::Text(text) => *text = Some(tree.text()?.to_owned()),
        Slot::Secret(secret) => *secret = Some(Plaintext::copy_from(tree.text()?.as_bytes())),
        Slot::Bool(flag) => *flag = Some(tree.boolean()?),
        Slot::Integer(number) => *number = Some(tree.integer()?),
        Slot::Texts(texts) => {
            let texts = texts.insert(Vec::new());
            for entry in tree.entries()? {
                let entry = field.within.map_or(Ok(Some(entry)), |name| entry.member(name))?;
                texts.push(entry.map_or(Ok(""), Tree::text)?.to_owned());
            }
        }
        Slot::One(structure) => read(tree, field.message.ok_or(ParameterError::Type)?, structure.fill())?,
        Slot::Many(structures) => {
            structures.fill();
            for entry in tree.entries()? {
                read(entry, field.message.ok_or(ParameterError::Type)?, structures.push())?;
            }
        }
        Slot::Number(number) => *number = Some(tree.number()?),
        Slot::Numbers(numbers) => {
            *numbers = Some(tree.entries()?.into_iter().map(Tree::number).collect::<Result<_, _>>()?);
        }
        Slot::Timestamp(moment) => *moment = Some(tree.timestamp()?),
        Slot::Blob(bytes) => *bytes = Some(STANDARD.decode(tree.text()?).map_err(|_| ParameterError::Type)?),
        Slot::Map(pairs) => {
            let pairs = pairs.insert(Default::default());
            for entry in tree.entries()? {
                let part = |name| entry.member(name)?.map_or(Ok(""), Tree::text).map(str::to_owned);
                if pairs.insert(part("key")?, part("value")?).is_some() {
                    return Err(ParameterError::Duplicate);
                }
            }
        }
    }
    Ok(())
}
