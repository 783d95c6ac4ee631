//! The shares that a sealed node was given, until there are enough of one set.
//!
//! Each share is checked by itself, so no client can hold up or use up the shares that others give.

use key_service::{Keyring, ProviderKind, Share, ShareSet};

/// The shares, by their sets. Each was held against the keyring before it came here.
#[derive(Default)]
pub(super) struct Shares {
    /// None is empty; the one that was given to last is at the end.
    sets: Vec<Vec<Share>>,
}

impl Shares {
    /// Keeps a share, and gives those of its set back once there are enough. Shares of other sets stay as they are.
    ///
    /// # Errors
    /// When it was given already.
    pub(super) fn take(&mut self, share: Share, keyring: &Keyring) -> Result<Option<Vec<Share>>, String> {
        // A node may be sealed for long, and its keyring may come from a peer meanwhile. The keyring's sets bound the
        // shares that are kept.
        let dealt = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
        let dealt: Vec<ShareSet> = dealt.filter_map(|name| ShareSet::of_provider_id(&name.id)).collect();
        self.sets.retain(|shares| shares.iter().all(|share| dealt.contains(&share.set())));

        let of_set = |shares: &Vec<Share>| shares.iter().any(|held| held.set() == share.set());
        let mut shares = self.sets.iter().position(of_set).map_or_else(Vec::new, |place| self.sets.remove(place));
        let (index, needed) = (share.index(), usize::from(share.threshold()));
        let is_known = shares.iter().any(|held| held.index() == index);
        if !is_known {
            shares.push(share);
        }
        if shares.len() >= needed {
            return Ok(Some(shares));
        }
        self.sets.push(shares);
        if is_known { Err(format!("share {index} was given already")) } else { Ok(None) }
    }

    /// The shares given of the set that was given to last, and the shares that it needs; zeros where there is none.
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
    fn shares_of_one_set_drop_none_of_another() {
        let ((first, of_first), (second, of_second)) = (Shamir::deal(3, 5).unwrap(), Shamir::deal(2, 3).unwrap());
        let now = Timestamp::from_millis(1);
        let (keyring, _) = Keyring::create(ClusterId([7; 16]), &[&first, &second], now).unwrap();
        let mut shares = Shares::default();
        let mut take = |share: &Share, keyring: &Keyring| {
            let enough = shares.take(Share::parse(&share.to_text()).unwrap(), keyring);
            (enough.map(|enough| enough.map(|shares| shares.len())), shares.count())
        };
        assert_eq!(take(&of_first[0], &keyring), (Ok(None), (1, 3)));
        assert_eq!(take(&of_second[0], &keyring), (Ok(None), (1, 2)));
        assert_eq!(take(&of_first[1], &keyring), (Ok(None), (2, 3)));
        assert_eq!(take(&of_first[1], &keyring), (Err("share 2 was given already".to_owned()), (2, 3)));
        assert_eq!(take(&of_first[4], &keyring), (Ok(Some(3)), (1, 2)));
        // A keyring that knows the other set no more takes its shares along.
        let (only_first, _) = Keyring::create(ClusterId([7; 16]), &[&first], now).unwrap();
        assert_eq!(take(&of_first[0], &only_first), (Ok(None), (1, 3)));
        assert_eq!(take(&of_second[1], &keyring), (Ok(None), (1, 2)));
    }
}
