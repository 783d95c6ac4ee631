//! Compares measurements with the golden file, within a tolerance.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

const FILE: &str = "tests/golden/cost.txt";
const HEADER: &str = "# The cost of each operation, for 256-byte values. See crates/node/service/src/tests/cost/.\n";
const UPDATE: &str = "UPDATE_GOLDEN=1 cargo xtask test -p service cost::";
const TOLERANCE_PERCENT: f64 = 5.0;

/// Fails if a value differs from the golden file in either direction. `UPDATE_GOLDEN=1` rewrites the file.
pub(super) fn assert_matches(rows: &[(String, f64)]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(FILE);
    if env::var_os("UPDATE_GOLDEN").is_some() {
        let lines: String = rows.iter().map(|(name, value)| format!("{name} = {value:.2}\n")).collect();
        fs::write(&path, format!("{HEADER}{lines}")).unwrap();
    }
    let changes = changes(&fs::read_to_string(&path).unwrap(), rows);
    assert!(
        changes.is_empty(),
        "these costs differ from {FILE} by more than {TOLERANCE_PERCENT}%:\n{}\n\
         If that is intended, run `{UPDATE}`, and give the reason in the commit message.",
        changes.join("\n")
    );
}

pub(super) fn is_within_tolerance(expected: f64, value: f64) -> bool {
    100.0 * (value - expected).abs() <= TOLERANCE_PERCENT * expected
}

/// Describes each row that is outside the tolerance, or is missing on either side.
fn changes(golden: &str, rows: &[(String, f64)]) -> Vec<String> {
    let pairs = golden.lines().filter_map(|line| line.split_once(" = "));
    let mut recorded: BTreeMap<&str, f64> = pairs.map(|(name, value)| (name, value.parse().unwrap())).collect();
    let mut changes = Vec::new();
    for (name, value) in rows {
        let Some(expected) = recorded.remove(name.as_str()) else {
            changes.push(format!("{name}: {value:.2}, which is not in the file"));
            continue;
        };
        if !is_within_tolerance(expected, *value) {
            let percent = 100.0 * (value - expected) / expected;
            changes.push(format!("{name}: {expected:.2} -> {value:.2} ({percent:+.1}%)"));
        }
    }
    changes.extend(recorded.into_keys().map(|name| format!("{name}: no longer measured")));
    changes
}

#[test]
fn tolerance_applies_in_both_directions() {
    let rows = [("near", 104.0), ("more", 106.0), ("less", 94.0), ("new", 1.0)];
    let rows = rows.map(|(name, value)| (name.to_owned(), value));
    assert_eq!(
        changes("# Comment\nnear = 100\nmore = 100\nless = 100\nold = 1\n", &rows),
        [
            "more: 100.00 -> 106.00 (+6.0%)",
            "less: 100.00 -> 94.00 (-6.0%)",
            "new: 1.00, which is not in the file",
            "old: no longer measured",
        ]
    );
}
