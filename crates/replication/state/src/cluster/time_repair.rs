//! Moves log time back to the present after a wrong clock has pushed it into the future.
//!
//! The true time of an event with a future date is unknown, but it is not later than the repair. Dating the event at
//! the repair is therefore conservative: a recovery window or a retention period starts again in full. Revocations
//! keep their expiry times, and no credential's expiry moves forward.

use std::sync::Arc;
use std::time::Duration;

use types::{ApiError, ErrorCode, Month, Timestamp, limits};

use crate::cluster::joins::Join;
use crate::cluster::level::Level;
use crate::iam::account::AccountState;
use crate::iam::{MfaDevice, STEP_MS, lockout_duration};
use crate::kms::{EncryptionKey, KeyState};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::rotation::job::RotationJob;
use crate::rotation::retirement::Retirement;
use crate::secrets::secret::Deletion;
use crate::state::State;
use crate::store::builder::{StateBuilder, UnexpectedRecord};
use crate::store::record::{Record, SecretRecord};

/// A closed account does not record the length of its recovery window, so it gets the longest one.
const LONGEST_ACCOUNT_WINDOW: Duration = Duration::from_hours(24 * limits::ACCOUNT_WINDOW_DAYS.end().unsigned_abs());

/// Sets log time, and all later dates, to the leader's timestamp. Does nothing unless log time is ahead of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairTime {
    /// The time that a quorum agreed on. The command fails with `Conflict` if the leader's timestamp is far from it.
    pub agreed: Timestamp,
}

impl State {
    pub(crate) fn repair_time(&mut self, RepairTime { agreed }: RepairTime) -> Outcome {
        if self.stamped.abs_diff(agreed) > limits::LOG_TIME_LEAD {
            return Err(Refusal::Conflict);
        }
        let now = self.stamped.max(agreed);
        if self.time > now {
            *self = self.rewound(Present(now)).map_err(|error| {
                let message = format!("Cannot repair the time: {error}. Nothing was changed. Report this as a bug.");
                ApiError::new(ErrorCode::InternalService, message)
            })?;
        }
        Ok(Applied::Noted)
    }

    /// Rebuilds the state from its records, which also rebuilds the indexes by date and checks the invariants.
    fn rewound(&self, present: Present) -> Result<Self, UnexpectedRecord> {
        let mut source = self.clone();
        let mut builder = StateBuilder::default();
        source.monitoring.remove_points_after(present.0);
        if self.level() >= Level(8) {
            for secret in self.secrets.values().filter_map(|secret| secret.without_future_events(present.0)) {
                source.replace(secret);
            }
        }
        for (key, mut record) in source.records() {
            if !matches!(&record, Record::Usage(usage) if usage.month > Month::of(present.0)) {
                present.rewind(&mut record);
                builder.push(key, record)?;
            }
        }
        builder.finish()
    }
}

#[derive(Clone, Copy)]
struct Present(Timestamp);

