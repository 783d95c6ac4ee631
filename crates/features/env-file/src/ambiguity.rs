//! Finds the lines that the file's other readers would read differently.

use crate::parse::{BLANKS, REFERENCE};

/// Characters that end or quote a word in a shell.
const SHELL_SYNTAX: [char; 12] = [' ', '\t', ';', '&', '|', '<', '>', '(', ')', '\'', '"', '`'];
/// How far the `)` of a command is searched for.
const MAX_COMMAND_CHARS: usize = 1_024;
/// The shortest line of wrapped base64, as Ruby writes it.
const MIN_WRAPPED_CHARS: usize = 60;

/// Whose result a line must match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A shell's.
    Run,
    /// That of Docker Compose, python-dotenv and Node's dotenv.
    Import,
}

/// Why a line has no single meaning, and the spelling that works. Follows the line's number in a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ambiguity {
    #[error(
        "has a $ that other tools expand: write ${{NAME}} to expand a variable, or use single quotes for literal text"
    )]
    Dollar,
    #[error(
        "has a command in $(...) or backticks, which is never run: write its result, or use single quotes for literal text"
    )]
    Command,
    #[error(
        "has a backslash that other tools read differently: use double quotes, and write \\\\ for each backslash, and a \
         real line break for each newline"
    )]
    Backslash,
    #[error("has a # that starts a comment in some tools: put the value in single quotes, or a space before a comment")]
    Hash,
    #[error("has several assignments or commands: put each on its own line, or the value in single quotes")]
    SeveralAssignments,
    #[error("has spaces, quotes, ~ or operators that a shell would interpret: put the whole value in quotes")]
    ShellSyntax,
    #[error("has a space after the =, so a shell would leave the variable empty: remove the space")]
    LeadingSpace,
    #[error("looks like the end of a base64 value from the line before: join the lines, or put the value in quotes")]
    Wrapped,
    #[error("has |urlencode after an operator, where it is only text: apply the default on an earlier line")]
    IgnoredFilter,
    #[error("has conclave:// inside a value: give the reference a line of its own, and use it as ${{NAME}}")]
    EmbeddedReference,
    #[error(
        "puts a value into a URL that may be percent-encoded already: set the plain value, or write \
         ${{NAME|urlencode}} if it is plain"
    )]
    Encoded,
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

/// The checks for one assignment.
#[derive(Clone, Copy)]
pub(crate) struct Checks {
    pub(crate) purpose: Purpose,
    dialect: Dialect,
}

impl Checks {
    /// `left` is the text before the `=`.
    pub(crate) fn new(purpose: Purpose, left: &str, name: &str) -> Self {
        let dialect = if left.ends_with(BLANKS) || !crate::name::is_valid(name) {
            Dialect::Dotenv
        } else if left.trim_matches(BLANKS) != name {
            Dialect::Shell
        } else {
            Dialect::Either
        };
        Self { purpose, dialect }
    }

    /// `written` is the text between the `=` and any comment, and `literal` is the value without its expansions.
    pub(crate) fn unquoted(self, written: &str, literal: &str) -> Result<(), Ambiguity> {
        let value = written.trim_matches(BLANKS);
        let is_script = self.matches_shell() || self.dialect == Dialect::Shell;
        let has_statements = is_script && (has_assignment(written) || literal.contains(';'));
        let has_shell_syntax = literal.contains(SHELL_SYNTAX)
            || value.starts_with('~')
            || value.contains(":~")
            || self.dialect == Dialect::Shell && has_brace_expansion(literal);
        first([
            (has_statements || value.contains("; export "), Ambiguity::SeveralAssignments),
            (is_script && value.matches('`').count() > 1, Ambiguity::Command),
            (self.matches_shell() && (value.contains("$'") || value.contains("$\"")), Ambiguity::Dollar),
        ])?;
        value.match_indices('$').try_for_each(|(at, _)| self.dollar(&value[at + 1..]))?;
        first([
            (self.matches_shell() && value.contains('\\'), Ambiguity::Backslash),
            (self.is_import() && value.contains('#') && !value.starts_with(REFERENCE), Ambiguity::Hash),
            (self.matches_shell() && has_shell_syntax, Ambiguity::ShellSyntax),
            (self.matches_shell() && !value.is_empty() && written.starts_with(BLANKS), Ambiguity::LeadingSpace),
        ])
    }

