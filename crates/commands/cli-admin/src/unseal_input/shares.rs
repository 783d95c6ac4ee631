//! Reads unseal shares, one at a time, from a terminal or a pipe.

use std::fmt;
use std::io::{self, BufRead, IsTerminal};

use cli::prompt::{line, print_hint, raw_line};
use key_service::{Share, ShareSet};
use types::text::BYTE_ORDER_MARK;
use zeroize::Zeroizing;

/// Number of consecutive empty lines after which piped input is rejected.
const MAX_EMPTY_LINES: usize = 100;

/// Tracks the shares entered so far.
///
/// On a terminal, each share is validated as it is entered, so a typo means retyping only that share. Piped lines are
/// passed to the cluster unchecked, until end of input or an empty line after a complete set.
pub(crate) struct ShareReader {
    /// The acceptable share sets, or empty if they are unknown.
    known: Vec<ShareSet>,
    typed: Vec<EnteredShare>,
    /// The set that each piped share belongs to.
    piped: Vec<ShareSet>,
    /// Whether an empty line now ends the piped input. Set once the input has included a complete set or a malformed
    /// share.
    may_end: bool,
}

impl fmt::Debug for ShareReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareReader").finish_non_exhaustive()
    }
}

#[derive(Clone, Copy)]
struct EnteredShare {
    set: ShareSet,
    index: u8,
    threshold: u8,
}

