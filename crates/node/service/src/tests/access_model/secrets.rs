//! Reading, writing, moving and deleting secrets, and the check of the access list after each read.

use serde_json::{Value, json};
use types::{ApiError, ErrorCode, Timestamp};

use super::api::{call, field, secret};
use super::credentials::Held;
use super::policies::FOLDERS;
use super::regions::{at, replica_arn};
use super::site::{ACCOUNTS, Sighting, Site};
use crate::iam::ListPathAccess;
use crate::pipeline::caller::Caller;
use crate::secrets;
use crate::sts::operations::GetCallerIdentity;
use crate::tests::support::world::token;

#[derive(Clone)]
pub(super) struct Secret {
    pub(super) account: usize,
    pub(super) name: String,
    pub(super) arn: String,
    pub(super) shape: Shape,
    /// The IDs of the versions, oldest first.
    pub(super) versions: Vec<String>,
    pub(super) current: String,
    /// The secret's own index or, for a promoted replica, that of its former primary.
    pub(super) original: usize,
    pub(super) has_replica: bool,
    pub(super) is_deleted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Text,
    /// A JSON object with the [`KEYS`].
    Keys,
    /// A database login, which only rotation changes.
    Login,
}

const KEYS: [&str; 2] = ["TOKEN", "SIGNING_KEY"];

impl Secret {
    /// Returns whether an application that uses the current value accepts a credential from `value`.
    pub(super) fn shares_credential_with(&self, value: &str) -> bool {
        let [own, other] = [&self.current, value].map(|text| serde_json::from_str::<Value>(text).unwrap_or_default());
        self.current == value || self.shape == Shape::Keys && KEYS.iter().any(|key| own[key] == other[key])
    }
}

impl Site {
    pub(super) fn pick_existing_secret(&mut self) -> Option<usize> {
        let existing: Vec<usize> = (0..self.secrets.len()).filter(|&index| !self.secrets[index].is_deleted).collect();
        self.rng.choice(existing)
    }

    pub(super) async fn create_any_secret(&mut self) {
        let account = self.pick(&[0, 0, 0, 1]);
        let shape = self.pick(&[Shape::Text, Shape::Keys, Shape::Login]);
        let value = self.new_value(shape);
        self.create_secret(account, shape, value).await;
    }

    /// Copies the current value to another name, and deletes the original.
    pub(super) async fn move_any_secret(&mut self) {
        let Some(index) = self.pick_existing_secret() else { return };
        let Secret { account, shape, current, original, .. } = self.secrets[index].clone();
        // Two secrets must not rotate one database.
        if original == index {
            self.create_secret(account, shape, current).await;
            self.delete_secret(index).await;
        }
    }

    pub(super) async fn delete_any_secret(&mut self) {
        if let Some(index) = self.pick_existing_secret() {
            self.delete_secret(index).await;
        }
    }

    /// Versions without a label keep the old key.
    pub(super) async fn change_any_key(&mut self) {
        let Some(index) = self.pick_existing_secret() else { return };
        let Secret { account, arn, original, .. } = self.secrets[index].clone();
        // The keys are all in the first region.
        if original != index {
            return;
        }
        for _ in 0..self.rng.usize(..3) {
            self.write_as_root(index).await;
        }
        let key = self.pick_key(account);
        let request = token(&self.unique("request"));
        call!(self.world, self.roots[account], write secrets::UpdateSecret {
            secret_id: arn, client_request_token: request, kms_key_id: key,
        })
        .unwrap();
    }

    /// Some writes end with an unknown outcome, and half of those are applied.
    pub(super) async fn write_any(&mut self, person: usize) {
        let Some(secret) = self.pick_existing_secret() else { return };
        let held = self.pick_credential(person);
        let Some(value) = self.next_value(secret) else { return };
        let is_applied = self.one_in(3).then(|| self.rng.bool());
        self.world.cluster.lock().next_unknown_is_applied = is_applied;
        let written = self.put_value(secret, &held.caller(), &value).await;
        if self.secrets[secret].current == value {
            self.people[person].seen.insert(Sighting { secret, value, ways: held.ways });
        } else if written.is_err_and(|error| error.code == ErrorCode::OutcomeUnknown) {
            self.people[person].failed_attempts.insert(secret);
        }
    }

    pub(super) async fn write_any_as_root(&mut self) {
        if let Some(secret) = self.pick_existing_secret() {
            self.write_as_root(secret).await;
        }
    }

    pub(super) async fn write_as_root(&mut self, index: usize) {
        let Some(value) = self.next_value(index) else { return };
        let root = self.roots[self.secrets[index].account].with_fresh_deadline();
        self.put_value(index, &root, &value).await.unwrap();
    }

