//! The index of an archive file. It maps each search attribute to a bitmask of the blocks that contain it.
//!
//! The index holds no plaintext names. An attribute is stored as a truncated SHA-256 hash of a per-file key, the
//! attribute kind and the value.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use prost::encoding::{WireType, decode_key, decode_varint};
use sha2::{Digest, Sha256};

use crate::search::query::Attribute;

pub(crate) const KEY_BYTES: usize = 16;
const PAIR_BYTES: usize = 16;

/// Attribute kinds. The discriminants are part of the file format.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
enum Kind {
    Service = 1,
    EventName = 2,
    Username = 3,
    AccessKeyId = 4,
    ResourceType = 5,
    /// ARN or name.
    ResourceName = 6,
}

#[derive(Debug)]
pub(crate) struct Builder {
    key: [u8; KEY_BYTES],
    pairs: HashMap<u64, u64>,
}

impl Builder {
    pub(crate) fn new(key: [u8; KEY_BYTES]) -> Self {
        Self { key, pairs: HashMap::new() }
    }

    pub(crate) fn add<'a>(&mut self, block: usize, messages: impl Iterator<Item = &'a [u8]>) {
        // Most attributes are the same as in the previous record, so avoid hashing them again.
        let mut last = [None; Kind::ResourceName as usize + 1];
        for message in messages {
            each_attribute(message, &mut |kind, value| {
                if last[kind as usize].replace(value) != Some(value) {
                    *self.pairs.entry(hash(&self.key, kind, value)).or_default() |= 1 << (block % 64);
                }
            });
        }
    }

    /// Returns the number of (hash, block mask) pairs.
    pub(crate) fn pairs(&self) -> u64 {
        self.pairs.len() as u64
    }

    /// Serializes the pairs, sorted by hash.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let mut pairs: Vec<(u64, u64)> = self.pairs.iter().map(|(hash, blocks)| (*hash, *blocks)).collect();
        pairs.sort_unstable();
        let mut bytes = Vec::with_capacity(pairs.len() * PAIR_BYTES);
        for (hash, blocks) in pairs {
            bytes.extend_from_slice(&hash.to_le_bytes());
            bytes.extend_from_slice(&blocks.to_le_bytes());
        }
        bytes
    }
}

/// The key and location of an index within its archive file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Index {
    pub(crate) key: [u8; KEY_BYTES],
    pub(crate) offset: u64,
    pub(crate) pairs: u64,
}

impl Index {
    /// Returns a bitmask of the blocks that may contain a record with all of these attributes.
    pub(crate) fn blocks_with(&self, file: &File, attributes: &[Attribute]) -> io::Result<u64> {
        let mut blocks = u64::MAX;
        for attribute in attributes {
            if let Some((kind, value)) = indexed(attribute) {
                blocks &= self.blocks(file, hash(&self.key, kind, value.as_bytes()))?;
            }
        }
        Ok(blocks)
    }

    fn blocks(&self, file: &File, hash: u64) -> io::Result<u64> {
        let (mut low, mut high) = (0, self.pairs);
        while low < high {
            let middle = low + (high - low) / 2;
            let mut pair = [0; PAIR_BYTES];
            file.read_exact_at(&mut pair, self.offset + middle * PAIR_BYTES as u64)?;
            let pair = u128::from_le_bytes(pair);
            // The hash is the low half of the pair.
            match u64::try_from(pair & u128::from(u64::MAX)).unwrap_or(0).cmp(&hash) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
                std::cmp::Ordering::Equal => return Ok(u64::try_from(pair >> 64).unwrap_or(u64::MAX)),
            }
        }
        Ok(0)
    }
}

/// Returns the index kind and value of an attribute, or `None` if it is not indexed.
fn indexed(attribute: &Attribute) -> Option<(Kind, &str)> {
    Some(match attribute {
        Attribute::EventName(name) => (Kind::EventName, name),
        Attribute::Username(name) => (Kind::Username, name),
        Attribute::ResourceType(kind) => (Kind::ResourceType, kind),
        Attribute::ResourceName(name) => (Kind::ResourceName, name),
        Attribute::EventSource(_) => (Kind::Service, attribute.required_substring()?),
        Attribute::AccessKeyId(id) => (Kind::AccessKeyId, id),
        Attribute::EventId(_) | Attribute::ReadOnly(_) | Attribute::ErrorCode(_) => return None,
    })
}

