//! Rewrites the principals in a policy document, leaving all other text exactly as written.

/// Replaces principals in a policy document. `other` returns the replacement for a principal, or `None` to keep it.
///
/// Only the `AWS` values of `Principal` and `NotPrincipal` are replaced. The same string in a condition is left
/// unchanged.
pub fn replace_principals(text: &str, other: impl Fn(&str) -> Option<String>) -> String {
    let mut replaced = String::with_capacity(text.len());
    // The stack of open containers: `Some(last key)` for an object and `None` for a list.
    let mut open: Vec<Option<String>> = Vec::new();
    let mut rest = text;
    while let Some((before, from)) = rest.find(['"', '{', '[', '}', ']']).and_then(|at| rest.split_at_checked(at)) {
        replaced.push_str(before);
        let length = if from.starts_with('"') { quoted_string_len(from) } else { 1 };
        let (token, behind) = from.split_at_checked(length).unwrap_or((from, ""));
        rest = behind;
        let mut written = None;
        match token {
            "{" => open.push(Some(String::new())),
            "[" => open.push(None),
            "}" | "]" => _ = open.pop(),
            _ => {
                let value: String = serde_json::from_str(token).unwrap_or_default();
                if !behind.trim_start().starts_with(':') {
                    let new = if is_principal(&open) { other(&value) } else { None };
                    written = new.map(|new| serde_json::Value::from(new).to_string());
                } else if let Some(Some(key)) = open.last_mut() {
                    *key = value;
                }
            }
        }
        replaced.push_str(written.as_deref().unwrap_or(token));
    }
    replaced.push_str(rest);
    replaced
}

/// Returns whether a string at this JSON path is an `AWS` principal.
fn is_principal(open: &[Option<String>]) -> bool {
    let keys: Vec<&str> = open.iter().flatten().map(String::as_str).collect();
    matches!(keys.as_slice(), ["Statement", "Principal" | "NotPrincipal", "AWS"])
}

/// Returns the length of the quoted string at the start of `from`.
fn quoted_string_len(from: &str) -> usize {
    let mut is_escaped = false;
    for (at, c) in from.char_indices().skip(1) {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => return at + 1,
            _ => {}
        }
    }
    from.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replaced(text: &str) -> String {
        replace_principals(text, |principal| (principal == "a/b").then(|| "AIDA".to_owned()))
    }

    #[test]
    fn only_principals_are_replaced() {
        let text = r#"{ "Id":"a/b", "Statement" : [ {"Sid":"a/b", "Principal": {"AWS" : ["a\/b", "c", "a/b"], "Service": "a/b"},
            "Resource": "a/b", "Condition": {"StringEquals": {"aws:PrincipalArn": "a/b", "x:\"": "a/b"}} },
            {"NotPrincipal":{"AWS":"a/b"}} ] }"#;
        let expected = text
            .replace(r#"["a\/b", "c", "a/b"]"#, r#"["AIDA", "c", "AIDA"]"#)
            .replace(r#"{"AWS":"a/b"}"#, r#"{"AWS":"AIDA"}"#);
        assert_eq!(replaced(text), expected);
        assert_eq!(
            replaced(r#"{"Statement":{"Principal":{"AWS":"a/b"}}}"#),
            r#"{"Statement":{"Principal":{"AWS":"AIDA"}}}"#
        );
        assert_eq!(replaced(r#"{"Statement":{"Principal":"a/b"}}"#), r#"{"Statement":{"Principal":"a/b"}}"#);
    }

    #[test]
    fn malformed_input_is_returned_unchanged() {
        for text in ["", "\"", "\"\\", "]}", "{\"a", "é\"é\"é", "{{{[[["] {
            assert_eq!(replaced(text), text);
        }
    }
}
