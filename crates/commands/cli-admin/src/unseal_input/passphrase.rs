//! Reads passphrases from a terminal or a pipe.

use std::io::{self, IsTerminal};

use anyhow::Context;
use cli::output::warn;
use cli::prompt::line;
use key_service::Share;
use types::text::BYTE_ORDER_MARK;
use zeroize::Zeroizing;

/// The minimum length of a new passphrase, in bytes. Nodes enforce the same limit.
const MIN_PASSPHRASE_BYTES: usize = 12;

/// Reads an existing passphrase.
pub(crate) fn passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let typed = line("Passphrase (not shown): ")?.context("no passphrase on stdin")?;
    anyhow::ensure!(!typed.is_empty(), "the passphrase is empty");
    if let Some(addition) = invisible_character_warning(&typed) {
        warn(addition);
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

/// Returns a warning about invisible characters that an editor may have added. They are never stripped, because that
/// would change the derived key.
fn invisible_character_warning(passphrase: &str) -> Option<&'static str> {
    if passphrase.starts_with(BYTE_ORDER_MARK) {
        Some(
            "the passphrase on stdin begins with a byte-order mark, which is treated as part of the passphrase: \
             save the file without one",
        )
    } else if passphrase.contains('\0') {
        Some("the passphrase on stdin contains NUL characters and may be UTF-16: save the file as UTF-8")
    } else if passphrase.trim().len() < passphrase.len() {
        Some("the passphrase begins or ends with a space, which is treated as part of the passphrase")
    } else {
        None
    }
}

/// Reads and validates a new passphrase. On a terminal, it must be entered twice.
pub(crate) fn new_passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let prompt = format!("New passphrase, at least {MIN_PASSPHRASE_BYTES} characters (not shown): ");
    let typed = line(&prompt)?.context("no passphrase on stdin")?;
    // Such a passphrase could never be typed in later. NUL bytes indicate UTF-16.
    anyhow::ensure!(
        !typed.starts_with(BYTE_ORDER_MARK) && !typed.contains('\0'),
        "stdin is UTF-16 or has a byte-order mark: save the file as UTF-8 without a byte-order mark"
    );
    anyhow::ensure!(
        typed.len() >= MIN_PASSPHRASE_BYTES,
        "the passphrase must be at least {MIN_PASSPHRASE_BYTES} bytes long; nothing was changed"
    );
    anyhow::ensure!(
        Share::parse(&typed).is_err(),
        "expected the new passphrase but found a share: remove the empty lines between the shares. Nothing was \
         changed"
    );
    anyhow::ensure!(
        typed.trim().len() == typed.len(),
        "the new passphrase begins or ends with a space: remove it. Nothing was changed"
    );
    if io::stdin().is_terminal() {
        let again = line("Repeat the passphrase: ")?;
        anyhow::ensure!(
            again.is_some_and(|again| *again == *typed),
            "the passphrases do not match; nothing was changed"
        );
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

#[cfg(test)]
mod tests {
    use key_service::{Keyring, Passphrase, PassphraseCost};
    use types::{ClusterId, Timestamp};

    use super::*;

    #[test]
    fn minimum_passphrase_length_matches_keyring() {
        let takes = |bytes: usize| {
            let passphrase = Zeroizing::new(vec![b'x'; bytes]);
            let provider = Passphrase::new(Passphrase::generate_id(), passphrase, PassphraseCost::FLOOR).unwrap();
            Keyring::create(ClusterId([1; 16]), &[&provider], Timestamp::from_millis(1)).is_ok()
        };
        assert!(takes(MIN_PASSPHRASE_BYTES));
        assert!(!takes(MIN_PASSPHRASE_BYTES - 1));
    }

    #[test]
    fn invisible_passphrase_characters_are_reported() {
        assert_eq!(invisible_character_warning("correct horse"), None);
        for (passphrase, cause) in [("\u{feff}pass", "byte-order"), ("p\0a\0", "UTF-16"), ("pass ", "space")] {
            assert!(invisible_character_warning(passphrase).unwrap().contains(cause), "{passphrase:?}");
        }
    }
}
