//! Separates a secret's value from what a shell or an editor has added to it.

use crate::text::strip_byte_order_mark;

/// Why it is unclear which value a text stands for. The messages never quote the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnclearValue {
    /// A one-line value has white space around it.
    #[error("begins or ends with white space, which is rarely part of a secret")]
    OuterSpace,
    /// The text has a NUL character.
    #[error("contains NUL characters, so it may be UTF-16 without a byte-order mark")]
    Nul,
}

/// Returns the value that a person means by `text`: without a byte-order mark and, if it is one line, without its line
/// ending. Several lines keep their endings, because readers of PEM can need the last one.
pub fn intended(text: &str) -> Result<&str, UnclearValue> {
    let text = strip_byte_order_mark(text);
    if text.contains('\0') {
        return Err(UnclearValue::Nul);
    }
    if text.trim().contains('\n') {
        return Ok(text);
    }
    let line = without_line_end(text);
    if line.trim() == line { Ok(line) } else { Err(UnclearValue::OuterSpace) }
}

/// Removes the final line break and any blank lines after it. Keeps trailing spaces on the last line.
pub fn without_line_end(text: &str) -> &str {
    let content = text.trim_ascii_end().len();
    text[content..].find(['\r', '\n']).map_or(text, |spaces| &text[..content + spaces])
}

/// Returns `True` and `FALSE` as JSON spells them, and any other text unchanged.
pub fn with_json_boolean(text: &str) -> &str {
    ["true", "false"].into_iter().find(|word| word.eq_ignore_ascii_case(text)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_loses_what_was_added_to_it() {
        for text in ["p w", "p w\n", "p w\r\n", "p w\r", "p w\n\n", "p w\r\n \r\n", "\u{feff}p w\r\n"] {
            assert_eq!(intended(text), Ok("p w"), "{text:?}");
        }
    }

    #[test]
    fn several_lines_keep_their_endings() {
        assert_eq!(intended("\u{feff} a\r\nb \r\n"), Ok(" a\r\nb \r\n"));
        assert_eq!(without_line_end("a\n\nb \r\n \r\n"), "a\n\nb ");
    }

    #[test]
    fn unclear_text_is_refused() {
        for text in [" pw", "pw \r\n", "pw\t", "\npw\n", "pw\u{a0}"] {
            assert_eq!(intended(text), Err(UnclearValue::OuterSpace), "{text:?}");
        }
        assert_eq!(intended("p\0w\0\n\0x\0"), Err(UnclearValue::Nul));
    }
}
