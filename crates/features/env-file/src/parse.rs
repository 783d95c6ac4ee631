//! The dotenv parser.

use std::fmt;

use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

use crate::ambiguity::{Ambiguity, Checks, Purpose, check_padding};
use crate::expand::Expansion;
use crate::foreign::foreign_value;

/// Maximum number of assignments and `${...}` in a file for a program. Each takes far more memory than its text.
pub const MAX_ITEMS: usize = 100_000;
/// The same for a file to import, in which each assignment can become a secret.
const MAX_IMPORTED_ITEMS: usize = types::limits::SECRETS_PER_REGION;
pub(crate) const REFERENCE: &str = "conclave://";
pub(crate) const BLANKS: [char; 3] = [' ', '\t', '\r'];
/// Quotation marks that word processors substitute, or that only some dotenv readers recognize.
const FOREIGN_QUOTES: [char; 9] = ['`', '“', '”', '„', '‘', '’', '‚', '«', '»'];

/// A variable in a dotenv file.
pub struct Entry {
    /// The name, which consists of ASCII letters, digits, `_`, `.` and `-`.
    pub name: String,
    /// The value, without quotes, escapes and `expansions`.
    pub value: Zeroizing<String>,
    /// The line on which the assignment starts, counting from 1.
    pub line: usize,
    /// The `${...}` that have not been expanded, in order.
    pub expansions: Vec<Expansion>,
}

impl Entry {
    /// Returns whether the value names a secret instead of being one.
    pub fn is_reference(&self) -> bool {
        self.value.starts_with(REFERENCE) && self.expansions.iter().all(|it| it.position >= REFERENCE.len())
    }

    /// Returns how much the entry counts toward [`MAX_ITEMS`].
    pub const fn items(&self) -> usize {
        1 + self.expansions.len()
    }
}

#[derive(Default)]
struct Value {
    literal: Zeroizing<String>,
    expansions: Vec<Expansion>,
}

impl Value {
    /// Records the expansion at the start of `text`, which follows a `${`, and returns the text after it.
    fn push_expansion<'t>(&mut self, text: &'t str, checks: Checks) -> Result<&'t str, Problem> {
        check_items(self.expansions.len(), checks.purpose)?;
        let (expansion, rest) = Expansion::parse(text, self.literal.len(), checks.purpose)?;
        self.expansions.push(expansion);
        Ok(rest)
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry").field("line", &self.line).finish_non_exhaustive()
    }
}

/// An invalid or ambiguous assignment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {problem}")]
pub struct ParseError {
    /// The line on which the assignment starts, counting from 1.
    pub line: usize,
    /// The cause.
    pub problem: Problem,
}

/// The cause of a [`ParseError`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error(transparent)]
    Ambiguous(#[from] Ambiguity),
    #[error("sets {name} to {what} rather than a value: decrypt or resolve it with that tool first")]
    Foreign { name: String, what: &'static str },
    #[error("is not NAME=VALUE: start comments with #, and quote values that span several lines")]
    NotAnAssignment,
    #[error("has an invalid name: use only ASCII letters, digits, `_`, `.` and `-`")]
    InvalidName,
    #[error("opens a quote that is never closed")]
    UnclosedQuote,
    #[error("has text after the closing quote: check for a missing or unescaped quote")]
    TextAfterQuote,
    #[error("has a value in typographic quotes or backticks: use ' or \"")]
    ForeignQuote,
    #[error("has an invisible character (U+{:04X}): remove it, or quote the value to keep it", u32::from(*.0))]
    Invisible(char),
    #[error(
        "has a ${{...}} that is not a variable from an earlier line: set it there, or use single quotes for literal text"
    )]
    Interpolation,
    #[error(
        "has a ${{...}} that is not ${{NAME}}, ${{NAME|urlencode}} or ${{NAME:-default}}: use single quotes for literal text"
    )]
    InvalidExpansion,
    #[error("expands a variable that refers to a secret: keep that line in a file for `conclave run --env-file`")]
    ExpandedReference,
    #[error("expands variables to more than 1 MiB")]
    ExpansionTooLarge,
    #[error("exceeds the limit of {0} assignments and ${{...}} in one file")]
    TooManyItems(usize),
    #[error(
        "has a # after a reference, which would start a comment: write conclave://NAME#KEY as one word, or put a space after the #"
    )]
    DetachedKey,
    #[error("has a NUL character, which suggests UTF-16: save the file as UTF-8")]
    Nul,
}

