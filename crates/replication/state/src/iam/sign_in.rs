//! Console sign-in: user passwords, and sessions revoked before their expiry.
//!
//! The node that receives a password verifies it and proposes the result as a command. Failed attempts therefore count
//! across all nodes, and `apply` uses log time to decide whether the user is locked out.

use std::sync::Arc;

use types::{AccessKeyId, AccountId, Timestamp, UniqueId, limits};

use crate::cluster::level::Level;
use crate::iam::credential::TRACKS_ANCESTORS;
use crate::iam::deleted::DeletedIdentity;
use crate::iam::sso::{DeviceApproval, RevokedSubject};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Stored, Table};

/// The session ID of the marker entry that identifies the sign-out list. Real session IDs start with `ASIA`.
const LIST_MARKER_ID: &str = "SIGNOUTLIST";
/// The marker entry counts against this account's limit. The account does not have to exist.
const LIST_MARKER_ACCOUNT: u64 = 999_999_999_999;
/// The end of the year 9999, so that the marker entry never expires.
const LIST_MARKER_UNTIL: Timestamp = Timestamp::from_millis(253_402_300_799_000);

/// A user's console password and lockout state.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginProfile {
    pub uid: u64,
    pub account: AccountId,
    pub user: UniqueId,
    pub password: Password,
    /// When the user was first given a password.
    pub created: Timestamp,
    /// Failed attempts since the last successful one.
    pub failures: u32,
    /// The user is locked out until this time.
    pub locked_until: Timestamp,
    /// Log index at which the password was set. Sessions started with an older password are invalid.
    pub changed_at: u64,
}

/// A stored password.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    /// The salted hash, computed by `key_service`.
    pub hash: Arc<[u8]>,
    /// Whether the user must change the password at the next sign-in.
    pub must_change: bool,
}

/// Sets, replaces or deletes a user's password.
#[derive(Clone, PartialEq, Eq)]
pub struct PutLoginProfile {
    pub user: UniqueId,
    /// The [`User::changed_at`](crate::User::changed_at) that the proposer observed.
    pub user_changed_at: u64,
    /// The [`LoginProfile::changed_at`] that the proposer observed, or 0 if the user had no password.
    pub decided_on: u64,
    /// `None` deletes the password.
    pub password: Option<Password>,
}

/// Records the result of a password check. Rejected with Conflict if the user has no password, is locked out, or the
/// password has changed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotePassword {
    /// `None` if no user with this name has a password. The command is still proposed, so that the attempt takes the
    /// same amount of time.
    pub user: Option<UniqueId>,
    /// The [`LoginProfile::changed_at`] of the password that was checked.
    pub decided_on: u64,
    /// Whether the password was correct.
    pub is_right: bool,
}

/// A signed-out session or a used sign-in link. The record is removed after the session would have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedSession {
    pub uid: u64,
    pub account: AccountId,
    /// The access key ID of the session's credentials.
    pub id: AccessKeyId,
    /// When the session would have expired.
    pub until: Timestamp,
    /// The user or role whose limit the record counts against, or `None` for root.
    pub holder: Option<UniqueId>,
    /// The role whose share the record also counts against, because one role can have any number of holders.
    pub role: Option<UniqueId>,
}

/// Revokes a console session. A second revocation fails with Conflict, which makes sign-in links single-use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndSession {
    pub account: AccountId,
    /// See [`EndedSession::id`].
    pub id: AccessKeyId,
    /// See [`EndedSession::until`].
    pub until: Timestamp,
    /// The proposer's clock. Old records are removed only if they have also expired by the leader's clock.
    pub not_after: Timestamp,
    /// See [`EndedSession::holder`].
    pub holder: Option<UniqueId>,
    /// See [`EndedSession::role`].
    pub role: Option<UniqueId>,
}

