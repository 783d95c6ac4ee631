//! The rotator for MongoDB and the wire-compatible DocumentDB.
//!
//! Neither server closes idle sessions. The rotator therefore stops sending once [`SESSION_IDLE_LIMIT`] has passed
//! since its leadership check, measured on a clock that keeps running while the process is paused.
//!
//! Users are changed on the replica set's primary. The driver's own discovery would connect to any address that a
//! server advertises, so each connection goes directly to one member. If that member is not the primary, the rotator
//! follows its referral, but only to an allowed address.
//!
//! Logins use SCRAM, which does not reveal the password. A new password is sent in cleartext only over a secure
//! connection. Otherwise the rotator sends the SCRAM-SHA-1 password digest, which leaves the user without SCRAM-SHA-256
//! credentials.

mod errors;

use std::net::SocketAddr;
use std::time::Instant;

use md5::{Digest, Md5};
use mongodb::bson::{Array, Document, doc};
use mongodb::error::{Error, ErrorKind};
use mongodb::options::{ClientOptions, Credential, ServerAddress};
use mongodb::{Client, Database};
use rotation::{Failure, Store};

use super::{
    LOGIN_CHECK_FAILED, Login, LoginError, MASTER_CHANGE_FAILED, MASTER_QUERY_FAILED, MAX_MEMBERS, Member,
    OWN_CHANGE_FAILED, Server, Session, TEST_FAILED, UNKNOWN_USER, server_name,
};
use crate::connection::CONNECT_TIMEOUT;
use crate::diagnosis::connection_lost;
use crate::relay::{Protocol, Relay, Upstream};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};
use errors::{failure, login_error};

/// The default authentication database.
const DEFAULT_AUTH_DATABASE: &str = "admin";
/// MongoDB itself has no limit.
const MAX_USER_NAME_LEN: usize = 255;
const DEFAULT_PORT: u16 = 27_017;
/// Error codes for an unknown command field. DocumentDB does not support authentication restrictions.
const UNKNOWN_FIELD: [i32; 3] = [9, 303, 40_415];
/// The remedies for a missing privilege.
const OWN_PRIVILEGES: &str = "grant the user a role with the changeOwnPassword action, or use alternating users";
const MASTER_PRIVILEGES: &str = "grant the master user the userAdmin role on the databases of the user and its roles";

#[derive(Debug)]
pub(crate) struct MongoDb;

impl Server for MongoDb {
    type Session = MongoDbSession;

    const ENGINES: &'static [&'static str] = &["mongo"];

    fn default_port(_: &str) -> u16 {
        DEFAULT_PORT
    }

    /// Parses a comma-separated list of hosts, each with an optional port.
    fn members(login: &Login) -> Result<Vec<Member>, Failure> {
        if login.host().contains("://") {
            return Err(Failure::new(
                "\"host\" must not be a URL such as mongodb+srv://; list the replica set's members as \
                 HOST1:PORT,HOST2:PORT",
            ));
        }
        Member::parse_list(login.host(), login.port().unwrap_or(DEFAULT_PORT), MAX_MEMBERS)
    }

    fn max_user_name_len(_: &str) -> usize {
        MAX_USER_NAME_LEN
    }

    fn auth_database(login: &Login) -> &str {
        login.database().unwrap_or(DEFAULT_AUTH_DATABASE)
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<MongoDbSession, LoginError> {
        let upstream = Upstream { protocol: Protocol::MongoDb, address, host: server_name(login)?, tls: tls.clone() };
        let relay = Relay::start(upstream).await.map_err(LoginError::Failed)?;
        let credential = Credential::builder()
            .username(login.user().to_owned())
            .password(login.password().to_owned())
            .source(Self::auth_database(login).to_owned())
            .build();
        let client = client_via(&relay, Some(credential)).map_err(|error| login_error(&error))?;
        // The driver authenticates lazily, on the first command.
        let greeting = client.database(Self::auth_database(login)).run_command(hello_command()).await;
        let greeting = match greeting {
            Ok(greeting) => greeting,
            Err(error) => return Err(refer_if_secondary(&relay, login_error(&error)).await),
        };
        if is_primary(&greeting) { Ok(MongoDbSession { client, relay }) } else { Err(referral(&greeting)) }
    }
}

