//! Detects invisible and lookalike characters that editors and chat tools introduce.

/// Describes the first lookalike character in a line.
pub fn lookalike_in(line: &str) -> Option<String> {
    line.chars().find_map(lookalike)
}

/// Describes `c` if it is invisible or easily mistaken for another character.
pub fn lookalike(c: char) -> Option<String> {
    match c {
        '`' => Some("a backtick, probably from Markdown: keep only the text between the backticks".to_owned()),
        '“' | '”' | '„' | '‟' | '‘' | '’' | '‚' | '«' | '»' | '″' => {
            Some(format!("a typographic quotation mark, {c}, instead of \""))
        }
        '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => {
            Some("a no-break space or another non-ASCII space".to_owned())
        }
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            Some(format!("an invisible character (U+{:04X}): retype the line", u32::from(c)))
        }
        '\u{ff01}'..='\u{ff5e}' => Some(format!("a full-width character (U+{:04X}): type it in ASCII", u32::from(c))),
        _ => None,
    }
}