/// Parses a dotenv file for a program, and returns every assignment. The caller expands them, with [`Entry::expand`].
///
/// * A byte-order mark, `export`, comments, and spaces around names and values are ignored. Lines end with LF, CRLF or
///   CR.
/// * In an unquoted value, `#` starts a comment only after a space.
/// * Single quotes preserve everything. Double quotes recognize `\n`, `\r`, `\t`, `\"`, `\\`, `\$` and an escaped
///   backtick. Both can span lines.
/// * `${NAME}` outside single quotes is an expansion. Nothing is executed.
///
/// # Errors
/// Reports the first assignment that is invalid, or that a shell would read differently.
pub fn deferred(text: &str) -> Result<Vec<Entry>, ParseError> {
    read(text, Purpose::Run)
}

pub(crate) fn read(text: &str, purpose: Purpose) -> Result<Vec<Entry>, ParseError> {
    let text = Zeroizing::new(text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n"));
    let mut rest = text.as_str();
    let mut line = 1;
    let mut entries = Vec::new();
    let mut items = 0;
    while !rest.is_empty() {
        let start = rest;
        let parsed = statement(&mut rest, purpose);
        let consumed = &start[..start.len() - rest.len()];
        let parsed = if consumed.contains('\0') { Err(Problem::Nul) } else { parsed };
        if let Some((name, Value { literal, expansions })) = parsed.map_err(|problem| ParseError { line, problem })? {
            let entry = Entry { name: name.to_owned(), value: literal, line, expansions };
            check_content(&entry, entries.last()).map_err(|problem| ParseError { line, problem })?;
            items += entry.items();
            check_items(items, purpose).map_err(|problem| ParseError { line, problem })?;
            entries.push(entry);
        }
        line += consumed.matches('\n').count();
    }
    Ok(entries)
}

const fn check_items(items: usize, purpose: Purpose) -> Result<(), Problem> {
    let limit = match purpose {
        Purpose::Run => MAX_ITEMS,
        Purpose::Import => MAX_IMPORTED_ITEMS,
    };
    if items > limit { Err(Problem::TooManyItems(limit)) } else { Ok(()) }
}

/// Rejects a value that is probably not the real one, however it is quoted.
fn check_content(entry: &Entry, previous: Option<&Entry>) -> Result<(), Problem> {
    if let Some(what) = foreign_value(&entry.value) {
        return Err(Problem::Foreign { name: entry.name.clone(), what });
    }
    if !entry.is_reference() && entry.value.contains(REFERENCE) {
        return Err(Ambiguity::EmbeddedReference.into());
    }
    if entry.expansions.is_empty() {
        check_padding(&entry.name, &entry.value, previous.map_or("", |previous| &previous.value))?;
    }
    Ok(())
}

/// Returns whether `text` contains `${...}`, which many dotenv readers replace with a variable.
pub(crate) fn has_interpolation(text: &str) -> bool {
    text.split_once("${").is_some_and(|(_, rest)| rest.contains('}'))
}

/// Consumes an assignment, a comment or a blank line.
fn statement<'t>(rest: &mut &'t str, purpose: Purpose) -> Result<Option<(&'t str, Value)>, Problem> {
    // Concatenated files can have a byte-order mark on any line.
    let start = strip_byte_order_mark(rest);
    *rest = start;
    let line = take_line(rest);
    if is_blank_or_comment(line) {
        return Ok(None);
    }
    let (left, unquoted) = line.split_once('=').ok_or(Problem::NotAnAssignment)?;
    let name = name(left)?;
    let checks = Checks::new(purpose, left, name);
    let right = start[left.len() + 1..].trim_start_matches(BLANKS);
    let (value, after) = match right.split_at_checked(1) {
        Some(("'", quoted)) => single_quoted(quoted, checks)?,
        Some(("\"", quoted)) => double_quoted(quoted, checks)?,
        Some(("`", _)) if unquoted.matches('`').count() > 1 => return Err(Ambiguity::Command.into()),
        _ => return Ok(Some((name, bare(unquoted, checks)?))),
    };
    *rest = after;
    let trailer = take_line(rest);
    check_reference(&value.literal, trailer)?;
    checks.around_quotes(unquoted, trailer)?;
    if is_blank_or_comment(trailer) { Ok(Some((name, value))) } else { Err(Problem::TextAfterQuote) }
}

/// Rejects `conclave://NAME #KEY`, which would refer to the whole secret instead of one key.
fn check_reference(value: &str, comment: &str) -> Result<(), Problem> {
    let is_key = comment.trim().strip_prefix('#').is_some_and(|text| text.starts_with(|c: char| !c.is_whitespace()));
    if is_key && value.starts_with(REFERENCE) && !value.contains('#') { Err(Problem::DetachedKey) } else { Ok(()) }
}