/// Creates a client that connects through the relay.
fn client_via(relay: &Relay, credential: Option<Credential>) -> Result<Client, Error> {
    let mut options = ClientOptions::builder()
        .hosts(vec![ServerAddress::Unix { path: relay.socket() }])
        // Keep the driver from discovering other replica set members.
        .direct_connection(true)
        .app_name("conclave".to_owned())
        .connect_timeout(CONNECT_TIMEOUT)
        .server_selection_timeout(CONNECT_TIMEOUT)
        .max_pool_size(1)
        .retry_reads(false)
        .retry_writes(false)
        .build();
    options.credential = credential;
    Client::with_options(options)
}

/// Returns the server status command, in the form that all versions and DocumentDB support.
fn hello_command() -> Document {
    doc! {"isMaster": 1}
}

fn is_primary(greeting: &Document) -> bool {
    greeting.get_bool("ismaster").unwrap_or_default()
}

fn referral(greeting: &Document) -> LoginError {
    LoginError::NotPrimary(greeting.get_str("primary").ok().and_then(|primary| Member::parse(primary, DEFAULT_PORT)))
}

/// Turns a rejected login into a referral if the server is not the primary, because a secondary may not have the newest
/// password yet. The status command needs no authentication.
async fn refer_if_secondary(relay: &Relay, denied: LoginError) -> LoginError {
    if matches!(denied, LoginError::Refused(_))
        && let Ok(client) = client_via(relay, None)
        && let Ok(greeting) = client.database(DEFAULT_AUTH_DATABASE).run_command(hello_command()).await
        && !is_primary(&greeting)
    {
        return referral(&greeting);
    }
    denied
}

pub(crate) struct MongoDbSession {
    client: Client,
    relay: Relay,
}

impl Session for MongoDbSession {
    async fn run_test(self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            // The login has already run a command, but check the server again.
            let result = self.client.database(DEFAULT_AUTH_DATABASE).run_command(doc! {"ping": 1}).await;
            return result.map(drop).map_err(|error| failure(LOGIN_CHECK_FAILED, &error, "allow the user to run ping"));
        };
        let (database, collection) = query.split_once('.').ok_or_else(|| {
            Failure::new(format_args!("{TEST_FAILED}: for MongoDB, it must have the form DATABASE.COLLECTION"))
        })?;
        let limit = i64::try_from(STATEMENT_LIMIT.as_millis()).unwrap_or(i64::MAX);
        let find = doc! {"find": collection, "limit": 1, "singleBatch": true, "maxTimeMS": limit};
        let found = self.client.database(database).run_command(find).await;
        found
            .map(drop)
            .map_err(|error| failure(TEST_FAILED, &error, "grant the user a role that can read the collection"))
    }

    async fn change_own_password(self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        let explain = |error: &Error| failure(OWN_CHANGE_FAILED, error, OWN_PRIVILEGES);
        self.set_password(to, doc! {"updateUser": to.user()}, store, explain).await
    }

    async fn change_other_password(self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        let wanted = self.privileges(like).await?.ok_or_else(|| Failure::new(UNKNOWN_USER))?;
        let Some(present) = self.privileges(to).await? else {
            let mut command = doc! {"createUser": to.user(), "roles": &wanted.roles};
            command.extend(wanted.restrictions_differing_from(&UserPrivileges::default()));
            return self.set_password(to, command, store, master_failure).await;
        };
        // Replacing the roles in `updateUser` would need the right to revoke roles in every database.
        for (command, roles) in [
            ("grantRolesToUser", difference(&wanted.roles, &present.roles)),
            ("revokeRolesFromUser", difference(&present.roles, &wanted.roles)),
        ] {
            if !roles.is_empty() {
                self.change(to, doc! {command: to.user(), "roles": roles}, store, master_failure).await?;
            }
        }
        let mut command = doc! {"updateUser": to.user()};
        command.extend(wanted.restrictions_differing_from(&present));
        self.set_password(to, command, store, master_failure).await
    }

    async fn reset_other_password(self, to: &Login, _: &Login, store: &dyn Store) -> Result<(), Failure> {
        if self.privileges(to).await?.is_none() {
            return Ok(());
        }
        self.set_password(to, doc! {"updateUser": to.user()}, store, master_failure).await
    }
}

