//! The restore summary, which tells the operator what is restored and what is lost.

use std::io::{self, Write};

use backup_store::BackupName;
use jiff::Timestamp as Moment;
use serde_json::{Value, json};
use state::{Classification, InClone, RevocationCounts, SecretMaterial, State};
use types::Timestamp;
use types::format::counted;

use super::audit_report::AuditReport;
use super::decrypt::RestoreInputs;
use super::revocation::Revoked;
use crate::restore::args::RestoreArgs;

/// The security-relevant sections of `conclave.toml`. A backup holds no node configuration.
const NOT_RESTORED: [&str; 6] = ["oidc", "rotation", "audit", "notify", "console", "limits"];

/// The deliveries that wait for `cluster resume`.
const DEFERRED: &[&str] = &["backups", "audit_sinks", "notifications"];
const DEFERRED_LINE: &str =
    "deferred      backups, audit sink deliveries and notifications, until `conclave cluster resume`";
const CLONE_LINE: &str = "turned off    rotation, replication, backups, audit sinks and notifications";
const DRILL_LINE: &str =
    "drill         fencing, backups, audit sinks, notifications and rotation are permanently disabled";

/// The effects of a restore.
pub(super) struct Summary {
    cluster: String,
    epoch: u64,
    index: u64,
    secrets: usize,
    accounts: usize,
    access_keys: usize,
    /// The time of the backup that supplies the secrets.
    at: Timestamp,
    /// The time of the newest backup, and what was revoked or deleted between the chosen backup and that one.
    ended: Option<(Timestamp, RevocationCounts)>,
    rotations: usize,
    deletions: usize,
    /// Present once the audit files have been read.
    pub(super) audit: Option<AuditReport>,
    revives: bool,
    is_drill: bool,
    /// For a clone, the material that it shares with the original cluster.
    shared: Option<Vec<SecretMaterial>>,
    /// Present with `--revoke-credentials`.
    pub(super) revoked: Option<Revoked>,
    passed_over: Vec<String>,
    /// The regions in the new configuration. The first is the default.
    regions: Vec<String>,
    /// Reasons why a restore would currently fail on this machine.
    pub(super) blockers: Vec<String>,
    now: Timestamp,
}

impl Summary {
    /// Summarizes `state` and compares the backups that it was merged from.
    pub(super) fn of(
        states: &RestoreInputs,
        state: &State,
        regions: Vec<String>,
        args: &RestoreArgs,
        now: Timestamp,
    ) -> Self {
        let header = &states.chosen.header;
        let chosen = &states.chosen.state;
        let due = state.due(now).count() + state.keys_due(now).count() + state.accounts_due(now).count();
        Self {
            cluster: BackupName::short(header.cluster),
            epoch: header.cluster_epoch.epoch,
            index: header.index,
            secrets: state.secret_count(),
            // `accounts_after` does not include the first account.
            accounts: 1 + state.accounts_after(None).filter(|account| state.is_open(account.id)).count(),
            access_keys: state.active_access_key_count(),
            at: header.at,
            ended: states.newest.as_ref().map(|newest| (newest.header.at, newest.state.revocations_since(chosen))),
            rotations: state.rotations().jobs().filter(|job| job.is_in_progress()).count(),
            deletions: due,
            audit: None,
            revives: args.revive,
            is_drill: args.drill || state.is_drill(),
            shared: args.as_new_cluster.then(|| state.shared_with_clone(super::signing_keys(args))),
            revoked: None,
            passed_over: states.passed_over.clone(),
            regions,
            blockers: Vec::new(),
            now,
        }
    }

