//! The cluster's certificate authorities (CAs): one signs node certificates, and the other signs server certificates
//! for the client port.
//!
//! Their private keys are in the state, encrypted under the encryption barrier, so every unsealed node can renew its
//! own certificates. The client CA is not stored here: operators keep its key, and no key in the cluster can issue a
//! client certificate.
//!
//! # CA rotation
//! The previous CA cross-signs the new one, so the new certificates are also accepted by a node that was offline and by
//! a client that does not know the new CA yet. [`DropAuthority`] removes the previous CA once every member has a
//! certificate from the new one.
//!
//! # Levels
//! The state stores CAs from level 2 on. The initial CAs are also in the operator directory, so a downgrade drops them
//! from the state. A rotated CA blocks the downgrade.

use std::sync::Arc;

use types::Timestamp;

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The kind of certificate that a CA signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthorityRole {
    /// Node certificates, for the peer port.
    Node = 1,
    /// Server certificates, for the client port.
    Server = 2,
}

impl AuthorityRole {
    /// Returns the name that the command line uses for the role.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Server => "server",
        }
    }
}

/// One of the cluster's CAs.
#[derive(Clone, PartialEq, Eq)]
pub struct Authority {
    pub role: AuthorityRole,
    /// The generation: 1 for the first CA of this role, incremented by each rotation.
    pub number: u32,
    /// The CA certificate in PEM, optionally followed by certificates for the same key from other CAs. Those are
    /// appended to the chain of every certificate that this CA issues.
    pub certificate: Arc<str>,
    /// The private key in PEM, encrypted under the encryption barrier and bound to [`Authority::key_name`].
    pub key: Arc<[u8]>,
    /// When the CA was installed.
    pub since: Timestamp,
    /// The previous CA, while it is still trusted.
    pub former: Option<FormerAuthority>,
}

/// A CA that no longer issues certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerAuthority {
    /// The CA certificate in PEM.
    pub certificate: Arc<str>,
    /// The cross-certificate that this CA issued for its successor, in PEM.
    pub successor: Arc<str>,
}

/// A CA to install, either as the first of its role or as the successor of the current one.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAuthority {
    pub role: AuthorityRole,
    /// Must be the current CA's number plus one, or the command fails with `Conflict`.
    pub number: u32,
    /// See [`Authority::certificate`].
    pub certificate: Arc<str>,
    /// The private key, encrypted under the encryption barrier.
    pub key: Arc<[u8]>,
    /// See [`FormerAuthority::successor`]. `None` for the first CA.
    pub by_former: Option<Arc<str>>,
}

/// Installs new CAs: at most one per role, sorted by role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAuthorities {
    pub authorities: Vec<NewAuthority>,
}

/// Stops trusting the previous CA of a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DropAuthority {
    pub role: AuthorityRole,
    /// Must be the current CA's number, or the command fails with `Conflict`.
    pub number: u32,
}

debug_as_name!(Authority, NewAuthority);

impl Authority {
    /// Returns the name that a CA's encrypted key is bound to.
    pub fn key_name(role: AuthorityRole, number: u32) -> String {
        format!("{} {number}", role.name())
    }
}

impl State {
    /// Returns the current CA for `role`.
    pub fn authority(&self, role: AuthorityRole) -> Option<&Arc<Authority>> {
        self.authorities.get(&role)
    }

    /// Replaces the CA for `role` with a first-generation CA. Used during a restore.
    pub fn reset_authority(&mut self, role: AuthorityRole, certificate: Arc<str>, key: Arc<[u8]>) {
        self.authorities.put(Authority { role, number: 1, certificate, key, since: self.time, former: None });
    }

    pub(crate) fn set_authorities(&mut self, command: SetAuthorities) -> Outcome {
        let is_in_order = command.authorities.is_sorted_by(|one, next| one.role < next.role);
        if self.cluster.is_none() || !is_in_order {
            return Err(Refusal::Conflict);
        }
        command.authorities.iter().try_for_each(|new| self.check_next_authority(new))?;
        for new in command.authorities {
            self.install_authority(new);
        }
        Ok(Applied::BootNoted)
    }

    /// Rejects a CA that is not the next generation. Setting the current CA again is allowed.
    fn check_next_authority(&self, new: &NewAuthority) -> Result<(), Refusal> {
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
        if known.former.is_some() { Err(self.errors().previous_ca_still_trusted(new.role).into()) } else { Ok(()) }
    }

    fn install_authority(&mut self, new: NewAuthority) {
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
        if let Some(node) = self.nodes_missing_certificate(role).next().filter(|_| known.former.is_some()) {
            return Err(self.errors().node_needs_previous_ca(node, role).into());
        }
        let alone = Authority { former: None, ..known.as_ref().clone() };
        self.authorities.put(alone);
        Ok(Applied::BootNoted)
    }

    /// Replaces a CA key with its re-encrypted form, if the stored ciphertext is still `from`.
    pub(crate) fn reseal_authority(&mut self, role: AuthorityRole, from: &Arc<[u8]>, to: Arc<[u8]>) {
        if let Some(authority) = self.authorities.get(&role).filter(|authority| authority.key == *from) {
            let resealed = Authority { key: to, ..authority.as_ref().clone() };
            self.authorities.put(resealed);
        }
    }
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

    /// An initial CA does not block a downgrade, which drops it. See the module documentation.
    fn level(&self) -> Level {
        if self.number == 1 && self.former.is_none() { Level::FIRST } else { Level(2) }
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.number > 0 && self.since <= state.time, "has number 0 or a timestamp in the future")
    }
}