fn master_failure(error: &Error) -> Failure {
    failure(MASTER_CHANGE_FAILED, error, MASTER_PRIVILEGES)
}

/// Returns the elements of `all` that are not in `excluded`.
fn difference(all: &Array, excluded: &Array) -> Array {
    all.iter().filter(|element| !excluded.contains(element)).cloned().collect()
}

/// A user's roles and authentication restrictions.
#[derive(Default)]
struct UserPrivileges {
    roles: Array,
    restrictions: Array,
}

impl UserPrivileges {
    fn of(user: &Document) -> Result<Self, Failure> {
        let roles = user.get_array("roles").map_err(|_| connection_lost(MASTER_QUERY_FAILED))?;
        let restrictions = user.get_array("authenticationRestrictions").cloned().unwrap_or_default();
        Ok(Self { roles: roles.clone(), restrictions })
    }

    /// Returns the command field that changes a user's restrictions from those of `present`. It is omitted if they are
    /// the same, because DocumentDB does not support it.
    fn restrictions_differing_from(&self, present: &Self) -> Document {
        let is_same = self.restrictions.len() == present.restrictions.len()
            && difference(&self.restrictions, &present.restrictions).is_empty();
        if is_same {
            Document::new()
        } else {
            doc! {"authenticationRestrictions": &self.restrictions}
        }
    }
}

impl MongoDbSession {
    fn users(&self, login: &Login) -> Database {
        self.client.database(MongoDb::auth_database(login))
    }

    /// Runs a command that sets a user's password.
    async fn set_password(
        &self,
        login: &Login,
        mut command: Document,
        store: &dyn Store,
        explain: fn(&Error) -> Failure,
    ) -> Result<(), Failure> {
        if self.relay.allows_cleartext_password() {
            command.insert("pwd", login.password());
        } else {
            command.extend(doc! {"pwd": digest(login), "digestPassword": false, "mechanisms": ["SCRAM-SHA-1"]});
        }
        self.change(login, command, store, explain).await
    }

    /// Runs a command that changes a user.
    async fn change(
        &self,
        login: &Login,
        mut command: Document,
        store: &dyn Store,
        explain: fn(&Error) -> Failure,
    ) -> Result<(), Failure> {
        let limit = i64::try_from(STATEMENT_LIMIT.as_millis()).unwrap_or(i64::MAX);
        command.insert("maxTimeMS", limit);
        // Otherwise a failover could bring back the old password.
        command.insert("writeConcern", doc! {"w": "majority", "wtimeout": limit});
        let sent_at = Instant::now();
        store.confirm_leadership().await?;
        self.relay.gate().close_after(sent_at, SESSION_IDLE_LIMIT);
        let changed = self.users(login).run_command(command).await;
        let changed = changed.map_err(|error| explain(&error))?;
        if changed.contains_key("writeConcernError") {
            return Err(Failure::new(
                "the password change was not confirmed by a majority of the replica set; check its members, then retry",
            ));
        }
        Ok(())
    }

    /// Returns a user's privileges, or `None` if the user does not exist.
    async fn privileges(&self, login: &Login) -> Result<Option<UserPrivileges>, Failure> {
        let user = doc! {"user": login.user(), "db": MongoDb::auth_database(login)};
        let whole = doc! {"usersInfo": &user, "showAuthenticationRestrictions": true};
        let mut response = self.users(login).run_command(whole).await;
        if let Err(error) = &response
            && let ErrorKind::Command(server_error) = &*error.kind
            && UNKNOWN_FIELD.contains(&server_error.code)
        {
            response = self.users(login).run_command(doc! {"usersInfo": user}).await;
        }
        let response = response.map_err(|error| failure(MASTER_QUERY_FAILED, &error, MASTER_PRIVILEGES))?;
        let unknown = |_| connection_lost(MASTER_QUERY_FAILED);
        let users = response.get_array("users").map_err(unknown)?;
        users.first().and_then(|user| user.as_document()).map(UserPrivileges::of).transpose()
    }
}

/// Returns the password digest that MongoDB's SCRAM-SHA-1 uses.
fn digest(login: &Login) -> String {
    hex::encode(Md5::digest(format!("{}:mongo:{}", login.user(), login.password())))
}