fn hash(key: &[u8; KEY_BYTES], kind: Kind, value: &[u8]) -> u64 {
    let digest: [u8; 32] =
        Sha256::new().chain_update(key).chain_update([kind as u8]).chain_update(value).finalize().into();
    digest.first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
}

/// Calls `take` with each indexed attribute of an encoded record. Only the relevant fields are parsed, because every
/// node does this for every record.
fn each_attribute<'a>(message: &'a [u8], take: &mut impl FnMut(Kind, &'a [u8])) {
    // Field numbers must match the schema.
    each_field(message, &mut |number, value| match number {
        3 => {
            let colon = value.iter().position(|byte| *byte == b':');
            let (service, name) = colon.map_or((&[][..], value), |at| (&value[..at], &value[at + 1..]));
            take(Kind::Service, service);
            take(Kind::EventName, name);
        }
        7 => each_field(value, &mut |number, value| match number {
            5 => take(Kind::Username, value),
            6 | 9 => take(Kind::AccessKeyId, value),
            _ => {}
        }),
        16 => each_field(value, &mut |number, value| match number {
            1 => take(Kind::ResourceType, value),
            2 | 3 => take(Kind::ResourceName, value),
            _ => {}
        }),
        _ => {}
    });
}

/// Calls `take` with the number and content of each length-delimited field.
fn each_field<'a>(mut message: &'a [u8], take: &mut impl FnMut(u32, &'a [u8])) {
    while !message.is_empty() {
        let Ok((number, wire_type)) = decode_key(&mut message) else { return };
        let Ok(value) = decode_varint(&mut message) else { return };
        match wire_type {
            WireType::Varint => {}
            WireType::LengthDelimited => {
                let length = usize::try_from(value).unwrap_or(usize::MAX);
                let Some((bytes, rest)) = message.split_at_checked(length) else { return };
                message = rest;
                take(number, bytes);
            }
            // Records use no other wire types.
            _ => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::fixtures::{encoded, full, read};

    #[test]
    fn index_finds_blocks_by_every_attribute() {
        let mut builder = Builder::new([7; KEY_BYTES]);
        let mut other = read(1);
        other.actor.name = Some("bob".to_owned());
        other.actor.source_access_key = Some("AKIASOURCE".to_owned());
        other.action = "kms:Decrypt".to_owned();
        for (block, records) in [vec![read(1), read(2)], vec![other], vec![full()]].into_iter().enumerate() {
            let messages: Vec<_> = records.iter().map(encoded).collect();
            builder.add(block, messages.iter().map(Vec::as_slice));
        }
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"before").unwrap();
        file.write_all(&builder.bytes()).unwrap();
        let index = Index { key: [7; KEY_BYTES], offset: 6, pairs: builder.pairs() };
        let text = str::to_owned;
        for (attributes, blocks) in [
            (vec![], u64::MAX),
            (vec![Attribute::ReadOnly(true)], u64::MAX),
            (vec![Attribute::Username(text("ann"))], 0b101),
            (vec![Attribute::Username(text("bob"))], 0b010),
            (vec![Attribute::Username(text("eve"))], 0),
            (vec![Attribute::EventName(text("Decrypt"))], 0b010),
            (vec![Attribute::EventSource(text("secretsmanager.amazonaws.com"))], 0b101),
            (vec![Attribute::AccessKeyId(text("AKIAEXAMPLE"))], 0b111),
            (vec![Attribute::AccessKeyId(text("AKIASOURCE"))], 0b010),
            (vec![Attribute::ResourceName(text("prod/db")), Attribute::EventName(text("Decrypt"))], 0b010),
            (vec![Attribute::ResourceType(text("AWS::SecretsManager::Secret"))], 0b111),
        ] {
            assert_eq!(index.blocks_with(&file, &attributes).unwrap(), blocks, "{attributes:?}");
        }
    }
}