impl Present {
    fn rewind(self, record: &mut Record) {
        match record {
            Record::Counters(counters) => self.cap([&mut counters.time]),
            Record::Secret(secret) => self.rewind_secret(secret),
            Record::Version(version) if version.created > self.0 => Arc::make_mut(version).created = self.0,
            Record::EncryptionKey(key) => self.rewind_key(Arc::make_mut(key)),
            Record::MfaDevice(device) => self.rewind_mfa_device(Arc::make_mut(device)),
            Record::Join(join) => self.rewind_join(Arc::make_mut(join)),
            Record::RotationJob(job) => self.rewind_job(Arc::make_mut(job)),
            Record::Retirement(retirement) => self.rewind_retirement(Arc::make_mut(retirement)),
            Record::PastRotations(past) => Arc::make_mut(past).jobs.iter_mut().for_each(|job| self.rewind_job(job)),
            Record::AccessKey(key) => self.cap([&mut Arc::make_mut(key).created]),
            Record::Binding(binding) => self.cap([&mut Arc::make_mut(binding).created]),
            Record::Proposal(result) => self.cap([&mut Arc::make_mut(result).at]),
            Record::Grant(grant) => self.cap([&mut Arc::make_mut(grant).created]),
            Record::DestroyedKey(key) => self.cap([&mut Arc::make_mut(key).at]),
            Record::Keyring(keyring) => {
                let keyring = Arc::make_mut(keyring);
                self.cap([&mut keyring.at]);
                self.cap(keyring.token_revocation.as_mut().map(|it| &mut it.at));
            }
            Record::User(user) => self.cap([&mut Arc::make_mut(user).created]),
            Record::Group(group) => self.cap([&mut Arc::make_mut(group).created]),
            Record::Role(role) => self.cap([&mut Arc::make_mut(role).created]),
            Record::LastUse(last) => self.cap([&mut Arc::make_mut(last).at]),
            Record::OidcProvider(provider) => self.cap([&mut Arc::make_mut(provider).created]),
            Record::Rotator(rotator) => self.cap([&mut Arc::make_mut(rotator).created]),
            Record::GoneSecret(gone) => self.cap([&mut Arc::make_mut(gone).removed]),
            Record::Authority(authority) => self.cap([&mut Arc::make_mut(authority).since]),
            Record::BackupSchedule(schedule) => self.cap([&mut Arc::make_mut(schedule).at]),
            Record::AlarmEvent(event) => self.cap([&mut Arc::make_mut(event).at]),
            Record::Notice(notice) => self.cap([&mut Arc::make_mut(notice).at]),
            Record::MetricFilter(filter) => self.cap([&mut Arc::make_mut(filter).created]),
            Record::Series(series) => self.cap([&mut Arc::make_mut(series).last]),
            Record::BillingInterval(interval) => self.cap([&mut Arc::make_mut(interval).since]),
            Record::Trial(trial) => self.cap([&mut Arc::make_mut(trial).began]),
            Record::TrailAnchors(trail) => self.cap(Arc::make_mut(trail).anchors.iter_mut().map(|it| &mut it.at)),
            Record::DeviceApproval(approval) => {
                self.cap_deadline(&mut Arc::make_mut(approval).until, limits::SSO_STEP_LIFETIME)
            }
            Record::Replica(replica) => {
                let replica = Arc::make_mut(replica);
                self.cap([&mut replica.created]);
                self.today().cap(&mut replica.last_accessed);
                self.today().cap(replica.versions_accessed.iter_mut().map(|(_, day)| day));
            }
            Record::Alias(alias) => {
                let alias = Arc::make_mut(alias);
                self.cap([&mut alias.created, &mut alias.updated]);
            }
            Record::Rewrap(job) => {
                let job = Arc::make_mut(job);
                self.cap(job.finished.iter_mut().chain([&mut job.started]));
            }
            Record::ManagedPolicy(policy) => {
                let policy = Arc::make_mut(policy);
                self.cap([&mut policy.created, &mut policy.updated]);
                self.cap(policy.versions.iter_mut().map(|version| &mut version.created));
            }
            Record::Account(account) => {
                let account = Arc::make_mut(account);
                self.cap([&mut account.created]);
                if let AccountState::Closed { ends } = &mut account.state {
                    self.cap_deadline(ends, LONGEST_ACCOUNT_WINDOW);
                }
            }
            Record::Alarm(alarm) => {
                let alarm = Arc::make_mut(alarm);
                self.cap([&mut alarm.configured, &mut alarm.status.updated, &mut alarm.status.transitioned]);
            }
            Record::LoginProfile(profile) => {
                let profile = Arc::make_mut(profile);
                self.cap([&mut profile.created]);
                self.end_frozen_lockout(&mut profile.locked_until, profile.failures);
            }
            Record::Settings(settings) => {
                for reduction in &mut Arc::make_mut(settings).reductions {
                    self.cap_deadline(&mut reduction.due, limits::AUDIT_REDUCTION_DELAY);
                }
            }
            // A revocation must outlast the sessions that were issued under the wrong clock.
            Record::EndedSession(_) | Record::RevokedSubject(_) => {}
            // These dates must match tombstones, certificates and backup files outside the state.
            Record::LastRestore(_) | Record::NodeCertificates(_) | Record::BackupProgress(_) => {}
            Record::Version(_)
            | Record::Cluster(_)
            | Record::DeletedIdentity(_)
            | Record::NodeBoot(_)
            | Record::ResourcePolicy(_)
            | Record::Quotas(_)
            | Record::History(_)
            | Record::Upgrade(_)
            | Record::ClientAuthorities(_)
            | Record::Topic(_)
            | Record::Points(_)
            | Record::Meter(_)
            | Record::Usage(_) => {}
        }
    }