    pub(super) fn json(&self) -> Value {
        let text = |at: Timestamp| moment(at).map(|at| at.to_string());
        let ended = self.ended.map(|(_, ended)| {
            let list = revocation_counts(ended).into_iter().map(|(field, _, count)| (field.to_owned(), count.into()));
            Value::Object(list.collect())
        });
        json!({
            "cluster": self.cluster,
            "epoch": self.epoch,
            "index": self.index,
            "secrets": self.secrets,
            "accounts": self.accounts,
            "access_keys": self.access_keys,
            "lost_after": text(self.at),
            "ended_since": ended,
            "known_until": text(self.ended.map_or(self.at, |(newest, _)| newest)),
            "held_rotations": self.rotations,
            "held_deletions": self.deletions,
            "drill": self.is_drill,
            "shared": self.shared.as_ref().map(|shared| shared.iter().copied().map(json_name).collect::<Vec<_>>()),
            "deferred": if self.is_drill { &[] } else { DEFERRED },
            "audit": self.audit.as_ref().map(AuditReport::json),
            "passed_over": self.passed_over,
            "revoked": self.revoked.as_ref().map(Revoked::json),
            "settings_not_restored": NOT_RESTORED,
            "regions": self.regions,
            "blockers": self.blockers,
        })
    }

    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { cluster, secrets, accounts, access_keys, .. } = self;
        writeln!(
            out,
            "cluster {cluster}; decrypted, digest verified; {}, {}, {}",
            counted(*secrets, "secret"),
            counted(*accounts, "account"),
            counted(*access_keys, "access key")
        )?;
        writeln!(out, "lost          changes made after {}", self.time(self.at))?;
        if let Some((newest, ended)) = self.ended {
            let all: Vec<_> =
                revocation_counts(ended).into_iter().map(|(_, what, count)| counted(count, what)).collect();
            let newest = self.time(newest);
            match all.is_empty() {
                true => writeln!(
                    out,
                    "revoked since no identity, credential, key or grant, as of the backup taken at {newest}"
                )?,
                false => writeln!(
                    out,
                    "revoked since {}, as of the backup taken at {newest}; they stay revoked",
                    all.join(", ")
                )?,
            }
        }
        let known = self.time(self.ended.map_or(self.at, |(newest, _)| newest));
        match (self.revives, &self.revoked) {
            (true, _) => writeln!(out, "revived       all credentials, policies and keys as of the backup")?,
            (false, Some(revoked)) => {
                writeln!(out, "not known     policy changes after {known}")?;
                revoked.write(out)?;
            }
            (false, None) => writeln!(
                out,
                "not known     credentials revoked after {known} will work again. To revoke all: --revoke-credentials"
            )?,
        }
        for reason in &self.passed_over {
            writeln!(out, "skipped       {reason}")?;
        }
        self.audit.iter().try_for_each(|audit| audit.describe(out))?;
        let rotations = counted(self.rotations, "rotation");
        let deletions = counted(self.deletions, "deletion");
        let is = if self.deletions == 1 { "is" } else { "are" };
        writeln!(out, "paused        {rotations} in progress, {deletions} that {is} due")?;
        let effects = match self.shared {
            _ if self.is_drill => DRILL_LINE,
            Some(_) => CLONE_LINE,
            None => DEFERRED_LINE,
        };
        writeln!(out, "{effects}")?;
        let sections = NOT_RESTORED.map(|section| format!("[{section}]")).join(", ");
        writeln!(out, "not restored  node settings: copy {sections} into conclave.toml")?;
        writeln!(
            out,
            "              omit sections that are cluster settings: those are restored, and the file would override them"
        )?;
        let regions = self.regions.join(", ");
        writeln!(out, "regions       the node serves {regions}; the first is the default. Change them with --region")?;
        writeln!(out, "not restored  STS and console sessions: clients must sign in again")?;
        self.shared.iter().try_for_each(|shared| write_shared(out, shared))?;
        self.blockers.iter().try_for_each(|blocker| writeln!(out, "blocked       a restore here would fail: {blocker}"))
    }

    /// Formats a time, omitting the date if it is today.
    fn time(&self, at: Timestamp) -> String {
        let form = if at.start_of_day() == self.now.start_of_day() { "%H:%M:%SZ" } else { "%Y-%m-%dT%H:%M:%SZ" };
        moment(at).map_or_else(|| "an unknown time".to_owned(), |at| at.strftime(form).to_string())
    }
}

fn write_shared(out: &mut dyn Write, shared: &[SecretMaterial]) -> io::Result<()> {
    writeln!(out, "not cloned    access keys, passwords, MFA devices and stored tokens: use a client certificate")?;
    writeln!(out, "shared        with the original cluster. Whoever controls the clone can misuse:")?;
    for material in shared {
        let Classification { name, exposure, in_clone, .. } = material.classification();
        let hint = if in_clone == InClone::Optional { ". Leave them out with --without-signing-keys" } else { "" };
        writeln!(out, "              {name:<17}{exposure}{hint}")?;
    }
    Ok(())
}

