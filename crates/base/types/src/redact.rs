//! Keeps credentials out of errors and logs when someone passes one in place of a path or another setting.
//!
//! Credentials are recognized by their shape, so a password that could be a file name is not. The Python and Go
//! libraries have their own versions of [`is_confidential`].

use std::io::{self, Write};

/// Contains nothing that JSON would escape.
pub const PLACEHOLDER: &str = "[not shown: looks like a credential or file contents]";

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
/// The starts of JWTs, join tokens, and the tokens of Vault, GitHub, GitLab, Stripe and Slack.
const TOKEN_PREFIXES: &[&str] = &[
    "eyJ",
    "cj1.",
    "hvs.",
    "hvb.",
    "ghp_",
    "gho_",
    "ghs_",
    "github_pat_",
    "glpat-",
    "sk_live_",
    "sk_test_",
    "rk_live_",
    "whsec_",
    "xoxb-",
    "xoxp-",
];
const MIN_TOKEN_CHARS: usize = 12;
/// The length of a secret access key.
const MIN_KEY_CHARS: usize = 40;
/// Longer than the digests, key IDs and subjects that messages need to show.
const MIN_BLOB_CHARS: usize = 96;
const KEYFILE_DIGITS: usize = 64;
const SHARE_CHARS: usize = 83;

/// Returns whether an argument or setting looks like a credential or like the contents of a file.
pub fn is_confidential(value: &str) -> bool {
    let value = value.trim();
    let is_document = value.contains('\n') || (value.starts_with('{') && value.contains("\":"));
    is_document || is_share(value) || is_key(value) || message(value) != value
}

/// Returns a setting as an error may quote it.
pub fn setting(value: &str) -> &str {
    if is_confidential(value) { PLACEHOLDER } else { value }
}

/// Removes PEM blocks, tokens and the passwords of URLs from a message. JSON remains valid.
pub fn message(text: &str) -> String {
    // A short key looks like a fingerprint or an ID, except where it has failed as a path.
    let quotes_path = text.contains("(os error 2)");
    let text = replace_blocks(&replace_passwords(text));
    let is_in_word = |c: char| is_base64(c) || ".\\".contains(c);
    let mut redacted = String::with_capacity(text.len());
    for piece in text.split_inclusive(|c| !is_in_word(c)) {
        let word = piece.trim_end_matches(|c| !is_base64(c));
        let is_labelled = || redacted.trim_end_matches(['=', ':', '"']).ends_with("_fingerprint");
        let is_key_path =
            quotes_path && !is_labelled() && (is_key(word) || word.rsplit('/').next().is_some_and(is_key));
        redacted.push_str(if is_key_path || is_token(word) { PLACEHOLDER } else { word });
        redacted.push_str(&piece[word.len()..]);
    }
    redacted
}

/// Applies [`message`] to a log that writes each event in one call.
#[derive(Debug)]
pub struct RedactedLog<W>(pub W);

impl<W: Write> Write for RedactedLog<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        self.0.write_all(message(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn replace_passwords(text: &str) -> String {
    let mut pieces = text.split("://");
    let mut redacted = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let authority = piece.split(|c: char| c.is_whitespace() || "/\"".contains(c)).next().unwrap_or_default();
        match authority.find(':').zip(authority.rfind('@')) {
            Some((colon, at)) if colon < at => redacted.extend(["://", &piece[..=colon], "***", &piece[at..]]),
            _ => redacted.extend(["://", piece]),
        }
    }
    redacted
}

/// A block may have escaped line breaks, and may have been cut off before its END line.
fn replace_blocks(text: &str) -> String {
    let mut pieces = text.split(BEGIN);
    let mut redacted = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let is_in_block = |c: char| is_base64(c) || c.is_whitespace() || "=\\:,".contains(c);
        let block = piece.split(|c| !is_in_block(c)).next().unwrap_or_default().trim_end_matches(['\\', '\n']);
        let after = block.split_once(END).and_then(|(_, label)| label.split_once(DASHES));
        let length = block.len() - after.map_or(0, |(_, after)| after.len());
        let has_body = block.split(|c: char| !c.is_ascii_alphanumeric()).any(|run| run.len() > MIN_TOKEN_CHARS);
        redacted.extend(if has_body || after.is_some() { [PLACEHOLDER, &piece[length..]] } else { [BEGIN, piece] });
    }
    redacted
}

