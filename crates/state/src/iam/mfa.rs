//! Virtual MFA devices, which show another code every half minute.
//!
//! Only a node can open the seed of a device, so the node that gets a request checks the code. The result is a command.
//! A right code is used up on all nodes before the caller gets anything for it, so no node takes a code that another
//! one has seen. A wrong code counts on all nodes, which together slow guesses down. `apply` decides by log time
//! whether a device rests after too many failures.

use std::sync::Arc;
use std::time::Duration;

use types::{AccountId, Tag, Timestamp, UniqueId, limits};

use super::refusal::IdentityRefusal;
use super::tags;
use crate::outcome::Refusal;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A device.
#[derive(Clone, PartialEq, Eq)]
pub struct MfaDevice {
    /// The record's number.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The device's ARN, `arn:aws:iam::<account>:mfa/<name>`.
    pub serial: Arc<str>,
    /// Seed of the codes, a barrier record.
    pub seed: Arc<[u8]>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
    /// Time when the device was made.
    pub created: Timestamp,
    /// User of the device; absent until it is enabled.
    pub enabled: Option<EnabledFor>,
    /// Steps of half a minute by which the device's clock is ahead.
    pub drift: i64,
    /// Step of the last code that was used. The codes of this step and of earlier ones are refused.
    pub last_step: u64,
    /// Wrong codes since the last right one.
    pub failures: u32,
    /// End of the device's rest after too many wrong codes, in log time.
    pub rests_until: Timestamp,
    /// Log index of the last change, but for codes.
    pub changed_at: u64,
}

/// The user that a device shows codes for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnabledFor {
    /// The user.
    pub user: UniqueId,
    /// Time when the device was enabled.
    pub at: Timestamp,
}

/// A new device.
#[derive(Clone, PartialEq, Eq)]
pub struct NewMfaDevice {
    /// The device's ARN.
    pub serial: Arc<str>,
    /// Seed of the codes, a barrier record.
    pub seed: Arc<[u8]>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
}

/// Changes of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MfaChange {
    /// EnableMFADevice.
    Enable {
        /// The user.
        user: UniqueId,
        /// See [`MfaDevice::drift`].
        drift: i64,
        /// The step of the second code.
        step: u64,
    },
    /// DeactivateMFADevice.
    Deactivate,
    /// ResyncMFADevice.
    Resync {
        /// See [`MfaDevice::drift`].
        drift: i64,
        /// The step of the second code.
        step: u64,
    },
    /// A right code is used up.
    Use {
        /// Step of the code.
        step: u64,
        /// The role that is assumed with it: the decision to let that happen has to hold still.
        role: Option<UniqueId>,
    },
    /// A wrong code.
    Fail,
}

debug_as_name!(MfaDevice, NewMfaDevice);

impl MfaDevice {
    /// The device after one more wrong code: from the fifth one on it rests, twice as long each time.
    fn failed(&self, now: Timestamp) -> Self {
        let failures = self.failures.saturating_add(1);
        Self { failures, rests_until: now.plus(rest_after(failures)), ..self.clone() }
    }
}

/// Time for which no code or password is taken after so many wrong ones.
pub(crate) fn rest_after(failures: u32) -> Duration {
    failures.checked_sub(limits::FREE_MFA_FAILURES).map_or(Duration::ZERO, |doublings| {
        limits::FIRST_MFA_REST.saturating_mul(1 << doublings.min(16)).min(limits::LONGEST_MFA_REST)
    })
}

impl State {
    /// The device of that serial number.
    pub fn mfa_device(&self, serial: &str) -> Option<&Arc<MfaDevice>> {
        self.identities.mfa_devices.get(serial)
    }

    /// The devices of an account behind a serial number, in the order of these.
    pub fn mfa_devices<'a>(
        &'a self,
        account: AccountId,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a Arc<MfaDevice>> + use<'a> {
        let serials = self.identities.index.mfa_devices.after(account, after.map(Arc::from));
        serials.filter_map(|serial| self.mfa_device(serial))
    }

    /// The devices of a user, in the order of their serial numbers.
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
            uid: self.draw_uid(),
            account,
            serial,
            seed,
            tags,
            created: self.time,
            enabled: None,
            drift: 0,
            last_step: 0,
            failures: 0,
            rests_until: Timestamp::ZERO,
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
        let next = match change {
            MfaChange::Enable { user, drift, step } => {
                if device.enabled.is_some() {
                    return Err(IdentityRefusal::MfaDeviceInUse.into());
                }
                if self.identities.index.mfa_devices_of.len(&user) >= limits::MFA_DEVICES_PER_USER {
                    return Err(IdentityRefusal::MfaDevicesPerUserQuota.into());
                }
                let enabled = Some(EnabledFor { user, at: self.time });
                MfaDevice { enabled, changed_at: index, ..device.shown(drift, step)? }
            }
            MfaChange::Deactivate => MfaDevice { enabled: None, changed_at: index, ..device.as_ref().clone() },
            MfaChange::Resync { drift, step } => MfaDevice { changed_at: index, ..device.shown(drift, step)? },
            _ if self.time < device.rests_until => return Err(IdentityRefusal::MfaDeviceRests.into()),
            MfaChange::Use { step, .. } => device.shown(device.drift, step)?,
            MfaChange::Fail => device.failed(self.time),
        };
        self.identities.put_mfa_device(next);
        Ok(())
    }
}

impl MfaDevice {
    /// The device after it has shown the code of a step. That code cannot be used again.
    fn shown(&self, drift: i64, step: u64) -> Result<Self, IdentityRefusal> {
        if step <= self.last_step {
            return Err(IdentityRefusal::MfaCodeUsed);
        }
        Ok(Self { drift, last_step: step, failures: 0, rests_until: Timestamp::ZERO, ..self.clone() })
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

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "is of the future")?;
        let is_owned = |enabled: EnabledFor| state.user(&enabled.user).is_some_and(|user| user.account == self.account);
        ensure(self.enabled.is_none_or(is_owned), "is of nobody in its account")
    }
}
