//! The index of an archive file. It maps each search attribute to a bitmask of the blocks that contain it.
//!
//! The index holds no plaintext names. An attribute is stored as a truncated SHA-256 hash of a per-file key, the
//! attribute kind and the value.
//!
//! Each page has a tag under the same key, so a lookup authenticates exactly what it reads. The indexes of 0.5.0 and
//! earlier have no tags. A lookup checks only that their pages are well formed.

use std::fs::File;
use std::io;

use key_service::BulkSha256;
use sha2::{Digest, Sha256};
use storage::media::read_exact_at;

use crate::store::index_terms::{self, AnyOf, Kind};

pub(crate) const KEY_BYTES: usize = 16;
const PAIR_BYTES: usize = 16;
/// Number of pairs that a lookup reads at a time.
const PAGE_PAIRS: usize = 256;
const TAG_BYTES: usize = 16;
/// A block remembers up to `2^RECENT_BITS` terms, so that it need not hash them again.
const RECENT_BITS: u32 = 12;

#[derive(Debug)]
pub(crate) struct Builder {
    key: [u8; KEY_BYTES],
    version: u32,
    /// Hashes and block masks. They are unordered, and a hash may occur more than once.
    pairs: Vec<(u64, u64)>,
}

impl Builder {
    pub(crate) const fn new(key: [u8; KEY_BYTES], version: u32) -> Self {
        Self { key, version, pairs: Vec::new() }
    }

    pub(crate) fn add<'a>(&mut self, block: usize, messages: impl Iterator<Item = &'a [u8]>) {
        // Most terms are the same as in the previous record, and most others have occurred recently.
        let mut last = [None; Kind::MAX + 1];
        let mut recent = vec![None; 1 << RECENT_BITS];
        for message in messages {
            index_terms::of_record(message, &mut |kind, value| {
                if !kind.is_in(self.version) || last[kind as usize].replace(value) == Some(value) {
                    return;
                }
                let term = (kind as u8, value);
                if recent[recent_slot(kind, value)].replace(term) != Some(term) {
                    self.pairs.push((hash(&self.key, kind, value), 1 << (block % 64)));
                }
            });
        }
    }

    /// Serializes one (hash, block mask) pair for each hash, in ascending order. Returns their number and the bytes.
    pub(crate) fn serialize(&mut self) -> (u64, Vec<u8>) {
        self.pairs.sort_unstable_by_key(|(hash, _)| *hash);
        let mut bytes = Vec::with_capacity(self.pairs.len() * PAIR_BYTES);
        for same_hash in self.pairs.chunk_by(|(one, _), (next, _)| one == next) {
            let (hash, _) = same_hash[0];
            let blocks = same_hash.iter().fold(0, |all, (_, blocks)| all | blocks);
            bytes.extend_from_slice(&hash.to_le_bytes());
            bytes.extend_from_slice(&blocks.to_le_bytes());
        }
        ((bytes.len() / PAIR_BYTES) as u64, bytes)
    }

    /// Returns the tags of the pages in `bytes`.
    pub(crate) fn tags(&self, bytes: &[u8]) -> Vec<u8> {
        (0..)
            .zip(bytes.chunks(PAGE_PAIRS * PAIR_BYTES))
            .flat_map(|(number, page)| tag(&self.key, number, page))
            .collect()
    }
}

/// The key and location of an index within its archive file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Index {
    pub(crate) key: [u8; KEY_BYTES],
    pub(crate) offset: u64,
    pub(crate) tags_offset: Option<u64>,
    pub(crate) pairs: u64,
    pub(crate) version: u32,
}

impl Index {
    /// Returns a bitmask of the blocks that may contain a record that meets all conditions. A condition on terms that
    /// this index is too old to contain excludes no block. Fails with `InvalidData` if a page is damaged.
    pub(crate) fn blocks_with(&self, file: &File, conditions: &[AnyOf]) -> io::Result<u64> {
        let mut blocks = u64::MAX;
        for terms in conditions.iter().filter(|terms| terms.iter().all(|(kind, _)| kind.is_searchable_in(self.version)))
        {
            let mut with_any = 0;
            for (kind, value) in terms {
                with_any |= self.blocks(file, hash(&self.key, *kind, value))?;
            }
            blocks &= with_any;
            if blocks == 0 {
                break;
            }
        }
        Ok(blocks)
    }

    /// Reads all pages. Fails with `InvalidData` if one is damaged.
    pub(crate) fn check(&self, file: &File) -> io::Result<()> {
        (0..self.pages()).try_for_each(|number| self.page(file, number).map(drop))
    }

