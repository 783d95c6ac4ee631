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

use std::net::SocketAddr;
use std::time::Instant;

use md5::{Digest, Md5};
use mongodb::bson::{Array, Document, doc};
use mongodb::error::{Error, ErrorKind};
use mongodb::options::{ClientOptions, Credential, ServerAddress};
use mongodb::{Client, Database};
use rotation::{Failure, Store};
use rustls::pki_types::ServerName;

use super::{Login, LoginError, MAX_MEMBERS, Member, Server, Session, TEST_FAILED};
use crate::connection::{CONNECT_TIMEOUT, error_chain};
use crate::relay::{Protocol, Relay, Upstream};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};

/// The default authentication database.
const DEFAULT_AUTH_DATABASE: &str = "admin";
/// MongoDB itself has no limit.
const MAX_USER_NAME_LEN: usize = 255;
const DEFAULT_PORT: u16 = 27_017;
/// Error codes for an unknown command field. DocumentDB does not support authentication restrictions.
const UNKNOWN_FIELD: [i32; 3] = [9, 303, 40_415];
/// A fragment of the driver's error for a server that is too old or too new.
const WIRE_VERSION_ERROR: &str = "wire version";

#[derive(Debug)]
pub(crate) struct MongoDb;

impl Server for MongoDb {
    type Session = MongoDbSession;

