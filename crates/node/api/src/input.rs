//! Type-erased access to request inputs, for protocol decoders.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;

use types::{Plaintext, Timestamp};

/// A decoded request, or a structure nested in one. Every field is optional, and only its type has been checked.
///
/// Decoders are driven by the [`Message`](crate::Message) that declares the input, so each protocol needs a single
/// decoder, compiled once.
pub trait Input: Any + Debug + Send {
    /// Returns the field at this index in the message.
    fn slot(&mut self, index: usize) -> Option<Slot<'_>>;
}

/// The top-level input of an operation.
pub trait RequestInput: Input + Default {
    /// The operation's index in [`OPERATIONS`](crate::OPERATIONS).
    const OPERATION: usize;
}

/// A mutable reference to a field of an input.
#[expect(missing_debug_implementations, reason = "some fields are secret")]
pub enum Slot<'a> {
    Text(&'a mut Option<String>),
    /// A secret string or secret bytes.
    Secret(&'a mut Option<Plaintext>),
    Bool(&'a mut Option<bool>),
    Integer(&'a mut Option<i64>),
    Number(&'a mut Option<f64>),
    Numbers(&'a mut Option<Vec<f64>>),
    Blob(&'a mut Option<Vec<u8>>),
    Timestamp(&'a mut Option<Timestamp>),
    Texts(&'a mut Option<Vec<String>>),
    Map(&'a mut Option<BTreeMap<String, String>>),
    /// A nested structure.
    One(&'a mut dyn Structure),
    /// A list of structures.
    Many(&'a mut dyn Structures),
}

impl Slot<'_> {
    pub fn is_some(&self) -> bool {
        match self {
            Self::Text(text) => text.is_some(),
            Self::Secret(value) => value.is_some(),
            Self::Bool(flag) => flag.is_some(),
            Self::Integer(number) => number.is_some(),
            Self::Number(number) => number.is_some(),
            Self::Numbers(numbers) => numbers.is_some(),
            Self::Blob(bytes) => bytes.is_some(),
            Self::Timestamp(moment) => moment.is_some(),
            Self::Texts(texts) => texts.is_some(),
            Self::Map(pairs) => pairs.is_some(),
            Self::One(structure) => structure.is_some(),
            Self::Many(structures) => structures.is_some(),
        }
    }

    /// Sets an absent field to its empty value.
    pub fn fill(&mut self) {
        match self {
            Self::Text(text) => _ = text.get_or_insert_default(),
            Self::Secret(value) => _ = value.get_or_insert_with(|| Plaintext::new(Vec::new())),
            Self::Bool(flag) => _ = flag.get_or_insert_default(),
            Self::Integer(number) => _ = number.get_or_insert_default(),
            Self::Number(number) => _ = number.get_or_insert_default(),
            Self::Numbers(numbers) => _ = numbers.get_or_insert_default(),
            Self::Blob(bytes) => _ = bytes.get_or_insert_default(),
            Self::Timestamp(moment) => _ = moment.get_or_insert_default(),
            Self::Texts(texts) => _ = texts.get_or_insert_default(),
            Self::Map(pairs) => _ = pairs.get_or_insert_default(),
            Self::One(structure) => _ = structure.fill(),
            Self::Many(structures) => structures.fill(),
        }
    }
}

/// A field that holds a nested structure.
pub trait Structure {
    fn is_some(&self) -> bool;

    /// Returns the structure, inserting an empty one if it is absent.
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

/// A field that holds a list of structures.
pub trait Structures {
    fn is_some(&self) -> bool;

    /// Inserts an empty list if the field is absent.
    fn fill(&mut self);

    /// Appends an empty structure and returns it.
    fn push(&mut self) -> &mut dyn Input;

    /// Visits each structure.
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
        let index = list.len();
        list.push(I::default());
        &mut list[index]
    }

    fn each(&mut self, to: &mut dyn FnMut(&mut dyn Input)) {
        self.iter_mut().flatten().for_each(|structure| to(structure));
    }
}
