//! The rotator for Redis and Valkey.
//!
//! A user can have several passwords, so it never alternates: a rotation adds a password, and its retirement removes
//! the previous one. The master secret's user makes both changes, because a user that may run `ACL SETUSER` can grant
//! itself anything.
//!
//! ACLs are not replicated, so each step covers every server of the deployment. It inspects all of them before it
//! changes the first.

mod deployment;
mod errors;
mod peers;
mod session;

use std::net::SocketAddr;

use rotation::{Failure, Invocation, Purpose, RotationFuture, Rotator, SecretStage, Step, Store};
use types::TlsMode;

use super::{
    BuiltIn, Login, LoginError, Member, OTHER_USER, RETIRES_MASTER, Server, new_password, password_name,
    retirement_location,
};
use crate::tls::Tls;
use deployment::{Deployment, MAX_SERVERS};
use session::RedisSession;

const DEFAULT_PORT: u16 = 6379;

const NO_MASTER: &str = "cannot rotate a Redis user without a master secret; add the master secret's ARN to the secret \
     as \"masterarn\"";
const NO_TEST_QUERY: &str = "Redis does not support \"testquery\"; remove it from the secret";
const NO_CURRENT_PASSWORD: &str = "cannot retire the previous password: no server accepts the current one; store the \
     right password in the secret, or add the current one to the user";

#[derive(Debug)]
pub(crate) struct Redis;

impl Server for Redis {
    type Session = RedisSession;

    const ENGINES: &'static [&'static str] = &["redis", "valkey"];
    const CAN_ALTERNATE: bool = false;

    fn default_port(_: &str) -> u16 {
        DEFAULT_PORT
    }

    fn max_user_name_len(_: &str) -> usize {
        usize::MAX
    }

    fn members(login: &Login) -> Result<Vec<Member>, Failure> {
        Member::parse_list(login.host(), login.port().unwrap_or(DEFAULT_PORT), MAX_SERVERS)
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<RedisSession, LoginError> {
        RedisSession::open(address, tls, login).await
    }
}

#[derive(Debug)]
pub(super) struct RedisRotator(pub(super) BuiltIn<Redis>);

impl Rotator for RedisRotator {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            match (invocation.step, invocation.purpose) {
                (Step::CreateSecret, purpose) => self.create(store, purpose).await,
                (Step::SetSecret, Purpose::Rotate) => self.set(store, invocation.may_reset).await,
                (Step::SetSecret, Purpose::Test) => Ok(()),
                (Step::SetSecret, Purpose::RollBack) => {
                    self.remove(store, SecretStage::Current, SecretStage::Pending, Purpose::RollBack).await
                }
                (Step::TestSecret, purpose) => self.test(store, purpose).await,
                (Step::FinishSecret, _) => store.finish().await,
                (Step::RetireSecret, purpose) => {
                    self.remove(store, SecretStage::Previous, SecretStage::Current, purpose).await
                }
            }
        })
    }
}

impl RedisRotator {
    async fn create(&self, store: &dyn Store, purpose: Purpose) -> Result<(), Failure> {
        if store.value(SecretStage::Pending).await?.is_some() {
            return Ok(());
        }
        let current = self.0.read(store, SecretStage::Current, purpose).await?;
        let master = self.master(store, &current).await?;
        let mut deployment = self.connect(&master, &current, current.user()).await?;
        deployment.check_rotatable(&current).await?;
        if current.persists()? {
            deployment.save(store).await?;
        }
        let password = new_password(store, Some(0)).await?;
        store.put_pending(current.with_credentials(current.user(), &password)?).await
    }

