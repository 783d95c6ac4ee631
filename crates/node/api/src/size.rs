//! Estimates the encoded size of responses, so that pages stay within a size limit.

use crate::{Output, Value, Writer};

/// Upper bound on the framing of one value, including the payload of a number or timestamp.
const FRAME_BYTES: usize = 16;

/// Returns how many leading entries fit in `bytes`. The first entry is always included. Sizes slightly overestimate the
/// gRPC encoding.
pub fn count_fitting<T: Output>(entries: &[T], bytes: usize) -> usize {
    let mut left = bytes;
    let fits = |entry: &&T| left.checked_sub(size(*entry)).map(|rest| left = rest).is_some();
    entries.iter().take_while(fits).count().max(1).min(entries.len())
}

/// Estimates the encoded size of a response or nested structure, in bytes.
pub fn size(output: &dyn Output) -> usize {
    let mut counter = Counter(0);
    output.members(&mut counter);
    counter.0
}

struct Counter(usize);

impl Writer for Counter {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, _: &'static str, value: Value<'_>) {
        self.0 += size_of_value(value);
    }
}

fn size_of_value(value: Value<'_>) -> usize {
    let mut sum = 0;
    match value {
        Value::Absent => return 0,
        Value::Bool(_) | Value::Integer(_) | Value::Number(_) | Value::Timestamp(_) => {}
        Value::Text(text) | Value::Document(text) => sum = text.len(),
        Value::Formatted(shown) => sum = shown.to_string().len(),
        Value::SecretText(secret) | Value::SecretBlob(secret) => sum = secret.len(),
        Value::Blob(bytes) => sum = bytes.len(),
        Value::Object(output) => sum = size(output),
        Value::List(list) => list.each(&mut |entry| sum += size_of_value(entry)),
        Value::Map(pairs) => pairs.each(&mut |name, value| sum += 2 * FRAME_BYTES + name.len() + size_of_value(value)),
    }
    sum + FRAME_BYTES
}

#[cfg(test)]
mod tests {
    use types::Tag;

    use super::*;

    #[test]
    fn page_respects_limit_but_is_never_empty() {
        let tags: Vec<Tag> = (0..5).map(|_| Tag { key: "k".repeat(60).into(), value: "v".repeat(8).into() }).collect();
        assert_eq!(size(&tags[0]), 60 + 8 + 2 * FRAME_BYTES);
        assert_eq!(count_fitting(&tags, 300), 3);
        assert_eq!(count_fitting(&tags, 299), 2);
        assert_eq!(count_fitting(&tags, 1_000), 5);
        assert_eq!(count_fitting(&tags, 0), 1);
        assert_eq!(count_fitting::<Tag>(&[], 0), 0);
    }
}
