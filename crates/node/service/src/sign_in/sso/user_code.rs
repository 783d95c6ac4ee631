//! The code that a person copies from a terminal to the console: 55 random bits and a check character.

use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use types::AccountId;

/// Letters and digits, without those that look alike (`I`, `1`, `O` and `0`).
const ALPHABET: &[u8; 32] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";
const LENGTH: usize = 12;
const GROUP: usize = 4;

/// Indexes into [`ALPHABET`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct UserCode([u8; LENGTH]);

impl UserCode {
    pub(super) fn generate() -> Self {
        let mut digits = key_service::random::<LENGTH>().map(|byte| byte % 32);
        digits[LENGTH - 1] = check_digit(&digits);
        Self(digits)
    }

    /// Parses a code as typed, ignoring case, dashes and whitespace. Returns `None` if it is mistyped.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let digit = |byte: u8| u8::try_from(ALPHABET.iter().position(|known| known.eq_ignore_ascii_case(&byte))?).ok();
        let typed = text.bytes().filter(|byte| *byte != b'-' && !byte.is_ascii_whitespace());
        let digits: Vec<u8> = typed.take(LENGTH + 1).map(digit).collect::<Option<_>>()?;
        let digits: [u8; LENGTH] = digits.try_into().ok()?;
        (digits[LENGTH - 1] == check_digit(&digits)).then_some(Self(digits))
    }

    /// Returns the key of the code's approval. It covers the account, so people in other accounts cannot approve the code.
    pub(super) fn hash(self, account: AccountId) -> [u8; 32] {
        let hash = digest(&SHA256, format!("{account} {self}").as_bytes());
        std::array::from_fn(|at| hash.as_ref()[at])
    }
}

impl fmt::Display for UserCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, digit) in self.0.into_iter().enumerate() {
            let separator = if at > 0 && at % GROUP == 0 { "-" } else { "" };
            write!(f, "{separator}{}", char::from(ALPHABET[usize::from(digit)]))?;
        }
        Ok(())
    }
}

/// Sums all digits but the last with distinct odd weights, which detects every wrong character and most swaps.
fn check_digit(digits: &[u8; LENGTH]) -> u8 {
    let weighted = digits[..LENGTH - 1].iter().zip((1_u8..).step_by(2));
    weighted.fold(0_u8, |sum, (digit, weight)| sum.wrapping_add(digit.wrapping_mul(weight))) % 32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_single_typo_is_detected() {
        let code = UserCode::generate();
        let text = code.to_string();
        assert!(UserCode::parse(&format!(" {} ", text.to_lowercase().replace('-', " "))) == Some(code), "{text}");
        for (at, right) in text.bytes().enumerate().filter(|(_, byte)| *byte != b'-') {
            for wrong in ALPHABET.iter().filter(|letter| **letter != right) {
                let typed = format!("{}{}{}", &text[..at], char::from(*wrong), &text[at + 1..]);
                assert!(UserCode::parse(&typed).is_none(), "{typed} for {text}");
            }
        }
        for typed in ["", &text[1..], &format!("{text}A"), "ÄÄÄÄ-ÄÄ"] {
            assert!(UserCode::parse(typed).is_none(), "{typed}");
        }
    }
}
