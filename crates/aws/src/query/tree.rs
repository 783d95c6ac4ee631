//! The parameters of a form, read like any other structure.
//!
//! The parts of the parameters' names make a tree. The table of a message says what its members are.

use api::{Field, Input, Message, Slot};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use types::{Plaintext, Timestamp};
use zeroize::Zeroizing;

/// Parts of a parameter's name. The deepest has nine:
/// `MetricDataQueries.member.1.MetricStat.Metric.Dimensions.member.1.Name`.
const DEPTH: usize = 9;
/// Part in the name of an entry of a list, or of a map, before its number.
const OF_LIST: &str = "member";
const OF_MAP: &str = "entry";

/// A parameter of a request. Its value may be a secret.
pub(super) struct Parameter {
    pub(super) name: String,
    pub(super) value: Zeroizing<String>,
}

/// The parameters of a request in the order of their names' parts, so that those of one structure stand together. They
/// take no more memory than their texts and a little for each, however deep their names are.
pub(super) struct Parameters(Vec<Parameter>);

/// A text, or more parameters whose names go on.
#[derive(Clone, Copy)]
pub(super) struct Tree<'a> {
    parameters: &'a [Parameter],
    /// Place in the names behind the parts that they have in common. A text's name has ended before it.
    from: usize,
}

/// Reasons why parameters are no input. They repeat nothing of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("The request has a parameter whose name is none.")]
    Name,
    #[error("The request has a parameter twice.")]
    Twice,
    #[error("The request has a parameter that is not of the type that the API defines.")]
    Type,
}

impl Parameter {
    fn has_name(&self) -> bool {
        self.name.split('.').all(|part| !part.is_empty()) && self.name.split('.').nth(DEPTH).is_none()
    }

    /// Tells whether `other` is in the place of this one, or inside.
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
        // Parameters inside another one come right behind it.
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

    /// A moment in ISO 8601.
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

    /// The entries of a list, in the order of their numbers.
    fn entries(self) -> Result<Vec<Self>, Unfit> {
        // SDKs write an empty list so.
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

/// The members of a structure with the next part of their names.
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

/// A number of a list's entry, in the one form it has.
fn position(text: &str) -> Result<u32, Unfit> {
    let number: u32 = text.parse().map_err(|_| Unfit::Name)?;
    if number > 0 && number.to_string() == text { Ok(number) } else { Err(Unfit::Name) }
}

/// Reads a structure into an input, by the table of its message.
///
/// # Errors
/// [`Unfit`], also where a list or a member is not of its type. Members that the API does not know are skipped.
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
