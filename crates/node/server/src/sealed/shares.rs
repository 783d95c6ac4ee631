//! Collects unseal shares on a sealed node until one set reaches its threshold.
//!
//! Each share is verified individually, so no client can block or consume the shares that others submit.

use key_service::{Keyring, ProviderKind, Share, ShareSet};

/// The submitted shares, grouped by set. Each has already been verified against the keyring.
#[derive(Default)]
pub(super) struct ShareCollector {
    /// No set is empty, and the most recently updated one is last.
    sets: Vec<Vec<Share>>,
}

impl ShareCollector {
    /// Adds a share. Once its set reaches the threshold, removes and returns that set's shares. Other sets are
    /// unaffected.
    ///
    /// # Errors
    /// Fails if the share has already been submitted.
    pub(super) fn add(&mut self, share: Share, keyring: &Keyring) -> Result<Option<Vec<Share>>, String> {
        // A peer may replace the keyring while the node is sealed. Dropping sets that are no longer in the keyring
        // bounds the number of stored shares.
        let dealt = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
        let dealt: Vec<ShareSet> = dealt.filter_map(|name| ShareSet::from_provider_id(&name.id)).collect();
        self.sets.retain(|shares| shares.iter().all(|share| dealt.contains(&share.set())));

        let of_set = |shares: &Vec<Share>| shares.iter().any(|held| held.set() == share.set());
        let mut shares = self.sets.iter().position(of_set).map_or_else(Vec::new, |place| self.sets.remove(place));
        let index = share.index();
        let needed = usize::from(share.threshold());
        let is_known = shares.iter().any(|held| held.index() == index);
        if !is_known {
            shares.push(share);
        }
        if shares.len() >= needed {
            return Ok(Some(shares));
        }
        self.sets.push(shares);
        if is_known { Err(format!("share {index} has already been submitted")) } else { Ok(None) }
    }

    /// Returns the share count and threshold of the most recently updated set, or zeros if there is none.
    pub(super) fn count(&self) -> (usize, u8) {
        let last = self.sets.last();
        last.and_then(|shares| Some((shares.len(), shares.first()?.threshold()))).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use key_service::Shamir;
    use types::{ClusterId, Timestamp};

    use super::*;

    #[test]
    fn share_sets_are_independent() {
        let (first, of_first) = Shamir::generate(3, 5).unwrap();
        let (second, of_second) = Shamir::generate(2, 3).unwrap();
        let now = Timestamp::from_millis(1);
        let (keyring, _) = Keyring::create(ClusterId([7; 16]), &[&first, &second], now).unwrap();
        let mut shares = ShareCollector::default();
        let mut take = |share: &Share, keyring: &Keyring| {
            let enough = shares.add(Share::parse(&share.to_text()).unwrap(), keyring);
            (enough.map(|enough| enough.map(|shares| shares.len())), shares.count())
        };
        assert_eq!(take(&of_first[0], &keyring), (Ok(None), (1, 3)));
        assert_eq!(take(&of_second[0], &keyring), (Ok(None), (1, 2)));
        assert_eq!(take(&of_first[1], &keyring), (Ok(None), (2, 3)));
        assert_eq!(take(&of_first[1], &keyring), (Err("share 2 has already been submitted".to_owned()), (2, 3)));
        assert_eq!(take(&of_first[4], &keyring), (Ok(Some(3)), (1, 2)));
        // Shares are dropped when their set is no longer in the keyring.
        let (only_first, _) = Keyring::create(ClusterId([7; 16]), &[&first], now).unwrap();
        assert_eq!(take(&of_first[0], &only_first), (Ok(None), (1, 3)));
        assert_eq!(take(&of_second[1], &keyring), (Ok(None), (1, 2)));
    }
}
