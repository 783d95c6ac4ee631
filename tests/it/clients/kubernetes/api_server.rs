//! Runs a real Kubernetes API server with its own etcd on loopback. It has no nodes, so pods never run.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use net::pki::CertificateAuthority;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Program, WAIT_TIMEOUT, free_ports, until};

/// The cluster administrator's bearer token.
const TOKEN: &str = "the-token-of-the-administrator";

pub(crate) struct ApiServer {
    directory: TempDir,
    port: u16,
    ca: String,
    children: [Child; 2],
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        for child in &mut self.children {
            // The process may have exited already.
            let _ended = child.kill();
            let _ended = child.wait();
        }
    }
}

impl ApiServer {
    /// Starts the server with kubeadm's token settings. Does not wait for it to become ready.
    pub(crate) fn start(programs: &Path) -> Self {
        let directory = TempDir::with_prefix("conclave-kubernetes-").unwrap();
        let first = free_ports(3).unwrap();
        let [client, peer, port] = [first, first + 1, first + 2];
        let now = SystemTime::now();
        let authority = CertificateAuthority::create("kubernetes", now).unwrap();
        let own = authority.issue_server(&["127.0.0.1".to_owned()], now).unwrap();
        let signer = CertificateAuthority::create("service accounts", now).unwrap();
        for (name, text) in [
            ("server.crt", own.certificate.as_str()),
            ("server.key", own.key.expose_secret()),
            ("sa.crt", signer.to_pem().0),
            ("sa.key", signer.to_pem().1.expose_secret()),
            ("tokens.csv", &format!("{TOKEN},admin,admin,\"system:masters\"\n")),
        ] {
            fs::write(directory.path().join(name), text).unwrap();
        }

        let [client, peer] = [client, peer].map(|port| format!("http://127.0.0.1:{port}"));
        let database = [
            "--data-dir=etcd".to_owned(),
            // The data does not need to outlive the test.
            "--unsafe-no-fsync".to_owned(),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster=default={peer}"),
        ];
        let server = [
            format!("--etcd-servers={client}"),
            format!("--secure-port={port}"),
            format!("--service-account-jwks-uri=https://127.0.0.1:{port}/openid/v1/jwks"),
        ];
        let same = [
            "--bind-address=127.0.0.1",
            "--tls-cert-file=server.crt",
            "--tls-private-key-file=server.key",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/12",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-account-signing-key-file=sa.key",
            "--service-account-key-file=sa.crt",
        ];
        let start = |name: &str, arguments: Program| {
            let log = File::create(directory.path().join(format!("{name}.log"))).unwrap();
            let mut command = arguments.in_directory(directory.path()).command();
            command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
        };
        let program = |name: &str| Program::new(programs.join(name), directory.path());
        let children = [
            start("etcd", program("etcd").args(database)),
            start("kube-apiserver", program("kube-apiserver").args(server).args(same)),
        ];
        let ca = authority.to_pem().0.to_owned();
        Self { directory, port, ca, children }
    }

    /// Returns the tail of the server log.
    fn log(&self) -> String {
        let log = fs::read_to_string(self.directory.path().join("kube-apiserver.log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

/// kubectl, configured with a named context for each server. The first is the default.
pub(crate) struct Kubectl {
    program: PathBuf,
    home: TempDir,
}

impl Kubectl {
    /// Waits until the servers are ready.
    pub(crate) fn new(programs: &Path, servers: &[(&str, &ApiServer)]) -> Self {
        let home = tempfile::tempdir().unwrap();
        let each = |entry: fn(&ApiServer) -> Value, kind: &str| -> Vec<Value> {
            servers.iter().map(|(name, server)| json!({"name": name, kind: entry(server)})).collect()
        };
        let cluster = |server: &ApiServer| {
            json!({
                "server": format!("https://127.0.0.1:{}", server.port),
                "certificate-authority-data": STANDARD.encode(&server.ca),
            })
        };
        let context =
            |(name, _): &(&str, &ApiServer)| json!({"name": name, "context": {"cluster": name, "user": name}});
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": each(cluster, "cluster"),
            "users": each(|_| json!({ "token": TOKEN }), "user"),
            "contexts": servers.iter().map(context).collect::<Vec<_>>(),
            "current-context": servers[0].0,
        });
        let kubectl = Self { program: programs.join("kubectl"), home };
        fs::write(kubectl.config(), config.to_string()).unwrap();
        for (name, server) in servers {
            let ready = until("the Kubernetes API server", WAIT_TIMEOUT, || {
                let ready = kubectl.program(&["--context", name, "get", "--raw", "/readyz"]).run()?;
                Ok((ready.code == Some(0)).then_some(()))
            });
            ready.unwrap_or_else(|error| panic!("{error:#}\n{}", server.log()));
        }
        kubectl
    }

    /// Returns the path to use as `KUBECONFIG`.
    pub(crate) fn config(&self) -> PathBuf {
        self.home.path().join("config")
    }

    pub(crate) fn program(&self, arguments: &[&str]) -> Program {
        Program::new(&self.program, self.home.path()).envs([("KUBECONFIG", self.config())]).args(arguments)
    }

    /// Runs a command, which must succeed.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &[&str]) -> String {
        self.program(arguments).run().unwrap().success().unwrap().trim().to_owned()
    }
}