impl EndSession {
    /// Returns the command that creates the sign-out list. The command fails with Conflict if the list already exists.
    /// See [`State::sign_out_list`].
    pub fn create_list() -> Self {
        Self {
            account: AccountId::from_number(LIST_MARKER_ACCOUNT).expect("the marker account is a valid account ID"),
            id: list_marker_id(),
            until: LIST_MARKER_UNTIL,
            not_after: Timestamp::ZERO,
            holder: None,
            role: None,
        }
    }

    /// See [`Command::level`](crate::Command::level).
    pub(crate) const fn level(&self) -> Level {
        if self.role.is_some() { TRACKS_ANCESTORS } else { Level(2) }
    }
}

impl EndedSession {
    /// An entry is needed for a day after the session's expiry, for nodes whose clocks are behind.
    fn is_needed(&self, now: Timestamp) -> bool {
        self.until.plus_days(1) >= now
    }
}

fn list_marker_id() -> AccessKeyId {
    AccessKeyId::parse(LIST_MARKER_ID).expect("the marker ID is a valid access key ID")
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignIns {
    pub(crate) profiles: Table<LoginProfile>,
    pub(crate) ended: Table<EndedSession>,
    pub(crate) subjects: Table<RevokedSubject>,
    pub(crate) devices: Table<DeviceApproval>,
    pub(crate) deleted: Table<DeletedIdentity>,
}

impl SignIns {
    /// Returns `true` if the tables that can revoke a session are pointer-equal to those in `earlier`.
    pub(crate) fn is_authorization_unchanged(&self, earlier: &Self) -> bool {
        let Self { profiles, ended, subjects, devices: _, deleted } = self;
        profiles.ptr_eq(&earlier.profiles)
            && ended.ptr_eq(&earlier.ended)
            && subjects.ptr_eq(&earlier.subjects)
            && deleted.ptr_eq(&earlier.deleted)
    }
}

impl State {
    pub fn login_profile(&self, user: &UniqueId) -> Option<&Arc<LoginProfile>> {
        self.sign_ins.profiles.get(user)
    }

    /// Returns whether a console session or sign-in link has been revoked. Always true below level 2.
    pub fn is_session_revoked(&self, id: &AccessKeyId) -> bool {
        self.level() == Level::FIRST || self.sign_ins.ended.contains_key(id)
    }

    /// Returns the ID of the list of signed-out sessions and used links, or `None` until [`EndSession::create_list`] is
    /// applied.
    ///
    /// A downgrade to level 1 drops the list. Each ticket records the ID of the list at the time it was issued, so a
    /// ticket is rejected if its sign-out could have been lost. The ID is the record number of a marker entry, and is
    /// never reused. Release 0.2.0 treats the marker as an ordinary entry, so it does not require a new level.
    pub fn sign_out_list(&self) -> Option<u64> {
        self.sign_ins.ended.get(&list_marker_id()).map(|marker| marker.uid)
    }

    /// Drops the parts of the sign-out list that level `to` cannot store.
    pub(crate) fn downgrade_sign_out_list(&mut self, to: Level) {
        if to == Level::FIRST {
            self.sign_ins.ended = Table::default();
        } else if to < TRACKS_ANCESTORS {
            for ended in self.sign_ins.ended.clone().values().filter(|ended| ended.role.is_some()) {
                self.sign_ins.ended.put(EndedSession { role: None, ..ended.as_ref().clone() });
            }
        }
    }

    /// Removes the entries of a user or role whose sessions have all just been revoked.
    pub(super) fn release_sign_outs_of(&mut self, holder: UniqueId) {
        if self.level() >= TRACKS_ANCESTORS {
            self.sign_ins.ended.retain(|ended| ended.holder != Some(holder));
        }
    }

    pub(crate) fn put_login_profile(&mut self, index: u64, command: PutLoginProfile) -> Outcome {
        let PutLoginProfile { user, user_changed_at, decided_on, password } = command;
        let account =
            self.user(&user).filter(|found| found.changed_at == user_changed_at).ok_or(Refusal::Conflict)?.account;
        let known = self.login_profile(&user).cloned();
        if known.as_ref().map_or(0, |known| known.changed_at) != decided_on {
            return Err(Refusal::Conflict);
        }
        let Some(password) = password else {
            self.sign_ins.profiles.remove(&user);
            return Ok(Applied::Noted);
        };
        let (uid, created) = known.map_or_else(|| (self.allocate_uid(), self.time), |known| (known.uid, known.created));
        let failures = 0;
        let locked_until = Timestamp::ZERO;
        self.sign_ins.profiles.put(LoginProfile {
            uid,
            account,
            user,
            password,
            created,
            failures,
            locked_until,
            changed_at: index,
        });
        Ok(Applied::Noted)
    }

    pub(crate) fn note_password(&mut self, command: &NotePassword) -> Outcome {
        let known = command.user.and_then(|user| self.login_profile(&user));
        let known = known.filter(|known| known.changed_at == command.decided_on && known.locked_until <= self.time);
        let known = known.ok_or(Refusal::Conflict)?;
        let failures = if command.is_right { 0 } else { known.failures.saturating_add(1) };
        let locked_until = self.time.plus(crate::iam::lockout_duration(failures));
        self.sign_ins.profiles.put(LoginProfile { failures, locked_until, ..known.as_ref().clone() });
        Ok(Applied::Noted)
    }

    pub(crate) fn end_session(&mut self, command: EndSession) -> Outcome {
        if self.is_session_revoked(&command.id) {
            return Err(Refusal::Conflict);
        }
        let earliest = self.stamped.min(command.not_after);
        if self.is_sign_out_list_full(&command, earliest) {
            return Err(self.errors().too_many_sign_outs().into());
        }
        self.sign_ins.ended.retain(|ended| ended.is_needed(earliest));
        let uid = self.allocate_uid();
        let EndSession { account, id, until, holder, role, .. } = command;
        self.sign_ins.ended.put(EndedSession { uid, account, id, until, holder, role });
        Ok(Applied::Noted)
    }

    fn is_sign_out_list_full(&self, new: &EndSession, earliest: Timestamp) -> bool {
        // After a long suspension, `earliest` can lag for months. Entries that only await it do not use up a share.
        let now = if self.level() >= TRACKS_ANCESTORS { self.stamped } else { earliest };
        let mut retained = 0;
        let mut of_account = 0;
        let mut of_role = 0;
        let mut of_holder = 0;
        for ended in self.sign_ins.ended.values().filter(|ended| ended.account == new.account) {
            retained += usize::from(ended.is_needed(earliest));
            if ended.is_needed(now) {
                of_account += 1;
                of_role += usize::from(new.role.is_some() && ended.role == new.role);
                of_holder += usize::from(ended.holder == new.holder);
            }
        }
        of_holder >= limits::REVOKED_SESSIONS_PER_PRINCIPAL
            || of_role >= limits::REVOKED_SESSIONS_PER_ROLE
            || of_account >= limits::REVOKED_SESSIONS_PER_ACCOUNT
            || retained >= limits::RETAINED_REVOKED_SESSIONS_PER_ACCOUNT
    }

    /// Removes up to `at_most` of an account's passwords and returns the number removed.
    pub(crate) fn purge_passwords_of(&mut self, account: AccountId, at_most: usize) -> usize {
        let own = self.sign_ins.profiles.values().filter(|profile| profile.account == account);
        let users: Vec<UniqueId> = own.take(at_most).map(|profile| profile.user).collect();
        for user in users.iter() {
            self.sign_ins.profiles.remove(user);
        }
        users.len()
    }
}

impl Stored for LoginProfile {
    type Key = UniqueId;

    fn key(&self) -> UniqueId {
        self.user
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level(2)
    }
}

impl Stored for EndedSession {
    type Key = AccessKeyId;

    fn key(&self) -> AccessKeyId {
        self.id.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

debug_as_name!(LoginProfile, Password, PutLoginProfile);
