//! A Conclave cluster, run by `conclave dev` with production settings.

use std::collections::HashMap;
use std::fs;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use net::pki::PrivateKeyPem;
use proto::cluster::v1::CheckpointRequest;
use proto::secrets::v1::ListSecretsRequest;
use serde_json::json;
use testkit::Cluster;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use super::NODES;
use crate::load::clients::{Credentials, Protocol, SIGNING_ALIAS, Target};
use crate::load::dataset::{self, MAX_SECRETS};

/// `conclave dev` uses short log segments, so the benchmark sets the production size.
const SEGMENT_VARIABLE: &str = "CONCLAVE_STORAGE_LOG_SEGMENT_BYTES";
/// The name of the user that assumes the role, and of the role.
const ROLE: &str = "bench";
/// The number of statements in the role's policy, of which the last one applies.
const STATEMENTS: usize = 10;
const THREADS_VARIABLE: &str = "CONCLAVE_NODE_WORKER_THREADS";
const THREADS_KEY: &str = "worker_threads";
/// The highest value of the `versions-per-secret` quota.
const MAX_VERSIONS: u64 = 1_000;
const CHECKPOINT_POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Conclave {
    pub(crate) cluster: Cluster,
    role: OnceCell<Target>,
}

impl Conclave {
    /// Starts an empty cluster with additional `settings`. Without `threads`, the nodes use the binary's default.
    pub(crate) async fn start(binary: &Path, threads: Option<NonZeroUsize>, settings: &[(&str, &str)]) -> Result<Self> {
        let count = threads.map(|threads| threads.to_string());
        let segment_bytes = types::limits::LOG_SEGMENT_BYTES.to_string();
        let mut settings = [&[(SEGMENT_VARIABLE, segment_bytes.as_str())], settings].concat();
        settings.extend(count.as_deref().map(|count| (THREADS_VARIABLE, count)));
        let conclave = Self { cluster: Cluster::start_build(binary, NODES, &settings)?, role: OnceCell::new() };
        if threads.is_none() {
            conclave.restart_with_default_threads()?;
        }
        conclave.cluster.settled().await?;
        // Large data sets exceed the first quota, and many puts to a small one exceed the second.
        let client = conclave.cluster.client()?;
        client.set_quota("secrets-per-region", MAX_SECRETS as u64).await?;
        client.set_quota("versions-per-secret", MAX_VERSIONS).await?;
        Ok(conclave)
    }

    /// `conclave dev` configures one thread per node. Only removing that setting yields the default, which can differ
    /// between releases.
    fn restart_with_default_threads(&self) -> Result<()> {
        let ids = self.cluster.ids()?;
        self.cluster.kill_9(&ids)?;
        for id in &ids {
            let path = self.cluster.dir().join(format!("nodes/{id}/conclave.toml"));
            let config = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
            let kept = config.split_inclusive('\n').filter(|line| !line.starts_with(THREADS_KEY));
            fs::write(&path, kept.collect::<String>())?;
        }
        self.cluster.restart_all(&ids)
    }

    /// Returns the gRPC API, authenticated with root's client certificate.
    pub(crate) fn grpc(&self) -> Result<Target> {
        let certificate = self.file("CONCLAVE_CERT")?;
        let key = PrivateKeyPem::new(self.file("CONCLAVE_KEY")?);
        let tls = net::tls::client_config(&self.file("CONCLAVE_CA")?, Some((&certificate, &key)))?;
        Ok(Target { addresses: self.addresses()?, tls, protocol: Protocol::Conclave })
    }

    /// Returns the AWS API, authenticated with root's access key.
    pub(crate) fn https(&self) -> Result<Target> {
        let variable = |name| self.cluster.variable(name);
        self.aws(variable("AWS_ACCESS_KEY_ID")?, variable("AWS_SECRET_ACCESS_KEY")?, None)
    }