    /// `right` is the text after the `=`, and `trailer` the text after the closing quote.
    pub(crate) fn around_quotes(self, right: &str, trailer: &str) -> Result<(), Ambiguity> {
        first([
            (self.matches_shell() && trailer.starts_with('#'), Ambiguity::Hash),
            (self.matches_shell() && right.starts_with(BLANKS), Ambiguity::LeadingSpace),
        ])
    }

    /// python-dotenv reads `\\` in single quotes as one backslash. After `export`, the shell's meaning is intended.
    pub(crate) fn single_quoted(self, inside: &str) -> Result<(), Ambiguity> {
        first([(self.is_import() && self.dialect != Dialect::Shell && inside.contains(r"\\"), Ambiguity::Backslash)])
    }

    /// Checks a backtick in double quotes that is followed by `rest`.
    pub(crate) fn backtick(self, rest: &str) -> Result<(), Ambiguity> {
        let is_command = self.dialect == Dialect::Shell && rest.chars().find(|c| "\"`".contains(*c)) == Some('`');
        first([(self.matches_shell() || is_command, Ambiguity::Command)])
    }

    /// Checks the escape of `character` in the double-quoted text that starts with `start`.
    pub(crate) fn escape(self, character: char, start: &str) -> Result<(), Ambiguity> {
        let is_ambiguous = match character {
            // These are the usual way to write a line break, except in a shell script, a Windows path or JSON.
            'n' | 'r' | 't' => {
                let is_script = self.matches_shell() && self.dialect == Dialect::Shell;
                is_script || start.get(1..3) == Some(r":\") || start.starts_with(r#"{\""#)
            }
            '\n' => self.matches_shell(),
            // Some readers know more escapes.
            _ => self.is_import() && "abcfv0'".contains(character),
        };
        first([(is_ambiguous, Ambiguity::Backslash)])
    }

    /// Checks a `$` outside single quotes that is followed by `rest`.
    pub(crate) fn dollar(self, rest: &str) -> Result<(), Ambiguity> {
        let is_command = rest.starts_with('(')
            && (!self.is_import() || rest.chars().take(MAX_COMMAND_CHARS).take_while(|c| *c != '\n').any(|c| c == ')'));
        let is_variable = rest.starts_with(|c: char| c.is_ascii_alphabetic() || "_$".contains(c));
        let is_parameter = rest.starts_with(|c: char| c.is_ascii_digit() || "[?!#*@-".contains(c));
        first([
            (is_command, Ambiguity::Command),
            (is_variable || is_parameter && self.matches_shell(), Ambiguity::Dollar),
        ])
    }

    fn is_import(self) -> bool {
        self.purpose == Purpose::Import
    }

    fn matches_shell(self) -> bool {
        self.purpose == Purpose::Run && self.dialect != Dialect::Dotenv
    }
}

/// Checks the default in `${NAME:-default}`.
pub(crate) fn check_operand(operand: &str, purpose: Purpose) -> Result<(), Ambiguity> {
    first([(
        purpose == Purpose::Run && (operand.contains(['\'', '`']) || operand.starts_with('~')),
        Ambiguity::ShellSyntax,
    )])
}

/// Rejects the padded last line of base64, which looks like an assignment. `previous` is the value before it.
pub(crate) fn check_padding(name: &str, value: &str, previous: &str) -> Result<(), Ambiguity> {
    let is_base64 = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/-_".contains(&byte));
    let completes_previous = previous.len() >= MIN_WRAPPED_CHARS
        && is_base64(previous)
        && (previous.len() + name.len() + 1 + value.len()).is_multiple_of(4);
    let has_lowercase = name.contains(char::is_lowercase);
    let is_wrapped = match value {
        "=" => completes_previous || has_lowercase && name.len() % 4 == 2,
        "" => has_lowercase && (completes_previous || name.len() >= 16 && name.contains(char::is_numeric)),
        _ => false,
    };
    first([(is_wrapped && name.chars().all(char::is_alphanumeric), Ambiguity::Wrapped)])
}

fn first<const N: usize>(checks: [(bool, Ambiguity); N]) -> Result<(), Ambiguity> {
    checks.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, ambiguity)| Err(ambiguity))
}

