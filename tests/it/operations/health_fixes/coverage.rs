//! Compares the commands in the source of the health checks with those that the tests follow.

use std::fs;
use std::path::Path;

use regex::Regex;
use testkit::provision::source_root;

/// The findings that no test follows: the check's file, the command, and the reason.
const UNTESTED: &[(&str, &str, &str)] = &[
    ("audit", "conclave audit lookup --all-accounts --event AuditEviction", "the smallest trail takes minutes to fill"),
    ("audit", "conclave audit lookup --all-accounts --event AuditEviction", "past evictions cannot be undone"),
    ("audit", "conclave audit verify", "it locates lost or modified records, which no command brings back"),
    ("audit_retention", "conclave cluster config set audit.max_bytes={}", "a forecast needs days of records"),
    ("availability", "conclave cluster remove-node {}", "a node must die while it is joining or leaving"),
    ("durability", "conclave cluster recover", "the `quorum` finding leads to the same procedure"),
    (
        "history",
        "conclave audit lookup --all-accounts --abandoned --since {} --until {}",
        "it lasts 14 days; `takeover` runs it",
    ),
    ("keyfile", "conclave operator protect-keyfile", "it needs systemd and a TPM; `check-dist boot` follows it"),
    ("replication", "conclave cluster digest", "only a bug makes states differ"),
    ("replication", "conclave cluster replace-node {} --host {}", "only a bug makes one node's state differ"),
    ("resources", "conclave cluster config set keys.retire_barrier_terms=true", "it takes hundreds of key rotations"),
    ("sealed", "conclave operator seal-status", "the command line replaces this advice with the reason"),
];

#[test]
fn every_printed_command_is_followed_by_a_test() {
    let tests: String = sources(&source_root().join("tests/it")).into_iter().map(|(_, text)| text).collect();
    let call = Regex::new(r#"\.printed\(\s*"(\w+)",\s*"([^"]+)""#).unwrap();
    let followed = call.captures_iter(&tests).map(|found| found.extract().1);
    let covered: Vec<[&str; 2]> = followed.chain(UNTESTED.iter().map(|(file, command, _)| [*file, *command])).collect();

    let mut missing = Vec::new();
    for (file, code) in checks() {
        // `mod.rs` builds commands for the other files.
        let own: Vec<&str> = covered.iter().filter(|[of, _]| *of == file || file == "mod").map(|[_, it]| *it).collect();
        missing
            .extend(commands(&code).iter().filter(|it| !own.contains(&it.as_str())).map(|it| format!("{file}: {it}")));
        if code.matches(".run(").count() > own.len() {
            missing.push(format!("{file}: more findings print a command than tests follow one"));
        }
    }
    assert!(missing.is_empty(), "follow these with `support::health::Finding::printed`: {missing:#?}");
}

#[test]
fn commands_are_found_in_literals_and_in_advice() {
    let code = r#"f("Try `conclave a {id}` first").run(format!("systemctl b {}", c))"#;
    assert_eq!(commands(code), ["conclave a {}", "systemctl b {}"]);
}

/// Returns every command that a finding can print, with `{}` for each variable part.
pub(crate) fn printed_commands() -> Vec<String> {
    checks().flat_map(|(_, code)| commands(&code)).collect()
}

/// Returns the stem of each check's file, and its code on one line, without tests and comments.
fn checks() -> impl Iterator<Item = (String, String)> {
    sources(&source_root().join("crates/features/health/src/checks")).into_iter().map(|(file, text)| {
        let lines = text.split("\nmod tests {").next().unwrap().lines().filter(|it| !it.trim_start().starts_with("//"));
        (file, lines.map(|line| line.trim_start().trim_end_matches('\\')).collect())
    })
}

fn commands(code: &str) -> Vec<String> {
    let command = Regex::new(r#"["`]((?:conclave|aws|[a-z]+ctl) [^"`]+)"#).unwrap();
    let argument = Regex::new(r"\{[^}]*\}").unwrap();
    command.captures_iter(code).map(|found| argument.replace_all(&found[1], "{}").into_owned()).collect()
}

/// Returns the stem and the text of every Rust file under `path`.
fn sources(path: &Path) -> Vec<(String, String)> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| sources(&entry.unwrap().path())).collect();
    }
    let stem = path.file_name().unwrap().to_str().unwrap().strip_suffix(".rs");
    Vec::from_iter(stem.map(|stem| (stem.to_owned(), fs::read_to_string(path).unwrap())))
}
