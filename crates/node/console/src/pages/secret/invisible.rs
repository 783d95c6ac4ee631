//! Labels the characters of a value that a reader would otherwise miss.

/// Limits how much markup a value can cause.
const MAX_LABELS: usize = 200;

/// A part of a value. If it has a label, it is a run of one invisible character.
pub(crate) struct Segment<'a> {
    pub(crate) text: &'a str,
    pub(crate) label: String,
}

/// Splits `text` at leading and trailing whitespace, control characters and characters without a glyph.
pub(crate) fn segments(text: &str) -> Vec<Segment<'_>> {
    let inner = text.len() - text.trim_start().len()..text.trim_end().len();
    let mut segments = Vec::new();
    let mut start = 0;
    for _ in 0..MAX_LABELS {
        let mut rest = text[start..].char_indices().map(|(offset, character)| (start + offset, character));
        let found = rest.find(|(at, character)| !inner.contains(at) || is_invisible(*character));
        let Some((at, character)) = found else {
            segments.push(Segment { text: &text[start..], label: String::new() });
            return segments;
        };
        let count = text[at..].chars().take_while(|next| *next == character).count();
        let end = at + count * character.len_utf8();
        let label = if count == 1 { name(character) } else { format!("{} ×{count}", name(character)) };
        // An HTML parser would turn a CR into a line break, and drop a NUL.
        let run = if matches!(character, '\r' | '\0') { "" } else { &text[at..end] };
        segments.extend([Segment { text: &text[start..at], label: String::new() }, Segment { text: run, label }]);
        start = end;
    }
    let rest = Segment { text: &text[start..], label: String::new() };
    segments.extend([Segment { text: "", label: "no further labels".to_owned() }, rest]);
    segments
}

fn is_invisible(character: char) -> bool {
    match character {
        ' ' | '\n' => false,
        '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{feff}' | '\u{e0000}'..='\u{e007f}' => true,
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' => true,
        _ => character.is_control() || character.is_whitespace(),
    }
}

fn name(character: char) -> String {
    match character {
        ' ' => "space".to_owned(),
        '\t' => "tab".to_owned(),
        '\n' => "line break".to_owned(),
        '\r' => "CR".to_owned(),
        '\0' => "NUL".to_owned(),
        _ => format!("U+{:04X}", u32::from(character)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labelled(text: &str) -> String {
        let show = |Segment { text, label }| if label.is_empty() { text.to_owned() } else { format!("<{label}>") };
        segments(text).into_iter().map(show).collect()
    }

    #[test]
    fn only_easily_missed_characters_get_labels() {
        assert_eq!(labelled("two words\nand é"), "two words\nand é");
        assert_eq!(labelled("  hunter2\n"), "<space ×2>hunter2<line break>");
        assert_eq!(labelled("a\r\nb\0\u{a0}\u{200b}c"), "a<CR>\nb<NUL><U+00A0><U+200B>c");
        assert_eq!(labelled(" \t"), "<space><tab>");
        assert_eq!(labelled(""), "");
    }

    #[test]
    fn labels_are_bounded_and_keep_the_text() {
        let text = "a\t".repeat(10_000);
        let segments = segments(&text);
        assert_eq!(segments.len(), 2 * MAX_LABELS + 2);
        assert_eq!(segments.iter().map(|segment| segment.text).collect::<String>(), text);
    }
}
