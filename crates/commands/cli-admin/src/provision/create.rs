//! Creates a cluster on the first peer's volume, and publishes its credentials.
//!
//! The first node runs briefly, to create the IAM users that the deployment needs. Nobody else has credentials for the
//! cluster until they are published, so an interrupted setup can start over without losing a write.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use cli::operator_dir::OperatorDir;
use client::Client;
use client::identity::{CreateAccessKeyRequest, CreateUserRequest, PutUserPolicyRequest};
use client::join_tokens::ListJoinTokensRequest;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use types::NodeId;
use types::bootstrap::AUTHORITIES_FILE;
use zeroize::Zeroizing;

use super::record::{CA_FILE, ClusterFile, JOIN_KEY, access_key_files};
use super::store::{CLUSTER_FILE, Files, Store, read_dir, write_dir};
use super::volume::{Setup, Volume};
use crate::install::directories;
use crate::provision::args::ProvisionArgs;

const FIRST_NODE: NodeId = NodeId(1);
/// The subdirectories of the setup directory, one for each store.
const OPERATOR_DIR: &str = "operator";
const CLUSTER_DIR: &str = "cluster";
/// How long the first node may take to start, create the users and stop.
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Writes the first node and a complete setup directory to an empty volume.
pub(super) async fn create(args: &ProvisionArgs, volume: &Volume) -> anyhow::Result<()> {
    directories::check_empty(&volume.node.dir, &volume.node.data_dir)?;
    let setup = volume.setup_dir(Setup::Incomplete);
    files::private_dir(&setup)?;
    volume.sync()?;
    let operator = OperatorDir(setup.join(OPERATOR_DIR));
    args.create_cluster(&operator, &volume.node.options(FIRST_NODE, &args.hosts)?)?;

    let keys = tokio::time::timeout(SETUP_TIMEOUT, Box::pin(create_users(args, volume, &operator))).await;
    let mut record = keys.with_context(|| format!("the first node does not serve requests at {}", args.host()))??;
    for (name, path) in [(CLUSTER_FILE, operator.cluster()), (CA_FILE, operator.client_ca())] {
        record.insert(name.to_owned(), Zeroizing::new(files::read_bytes(&path)?));
    }
    write_dir(&setup.join(CLUSTER_DIR), &record)?;
    volume.advance_setup(Setup::Incomplete, Setup::Complete)
}

/// Copies a complete setup directory to the stores. The cluster store comes last, because it lets other nodes join.
pub(super) async fn publish(volume: &Volume, operator_store: &Store, cluster_store: &Store) -> anyhow::Result<()> {
    for (dir, store) in [(OPERATOR_DIR, operator_store), (CLUSTER_DIR, cluster_store)] {
        let files = read_dir(&volume.setup_dir(Setup::Complete).join(dir))?;
        store.publish(&files).await.with_context(|| format!("cannot write to {store}"))?;
    }
    volume.advance_setup(Setup::Complete, Setup::Published)
}

/// Runs the first node until it has created the users. Returns the files for their access keys.
async fn create_users(args: &ProvisionArgs, volume: &Volume, operator: &OperatorDir) -> anyhow::Result<Files> {
    let mut command = Command::from(super::server_command(args, volume));
    let mut server = command.kill_on_drop(true).spawn().context("cannot start the first node")?;
    let endpoint = super::address(args.host(), volume.node.client_port);
    let builder = Client::builder().endpoints([endpoint]).ca_file(operator.client_ca())?;
    let client = builder.identity_files(operator.root_certificate(), operator.root_key())?.connect()?;
    Box::pin(wait_for_bootstrap(&mut server, &volume.node.dir, &client)).await?;

    let mut keys = Files::new();
    for (purpose, statements) in users(&ClusterFile::parse(&files::read_text(&operator.cluster())?)?.account_id) {
        let key = Box::pin(create_user(&client, &format!("conclave-{purpose}"), statements)).await?;
        keys.extend(access_key_files(purpose).into_iter().zip(key.map(|part| Zeroizing::new(part.into_bytes()))));
    }
    drop(client);
    let pid = server.id().and_then(|id| Pid::from_raw(id.cast_signed())).context("the first node has exited")?;
    kill_process(pid, Signal::TERM)?;
    let status = server.wait().await?;
    anyhow::ensure!(status.success(), "the first node failed while stopping: {status}");
    Ok(keys)
}

/// Returns the purpose and the policy statements of each user.
fn users(account: &str) -> [(&'static str, Value); 2] {
    let join = json!([{
        "Effect": "Allow",
        "Action": ["conclave:AddNode", "conclave:RemoveNode", "conclave:DescribeCluster"],
        "Resource": "*",
    }]);
    let backup = json!([
        { "Effect": "Allow", "Action": ["conclave:SetBackupSchedule", "conclave:DescribeBackups"], "Resource": "*" },
        {
            "Effect": "Allow",
            "Action": "secretsmanager:GetSecretValue",
            "Resource": format!("arn:aws:secretsmanager:*:{account}:secret:conclave/backup/*"),
        },
    ]);
    [(JOIN_KEY, join), ("backup", backup)]
}

/// Waits until the node has consumed its bootstrap files and serves requests.
async fn wait_for_bootstrap(server: &mut Child, dir: &Path, client: &Client) -> anyhow::Result<()> {
    loop {
        if let Some(status) = server.try_wait()? {
            anyhow::bail!("the first node failed to start: {status}");
        }
        let is_bootstrapped = ["bootstrap", AUTHORITIES_FILE].iter().all(|name| !dir.join(name).exists());
        if is_bootstrapped && client.join_tokens().list_join_tokens(ListJoinTokensRequest {}).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the new user's access key ID and secret access key.
async fn create_user(client: &Client, name: &str, statements: Value) -> anyhow::Result<[String; 2]> {
    let identity = client.identity();
    identity.create_user(CreateUserRequest { user_name: name.to_owned(), ..Default::default() }).await?;
    let policy = PutUserPolicyRequest {
        user_name: name.to_owned(),
        policy_name: name.to_owned(),
        policy_document: json!({ "Version": "2012-10-17", "Statement": statements }).to_string(),
    };
    identity.put_user_policy(policy).await?;
    let key = identity.create_access_key(CreateAccessKeyRequest { user_name: Some(name.to_owned()) }).await?;
    let id = key.access_key.as_ref().context("the response has no access key")?.access_key_id.clone();
    Ok([id, key.secret_access_key.clone()])
}
