//! Gauges for the stored bytes and their quotas.

use consensus::{Replica, StorageStatus};

use crate::metric_set::MetricSet;

pub(super) fn export(sheet: &MetricSet, replica: &Replica) {
    let StorageStatus { bytes, quotas, .. } = replica.storage_status();
    let largest = bytes.largest_account().map_or(0, |(_, bytes)| bytes);
    for (name, help, value) in [
        ("stored_bytes", "Bytes that count toward the cluster's quota.", bytes.total()),
        ("stored_quota_bytes", "The cluster's quota on stored bytes.", quotas.cluster),
        ("largest_account_stored_bytes", "Stored bytes of the account that stores the most.", largest),
        ("account_stored_quota_bytes", "The quota on each account's stored bytes.", quotas.per_account),
    ] {
        sheet.gauge(name, help, value as f64);
    }
}
