//! The dotenv parser.

use std::collections::HashMap;
use std::fmt;

use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

use crate::expand::{Expansion, Variables};
use crate::foreign::foreign_value;

pub(crate) const REFERENCE: &str = "conclave://";
const BLANKS: [char; 3] = [' ', '\t', '\r'];
/// Characters that end or quote a word in a shell.
const SHELL_SYNTAX: [char; 12] = [' ', '\t', ';', '&', '|', '<', '>', '(', ')', '\'', '"', '`'];
/// Quotation marks that word processors substitute, or that only some dotenv readers recognize.
const FOREIGN_QUOTES: [char; 9] = ['`', '“', '”', '„', '‘', '’', '‚', '«', '»'];

/// A variable in a dotenv file.
pub struct Entry {
    /// The name, which consists of ASCII letters, digits, `_`, `.` and `-`.
    pub name: String,
    /// The value, without quotes and escapes.
    pub value: Zeroizing<String>,
    /// The line on which the assignment starts, counting from 1.
    pub line: usize,
    pub warning: Option<Warning>,
    /// The `${...}` in the value, in order.
    pub expansions: Vec<Expansion>,
}

impl Entry {
    /// Returns whether the value names a secret instead of being one.
    pub fn is_reference(&self) -> bool {
        self.value.starts_with(REFERENCE)
    }
}

/// Why the file's previous reader may have produced another value. Follows the variable's name in a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Warning {
    #[error("looks like {0} rather than a value: decrypt or resolve it with that tool first")]
    Foreign(&'static str),
    #[error("has a $ that is kept, but that other tools expand: write ${{NAME}} to expand it, or use single quotes")]
    Dollar,
    #[error("has a backslash that is kept, but that other tools read as an escape: check the value")]
    Backslash,
    #[error("has a # that is kept, but that starts a comment in other tools: quote the value")]
    Hash,
    #[error("is the text between its backticks, which a shell would run instead: use ' or \"")]
    Backticks,
    #[error("includes the other assignments on its line: put each on its own line, or quote the value")]
    SeveralAssignments,
    #[error("has spaces, quotes or operators that are kept, but that a shell would interpret: quote the whole value")]
    ShellSyntax,
    #[error("has backticks that are kept, but whose content a shell would run: use single quotes")]
    Command,
    #[error("has \\n, \\r or \\t, which becomes a control character, but which a shell would keep: check the value")]
    Escape,
    #[error("ends at its closing quote, but a shell would include the # after it: put a space before a comment")]
    AttachedComment,
    #[error("has a space after the =, so a shell would leave it empty: remove the space")]
    LeadingSpace,
    #[error("looks like the end of a base64 value from the line before: quote a value that spans several lines")]
    Wrapped,
    #[error("has |urlencode after an operator, where it is only text: apply the default on an earlier line")]
    IgnoredFilter,
}

/// What the text before the `=` reveals about a line's intended reader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// The line starts with `export`.
    Shell,
    /// No shell would take the line for an assignment.
    Dotenv,
    Either,
}

impl Dialect {
    fn of(left: &str, name: &str) -> Self {
        if left.trim_matches(BLANKS) != name {
            Self::Shell
        } else if left.ends_with(BLANKS) || !crate::name::is_valid(name) {
            Self::Dotenv
        } else {
            Self::Either
        }
    }
}

type Value = (Zeroizing<String>, Option<Warning>);

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry").field("line", &self.line).finish_non_exhaustive()
    }
}

/// An invalid or ambiguous assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {problem}")]
pub struct ParseError {
    /// The line on which the assignment starts, counting from 1.
    pub line: usize,
    /// The cause.
    pub problem: Problem,
}

/// The cause of a [`ParseError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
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
    #[error(
        "has a # after a reference, which would start a comment: write conclave://NAME#KEY as one word, or put a space after the #"
    )]
    DetachedKey,
    #[error("has a NUL character, which suggests UTF-16: save the file as UTF-8")]
    Nul,
}

