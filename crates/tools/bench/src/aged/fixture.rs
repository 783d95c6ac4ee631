//! Builds old clusters.
//!
//! The records must name the ARNs of real secrets, but a cluster that has created secrets has already anchored its
//! trail. The secrets are therefore created once, in a template. Each old cluster is a clone of it, which gets its past
//! before its first start.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use key_service::{Keyfile, Keyring};
use serde_json::{Value, json};
use testkit::bulk_calls::{Call, fill};
use testkit::process::cpu_ticks;
use testkit::{SignedClient, WAIT_TIMEOUT, until};
use types::NodeId;
use uuid::Uuid;

use super::node::{HOST, Node};
use super::traffic::{ACCOUNT, REGION, Secret, Traffic, secret_name};

const KEYFILE: &str = "config/root.keyfile";
/// An idle node uses fewer clock ticks of CPU time per second.
const IDLE_TICKS: u64 = 20;

/// A backup of a cluster that has the secrets.
pub(super) struct Template {
    operator: PathBuf,
    backups: PathBuf,
    secrets: Vec<Secret>,
}

/// An old cluster with one node.
pub(super) struct Site {
    pub(super) node: Node,
    pub(super) id: u64,
    /// The ID and secret of root's access key.
    pub(super) access_key: [String; 2],
    pub(super) archive_bytes: u64,
    /// The mean size of an archived record.
    pub(super) record_bytes: f64,
}

impl Template {
    pub(super) fn create(dir: &Path, secrets: u16) -> Result<Self> {
        let operator = dir.join("template/operator");
        let mut node = Node::new(dir.join("template"), &operator)?;
        let init = node.install(&format!("init --no-start --host {HOST} --account-id {ACCOUNT}"));
        init.args(["--out"]).args([&operator]).run()?.success()?;
        node.start()?;
        let [id, secret] = node.create_access_key()?;
        let root = SignedClient::new(&node.address(), &fs::read_to_string(node.ca_file())?, &id, &secret, REGION)?;
        let create = |number| {
            let token = Uuid::new_v4().to_string();
            Call::secrets(
                "CreateSecret",
                &json!({"Name": secret_name(number), "ClientRequestToken": token, "SecretString": "value"}),
            )
        };
        tokio::runtime::Runtime::new()?.block_on(fill(&root, (0..secrets.into()).map(create).collect()))?;
        let listed = node.cli("secret list --output json").run()?.json()?;
        let secrets = listed["SecretList"].as_array().and_then(|all| all.iter().map(listed_secret).collect());
        let mut secrets: Vec<Secret> = secrets.context("cannot parse the list of secrets")?;
        secrets.sort_by(|one, other| one.name.cmp(&other.name));
        let backups = node.path("backups");
        fs::create_dir(&backups)?;
        node.cli("backup create --to").args([&backups]).run()?.success()?;
        Ok(Self { operator, backups, secrets })
    }

    /// Creates a stopped cluster in `dir` whose trail has `records` records.
    pub(super) fn age(&self, dir: &Path, records: u64) -> Result<Site> {
        let mut node = Node::new(dir.join("node"), &self.operator)?;
        let clone = node.install(&format!("restore --as-new-cluster --host {HOST} --output json"));
        let clone = clone.args([self.backups.clone(), "--keyfile".into(), self.operator.join("root.keyfile")]);
        let id = clone.run()?.json()?["restored"]["node"].as_u64().context("the clone has no node ID")?;
        let mut config = File::options().append(true).open(node.config())?;
        writeln!(config, "\n[console]\nlisten = \"{}\"\nplain_http = true", node.console_address())?;

        let keyfile = Keyfile::open(node.path(KEYFILE))?;
        let barrier = Arc::new(Keyring::load(&node.path("data/keyring"))?.unseal(&[&keyfile])?.barrier);
        let trail = node.path("data/audit");
        fs::remove_dir_all(&trail)?;
        let mut traffic = Traffic::new(&self.secrets, records)?;
        let (archived, archive_bytes) = audit::write_past(&trail, NodeId(id), barrier, records, &mut traffic)?;

        // A real node has long since counted its past for the metrics. This one skips it, if it first sees only the end.
        let hidden = hide_older_archives(&node)?;
        node.start()?;
        node.cli("cluster resume --yes").run()?.success()?;
        let access_key = node.create_access_key()?;
        if records > 0 {
            wait_until_counted(&node)?;
        }
        node.stop()?;
        hidden.iter().try_for_each(|(path, aside)| fs::rename(aside, path))?;
        Ok(Site { node, id, access_key, archive_bytes, record_bytes: archive_bytes as f64 / archived.max(1) as f64 })
    }
}

impl Site {
    pub(super) fn keyfile(&self) -> PathBuf {
        self.node.path(KEYFILE)
    }

    /// Writes shell exports for `conclave` and the AWS clients.
    pub(super) fn write_env(&self, path: &Path) -> Result<()> {
        let [id, secret] = &self.access_key;
        let aws = [
            ("AWS_ACCESS_KEY_ID", id.into()),
            ("AWS_SECRET_ACCESS_KEY", secret.into()),
            ("AWS_DEFAULT_REGION", REGION.into()),
            ("AWS_CA_BUNDLE", self.node.ca_file().into()),
            ("AWS_ENDPOINT_URL", format!("https://{}", self.node.address()).into()),
            ("AWS_ENDPOINT_URL_STS", format!("https://{}", self.node.address()).into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
        ];
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        for (name, value) in self.node.environment().into_iter().chain(aws) {
            writeln!(file, "export {name}='{}'", value.to_string_lossy().replace('\'', r"'\''"))?;
        }
        Ok(())
    }
}

fn listed_secret(listed: &Value) -> Option<Secret> {
    Some(Secret {
        name: listed["Name"].as_str()?.to_owned(),
        arn: listed["ARN"].as_str()?.to_owned(),
        version: listed["VersionIdsToStages"].as_object()?.keys().next()?.clone(),
    })
}

/// Moves all archive files but the newest out of the data directory. Returns their old and new paths.
fn hide_older_archives(node: &Node) -> Result<Vec<(PathBuf, PathBuf)>> {
    let mut moves = Vec::new();
    for entry in fs::read_dir(node.path("data/audit/archive"))? {
        let entry = entry?;
        moves.push((entry.path(), node.path(&entry.file_name().to_string_lossy())));
    }
    moves.sort();
    moves.pop();
    moves.iter().try_for_each(|(path, aside)| fs::rename(path, aside))?;
    Ok(moves)
}

/// Waits until the usage report shows the pods' requests, and the node is idle again.
fn wait_until_counted(node: &Node) -> Result<()> {
    let pid = node.pid().context("the node is not running")?;
    until("the records to be counted", WAIT_TIMEOUT, || {
        let has_begun = node.cli("usage report --by principal --output json").run()?.success()?.contains("service-");
        let before = cpu_ticks(pid)?;
        std::thread::sleep(Duration::from_secs(1));
        Ok((has_begun && cpu_ticks(pid)? - before < IDLE_TICKS).then_some(()))
    })
}