    /// Looks up a hash. Hashes are uniformly distributed, so the first page that is tried is usually the right one.
    fn blocks(&self, file: &File, hash: u64) -> io::Result<u64> {
        let mut candidates = 0..self.pages();
        let estimate = ((hash >> 32).saturating_mul(self.pairs) >> 32) / PAGE_PAIRS as u64;
        while !candidates.is_empty() {
            let number = estimate.clamp(candidates.start, candidates.end - 1);
            let page = self.page(file, number)?;
            let pairs = pairs_of(&page);
            match pairs.binary_search_by_key(&hash, |[hash, _]| u64::from_le_bytes(*hash)) {
                Ok(at) => return Ok(u64::from_le_bytes(pairs[at][1])),
                Err(0) => candidates.end = number,
                Err(at) if at == pairs.len() => candidates.start = number + 1,
                Err(_) => break,
            }
        }
        Ok(0)
    }

    const fn pages(&self) -> u64 {
        self.pairs.div_ceil(PAGE_PAIRS as u64)
    }

    fn page(&self, file: &File, number: u64) -> io::Result<Vec<u8>> {
        let start = number * PAGE_PAIRS as u64;
        let pairs = usize::try_from(self.pairs - start).map_or(PAGE_PAIRS, |left| left.min(PAGE_PAIRS));
        let mut page = vec![0; pairs * PAIR_BYTES];
        read_exact_at(file, &mut page, self.offset + start * PAIR_BYTES as u64)?;
        let is_intact = match self.tags_offset {
            Some(offset) => {
                let mut stored = [0; TAG_BYTES];
                read_exact_at(file, &mut stored, offset + number * TAG_BYTES as u64)?;
                stored == tag(&self.key, number, &page)
            }
            None => is_well_formed(pairs_of(&page)),
        };
        if is_intact { Ok(page) } else { Err(io::Error::new(io::ErrorKind::InvalidData, "the index is damaged")) }
    }
}

/// A hash and its block mask.
type Pair = [[u8; 8]; 2];

const fn pairs_of(page: &[u8]) -> &[Pair] {
    page.as_chunks::<8>().0.as_chunks::<2>().0
}

fn is_well_formed(pairs: &[Pair]) -> bool {
    pairs.is_sorted_by(|[one, _], [next, _]| u64::from_le_bytes(*one) < u64::from_le_bytes(*next))
        && pairs.iter().all(|[_, blocks]| *blocks != [0; 8])
}

/// No kind of term has the number 0, so a tag's input never equals that of a term's hash.
fn tag(key: &[u8; KEY_BYTES], number: u64, page: &[u8]) -> [u8; TAG_BYTES] {
    BulkSha256::digest(&[key, &[0], &number.to_le_bytes(), page]).first_chunk().copied().unwrap_or_default()
}

fn hash(key: &[u8; KEY_BYTES], kind: Kind, value: &[u8]) -> u64 {
    let digest = Sha256::new().chain_update(key).chain_update([kind as u8]).chain_update(value).finalize();
    digest.first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
}

