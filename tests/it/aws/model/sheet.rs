//! Renders the conformance sheets and compares them with the documentation.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use testkit::provision::source_root;

use super::botocore::{FieldPath, Model};
use super::checks::{Coverage, response_field_names};
use super::tables::{ErrorTest, Tables, reason};

/// Set this variable to rewrite the documentation section instead of comparing against it.
pub(super) const REWRITE_VARIABLE: &str = "CONCLAVE_REWRITE_CONFORMANCE";

/// Renders a sheet: one row per operation, and numbered reasons for everything that is not exercised.
pub(super) fn render(model: &Model, tables: &Tables, seen: &BTreeMap<String, Coverage>) -> String {
    let mut reasons = Reasons::default();
    let mut rows = String::new();
    for operation in model.operations() {
        let row = match seen.get(operation).filter(|seen| seen.served) {
            Some(_) => {
                let errors = model.errors(operation).into_iter().map(|error| {
                    let not = match tables.error_test(operation, error) {
                        Some(ErrorTest::Not(reason)) => Some(*reason),
                        _ => None,
                    };
                    (error.to_owned(), not)
                });
                let request =
                    displayed_fields(model.field_paths(model.request(operation)).iter().map(FieldPath::name), |name| {
                        let ignored = reason(tables.ignored, operation, name);
                        ignored.or_else(|| reason(tables.not_used, operation, name))
                    });
                let response = displayed_fields(response_field_names(model, operation), |name| {
                    reason(tables.not_shown, operation, name)
                });
                let cells = [reasons.cell(request), reasons.cell(response), reasons.cell(errors)];
                format!("| `{operation}` | {} |\n", cells.join(" | "))
            }
            None => {
                let why = tables.not_served.iter().find(|(listed, _)| *listed == operation).map(|(_, why)| *why);
                format!("| `{operation}` | Not supported. {} | | |\n", why.unwrap_or_default())
            }
        };
        rows.push_str(&row);
    }
    let mut sheet = "| Operation | Request fields | Response fields | Errors |\n|---|---|---|---|\n".to_owned() + &rows;
    if !reasons.0.is_empty() {
        sheet.push_str("\nReasons why items are not covered:\n\n");
        for (number, reason) in reasons.0.iter().enumerate() {
            sheet.push_str(&format!("{}. {reason}\n", number + 1));
        }
    }
    sheet
}

/// Reasons in order of first use.
#[derive(Default)]
struct Reasons(Vec<&'static str>);

impl Reasons {
    /// Renders a cell: the exercised entries, then the others with their reason numbers.
    fn cell(&mut self, entries: impl IntoIterator<Item = (String, Option<&'static str>)>) -> String {
        let mut exercised = Vec::new();
        let mut not = Vec::new();
        for (name, reason) in entries {
            match reason {
                None => exercised.push(format!("`{name}`")),
                Some(reason) => {
                    let known = self.0.iter().position(|known| *known == reason);
                    let number = known.unwrap_or_else(|| {
                        self.0.push(reason);
                        self.0.len() - 1
                    });
                    not.push(format!("`{name}` ({})", number + 1));
                }
            }
        }
        let not = (!not.is_empty()).then(|| format!("*not:* {}", not.join(" ")));
        let exercised = (!exercised.is_empty()).then(|| exercised.join(" "));
        exercised.into_iter().chain(not).collect::<Vec<_>>().join("<br>")
    }
}

/// Returns the top-level fields, plus any nested field that is not exercised although its parent is.
fn displayed_fields(
    names: impl IntoIterator<Item = String>,
    reason: impl Fn(&str) -> Option<&'static str>,
) -> Vec<(String, Option<&'static str>)> {
    let mut shown: Vec<(String, Option<&'static str>)> = Vec::new();
    for name in names {
        let why = reason(&name);
        let above = name.rsplit_once('.').map(|(above, _)| above);
        let is_new = shown.iter().all(|(known, _)| *known != name);
        if is_new && above.is_none_or(|above| why.is_some() && reason(above).is_none()) {
            shown.push((name, why));
        }
    }
    shown.sort_by(|(one, _), (other, _)| one.cmp(other));
    shown
}

/// Compares the documented section with `sheet`, or rewrites it on request. Returns a description of any mismatch.
pub(super) fn compare(tables: &Tables, sheet: &str) -> Option<String> {
    let begin = format!("<!-- {}: begin -->\n", tables.sheet);
    let end = format!("<!-- {}: end -->\n", tables.sheet);
    let path = path();
    let text = fs::read_to_string(&path).unwrap();
    let section = text.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?)));
    let Some((before, (committed, after))) = section else {
        return Some(format!("tests/conformance.md has no section between {begin:?} and {end:?}"));
    };
    let wanted = format!("\n{sheet}\n");
    if committed == wanted {
        return None;
    }
    if std::env::var_os(REWRITE_VARIABLE).is_some() {
        fs::write(&path, format!("{before}{begin}{wanted}{end}{after}")).unwrap();
        return None;
    }
    let old: Vec<&str> = committed.lines().collect();
    let new: Vec<&str> = wanted.lines().collect();
    let gone = old.iter().filter(|line| !new.contains(line)).map(|line| format!("- {line}"));
    let come = new.iter().filter(|line| !old.contains(line)).map(|line| format!("+ {line}"));
    let changes: Vec<String> = gone.chain(come).collect();
    Some(format!(
        "the {} in tests/conformance.md is out of date; regenerate it with \
         `{REWRITE_VARIABLE}=1 cargo xtask test --all aws::model`:\n{}",
        tables.sheet,
        changes.join("\n")
    ))
}

fn path() -> PathBuf {
    source_root().join("tests/conformance.md")
}
