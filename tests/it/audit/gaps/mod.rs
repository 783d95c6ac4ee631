//! Every reader of the audit trail reports every kind of gap, and only for periods that overlap it.

mod causes;
mod readers;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use audit::GapCause;
use jiff::Timestamp;
use regex::Regex;
use testkit::provision::source_root;
use testkit::{WAIT_TIMEOUT, until};

use self::causes::Site;
use self::readers::{Period, READERS, has_trail_gap};

/// The files that use the trail's results without answering a question about a period.
const NOT_READERS: [&str; 9] = [
    "cli/src/commands/audit/coverage.rs",
    "cli/src/commands/audit/filter.rs",
    "cli/src/commands/audit/search.rs",
    "cli/src/commands/audit/sessions.rs",
    "cli/src/commands/iam/sessions/subject.rs",
    "console/src/pages/operations/audit/details.rs",
    "console/src/pages/operations/audit/filter.rs",
    "console/src/pages/operations/audit/sessions.rs",
    "server/src/audit/trail/replication.rs",
];

#[ignore = "cluster"]
#[test]
fn every_reader_reports_every_gap() {
    std::thread::scope(|scope| {
        for causes in GapCause::ALL.chunks(2) {
            scope.spawn(move || causes.iter().copied().for_each(check));
        }
    });
}

fn check(cause: GapCause) {
    let mut site = Site::with_gap(cause);
    let end = until(&format!("a gap from {cause:?}"), WAIT_TIMEOUT, || {
        let gaps = site.json("audit lookup --max-items 1")["gaps"].take();
        let gap = gaps.as_array().unwrap().iter().find(|gap| gap["cause"] == cause.name());
        Ok(gap.map(|gap| gap["until"].as_str().unwrap().parse::<Timestamp>().unwrap()))
    });
    // The shortest period is a second, and the gap's end is rounded down to one.
    let later = end.unwrap() + Duration::from_secs(3);
    until("the gap to be over", WAIT_TIMEOUT, || Ok((Timestamp::now() > later).then_some(()))).unwrap();
    site.create_subjects(Period::Later.subject());
    for (file, is_complete) in READERS {
        assert_eq!(is_complete(&site, Period::Overlapping), Some(false), "{file} misses {cause:?}");
        assert_ne!(is_complete(&site, Period::Later), Some(false), "{file} extends {cause:?}");
    }
    if site.supply_records() {
        let has_closed = || Ok((!has_trail_gap(&site.json("secret access early"))).then_some(()));
        until(&format!("{cause:?} to close"), WAIT_TIMEOUT, has_closed).unwrap();
        assert_eq!(site.json("secret access early")["readers"][0]["reads"], 1, "{cause:?}");
        site.json("audit verify");
    }
}

#[test]
fn every_reader_has_a_row() {
    let uses_trail =
        Regex::new(r"SearchEvents(Request|Response|Input)|Coverage::|current_gaps\(|\.verify_trail_with\(").unwrap();
    let root = source_root().join("crates");
    let mut files = BTreeSet::new();
    for name in ["commands/cli", "commands/cli-admin", "conclave", "node/console", "node/server"] {
        collect(&root.join(name).join("src"), &uses_trail, &mut files);
    }
    let known: Vec<&str> = READERS.iter().map(|(file, _)| *file).chain(NOT_READERS).collect();
    assert!(files.len() >= READERS.len());
    files.retain(|file| !known.iter().any(|known| file.ends_with(known)));
    assert!(files.is_empty(), "add these to the table: {files:?}");
}

fn collect(path: &Path, pattern: &Regex, files: &mut BTreeSet<String>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            collect(&entry.unwrap().path(), pattern, files);
        }
    } else if fs::read_to_string(path).is_ok_and(|text| pattern.is_match(&text)) {
        files.insert(path.display().to_string());
    }
}
