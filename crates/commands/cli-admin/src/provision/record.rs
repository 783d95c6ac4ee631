//! The contents of the cluster store: which cluster the nodes belong to, and how to authenticate to it.

use anyhow::Context;
use serde::Deserialize;
use types::ClusterId;
use zeroize::Zeroizing;

use super::store::{CLUSTER_FILE, Files};

pub(super) const CA_FILE: &str = "client-ca.pem";
/// The prefix of the two files that hold the access key for creating join tokens.
pub(super) const JOIN_KEY: &str = "join";

pub(super) struct ClusterRecord {
    pub(super) id: ClusterId,
    pub(super) region: String,
    pub(super) ca: String,
    pub(super) access_key_id: String,
    pub(super) secret_access_key: Zeroizing<String>,
}

/// The relevant part of an operator directory's `cluster.json`.
#[derive(Deserialize)]
pub(super) struct ClusterFile {
    cluster_id: String,
    pub(super) account_id: String,
    regions: Vec<String>,
}

impl ClusterFile {
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        serde_json::from_str(text).context(CLUSTER_FILE)
    }
}

impl ClusterRecord {
    /// Returns `None` if the store is empty.
    pub(super) fn parse(files: &Files) -> anyhow::Result<Option<Self>> {
        if files.is_empty() {
            return Ok(None);
        }
        let cluster = ClusterFile::parse(text(files, CLUSTER_FILE)?)?;
        let [id_file, secret_file] = access_key_files(JOIN_KEY);
        Ok(Some(Self {
            id: cluster.cluster_id.parse()?,
            region: cluster.regions.into_iter().next().with_context(|| format!("{CLUSTER_FILE} lists no region"))?,
            ca: text(files, CA_FILE)?.to_owned(),
            access_key_id: text(files, &id_file)?.to_owned(),
            secret_access_key: Zeroizing::new(text(files, &secret_file)?.to_owned()),
        }))
    }
}

/// Returns the names of the files for an access key's ID and its secret.
pub(super) fn access_key_files(prefix: &str) -> [String; 2] {
    [format!("{prefix}-access-key-id"), format!("{prefix}-secret-access-key")]
}

fn text<'a>(files: &'a Files, name: &str) -> anyhow::Result<&'a str> {
    let content = files.get(name).with_context(|| format!("{name} is missing"))?;
    Ok(std::str::from_utf8(content).with_context(|| format!("{name} is not text"))?.trim())
}