    const ENGINES: &'static [&'static str] = &["mongo"];
    const EXCLUDED: &'static str = "/@\"'\\";

    fn default_port(_: &str) -> u16 {
        DEFAULT_PORT
    }

    /// Parses a comma-separated list of hosts, each with an optional port.
    fn members(login: &Login) -> Result<Vec<Member>, Failure> {
        if login.host().contains("://") {
            return Err(Failure::new(
                "the value's \"host\" is an address like mongodb+srv://: name the members of the replica set instead, as \
                 HOST1:PORT,HOST2:PORT",
            ));
        }
        let port = login.port().unwrap_or(DEFAULT_PORT);
        let members = login.host().split(',').map(|member| Member::parse(member.trim(), port));
        let members = members.take(MAX_MEMBERS + 1).collect::<Option<Vec<_>>>();
        members
            .filter(|members| members.len() <= MAX_MEMBERS)
            .ok_or_else(|| Failure::new(format_args!("the value's \"host\" is not one to {MAX_MEMBERS} servers")))
    }

    fn max_user_name_len(_: &str) -> usize {
        MAX_USER_NAME_LEN
    }

    fn auth_database(login: &Login) -> &str {
        login.database().unwrap_or(DEFAULT_AUTH_DATABASE)
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<MongoDbSession, LoginError> {
        let failed = |what: &str, error: &dyn std::error::Error| {
            LoginError::Failed(Failure::new(format_args!("{what}: {}", error_chain(error))))
        };
        let host = ServerName::try_from(login.host().to_owned()).map_err(|error| failed("the host is none", &error))?;
        let way = Upstream { protocol: Protocol::MongoDb, address, host, tls: tls.clone() };
        let relay = Relay::start(way).await.map_err(|error| failed("the server does not answer", &error))?;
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

fn login_error(error: &Error) -> LoginError {
    match &*error.kind {
        ErrorKind::Authentication { .. } => LoginError::Refused("authentication failed".to_owned()),
        ErrorKind::Command(said) => {
            LoginError::Refused(format!("the server answers error {} ({})", said.code, said.code_name))
        }
        _ => LoginError::Failed(failure("no login", error)),
    }
}

/// Converts a driver error, keeping only details that are safe to show. Server errors can echo the command, and driver
/// errors include a full description of the server.
fn failure(what: &str, error: &Error) -> Failure {
    match &*error.kind {
        ErrorKind::Command(said) => Failure::new(format_args!("{what}: error {} ({})", said.code, said.code_name)),
        ErrorKind::ServerSelection { message, .. } if message.contains(WIRE_VERSION_ERROR) => {
            Failure::new(format_args!(
                "{what}: the rotator does not speak with this version of the server: it has to be MongoDB 4.4, DocumentDB 5.0 \
             or newer"
            ))
        }
        _ => Failure::new(format_args!("{what}: the server does not answer as MongoDB does")),
    }
}

pub(crate) struct MongoDbSession {
    client: Client,
    relay: Relay,
}

impl Session for MongoDbSession {
    async fn run_test(self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            // The login has already run a command, but check the server again.
            let asked = self.client.database(DEFAULT_AUTH_DATABASE).run_command(doc! {"ping": 1}).await;
            return asked.map(drop).map_err(|error| failure("a query failed", &error));
        };
        let (database, collection) = query.split_once('.').ok_or_else(|| {
            Failure::new(format_args!("{TEST_FAILED}: that has to be DATABASE.COLLECTION, which is read"))
        })?;
        let limit = i64::try_from(STATEMENT_LIMIT.as_millis()).unwrap_or(i64::MAX);
        let find = doc! {"find": collection, "limit": 1, "singleBatch": true, "maxTimeMS": limit};
        let found = self.client.database(database).run_command(find).await;
        found.map(drop).map_err(|error| failure(TEST_FAILED, &error))
    }

    async fn change_own_password(self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        self.change(to, doc! {"updateUser": to.user()}, store).await
    }

    async fn change_other_password(self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        let wanted = self.privileges(like).await?.ok_or_else(|| Failure::new("the server does not know the user"))?;
        let present = self.privileges(to).await?;
        let mut command = match present {
            Some(_) => doc! {"updateUser": to.user()},
            None => doc! {"createUser": to.user(), "roles": []},
        };
        command.extend(wanted.differing_from(&present.unwrap_or_default()));
        self.change(to, command, store).await
    }
}

/// A user's roles and authentication restrictions.
#[derive(Default)]
struct UserPrivileges {
    roles: Array,
    restrictions: Array,
}

impl UserPrivileges {
    fn of(user: &Document) -> Result<Self, Failure> {
        let roles =
            user.get_array("roles").map_err(|_| Failure::new("the server does not tell the roles of the user"))?;
        let restrictions = user.get_array("authenticationRestrictions").cloned().unwrap_or_default();
        Ok(Self { roles: roles.clone(), restrictions })
    }

    /// Returns the command fields that change a user's privileges from `present` to `self`. Unchanged fields are
    /// omitted, because setting them may require a privilege that the master user lacks.
    fn differing_from(&self, present: &Self) -> Document {
        let is_same = |one: &Array, other: &Array| one.len() == other.len() && one.iter().all(|of| other.contains(of));
        let mut changes = Document::new();
        if !is_same(&self.roles, &present.roles) {
            changes.insert("roles", &self.roles);
        }
        if !is_same(&self.restrictions, &present.restrictions) {
            changes.insert("authenticationRestrictions", &self.restrictions);
        }
        changes
    }
}

impl MongoDbSession {
    fn users(&self, login: &Login) -> Database {
        self.client.database(MongoDb::auth_database(login))
    }

    /// Runs a command that sets a user's password.
    async fn change(&self, login: &Login, mut command: Document, store: &dyn Store) -> Result<(), Failure> {
        if self.relay.allows_cleartext_password() {
            command.insert("pwd", login.password());
        } else {
            command.extend(doc! {"pwd": digest(login), "digestPassword": false, "mechanisms": ["SCRAM-SHA-1"]});
        }
        let limit = i64::try_from(STATEMENT_LIMIT.as_millis()).unwrap_or(i64::MAX);
        command.insert("maxTimeMS", limit);
        // Otherwise a failover could bring back the old password.
        command.insert("writeConcern", doc! {"w": "majority", "wtimeout": limit});
        let asked = Instant::now();
        store.confirm_leadership().await?;
        self.relay.gate().close_after(asked, SESSION_IDLE_LIMIT);
        let changed = self.users(login).run_command(command).await;
        let changed = changed.map_err(|error| failure("the user was not changed", &error))?;
        if changed.contains_key("writeConcernError") {
            return Err(Failure::new("the change was not confirmed by a majority of the replica set"));
        }
        Ok(())
    }

    /// Returns a user's privileges, or `None` if the user does not exist.
    async fn privileges(&self, login: &Login) -> Result<Option<UserPrivileges>, Failure> {
        let user = doc! {"user": login.user(), "db": MongoDb::auth_database(login)};
        let whole = doc! {"usersInfo": &user, "showAuthenticationRestrictions": true};
        let mut response = self.users(login).run_command(whole).await;
        if let Err(error) = &response
            && let ErrorKind::Command(said) = &*error.kind
            && UNKNOWN_FIELD.contains(&said.code)
        {
            response = self.users(login).run_command(doc! {"usersInfo": user}).await;
        }
        let response = response.map_err(|error| failure("a query failed", &error))?;
        let unknown = |_| Failure::new("the server does not tell its users as MongoDB does");
        let users = response.get_array("users").map_err(unknown)?;
        users.first().and_then(|user| user.as_document()).map(UserPrivileges::of).transpose()
    }
}

/// Returns the password digest that MongoDB's SCRAM-SHA-1 uses.
fn digest(login: &Login) -> String {
    hex::encode(Md5::digest(format!("{}:mongo:{}", login.user(), login.password())))
}
