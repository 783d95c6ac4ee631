//! The authorities of the cluster: one signs the certificates of nodes, the other those of client ports.
//!
//! Their keys are in the state, sealed under the barrier. So every node that is not sealed renews its own certificates.
//! The authority of clients is not here: its key stays with the operators, and no key in the cluster can make a client.
//!
//! # A new authority
//! The authority before it certifies the new one. So a node that was away, and a client that does not know the new one
//! yet, take the new certificates all the same. The former authority goes by [`DropAuthority`], once every member has a
//! certificate of the new one.
//!
//! # Levels
//! The state has authorities from level 2 on. The first ones also lie in the operator's directory, and leave the state
//! when the level falls; later ones keep it from falling.

use std::sync::Arc;

use types::{ApiError, ErrorCode, NodeId, Timestamp};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The certificates that an authority signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthorityRole {
    /// Certificates of nodes, for the peer port.
    Node = 1,
    /// Certificates of client ports.
    Server = 2,
}

impl AuthorityRole {
    /// The role's name in commands.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Server => "server",
        }
    }
}

/// An authority of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Authority {
    /// The certificates that it signs.
    pub role: AuthorityRole,
    /// 1 for the first authority of its role, and one more for each that follows.
    pub number: u32,
    /// The authority's certificate, PEM. Certificates of the same key by other authorities may follow, which go behind
    /// all that it signs.
    pub certificate: Arc<str>,
    /// The private key, PEM, a barrier record under [`Authority::key_name`].
    pub key: Arc<[u8]>,
    /// Time when it came.
    pub since: Timestamp,
    /// The authority before it, for as long as that is trusted.
    pub former: Option<FormerAuthority>,
}

/// An authority that signs no more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerAuthority {
    /// The authority's certificate, PEM.
    pub certificate: Arc<str>,
    /// Certificate that it has made for the authority that follows, PEM.
    pub successor: Arc<str>,
}

/// An authority that is to follow the one of its role, or to be the first.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAuthority {
    /// The certificates that it signs.
    pub role: AuthorityRole,
    /// One more than that of the authority in the state; otherwise it means Conflict.
    pub number: u32,
    /// See [`Authority::certificate`].
    pub certificate: Arc<str>,
    /// The private key, sealed under the barrier.
    pub key: Arc<[u8]>,
    /// See [`FormerAuthority::successor`]; absent for the first one.
    pub by_former: Option<Arc<str>>,
}

/// New authorities, one of a role at most, in the order of their roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAuthorities {
    /// The authorities.
    pub authorities: Vec<NewAuthority>,
}

/// The end of the trust in a former authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DropAuthority {
    /// The certificates that it signed.
    pub role: AuthorityRole,
    /// The number of the authority that follows it; otherwise it means Conflict.
    pub number: u32,
}

debug_as_name!(Authority, NewAuthority);

impl Authority {
    /// The name that the key of an authority is sealed under.
    pub fn key_name(role: AuthorityRole, number: u32) -> String {
        format!("{} {number}", role.name())
    }
}

impl State {
    /// The authority that signs certificates of a role now.
    pub fn authority(&self, role: AuthorityRole) -> Option<&Arc<Authority>> {
        self.authorities.get(&role)
    }

    /// Gives a state that is to be founded an authority in the place of the one that it has.
    pub fn begin_authority(&mut self, role: AuthorityRole, certificate: Arc<str>, key: Arc<[u8]>) {
        self.authorities.put(Authority { role, number: 1, certificate, key, since: self.time, former: None });
    }

    pub(crate) fn set_authorities(&mut self, command: SetAuthorities) -> Outcome {
        let is_in_order = command.authorities.is_sorted_by(|one, next| one.role < next.role);
        if self.cluster.is_none() || !is_in_order {
            return Err(Refusal::Conflict);
        }
        command.authorities.iter().try_for_each(|new| self.must_follow(new))?;
        for new in command.authorities {
            self.take_authority(new);
        }
        Ok(Applied::BootNoted)
    }

    /// Refuses an authority that is not the next one. The one that is there passes: it may be set again.
    fn must_follow(&self, new: &NewAuthority) -> Result<(), Refusal> {
        let Some(known) = self.authority(new.role) else {
            let is_first = new.number == 1 && new.by_former.is_none();
            return if is_first { Ok(()) } else { Err(Refusal::Conflict) };
        };
        if known.number == new.number && known.certificate == new.certificate {
            return Ok(());
        }
        if known.number.checked_add(1) != Some(new.number) || new.by_former.is_none() {
            return Err(Refusal::Conflict);
        }
        if known.former.is_some() { Err(two_are_trusted(new.role).into()) } else { Ok(()) }
    }

    fn take_authority(&mut self, new: NewAuthority) {
        let NewAuthority { role, number, certificate, key, by_former } = new;
        let known = self.authorities.get(&role);
        if known.is_some_and(|known| known.number == number) {
            return;
        }
        let former = known.zip(by_former).map(|(known, successor)| {
            let certificate = known.certificate.clone();
            FormerAuthority { certificate, successor }
        });
        self.authorities.put(Authority { role, number, certificate, key, since: self.time, former });
    }

    pub(crate) fn drop_authority(&mut self, command: DropAuthority) -> Outcome {
        let DropAuthority { role, number } = command;
        let known = self.authorities.get(&role).filter(|known| known.number == number).ok_or(Refusal::Conflict)?;
        if let Some(node) = self.lacks_certificate_of(role).next().filter(|_| known.former.is_some()) {
            return Err(is_needed_by(node, role).into());
        }
        let alone = Authority { former: None, ..known.as_ref().clone() };
        self.authorities.put(alone);
        Ok(Applied::BootNoted)
    }

    /// Puts a key that was sealed again in the place of the one that it was made of.
    pub(crate) fn reseal_authority(&mut self, role: AuthorityRole, from: &Arc<[u8]>, to: Arc<[u8]>) {
        if let Some(authority) = self.authorities.get(&role).filter(|authority| authority.key == *from) {
            let resealed = Authority { key: to, ..authority.as_ref().clone() };
            self.authorities.put(resealed);
        }
    }
}

fn is_needed_by(node: NodeId, role: AuthorityRole) -> ApiError {
    let role = role.name();
    let message = format!(
        "Node {node} has no certificate of the new {role} authority yet. Start it, or take it out with `conclave \
         cluster remove-node {node}`. Nothing was changed."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

fn two_are_trusted(role: AuthorityRole) -> ApiError {
    let role = role.name();
    let message = format!(
        "The {role} authority was changed already, and the one before it is still trusted. `conclave cluster \
         certificates` shows who needs it."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

impl Stored for Authority {
    type Key = AuthorityRole;
    const IN_ORDER: bool = true;

    fn key(&self) -> AuthorityRole {
        self.role
    }

    fn number(&self) -> u64 {
        self.role as u64
    }

    /// The first one goes when the level falls, see the head of this file.
    fn level(&self) -> Level {
        if self.number == 1 && self.former.is_none() { Level::FIRST } else { Level(2) }
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.number > 0 && self.since <= state.time, "has no number, or is of the future")
    }
}
