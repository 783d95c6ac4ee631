//! A single-threaded node in this process, and the data that makes requests to it expensive.

use std::fs;
use std::thread::{self, JoinHandle};

use rustix::process::{Signal, getpid, kill_process};
use serde_json::json;
use server::Options;
use state::Levels;
use testkit::{Cluster, SignedClient, WAIT_TIMEOUT, expensive_requests, free_port, until_async};
use tonic::Code;
use tonic::transport::Channel;
use types::{ClusterId, limits};
use worst_case::policies::{self, ACCOUNT};

use crate::messages::delimited;
use crate::observer;
use crate::transport::grpc;

/// An access key's ID and secret.
pub(crate) type AccessKey = [String; 2];

pub(crate) struct Node {
    /// The stopped `conclave dev` that created the node's files.
    pub(crate) cluster: Cluster,
    pub(crate) cluster_id: ClusterId,
    pub(crate) console: String,
    pub(crate) metrics: String,
    pub(crate) root: SignedClient,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    pub(crate) async fn start() -> Self {
        Self::start_with("/readyz", |_| ()).await
    }

    pub(crate) async fn start_sealed() -> Self {
        Self::start_with("/healthz", |cluster| fs::remove_file(cluster.dir().join("nodes/1/root.keyfile")).unwrap())
            .await
    }

    async fn start_with(probe: &str, prepare: fn(&Cluster)) -> Self {
        let mut cluster = Cluster::start(1).unwrap();
        cluster.terminate().unwrap();
        prepare(&cluster);
        let [console, metrics] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port().unwrap()));
        let config = cluster.dir().join("nodes/1/conclave.toml");
        let mut table: toml::Table = fs::read_to_string(&config).unwrap().parse().unwrap();
        for (section, key, value) in [
            ("node", "worker_threads", toml::Value::from(1)),
            ("storage", "log_segment_bytes", (4 << 20).into()),
            ("console", "listen", console.as_str().into()),
            ("console", "plain_http", true.into()),
            ("metrics", "listen", metrics.as_str().into()),
        ] {
            let section = table.entry(section).or_insert(toml::Table::new().into());
            section.as_table_mut().unwrap().insert(key.to_owned(), value);
        }
        fs::write(&config, table.to_string()).unwrap();

        observer::install();
        let options = Options { config, check: false, rejoin: false, levels: Levels::SUPPORTED, manual: "" };
        let builder = thread::Builder::new().name(observer::RAFT_THREAD.to_owned()).stack_size(8 << 20);
        let thread = builder.spawn(move || drop(server::run(&options).unwrap())).unwrap();
        let responds = async || {
            assert!(!thread.is_finished());
            Ok(cluster.get(1, probe).await.ok().filter(|(status, _)| status.is_success()))
        };
        until_async("the node to start", WAIT_TIMEOUT, responds).await.unwrap();
        let cluster_id = table["cluster"]["id"].as_str().unwrap().parse().unwrap();
        let root = cluster.signed(1).unwrap();
        Self { cluster, cluster_id, console, metrics, root, thread: Some(thread) }
    }

    pub(crate) fn root_key(&self) -> AccessKey {
        ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| self.cluster.variable(name).unwrap().to_owned())
    }

    /// Creates `alias/key`, `role` and `secret` with the largest policies, `alarm`, and the groups of [`Self::create_user`].
    pub(crate) async fn store_largest_policies(&self) {
        for policies::Group { name, inline, managed } in policies::groups() {
            let group = ("GroupName", name.as_str());
            self.iam("CreateGroup", &[group]).await;
            self.iam("PutGroupPolicy", &[group, ("PolicyName", "own"), ("PolicyDocument", &inline)]).await;
            for (name, document) in managed {
                self.iam("CreatePolicy", &[("PolicyName", &name), ("PolicyDocument", &document)]).await;
                self.iam(
                    "AttachGroupPolicy",
                    &[group, ("PolicyArn", &format!("arn:aws:iam::{ACCOUNT}:policy/{name}"))],
                )
                .await;
            }
        }
        // With `sts:*`, the check for open GitHub trust would exceed its budget.
        let trust = policies::trust(limits::TRUST_POLICY_CHARS).replace("sts:*", "sts:a");
        self.iam("CreateRole", &[("RoleName", "role"), ("AssumeRolePolicyDocument", &trust)]).await;
        let alarm = "AlarmName=alarm Namespace=App MetricName=a Statistic=Sum Period=60 EvaluationPeriods=1 Threshold=1 \
                     ComparisonOperator=GreaterThanThreshold";
        let alarm: Vec<_> = alarm.split(' ').filter_map(|pair| pair.split_once('=')).collect();
        self.root.cloudwatch("PutMetricAlarm", &alarm).await.unwrap().success().unwrap();

        let call = async |client: &SignedClient, name: &str, body| {
            client.call(name, &body).await.unwrap().success().unwrap().json().unwrap()
        };
        let kms = self.root.kms();
        let key = call(&kms, "CreateKey", json!({ "Policy": policies::resource(limits::KEY_POLICY_BYTES) })).await;
        call(&kms, "CreateAlias", json!({ "AliasName": "alias/key", "TargetKeyId": key["KeyMetadata"]["KeyId"] }))
            .await;
        let mut secret = expensive_requests::secret("secret");
        let policy = policies::resource(limits::RESOURCE_POLICY_CHARS);
        secret["KmsKeyId"] = "alias/key".into();
        call(&self.root, "CreateSecret", secret).await;
        call(&self.root, "PutResourcePolicy", json!({ "SecretId": "secret", "ResourcePolicy": policy })).await;
    }

    /// Creates a user with the largest policies, who may perform all actions except those that match `excluded`.
    pub(crate) async fn create_user(&self, name: &str, excluded: &str) -> AccessKey {
        let user = ("UserName", name);
        self.iam("CreateUser", &[user]).await;
        for group in policies::groups() {
            self.iam("AddUserToGroup", &[user, ("GroupName", &group.name)]).await;
        }
        let policy = json!({ "Version": "2012-10-17", "Statement": { "Effect": "Allow", "NotAction": excluded, "Resource": "*" } });
        self.iam("PutUserPolicy", &[user, ("PolicyName", "own"), ("PolicyDocument", &policy.to_string())]).await;
        let key = self.root.iam("CreateAccessKey", &[user]).await.unwrap();
        ["AccessKeyId", "SecretAccessKey"].map(|name| key.element(name).unwrap().to_owned())
    }

    /// Binds a client certificate to a user, and returns a channel that presents it.
    pub(crate) async fn channel_of(&self, user: &str) -> Channel {
        let uri = format!("spiffe://test/{user}");
        let bind = api::OPERATIONS.iter().find(|operation| operation.name == "BindCertificate").unwrap();
        let number = |name: &str| bind.request.fields.iter().find(|field| field.name == name).unwrap().number;
        let fields = [("CertificateUri", &*uri), ("UserName", user)]
            .map(|(name, text)| delimited(number(name), text.as_bytes()));
        assert_eq!(grpc(&self.cluster.channel(1).unwrap(), bind.path, &fields.concat()).await, Code::Ok);
        self.cluster.channel_as(1, &uri).unwrap()
    }

    pub(crate) async fn iam(&self, action: &str, parameters: &[(&str, &str)]) {
        self.root.iam(action, parameters).await.unwrap().success().unwrap();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The node handles this process's signals.
        if let Some(node) = self.thread.take().filter(|_| !thread::panicking()) {
            kill_process(getpid(), Signal::TERM).unwrap();
            node.join().unwrap();
        }
    }
}
