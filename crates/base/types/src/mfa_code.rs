//! The code of an MFA device, as a person types it.

use std::fmt;

const DIGITS: usize = 6;

/// Six decimal digits. `Debug` does not show them.
#[derive(Clone, Copy)]
pub struct TypedMfaCode(u32);

impl TypedMfaCode {
    /// Parses a code. Whitespace is ignored, because authenticator apps show a space in the middle.
    pub fn parse(typed: &str) -> Option<Self> {
        let digits = || typed.chars().filter(|character| !character.is_whitespace());
        if digits().count() != DIGITS {
            return None;
        }
        digits().try_fold(0, |number, digit| Some(number * 10 + digit.to_digit(10)?)).map(Self)
    }

    pub const fn number(self) -> u32 {
        self.0
    }

    /// Returns the code in the form that AWS's operations require.
    pub fn digits(self) -> String {
        format!("{:0DIGITS$}", self.0)
    }
}

impl fmt::Debug for TypedMfaCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TypedMfaCode")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whitespace_is_ignored() {
        for typed in ["012345", "012 345", " 012\u{a0}345\n"] {
            assert_eq!(TypedMfaCode::parse(typed).unwrap().digits(), "012345", "{typed:?}");
        }
        for typed in ["", "12345", "1234567", "+12345", "12345a"] {
            assert!(TypedMfaCode::parse(typed).is_none(), "{typed:?}");
        }
    }
}