/// Parses a dotenv file and returns its variables in order. If a name is repeated, its last value wins.
///
/// * A byte-order mark, `export`, comments, and spaces around names and values are ignored. Lines end with LF, CRLF or
///   CR.
/// * In an unquoted value, `#` starts a comment only after a space.
/// * Single quotes preserve everything. Double quotes recognize `\n`, `\r`, `\t`, `\"`, `\\`, `\$` and an escaped
///   backtick. Both can span lines.
/// * `${NAME}` outside single quotes expands a variable from an earlier line, and `${NAME|urlencode}` percent-encodes
///   it. Nothing is executed.
///
/// # Errors
/// Reports the first assignment that is invalid or ambiguous.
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
    read(text, Variables::default())
}

/// Like [`assignments`], but leaves the variables that come from secrets or from outside the file to the caller.
///
/// # Errors
/// Reports the first assignment that is invalid or ambiguous.
pub fn deferred(text: &str) -> Result<Vec<Entry>, ParseError> {
    read(text, Variables::deferring())
}

fn read(text: &str, mut variables: Variables) -> Result<Vec<Entry>, ParseError> {
    let text = Zeroizing::new(text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n"));
    let mut rest = text.as_str();
    let mut line = 1;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let start = rest;
        let parsed = statement(&mut rest, &mut variables);
        let consumed = &start[..start.len() - rest.len()];
        let parsed = if consumed.contains('\0') { Err(Problem::Nul) } else { parsed };
        if let Some((name, (value, warning))) = parsed.map_err(|problem| ParseError { line, problem })? {
            let expansions = variables.set(name, &value);
            let warning = foreign_value(&value).map(Warning::Foreign).or(warning);
            let is_wrapped = expansions.is_empty() && is_padded_base64(name, &value);
            let warning = warning.or(is_wrapped.then_some(Warning::Wrapped));
            let has_ignored_filter = expansions.iter().any(Expansion::has_ignored_filter);
            let warning = warning.or(has_ignored_filter.then_some(Warning::IgnoredFilter));
            entries.push(Entry { name: name.to_owned(), value, line, warning, expansions });
        }
        line += consumed.matches('\n').count();
    }
    Ok(entries)
}

fn is_padded_base64(name: &str, value: &str) -> bool {
    let is_random = name.len() >= 16 && name.contains(char::is_lowercase) && name.contains(char::is_numeric);
    name.chars().all(char::is_alphanumeric) && (value == "=" && name.len() > 1 || value.is_empty() && is_random)
}

/// Returns whether `text` contains `${...}`, which many dotenv readers replace with a variable.
pub(crate) fn has_interpolation(text: &str) -> bool {
    text.split_once("${").is_some_and(|(_, rest)| rest.contains('}'))
}

