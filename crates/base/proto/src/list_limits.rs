//! Limits the number of list entries in a request by scanning its encoded bytes. An entry that takes two bytes on the
//! wire can take a hundred once decoded.

use tonic::Status;
use types::limits;

include!(concat!(env!("OUT_DIR"), "/lists.rs"));

/// A message type, with its repeated and message-typed fields.
struct Shape {
    name: &'static str,
    fields: &'static [Field],
}

struct Field {
    number: u64,
    entries: Entries,
    /// Index of the field's type in [`SHAPES`], if that type also has repeated or message-typed fields.
    inside: Option<usize>,
}

/// How many entries one occurrence of a field adds.
#[derive(Clone, Copy)]
enum Entries {
    /// The field is not repeated.
    None,
    One,
    /// A packed list of numbers: at most one entry per byte.
    Packed,
}

/// Rejects an encoded request with `InvalidArgument` if the total number of entries in its lists and maps exceeds the
/// limit. `name` is the fully qualified message name. Responses and peer messages have their own limits.
pub fn check_entry_limit(name: &str, message: &[u8]) -> Result<(), Status> {
    if is_within_limit(name, message, limits::REQUEST_ENTRIES) {
        return Ok(());
    }
    let text = format!("The request contains more than {} list entries.", limits::REQUEST_ENTRIES);
    Err(Status::invalid_argument(text))
}

/// Malformed input is counted up to the first invalid byte, since a decoder stops there too.
fn is_within_limit(name: &str, message: &[u8], max: usize) -> bool {
    // Every entry takes at least one byte.
    if message.len() <= max || !name.ends_with("Request") {
        return true;
    }
    let mut left = max;
    match SHAPES.binary_search_by_key(&name, |shape| shape.name) {
        Ok(position) => consume_entry_budget(position, message, &mut left),
        Err(_) => true,
    }
}

fn consume_entry_budget(position: usize, mut message: &[u8], left: &mut usize) -> bool {
    let Some(shape) = SHAPES.get(position) else { return true };
    while let Some((number, content, rest)) = field(message) {
        message = rest;
        let Some(field) = shape.fields.iter().find(|field| field.number == number) else { continue };
        let entries = match field.entries {
            Entries::None => 0,
            Entries::One => 1,
            Entries::Packed => content.len().max(1),
        };
        let Some(remaining) = left.checked_sub(entries) else { return false };
        *left = remaining;
        if !field.inside.is_none_or(|position| consume_entry_budget(position, content, left)) {
            return false;
        }
    }
    true
}

/// Returns the field number and content of the first field, and the remaining bytes. Fields inside a group are counted
/// like any other field: the API has no groups, and decoders skip them.
fn field(message: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (key, rest) = varint(message)?;
    let length = match key & 7 {
        0 => rest.len() - varint(rest)?.1.len(),
        1 => 8,
        2 => {
            let (length, rest) = varint(rest)?;
            let (content, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
            return Some((key >> 3, content, rest));
        }
        3 | 4 => 0,
        5 => 4,
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((key >> 3, content, rest))
}

fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0;
    for (position, byte) in bytes.iter().enumerate().take(10) {
        value |= u64::from(byte & 0x7f) << (7 * position);
        if byte & 0x80 == 0 {
            return Some((value, bytes.get(position + 1..)?));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use prost::{Message, Name};

    use super::*;
    use crate::identity::v1::{ContextEntry, SimulateCustomPolicyRequest};
    use crate::keys::v1::EncryptRequest;
    use crate::secrets::v1::{CreateSecretRequest, Filter, ListSecretsRequest, ListSecretsResponse, SecretEntry, Tag};

    const MAX_ENTRIES: usize = 100;

    fn with_tags(count: usize) -> CreateSecretRequest {
        let mut request = CreateSecretRequest::default();
        request.tags = vec![Tag::default(); count];
        request
    }

    fn fits<M: Message + Name>(message: &M) -> bool {
        is_within_limit(&M::full_name(), &message.encode_to_vec(), MAX_ENTRIES)
    }

    #[test]
    fn entries_are_counted_across_nested_lists() {
        assert!(fits(&with_tags(MAX_ENTRIES)) && !fits(&with_tags(MAX_ENTRIES + 1)));

        let values = |count: usize| {
            let filter = Filter { values: vec![String::new(); count], ..Default::default() };
            ListSecretsRequest { filters: vec![filter; 10], ..Default::default() }
        };
        assert!(fits(&values(9)) && !fits(&values(10)));

        let context = |count: usize| {
            let mut request = EncryptRequest::default();
            request.encryption_context = (0..count).map(|key| (key.to_string(), String::new())).collect();
            request
        };
        assert!(fits(&context(MAX_ENTRIES)) && !fits(&context(MAX_ENTRIES + 1)));

        let entry = ContextEntry { context_key_values: vec![String::new(); 200], ..Default::default() };
        assert!(!fits(&SimulateCustomPolicyRequest { context_entries: vec![entry], ..Default::default() }));
    }

    #[test]
    fn long_strings_and_responses_are_not_limited() {
        // If these bytes were parsed as a message, they would be counted as repeated fields.
        let mut request = CreateSecretRequest::default();
        request.secret_string = Some(String::from_utf8([0x3a, 0x00].repeat(10_000)).unwrap());
        assert!(fits(&request));
        let secrets = vec![SecretEntry::default(); 2 * MAX_ENTRIES];
        assert!(fits(&ListSecretsResponse { secret_list: secrets, ..Default::default() }));
    }

    #[test]
    fn groups_and_malformed_bytes_cannot_evade_limit() {
        let many = with_tags(MAX_ENTRIES + 1).encode_to_vec();
        let with = |before: &[u8], after: &[u8]| {
            is_within_limit(&CreateSecretRequest::full_name(), &[before, many.as_slice(), after].concat(), MAX_ENTRIES)
        };
        assert!(!with(&[], &[0xff]) && !with(&[0xfb, 0x01], &[0xfc, 0x01]) && !with(&[0xf8, 0x01, 0x05], &[]));
        // Nothing after the malformed bytes is decoded.
        assert!(with(&[0x0f], &[]) && with(&[0xff; 11], &[]) && with(&[0x0a, 0xff, 0xff, 0x7f], &[]));
    }

    #[test]
    fn shapes_are_sorted_by_name() {
        assert!(SHAPES.is_sorted_by_key(|shape| shape.name));
        assert!(
            SHAPES.iter().flat_map(|shape| shape.fields).all(|field| field.inside.is_none_or(|at| at < SHAPES.len()))
        );
    }
}
