//! Key shredding: finds and removes residual material of destroyed KMS keys in the files of cluster members.
//!
//! Destroying a key removes its material from the state. Older logs and checkpoints still contain the material,
//! encrypted under a barrier key term. These files are removed automatically when a barrier key term is retired, or
//! immediately when the members are compacted.

use std::collections::BTreeMap;

use api::cluster::ShredStatusInput;
use api::{ToValue, Value, responses};
use consensus::{Holdings, Replica};
use types::{ApiError, ErrorCode, KeyId, NodeId, Principal, Timestamp};

use super::validate::key_in_any_account;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::{no_resource, use_case};
use crate::service::Service;
use crate::service::administration::Administration;

/// Where a key's material may still be on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShredStatus {
    pub key: KeyId,
    pub lifecycle: KeyLifecycle,
    /// For each member, which of its files may contain the key, or why that is unknown.
    pub nodes: BTreeMap<NodeId, Result<KeyRemains, String>>,
}

/// Whether a key still exists or has been destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyLifecycle {
    Present {
        /// When the key will be deleted, if deletion is scheduled.
        deletion_date: Option<Timestamp>,
    },
    /// The key's material has been removed from the state.
    Destroyed {
        /// The log time at which the key was destroyed.
        at: Timestamp,
        /// The index of the last log entry that may contain the material.
        index: u64,
    },
}

/// Which of one member's files may contain a key's material.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyRemains {
    /// A log file.
    pub log: bool,
    /// The checkpoint files.
    pub checkpoints: bool,
    /// A snapshot that is being received.
    pub snapshot: bool,
    /// The number of data directories that were set aside.
    pub set_aside: u32,
}

impl KeyRemains {
    /// Returns `true` if none of the files can contain the material.
    pub const fn is_none(&self) -> bool {
        !self.log && !self.checkpoints && !self.snapshot && self.set_aside == 0
    }
}

impl ShredStatus {
    /// Returns the log time of the key's destruction, and the index of the last log entry that may contain the
    /// material.
    const fn destroyed(&self) -> Option<(Timestamp, u64)> {
        match self.lifecycle {
            KeyLifecycle::Destroyed { at, index } => Some((at, index)),
            KeyLifecycle::Present { .. } => None,
        }
    }

    /// Returns the scheduled deletion date of a key that still exists.
    const fn deletion_date(&self) -> Option<Timestamp> {
        match self.lifecycle {
            KeyLifecycle::Present { deletion_date } => deletion_date,
            KeyLifecycle::Destroyed { .. } => None,
        }
    }

    /// Returns whether the material is gone from every member's files, or `None` if this is unknown because some
    /// members did not respond.
    pub fn is_gone(&self) -> Option<bool> {
        if matches!(self.lifecycle, KeyLifecycle::Present { .. }) {
            return Some(false);
        }
        let reported = self.nodes.values().filter_map(|node| node.as_ref().ok());
        if reported.clone().any(|remains| !remains.is_none()) {
            return Some(false);
        }
        (reported.count() == self.nodes.len()).then_some(true)
    }
}

/// One member's entry in the response.
struct NodeRemains<'a> {
    id: NodeId,
    result: &'a Result<KeyRemains, String>,
}

responses! {
    ShredStatus: |status| {
        "KeyId": status.key,
        "DestroyedMs": status.destroyed().map(|(at, _)| at.as_millis()),
        "DestroyedIndex": status.destroyed().map(|(_, index)| index),
        "DeletionMs": status.deletion_date().map(Timestamp::as_millis),
        "Gone": status.is_gone(),
        "Nodes": status.nodes.iter().map(|(id, result)| NodeRemains { id: *id, result }).collect::<Vec<_>>(),
    }
    NodeRemains<'_>: |node| {
        "Id": node.id,
        "Remains": node.result.as_ref().map_or(Value::Absent, ToValue::to_value),
        "Unknown": node.result.as_ref().err().map(String::as_str),
    }
    KeyRemains: |remains| {
        "Log": remains.log,
        "Checkpoints": remains.checkpoints,
        "Snapshot": remains.snapshot,
        "SetAside": remains.set_aside,
    }
}

impl Service {
    /// Handles ShredStatus by dispatching to one of two use cases, which require different permissions.
    pub(crate) async fn shred_status(
        &self,
        caller: &Caller,
        input: ShredStatusInput,
    ) -> Result<ServiceResponse<ShredStatus>, ApiError> {
        match input.compact {
            Some(true) => self.administer::<CompactCluster>(caller, input).await,
            Some(false) | None => self.administer::<DescribeShredding>(caller, input).await,
        }
    }
}

#[derive(Debug)]
pub(crate) struct ShredStatusRequest {
    key: KeyId,
}

no_resource!(ShredStatusRequest);

fn parse(input: ShredStatusInput) -> Result<ShredStatusRequest, ApiError> {
    Ok(ShredStatusRequest { key: key_in_any_account(&input.key_id.unwrap_or_default())? })
}

use_case! {
    /// Reports where a key's material may still be on disk.
    ///
    /// Returns NotFound for an unknown key, including a destroyed key that has since dropped out of the history of
    /// recently destroyed keys.
    DescribeShredding(ShredStatusInput => ShredStatusRequest) -> ShredStatus = |input, _| parse(input);
}

impl Administration for DescribeShredding {
    async fn perform(
        request: Authorized<'_, ShredStatusRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<ShredStatus, ApiError> {
        status(service.replica(), request.key, &BTreeMap::new()).await
    }
}

