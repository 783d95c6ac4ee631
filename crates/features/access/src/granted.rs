//! Merges the grants that one identity has on one path, which can be spread over several policies.

use types::Timestamp;

/// How long an identity may read and write a path.
#[derive(Clone, Copy, Debug, Default)]
pub struct Granted {
    read: Option<End>,
    write: Option<End>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    At(Timestamp),
    Never,
}

impl Granted {
    /// Adds a grant. It is permanent unless it has an `expiration`.
    pub fn add(&mut self, write: bool, expiration: Option<Timestamp>) {
        let end = if write { &mut self.write } else { &mut self.read };
        *end = (*end).max(Some(expiration.map_or(End::Never, End::At)));
    }

    /// Returns whether each level is for writing, and its expiration. Reading is listed only if it outlasts writing.
    pub fn levels(self) -> impl Iterator<Item = (bool, Option<Timestamp>)> {
        let read = self.read.filter(|read| Some(*read) > self.write);
        [(false, read), (true, self.write)].into_iter().filter_map(|(write, end)| match end? {
            End::At(expiration) => Some((write, Some(expiration))),
            End::Never => Some((write, None)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_grants_that_add_access_are_listed() {
        let [soon, later] = [1, 2].map(|ms| Some(Timestamp::from_millis(ms)));
        for (grants, expected) in [
            ([(false, None), (false, soon)], &[(false, None)][..]),
            ([(false, later), (false, soon)], &[(false, later)]),
            ([(true, soon), (false, soon)], &[(true, soon)]),
            ([(true, None), (false, None)], &[(true, None)]),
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