    /// Returns the AWS API, authenticated as a role, like a typical service. The session lasts an hour.
    pub(crate) async fn https_in_role(&self) -> Result<Target> {
        self.role.get_or_try_init(|| Box::pin(self.assume_new_role())).await.cloned()
    }

    async fn assume_new_role(&self) -> Result<Target> {
        let root = self.cluster.signed(self.cluster.ids()?[0])?;
        let document = |statements| json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
        let user = root.iam("CreateUser", &[("UserName", ROLE)]).await?.success()?;
        let trust =
            json!({ "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": { "AWS": user.element("Arn")? } });
        let parameters = [("RoleName", ROLE), ("AssumeRolePolicyDocument", &document(vec![trust]))];
        let role = root.iam("CreateRole", &parameters).await?.success()?;
        let allow = |prefix: String| {
            let actions = ["secretsmanager:GetSecretValue", "secretsmanager:PutSecretValue"];
            json!({ "Effect": "Allow", "Action": actions, "Resource": format!("arn:aws:secretsmanager:*:*:secret:{prefix}/*") })
        };
        let prefixes = (1..STATEMENTS).map(|team| format!("team-{team}")).chain(["bench".to_owned()]);
        let policy = document(prefixes.map(allow).collect());
        let parameters = [("RoleName", ROLE), ("PolicyName", "secrets"), ("PolicyDocument", &policy)];
        root.iam("PutRolePolicy", &parameters).await?.success()?;

        let key = root.iam("CreateAccessKey", &[("UserName", ROLE)]).await?.success()?;
        let user = root.with_key(key.element("AccessKeyId")?, key.element("SecretAccessKey")?);
        let session = user.sts("AssumeRole", &[("RoleArn", role.element("Arn")?), ("RoleSessionName", ROLE)]).await?;
        let session = session.success()?;
        let element = |name| session.element(name);
        self.aws(element("AccessKeyId")?, element("SecretAccessKey")?, Some(element("SessionToken")?))
    }

    /// Creates a P-256 key that the role may sign with, and returns its public key.
    pub(super) async fn create_signing_key(&self) -> Result<Vec<u8>> {
        let root = self.cluster.signed(self.cluster.ids()?[0])?;
        let kms = root.kms();
        let created = kms.call("CreateKey", &json!({ "KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY" })).await?;
        let arn = &created.success()?.json()?["KeyMetadata"]["Arn"];
        kms.call("CreateAlias", &json!({ "AliasName": SIGNING_ALIAS, "TargetKeyId": arn })).await?.success()?;

        // This creates the role unless an earlier measurement has.
        self.https_in_role().await?;
        let allow = json!({ "Effect": "Allow", "Action": "kms:Sign", "Resource": arn });
        let policy = json!({ "Version": "2012-10-17", "Statement": [allow] }).to_string();
        let parameters = [("RoleName", ROLE), ("PolicyName", "signing"), ("PolicyDocument", &policy)];
        root.iam("PutRolePolicy", &parameters).await?.success()?;

        let key = kms.call("GetPublicKey", &json!({ "KeyId": arn })).await?.success()?.json()?;
        Ok(STANDARD.decode(key["PublicKey"].as_str().context("the response has no public key")?)?)
    }

    pub(super) async fn leader(&self) -> Result<usize> {
        let leader = self.cluster.leader(None).await?;
        self.cluster.ids()?.iter().position(|id| *id == leader).context("the leader is not one of the nodes")
    }

    pub(super) async fn term(&self) -> Result<u64> {
        let nodes = self.cluster.status(None).await?.unwrap_or_default();
        nodes.iter().filter_map(|node| Some(node.facts.as_ref()?.term)).max().context("no node reports its Raft term")
    }

    /// Writes a checkpoint on every node.
    pub(crate) async fn checkpoint(&self) -> Result<()> {
        self.cluster.admin(self.cluster.ids()?[0])?.checkpoint(CheckpointRequest {}).await?;
        Ok(())
    }