    async fn set(&self, store: &dyn Store, may_reset: bool) -> Result<(), Failure> {
        let pending = self.0.read(store, SecretStage::Pending, Purpose::Rotate).await?;
        let mut old = self.0.read(store, SecretStage::Current, Purpose::Rotate).await?;
        // Once AWSCURRENT has moved, this step can only be a repair.
        if old.same_credentials(&pending) {
            old = self.0.read(store, SecretStage::Previous, Purpose::Rotate).await?;
        }
        if pending.user() != old.user() || !pending.same_servers::<Redis>(&old) {
            return Err(Failure::new(OTHER_USER));
        }
        let master = self.master(store, &pending).await?;
        let mut deployment = self.connect(&master, &pending, pending.user()).await?;
        deployment.check_rotatable(&pending).await?;
        // Without this check, anyone who can write the secret could obtain a password for any allowed user.
        if !may_reset && !deployment.knows(old.password()) && !deployment.knows(pending.password()) {
            return Err(Failure::password_rejected(format_args!(
                "cannot log in with the current password: {}",
                errors::WRONG_PASSWORD
            )));
        }
        deployment.change_passwords(Some(pending.password()), None, pending.persists()?, store).await
    }

    async fn test(&self, store: &dyn Store, purpose: Purpose) -> Result<(), Failure> {
        let pending = self.0.read(store, SecretStage::Pending, purpose).await?;
        let master = self.master(store, &pending).await?;
        let mut deployment = self.connect(&master, &pending, pending.user()).await?;
        if purpose == Purpose::Test {
            deployment.check_rotatable(&pending).await?;
        }
        deployment.check_login(&pending, password_name(SecretStage::Pending, purpose)).await
    }

    /// Removes the password of the version `obsolete`, and makes sure that the password of `kept` works everywhere.
    async fn remove(
        &self,
        store: &dyn Store,
        obsolete: SecretStage,
        kept: SecretStage,
        purpose: Purpose,
    ) -> Result<(), Failure> {
        let Some(obsolete) = self.0.read_if_present(store, obsolete, purpose).await? else { return Ok(()) };
        let kept = self.0.read(store, kept, purpose).await?;
        if obsolete.same_credentials(&kept) {
            return Ok(());
        }
        let location = retirement_location::<Redis>(&obsolete, &kept);
        let master = self.master(store, location).await?;
        if master.same_credentials(&obsolete) {
            return Err(Failure::new(RETIRES_MASTER));
        }
        let mut deployment = self.connect(&master, location, obsolete.user()).await?;
        let is_same_user = kept.user() == obsolete.user();
        // A password that no server has was chosen by a writer of the secret, and must not be added.
        let added = Some(kept.password()).filter(|password| is_same_user && deployment.knows(password));
        if purpose != Purpose::RollBack {
            deployment.check_retirable().await?;
            let is_replaced = is_same_user && location.same_servers::<Redis>(&kept);
            if is_replaced && added.is_none() && deployment.knows(obsolete.password()) {
                return Err(Failure::new(NO_CURRENT_PASSWORD));
            }
        }
        deployment.change_passwords(added, Some(obsolete.password()), location.persists()?, store).await
    }

    async fn master(&self, store: &dyn Store, login: &Login) -> Result<Login, Failure> {
        self.0.master(store, login.master().ok_or_else(|| Failure::new(NO_MASTER))?, login).await
    }

    /// Logs in as the master on the servers of `location` and on all their peers, and reads the settings of `user`.
    async fn connect(&self, master: &Login, location: &Login, user: &str) -> Result<Deployment, Failure> {
        let mode = tls_mode(self.0.least, master.tls_mode()?.max(location.tls_mode()?));
        let tls = Tls { mode, authorities: self.0.authorities.clone() };
        Deployment::discover(&self.0.granted, tls, master, user).await
    }
}

/// Chooses the TLS mode. `AUTH` sends a cleartext password, so only the rotator's own mode can waive verification, and
/// there is no fallback for `prefer` to use.
fn tls_mode(of_rotator: Option<TlsMode>, of_secret: Option<TlsMode>) -> TlsMode {
    match (of_rotator, of_secret) {
        (None | Some(TlsMode::Prefer), _) => TlsMode::VerifyFull,
        (Some(least), None | Some(TlsMode::Prefer)) => least,
        (Some(least), Some(mode)) => least.max(mode),
    }
}
