//! The state machine gains no English rejections, because a replicated sentence can never be reworded.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The number of sentences that each file builds. They are frozen, so these numbers never change.
const FROZEN: [(&str, usize); 10] = [
    ("apply.rs", 1),
    ("cluster/joins.rs", 2),
    ("cluster/regions.rs", 1),
    ("cluster/storage_quota.rs", 1),
    ("cluster/time_repair.rs", 1),
    ("iam/apply.rs", 1),
    ("iam/sso.rs", 3),
    ("refusals.rs", 17),
    ("rotation/rotator.rs", 2),
    ("versioned_errors.rs", 29),
];

#[test]
fn new_rejections_are_typed() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = BTreeMap::new();
    count_sentences(&source, &source, &mut found);

    let frozen = BTreeMap::from(FROZEN.map(|(file, count)| (file.to_owned(), count)));
    assert_eq!(found, frozen, "return a typed `Refusal` instead of an `ApiError`, and word it in `service`");
}

fn count_sentences(root: &Path, path: &Path, found: &mut BTreeMap<String, usize>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            count_sentences(root, &entry.unwrap().path(), found);
        }
        return;
    }
    let code = fs::read_to_string(path).unwrap();
    let count = code.matches("ApiError::").count() + code.matches("self.error(").count();
    if count > 0 {
        found.insert(path.strip_prefix(root).unwrap().display().to_string(), count);
    }
}
