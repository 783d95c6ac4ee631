//! An in-memory store for one secret. It moves staging labels as Conclave does, and lets the test control leadership.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rotation::{Failure, Invocation, Purpose, RotationFuture, Rotator, SecretStage, Step, Store};
use serde_json::Value;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use types::{Plaintext, SecretArn, VersionId};

pub(crate) const STEPS: [Step; 4] = [Step::CreateSecret, Step::SetSecret, Step::TestSecret, Step::FinishSecret];
pub(crate) const SECRET: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:db-a1b2c3";
pub(crate) const MASTER_SECRET: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:master-a1b2c3";

/// A secret's versions by number, and their staging labels.
#[derive(Clone, Debug, Default)]
pub(crate) struct Versions {
    values: BTreeMap<u32, Value>,
    pub(crate) current: u32,
    previous: Option<u32>,
}

/// A shared handle to a secret.
#[derive(Clone, Debug)]
pub(crate) struct Secret {
    versions: Arc<watch::Sender<Versions>>,
    master: Value,
}

impl Secret {
    pub(crate) fn new(value: Value, master: Value) -> Self {
        let versions = Versions { values: BTreeMap::from([(1, value)]), current: 1, previous: None };
        Self { versions: Arc::new(watch::Sender::new(versions)), master }
    }

    /// Returns the number and value of AWSCURRENT.
    pub(crate) fn current(&self) -> (u32, Value) {
        let versions = self.versions.borrow();
        (versions.current, versions.values[&versions.current].clone())
    }

    pub(crate) fn value(&self, version: u32) -> Value {
        self.versions.borrow().values[&version].clone()
    }

    pub(crate) fn newest(&self) -> u32 {
        *self.versions.borrow().values.keys().max().unwrap()
    }

    /// Points the secret and its master secret to another port.
    pub(crate) fn move_to(&mut self, port: u16) {
        let (version, mut value) = self.current();
        value["port"] = port.into();
        self.put(version, value);
        self.master["port"] = port.into();
    }

    pub(crate) fn put(&self, version: u32, value: Value) {
        self.versions.send_modify(|versions| {
            versions.values.insert(version, value);
        });
    }

    /// Waits until AWSCURRENT moves away from `version`.
    pub(crate) async fn after(&self, version: u32) -> (u32, Value) {
        self.versions.subscribe().wait_for(|versions| versions.current != version).await.unwrap();
        self.current()
    }

    /// Returns the leader's view of the rotation that creates `version`.
    pub(crate) fn rotation(&self, version: u32) -> Rotation {
        Rotation { secret: self.clone(), version, leads: Leadership::Always, purpose: Purpose::Rotate }
    }

    /// Starts setSecret for version 2 on a leader that pauses just before its statement. It resumes once the semaphore
    /// has permits.
    pub(crate) async fn paused(&self, rotator: &Arc<dyn Rotator>) -> (Arc<Semaphore>, JoinHandle<Result<(), Failure>>) {
        let entered = Arc::new(Semaphore::new(0));
        let resume = Arc::new(Semaphore::new(0));
        let mut paused = self.rotation(2);
        paused.step(&**rotator, Step::CreateSecret).await.unwrap();
        paused.leads = Leadership::Paused(entered.clone(), resume.clone());
        let rotator = rotator.clone();
        let late = tokio::spawn(async move { paused.step(&*rotator, Step::SetSecret).await });
        entered.acquire().await.unwrap().forget();
        (resume, late)
    }

    /// Returns why setSecret fails for version 2. The pending value may already exist.
    pub(crate) async fn refused(&self, rotator: &dyn Rotator) -> String {
        let rotation = self.rotation(2);
        rotation.step(rotator, Step::CreateSecret).await.unwrap();
        rotation.step(rotator, Step::SetSecret).await.unwrap_err().message
    }

    /// Revokes the credential of AWSPREVIOUS.
    pub(crate) async fn retire(&self, rotator: &dyn Rotator) -> Result<(), Failure> {
        // This step has no pending version.
        self.rotation(0).step(rotator, Step::RetireSecret).await
    }

    /// Runs a full rotation and returns the new version number.
    pub(crate) async fn rotate(&self, rotator: &dyn Rotator) -> u32 {
        let version = self.newest() + 1;
        let rotation = self.rotation(version);
        for step in STEPS {
            rotation.step(rotator, step).await.unwrap();
        }
        assert_eq!(self.current().0, version);
        version
    }
}

/// How the store responds to leadership checks.
#[derive(Clone, Debug)]
pub(crate) enum Leadership {
    Always,
    /// Succeeds this many times, then fails.
    Times(Arc<AtomicUsize>),
    /// Adds a permit to the first semaphore when the check starts, and succeeds once the second semaphore has a permit.
    Paused(Arc<Semaphore>, Arc<Semaphore>),
}

