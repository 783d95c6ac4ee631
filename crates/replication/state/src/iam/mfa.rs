//! Virtual MFA devices (TOTP), which generate a new code every 30 seconds.
//!
//! The state machine cannot decrypt a device's seed, so the node that receives a request verifies the code and proposes
//! the result as a command. A valid code is consumed cluster-wide before the caller gets a response, so it cannot be
//! replayed on another node. Failed attempts are also counted cluster-wide, which throttles guessing across all nodes.
//! `apply` uses log time to decide whether a device is locked out.

use std::sync::Arc;
use std::time::Duration;

use types::backoff::Backoff;
use types::{AccountId, Tag, Timestamp, UniqueId, limits};

use super::error::IdentityRefusal;
use super::tags;
use crate::cluster::level::Level;
use crate::outcome::Refusal;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The length of a time step.
pub(crate) const STEP_MS: u64 = 30_000;
/// How many steps a valid code can be away from log time, allowing for the skew of devices and nodes.
const NEAR_STEPS: u64 = 2;

#[derive(Clone, PartialEq, Eq)]
pub struct MfaDevice {
    pub uid: u64,
    pub account: AccountId,
    /// The device's ARN, `arn:aws:iam::<account>:mfa/<name>`.
    pub serial: Arc<str>,
    /// The TOTP seed, encrypted under the encryption barrier.
    pub seed: Arc<[u8]>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
    pub created: Timestamp,
    /// `None` until the device is enabled for a user.
    pub enabled: Option<EnabledFor>,
    /// How far the device's clock is ahead, in 30-second steps.
    pub drift: i64,
    /// The time step of the last code used. Codes from this step or earlier ones are rejected.
    pub last_step: u64,
    /// The number of failed attempts since the last valid code.
    pub failures: u32,
    /// The log time at which the lockout after too many failed attempts expires.
    pub locked_until: Timestamp,
    /// The log index of the last change, not counting code attempts.
    pub changed_at: u64,
}

/// The user that a device is enabled for, and when it was enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnabledFor {
    pub user: UniqueId,
    pub at: Timestamp,
}

#[derive(Clone, PartialEq, Eq)]
pub struct NewMfaDevice {
    /// The device's ARN.
    pub serial: Arc<str>,
    /// The TOTP seed, encrypted under the encryption barrier.
    pub seed: Arc<[u8]>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MfaChange {
    /// `EnableMFADevice`.
    Enable {
        user: UniqueId,
        /// See [`MfaDevice::drift`].
        drift: i64,
        /// The time step of the second code.
        step: u64,
    },
    /// `DeactivateMFADevice`.
    Deactivate,
    /// `ResyncMFADevice`.
    Resync {
        /// See [`MfaDevice::drift`].
        drift: i64,
        /// The time step of the second code.
        step: u64,
    },
    /// Consumes a valid code.
    Use {
        /// The code's time step.
        step: u64,
        /// The role being assumed with the code, if any. It must be unchanged since the request was authorized.
        role: Option<UniqueId>,
    },
    /// Records a failed attempt.
    Fail,
}

debug_as_name!(MfaDevice, NewMfaDevice);

impl MfaDevice {
    /// Returns the device with one more failed attempt recorded. The fifth failure locks it out, and each further
    /// failure doubles the lockout.
    fn after_failure(&self, now: Timestamp) -> Self {
        let failures = self.failures.saturating_add(1);
        Self { failures, locked_until: now.plus(lockout_duration(failures)), ..self.clone() }
    }
}

/// Returns the lockout duration after `failures` consecutive wrong codes or passwords.
pub(crate) fn lockout_duration(failures: u32) -> Duration {
    let lockout = Backoff { initial: limits::INITIAL_MFA_LOCKOUT, max: limits::MAX_MFA_LOCKOUT };
    failures.checked_sub(limits::MFA_FAILURES_BEFORE_LOCKOUT).map_or(Duration::ZERO, |excess| lockout.delay(excess))
}

impl State {
    pub fn mfa_device(&self, serial: &str) -> Option<&Arc<MfaDevice>> {
        self.identities.mfa_devices.get(serial)
    }

    /// Returns an account's MFA devices in serial number order, starting after `after`.
    pub fn mfa_devices<'a>(
        &'a self,
        account: AccountId,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a Arc<MfaDevice>> + use<'a> {
        let serials = self.identities.index.mfa_devices.after(account, after.map(Arc::from));
        serials.filter_map(|serial| self.mfa_device(serial))
    }

    /// Returns a user's MFA devices in serial number order.
    pub fn mfa_devices_of(&self, user: UniqueId) -> impl Iterator<Item = &Arc<MfaDevice>> {
        self.identities.index.mfa_devices_of.after(user, None).filter_map(|serial| self.mfa_device(serial))
    }

