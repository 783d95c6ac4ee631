//! Converts template values to text as they are stored, where the template engine would reformat them or print a
//! placeholder.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::ensure;
use minijinja::value::ValueKind;
use minijinja::{Error, ErrorKind, Value};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use zeroize::Zeroizing;

use super::filters::UNREPRESENTABLE;
use super::slots::Slots;
use super::value::Json;

/// Maximum size of the values that one rendering prints, and of a text that it joins.
const MAX_TEXT_BYTES: usize = 64 << 20;
const TOO_LARGE: &str = "the template produces more than 64 MiB of text";
const BINARY: &str = "a binary value must be the template's only output, or go through the b64 filter";
const TWO_SPELLINGS: &str = "the template reads one number in two spellings, such as 1.5 and 1.50, and cannot tell \
                             which to print: read the secret with raw=true";

/// What one rendering remembers in order to print values.
#[derive(Clone, Default)]
pub(super) struct Printer(Arc<Mutex<Memory>>);

#[derive(Default)]
struct Memory {
    /// The stored text of each decimal number that was read, such as `1.10`, by its bits. `None` if there are several.
    spellings: BTreeMap<u64, Option<Zeroizing<String>>>,
    /// The binary values that were printed.
    binary: Vec<Value>,
    printed_bytes: usize,
    slots: Slots,
}

impl Printer {
    /// Starts a rendering.
    pub(super) fn start(&self) {
        self.0.lock().printed_bytes = 0;
    }

    /// Returns a decimal number that computes as `number` and prints as `raw`.
    pub(super) fn decimal(&self, number: f64, raw: &str) -> Value {
        let mut memory = self.0.lock();
        let spelling = memory.spellings.entry(number.to_bits()).or_insert_with(|| Some(raw.to_owned().into()));
        spelling.take_if(|known| **known != raw);
        Value::from(number)
    }

    pub(super) fn text(&self, value: &Value) -> Result<String, Error> {
        match value.kind() {
            ValueKind::Undefined => Err(ErrorKind::UndefinedError.into()),
            ValueKind::None => Ok("null".to_owned()),
            ValueKind::Bool => Ok(value.is_true().to_string()),
            ValueKind::Number if !value.is_integer() => {
                match self.0.lock().spellings.get(&f64::try_from(value.clone())?.to_bits()) {
                    Some(spelling) => {
                        spelling.as_deref().cloned().ok_or_else(|| Error::new(UNREPRESENTABLE, TWO_SPELLINGS))
                    }
                    None => Ok(value.to_string()),
                }
            }
            ValueKind::Bytes if !is_utf8(value) => Err(Error::new(UNREPRESENTABLE, BINARY)),
            ValueKind::String | ValueKind::Number | ValueKind::Bytes => Ok(value.to_string()),
            _ if value.downcast_object_ref::<Json>().is_some() => Ok(value.to_string()),
            kind => Err(Error::new(UNREPRESENTABLE, format!("cannot print a value of type {kind}"))),
        }
    }

    pub(super) fn slots(&self) -> MappedMutexGuard<'_, Slots> {
        MutexGuard::map(self.0.lock(), |memory| &mut memory.slots)
    }

    /// Returns a string from a secret.
    pub(super) fn string(&self, text: &str) -> Value {
        self.slots().add_secret(text);
        Value::from(text)
    }

    /// Returns the text of a value that becomes part of a longer text.
    pub(super) fn inserted(&self, value: &Value) -> Result<String, Error> {
        let text = self.text(value)?;
        let is_text = matches!(value.kind(), ValueKind::String | ValueKind::Bytes);
        Ok(if is_text && !value.is_safe() { self.slots().insert(&Zeroizing::new(text)) } else { text })
    }

    /// Returns a filter's input without placeholders, which the filter would destroy.
    pub(super) fn filter_input(&self, value: &Value) -> Value {
        let Some(text) = value.as_str().filter(|_| value.kind() == ValueKind::String && !value.is_safe()) else {
            return value.clone();
        };
        let mut slots = self.slots();
        slots.find_credentials(text);
        Value::from(slots.fill(text).as_str())
    }

    /// Returns the text for `{{ value }}`.
    pub(super) fn output(&self, value: &Value) -> Result<String, Error> {
        let text = self.printed(value)?;
        let mut memory = self.0.lock();
        memory.printed_bytes += text.len();
        check_size(memory.printed_bytes)?;
        Ok(text)
    }

    fn printed(&self, value: &Value) -> Result<String, Error> {
        match value.kind() {
            // The engine lets only the result of `x if false` get here.
            ValueKind::Undefined => Ok(String::new()),
            ValueKind::Bytes => {
                self.0.lock().binary.push(value.clone());
                if is_utf8(value) { self.inserted(value) } else { Ok(value.to_string()) }
            }
            _ => self.inserted(value),
        }
    }

    /// Returns the content of the file. If that is one binary value, the template's whitespace around it is dropped.
    pub(super) fn finish(&self, text: &str) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        match &self.0.lock().binary[..] {
            [only] if text.trim() == only.to_string().trim() => Ok(only.as_bytes().unwrap_or_default().to_vec().into()),
            embedded => {
                ensure!(embedded.iter().all(is_utf8), BINARY);
                Ok(text.as_bytes().to_vec().into())
            }
        }
    }
}

/// Joins texts, and stops before the result gets too large.
pub(super) fn joined(texts: impl Iterator<Item = Result<String, Error>>, separator: &str) -> Result<String, Error> {
    let mut result = String::new();
    for (position, text) in texts.enumerate() {
        result.extend([if position == 0 { "" } else { separator }, &text?]);
        check_size(result.len())?;
    }
    Ok(result)
}

fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > MAX_TEXT_BYTES { Err(Error::new(UNREPRESENTABLE, TOO_LARGE)) } else { Ok(()) }
}

fn is_utf8(value: &Value) -> bool {
    value.as_bytes().is_some_and(|bytes| str::from_utf8(bytes).is_ok())
}