/// One node's view of a rotation.
#[derive(Clone, Debug)]
pub(crate) struct Rotation {
    secret: Secret,
    version: u32,
    pub(crate) leads: Leadership,
    pub(crate) purpose: Purpose,
}

impl Rotation {
    pub(crate) async fn step(&self, rotator: &dyn Rotator, step: Step) -> Result<(), Failure> {
        let token = VersionId::parse(&format!("{:032}", self.version)).unwrap();
        let secret = SecretArn::from_stored(SECRET);
        rotator
            .invoke(
                &Invocation {
                    step,
                    secret,
                    token,
                    timeout: Duration::from_secs(60),
                    may_reset: false,
                    purpose: self.purpose,
                },
                self,
            )
            .await
    }
}

impl Store for Rotation {
    fn value(&self, which: SecretStage) -> RotationFuture<'_, Option<Plaintext>> {
        let versions = self.secret.versions.borrow().clone();
        let version = match (which, self.purpose == Purpose::RollBack) {
            (SecretStage::Current, false) | (SecretStage::Pending, true) => Some(versions.current),
            (SecretStage::Pending, false) | (SecretStage::Current, true) => Some(self.version),
            (SecretStage::Previous, _) => versions.previous,
        };
        let value = version.and_then(|version| versions.values.get(&version));
        let value = value.map(|value| Plaintext::new(value.to_string().into_bytes()));
        Box::pin(async { Ok(value) })
    }

    fn master(&self, arn: &str) -> RotationFuture<'_, Plaintext> {
        let known = arn == MASTER_SECRET;
        let value = Plaintext::new(self.secret.master.to_string().into_bytes());
        Box::pin(async move { if known { Ok(value) } else { Err(Failure::new("no such secret")) } })
    }

    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> RotationFuture<'a, Plaintext> {
        let allowed: Vec<u8> = (b'!'..=b'~').filter(|byte| !excluded.as_bytes().contains(byte)).collect();
        let password = (0..length).map(|_| allowed[fastrand::usize(..allowed.len())]).collect();
        Box::pin(async { Ok(Plaintext::new(password)) })
    }

    fn put_pending(&self, value: Plaintext) -> RotationFuture<'_, ()> {
        let value = serde_json::from_slice(value.expose_secret()).unwrap();
        self.secret.versions.send_modify(|versions| {
            versions.values.entry(self.version).or_insert(value);
        });
        Box::pin(async { Ok(()) })
    }

    fn finish(&self) -> RotationFuture<'_, ()> {
        self.secret.versions.send_modify(|versions| {
            if versions.current != self.version {
                versions.previous = Some(versions.current);
                versions.current = self.version;
            }
        });
        Box::pin(async { Ok(()) })
    }

    fn confirm_leadership(&self) -> RotationFuture<'_, ()> {
        Box::pin(async {
            match &self.leads {
                Leadership::Always => Ok(()),
                Leadership::Times(left) => {
                    let led = left.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
                    led.map(drop).map_err(|_| Failure::new("this node does not lead"))
                }
                Leadership::Paused(entered, resume) => {
                    entered.add_permits(1);
                    resume.acquire().await.unwrap().forget();
                    Ok(())
                }
            }
        })
    }
}

/// A store that rejects every call, for rotators that read their secrets themselves.
#[derive(Debug, Default)]
pub(crate) struct NoStore {
    pub(crate) requests: Mutex<usize>,
}

impl NoStore {
    fn refuse<T>(&self) -> Result<T, Failure> {
        *self.requests.lock().unwrap() += 1;
        Err(Failure::new("nothing was to be asked"))
    }
}

impl Store for NoStore {
    fn value(&self, _: SecretStage) -> RotationFuture<'_, Option<Plaintext>> {
        Box::pin(async { self.refuse() })
    }

    fn master(&self, _: &str) -> RotationFuture<'_, Plaintext> {
        Box::pin(async { self.refuse() })
    }

    fn random_password<'a>(&'a self, _: usize, _: &'a str) -> RotationFuture<'a, Plaintext> {
        Box::pin(async { self.refuse() })
    }

    fn put_pending(&self, _: Plaintext) -> RotationFuture<'_, ()> {
        Box::pin(async { self.refuse() })
    }

    fn finish(&self) -> RotationFuture<'_, ()> {
        Box::pin(async { self.refuse() })
    }

    fn confirm_leadership(&self) -> RotationFuture<'_, ()> {
        Box::pin(async { self.refuse() })
    }
}