    fn rewind_secret(self, record: &mut SecretRecord) {
        let secret = Arc::make_mut(&mut record.secret);
        self.cap([&mut secret.created, &mut secret.last_changed]);
        self.today().cap(&mut secret.last_accessed);
        self.today().cap(record.versions.iter_mut().filter_map(|version| version.last_accessed.as_mut()));
        if let Some(rotation) = secret.rotation.as_mut().map(Arc::make_mut) {
            self.cap(rotation.last_rotated.iter_mut().chain([&mut rotation.counted_from]));
        }
        if secret.label_history.is_some()
            && let Some(history) = Arc::make_mut(&mut secret.details).label_history.as_mut().map(Arc::make_mut)
        {
            self.cap(history.current.iter_mut().chain(&mut history.unlabelled).map(|event| &mut event.at));
        }
        if let Some(Deletion { requested, due }) = secret.deletion.filter(|deletion| deletion.requested > self.0) {
            let restarted = Deletion { requested: self.0, due: self.0.plus(due.since(requested)) };
            Arc::make_mut(&mut secret.details).deletion = Some(restarted);
        }
    }

    fn rewind_key(self, key: &mut EncryptionKey) {
        self.cap([&mut key.created]);
        self.cap(key.rotation.as_mut().map(|rotation| &mut rotation.counted_from));
        self.cap(key.rotations.iter_mut().map(|rotation| &mut rotation.at));
        if let KeyState::PendingDeletion { ends, window_days } = &mut key.state {
            Self(self.0.plus_days(*window_days)).cap([ends]);
        }
    }

    fn rewind_mfa_device(self, device: &mut MfaDevice) {
        self.cap([&mut device.created]);
        self.cap(device.enabled.as_mut().map(|enabled| &mut enabled.at));
        self.end_frozen_lockout(&mut device.locked_until, device.failures);
        // The code of the next step is already valid, so it may have been used.
        let next_step = (self.0.as_millis() / STEP_MS + 1).saturating_add_signed(device.drift);
        device.last_step = device.last_step.min(next_step);
    }

    fn rewind_join(self, join: &mut Join) {
        // The age of a token with a future date is unknown, so it expires.
        if join.since > self.0 {
            self.cap([&mut join.since, &mut join.expires]);
        }
        self.cap(&mut join.redeemed);
    }

    fn rewind_job(self, job: &mut RotationJob) {
        if let Some(until) = &mut job.until {
            let window = until.since(job.began);
            self.cap_deadline(until, window);
        }
        self.cap([&mut job.began]);
        self.cap(job.done.iter_mut().map(|done| &mut done.at));
        self.cap(job.last_failure.as_mut().map(|failure| &mut failure.at));
        self.cap(job.ended.as_mut().map(|(at, _)| at));
    }

    fn rewind_retirement(self, retirement: &mut Retirement) {
        if let Some(deadline) = &mut retirement.deadline {
            let delay = deadline.since(retirement.began);
            self.cap_deadline(deadline, delay);
        }
        self.cap(retirement.retired.iter_mut().chain([&mut retirement.began]));
        self.cap(retirement.last_failure.as_mut().map(|failure| &mut failure.at));
    }

    /// Ends a lockout that began in the future. The failures still count toward the next one.
    fn end_frozen_lockout(self, until: &mut Timestamp, failures: u32) {
        if until.since(self.0) > lockout_duration(failures) {
            *until = self.0;
        }
    }

    fn cap<'a>(self, dates: impl IntoIterator<Item = &'a mut Timestamp>) {
        for date in dates {
            *date = self.0.min(*date);
        }
    }

    fn cap_deadline(self, deadline: &mut Timestamp, period: Duration) {
        Self(self.0.plus(period)).cap([deadline]);
    }

    const fn today(self) -> Self {
        Self(self.0.start_of_day())
    }
}
