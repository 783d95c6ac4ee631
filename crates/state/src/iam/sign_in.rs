//! Signing in to the console: passwords of users, and sessions that have ended before their time.
//!
//! The node that gets a password checks it, and the result is a command. So wrong passwords count on all nodes, and
//! `apply` decides by log time whether the user has to wait.

use std::sync::Arc;

use types::{AccessKeyId, AccountId, ApiError, ErrorCode, Timestamp, UniqueId, limits};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Stored, Table};

const TOO_MANY_ENDS: &str = "This principal or its account has used too many links and sign-outs in the last day. Sign in \
                             with a password or a key; `conclave iam revoke-sessions` ends all sessions of a user.";

/// The session ID of the entry that identifies the sign-out list. Real session IDs start with `ASIA`.
const LIST_MARKER_ID: &str = "SIGNOUTLIST";
/// The account whose limit that entry counts against. The account does not have to exist.
const LIST_MARKER_ACCOUNT: u64 = 999_999_999_999;
/// The end of the year 9999, so that the entry never expires.
const LIST_MARKER_UNTIL: Timestamp = Timestamp::from_millis(253_402_300_799_000);

/// The password of a user.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginProfile {
    /// Number of the record.
    pub uid: u64,
    /// The user's account.
    pub account: AccountId,
    /// The user.
    pub user: UniqueId,
    /// The password and its terms.
    pub password: Password,
    /// Time when the user first got a password.
    pub created: Timestamp,
    /// Wrong passwords since the last right one.
    pub failures: u32,
    /// Time before which no password is taken.
    pub rests_until: Timestamp,
    /// Log index at which the password was set. Sessions that were begun with an older one are over.
    pub changed_at: u64,
}

/// A password as it is kept.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    /// The salted hash, from `key_service::password`.
    pub hash: Arc<[u8]>,
    /// True if the user has to choose another password at the next sign-in.
    pub must_change: bool,
}

/// A first password for a user, another one, or none.
#[derive(Clone, PartialEq, Eq)]
pub struct PutLoginProfile {
    /// The user.
    pub user: UniqueId,
    /// [`User::changed_at`](crate::User::changed_at) that the change was decided on.
    pub user_changed_at: u64,
    /// [`LoginProfile::changed_at`] that it was decided on; 0 if the user had no password.
    pub decided_on: u64,
    /// The password; `None` takes it away.
    pub password: Option<Password>,
}

/// The result of checking a password. It is refused unless the password was right and the user need not wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotePassword {
    /// The user; absent for a name without a password, which takes the same time.
    pub user: Option<UniqueId>,
    /// [`LoginProfile::changed_at`] of the password that it was checked against.
    pub decided_on: u64,
    /// True if it was the right one.
    pub is_right: bool,
}

/// A session that was signed out of, or a link that was used. The record goes when the session would have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedSession {
    /// Number of the record.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The id of the session's credentials.
    pub id: AccessKeyId,
    /// Time when it would have ended.
    pub until: Timestamp,
    /// The user or the role whose limit the record counts against; absent for root.
    pub holder: Option<UniqueId>,
}

/// The end of a session. A second one is a Conflict, so a link is used once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndSession {
    /// The account.
    pub account: AccountId,
    /// See [`EndedSession::id`].
    pub id: AccessKeyId,
    /// See [`EndedSession::until`].
    pub until: Timestamp,
    /// The clock of the proposer. Old records go only if the leader's clock agrees.
    pub not_after: Timestamp,
    /// See [`EndedSession::holder`].
    pub holder: Option<UniqueId>,
}

impl EndSession {
    /// The command that creates the sign-out list. It conflicts if the list exists. See [`State::sign_out_list`].
    pub fn create_list() -> Self {
        Self {
            account: AccountId::from_number(LIST_MARKER_ACCOUNT).expect("twelve digits are an account ID"),
            id: list_marker_id(),
            until: LIST_MARKER_UNTIL,
            not_after: Timestamp::ZERO,
            holder: None,
        }
    }
}