    /// Notes a version as the current one, if it exists.
    pub(super) async fn adopt_version(&mut self, index: usize, version: String) {
        let secret = &mut self.secrets[index];
        let root = at(&self.roots[secret.account], &secret.arn);
        let read =
            call!(self.world, root, read secrets::GetSecretValue { secret_id: &secret.arn, version_id: &version });
        if let Ok(read) = read {
            secret.current = field(&read, "/SecretString");
            secret.versions.push(version);
        }
    }

    pub(super) async fn read_any(&mut self, person: usize, held: &Held) {
        for _ in 0..2 {
            let Some(secret) = self.pick_existing_secret() else { return };
            Box::pin(self.read(person, held, secret)).await;
        }
    }

    /// Returns whether the read succeeded.
    pub(super) async fn read(&mut self, person: usize, held: &Held, secret: usize) -> bool {
        let Secret { arn, versions, has_replica, .. } = self.secrets[secret].clone();
        let version = self.pick(&versions);
        let arn = if has_replica && self.rng.bool() { replica_arn(&arn) } else { arn };
        let caller = at(&held.caller(), &arn);
        let response = match self.rng.u8(..3) {
            0 => call!(self.world, caller, read secrets::GetSecretValue { secret_id: arn }),
            1 => call!(self.world, caller, read secrets::GetSecretValue { secret_id: arn, version_id: version }),
            _ => call!(self.world, caller, read secrets::BatchGetSecretValue { secret_id_list: vec![arn] })
                .map(|batch| batch["SecretValues"][0].clone()),
        };
        let Some(value) = response.as_ref().ok().and_then(|read| read["SecretString"].as_str()) else { return false };
        self.reads += 1;
        self.people[person].seen.insert(Sighting { secret, value: value.to_owned(), ways: held.ways.clone() });
        self.check_listed(held, secret).await;
        true
    }

    /// Reads with a role session that a user's key has just started. The list must name the user too.
    pub(super) async fn read_through_role(&mut self, person: usize, held: &Held) {
        let Some(secret) = self.pick_existing_secret() else { return };
        let user = self.people[person].identity.clone();
        let session = call!(self.world, held.caller(), read GetCallerIdentity {}).unwrap();
        let Secret { account, name, .. } = self.secrets[secret].clone();
        if account != user.account || session["Account"] != ACCOUNTS[account] {
            return;
        }
        let list = call!(self.world, self.roots[account], read ListPathAccess { secret_path: &name }).unwrap();
        let is_user = |entry: &Value| entry["Access"] == "read" && entry["IdentityName"] == user.qualified_name();
        if Box::pin(self.read(person, held, secret)).await && !list["Entries"].as_array().unwrap().iter().any(is_user) {
            self.violations.push(format!("unlisted user: {} has read {name} as {}", user.name, session["Arn"]));
        }
    }

    async fn check_listed(&mut self, held: &Held, secret: usize) {
        let Secret { account, name, .. } = self.secrets[secret].clone();
        let reader = field(&call!(self.world, held.caller(), read GetCallerIdentity {}).unwrap(), "/Arn");
        let names = listed_names(&reader, ACCOUNTS[account]);
        let is_reader = |entry: &Value| entry["Access"] == "read" && names.contains(&field(entry, "/IdentityName"));
        let mut listed_end = None;
        for path in [&*name, &name[..=name.find('/').unwrap()]] {
            let list = call!(self.world, self.roots[account], read ListPathAccess { secret_path: path }).unwrap();
            if !list["Entries"].as_array().unwrap().iter().any(is_reader) {
                let owner = ACCOUNTS[account];
                let ways = &held.ways;
                self.violations
                    .push(format!("unlisted reader: {reader} by {ways:?} has read {name} of {owner}, path {path}"));
            }
            let ends = list["Entries"].as_array().unwrap().iter().filter(|entry| is_reader(entry));
            let ends: Option<Vec<u64>> = ends.map(|entry| entry["Expiration"].as_u64()).collect();
            listed_end = listed_end.into_iter().chain(ends.and_then(|ends| ends.into_iter().max())).min();
        }
        if let Some(end) = listed_end.filter(|_| self.one_in(3)) {
            self.check_ends(held, secret, Timestamp::from_millis(end)).await;
        }
    }

