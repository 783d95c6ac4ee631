//! Tests pod authentication with tokens from a real Kubernetes API server: the manual's steps verbatim, a second
//! cluster with the same issuer, gRPC without a client certificate, and service account deletion.

pub(crate) mod api_server;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use client::sessions::GetCallerIdentityRequest;
use client::{Client, CreateSecret};
use proto::identity::v1::AssumeRoleWithWebIdentityRequest;
use proto::identity::v1::sessions_client::SessionsClient;
use serde_json::Value;
use testkit::{Cluster, Program, WAIT_TIMEOUT, tool, until_async};

use self::api_server::{ApiServer, Kubectl};
use crate::docs::{example, follow};

const GUIDE: &str = "deploy/docs/guides/kubernetes.md";
/// The account ID in the manual's examples.
const ACCOUNT: &str = "123456789012";
const PROGRAM: &str = r#"
import boto3
print(boto3.client("secretsmanager").get_secret_value(SecretId="shop/db")["SecretString"])
"#;

/// A Conclave cluster, and the Kubernetes cluster whose pods authenticate to it.
struct Site<'a> {
    cluster: &'a Cluster,
    account: String,
    programs: &'a Path,
    kubectl: Kubectl,
}

impl Site<'_> {
    /// Runs the manual's commands under `headings` in one shell.
    fn follow(&self, headings: &[&str]) {
        let provision = self.cluster.provision();
        let dirs = [provision.binary(), provision.python().unwrap()].map(|program| program.parent().unwrap());
        let [conclave, python] = dirs.map(Path::display);
        let path = format!("{conclave}:{python}:{}:/usr/bin:/bin", self.programs.display());
        let bash = self.cluster.program("/bin/bash").in_directory(self.cluster.dir());
        let bash = bash.envs([("PATH", path)]).envs([("KUBECONFIG", self.kubectl.config())]);
        follow(GUIDE, headings, bash, |command| command.replace(ACCOUNT, &self.account));
    }

    /// Requests a token for the manual's example pod, as a kubelet does. `context` selects the Kubernetes cluster.
    fn token(&self, context: &str) -> String {
        let create = ["--context", context, "create", "token", "billing", "--namespace", "shop"];
        self.kubectl.run(&[&create[..], &["--audience", "sts.amazonaws.com", "--duration", "1h"]].concat())
    }

    fn role(&self, name: &str) -> String {
        format!("arn:aws:iam::{}:role/{name}", self.account)
    }

    /// Calls AssumeRoleWithWebIdentity and returns the error code, or an empty string on success.
    async fn assume(&self, role: &str, token: &str) -> String {
        let node = self.cluster.signed(self.cluster.ids().unwrap()[0]).unwrap();
        let role = self.role(role);
        let session = "pod";
        let parameters = [("RoleArn", role.as_str()), ("RoleSessionName", session), ("WebIdentityToken", token)];
        let response = node.sts("AssumeRoleWithWebIdentity", &parameters).await.unwrap();
        if response.status.is_success() { String::new() } else { response.element("Code").unwrap().to_owned() }
    }
}

#[ignore = "cluster, python, kubernetes, jq, retry"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_authenticate_until_service_account_is_deleted() {
    let programs = tool("kubernetes").unwrap();
    let west = ApiServer::start(&programs);
    let east = ApiServer::start(&programs);
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    client.create_secret(CreateSecret::new("shop/db").secret_string("from a pod")).await.unwrap();
    let account = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await.unwrap().account;
    let kubectl = Kubectl::new(&programs, &[("west", &west), ("east", &east)]);
    for context in ["west", "east"] {
        kubectl.run(&["--context", context, "create", "namespace", "shop"]);
        kubectl.run(&["--context", context, "create", "serviceaccount", "billing", "--namespace", "shop"]);
    }
    let site = Site { cluster: &cluster, account, programs: &programs, kubectl };

    site.follow(&["Set up pod authentication", "Connect multiple Kubernetes clusters"]);
    assert_eq!(run_pod(&site), "from a pod\n");
    assert_eq!(by_grpc(&site).await, "from a pod");
    // The other cluster signs tokens with the same issuer and subject.
    assert_eq!(site.assume("billing", &site.token("east")).await, "AccessDenied");

    site.follow(&["Reject tokens of deleted pods"]);
    let token = site.token("west");
    assert_eq!(site.assume("billing", &token).await, "");
    site.kubectl.run(&["delete", "serviceaccount", "billing", "--namespace", "shop"]);
    until_async("the token to be refused", WAIT_TIMEOUT, async || {
        let code = site.assume("billing", &token).await;
        assert!(["", "InvalidIdentityToken"].contains(&code.as_str()), "{code}");
        Ok((!code.is_empty()).then_some(()))
    })
    .await
    .unwrap();
}

