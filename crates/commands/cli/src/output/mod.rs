//! Command output: text for people and JSON for programs.
//!
//! Plain text lines that scripts may parse are stable across releases. On a terminal, the same result is shown as a
//! table with headings or as a sentence.

pub(crate) mod client_log;
pub(crate) mod fields;
pub mod format;
pub mod full_binary;
pub mod live;
pub mod progress;
pub mod redact;
pub mod stdio;
pub(crate) mod value;

use std::env;
use std::io::{self, Write};

use clap::ValueEnum;
use serde::Serialize;
use types::report::Usage;

/// The environment variable that sets the default output format.
const OUTPUT_VARIABLE: &str = "CONCLAVE_OUTPUT";
/// The number of spaces between columns.
const GAP: usize = 2;

/// The output format on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Tables with headings on a terminal, plain lines otherwise
    #[default]
    Text,
    /// Tables with headings, even when redirected
    Table,
    /// A single JSON value, with errors as JSON on stderr
    Json,
    /// Comma-separated values (`secret list` and `usage report` only)
    Csv,
}

impl Output {
    /// Resolves the format from the command-line option, falling back to the environment.
    ///
    /// # Errors
    /// Returns [`Usage`] if the variable is invalid, or if CSV is requested and the command does not support it.
    pub fn resolve(option: Option<Self>, has_csv: bool) -> Result<Self, Usage> {
        let chosen = match (option, env::var(OUTPUT_VARIABLE)) {
            (Some(output), _) => Ok(output),
            (None, Ok(name)) if !name.is_empty() => Self::from_str(&name, true)
                .map_err(|_| Usage(format!("{OUTPUT_VARIABLE} is {name:?}, but must be one of text, table, json"))),
            (None, _) => Ok(Self::default()),
        };
        match chosen? {
            Self::Csv if !has_csv => {
                Err(Usage("only `secret list` and `usage report` support CSV; choose text, table or json".to_owned()))
            }
            output => Ok(output),
        }
    }

    /// Returns whether to print human-readable output, such as tables with headings.
    pub(crate) fn is_human_readable(self) -> bool {
        self == Self::Table || self == Self::Text && stdio::stdout_is_terminal()
    }

    /// Prints `json` in JSON mode, and calls `text` otherwise.
    pub fn print(
        self,
        json: &impl Serialize,
        text: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> anyhow::Result<()> {
        let mut out = stdio::stdout();
        match self {
            Self::Text | Self::Table | Self::Csv => text(&mut out)?,
            Self::Json => {
                serde_json::to_writer_pretty(&mut out, json)?;
                writeln!(out)?;
            }
        }
        out.flush()?;
        Ok(())
    }

    /// Prints `json`, a human-readable table or machine-readable lines, depending on the format.
    pub fn print_table(
        self,
        json: &impl Serialize,
        table: impl FnOnce() -> Table,
        lines: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> anyhow::Result<()> {
        let is_for_a_person = self.is_human_readable();
        self.print(json, |out| if is_for_a_person { table().write(out) } else { lines(out) })
    }

    /// Prints `json`, a human-readable sentence or a machine-readable line, depending on the format.
    pub(crate) fn print_done(self, json: &impl Serialize, sentence: &str, line: &str) -> anyhow::Result<()> {
        let text = if self.is_human_readable() { sentence } else { line };
        self.print(json, |out| if text.is_empty() { Ok(()) } else { writeln!(out, "{text}") })
    }
}

/// A text table with headings and aligned columns.
#[derive(Debug)]
pub struct Table {
    headings: Vec<String>,
    rows: Vec<Vec<String>>,
    /// Column widths, in characters.
    widths: Vec<usize>,
}

impl Table {
    pub fn new<H: Into<String>>(headings: impl IntoIterator<Item = H>) -> Self {
        let headings: Vec<String> = headings.into_iter().map(Into::into).collect();
        let widths = headings.iter().map(|heading| heading.chars().count()).collect();
        Self { headings, rows: Vec::new(), widths }
    }

    /// Adds a row with one cell per heading.
    pub fn row<C: Into<String>>(&mut self, cells: impl IntoIterator<Item = C>) {
        // Escaping changes a cell's width, so it cannot be left to the writer.
        let row: Vec<String> = cells.into_iter().map(|cell| stdio::escape(&cell.into())).collect();
        for (width, cell) in self.widths.iter_mut().zip(&row) {
            *width = (*width).max(cell.chars().count());
        }
        self.rows.push(row);
    }

    pub fn with<C: Into<String>, R: IntoIterator<Item = C>>(mut self, rows: impl IntoIterator<Item = R>) -> Self {
        for row in rows {
            self.row(row);
        }
        self
    }

    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_row(out, &self.headings)?;
        self.write_rows(out)
    }

    /// Writes the rows without headings, to continue a long table.
    pub(crate) fn write_rows(&self, out: &mut dyn Write) -> io::Result<()> {
        self.rows.iter().try_for_each(|row| self.write_row(out, row))
    }

    /// Removes all rows but keeps the column widths.
    pub(crate) fn clear(&mut self) {
        self.rows.clear();
    }

    fn write_row(&self, out: &mut dyn Write, cells: &[String]) -> io::Result<()> {
        let mut line = String::new();
        for (cell, width) in cells.iter().zip(&self.widths) {
            line.push_str(cell);
            line.extend(std::iter::repeat_n(' ', width + GAP - cell.chars().count()));
        }
        writeln!(out, "{}", line.trim_end())
    }
}

pub fn warn(text: &str) {
    print_to_stderr("warning: ", text);
}

/// Prints an informational message to stderr, keeping it out of the command's output.
pub fn note(text: &str) {
    print_to_stderr("", text);
}

fn print_to_stderr(what: &str, text: &str) {
    // A closed stderr must not fail the command.
    let _unread = stdio::write_document(&mut stdio::stderr(), &format!("{what}{}", redact::redacted(text)));
    if let Some(explanation) = full_binary::explanation_for(text) {
        let _unread = writeln!(stdio::stderr(), "note: {explanation}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_widest_cell() {
        let mut table = Table::new(["NAME", "CHANGED"]).with([["prod/db", "today"], ["ä", "a\x1b[2Jb\n"]]);
        let mut out = Vec::new();
        table.write(&mut out).unwrap();
        table.clear();
        table.row(["b", "c"]);
        table.write_rows(&mut out).unwrap();
        let expected = "NAME     CHANGED\nprod/db  today\nä        a\\u001b[2Jb\\n\nb        c\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