    async fn check_ends(&mut self, held: &Held, secret: usize, end: Timestamp) {
        self.world.pass_seconds(end.since(self.now()).as_millis().div_ceil(1_000).try_into().unwrap());
        let Secret { arn, name, .. } = self.secrets[secret].clone();
        if call!(self.world, at(&held.caller(), &arn), read secrets::GetSecretValue { secret_id: arn }).is_ok() {
            self.violations.push(format!("late reader: {:?} has read {name} after the listed end", held.ways));
        }
    }

    async fn create_secret(&mut self, account: usize, shape: Shape, value: String) {
        let version = token(&self.unique("version"));
        let name = self.pick_name(account);
        let key = self.pick_key(account);
        let tags = self.any_tags();
        let created = call!(self.world, self.roots[account], write secrets::CreateSecret {
            name: &name, client_request_token: &version, secret_string: secret(&value), kms_key_id: key, tags: tags,
        });
        // The name of a secret that is scheduled for deletion is still taken.
        let Ok(created) = created else {
            return assert!(self.secrets.iter().any(|secret| secret.name == name), "{created:?}");
        };
        let arn = field(&created, "/ARN");
        self.secrets.push(Secret {
            account,
            name,
            arn,
            shape,
            versions: vec![version],
            current: value,
            original: self.secrets.len(),
            has_replica: false,
            is_deleted: false,
        });
    }

    /// Returns a new name, or sometimes that of a deleted secret.
    fn pick_name(&mut self, account: usize) -> String {
        let deleted = self.secrets.iter().find(|secret| secret.is_deleted && secret.account == account);
        let reused = deleted.map(|secret| secret.name.clone()).filter(|_| self.one_in(3));
        let folder = self.pick(&FOLDERS);
        let is_free = |name: &String| self.secrets.iter().all(|secret| secret.is_deleted || secret.name != *name);
        reused.filter(is_free).unwrap_or_else(|| self.unique(&format!("{folder}db")))
    }

    /// Returns a key's ARN, or an empty string for the default key.
    fn pick_key(&mut self, account: usize) -> String {
        if self.one_in(3) { String::new() } else { self.pick(&self.keys[account].clone()) }
    }

    fn new_value(&mut self, shape: Shape) -> String {
        let mut word = || self.unique("<value") + ">";
        match shape {
            Shape::Text => word(),
            Shape::Keys => json!({KEYS[0]: word(), KEYS[1]: word()}).to_string(),
            Shape::Login => {
                let (host, password) = (word(), word());
                self.databases.create(&host, &password)
            }
        }
    }

    /// Returns a value that replaces the current one, or often only one of its keys.
    fn next_value(&mut self, index: usize) -> Option<String> {
        let Secret { shape, current, .. } = self.secrets[index].clone();
        match shape {
            Shape::Login => None,
            Shape::Keys if !self.one_in(4) => {
                let mut merged: Value = serde_json::from_str(&current).unwrap();
                let key = self.pick(&KEYS);
                merged[key] = self.new_value(Shape::Text).into();
                Some(merged.to_string())
            }
            _ => Some(self.new_value(shape)),
        }
    }

    async fn put_value(&mut self, index: usize, caller: &Caller, value: &str) -> Result<Value, ApiError> {
        let version = token(&self.unique("version"));
        let arn = &self.secrets[index].arn;
        let written = call!(self.world, at(caller, arn), write secrets::PutSecretValue {
            secret_id: arn, client_request_token: &version, secret_string: secret(value),
        });
        self.world.cluster.lock().next_unknown_is_applied = None;
        self.adopt_version(index, version).await;
        written
    }

    async fn delete_secret(&mut self, index: usize) {
        self.remove_replica(index).await;
        let is_forced = !self.one_in(3);
        let Secret { account, arn, .. } = &self.secrets[index];
        call!(self.world, at(&self.roots[*account], arn), write secrets::DeleteSecret {
            secret_id: arn, force_delete_without_recovery: is_forced,
        })
        .unwrap();
        self.secrets[index].is_deleted = true;
    }
}

/// Returns the entries of an access list of the account `owner` that can stand for the caller with this ARN.
fn listed_names(caller: &str, owner: &str) -> Vec<String> {
    let fields: Vec<&str> = caller.split(':').collect();
    let [.., account, resource] = fields[..] else { panic!("not an ARN: {caller}") };
    let identity = match resource.strip_prefix("assumed-role/") {
        Some(session) => format!("role/{}", session.split_once('/').unwrap().0),
        None => resource.to_owned(),
    };
    if account == owner {
        return vec![identity];
    }
    let arn = |resource: &str| format!("arn:aws:iam::{account}:{resource}");
    vec![caller.to_owned(), arn(&identity), arn("root"), account.to_owned(), "*".to_owned()]
}
