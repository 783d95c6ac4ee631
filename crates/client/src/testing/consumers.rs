//! Rotations and consumer reports of the test cluster, for this workspace's tests. They are not part of the stable API.

use proto::prost::bytes::Bytes;
use proto::secrets::v1 as pb;
use tonic::Request;
use types::RotationStep;
use types::user_agent::{WATCHING, has_word};
use uuid::Uuid;

use super::{State, StoredSecret, TestCluster, arn};
use crate::secrets::{CURRENT, PENDING, PREVIOUS};

/// The versions that a rotation adds to a secret, as IDs and values.
#[derive(Default)]
pub(super) struct Rotation {
    step: Option<RotationStep>,
    pending: Option<(String, String)>,
    previous: Option<(String, String)>,
}

/// What clients have said about themselves.
#[derive(Default)]
pub(super) struct Reports {
    watches: usize,
    last_watch: pb::WatchSecretsRequest,
    last_reader: String,
}

#[doc(hidden)]
impl TestCluster {
    /// Starts or advances a rotation to the value `pending`.
    pub fn rotate_until(&self, name: &str, pending: &str, step: RotationStep) {
        self.change_secret(name, |stored| {
            stored.rotation.step = Some(step);
            stored.rotation.pending.get_or_insert_with(|| (Uuid::new_v4().to_string(), pending.to_owned()));
        });
    }

    /// Makes the pending version current, and the current one previous.
    pub fn finish_rotation(&self, name: &str) {
        self.change_secret(name, |stored| {
            let Some((version_id, value)) = stored.rotation.pending.take() else { return };
            stored.rotation = Rotation { previous: Some(stored.current()), ..Rotation::default() };
            stored.version_id = version_id;
            stored.value = value.into();
        });
    }

    /// Moves AWSPREVIOUS to the current version.
    pub fn retire(&self, name: &str) {
        self.change_secret(name, |stored| stored.rotation.previous = Some(stored.current()));
    }

    /// Returns a secret's current version ID.
    pub fn version(&self, name: &str) -> Option<String> {
        self.lock().secrets.get(name).map(|stored| stored.version_id.clone())
    }

    /// Returns the version of a secret that the last watch reported as held.
    pub fn held_version(&self, name: &str) -> Option<String> {
        self.lock().reports.last_watch.held_versions.get(&arn(name)).cloned()
    }

    /// Returns the number of watches opened so far.
    pub fn watches(&self) -> usize {
        self.lock().reports.watches
    }

    /// Returns the user agent of the last GetSecretValue request.
    pub fn last_reader(&self) -> String {
        self.lock().reports.last_reader.clone()
    }

    /// Returns whether the last GetSecretValue request was marked `watching`.
    pub fn last_read_was_watching(&self) -> bool {
        has_word(&self.last_reader(), WATCHING)
    }

    /// Makes new watches fail with `code`. Use `None` to allow them again.
    pub fn refuse_watches(&self, code: Option<types::ErrorCode>) {
        self.lock().watch_failure = code;
    }

    fn change_secret(&self, name: &str, change: impl FnOnce(&mut StoredSecret)) {
        self.change(|State { secrets, index, .. }| {
            if let Some(stored) = secrets.get_mut(name) {
                change(stored);
                stored.index = *index;
            }
        });
    }
}

impl Reports {
    pub(super) fn on_read(&mut self, request: &Request<Bytes>) {
        let user_agent = request.metadata().get("user-agent").and_then(|text| text.to_str().ok());
        self.last_reader = user_agent.unwrap_or_default().to_owned();
    }

    pub(super) fn on_watch(&mut self, request: &pb::WatchSecretsRequest) {
        self.watches += 1;
        self.last_watch = request.clone();
    }
}

impl StoredSecret {
    /// Returns the labels of each version.
    pub(super) fn stages(&self) -> impl Iterator<Item = (String, pb::Stages)> {
        let stages = |id: &str| (id.to_owned(), pb::Stages { stages: self.labels_of(id) });
        self.labels().map(move |(_, id)| stages(id))
    }

    pub(super) fn labels_of(&self, version_id: &str) -> Vec<String> {
        self.labels().filter(|(_, id)| *id == version_id).map(|(label, _)| label.to_owned()).collect()
    }

    pub(super) fn rotation_step(&self) -> Option<String> {
        self.rotation.step.map(|step| step.name().to_owned())
    }

    /// Turns the response for the current version into that for `label`. Returns `None` if no version has the label.
    pub(super) fn select(&self, label: &str, response: &mut pb::GetSecretValueResponse) -> Option<()> {
        let (version_id, value) = match label {
            CURRENT => return Some(()),
            PENDING => self.rotation.pending.clone()?,
            PREVIOUS => self.rotation.previous.clone()?,
            _ => return None,
        };
        response.version_stages = self.labels_of(&version_id);
        response.version_id = version_id;
        response.secret_string = Some(value);
        Some(())
    }

    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let others = [(PENDING, &self.rotation.pending), (PREVIOUS, &self.rotation.previous)];
        let others = others.into_iter().filter_map(|(label, version)| Some((label, version.as_ref()?.0.as_str())));
        [(CURRENT, self.version_id.as_str())].into_iter().chain(others)
    }

    fn current(&self) -> (String, String) {
        (self.version_id.clone(), self.value.expose_str().unwrap_or_default().to_owned())
    }
}
