//! What a restore recovers of the audit trail: the audit section of its summary, and its own audit records.

use std::io::{self, Write};

use audit::backup::{Omission, RESTORE_ACTION};
use audit::{GapCause, Kind, MissingRange, Record, Value};
use serde_json::json;
use state::State;
use types::Timestamp;
use types::format::{counted, size};

/// The maximum number of skipped files to list in the output.
const MAX_SHOWN_FILES: usize = 10;

/// The audit records that a restore recovers, and the ranges that it does not.
#[derive(Clone, Debug, Default)]
pub(super) struct AuditReport {
    pub(super) records: u64,
    /// The time of the manifest, if there is one.
    pub(super) until: Option<Timestamp>,
    pub(super) missing: Vec<MissingRange>,
    /// The skipped files, each with the reason.
    pub(super) skipped: Vec<String>,
    pub(super) omission: Option<Omission>,
    pub(super) omitted_bytes: u64,
    /// The time of the latest record that `--audit-since` leaves in the backup.
    pub(super) omitted_until: Option<Timestamp>,
    /// The fields that describe the backup in the restore's own audit record.
    pub(super) details: Vec<(String, Value)>,
    pub(super) is_new_cluster: bool,
}

impl AuditReport {
    pub(super) fn json(&self) -> serde_json::Value {
        let range = |range: &MissingRange| json!({ "node": range.node.0, "first": range.first, "last": range.last });
        json!({
            "records": self.records,
            "until": self.until.map(date),
            "missing": self.missing.iter().map(range).collect::<Vec<_>>(),
            "skipped": self.skipped,
            "omitted_bytes": self.omitted_bytes,
            "omitted_until": self.omitted_until.map(date),
        })
    }

    /// Prints the audit section of the restore summary.
    pub(super) fn describe(&self, out: &mut dyn Write) -> io::Result<()> {
        match self.until.map(date) {
            _ if self.is_new_cluster => return writeln!(out, "audit trail   not copied: a new cluster starts its own"),
            Some(until) => {
                let records = counted(self.records, "record");
                writeln!(out, "audit trail   {records} up to {until}; later ones are lost")?;
            }
            None => {
                writeln!(out, "audit trail   not restored: no usable audit data found next to this backup")?;
                writeln!(out, "              only scheduled backups copy the trail, to audit/ in their destination")?;
            }
        }
        let holes = self.missing.iter().filter(|range| range.last.is_some());
        let holes = holes.filter(|range| self.omitted_until.is_none() || range.first > 1).count();
        if holes > 0 {
            writeln!(out, "              {holes} earlier ranges of records are also missing")?;
        }
        for file in self.skipped.iter().take(MAX_SHOWN_FILES) {
            writeln!(out, "              skipped {file}")?;
        }
        if self.skipped.len() > MAX_SHOWN_FILES {
            writeln!(out, "              and {}", counted(self.skipped.len() - MAX_SHOWN_FILES, "more file"))?;
        }
        writeln!(
            out,
            "              an AuditGap record marks the loss. Old data directories may hold the lost records"
        )?;
        if let Some(until) = self.omitted_until.map(date) {
            let bytes = size(self.omitted_bytes);
            writeln!(out, "omitted       {bytes} of audit records up to {until} stay in the backup until they expire")?;
            writeln!(
                out,
                "              to search them, restore with --drill and without --audit-since on a spare machine"
            )?;
        }
        Ok(())
    }

    /// Returns the audit records for the restore and its gaps. The first account's records list the lost ranges. Every
    /// other account also gets a gap record, for its alarms and sinks.
    pub(super) fn own_records(&self, state: &State, region: &str, now: Timestamp) -> Vec<Record> {
        let record = |action: &str, details| Record {
            region: region.to_owned(),
            account: state.cluster().map(|cluster| cluster.account),
            details,
            ..Record::new(now, Kind::Service, action.to_owned())
        };
        let mut details = self.details.clone();
        details.push(("restoredAuditRecords".to_owned(), Value::Integer(self.records.cast_signed())));
        details.push(("skippedAuditFiles".to_owned(), Value::Integer((self.skipped.len() as u64).cast_signed())));
        details.extend(self.omission.iter().flat_map(Omission::details));
        let mut records = vec![record(RESTORE_ACTION, details)];
        if !self.missing.is_empty() {
            let mut details = vec![("reason".to_owned(), Value::Text(GapCause::Restore.name().to_owned()))];
            for (name, time) in [("missingAfter", self.until), ("omittedUntil", self.omitted_until)] {
                if let Some(time) = time {
                    details.push((name.to_owned(), Value::Text(date(time))));
                }
            }
            let gap = record("conclave:AuditGap", details);
            records.extend(MissingRange::records(&self.missing, &gap));
            let tenants = state.accounts_after(None).filter(|account| state.is_open(account.id));
            records.extend(tenants.map(|account| Record { account: Some(account.id), ..gap.clone() }));
        }
        records
    }
}

pub(super) fn date(at: Timestamp) -> String {
    jiff::Timestamp::from_second((at.as_millis() / 1_000).cast_signed()).unwrap_or_default().to_string()
}