impl ShareReader {
    /// Creates a reader that expects shares for the given provider IDs.
    pub(crate) fn of<'a>(providers: impl IntoIterator<Item = &'a str>) -> Self {
        let known = providers.into_iter().filter_map(ShareSet::from_provider_id).collect();
        Self { known, typed: Vec::new(), piped: Vec::new(), may_end: false }
    }

    /// Reads the next share, or returns `None` at end of input.
    pub(crate) fn read_share(&mut self) -> anyhow::Result<Option<Zeroizing<String>>> {
        if !io::stdin().is_terminal() {
            return self.next_piped(io::stdin().lock());
        }
        loop {
            let Some(mut text) = line(&self.prompt())?.filter(|text| !text.trim().is_empty()) else { return Ok(None) };
            if text.starts_with(BYTE_ORDER_MARK) {
                text.remove(0);
            }
            match self.accept(&text) {
                Ok(()) => return Ok(Some(text)),
                Err(reason) => print_hint(&format!("{reason}. Try again"))?,
            }
        }
    }

    fn next_piped(&mut self, mut source: impl BufRead) -> anyhow::Result<Option<Zeroizing<String>>> {
        for _ in 0..MAX_EMPTY_LINES {
            let Some(bytes) = raw_line(&mut source)? else { return Ok(None) };
            // A share is ASCII and has a checksum, so it is safe to drop the extra bytes added by byte-order marks and
            // UTF-16.
            let mut text = Zeroizing::new(String::with_capacity(bytes.len()));
            text.extend(bytes.iter().filter(|byte| byte.is_ascii() && **byte != 0).map(|byte| char::from(*byte)));
            let share = Zeroizing::new(text.trim().to_owned());
            if share.is_empty() {
                if self.may_end {
                    return Ok(None);
                }
                continue;
            }
            if let Ok(parsed) = Share::parse(&share) {
                self.piped.push(parsed.set());
                let count = self.piped.iter().filter(|set| **set == parsed.set()).count();
                self.may_end |= count >= usize::from(parsed.threshold());
            } else {
                anyhow::ensure!(!share.contains('\r'), "the shares on stdin have CR line breaks: use LF or CRLF");
                self.may_end = true;
            }
            return Ok(Some(share));
        }
        anyhow::bail!("stdin has {MAX_EMPTY_LINES} empty lines where a share is expected")
    }

    /// Returns whether at least `sets` share sets are complete. Piped shares are not counted, because piped input marks
    /// its own end.
    pub(crate) fn has_complete_sets(&self, sets: usize) -> bool {
        let first_of =
            |(index, typed): &(usize, &EnteredShare)| !self.typed[..*index].iter().any(|one| one.set == typed.set);
        let firsts = self.typed.iter().enumerate().filter(first_of);
        firsts.filter(|(_, typed)| self.count(typed.set) >= usize::from(typed.threshold)).count() >= sets
    }

    /// Discards the last share. Called when no node accepted it.
    pub(crate) fn discard_last(&mut self) {
        self.typed.pop();
    }

    /// Validates and records a share. The error is a message for the user.
    fn accept(&mut self, text: &str) -> Result<(), String> {
        let share = Share::parse(text).map_err(|error| format!("This share {error}"))?;
        if !self.known.is_empty() && !self.known.contains(&share.set()) {
            return Err(format!(
                "This is share {} of a different set, which does not unseal this \
                keyring",
                share.index()
            ));
        }
        if self.typed.iter().any(|typed| (typed.set, typed.index) == (share.set(), share.index())) {
            return Err(format!("Share {} has already been entered", share.index()));
        }
        self.typed.push(EnteredShare { set: share.set(), index: share.index(), threshold: share.threshold() });
        Ok(())
    }

    fn count(&self, set: ShareSet) -> usize {
        self.typed.iter().filter(|typed| typed.set == set).count()
    }

    fn prompt(&self) -> String {
        let incomplete = |typed: &&EnteredShare| self.count(typed.set) < usize::from(typed.threshold);
        match self.typed.iter().rev().find(incomplete) {
            Some(typed) => format!("Share {} of {} (not shown): ", self.count(typed.set) + 1, typed.threshold),
            None if self.typed.is_empty() => "Share 1 (not shown): ".to_owned(),
            None => "Share 1 of another set, or Enter to finish (not shown): ".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use key_service::Shamir;

    use super::*;

    fn new_shares() -> (Shamir, Vec<Zeroizing<String>>) {
        let (shamir, shares) = Shamir::generate(2, 3).unwrap();
        (shamir, shares.iter().map(Share::to_text).collect())
    }

    #[test]
    fn prompts_count_shares_and_report_mistakes() {
        use key_service::RootKeyProvider;
        let (one, of_one) = new_shares();
        let (_, of_other) = new_shares();
        let mut shares = ShareReader::of([one.id(), "keyfile-0011223344556677"]);
        assert_eq!(shares.prompt(), "Share 1 (not shown): ");
        assert!(shares.accept(&of_other[0]).unwrap_err().contains("of a different set"));
        shares.accept(&of_one[2]).unwrap();
        assert_eq!(shares.prompt(), "Share 2 of 2 (not shown): ");
        assert_eq!(shares.accept(&of_one[2]).unwrap_err(), "Share 3 has already been entered");
        assert!(shares.accept(&of_one[0][1..]).unwrap_err().contains("does not start with CKS"));
        assert!(!shares.has_complete_sets(1));
        shares.accept(&of_one[0]).unwrap();
        assert!(shares.has_complete_sets(1) && !shares.has_complete_sets(2));
    }

    #[test]
    fn sets_are_counted_separately() {
        let (_, of_one) = new_shares();
        let (_, of_other) = new_shares();
        let mut shares = ShareReader::of([]);
        for share in [&of_one[0], &of_other[0], &of_other[1]] {
            shares.accept(share).unwrap();
        }
        assert!(shares.has_complete_sets(1) && !shares.has_complete_sets(2));
        assert_eq!(shares.prompt(), "Share 2 of 2 (not shown): ");
        shares.accept(&of_one[1]).unwrap();
        assert!(shares.has_complete_sets(2));
        assert!(shares.prompt().starts_with("Share 1 of another set"));
    }

    #[test]
    fn empty_line_ends_input_after_complete_set() {
        let (_, new_shares) = new_shares();
        let text = format!("\u{feff}\r\n{}\r\n \r\n{}\r\n\r\nnew passphrase", *new_shares[0], *new_shares[1]);
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for mut source in [text.as_bytes(), &utf16] {
            let mut shares = ShareReader::of([]);
            let read: Vec<_> = std::iter::from_fn(|| shares.next_piped(&mut source).unwrap()).collect();
            assert_eq!(read, new_shares[..2]);
            assert!(source.len() >= "new passphrase".len());
        }
    }
}
