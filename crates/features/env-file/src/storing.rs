//! Reads a dotenv file whose values are to be stored, and which must therefore be complete by itself.

use std::collections::HashMap;
use std::rc::Rc;

use crate::ambiguity::Purpose;
use crate::expand::{MAX_EXPANDED_BYTES, Text};
use crate::parse::{Entry, ParseError, Problem, REFERENCE, read};

/// Parses a dotenv file and returns its variables in order. If a name is repeated, its last value wins. `${NAME}`
/// expands a variable from an earlier line.
///
/// # Errors
/// Reports the first assignment that is invalid, or on which Docker Compose, python-dotenv and Node's dotenv disagree.
pub fn parse(text: &str) -> Result<Vec<Entry>, ParseError> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut positions = HashMap::new();
    for entry in assignments(text)? {
        let position = *positions.entry(entry.name.clone()).or_insert(entries.len());
        match entries.get_mut(position) {
            Some(earlier) => *earlier = entry,
            None => entries.push(entry),
        }
    }
    Ok(entries)
}

/// Like [`parse`], but returns every assignment of a repeated name.
///
/// # Errors
/// Reports the first assignment that is invalid or ambiguous.
pub fn assignments(text: &str) -> Result<Vec<Entry>, ParseError> {
    let mut entries = read(text, Purpose::Import)?;
    let mut earlier = HashMap::new();
    let mut expanded_bytes = 0;
    for entry in &mut entries {
        let line = entry.line;
        let text = expand(entry, &earlier).map_err(|problem| ParseError { line, problem })?;
        expanded_bytes += text.value.len() - entry.value.len();
        if expanded_bytes > MAX_EXPANDED_BYTES {
            return Err(ParseError { line, problem: Problem::ExpansionTooLarge });
        }
        entry.value = text.value.clone();
        entry.expansions.clear();
        earlier.insert(entry.name.clone(), Rc::new(text));
    }
    Ok(entries)
}

/// Returns a warning if a value that is used as it is contains a reference. It follows the value's name in a sentence.
pub fn reference_warning(value: &str) -> Option<&'static str> {
    value.contains(REFERENCE).then_some(
        "contains conclave://, which programs get as text: a reference works only as a whole value in an env file, \
         where other lines can use it as ${NAME}",
    )
}

fn expand(entry: &Entry, earlier: &HashMap<String, Rc<Text>>) -> Result<Text, Problem> {
    let mut variables = Vec::new();
    for expansion in &entry.expansions {
        let variable = match earlier.get(&expansion.name) {
            Some(variable) if variable.value.starts_with(REFERENCE) && !expansion.is_alternative() => {
                return Err(Problem::ExpandedReference);
            }
            // A reference is not stored.
            None if entry.is_reference() => Rc::new(Text::new("unknown", false)),
            // Even with a default: the file's previous reader may have found the variable in its environment.
            None => return Err(Problem::Interpolation),
            Some(variable) => Rc::clone(variable),
        };
        variables.push(Some(variable));
    }
    entry.expand(&variables).map_err(|(_, problem)| problem)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Ambiguity;

    #[test]
    fn earlier_variables_expand_as_in_laravel_and_compose() {
        for (written, value) in [
            (r#""${APP_NAME} mail""#, "Corner Shop mail"),
            ("${APP_NAME}/${EMPTY}/${RAW}", "Corner Shop//${X}"),
            ("${EMPTY:-a}${EMPTY-b}${APP_NAME:+d}", "ad"),
            ("${APP_NAME:?required}", "Corner Shop"),
            ("${APP_NAME|urlencode}/${RAW | urlencode}", "Corner%20Shop/%24%7BX%7D"),
            ("pg://${EMPTY:-a%40b}:${APP_NAME}@db/${APP_NAME}", "pg://a%40b:Corner%20Shop@db/Corner Shop"),
            ("${APP_NAME|urlencode}\nA=pg://shop:${A}@db", "pg://shop:Corner%20Shop@db"),
        ] {
            let text = format!("APP_NAME=\"Corner Shop\"\nEMPTY=\nRAW='${{X}}'\nA={written}");
            assert_eq!(*parse(&text).unwrap()[3].value, value);
        }
    }

    #[test]
    fn incomplete_file_is_rejected() {
        for (text, problem) in [
            (&*format!("A=a\n{}", "A=${A}${A}\n".repeat(40)), Problem::ExpansionTooLarge),
            ("A=conclave://db\nB=pg://${A}", Problem::ExpandedReference),
            ("A=${PATH}\nPATH=later", Problem::Interpolation),
            ("A=${B:-b}", Problem::Interpolation),
            ("A=a\nB=$${A}", Problem::Interpolation),
            ("A=a\nB=${A|base64}", Problem::InvalidExpansion),
            ("A=p%40ss\nB=pg://shop:${A}@db", Ambiguity::Encoded.into()),
        ] {
            assert_eq!(parse(text).unwrap_err().problem, problem);
        }
    }
}
