//! An index of secrets by the principals that their resource policies can allow to describe them.
//!
//! It is not part of the state, because building it parses every policy, which would delay a node's start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use policy::Action;
use types::{AccountId, UniqueId};

use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::SecretUid;
use crate::state::State;
use crate::store::table::Table;

/// The index for the policies of one state.
#[derive(Default)]
pub struct GranteeIndex {
    policies: Table<ResourcePolicy>,
    entries: BTreeSet<Entry>,
    by_secret: BTreeMap<SecretUid, Vec<Entry>>,
}

debug_as_name!(GranteeIndex);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    account: AccountId,
    grantee: Option<UniqueId>,
    name: Arc<str>,
    secret: SecretUid,
}

impl GranteeIndex {
    /// Returns whether the index is known to match `state`.
    pub fn is_current(&self, state: &State) -> bool {
        self.policies.ptr_eq(&state.policies)
    }

    /// Makes the index match `state`, which may be an earlier one. Parses each policy that differs.
    pub fn update(&mut self, state: &State) {
        let earlier = std::mem::replace(&mut self.policies, state.policies.clone());
        for change in earlier.diff(&state.policies) {
            match change {
                DiffItem::Add(_, policy) | DiffItem::Update { new: (_, policy), .. } => {
                    self.remove(policy.secret);
                    self.insert(policy, state);
                }
                DiffItem::Remove(secret, _) => self.remove(*secret),
            }
        }
    }

    /// Returns the names with this prefix whose policy names `grantee`, a user or role. `None` selects the policies that
    /// are open to anyone. The names are those of all of the account's regions, and may repeat.
    pub fn names(&self, account: AccountId, grantee: Option<UniqueId>, prefix: &str) -> Vec<Arc<str>> {
        let first = Entry { account, grantee, name: prefix.into(), secret: SecretUid(0) };
        let is_wanted =
            |entry: &&Entry| entry.account == account && entry.grantee == grantee && entry.name.starts_with(prefix);
        self.entries.range(first..).take_while(is_wanted).map(|entry| entry.name.clone()).collect()
    }

    fn insert(&mut self, record: &ResourcePolicy, state: &State) {
        let (Some(document), Some(secret)) = (&record.document, state.secret(record.secret)) else { return };
        let policy = document.parsed();
        let grantees = policy.grantees(Action::DescribeSecret);
        let ids = grantees.ids.into_iter().filter_map(UniqueId::parse).map(Some);
        let account = secret.namespace.account;
        let name: Arc<str> = secret.name.as_str().into();
        for grantee in ids.chain(grantees.has_anyone.then_some(None)) {
            let entry = Entry { account, grantee, name: name.clone(), secret: secret.uid };
            self.entries.insert(entry.clone());
            self.by_secret.entry(secret.uid).or_default().push(entry);
        }
    }

    fn remove(&mut self, secret: SecretUid) {
        for entry in self.by_secret.remove(&secret).unwrap_or_default() {
            self.entries.remove(&entry);
        }
    }
}
