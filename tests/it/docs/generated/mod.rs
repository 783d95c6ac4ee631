//! Generates the pages of the manual that the code already knows, and tests that the committed ones are current.
//!
//! Names and values come from the crates, and descriptions from their doc comments. The command line and the metrics
//! have their own tests, because they need the binary.

mod configuration;
mod contents;
mod limits;
mod source;
mod tables;

use std::{env, fs};

use testkit::provision::source_root;

const UPDATE: &str = "UPDATE_GOLDEN=1 cargo xtask test -p tests docs::generated";

/// A page's title and text.
type Page = (&'static str, String);
type Generator = fn() -> Page;

/// The contents come last, because they read the other pages' titles.
const PAGES: &[(&str, Generator)] = &[
    ("reference/generated/agent-keys.md", configuration::agent),
    ("reference/generated/audit-events.md", tables::system_events),
    ("reference/generated/chaos.md", tables::chaos),
    ("reference/generated/configuration-keys.md", configuration::node),
    ("reference/generated/errors.md", tables::errors),
    ("reference/generated/exit-codes.md", tables::exit_codes),
    ("reference/generated/health-checks.md", tables::health_checks),
    ("reference/generated/limits.md", limits::page),
    ("reference/generated/operations.md", tables::operations),
    ("README.md", contents::page),
];

#[test]
fn every_page_is_current() {
    let mut stale = Vec::new();
    for (name, generate) in PAGES {
        let path = source_root().join("deploy/docs").join(name);
        let (title, text) = generate();
        let page = format!("# {title}\n\n<!-- Generated. To update it, run: {UPDATE} -->\n\n{}\n", text.trim());
        if env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&path, &page).unwrap();
        }
        if fs::read_to_string(&path).unwrap() != page {
            stale.push(name);
        }
    }
    assert!(stale.is_empty(), "{stale:?} are out of date. Run `{UPDATE}`.");
}

fn table<const N: usize>(headings: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows: String = rows.into_iter().map(|cells| format!("| {} |\n", cells.join(" | "))).collect();
    format!("| {} |\n|{}\n{rows}", headings.join(" | "), "---|".repeat(N))
}

fn code(text: impl std::fmt::Display) -> String {
    format!("`{text}`")
}