/// Callers can choose names that share a slot, but the only effect is that each occurrence is hashed.
fn recent_slot(kind: Kind, value: &[u8]) -> usize {
    let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = value.as_chunks();
    let last_word = rest.iter().fold(kind as u64, |word, byte| word << 8 | u64::from(*byte));
    let hash = words.iter().map(|word| u64::from_le_bytes(*word)).chain([last_word]).fold(0, mix);
    usize::try_from(hash >> (u64::BITS - RECENT_BITS)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::Write;
    use std::os::unix::fs::FileExt;

    use types::Timestamp;

    use super::*;
    use crate::fixtures::{encoded, full, read};
    use crate::query::{Attribute, Search};

    fn write(mut builder: Builder, file: &mut File) -> Index {
        let (pairs, bytes) = builder.serialize();
        file.write_all(&[b"before", &bytes[..], &builder.tags(&bytes)].concat()).unwrap();
        let tags_offset = Some(6 + bytes.len() as u64);
        Index { key: builder.key, offset: 6, tags_offset, pairs, version: builder.version }
    }

    #[test]
    fn index_has_one_pair_for_each_term() {
        let key = [7; KEY_BYTES];
        let mut builder = Builder::new(key, index_terms::VERSION);
        let mut expected: BTreeMap<u64, u64> = BTreeMap::new();
        for block in 0..3 {
            // Names repeat within and across blocks, and are numerous enough to share slots.
            let record = |number: usize| {
                let mut record = full();
                let name = format!("prod/{}/{}", number % 7, block * 100 + number % 280);
                record.actor.name = Some(name.clone());
                record.resources[0].name = Some(name);
                encoded(&record)
            };
            let messages: Vec<_> = (0..600).map(record).collect();
            builder.add(block, messages.iter().map(Vec::as_slice));
            for message in &messages {
                index_terms::of_record(message, &mut |kind, value| {
                    let digest = BulkSha256::digest(&[&key, &[kind as u8], value]);
                    *expected.entry(u64::from_le_bytes(*digest.first_chunk().unwrap())).or_default() |= 1 << block;
                });
            }
        }

        let bytes = expected.iter().flat_map(|(hash, blocks)| [hash, blocks]).flat_map(|word| word.to_le_bytes());
        assert_eq!(builder.serialize(), (expected.len() as u64, bytes.collect()));
    }

    #[test]
    fn index_without_tags_is_used_unless_it_is_malformed() {
        let mut file = tempfile::tempfile().unwrap();
        let index = Index { tags_offset: None, ..write(three_blocks(1), &mut file) };
        let bob = [vec![(Kind::Username, b"bob".to_vec())]];
        assert_eq!(index.blocks_with(&file, &bob).unwrap(), 0b010);
        file.write_all_at(&[0; PAIR_BYTES], index.offset).unwrap();
        assert_eq!(index.blocks_with(&file, &bob).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    fn lookup(builder: Builder) -> impl Fn(&[Attribute]) -> u64 {
        let mut file = tempfile::tempfile().unwrap();
        let index = write(builder, &mut file);
        move |attributes: &[Attribute]| {
            let conditions: Vec<_> = attributes.iter().filter_map(index_terms::of_attribute).collect();
            index.blocks_with(&file, &conditions).unwrap()
        }
    }

    fn three_blocks(version: u32) -> Builder {
        let mut builder = Builder::new([7; KEY_BYTES], version);
        let mut other = read(1);
        other.actor.name = Some("bob".to_owned());
        other.actor.source_access_key = Some("AKIASOURCE".to_owned());
        other.action = "kms:Decrypt".to_owned();
        other.read_only = false;
        for (block, records) in [vec![read(1), read(2)], vec![other], vec![full()]].into_iter().enumerate() {
            let messages: Vec<_> = records.iter().map(encoded).collect();
            builder.add(block, messages.iter().map(Vec::as_slice));
        }
        builder
    }

    #[test]
    fn old_index_excludes_nothing_by_newer_attributes() {
        let [old, new] = [0, index_terms::VERSION].map(|version| lookup(three_blocks(version)));
        let text = str::to_owned;
        for (attribute, blocks) in [
            (Attribute::Subject(text("subject")), 0b100),
            (Attribute::Subject(text("nobody")), 0),
            (Attribute::IdentityProvider(text("idp")), 0b100),
            (Attribute::Caller(text("role/role")), 0b100),
            (Attribute::ErrorCode(None), 0b100),
            (Attribute::ErrorCode(Some(text("AuthorizationError"))), 0b100),
            (Attribute::ReadOnly(false), 0b010),
        ] {
            let attributes = [attribute];
            assert_eq!([old(&attributes), new(&attributes)], [u64::MAX, blocks], "{attributes:?}");
        }
        assert_eq!(old(&[Attribute::Caller(text("user/bob"))]), 0b010);
    }

    #[test]
    fn folder_search_reads_only_its_blocks_unless_the_index_is_old() {
        let deep = "d/".repeat(12);
        let mut records = ["prod/api/db", "prod/web", "production", &deep].map(|name| {
            let mut record = read(1);
            record.resources[0].name = Some(name.to_owned());
            record
        });
        // A request that was denied has only the text of its ARN.
        records[1].resources[0].arn = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/web".to_owned();
        records[1].resources[0].name = None;

        for (prefix, blocks) in [
            ("prod/", 0b0011),
            ("prod/api/", 0b0001),
            ("prod/w", 0b0011),
            ("prod", 0b1111),
            ("none/", 0),
            (&deep, 0b1000),
        ] {
            let search = Search {
                account: None,
                region: None,
                attributes: vec![Attribute::Folder(prefix.to_owned())],
                from: Timestamp::default(),
                until: Timestamp::default(),
                before: None,
                limit: 1,
            };
            for (version, expected) in [(0, 0b1111), (2, 0b1111), (index_terms::VERSION, blocks)] {
                let mut builder = Builder::new([7; KEY_BYTES], version);
                for (block, record) in records.iter().enumerate() {
                    builder.add(block, std::iter::once(encoded(record).as_slice()));
                }
                let mut file = tempfile::tempfile().unwrap();
                let index = write(builder, &mut file);
                let found = index.blocks_with(&file, &index_terms::of_search(&search)).unwrap();
                assert_eq!(found, expected, "{prefix} in version {version}");
            }
        }
    }

    #[test]
    fn lookup_recovers_from_a_wrong_estimate() {
        let mut builder = Builder::new([7; KEY_BYTES], 0);
        builder.pairs.extend((0..1_000).flat_map(|skew| [(skew, 1), (u64::MAX - skew, 1)]));
        for number in (0..2_000_u64).step_by(2) {
            builder.pairs.push((hash(&builder.key, Kind::Username, number.to_string().as_bytes()), number));
        }
        let blocks_with = lookup(builder);
        for number in 0..2_000_u64 {
            let expected = if number.is_multiple_of(2) { number } else { 0 };
            assert_eq!(blocks_with(&[Attribute::Username(number.to_string())]), expected);
        }
    }

    #[test]
    fn index_finds_blocks_by_every_attribute() {
        let blocks_with = lookup(three_blocks(index_terms::VERSION));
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
            assert_eq!(blocks_with(&attributes), blocks, "{attributes:?}");
        }
    }
}