fn is_token(word: &str) -> bool {
    let has_prefix = |prefix: &&str| {
        let Some((before, after)) = word.split_once(prefix) else { return false };
        let body = after.split(['/', '.']).next().unwrap_or_default();
        let starts_word = !before.ends_with(char::is_alphanumeric) || before.ends_with("\\n");
        starts_word && body.len() >= MIN_TOKEN_CHARS && body.contains(char::is_uppercase)
    };
    word.len() > MIN_TOKEN_CHARS
        && (TOKEN_PREFIXES.iter().any(has_prefix) || is_share(word) || has_random_run(word, MIN_BLOB_CHARS))
}

fn is_share(text: &str) -> bool {
    let has_prefix = text.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("CKS"));
    has_prefix && text.bytes().filter(u8::is_ascii_alphanumeric).count() == SHARE_CHARS
}

fn is_key(text: &str) -> bool {
    let is_keyfile = text.len() == KEYFILE_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_keyfile || (!text.starts_with("arn:") && has_random_run(text, MIN_KEY_CHARS))
}

/// In random base64, two in five characters are capitals, and the case changes as often. Names rarely reach half of both.
fn has_random_run(text: &str, min_chars: usize) -> bool {
    text.split(|c| !is_base64(c)).filter(|run| run.len() >= min_chars).any(|run| {
        let cases = run.bytes().filter(u8::is_ascii_alphabetic).map(|letter| letter.is_ascii_uppercase());
        let capitals = cases.clone().filter(|is_capital| *is_capital).count();
        let changes = cases.clone().zip(cases.skip(1)).filter(|(one, next)| one != next).count();
        capitals.min(changes) * 5 >= run.len()
    })
}

const fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '-' | '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From RFC 8410.
    const PEM: &str = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
                       -----END PRIVATE KEY-----";
    const JWT: &str = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJjaSJ9.c2ln";
    /// From AWS's documentation.
    const ACCESS_KEY: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

    #[test]
    fn fingerprint_after_a_missing_file_is_kept() {
        let digits = "0f".repeat(32);
        let event = format!("why=\"cannot read /mnt/key: No such file (os error 2)\" certificate_fingerprint={digits}");
        assert_eq!(message(&event), event);
        assert!(!message(&format!("cannot read {digits}: No such file (os error 2)")).contains(&digits));
    }

    #[test]
    fn credentials_are_removed_however_they_are_quoted() {
        let share = format!("CKS{}", "-0A1B2".repeat(16));
        for value in
            [PEM, &PEM[..80], &PEM.replace('\n', " "), &PEM.replace('\n', "\r\n"), JWT, &ACCESS_KEY.repeat(3), &share]
        {
            assert!(is_confidential(value), "{value}");
            assert_eq!(message(&format!("invalid '{value}': why")), format!("invalid '{PLACEHOLDER}': why"));
            let in_json = |value: &str| format!("{:?}", format!("invalid {value:?}: why"));
            assert_eq!(message(&in_json(value)), in_json(PLACEHOLDER));
        }
        assert_eq!(message("bad postgres://app:p@ss@db:5432/a"), "bad postgres://app:***@db:5432/a");
    }

    #[test]
    fn short_key_is_removed_only_as_a_setting_or_a_path() {
        for value in [ACCESS_KEY, &"0f".repeat(32)] {
            assert_eq!(setting(value), PLACEHOLDER);
            assert!(!message(&format!("/etc/{value}: {}", io::Error::from_raw_os_error(2))).contains(value));
            assert!(message(&format!("the fingerprint is {value}")).contains(value));
        }
        assert!(is_confidential("A=1\nB=2") && is_confidential(r#"{"password": "a"}"#));
    }

    #[test]
    fn names_and_advice_are_kept() {
        for text in [
            "client.key\n",
            "{{ key_file }}",
            "Schlüssel/鍵.pem",
            "keys/surveyJanuaryToMarch2027.pem",
            "hvs.example.com:7400",
            "https://example.com:8443/anna@example.com",
            "/var/lib/kubelet/pods/0b5c7a1e-93f4-4c1d-8e57-2f6a9d3b7c10/volumes/kubernetes.io~projected/token",
            "Production/PaymentsService/DatabasePassword2027",
            "production/payments/STRIPE_WEBHOOK_SIGNING_SECRET",
            "stripe/sk_live_payments_service",
            "it has no `-----BEGIN` line",
            "expected -----BEGIN CERTIFICATE----- on line 1",
        ] {
            assert_eq!(setting(text), text);
        }
    }
}
