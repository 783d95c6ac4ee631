//! Inputs, for readers that do not know their types.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;

use types::{Plaintext, Timestamp};

/// A request, or a structure in one, as a front reads it: every member may be absent, and nothing is checked but its
/// type.
///
/// A reader goes by the [`Message`](crate::Message) that declares the input, so each protocol is read by one piece of
/// code, which is compiled once.
pub trait Input: Any + Debug + Send {
    /// The member at this place among the fields of the message.
    fn slot(&mut self, place: usize) -> Option<Slot<'_>>;
}

/// The input of an operation.
pub trait RequestInput: Input + Default {
    /// Place of the operation among [`OPERATIONS`](crate::OPERATIONS).
    const OPERATION: usize;
}

/// A member of an input.
#[expect(missing_debug_implementations, reason = "some members are secret")]
pub enum Slot<'a> {
    /// A text.
    Text(&'a mut Option<String>),
    /// A secret text, or secret bytes.
    Secret(&'a mut Option<Plaintext>),
    /// A truth value.
    Flag(&'a mut Option<bool>),
    /// A whole number.
    Whole(&'a mut Option<i64>),
    /// A number with a fraction.
    Number(&'a mut Option<f64>),
    /// A list of such numbers.
    Numbers(&'a mut Option<Vec<f64>>),
    /// Bytes.
    Blob(&'a mut Option<Vec<u8>>),
    /// A moment.
    Moment(&'a mut Option<Timestamp>),
    /// A list of texts.
    Texts(&'a mut Option<Vec<String>>),
    /// Texts by texts.
    Map(&'a mut Option<BTreeMap<String, String>>),
    /// A structure.
    One(&'a mut dyn Structure),
    /// A list of structures.
    Many(&'a mut dyn Structures),
}

impl Slot<'_> {
    /// Tells whether the member is present.
    pub fn is_some(&self) -> bool {
        match self {
            Self::Text(text) => text.is_some(),
            Self::Secret(value) => value.is_some(),
            Self::Flag(flag) => flag.is_some(),
            Self::Whole(number) => number.is_some(),
            Self::Number(number) => number.is_some(),
            Self::Numbers(numbers) => numbers.is_some(),
            Self::Blob(bytes) => bytes.is_some(),
            Self::Moment(moment) => moment.is_some(),
            Self::Texts(texts) => texts.is_some(),
            Self::Map(pairs) => pairs.is_some(),
            Self::One(structure) => structure.is_some(),
            Self::Many(structures) => structures.is_some(),
        }
    }

    /// Makes a member that is absent present and empty.
    pub fn fill(&mut self) {
        match self {
            Self::Text(text) => _ = text.get_or_insert_default(),
            Self::Secret(value) => _ = value.get_or_insert_with(|| Plaintext::new(Vec::new())),
            Self::Flag(flag) => _ = flag.get_or_insert_default(),
            Self::Whole(number) => _ = number.get_or_insert_default(),
            Self::Number(number) => _ = number.get_or_insert_default(),
            Self::Numbers(numbers) => _ = numbers.get_or_insert_default(),
            Self::Blob(bytes) => _ = bytes.get_or_insert_default(),
            Self::Moment(moment) => _ = moment.get_or_insert_default(),
            Self::Texts(texts) => _ = texts.get_or_insert_default(),
            Self::Map(pairs) => _ = pairs.get_or_insert_default(),
            Self::One(structure) => _ = structure.fill(),
            Self::Many(structures) => structures.fill(),
        }
    }
}

/// A member that is a structure.
pub trait Structure {
    /// Tells whether the member is present.
    fn is_some(&self) -> bool;

    /// The structure, made present.
    fn fill(&mut self) -> &mut dyn Input;
}

impl<I: Input + Default> Structure for Option<I> {
    fn is_some(&self) -> bool {
        Self::is_some(self)
    }

    fn fill(&mut self) -> &mut dyn Input {
        self.get_or_insert_default()
    }
}

/// A member that is a list of structures.
pub trait Structures {
    /// Tells whether the member is present.
    fn is_some(&self) -> bool;

    /// Makes the list present.
    fn fill(&mut self);

    /// Appends a structure without members.
    fn push(&mut self) -> &mut dyn Input;

    /// Shows each structure.
    fn each(&mut self, to: &mut dyn FnMut(&mut dyn Input));
}

impl<I: Input + Default> Structures for Option<Vec<I>> {
    fn is_some(&self) -> bool {
        Self::is_some(self)
    }

    fn fill(&mut self) {
        self.get_or_insert_default();
    }

    fn push(&mut self) -> &mut dyn Input {
        let list = self.get_or_insert_default();
        let place = list.len();
        list.push(I::default());
        &mut list[place]
    }

    fn each(&mut self, to: &mut dyn FnMut(&mut dyn Input)) {
        self.iter_mut().flatten().for_each(|structure| to(structure));
    }
}