    /// Waits until every node has written a checkpoint, and repeats that until `minimum` has passed.
    pub(crate) async fn checkpoint_cycles(&self, minimum: Duration) -> Result<()> {
        let began = Instant::now();
        let mut cycle_start: Option<Vec<u64>> = None;
        loop {
            let nodes = self.cluster.status(None).await?.unwrap_or_default();
            let current: Vec<u64> = nodes.iter().filter_map(|node| Some(node.facts.as_ref()?.checkpoint)).collect();
            let is_later = |start: &Vec<u64>| start.iter().zip(&current).all(|(before, now)| now > before);
            if current.len() == NODES && cycle_start.as_ref().is_none_or(is_later) {
                let has_ended = cycle_start.replace(current).is_some();
                if has_ended && began.elapsed() >= minimum {
                    return Ok(());
                }
            }
            tokio::time::sleep(CHECKPOINT_POLL_INTERVAL).await;
        }
    }

    /// Creates a backup, and discards it.
    pub(crate) async fn back_up(&self) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let command = self.cluster.conclave(["backup", "create", "--to"]).args([directory.path()]);
        tokio::task::spawn_blocking(move || command.run()?.success().map(drop)).await?
    }

    pub(crate) fn pids(&self) -> Result<Vec<u32>> {
        Ok(self.cluster.nodes()?.iter().map(|node| node.pid).collect())
    }

    /// Returns the ARNs of the first `secrets` secrets, indexed by number. Fails if one is missing.
    pub(crate) async fn arns(&self, secrets: usize) -> Result<Arc<[String]>> {
        let mut client = self.cluster.secrets(self.cluster.ids()?[0])?;
        let mut by_name = HashMap::new();
        let mut request = ListSecretsRequest::default();
        loop {
            let page = client.list_secrets(request.clone()).await?.into_inner();
            by_name.extend(page.secret_list.into_iter().map(|secret| (secret.name, secret.arn)));
            request.next_token = page.next_token;
            if request.next_token.is_none() {
                break;
            }
        }
        let arns = (0..secrets).map(|secret| by_name.remove(&dataset::name(secret))).collect::<Option<Vec<_>>>();
        Ok(arns.context("a secret is missing from the listing")?.into())
    }

    pub(super) fn kill(&self, nodes: Range<usize>) -> Result<()> {
        self.cluster.kill_9(&self.cluster.ids()?[nodes])
    }

    /// Starts nodes concurrently. Each launcher exits once its node is listening.
    pub(super) fn respawn(&self, nodes: Range<usize>) -> Result<JoinSet<Result<()>>> {
        let mut launchers = JoinSet::new();
        for &id in &self.cluster.ids()?[nodes] {
            let command = self.cluster.restart_command(id);
            launchers.spawn_blocking(move || command.run()?.success().map(drop));
        }
        Ok(launchers)
    }

    fn aws(&self, key_id: &str, secret: &str, session_token: Option<&str>) -> Result<Target> {
        let credentials = Credentials {
            access_key_id: key_id.to_owned(),
            secret_access_key: secret.to_owned(),
            session_token: session_token.map(str::to_owned),
            region: self.cluster.variable("AWS_REGION")?.to_owned(),
        };
        let tls = net::tls::client_config(&self.file("CONCLAVE_CA")?, None)?;
        Ok(Target { addresses: self.addresses()?, tls, protocol: Protocol::Aws(credentials) })
    }

    fn addresses(&self) -> Result<Vec<String>> {
        Ok(self.cluster.nodes()?.into_iter().map(|node| node.client_addr).collect())
    }

    /// Reads the file that one of the cluster's environment variables names.
    fn file(&self, variable: &str) -> Result<String> {
        let path = self.cluster.variable(variable)?;
        fs::read_to_string(path).with_context(|| format!("cannot read {path}"))
    }
}
