//! Recognizes a dotenv file that is stored as a single value.

use types::text::strip_byte_order_mark;

/// Returns whether `text` is probably a dotenv file, even one that the parser would reject.
pub fn looks_like_dotenv(text: &str) -> bool {
    let lines = strip_byte_order_mark(text).split(['\n', '\r']).map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut lines = lines.map(assignment);
    let Some(Some((name, value))) = lines.next() else { return false };
    // Base64 padding also looks like an assignment.
    let is_value = |value: &str| !value.trim_start_matches('=').is_empty();
    let mut others = lines.flatten().peekable();
    if others.peek().is_some() {
        return is_value(value) || others.any(|(_, value)| is_value(value));
    }
    // A lone assignment can also be a password or a connection string.
    let is_conventional = !name.contains(|c: char| c.is_ascii_lowercase());
    is_conventional && is_value(value) && !value.contains(';') && (name.contains('_') || text.contains('\n'))
}

fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let name = name.trim();
    crate::name::is_valid(name).then_some((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dotenv_files_are_told_from_other_values() {
        for text in
            ["A=1\nb=2", "\u{feff}# app\r\nexport A=\r\nB = ${HOME}\r\n", "A='x\ny'\nB=1", "API_KEY=k", "PORT=80\n"]
        {
            assert!(looks_like_dotenv(text), "{text}");
        }
        for text in [
            "",
            "X7=kq",
            "QUJDRA==\n",
            "QUJDRA==\nQUJDREU=\n",
            "host=db user=app\n",
            "DSN=db;UID=app\n",
            "[default]\na=1\nb=2",
            "{\"a\":\"b=c\",\n\"d\":\"e=f\"}",
            "-----BEGIN KEY-----\nQQ==\n-----END KEY-----",
        ] {
            assert!(!looks_like_dotenv(text), "{text}");
        }
    }
}