/// Consumes an assignment, a comment or a blank line.
fn statement<'t>(rest: &mut &'t str, variables: &mut Variables) -> Result<Option<(&'t str, Value)>, Problem> {
    // Concatenated files can have a byte-order mark on any line.
    let start = strip_byte_order_mark(rest);
    *rest = start;
    let line = take_line(rest);
    if is_blank_or_comment(line) {
        return Ok(None);
    }
    let (left, unquoted) = line.split_once('=').ok_or(Problem::NotAnAssignment)?;
    let name = name(left)?;
    let dialect = Dialect::of(left, name);
    let right = start[left.len() + 1..].trim_start_matches(BLANKS);
    let ((value, warning), after) = match right.split_at_checked(1) {
        Some(("'", quoted)) => single_quoted(quoted)?,
        Some(("\"", quoted)) => double_quoted(quoted, dialect, variables)?,
        Some(("`", quoted)) if unquoted.matches('`').count() > 1 => {
            let (value, after) = quoted.split_once('`').ok_or(Problem::UnclosedQuote)?;
            ((value.to_owned().into(), Some(Warning::Backticks)), after)
        }
        _ => return Ok(Some((name, bare(unquoted, dialect, variables)?))),
    };
    *rest = after;
    let trailer = take_line(rest);
    check_reference(&value, trailer)?;
    let warning = warning.or(trailer.starts_with('#').then_some(Warning::AttachedComment));
    let is_detached = dialect != Dialect::Dotenv && unquoted.starts_with(BLANKS);
    let warning = warning.or(is_detached.then_some(Warning::LeadingSpace));
    if is_blank_or_comment(trailer) { Ok(Some((name, (value, warning)))) } else { Err(Problem::TextAfterQuote) }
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

fn bare(text: &str, dialect: Dialect, variables: &mut Variables) -> Result<Value, Problem> {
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
    let mut expanded = Zeroizing::new(String::new());
    let mut rest = value;
    let mut literals = Vec::new();
    while let Some((before, variable)) = rest.split_once("${").filter(|_| has_interpolation(rest)) {
        if before.ends_with(['\\', '$']) {
            return Err(Problem::Interpolation);
        }
        expanded.push_str(before);
        literals.push(before);
        rest = variables.expand(variable, &mut expanded)?;
    }
    expanded.push_str(rest);
    literals.push(rest);
    let has_shell_syntax = literals.iter().any(|text| text.contains(SHELL_SYNTAX))
 // These also apply within `${NAME:-default}`.
 || value.contains(['\'', '`'])
 || has_home_directory(value)
 || dialect == Dialect::Shell && literals.iter().any(|text| has_brace_expansion(text));
    let words = if dialect == Dialect::Dotenv { value } else { uncommented };
    let warnings = [
        (has_assignment(words), Warning::SeveralAssignments),
        (value.match_indices('$').any(|(at, _)| is_expanded_elsewhere(&value[at + 1..])), Warning::Dollar),
        (value.contains('\\'), Warning::Backslash),
        (value.contains('#') && !value.starts_with(REFERENCE), Warning::Hash),
        (dialect != Dialect::Dotenv && has_shell_syntax, Warning::ShellSyntax),
        (dialect != Dialect::Dotenv && !value.is_empty() && text.starts_with(BLANKS), Warning::LeadingSpace),
    ];
    Ok((expanded, warnings.into_iter().find_map(|(applies, warning)| applies.then_some(warning))))
}

/// Returns whether a word other than the first has the form `NAME=VALUE`.
fn has_assignment(text: &str) -> bool {
    text.split(BLANKS).skip(1).filter_map(|word| word.split_once('=')).any(|(name, _)| crate::name::is_valid(name))
}

fn has_home_directory(value: &str) -> bool {
    value.starts_with('~') || [":~", ":-~", ":+~"].iter().any(|start| value.contains(start))
}

/// Bash expands `{a,b}` and `{1..3}` in the arguments of `export`.
fn has_brace_expansion(text: &str) -> bool {
    let braced = text.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
    braced.is_some_and(|(inside, _)| inside.contains(',') || inside.contains(".."))
}

/// Returns whether other readers interpret a `$` that is followed by `text`.
fn is_expanded_elsewhere(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric() || "_([$?!#*@-".contains(c))
}

/// Returns the value and the text after the closing quote. Accepts the shell's spelling of a single quote, `'\''`.
fn single_quoted(text: &str) -> Result<(Value, &str), Problem> {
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
                return Ok((
                    (inside.replace("'\\''", "'").into(), inside.contains(r"\\").then_some(Warning::Backslash)),
                    after,
                ));
            }
        }
    }
}

/// Reads single quotes in which `\'` and `\\` are escapes, as python-dotenv writes them.
fn python_quoted(text: &str) -> Result<(Value, &str), Problem> {
    let mut value = Zeroizing::new(String::new());
    let mut chars = text.chars();
    loop {
        match chars.next().ok_or(Problem::TextAfterQuote)? {
            '\'' => return Ok(((value, None), chars.as_str())),
            '\\' if chars.as_str().starts_with(['\'', '\\']) => value.extend(chars.next()),
            c => value.push(c),
        }
    }
}

