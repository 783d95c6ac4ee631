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
const DEPTH: usize = 9;
/// The name segments that precede the index of a list item or a map entry.
const OF_LIST: &str = "member";
const OF_MAP: &str = "entry";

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

/// An error decoding parameters. The messages never echo the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("The request has a parameter with an invalid name.")]
    Name,
    #[error("The request has a duplicate parameter.")]
    Twice,
    #[error("The request has a parameter of the wrong type.")]
    Type,
}

impl Parameter {
    fn has_name(&self) -> bool {
        self.name.split('.').all(|part| !part.is_empty()) && self.name.split('.').nth(DEPTH).is_none()
    }

    /// Returns whether `other` has the same name as this parameter or is nested under it.
    fn holds(&self, other: &Self) -> bool {
        other.name.strip_prefix(&self.name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

impl Parameters {
    pub(super) fn new(mut all: Vec<Parameter>) -> Result<Self, Unfit> {
        if !all.iter().all(Parameter::has_name) {
            return Err(Unfit::Name);
        }
        all.sort_unstable_by(|one, other| one.name.split('.').cmp(other.name.split('.')));
        // After sorting, nested parameters directly follow their parent.
        match all.windows(2).any(|pair| matches!(pair, [one, next] if one.holds(next))) {
            true => Err(Unfit::Twice),
            false => Ok(Self(all)),
        }
    }

    pub(super) fn tree(&self) -> Tree<'_> {
        Tree { parameters: &self.0, from: 0 }
    }
}

impl<'a> Tree<'a> {
    fn text(self) -> Result<&'a str, Unfit> {
        match self.parameters {
            [parameter] if parameter.name.len() < self.from => Ok(&parameter.value),
            _ => Err(Unfit::Type),
        }
    }

    fn flag(self) -> Result<bool, Unfit> {
        match self.text()? {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(Unfit::Type),
        }
    }

    fn whole(self) -> Result<i64, Unfit> {
        let text = self.text()?;
        text.parse().ok().filter(|_| !text.starts_with('+')).ok_or(Unfit::Type)
    }

    fn number(self) -> Result<f64, Unfit> {
        self.text()?.parse().map_err(|_| Unfit::Type)
    }

    /// Parses an ISO 8601 timestamp.
    fn moment(self) -> Result<Timestamp, Unfit> {
        let moment: jiff::Timestamp = self.text()?.parse().map_err(|_| Unfit::Type)?;
        u64::try_from(moment.as_millisecond()).map(Timestamp::from_millis).map_err(|_| Unfit::Type)
    }

    fn members(self) -> Result<Members<'a>, Unfit> {
        if self.text().is_ok() { Err(Unfit::Type) } else { Ok(Members(self)) }
    }

    fn member(self, name: &str) -> Result<Option<Self>, Unfit> {
        Ok(self.members()?.find(|(given, _)| *given == name).map(|(_, member)| member))
    }

    /// Returns the entries of a list or map, ordered by index.
    fn entries(self) -> Result<Vec<Self>, Unfit> {
        // SDKs encode an empty list as an empty value.
        if self.text() == Ok("") {
            return Ok(Vec::new());
        }
        let mut members = self.members()?;
        let (Some((OF_LIST | OF_MAP, entries)), None) = (members.next(), members.next()) else {
            return Err(Unfit::Type);
        };
        let numbered = entries.members()?.map(|(number, entry)| Ok((position(number)?, entry)));
        let mut numbered = numbered.collect::<Result<Vec<_>, Unfit>>()?;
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
fn position(text: &str) -> Result<u32, Unfit> {
    let number: u32 = text.parse().map_err(|_| Unfit::Name)?;
    if number > 0 && number.to_string() == text { Ok(number) } else { Err(Unfit::Name) }
}

/// Decodes a structure into `input` using the field table of `message`. Unknown fields are ignored.
pub(super) fn read(tree: Tree<'_>, message: &Message, input: &mut dyn Input) -> Result<(), Unfit> {
    for (name, member) in tree.members()? {
        let Some(place) = message.fields.iter().position(|field| field.name == name) else { continue };
        if let Some(slot) = input.slot(place) {
            read_member(member, &message.fields[place], slot)?;
        }
    }
    Ok(())
}

fn read_member(tree: Tree<'_>, field: &Field, slot: Slot<'_>) -> Result<(), Unfit> {
    match slot {
        Slot::Text(text) => *text = Some(tree.text()?.to_owned()),
        Slot::Secret(secret) => *secret = Some(Plaintext::copy_from(tree.text()?.as_bytes())),
        Slot::Flag(flag) => *flag = Some(tree.flag()?),
        Slot::Whole(number) => *number = Some(tree.whole()?),
        Slot::Texts(texts) => {
            let texts = texts.insert(Vec::new());
            for entry in tree.entries()? {
                let entry = field.within.map_or(Ok(Some(entry)), |name| entry.member(name))?;
                texts.push(entry.map_or(Ok(""), Tree::text)?.to_owned());
            }
        }
        Slot::One(structure) => read(tree, field.message.ok_or(Unfit::Type)?, structure.fill())?,
        Slot::Many(structures) => {
            structures.fill();
            for entry in tree.entries()? {
                read(entry, field.message.ok_or(Unfit::Type)?, structures.push())?;
            }
        }
        Slot::Number(number) => *number = Some(tree.number()?),
        Slot::Numbers(numbers) => {
            *numbers = Some(tree.entries()?.into_iter().map(Tree::number).collect::<Result<_, _>>()?);
        }
        Slot::Moment(moment) => *moment = Some(tree.moment()?),
        Slot::Blob(bytes) => *bytes = Some(STANDARD.decode(tree.text()?).map_err(|_| Unfit::Type)?),
        Slot::Map(pairs) => {
            let pairs = pairs.insert(Default::default());
            for entry in tree.entries()? {
                let part = |name| entry.member(name)?.map_or(Ok(""), Tree::text).map(str::to_owned);
                if pairs.insert(part("key")?, part("value")?).is_some() {
                    return Err(Unfit::Twice);
                }
            }
        }
    }
    Ok(())
}
