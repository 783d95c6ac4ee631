//! The GetRandomPassword operation.

use types::{ApiError, Plaintext};
use zeroize::Zeroizing;

use super::messages::{GetRandomPasswordInput, GetRandomPasswordOutput};
use super::validate::{self, GetRandomPasswordRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

use_case! {
    /// Generates a password without storing it.
    GetRandomPassword(GetRandomPasswordInput => GetRandomPasswordRequest) -> GetRandomPasswordOutput
        = |input, _| validate::get_random_password(input);
}

impl Read for GetRandomPassword {
    async fn act(request: Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        Ok(GetRandomPasswordOutput { random_password: password(&request, &mut RandomSource::default()) })
    }
}

/// Generates a password exactly as GetRandomPassword does.
///
/// # Errors
/// ValidationException, InvalidParameter.
pub(crate) fn random_password(input: GetRandomPasswordInput) -> Result<Plaintext, ApiError> {
    Ok(password(&validate::get_random_password(input)?, &mut RandomSource::default()))
}

/// Picks one character of each required type, fills the remaining length from all allowed characters, and shuffles the
/// result.
fn password(request: &GetRandomPasswordRequest, random: &mut RandomSource) -> Plaintext {
    let any = request.types.concat();
    let mut characters = Zeroizing::new(Vec::with_capacity(request.length));
    if request.require_each {
        characters.extend(request.types.iter().map(|of_type| random.one_of(of_type)));
    }
    while characters.len() < request.length {
        characters.push(random.one_of(&any));
    }
    for end in (2..=characters.len()).rev() {
        characters.swap(end - 1, random.below(end));
    }
    Plaintext::copy_from(&characters)
}

/// Buffered randomness from the operating system, consumed two bytes at a time.
#[derive(Default)]
struct RandomSource {
    block: Zeroizing<Vec<u8>>,
}

impl RandomSource {
    const BLOCK: usize = 256;

    fn one_of(&mut self, characters: &[u8]) -> u8 {
        characters[self.below(characters.len())]
    }

    /// Returns a uniform random number below `end`, which must be in `1..65_536`. Uses rejection sampling to avoid
    /// modulo bias.
    fn below(&mut self, end: usize) -> usize {
        let round = (usize::from(u16::MAX) + 1) / end * end;
        loop {
            let random = usize::from(self.next());
            if random < round {
                return random % end;
            }
        }
    }

    fn next(&mut self) -> u16 {
        loop {
            if let (Some(high), Some(low)) = (self.block.pop(), self.block.pop()) {
                return u16::from_be_bytes([high, low]);
            }
            let block = Zeroizing::new(key_service::random::<{ Self::BLOCK }>());
            self.block = Zeroizing::new(block.to_vec());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn generated(input: GetRandomPasswordInput) -> String {
        let request = validate::get_random_password(input).unwrap();
        let password = password(&request, &mut RandomSource::default());
        String::from_utf8(password.expose_secret().to_vec()).unwrap()
    }

    fn of_length(length: i64) -> GetRandomPasswordInput {
        GetRandomPasswordInput { password_length: Some(length), ..GetRandomPasswordInput::default() }
    }

    #[test]
    fn password_has_length_and_required_types() {
        for length in [4, 5, 32, 4096] {
            for _ in 0..50 {
                let password = generated(of_length(length));
                assert_eq!(password.len(), usize::try_from(length).unwrap());
                let has = |is_member: fn(&u8) -> bool| password.bytes().any(|byte| is_member(&byte));
                assert!(has(u8::is_ascii_lowercase) && has(u8::is_ascii_uppercase));
                assert!(has(u8::is_ascii_digit) && has(u8::is_ascii_punctuation) && !password.contains(' '));
            }
        }
        let spaced = GetRandomPasswordInput { include_space: Some(true), ..of_length(5) };
        assert!(generated(spaced).contains(' '));
    }

    #[test]
    fn excluded_characters_never_appear() {
        let input = || GetRandomPasswordInput {
            exclude_characters: Some("abcdefABCDEF/@\"' \\".to_owned()),
            exclude_numbers: Some(true),
            ..of_length(4096)
        };
        let password = generated(input());
        assert!(!password.contains(|c: char| c.is_ascii_digit() || "abcdefABCDEF/@\"' \\".contains(c)));
    }

    #[test]
    fn optional_types_may_be_missing() {
        let input = || GetRandomPasswordInput { require_each_included_type: Some(false), ..of_length(1) };
        let types: std::collections::BTreeSet<bool> =
            (0..200).map(|_| generated(input()).bytes().all(|byte| byte.is_ascii_alphanumeric())).collect();
        assert_eq!(types.len(), 2);
    }

    #[test]
    fn characters_and_positions_are_uniform() {
        let mut random = RandomSource::default();
        for end in [1, 3, 10, 62, 94] {
            let mut seen = BTreeMap::<usize, u32>::new();
            let rounds = 4_000 * u32::try_from(end).unwrap();
            (0..rounds).for_each(|_| *seen.entry(random.below(end)).or_default() += 1);
            // Each value is expected 4,000 times, with a standard deviation of at most 63.
            assert_eq!(seen.len(), end);
            assert!(seen.values().all(|count| (4_000 - 400..=4_000 + 400).contains(count)), "{end}: {seen:?}");
        }
        // With four types in four positions, the digit is equally likely to be in each position.
        let mut places = [0_u32; 4];
        for _ in 0..4_000 {
            places[generated(of_length(4)).find(|c: char| c.is_ascii_digit()).unwrap()] += 1;
        }
        assert!(places.iter().all(|count| (800..1_200).contains(count)), "{places:?}");
    }

    #[test]
    fn passwords_are_unique() {
        assert_ne!(generated(of_length(32)), generated(of_length(32)));
    }
}