    pub(super) fn create_mfa_device(
        &mut self,
        index: u64,
        account: AccountId,
        new: NewMfaDevice,
    ) -> Result<(), Refusal> {
        let NewMfaDevice { serial, seed, tags } = new;
        if self.mfa_device(&serial).is_some() {
            return Err(IdentityRefusal::EntityAlreadyExists.into());
        }
        if self.identities.index.mfa_devices.len(&account) >= limits::MFA_DEVICES_PER_ACCOUNT {
            return Err(IdentityRefusal::MfaDeviceQuota.into());
        }
        let tags = tags::with(&[], tags)?;
        let device = MfaDevice {
            uid: self.allocate_uid(),
            account,
            serial,
            seed,
            tags,
            created: self.time,
            enabled: None,
            drift: 0,
            last_step: 0,
            failures: 0,
            locked_until: Timestamp::ZERO,
            changed_at: index,
        };
        self.identities.put_mfa_device(device);
        Ok(())
    }

    pub(super) fn delete_mfa_device(&mut self, serial: &str) -> Result<(), Refusal> {
        let device = self.mfa_device(serial).ok_or(Refusal::Conflict)?.clone();
        if device.enabled.is_some() {
            return Err(IdentityRefusal::MfaDeviceInUse.into());
        }
        self.identities.remove_mfa_device(&device.serial);
        Ok(())
    }

    pub(super) fn tag_mfa_device(&mut self, index: u64, serial: &str, tags: Vec<Tag>) -> Result<(), Refusal> {
        let device = self.mfa_device(serial).ok_or(Refusal::Conflict)?;
        let next = MfaDevice { tags: tags::with(&[], tags)?, changed_at: index, ..device.as_ref().clone() };
        self.identities.put_mfa_device(next);
        Ok(())
    }

    pub(super) fn change_mfa_device(&mut self, index: u64, serial: &str, change: MfaChange) -> Result<(), Refusal> {
        let device = self.mfa_device(serial).ok_or(Refusal::Conflict)?;
        let device = &MfaDevice { last_step: self.last_step_before(device, change), ..device.as_ref().clone() };
        let next = match change {
            MfaChange::Enable { user, drift, step } => {
                if device.enabled.is_some() {
                    return Err(IdentityRefusal::MfaDeviceInUse.into());
                }
                if self.identities.index.mfa_devices_of.len(&user) >= limits::MFA_DEVICES_PER_USER {
                    return Err(IdentityRefusal::MfaDevicesPerUserQuota.into());
                }
                let enabled = Some(EnabledFor { user, at: self.time });
                MfaDevice { enabled, changed_at: index, ..device.consume_code(drift, step)? }
            }
            MfaChange::Deactivate => MfaDevice { enabled: None, changed_at: index, ..device.clone() },
            MfaChange::Resync { drift, step } => MfaDevice { changed_at: index, ..device.consume_code(drift, step)? },
            _ if self.time < device.locked_until => return Err(IdentityRefusal::MfaDeviceRests.into()),
            MfaChange::Use { step, .. } => device.consume_code(device.drift, step)?,
            MfaChange::Fail => device.after_failure(self.time),
        };
        self.identities.put_mfa_device(next);
        Ok(())
    }

    /// Returns the last step that counts as used. A code that was accepted during a brief clock error must not block
    /// the device until that time comes, so a code of the present overrides it.
    fn last_step_before(&self, device: &MfaDevice, change: MfaChange) -> u64 {
        let MfaChange::Use { step, .. } = change else { return device.last_step };
        let present = (self.time.as_millis() / STEP_MS).saturating_add_signed(device.drift);
        let is_corrected = step.abs_diff(present) <= NEAR_STEPS && device.last_step > present + NEAR_STEPS;
        if is_corrected && self.level() >= Level(5) { 0 } else { device.last_step }
    }
}

impl MfaDevice {
    /// Returns the device after consuming the code for `step`, which cannot be used again.
    fn consume_code(&self, drift: i64, step: u64) -> Result<Self, IdentityRefusal> {
        if step <= self.last_step {
            return Err(IdentityRefusal::MfaCodeUsed);
        }
        Ok(Self { drift, last_step: step, failures: 0, locked_until: Timestamp::ZERO, ..self.clone() })
    }
}

impl Stored for MfaDevice {
    type Key = Arc<str>;

    fn key(&self) -> Arc<str> {
        self.serial.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "has a timestamp in the future")?;
        let is_owned = |enabled: EnabledFor| state.user(&enabled.user).is_some_and(|user| user.account == self.account);
        ensure(self.enabled.is_none_or(is_owned), "is enabled for a user that does not exist in its account")
    }
}