/// Returns whether a word other than the first has the form `NAME=VALUE`.
fn has_assignment(text: &str) -> bool {
    text.split(BLANKS).skip(1).filter_map(|word| word.split_once('=')).any(|(name, _)| crate::name::is_valid(name))
}

/// Bash expands `{a,b}` and `{1..3}` in the arguments of `export`.
fn has_brace_expansion(text: &str) -> bool {
    let braced = text.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
    braced.is_some_and(|(inside, _)| inside.contains(',') || inside.contains(".."))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::{Problem, deferred, parse};

    #[test]
    fn line_that_dotenv_readers_agree_on_is_imported() {
        for (line, value) in [
            ("A=Corner Shop", "Corner Shop"),
            ("export A=pg://db/shop?a=1&b=2", "pg://db/shop?a=1&b=2"),
            ("A=host=db user=app", "host=db user=app"),
            ("A=Server=db;Database=shop", "Server=db;Database=shop"),
            (r#"A={"a":1}"#, r#"{"a":1}"#),
            ("A=it's", "it's"),
            ("A= one", "one"),
            ("A=~/key", "~/key"),
            (r"A=C:\new", r"C:\new"),
            (r#"A="pw\!1""#, r"pw\!1"),
            (r#"export A="a\nb""#, "a\nb"),
            ("A=pa$5!$", "pa$5!$"),
            ("A=\"a`b\"", "a`b"),
            ("A='$PASS#'#comment", "$PASS#"),
            ("SEPARATOR==", "="),
            ("OAUTH2_CLIENT_SECRET=", ""),
        ] {
            assert_eq!(*parse(line).unwrap()[0].value, value, "{line}");
        }
    }

    #[test]
    fn suspect_line_is_not_imported() {
        for (line, ambiguity) in [
            ("A=a:$PASS@b", Ambiguity::Dollar),
            ("A=\"$PASS\"", Ambiguity::Dollar),
            ("A=a$$b", Ambiguity::Dollar),
            ("A=$(cat key)", Ambiguity::Command),
            ("A=`cat key`", Ambiguity::Command),
            ("A=a#b", Ambiguity::Hash),
            (r#"A="C:\temp""#, Ambiguity::Backslash),
            (r#"A="{\"k\":\"a\nb\"}""#, Ambiguity::Backslash),
            (r"A='a\\b'", Ambiguity::Backslash),
            ("export A=one B=two", Ambiguity::SeveralAssignments),
            ("export A=one;B=two", Ambiguity::SeveralAssignments),
            ("A=one; export A", Ambiguity::SeveralAssignments),
            ("A=${B:-b|urlencode}", Ambiguity::IgnoredFilter),
            ("A=pg://conclave://db", Ambiguity::EmbeddedReference),
            ("Zq9MIIEvQIBADANBgkqhkiG9w0BAQEFAAS==", Ambiguity::Wrapped),
            ("Zq9MIIEvQIBADANBgkqhkiG9w0BAQEFAASC=", Ambiguity::Wrapped),
            (&format!("A={}\naGk=", "QUJD".repeat(19)), Ambiguity::Wrapped),
        ] {
            assert_eq!(parse(line).unwrap_err().problem, Problem::Ambiguous(ambiguity), "{line}");
        }
    }

    #[test]
    fn program_gets_what_bash_reads_or_an_error() {
        let values = [
            "one",
            "a#b",
            r#""pw\!1""#,
            r"a\b",
            "pa$word",
            "$(echo db)",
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
            let mut bash = Command::new("bash");
            bash.args(["-c", &format!("unset A B\n{line}\nprintf %s \"$A\"")]).current_dir(&dir);
            let expected = bash.output().unwrap().stdout;
            match deferred(&line) {
                Ok(entries) => assert_eq!(entries[0].expand(&[None]).unwrap().value.as_bytes(), expected, "{line}"),
                Err(_) => assert_ne!(line.split_once('=').unwrap().1.as_bytes(), expected, "{line}"),
            }
        }
    }
}