/// Returns the value and the text after the closing quote.
fn double_quoted<'t>(text: &'t str, dialect: Dialect, variables: &mut Variables) -> Result<(Value, &'t str), Problem> {
    let mut value = Zeroizing::new(String::new());
    let mut warning = None;
    let mut chars = text.chars();
    // Escapes are the usual way to write a line break, except in a shell script, a Windows path or JSON.
    let may_be_literal = dialect == Dialect::Shell || text.get(1..3) == Some(r":\") || text.starts_with(r#"{\""#);
    loop {
        if may_be_literal && [r"\n", r"\r", r"\t"].iter().any(|escape| chars.as_str().starts_with(escape)) {
            warning = Some(Warning::Escape);
        }
        match chars.next().ok_or(Problem::UnclosedQuote)? {
            '"' => return Ok(((value, warning), chars.as_str())),
            '$' if chars.as_str().starts_with('{') => {
                chars = variables.expand(&chars.as_str()[1..], &mut value)?.chars()
            }
            '$' if chars.as_str().starts_with("${") => return Err(Problem::Interpolation),
            '$' if is_expanded_elsewhere(chars.as_str()) => {
                warning = Some(Warning::Dollar);
                value.push('$');
            }
            '`' => {
                warning = Some(Warning::Command);
                value.push('`');
            }
            '\\' => match chars.next().ok_or(Problem::UnclosedQuote)? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                't' => value.push('\t'),
                escaped @ ('"' | '\\' | '$' | '`') => value.push(escaped),
                other => {
                    warning = Some(Warning::Backslash);
                    value.extend(['\\', other]);
                }
            },
            c => value.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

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
            ("a#b=c", "a#b=c"),
            ("#a", "#a"),
            ("conclave://db # whole secret", "conclave://db"),
            ("conclave://db#user #comment", "conclave://db#user"),
            (" # comment", ""),
            ("it's $HOME $(id)", "it's $HOME $(id)"),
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
    fn earlier_variables_expand_as_in_laravel_and_compose() {
        for (written, value) in [
            (r#""${APP_NAME} mail""#, "Corner Shop mail"),
            ("${APP_NAME}/${EMPTY}/${RAW}", "Corner Shop//${X}"),
            ("${EMPTY:-a}${EMPTY-b}${UNSET-c}${APP_NAME:+d}${UNSET+e}", "acd"),
            ("${APP_NAME:?required}", "Corner Shop"),
            ("${APP_NAME|urlencode}/${RAW | urlencode}", "Corner%20Shop/%24%7BX%7D"),
            (r"'it\'s'", "it's"),
            (r"'C:\' # it's a drive", r"C:\"),
        ] {
            let text = format!("APP_NAME=\"Corner Shop\"\nEMPTY=\nRAW='${{X}}'\nA={written}");
            assert_eq!(pairs(&text)[3], format!("A={value}"));
        }
        for (text, problem) in [
            (&*format!("A=a\n{}", "A=${A}${A}\n".repeat(40)), Problem::ExpansionTooLarge),
            ("A=conclave://db\nB=pg://${A}", Problem::ExpandedReference),
            ("A=${PATH}\nPATH=later", Problem::Interpolation),
            ("A=a\nB=$${A}", Problem::Interpolation),
            ("A=a\nB=${A|base64}", Problem::InvalidExpansion),
        ] {
            assert_eq!(parse(text).unwrap_err().problem, problem);
        }
    }

    #[test]
    fn value_that_other_readers_change_is_kept_with_a_warning() {
        for (written, value, warning) in [
            ("a:$PASS@b", "a:$PASS@b", Some(Warning::Dollar)),
            ("\"$PASS\"", "$PASS", Some(Warning::Dollar)),
            (r#""pw\!1""#, r"pw\!1", Some(Warning::Backslash)),
            (r"one\ntwo", r"one\ntwo", Some(Warning::Backslash)),
            ("a#b", "a#b", Some(Warning::Hash)),
            ("${B:-b|urlencode}", "b|urlencode", Some(Warning::IgnoredFilter)),
            ("`a b`", "a b", Some(Warning::Backticks)),
            ("'op://shop/db/pw'", "op://shop/db/pw", Some(Warning::Foreign("a 1Password reference"))),
            ("'$PASS#'", "$PASS#", None),
            ("conclave://db#user", "conclave://db#user", None),
        ] {
            let entry = parse(&format!("A={written}")).unwrap().remove(0);
            assert_eq!((entry.value.as_str(), entry.warning), (value, warning));
        }
    }

    #[test]
    fn line_that_a_shell_splits_is_kept_with_a_warning() {
        for (line, value, warning) in [
            ("export A=one B=two", "one B=two", Some(Warning::SeveralAssignments)),
            ("export A= B=two", "B=two", Some(Warning::SeveralAssignments)),
            ("A=one; export B=two", "one; export B=two", Some(Warning::SeveralAssignments)),
            ("export A=one;B=two", "one;B=two", Some(Warning::ShellSyntax)),
            ("export A=one B", "one B", Some(Warning::ShellSyntax)),
            ("export A=a'b'", "a'b'", Some(Warning::ShellSyntax)),
            ("export A=~/key", "~/key", Some(Warning::ShellSyntax)),
            ("export A='one B=two'", "one B=two", None),
            ("export A=${B:-a b} # C=c", "a b", None),
            ("A = Server=db;Database=shop", "Server=db;Database=shop", None),
            ("A=one; export A", "one; export A", Some(Warning::ShellSyntax)),
        ] {
            let entry = parse(line).unwrap().remove(0);
            assert_eq!((entry.value.as_str(), entry.warning), (value, warning), "{line}");
        }
    }

    #[test]
    fn line_has_a_warning_exactly_if_bash_reads_it_differently() {
        let values = [
            "one",
            "one # c",
            "'a; b'",
            "\"a; b\"",
            "pg://u:p@h/d?a=1",
            "a*b!",
            "a~b",
            "5$",
            "{a}",
            "${B:-a b}",
            r#""\`""#,
            "one; export A",
            "one;",
            "one;B=two",
            "one && true",
            "one || true",
            "a&b=c",
            "one | true",
            "one >out",
            "one true",
            "(a b)",
            "a'b'",
            r#"{"a":1}"#,
            "~/key",
            "a:~/key",
            "${B:-~}",
            "${B:-'a'}",
            "{a,b}",
            "{1..3}",
            "a`true`",
            "\"a`true`\"",
            "$'a'",
            "$2b$10",
            "\"$1\"",
            "a$?",
            "a$@",
            "a$-",
            "$[1+1]",
            "$((1+1))",
            "'a'#b",
            " true",
            " 'true'",
        ];
        let lines = values.iter().flat_map(|value| [format!("A={value}"), format!("export A={value}")]);
        let dir = tempfile::tempdir().unwrap();
        for line in lines.chain([r#"export A="a\nb""#.to_owned()]) {
            let mut bash = std::process::Command::new("bash");
            bash.args(["-c", &format!("unset A B\n{line}\nprintf %s \"$A\"")]).current_dir(&dir);
            let entry = parse(&line).unwrap().remove(0);
            assert_eq!(entry.warning.is_some(), bash.output().unwrap().stdout != entry.value.as_bytes(), "{line}");
        }
    }

    proptest! {
        #[test]
        fn no_input_panics(text in "(A=|export |[ \t\r\n#='\"\\\\${}aü\u{feff}]){0,30}") {
            let _any = (parse(&text), deferred(&text));
        }
    }

    #[test]
    fn values_that_would_arrive_broken_are_flagged() {
        for (line, warning) in [
            (r#"A="C:\temp""#, Some(Warning::Escape)),
            (r#"A="{\"k\":\"a\nb\"}""#, Some(Warning::Escape)),
            (r#"A="C:\\temp""#, None),
            ("Zq9MIIEvQIBADANBgkqhkiG9w0BAQEFAAS==", Some(Warning::Wrapped)),
            ("Zq9MIIEvQIBADANBgkqhkiG9w0BAQEFAASC=", Some(Warning::Wrapped)),
            ("OAUTH2_CLIENT_SECRET=", None),
        ] {
            assert_eq!(parse(line).unwrap()[0].warning, warning, "{line}");
        }
    }
}
