//! Holds the product to its list of permitted warnings.
//!
//! A command that knows that its result is wrong corrects it, or fails. A warning is only for a fact outside the command's
//! power, so each one needs a line in the list that says why.

use std::collections::BTreeMap;
use std::fs;

use crate::source_tree::source_files;
use crate::step::root;

const LIST: &str = "tests/golden/warnings.txt";
/// The ways to print a warning, or to collect one for a response or a report.
const CALLS: [&str; 7] =
    ["warn(", "(warn)", "\"warning: ", "warnings.push(", "warnings.extend(", ".warning(", "warning: Some("];

/// The number of warnings, by file and function.
type Sites = BTreeMap<(String, String), usize>;

#[test]
fn every_warning_is_permitted() {
    let found = found();
    let permitted = permitted();
    let lines_missing_from = |sites: &Sites, other: &Sites| -> Vec<String> {
        let missing = sites.iter().filter(|(site, count)| other.get(site) != Some(count));
        missing.map(|((file, function), count)| format!("{file} {function} {count}")).collect()
    };
    let new = lines_missing_from(&found, &permitted);
    assert!(new.is_empty(), "correct the result, or fail. If neither is possible, give the reason in {LIST}: {new:#?}");
    let gone = lines_missing_from(&permitted, &found);
    assert!(gone.is_empty(), "remove these from {LIST}: {gone:#?}");
}

fn permitted() -> Sites {
    let list = fs::read_to_string(root().join(LIST)).unwrap();
    let mut sites = Sites::new();
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (site, _reason) = line.split_once(": ").unwrap_or_else(|| panic!("no reason in {LIST}: {line}"));
        let [file, function, count] = site.split(' ').collect::<Vec<_>>()[..] else { panic!("invalid line: {line}") };
        sites.insert((file.to_owned(), function.to_owned()), count.parse().unwrap());
    }
    sites
}

fn found() -> Sites {
    let mut sites = Sites::new();
    for path in source_files().unwrap() {
        let Some(file) = path.to_str().and_then(|path| path.strip_prefix("crates/")) else { continue };
        if path.extension() != Some("rs".as_ref()) || file.starts_with("tools/") || file.contains("test") {
            continue;
        }
        let source = fs::read_to_string(root().join(&path)).unwrap();
        let mut function = "";
        for line in source.lines().map(str::trim_start).take_while(|line| *line != "mod tests {") {
            if line.starts_with("//") || line.starts_with('#') {
                continue;
            }
            if let Some((_, signature)) = line.split_once("fn ") {
                function = signature.split(['(', '<']).next().unwrap_or_default();
            } else if CALLS.iter().any(|call| line.contains(call)) {
                *sites.entry((file.to_owned(), function.to_owned())).or_default() += 1;
            }
        }
    }
    sites
}