/// Creates the manual's example pod, and runs its program with the environment and files that a kubelet would provide.
fn run_pod(site: &Site<'_>) -> String {
    let pod = example(GUIDE, "Set up pod authentication", "yaml").replace(ACCOUNT, &site.account);
    site.kubectl.program(&["apply", "--filename", "-"]).stdin(pod).run().unwrap().success().unwrap();
    let pod: Value =
        serde_json::from_str(&site.kubectl.run(&["get", "pod", "billing", "--namespace", "shop", "-o", "json"]))
            .unwrap();
    let ca = site.kubectl.run(&[
        "get",
        "configmap",
        "conclave-ca",
        "--namespace",
        "shop",
        "-o",
        r"jsonpath={.data.ca\.pem}",
    ]);

    let root = tempfile::tempdir().unwrap();
    let inside = |path: &str| root.path().join(path.trim_start_matches('/'));
    for (path, content) in [("/var/run/secrets/conclave/token", site.token("west")), ("/etc/conclave/ca.pem", ca)] {
        fs::create_dir_all(inside(path).parent().unwrap()).unwrap();
        fs::write(inside(path), content).unwrap();
    }
    let variables = pod["spec"]["containers"][0]["env"].as_array().unwrap();
    let value = |variable: &Value| {
        let name = variable["name"].as_str().unwrap().to_owned();
        let value = variable["value"].as_str().unwrap();
        let value = match name.as_str() {
            "AWS_ENDPOINT_URL" | "AWS_ENDPOINT_URL_STS" => site.cluster.variable(&name).unwrap().to_owned(),
            _ if value.starts_with('/') => inside(value).display().to_string(),
            _ => value.to_owned(),
        };
        (name, value)
    };
    let environment: BTreeMap<String, String> = variables.iter().map(value).collect();
    let python = site.cluster.provision().python().unwrap();
    let program = Program::new(python, root.path()).envs(environment).args(["-c", PROGRAM]);
    program.run().unwrap().success().unwrap()
}

/// Reads the secret over gRPC using only the token and the server CA.
async fn by_grpc(site: &Site<'_>) -> String {
    let ca = fs::read_to_string(site.cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
    let node = site.cluster.nodes().unwrap().remove(0).client_addr;
    let channel = net::connect::client_channel(&node, net::tls::client_config(&ca, None).unwrap()).unwrap();
    let request = AssumeRoleWithWebIdentityRequest {
        role_arn: site.role("billing"),
        role_session_name: "pod".to_owned(),
        web_identity_token: site.token("west"),
        policy_arns: Vec::new(),
        policy: None,
        duration_seconds: None,
    };
    let started = SessionsClient::new(channel).assume_role_with_web_identity(request).await.unwrap().into_inner();
    let session = started.credentials.as_ref().unwrap();
    let client = Client::builder().endpoints([node]).ca_pem(ca);
    let client = client.access_key(
        session.access_key_id.clone(),
        session.secret_access_key.clone(),
        Some(session.session_token.clone()),
    );
    let secret = client.connect().unwrap().get_secret_value("shop/db").await.unwrap();
    secret.value.expose_str().unwrap().to_owned()
}
