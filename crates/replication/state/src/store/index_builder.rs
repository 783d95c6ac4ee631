//! Bulk-builds the secret indexes while a state is loaded.
//!
//! Inserting names and ARNs in random order walks tree nodes and strings that are not in the CPU cache, which dominates
//! startup time with a million secrets. They are therefore collected, sorted once and inserted in two ascending
//! passes.

use std::collections::BTreeMap;
use std::{panic, thread};

use types::{Namespace, SecretName};

use crate::invariants::BrokenInvariant;
use crate::secrets::arn_index::{self, ArnIndex};
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::{NamespaceIndex, State};
use crate::store::record::{RecordKey, RecordKind};

/// Collects the names and ARNs of secrets, which must arrive in UID order.
#[derive(Debug, Default)]
pub(crate) struct IndexBuilder {
    namespaces: BTreeMap<Namespace, Vec<(SecretName, SecretUid)>>,
    arns: Vec<arn_index::Entry>,
}

impl IndexBuilder {
    /// Adds a secret, and interns its namespace so that secrets share one allocation.
    pub(crate) fn push(&mut self, secret: &mut Secret) {
        if !self.namespaces.contains_key(&secret.namespace) {
            self.namespaces.insert(secret.namespace.clone(), Vec::new());
        }
        let Some((namespace, _)) = self.namespaces.get_key_value(&secret.namespace) else { return };
        secret.namespace = namespace.clone();
        if let Some(names) = self.namespaces.get_mut(&secret.namespace) {
            names.push((secret.name.clone(), secret.uid));
        }
        self.arns.push(arn_index::Entry::new(&secret.arn, secret.uid));
    }

    /// Installs the indexes in a state that has all of the secrets but no indexes yet.
    ///
    /// # Errors
    /// Fails if a secret has the same name or ARN as an earlier one.
    pub(crate) fn finish(self, state: &mut State) -> Result<(), BrokenInvariant> {
        let Self { namespaces, arns } = self;
        let arn_of = |uid| state.secret(uid).map(|secret| &secret.arn);
        let (indexes, arns) = thread::scope(|scope| {
            let arns = scope.spawn(|| ArnIndex::from_entries(arns, |one, other| arn_of(one) == arn_of(other)));
            let indexes = namespaces.into_iter().map(|(namespace, names)| Ok((namespace, index(names)?)));
            let indexes = indexes.collect::<Result<_, _>>();
            (indexes, arns.join().unwrap_or_else(|panicked| panic::resume_unwind(panicked)))
        });
        state.namespaces = indexes.map_err(|uid| broken(uid, "has a duplicate name"))?;
        state.arns = arns.map_err(|uid| broken(uid, "has a duplicate ARN"))?;
        Ok(())
    }
}

fn broken(uid: SecretUid, why: &'static str) -> BrokenInvariant {
    BrokenInvariant { key: RecordKey::numbered(RecordKind::Secret, uid.0), why }
}

/// Builds the index of a namespace. If two secrets have the same name, returns the later one's UID as the error.
fn index(names: Vec<(SecretName, SecretUid)>) -> Result<NamespaceIndex, SecretUid> {
    let by_creation = names.iter().map(|(_, uid)| *uid).collect();
    let shared = shared_prefix(&names);
    // Store the first bytes after the common prefix inline, so that almost no comparison has to dereference the name.
    let mut sorted: Vec<_> = names.into_iter().map(|(name, uid)| (sort_key(&name, shared), name, uid)).collect();
    sorted.sort_unstable();
    let twice = sorted.windows(2).find(|pair| pair[0].1 == pair[1].1);
    if let Some([_, (_, _, uid)]) = twice {
        return Err(*uid);
    }
    let by_name = sorted.into_iter().map(|(_, name, uid)| (name, uid)).collect();
    Ok(NamespaceIndex { by_name, by_creation })
}

/// Returns the length in bytes of the prefix that all names share.
fn shared_prefix(names: &[(SecretName, SecretUid)]) -> usize {
    let Some((first, rest)) = names.split_first() else { return 0 };
    let first = first.0.as_str().as_bytes();
    rest.iter().fold(first.len(), |shared, (name, _)| {
        first.iter().zip(name.as_str().as_bytes()).take(shared).take_while(|(one, other)| one == other).count()
    })
}

/// Packs the 16 bytes of `name` starting at `from` into an integer. If two such integers differ, they sort in the same
/// order as their names.
fn sort_key(name: &SecretName, from: usize) -> u128 {
    let bytes = name.as_str().as_bytes().get(from..).unwrap_or_default();
    let mut digits = [0; size_of::<u128>()];
    digits.iter_mut().zip(bytes).for_each(|(digit, byte)| *digit = *byte);
    u128::from_be_bytes(digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(texts: &[&str]) -> Vec<(SecretName, SecretUid)> {
        let name = |(text, uid): (&&str, u64)| (SecretName::parse(text).unwrap(), SecretUid(uid));
        texts.iter().zip(1..).map(name).collect()
    }

    #[test]
    fn indexes_names_with_common_prefixes() {
        let long = "a".repeat(40);
        let longer = format!("{long}b");
        for texts in [
            &["b", "a", "c"][..],
            &["prod/db/one", "prod/db/another", "prod/db/", "prod/db/oneself"],
            &[&longer, &long, "aa"],
            &[&longer, &long],
            &["alone"],
        ] {
            let index = index(names(texts)).unwrap();
            assert_eq!(index, {
                let mut expected = NamespaceIndex::default();
                for (name, uid) in names(texts) {
                    expected.by_name.insert(name, uid);
                    expected.by_creation.insert(uid);
                }
                expected
            });
            for (name, uid) in names(texts) {
                assert_eq!(index.by_name.get(&name), Some(&uid));
            }
        }
    }

    #[test]
    fn duplicate_name_reports_later_secret() {
        let long = "a".repeat(40);
        assert_eq!(index(names(&["b", "a", "b"])).unwrap_err(), SecretUid(3));
        assert_eq!(index(names(&[&long, &long])).unwrap_err(), SecretUid(2));
    }
}
