//! Reading, writing, moving and deleting secrets, and the check of the access list after each read.

use serde_json::Value;
use types::{ApiError, Timestamp};

use super::api::{call, field, secret};
use super::credentials::Held;
use super::policies::FOLDERS;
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
    /// Oldest first. Each version's ID is the [`token`] of its value.
    pub(super) values: Vec<String>,
    pub(super) is_deleted: bool,
}

impl Site {
    pub(super) fn pick_existing_secret(&mut self) -> Option<usize> {
        let existing: Vec<usize> = (0..self.secrets.len()).filter(|&index| !self.secrets[index].is_deleted).collect();
        self.rng.choice(existing)
    }

    pub(super) async fn create_any_secret(&mut self) {
        let account = self.pick(&[0, 0, 0, 1]);
        let value = self.unique("value");
        self.create_secret(account, value).await;
    }

    /// Copies the current value to another name, and deletes the original.
    pub(super) async fn move_any_secret(&mut self) {
        let Some(index) = self.pick_existing_secret() else { return };
        let Secret { account, mut values, .. } = self.secrets[index].clone();
        self.create_secret(account, values.pop().unwrap()).await;
        self.delete_secret(index).await;
    }

    pub(super) async fn delete_any_secret(&mut self) {
        if let Some(index) = self.pick_existing_secret() {
            self.delete_secret(index).await;
        }
    }

    /// Versions without a label keep the old key.
    pub(super) async fn change_any_key(&mut self) {
        let Some(index) = self.pick_existing_secret() else { return };
        let Secret { account, arn, .. } = self.secrets[index].clone();
        for _ in 0..self.rng.usize(..3) {
            let root = self.roots[account].with_fresh_deadline();
            self.put_value(index, &root).await.unwrap();
        }
        let key = self.pick_key(account);
        let request = token(&self.unique("request"));
        call!(self.world, self.roots[account], write secrets::UpdateSecret {
            secret_id: arn, client_request_token: request, kms_key_id: key,
        })
        .unwrap();
    }

    pub(super) async fn write_any(&mut self, person: usize) {
        let Some(secret) = self.pick_existing_secret() else { return };
        let held = self.pick_credential(person);
        if let Ok(value) = self.put_value(secret, &held.caller()).await {
            self.people[person].seen.insert(Sighting { secret, value, ways: held.ways });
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
        let Secret { arn, values, .. } = self.secrets[secret].clone();
        let version = token(&self.pick(&values));
        let caller = held.caller();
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
        if call!(self.world, held.caller(), read secrets::GetSecretValue { secret_id: arn }).is_ok() {
            self.violations.push(format!("late reader: {:?} has read {name} after the listed end", held.ways));
        }
    }

    async fn create_secret(&mut self, account: usize, value: String) {
        let name = self.pick_name(account);
        let key = self.pick_key(account);
        let tags = self.any_tags();
        let created = call!(self.world, self.roots[account], write secrets::CreateSecret {
            name: &name, client_request_token: token(&value), secret_string: secret(&value), kms_key_id: key, tags: tags,
        });
        // The name of a secret that is scheduled for deletion is still taken.
        let Ok(created) = created else {
            return assert!(self.secrets.iter().any(|secret| secret.name == name), "{created:?}");
        };
        let arn = field(&created, "/ARN");
        self.secrets.push(Secret { account, name, arn, values: vec![value], is_deleted: false });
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

    async fn put_value(&mut self, index: usize, caller: &Caller) -> Result<String, ApiError> {
        let value = self.unique("value");
        call!(self.world, caller, write secrets::PutSecretValue {
            secret_id: &self.secrets[index].arn, client_request_token: token(&value), secret_string: secret(&value),
        })?;
        self.secrets[index].values.push(value.clone());
        Ok(value)
    }

    async fn delete_secret(&mut self, index: usize) {
        let is_forced = !self.one_in(3);
        let Secret { account, arn, .. } = &self.secrets[index];
        call!(self.world, self.roots[*account], write secrets::DeleteSecret {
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