fn list_marker_id() -> AccessKeyId {
    AccessKeyId::parse(LIST_MARKER_ID).expect("letters are a key ID")
}

/// The records of signing in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignIns {
    pub(crate) profiles: Table<LoginProfile>,
    pub(crate) ended: Table<EndedSession>,
}

impl State {
    /// The password of a user.
    pub fn login_profile(&self, user: &UniqueId) -> Option<&Arc<LoginProfile>> {
        self.sign_ins.profiles.get(user)
    }

    /// Returns whether a session of the console, or a link to it, is over. Below level 2 all are.
    pub fn has_ended_session(&self, id: &AccessKeyId) -> bool {
        self.level() == Level::FIRST || self.sign_ins.ended.contains_key(id)
    }

    /// Identifies the list of signed-out sessions and used links; `None` until [`EndSession::create_list`] is applied.
    ///
    /// A downgrade to level 1 drops the list. Tickets name the list that they were issued under, so none is accepted
    /// once its sign-out could have been forgotten. The identifier is the record number of a marker entry, which is
    /// never reused. To release 0.2.0 the marker is an ordinary entry, so this needs no level of its own.
    pub fn sign_out_list(&self) -> Option<u64> {
        self.sign_ins.ended.get(&list_marker_id()).map(|marker| marker.uid)
    }

    pub(crate) fn drop_sign_out_list(&mut self) {
        self.sign_ins.ended = Table::default();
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
        let (uid, created) = known.map_or_else(|| (self.draw_uid(), self.time), |known| (known.uid, known.created));
        let (failures, rests_until) = (0, Timestamp::ZERO);
        self.sign_ins.profiles.put(LoginProfile {
            uid,
            account,
            user,
            password,
            created,
            failures,
            rests_until,
            changed_at: index,
        });
        Ok(Applied::Noted)
    }

    pub(crate) fn note_password(&mut self, command: &NotePassword) -> Outcome {
        let known = command.user.and_then(|user| self.login_profile(&user));
        let known = known.filter(|known| known.changed_at == command.decided_on && known.rests_until <= self.time);
        let known = known.ok_or(Refusal::Conflict)?;
        let failures = if command.is_right { 0 } else { known.failures.saturating_add(1) };
        let rests_until = self.time.plus(crate::iam::rest_after(failures));
        self.sign_ins.profiles.put(LoginProfile { failures, rests_until, ..known.as_ref().clone() });
        Ok(Applied::Noted)
    }

    pub(crate) fn end_session(&mut self, command: EndSession) -> Outcome {
        let EndSession { account, id, until, not_after, holder } = command;
        if self.has_ended_session(&id) {
            return Err(Refusal::Conflict);
        }
        // A day more, for nodes whose clocks are behind.
        let now = self.stamped.min(not_after);
        let (mut over, mut of_account, mut of_holder) = (Vec::new(), 0, 0);
        for ended in self.sign_ins.ended.values() {
            if ended.until.plus_days(1) < now {
                over.push(ended.id.clone());
            } else if ended.account == account {
                of_account += 1;
                of_holder += usize::from(ended.holder == holder);
            }
        }
        if of_holder >= limits::ENDED_SESSIONS_PER_HOLDER || of_account >= limits::ENDED_SESSIONS_PER_ACCOUNT {
            return Err(ApiError::new(ErrorCode::LimitExceeded, TOO_MANY_ENDS).into());
        }
        for id in &over {
            self.sign_ins.ended.remove(id);
        }
        let uid = self.draw_uid();
        self.sign_ins.ended.put(EndedSession { uid, account, id, until, holder });
        Ok(Applied::Noted)
    }

    /// Removes passwords of an account, and says how many.
    pub(crate) fn purge_passwords_of(&mut self, account: AccountId, at_most: usize) -> usize {
        let own = self.sign_ins.profiles.values().filter(|profile| profile.account == account);
        let users: Vec<UniqueId> = own.take(at_most).map(|profile| profile.user).collect();
        users.iter().for_each(|user| drop(self.sign_ins.profiles.remove(user)));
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
}

debug_as_name!(LoginProfile, Password, PutLoginProfile);
