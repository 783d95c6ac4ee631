//! Builds a request of any size for any operation, from its message descriptor.

use std::collections::BTreeMap;
use std::rc::Rc;

use api::{Field, Input, Kind, Message, Presence, Slot};
use types::{Plaintext, Timestamp, limits};

use super::samples::{Fields, Samples};
use crate::tests::support::world::START;

/// The sample value that marks a field as omitted.
const ABSENT: &str = "-";

/// The fields of a request, by paths such as `Tags.Key`.
#[derive(Clone, Debug)]
pub(crate) struct Shape(pub(crate) BTreeMap<String, Part>);

/// One field of a [`Shape`].
#[derive(Clone, Debug)]
pub(crate) struct Part {
    sample: String,
    /// The sample's start, repeatable part and end, each split at the places of the list index. They are parsed once,
    /// because the search builds millions of strings.
    segments: Rc<[Vec<Vec<u8>>; 3]>,
    is_list: bool,
    is_number: bool,
    pub(crate) is_present: bool,
    /// The number of entries, if the field is a list.
    entries: usize,
    /// How many times a string's repeatable part is repeated, or the amount added to a number.
    growth: usize,
}

/// A direction in which a field can grow.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dimension {
    Entries,
    Growth,
}

impl Part {
    pub(crate) fn is_optional(&self) -> bool {
        !self.is_present && self.sample != ABSENT
    }

    /// Returns the size in one dimension; `None` if the field cannot grow in it.
    pub(crate) fn size(&mut self, dimension: Dimension) -> Option<&mut usize> {
        match dimension {
            _ if !self.is_present => None,
            Dimension::Entries => self.is_list.then_some(&mut self.entries),
            Dimension::Growth => (self.is_number || self.sample.contains('«')).then_some(&mut self.growth),
        }
    }

    fn number(&self) -> i64 {
        self.sample.parse::<i64>().unwrap_or(1) + i64::try_from(self.growth).unwrap()
    }
}

impl Shape {
    /// Returns the smallest request: the required fields, and those that `own` sets.
    pub(crate) fn smallest(message: &Message, own: &Fields, samples: &Samples) -> Self {
        let mut shape = Self(BTreeMap::new());
        shape.add(message, "", own, samples);
        shape
    }

    fn add(&mut self, message: &Message, prefix: &str, own: &Fields, samples: &Samples) {
        for field in message.fields {
            let path = format!("{prefix}{}", field.name);
            let sample = own.get(&path).map(String::as_str).or_else(|| samples.default_of(&path));
            let sample = sample.or_else(|| samples.default_of(field.name)).unwrap_or(match field.kind {
                Kind::Text | Kind::Blob => "a%«a»",
                Kind::Message if field.wrapped().is_some() => "a%«a»",
                Kind::Enumeration(names) => names.last().unwrap(),
                _ => "1",
            });
            let is_required = field.presence != Presence::Explicit
                && field.number != 0
                && field.kind != Kind::Bool
                && (!field.is_list || !prefix.is_empty());
            let (start, rest) = sample.split_once('«').unwrap_or((sample, "»"));
            let (repeated, end) = rest.split_once('»').unwrap();
            let split = |text: &str| text.split('%').map(|segment| samples.resolve(segment)).collect();
            let part = Part {
                sample: sample.to_owned(),
                segments: Rc::new([start, repeated, end].map(split)),
                is_list: field.is_list || field.wrapped().is_some(),
                is_number: matches!(field.kind, Kind::Integer | Kind::Integer32),
                is_present: sample != ABSENT && (is_required || own.contains_key(&path)),
                entries: 1,
                growth: 0,
            };
            self.0.insert(path.clone(), part);
            if let Some(inner) = field.message {
                self.add(inner, &format!("{path}."), own, samples);
            }
        }
    }

    /// Fills an input. Returns `false` if the request would exceed the APIs' limits on bytes or entries.
    pub(crate) fn fill(&self, message: &Message, input: &mut dyn Input) -> bool {
        let mut filler = Filler { shape: self, bytes: 0, entries: 0, max_entries: message.max_entries() };
        filler.structure(message, "", 0, input).is_some()
    }
}

struct Filler<'a> {
    shape: &'a Shape,
    bytes: usize,
    entries: usize,
    max_entries: usize,
}

impl Filler<'_> {
    fn structure(&mut self, message: &Message, prefix: &str, index: usize, input: &mut dyn Input) -> Option<()> {
        for (field_index, field) in message.fields.iter().enumerate() {
            let path = format!("{prefix}{}", field.name);
            if self.shape.0[&path].is_present {
                self.field(field, &path, index, input.slot(field_index).unwrap())?;
            }
        }
        Some(())
    }

    fn field(&mut self, field: &Field, path: &str, index: usize, slot: Slot<'_>) -> Option<()> {
        let shape = self.shape;
        let part = &shape.0[path];
        let prefix = format!("{path}.");
        self.entries += if part.is_list { part.entries } else { 0 };
        if self.entries > self.max_entries {
            return None;
        }
        let entries = 0..part.entries;
        match slot {
            Slot::Text(text) => *text = Some(self.text(part, index)?),
            Slot::Secret(secret) => *secret = Some(Plaintext::new(self.bytes(part, index)?)),
            Slot::Blob(bytes) => *bytes = Some(self.bytes(part, index)?),
            Slot::Bool(flag) => *flag = Some(part.sample != "false"),
            Slot::Integer(whole) => *whole = Some(part.number()),
            Slot::Number(number) => *number = Some(1.0),
            Slot::Numbers(numbers) => {
                *numbers = Some((1..).map(|number: u32| number.into()).take(part.entries).collect())
            }
            Slot::Timestamp(moment) => {
                *moment = Some(Timestamp::from_millis(START.as_millis().saturating_add_signed(part.number() * 1_000)));
            }
            Slot::Texts(texts) => *texts = Some(entries.map(|index| self.text(part, index)).collect::<Option<_>>()?),
            Slot::Map(map) => {
                // The key and the value are the last fields below a map.
                let mut inner =
                    shape.0.iter().filter(|(path, _)| path.starts_with(&prefix)).map(|(_, part)| part).rev();
                let value = inner.next().unwrap();
                let key = inner.next().unwrap();
                let pairs = entries.map(|index| Some((self.text(key, index)?, self.text(value, index)?)));
                *map = Some(pairs.collect::<Option<_>>()?);
            }
            Slot::One(one) => self.structure(field.message.unwrap(), &prefix, index, one.fill())?,
            Slot::Many(many) => {
                for index in entries {
                    self.structure(field.message.unwrap(), &prefix, index, many.push())?;
                }
            }
        }
        Some(())
    }

    fn text(&mut self, part: &Part, index: usize) -> Option<String> {
        self.bytes(part, index).map(|bytes| String::from_utf8(bytes).unwrap())
    }

    fn bytes(&mut self, part: &Part, index: usize) -> Option<Vec<u8>> {
        let index = index.to_string();
        let [start, repeated, end] = &*part.segments;
        let join = |segments: &[Vec<u8>]| match segments {
            [only] => only.clone(),
            _ => segments.join(index.as_bytes()),
        };
        let mut bytes = join(start);
        let repeated = join(repeated);
        let end = join(end);
        self.bytes += bytes.len() + repeated.len() * part.growth + end.len();
        if self.bytes > limits::REQUEST_BODY_BYTES {
            return None;
        }
        bytes.extend_from_slice(&repeated.repeat(part.growth));
        bytes.extend_from_slice(&end);
        Some(bytes)
    }
}
