//! Describes what a variable loses when its value is stored in a secret.

use crate::expand::Binding;
use crate::parse::{Entry, REFERENCE};

/// Maximum number of expansions that a warning shows.
const MAX_SHOWN: usize = 8;

/// Returns the warnings for storing the entry's value. Each follows the variable's name in a sentence.
pub fn storage_warnings(entry: &Entry) -> Vec<String> {
    let mut warnings: Vec<String> = entry.warning.iter().map(ToString::to_string).collect();
    if entry.is_reference() {
        return warnings;
    }
    warnings.extend(reference_warning(&entry.value).map(str::to_owned));
    if let Some(names) = expanded_names(entry, Binding::EarlierLine) {
        warnings.push(format!(
            "is stored with a copy of {names}, and will not follow changes. To keep it current, move line {} to an env \
             file for `conclave run --env-file`: {}",
            entry.line,
            outline(entry)
        ));
    }
    if let Some(names) = expanded_names(entry, Binding::Unset) {
        warnings.push(format!("is stored as if {names} were unset, because only earlier lines are expanded"));
    }
    warnings
}

/// Returns a warning if a value that is used as it is contains a reference. It follows the value's name in a sentence.
pub fn reference_warning(value: &str) -> Option<&'static str> {
    value.contains(REFERENCE).then_some(
        "contains conclave://, which programs get as text: a reference works only as a whole value in an env file, \
         where other lines can use it as ${NAME}",
    )
}

fn expanded_names(entry: &Entry, binding: Binding) -> Option<String> {
    let mut names = Vec::new();
    for expansion in entry.expansions.iter().filter(|expansion| expansion.binding == binding).take(MAX_SHOWN) {
        if !names.contains(&expansion.name.as_str()) {
            names.push(expansion.name.as_str());
        }
    }
    (!names.is_empty()).then(|| names.join(", "))
}

/// Returns the assignment without its literal text, which may be a secret too.
fn outline(entry: &Entry) -> String {
    let mut line = format!("{}=", entry.name);
    let mut end = 0;
    for expansion in entry.expansions.iter().filter(|it| it.binding == Binding::EarlierLine).take(MAX_SHOWN) {
        let gap = if expansion.range.start > end { "..." } else { "" };
        let filter = if expansion.encodes() { "|urlencode" } else { "" };
        line.extend([gap, "${", &expansion.name, filter, "}"]);
        end = expansion.range.end;
    }
    if end < entry.value.len() {
        line.push_str("...");
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last_warnings(text: &str) -> Vec<String> {
        storage_warnings(crate::parse(text).unwrap().last().unwrap())
    }

    #[test]
    fn flattened_value_is_shown_without_its_text() {
        let warnings = last_warnings("HOST=hunter1\nURL=pg://shop:hunter2@${HOST}/shop");
        assert!(warnings[0].ends_with("URL=...${HOST}..."), "{warnings:?}");
        assert!(!warnings[0].contains("hunter"), "{warnings:?}");
    }

    #[test]
    fn only_lossy_values_have_warnings() {
        for (text, count) in [("A=1\nB='${A}'", 0), ("A=conclave://db", 0), ("A=x:conclave://db", 1), ("A=${B:-b}", 1)]
        {
            assert_eq!(last_warnings(text).len(), count, "{text}");
        }
    }
}
