//! CSV (RFC 4180) encoding that is safe to open in a spreadsheet.

/// The byte-order mark to write at the start of a file. Without it, Excel decodes the file with the system's code page
/// instead of UTF-8.
pub const BYTE_ORDER_MARK: &str = crate::text::BYTE_ORDER_MARK;

/// The characters besides the comma at which a spreadsheet may start a cell. Many locales split on semicolons. Our quotes
/// then do not start a field, so they protect nothing.
const OTHER_SEPARATORS: [char; 4] = [';', '\t', '\r', '\n'];
/// Excel also accepts the full-width forms in East Asian locales.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Encodes a row, including its line ending. Text that a spreadsheet could evaluate as a formula is prefixed with an
/// apostrophe, both at the start of a cell and after a semicolon, tab or line break.
pub fn row<T: AsRef<str>>(cells: impl IntoIterator<Item = T>) -> String {
    cells.into_iter().map(|text| cell(text.as_ref())).collect::<Vec<_>>().join(",") + "\r\n"
}

fn cell(text: &str) -> String {
    let mut guarded = String::with_capacity(text.len());
    for part in text.split_inclusive(OTHER_SEPARATORS) {
        if is_formula(part) {
            guarded.push('\'');
        }
        guarded.push_str(part);
    }
    let needs_quotes = text.contains([',', '"']) || text.contains(OTHER_SEPARATORS);
    if needs_quotes { format!("\"{}\"", guarded.replace('"', "\"\"")) } else { guarded }
}

/// Skips the leading characters that a spreadsheet may drop before it looks at the text.
fn is_formula(text: &str) -> bool {
    text.trim_start_matches(|it: char| it.is_whitespace() || it.is_control() || it == '"').starts_with(FORMULA_STARTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_and_separators_are_escaped() {
        let row = row(["plain", "0.4", "=1+1", " @x", "a,\"b\"", ""]);
        assert_eq!(row, "plain,0.4,'=1+1,' @x,\"a,\"\"b\"\"\",\r\n");
    }

    #[test]
    fn formulas_are_escaped_after_every_separator() {
        for (text, expected) in [
            ("x;=1+1;y", "\"x;'=1+1;y\""),
            ("x;\"=1+1", "\"x;'\"\"=1+1\""),
            ("x;\0 +1", "\"x;'\0 +1\""),
            ("\t=1", "\"\t'=1\""),
            ("x\r\n-1\r@y", "\"x\r\n'-1\r'@y\""),
            ("a=1; b=2", "\"a=1; b=2\""),
        ] {
            assert_eq!(cell(text), expected);
        }
    }
}
