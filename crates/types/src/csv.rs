//! Rows of CSV (RFC 4180) that a spreadsheet shows as they are.

/// The start of a file. Without it, Excel decodes the file with the system's code page instead of UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A row with its line end. A cell that a spreadsheet would take for a formula gets an apostrophe in front.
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
    fn texts_stay_texts() {
        let row = super::row(["plain", "0.4", "=1+1", " @x", "a,\"b\"", ""]);
        assert_eq!(row, "plain,0.4,'=1+1,' @x,\"a,\"\"b\"\"\",\r\n");
    }
}
