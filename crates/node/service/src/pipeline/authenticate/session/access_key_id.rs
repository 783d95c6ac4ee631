//! Access key IDs of temporary credentials.

use types::{AccessKeyId, AccountId, ApiError, ErrorCode};

/// The prefix of temporary access key IDs.
const ID_PREFIX: &str = "ASIA";

const BASE32: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// Generates an access key ID in AWS's format: five bytes of account number followed by five random bytes. The account
/// can therefore be recovered from the ID.
pub(crate) fn generate_session_key_id(account: AccountId) -> Result<AccessKeyId, ApiError> {
    let [_, _, _, number @ ..] = account.number().to_be_bytes();
    let random = key_service::random::<5>();
    let bits = number.into_iter().chain(random).fold(0_u128, |bits, byte| bits << 8 | u128::from(byte));
    let digit = |index: u32| usize::try_from(bits >> (5 * index) & 31).unwrap_or_default();
    let id: String = ID_PREFIX.chars().chain((0..16).rev().map(|index| char::from(BASE32[digit(index)]))).collect();
    AccessKeyId::parse(&id).ok_or(ErrorCode::InternalService.into())
}

/// Extracts the account from a temporary access key ID. Returns `None` for other IDs.
pub(crate) fn account_of(id: &AccessKeyId) -> Option<AccountId> {
    let digits = id.as_str().strip_prefix(ID_PREFIX).filter(|digits| digits.len() == 16)?;
    let number = digits.bytes().take(8).try_fold(0_u64, |number, byte| {
        let digit = BASE32.iter().position(|known| *known == byte)?;
        Some(number << 5 | u64::try_from(digit).ok()?)
    })?;
    AccountId::from_number(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_key_id_encodes_account() {
        for text in ["000000000000", "123456789012", "999999999999"] {
            let account = text.parse().unwrap();
            let one = generate_session_key_id(account).unwrap();
            let other = generate_session_key_id(account).unwrap();
            assert!(one.as_str().starts_with("ASIA") && one.as_str().len() == 20, "{one:?}");
            assert_eq!(account_of(&one), Some(account));
            assert_ne!(one, other);
        }
        assert_eq!(account_of(&AccessKeyId::parse("AKIAIOSFODNN7EXAMPLE").unwrap()), None);
    }
}