fn take_line<'t>(rest: &mut &'t str) -> &'t str {
    let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
    *rest = after;
    line
}

fn is_blank_or_comment(text: &str) -> bool {
    let text = text.trim();
    // After a lone CR, an editor may display a new line, which the comment would swallow.
    text.is_empty() || text.starts_with('#') && !text.contains('\r')
}

fn name(text: &str) -> Result<&str, Problem> {
    let text = text.trim_matches(BLANKS);
    let exported = text.strip_prefix("export").filter(|name| name.starts_with(BLANKS));
    let name = exported.unwrap_or(text).trim_start_matches(BLANKS);
    let is_valid = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    if is_valid { Ok(name) } else { Err(Problem::InvalidName) }
}

fn bare(text: &str, checks: Checks) -> Result<Value, Problem> {
    let comment = text.match_indices('#').map(|(at, _)| at).find(|at| text[..*at].ends_with(char::is_whitespace));
    let (uncommented, comment) = text.split_at(comment.unwrap_or(text.len()));
    let value = uncommented.trim_matches(BLANKS);
    check_reference(value, comment)?;
    let is_invisible = |c: &char| c.is_whitespace() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    let at_edge = value.chars().take(1).chain(value.chars().next_back()).find(is_invisible);
    if let Some(c) = at_edge.or_else(|| text.trim_end().chars().find(|c| c.is_control() && *c != '\t')) {
        return Err(Problem::Invisible(c));
    }
    if value.strip_prefix(FOREIGN_QUOTES).is_some() && text.matches(FOREIGN_QUOTES).count() > 1 {
        return Err(Problem::ForeignQuote);
    }
    let mut parsed = Value::default();
    let mut rest = value;
    while let Some((before, variable)) = rest.split_once("${").filter(|_| has_interpolation(rest)) {
        if before.ends_with(['\\', '$']) {
            return Err(Problem::Interpolation);
        }
        parsed.literal.push_str(before);
        rest = parsed.push_expansion(variable, checks)?;
    }
    if rest.contains("${") && checks.purpose == Purpose::Run {
        return Err(Problem::InvalidExpansion);
    }
    parsed.literal.push_str(rest);
    checks.unquoted(uncommented, &parsed.literal)?;
    Ok(parsed)
}

/// Returns the value and the text after the closing quote. Accepts the shell's spelling of a single quote, `'\''`.
fn single_quoted(text: &str, checks: Checks) -> Result<(Value, &str), Problem> {
    let mut rest = text;
    loop {
        let (_, after) = rest.split_once('\'').ok_or(Problem::UnclosedQuote)?;
        match after.strip_prefix("\\''") {
            Some(more) => rest = more,
            None => {
                let inside = &text[..text.len() - after.len() - 1];
                if inside.ends_with('\\') && !is_blank_or_comment(after.split('\n').next().unwrap_or_default()) {
                    return python_quoted(text);
                }
                checks.single_quoted(inside)?;
                return Ok((Value { literal: inside.replace("'\\''", "'").into(), expansions: Vec::new() }, after));
            }
        }
    }
}

/// Reads single quotes in which `\'` and `\\` are escapes, as python-dotenv writes them.
fn python_quoted(text: &str) -> Result<(Value, &str), Problem> {
    let mut value = Value::default();
    let mut chars = text.chars();
    loop {
        match chars.next().ok_or(Problem::TextAfterQuote)? {
            '\'' => return Ok((value, chars.as_str())),
            '\\' if chars.as_str().starts_with(['\'', '\\']) => value.literal.extend(chars.next()),
            c => value.literal.push(c),
        }
    }
}