fn json_name(material: SecretMaterial) -> String {
    material.classification().name.to_lowercase().replace(' ', "_")
}

fn moment(at: Timestamp) -> Option<Moment> {
    Moment::from_millisecond(i64::try_from(at.as_millis()).ok()?).ok()
}

/// Returns the JSON field, the noun and the number of each kind of revocation, omitting zeros.
fn revocation_counts(ended: RevocationCounts) -> Vec<(&'static str, &'static str, usize)> {
    let RevocationCounts {
        accounts,
        users,
        roles,
        access_keys,
        bindings,
        passwords,
        mfa_devices,
        identity_providers,
        client_ids,
        sso_clients,
        encryption_keys,
        disabled_keys,
        keys_pending_deletion,
        grants,
    } = ended;
    let all = [
        ("access_key", "access key", access_keys),
        ("user", "user", users),
        ("role", "role", roles),
        ("certificate_binding", "certificate binding", bindings),
        ("password", "password", passwords),
        ("mfa_device", "MFA device", mfa_devices),
        ("identity_provider", "identity provider", identity_providers),
        ("oidc_client_id", "OIDC client ID", client_ids),
        ("sso_client", "SSO client", sso_clients),
        ("encryption_key", "deleted KMS key", encryption_keys),
        ("disabled_key", "disabled KMS key", disabled_keys),
        ("pending_key_deletion", "pending KMS key deletion", keys_pending_deletion),
        ("grant", "grant", grants),
        ("account", "account", accounts),
    ];
    all.into_iter().filter(|(_, _, count)| *count > 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_matches_manual_example() {
        let time = |hour: u64, minute: u64, second: u64| {
            let seconds = hour * 3_600 + minute * 60 + second;
            Timestamp::from_millis(1_798_070_400_000 + seconds * 1_000)
        };
        let ended = RevocationCounts { access_keys: 4, users: 1, bindings: 2, ..RevocationCounts::default() };
        let mut summary = Summary {
            cluster: "7f0c1c9e".to_owned(),
            epoch: 1,
            index: 48_211_907,
            secrets: 1_000_000,
            accounts: 3,
            access_keys: 212,
            at: time(2, 0, 7),
            ended: Some((time(8, 10, 2), ended)),
            rotations: 2,
            deletions: 7,
            audit: None,
            revives: false,
            is_drill: false,
            shared: None,
            revoked: None,
            passed_over: Vec::new(),
            regions: vec!["eu-central-1".to_owned(), "us-east-1".to_owned()],
            blockers: Vec::new(),
            now: time(9, 0, 0),
        };
        let rendered = |summary: &Summary| {
            let mut out = Vec::new();
            summary.write(&mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let expected = "\
cluster 7f0c1c9e; decrypted, digest verified; 1000000 secrets, 3 accounts, 212 access keys
lost          changes made after 02:00:07Z
revoked since 4 access keys, 1 user, 2 certificate bindings, as of the backup taken at 08:10:02Z; they stay revoked
not known     credentials revoked after 08:10:02Z will work again. To revoke all: --revoke-credentials
paused        2 rotations in progress, 7 deletions that are due
deferred      backups, audit sink deliveries and notifications, until `conclave cluster resume`
not restored  node settings: copy [oidc], [rotation], [audit], [notify], [console], [limits] into conclave.toml
              omit sections that are cluster settings: those are restored, and the file would override them
regions       the node serves eu-central-1, us-east-1; the first is the default. Change them with --region
not restored  STS and console sessions: clients must sign in again
";
        assert_eq!(rendered(&summary), expected);
        let keys = RevocationCounts { encryption_keys: 1, disabled_keys: 2, grants: 1, ..RevocationCounts::default() };
        summary.ended = Some((time(8, 10, 2), keys));
        assert!(rendered(&summary).contains("revoked since 1 deleted KMS key, 2 disabled KMS keys, 1 grant, as of"));
        assert_eq!(summary.json()["ended_since"], json!({ "encryption_key": 1, "disabled_key": 2, "grant": 1 }));
        summary.ended = None;
        summary.now = Timestamp::from_millis(summary.now.as_millis() + 86_400_000);
        assert!(rendered(&summary).contains("not known     credentials revoked after 2026-12-24T02:00:07Z will"));
        assert_eq!(summary.json()["lost_after"], "2026-12-24T02:00:07Z");
    }
}
