//! CSV (RFC 4180) encoding that is safe to open in a spreadsheet.

/// The byte-order mark to write at the start of a file. Without it, Excel decodes the file with the system's code page
/// instead of UTF-8.
pub const BYTE_ORDER_MARK: &str = crate::text::BYTE_ORDER_MARK;

/// Encodes a row, including its line ending. A cell that a spreadsheet would evaluate as a formula is prefixed with an
/// apostrophe.
pub fn row<T: AsRef<str>>(cells: impl IntoIterator<Item = T>) -> String {
    cells.into_iter().map(|text| cell(text.as_ref())).collect::<Vec<_>>().join(",") + "\r\n"
}

fn cell(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) || text.starts_with(['\t', '\r']);
    let text = if is_formula { format!("'{text}") } else { text.to_owned() };
    if text.contains([',', ';', '"', '\r', '\n']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

#[cfg(test)]
mod tests {
    #[test]
    fn formulas_and_separators_are_escaped() {
        let row = super::row(["plain", "0.4", "=1+1", " @x", "a,\"b\"", ""]);
        assert_eq!(row, "plain,0.4,'=1+1,' @x,\"a,\"\"b\"\"\",\r\n");
    }
}