/// Returns the value and the text after the closing quote.
fn double_quoted(text: &str, checks: Checks) -> Result<(Value, &str), Problem> {
    let mut value = Value::default();
    let mut chars = text.chars();
    loop {
        match chars.next().ok_or(Problem::UnclosedQuote)? {
            '"' => return Ok((value, chars.as_str())),
            '$' if chars.as_str().starts_with('{') => {
                chars = value.push_expansion(&chars.as_str()[1..], checks)?.chars()
            }
            '$' if chars.as_str().starts_with("${") => return Err(Problem::Interpolation),
            '$' => {
                checks.dollar(chars.as_str())?;
                value.literal.push('$');
            }
            '`' => {
                checks.backtick(chars.as_str())?;
                value.literal.push('`');
            }
            '\\' => {
                let escaped = chars.next().ok_or(Problem::UnclosedQuote)?;
                checks.escape(escaped, text)?;
                match escaped {
                    'n' => value.literal.push('\n'),
                    'r' => value.literal.push('\r'),
                    't' => value.literal.push('\t'),
                    '"' | '\\' | '$' | '`' => value.literal.push(escaped),
                    other => value.literal.extend(['\\', other]),
                }
            }
            c => value.literal.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::parse;

    fn pairs(text: &str) -> Vec<String> {
        parse(text).unwrap().iter().map(|entry| format!("{}={}", entry.name, *entry.value)).collect()
    }

    #[test]
    fn comments_spaces_and_quotes_are_not_part_of_the_value() {
        for line in ["A=s3cret # prod", "A=\"s3cret\" # prod", "A = s3cret", "A=\"s3cret\" ", "\texport  A= 's3cret'#"]
        {
            assert_eq!(pairs(line), ["A=s3cret"], "{line}");
        }
    }

    #[test]
    fn special_characters_are_preserved() {
        for (written, value) in [
            ("'a#b=c'", "a#b=c"),
            (r"'it\'s'", "it's"),
            (r"'C:\' # it's a drive", r"C:\"),
            ("conclave://db # whole secret", "conclave://db"),
            ("conclave://db#user #comment", "conclave://db#user"),
            (" # comment", ""),
            ("'$HOME $(id)'", "$HOME $(id)"),
            (r"C:\new", r"C:\new"),
            (r"' a # \n ${B} '", r" a # \n ${B} "),
            (r"'it'\''s'", "it's"),
            (r#""a\n\"\\\${B}\d""#, "a\n\"\\${B}\\d"),
            ("ü", "ü"),
        ] {
            assert_eq!(pairs(&format!("A={written}\nexport=1")), [format!("A={value}"), "export=1".to_owned()]);
        }
    }

    #[test]
    fn line_endings_and_byte_order_marks_make_no_difference() {
        let text = "# one\nA=0\n\nKEY=\"a\n# b\nC=c\"\nA=1\n";
        for variant in
            [text.to_owned(), text.replace('\n', "\r\n"), text.replace('\n', "\r"), format!("\u{feff}{text}")]
        {
            assert_eq!(pairs(&variant), ["A=1", "KEY=a\n# b\nC=c"]);
        }
    }

    #[test]
    fn errors_name_the_line_but_not_the_value() {
        for (line, problem) in [
            ("hunter2", Problem::NotAnAssignment),
            ("A=op://hunter2/db/pw", Problem::Foreign { name: "A".to_owned(), what: "a 1Password reference" }),
            ("A: hunter2", Problem::NotAnAssignment),
            ("set A=hunter2", Problem::InvalidName),
            ("=hunter2", Problem::InvalidName),
            ("# a\rA=hunter2", Problem::InvalidName),
            ("A='hunter2", Problem::UnclosedQuote),
            ("A=\"hunter2\nB=\"b\"", Problem::TextAfterQuote),
            ("A=“hunter2”", Problem::ForeignQuote),
            ("A=\u{a0}hunter2", Problem::Invisible('\u{a0}')),
            ("A=hunter2\rB=b", Problem::Invisible('\r')),
            ("A=hunter2${B}", Problem::Interpolation),
            ("A=\"hunter2${B}\"", Problem::Interpolation),
            ("A='hunter2\0'", Problem::Nul),
            ("A=conclave://db #user", Problem::DetachedKey),
            ("A='conclave://db'#user", Problem::DetachedKey),
        ] {
            let error = parse(&format!("X='two\nlines'\n{line}\n")).unwrap_err();
            assert_eq!(error, ParseError { line: 3, problem }, "{line}");
            assert!(!error.to_string().contains("hunter2"));
        }
    }

    #[test]
    fn assignments_and_expansions_are_limited() {
        assert_eq!(deferred(&"A=\n".repeat(MAX_ITEMS)).unwrap().len(), MAX_ITEMS);
        for (text, line) in [
            ("A=\n".repeat(2 * MAX_ITEMS), MAX_ITEMS + 1),
            ("A=${A}\n".repeat(MAX_ITEMS), MAX_ITEMS / 2 + 1),
            (format!("A=\"{}", "${A}".repeat(2 * MAX_ITEMS)), 1),
        ] {
            assert_eq!(deferred(&text).unwrap_err(), ParseError { line, problem: Problem::TooManyItems(MAX_ITEMS) });
        }
        let error = parse(&format!("A={}", "${A}".repeat(2 * MAX_IMPORTED_ITEMS))).unwrap_err();
        assert_eq!(error.problem, Problem::TooManyItems(MAX_IMPORTED_ITEMS));
    }

    proptest! {
        #[test]
        fn no_input_panics(text in "(A=|export |[ \t\r\n#='\"\\\\${}aü\u{feff}]){0,30}") {
            let _any = (parse(&text), deferred(&text));
        }
    }
}