use_case! {
    /// Compacts every reachable member, then reports where the key's material may remain. The status includes any
    /// compaction failures.
    CompactCluster(ShredStatusInput => ShredStatusRequest) -> ShredStatus = |input, _| parse(input);
}

impl Administration for CompactCluster {
    async fn perform(
        request: Authorized<'_, ShredStatusRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<ShredStatus, ApiError> {
        let replica = service.replica();
        key_lifecycle(replica, request.key)?;
        let compacted = replica.compact_all().await;
        status(replica, request.key, &compacted).await
    }
}

/// Looks up the key in this node's state, which the request pipeline has already brought up to date.
fn key_lifecycle(replica: &Replica, key: KeyId) -> Result<KeyLifecycle, ApiError> {
    let published = replica.local_state();
    let state = &published.state;
    if let Some(present) = state.encryption_key(&key) {
        return Ok(KeyLifecycle::Present { deletion_date: present.deletion_date() });
    }
    let Some(destroyed) = state.destroyed_key(&key) else {
        let message = format!("Key '{key}' does not exist and is not among the recently destroyed keys.");
        return Err(ApiError::new(ErrorCode::NotFound, message));
    };
    Ok(KeyLifecycle::Destroyed { at: destroyed.at, index: destroyed.index })
}

async fn status(
    replica: &Replica,
    key: KeyId,
    compacted: &BTreeMap<NodeId, Result<(), String>>,
) -> Result<ShredStatus, ApiError> {
    let lifecycle = key_lifecycle(replica, key)?;
    let mut nodes = BTreeMap::new();
    for (id, holdings) in replica.holdings().await {
        let remains = match (holdings, compacted.get(&id)) {
            (Ok(holdings), _) if remains_of(lifecycle, &holdings).is_none() => Ok(KeyRemains::default()),
            (_, Some(Err(why))) => Err(why.clone()),
            (holdings, _) => holdings.map(|holdings| remains_of(lifecycle, &holdings)),
        };
        nodes.insert(id, remains);
    }
    Ok(ShredStatus { key, lifecycle, nodes })
}

fn remains_of(outcome: KeyLifecycle, holdings: &Holdings) -> KeyRemains {
    let KeyLifecycle::Destroyed { index, .. } = outcome else {
        return KeyRemains {
            log: true,
            checkpoints: true,
            snapshot: holdings.is_receiving,
            set_aside: holdings.set_aside,
        };
    };
    KeyRemains {
        log: holdings.log_from <= index,
        checkpoints: holdings.state_from < index,
        snapshot: holdings.is_receiving,
        set_aside: holdings.set_aside,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESTROYED: KeyLifecycle = KeyLifecycle::Destroyed { at: Timestamp::from_millis(5), index: 100 };

    fn holdings(log_from: u64, state_from: u64) -> Holdings {
        Holdings {
            applied: 200,
            log_from,
            purged: log_from - 1,
            state_from,
            active_term: 1,
            oldest_term: 1,
            sealed_records: 0,
            is_receiving: false,
            set_aside: 0,
        }
    }

    fn status(nodes: [Result<Holdings, String>; 2]) -> ShredStatus {
        let reported = nodes.map(|node| node.map(|node| remains_of(DESTROYED, &node)));
        let nodes = (1..).map(NodeId).zip(reported).collect();
        ShredStatus { key: KeyId([1; 16]), lifecycle: DESTROYED, nodes }
    }

    #[test]
    fn key_is_gone_once_files_postdate_destruction() {
        for (log_from, state_from, left) in [(101, 100, false), (100, 100, true), (101, 99, true), (1, 0, true)] {
            let holdings = holdings(log_from, state_from);
            assert_eq!(!remains_of(DESTROYED, &holdings).is_none(), left, "{log_from} {state_from}");
            assert_eq!(!holdings.is_free_of(100), left, "{log_from} {state_from}");
        }
        let receiving = Holdings { is_receiving: true, ..holdings(101, 100) };
        let aside = Holdings { set_aside: 1, ..holdings(101, 100) };
        assert!(remains_of(DESTROYED, &receiving).snapshot && !receiving.is_free_of(100));
        assert!(remains_of(DESTROYED, &aside).set_aside == 1 && !aside.is_free_of(100));
        let present = KeyLifecycle::Present { deletion_date: None };
        assert!(!remains_of(present, &holdings(1_000, 1_000)).is_none());
    }

    #[test]
    fn unresponsive_member_makes_status_unknown() {
        let free = Ok(holdings(101, 100));
        let holds = Ok(holdings(50, 40));
        let silent = Err("no answer".to_owned());
        assert_eq!(status([free.clone(), free.clone()]).is_gone(), Some(true));
        assert_eq!(status([free.clone(), silent.clone()]).is_gone(), None);
        assert_eq!(status([holds, silent]).is_gone(), Some(false));
        let present =
            ShredStatus { lifecycle: KeyLifecycle::Present { deletion_date: None }, ..status([free.clone(), free]) };
        assert_eq!(present.is_gone(), Some(false));
    }

    #[test]
    fn key_is_named_by_id_or_arn() {
        let named = |key: &str| {
            let input = ShredStatusInput { key_id: Some(key.to_owned()), compact: None };
            parse(input).map(|request| request.key)
        };
        let id = "0a1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";
        let expected = named(id).unwrap();
        assert_eq!(named(&format!("arn:aws:kms:us-east-1:123456789012:key/{id}")).unwrap(), expected);
        for wrong in ["", "alias/app", "0a1b2c3d", &id[1..]] {
            assert!(named(wrong).is_err(), "{wrong}");
        }
    }
}
