//! Databases with alternating users, which the cluster's own engine rotates. They decide which passwords work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rotation::{Invocation, RotationFuture, Rotator, SecretStage, Step, Store};
use serde_json::{Value, json};
use state::{RotationResult, State};
use types::{Namespace, SecretArn};

use super::api::{call, exposed, field, secret};
use super::secrets::Shape;
use super::site::Site;
use crate::rotation::functions::{Function, RotationFunctions};
use crate::rotation::rotate_secret::RotateSecret;
use crate::rotation::runtime::RotationState;
use crate::tests::support::world::token;

const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:alternating";

/// The password of each host and user.
#[derive(Clone, Debug, Default)]
pub(super) struct Databases(Arc<Mutex<BTreeMap<(String, String), String>>>);

impl Databases {
    /// Creates a database, and returns the value of its secret.
    pub(super) fn create(&self, host: &str, password: &str) -> String {
        let login = json!({
            "engine": "postgres", "host": host, "port": 5432, "username": "app", "password": password, "masterarn": "admin",
        });
        self.set(&login);
        login.to_string()
    }

    pub(super) fn accepts(&self, value: &str) -> bool {
        let login: Value = serde_json::from_str(value).unwrap_or_default();
        login["password"].as_str().is_some_and(|password| self.0.lock()[&user_of(&login)] == password)
    }

    pub(super) fn rotation_state(&self) -> RotationState {
        RotationState::new(Arc::new(self.clone()))
    }

    fn set(&self, login: &Value) {
        self.0.lock().insert(user_of(login), field(login, "/password"));
    }
}

fn user_of(login: &Value) -> (String, String) {
    (field(login, "/host"), field(login, "/username"))
}

async fn login(store: &dyn Store, stage: SecretStage) -> Value {
    serde_json::from_str(&exposed(&store.value(stage).await.unwrap().unwrap())).unwrap()
}

impl Rotator for Databases {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            match invocation.step {
                Step::CreateSecret => {
                    let mut next = login(store, SecretStage::Current).await;
                    next["username"] = json!(if next["username"] == "app" { "app_clone" } else { "app" });
                    next["password"] = json!(invocation.token.as_str());
                    store.put_pending(secret(&next.to_string())).await
                }
                Step::SetSecret => {
                    self.set(&login(store, SecretStage::Pending).await);
                    Ok(())
                }
                Step::TestSecret => Ok(()),
                Step::FinishSecret => store.finish().await,
                Step::RetireSecret => Ok(()),
            }
        })
    }
}

impl RotationFunctions for Databases {
    fn function(&self, _: &State, _: &Namespace, _: &str) -> Option<Function> {
        Some(Function {
            arn: FUNCTION.into(),
            rotator: Arc::new(self.clone()),
            is_built_in: true,
            has_worker: false,
            master_secrets: Vec::new(),
            timeout: Duration::from_secs(20),
            at_once: 1,
        })
    }
}

impl Site {
    pub(super) async fn rotate_any(&mut self) {
        let rotatable: Vec<usize> = (0..self.secrets.len()).filter(|&index| self.can_rotate(index)).collect();
        if let Some(index) = self.rng.choice(rotatable) {
            Box::pin(self.rotate(index)).await;
        }
    }

    /// A promoted replica shares its database with the original, so only that rotates.
    pub(super) fn can_rotate(&self, index: usize) -> bool {
        let secret = &self.secrets[index];
        secret.shape == Shape::Login && secret.account == 0 && secret.original == index && !secret.is_deleted
    }

    pub(super) async fn rotate(&mut self, index: usize) {
        let version = token(&self.unique("rotation"));
        let arn = self.secrets[index].arn.clone();
        let uid = self.world.state().secret_by_arn(&SecretArn::from_stored(&arn)).unwrap().uid;
        // Otherwise the engine waits, in real time, for the last rotation's statements to settle.
        if let Some((ended, _)) = self.world.state().rotation_job(uid).and_then(|job| job.ended) {
            self.world.pass_seconds(ended.plus(Duration::from_mins(1)).since(self.now()).as_secs());
        }
        call!(self.world, self.roots[0], write RotateSecret {
            secret_id: &arn, client_request_token: &version, rotation_lambda_arn: FUNCTION,
        })
        .unwrap();

        // A new leader looks for due rotations at once.
        let leader = self.other_node();
        leader.supervisor.isolated().spawn_loop("rotation", &leader, crate::rotation::run);
        let ended = loop {
            let job = self.world.state().rotation_job(uid).cloned().filter(|job| job.token.as_str() == version);
            assert_eq!(job.as_ref().and_then(|job| job.last_failure.clone()), None);
            match job.and_then(|job| job.ended) {
                Some((_, result)) => break result,
                None => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        };
        assert_eq!(ended, RotationResult::Succeeded);
        self.adopt_version(index, version).await;
    }
}
