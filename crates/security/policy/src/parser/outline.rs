//! A cheap pre-scan of a policy document. It checks the nesting depth and the number of strings, and locates the
//! statements.

use super::Malformed;
use crate::document::{Policy, Position, Span};

/// Returns the spans of a policy's statements, in order. The result is meaningless if `text` is not a policy.
///
/// # Errors
/// Fails if the document is nested deeper than [`Policy::MAX_DEPTH`] or has more than [`Policy::MAX_STRINGS`] strings.
pub(super) fn read(text: &str) -> Result<Vec<Span>, Malformed> {
    let mut outline = Outline::default();
    for c in text.chars() {
        outline.character(c)?;
    }
    Ok(outline.spans)
}

#[derive(Default)]
struct Outline {
    cursor: Cursor,
    is_text: bool,
    is_escaped: bool,
    /// The number of open objects and lists.
    depth: usize,
    /// Whether the scanner is inside a list that is a direct child of the policy object.
    is_in_list: bool,
    texts: usize,
    /// The start of the current statement.
    start: Option<Position>,
    spans: Vec<Span>,
}

/// Tracks the current line and column.
struct Cursor(Position);

impl Default for Cursor {
    fn default() -> Self {
        Self(Position { line: 1, column: 1 })
    }
}

impl Outline {
    fn character(&mut self, c: char) -> Result<(), Malformed> {
        match c {
            _ if self.is_escaped => self.is_escaped = false,
            '\\' if self.is_text => self.is_escaped = true,
            '"' => {
                self.is_text = !self.is_text;
                self.texts += usize::from(self.is_text);
            }
            _ if self.is_text => {}
            '{' | '[' => self.open(c),
            '}' | ']' => self.close(),
            _ => {}
        }
        self.cursor.advance(c);
        if self.depth > Policy::MAX_DEPTH {
            return Err(self
                .limit_error(format!("the policy is nested more than {} objects and lists deep", Policy::MAX_DEPTH)));
        }
        if self.texts > Policy::MAX_STRINGS {
            return Err(self.limit_error(format!("the policy has more than {} strings", Policy::MAX_STRINGS)));
        }
        Ok(())
    }

    /// Treats any object directly inside the policy object, or in a list directly inside it, as a statement.
    fn open(&mut self, c: char) {
        match (c, self.depth) {
            ('[', 1) => self.is_in_list = true,
            ('{', 1) => self.start = Some(self.cursor.0),
            ('{', 2) if self.is_in_list => self.start = Some(self.cursor.0),
            _ => {}
        }
        self.depth += 1;
    }

    fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        let is_statement = self.depth == 1 || (self.depth == 2 && self.is_in_list);
        if let Some(start) = self.start.take_if(|_| is_statement) {
            let Position { line, column } = self.cursor.0;
            self.spans.push(Span { start, end: Position { line, column: column + 1 } });
        }
        self.is_in_list &= self.depth > 1;
    }

    fn limit_error(&self, what: String) -> Malformed {
        let Position { line, column } = self.cursor.0;
        Malformed { what, line, column, is_principal: false }
    }
}

impl Cursor {
    fn advance(&mut self, c: char) {
        self.0 = match c {
            '\n' => Position { line: self.0.line + 1, column: 1 },
            _ => Position { line: self.0.line, column: self.0.column + 1 },
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(text: &str) -> Vec<String> {
        let lines: Vec<&str> = text.lines().collect();
        let part = |span: Span| -> String {
            assert_eq!(span.start.line, span.end.line, "a test has its statements in one line each");
            let length = span.end.column - span.start.column;
            lines[span.start.line - 1].chars().skip(span.start.column - 1).take(length).collect()
        };
        read(text).unwrap().into_iter().map(part).collect()
    }

    #[test]
    fn statements_are_found_in_any_layout() {
        assert_eq!(spans(r#"{"Id":"é\"{[","Statement":{"a":{"b":[1]}}}"#), [r#"{"a":{"b":[1]}}"#]);
        assert_eq!(
            spans("{\"Statement\":[\n {\"a\":[{}]} ,\n{\"b\":\"}\"}],\"Id\":\"\"}"),
            [r#"{"a":[{}]}"#, r#"{"b":"}"}"#]
        );
        assert_eq!(spans("{}"), [""; 0]);
    }

    #[test]
    fn malformed_input_does_not_panic() {
        for text in ["", "]]]]", "}{", "\"", "\"\\", "[[{]}", "{\"a\":[}]"] {
            let _ = read(text);
        }
    }

    #[test]
    fn limit_errors_include_position() {
        let deep = format!("{{\n{}", "[".repeat(1_000));
        let error = read(&deep).unwrap_err();
        assert_eq!((error.line, error.column), (2, Policy::MAX_DEPTH + 1));
        let fits = format!("[{}1]", "\"\",".repeat(Policy::MAX_STRINGS));
        assert!(read(&fits).is_ok());
        assert!(read(&format!("[\"\",{}", &fits[1..])).unwrap_err().what.contains("more than 10000 strings"));
    }
}
