//! Merges the grants that one identity has on one path, which can be spread over several policies.

use std::collections::BTreeMap;

use types::Timestamp;

/// The expiration of each grant that can be revoked alone, by whether it is for writing and whether it is temporary.
#[derive(Clone, Debug, Default)]
pub struct Granted(BTreeMap<(bool, bool), Option<Timestamp>>);

impl Granted {
    /// Adds a grant. It is permanent unless it has an `expiration`.
    pub fn add(&mut self, write: bool, expiration: Option<Timestamp>) {
        let end = self.0.entry((write, expiration.is_some())).or_default();
        *end = expiration.max(*end);
    }

    /// Returns whether each grant is for writing, and its expiration.
    pub fn levels(&self) -> impl Iterator<Item = (bool, Option<Timestamp>)> {
        self.0.iter().map(|((write, _), expiration)| (*write, *expiration))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_revocable_grant_is_listed_once() {
        let [soon, later] = [1, 2].map(|ms| Some(Timestamp::from_millis(ms)));
        for (grants, expected) in [
            ([(false, None), (false, None)], &[(false, None)][..]),
            ([(false, later), (false, soon)], &[(false, later)]),
            ([(true, soon), (true, None)], &[(true, None), (true, soon)]),
            ([(true, soon), (false, None)], &[(false, None), (true, soon)]),
        ] {
            let mut granted = Granted::default();
            for (write, expiration) in grants {
                granted.add(write, expiration);
            }
            assert_eq!(Vec::from_iter(granted.levels()), expected);
        }
    }
}
