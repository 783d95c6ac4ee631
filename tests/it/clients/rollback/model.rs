//! Applies random changes to a folder, keeps its own history, and rolls back to every past moment.

use std::collections::BTreeMap;
use std::time::SystemTime;

use client::{Client, CreateSecret, DeleteSecret, PutSecretValue, Reason, SecretValue, UpdateSecretVersionStage};
use serde_json::Value;
use testkit::{Cluster, Provision};

use super::{past_moment, rfc_3339};

const SECRETS: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Secret {
    /// The ID and the value of each version.
    versions: Vec<(String, String)>,
    current: usize,
    is_deleted: bool,
}

impl Secret {
    fn value(&self) -> &String {
        &self.versions[self.current].1
    }

    fn readable_value(&self) -> Option<&String> {
        (!self.is_deleted).then(|| self.value())
    }
}

struct Snapshot {
    time: SystemTime,
    secrets: BTreeMap<String, Secret>,
}

pub(crate) struct Model {
    client: Client,
    random: fastrand::Rng,
    secrets: BTreeMap<String, Secret>,
    history: Vec<Snapshot>,
}

impl Model {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let seed = testkit::settings::seed();
        eprintln!("replay with CONCLAVE_TEST_SEED={seed}");
        let random = fastrand::Rng::with_seed(seed);
        Self { client: cluster.client().unwrap(), random, secrets: BTreeMap::new(), history: Vec::new() }
    }

    pub(crate) async fn change(&mut self, steps: usize) {
        for _ in 0..steps {
            self.change_one().await;
            self.history.push(Snapshot { time: past_moment(), secrets: self.secrets.clone() });
        }
    }

    /// Rolls back to each moment, in random order, and to some of the moments between those rollbacks.
    pub(crate) async fn check_every_moment(&mut self, cluster: &Cluster) {
        let mut moments: Vec<usize> = (0..self.history.len()).collect();
        self.random.shuffle(&mut moments);
        for moment in &moments {
            self.roll_back(cluster, *moment).await;
            self.change(1).await;
        }
        for moment in (moments.len()..self.history.len()).step_by(5) {
            self.roll_back(cluster, moment).await;
        }
    }

    async fn change_one(&mut self) {
        let name = format!("model/{}", self.random.usize(..SECRETS));
        let text = format!("value-{}", self.history.len());
        let value = SecretValue::string(text.clone());
        let Some(secret) = self.secrets.get_mut(&name) else {
            let created = self.client.create_secret(CreateSecret::new(&name).value(value)).await.unwrap();
            let versions = vec![(created.version_id.unwrap(), text)];
            self.secrets.insert(name, Secret { versions, current: 0, is_deleted: false });
            return;
        };
        match self.random.u8(..10) {
            _ if secret.is_deleted => {
                self.client.restore_secret(&name).await.unwrap();
                secret.is_deleted = false;
            }
            0..=1 => {
                self.client.delete_secret(DeleteSecret::new(&name)).await.unwrap();
                secret.is_deleted = true;
            }
            2..=3 => {
                let target = self.random.usize(..secret.versions.len());
                let request = UpdateSecretVersionStage::new(&name, "AWSCURRENT")
                    .move_to_version_id(&secret.versions[target].0)
                    .remove_from_version_id(&secret.versions[secret.current].0);
                self.client.update_secret_version_stage(request).await.unwrap();
                secret.current = target;
            }
            4 => {
                let request = PutSecretValue::new(&name, value).version_stage("staged");
                secret.versions.push((self.client.put_secret_value(request).await.unwrap().version_id, text));
            }
            _ => {
                let written = self.client.put_secret_value(PutSecretValue::new(&name, value)).await.unwrap();
                secret.current = secret.versions.len();
                secret.versions.push((written.version_id, text));
            }
        }
    }

    async fn roll_back(&mut self, cluster: &Cluster, moment: usize) {
        let past = &self.history[moment];
        let at = rfc_3339(past.time);
        // The cluster may have been started by the previous release.
        let conclave = cluster.program(Provision::from_environment().unwrap().binary());
        let command = conclave.args(["secret", "rollback", "model/", "--at", &at, "--yes", "--output", "json"]);
        let output = command.run().unwrap();
        let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let entries = report["Secrets"].as_array().unwrap();
        for (name, secret) in &mut self.secrets {
            let action = &entries.iter().find(|entry| entry["Name"] == **name).unwrap()["Action"];
            let context = format!("{name} at moment {moment}: {report:#}");
            let actual = match self.client.get_secret_value(name.as_str()).await {
                Ok(read) => read.value.expose_str().map(str::to_owned),
                Err(error) if error.reason() == Some(Reason::SecretPendingDeletion) => None,
                Err(error) => panic!("{error}"),
            };
            match past.secrets.get(name) {
                Some(then) if !then.is_deleted => {
                    secret.current = then.current;
                    secret.is_deleted = false;
                }
                _ if !secret.is_deleted => assert_eq!(action, "keep", "{context}"),
                _ => {}
            }
            assert_eq!(actual.as_ref(), secret.readable_value(), "{context}");
        }
        assert_eq!(output.code, Some(0), "{output:?}");
        self.history.push(Snapshot { time: past_moment(), secrets: self.secrets.clone() });
    }
}
