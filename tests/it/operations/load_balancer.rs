//! Runs the manual's HAProxy and nginx configurations in front of one cluster, changing only addresses and paths.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use client::{PutSecretValue, SecretValue};
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::watch_secrets_response::Event;
use proto::secrets::v1::{WatchSecretsRequest, WatchSecretsResponse};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, JsonLinesProcess, Links, Program, WAIT_TIMEOUT, free_port, tool, until, until_async};
use tokio::time::timeout;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::docs::example;
use crate::limits::connections::post_form;
use crate::support::python::script;
use crate::support::server::Running;

const SECRET: &str = "balanced";
/// The proxies connect from this address, and all clients from 127.0.0.1.
const PROXY_SOURCE: &str = "127.0.0.9";

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxied_clients_survive_faults_and_keep_their_address() {
    let trusted = format!("['{PROXY_SOURCE}']");
    let cluster = Cluster::start_with_faults_and(3, &[("CONCLAVE_CLIENT_TRUSTED_PROXIES", &trusted)]).unwrap();
    let links = Links::of(&cluster).unwrap();
    cluster.conclave(["secret", "create", SECRET]).stdin("first").run().unwrap().success().unwrap();
    election_moves_no_watch(&cluster).await;

    let mut proxies = [Proxy::start(&cluster, "HAProxy", haproxy), Proxy::start(&cluster, "nginx", nginx)];
    change_reaches_clients(&cluster, 1, &mut proxies, "healthy").await;
    for proxy in &proxies {
        let response = post_form(proxy.console, "/sign-in", "", "").await;
        assert!(response.contains("content-security-policy"), "{response}");
    }
    for node in cluster.nodes().unwrap() {
        signal(node.pid, Signal::TERM);
        until("the node to exit", WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(()))).unwrap();
        change_reaches_clients(&cluster, node.id % 3 + 1, &mut proxies, &format!("{} is stopped", node.id)).await;
        cluster.restart(node.id).unwrap();
        cluster.settled().await.unwrap();
    }
    // Node 3 stopped last, so every client is on one of the others.
    for id in [1, 2] {
        links.isolate(id);
        change_reaches_clients(&cluster, 3, &mut proxies, &format!("{id} is isolated")).await;
        links.heal_all();
        cluster.settled().await.unwrap();
    }

    let lookup = cluster.conclave(["audit", "lookup", "--event", "GetSecretValue", "--output", "json"]);
    let trail = until("the reads to be recorded", WAIT_TIMEOUT, || {
        Ok(Some(lookup.run()?.stdout).filter(|trail| trail.contains("app/HAProxy") && trail.contains("app/nginx")))
    });
    let trail = trail.unwrap();
    assert!(trail.contains(r#""sourceIPAddress": "127.0.0.1""#) && !trail.contains(PROXY_SOURCE), "{trail}");
}

async fn election_moves_no_watch(cluster: &Cluster) {
    let leader = cluster.leader(None).await.unwrap();
    let follower = cluster.node(leader % 3 + 1).unwrap();
    let mut watch = Watch::new(cluster, &follower.client_addr);
    watch.wait_for("first").await;
    cluster.kill_9(&[leader]).unwrap();
    put(cluster, follower.id, "elected").await;
    watch.wait_for("elected").await;
    // On a busy machine, an election can take long enough to be an outage.
    assert!(watch.opened == 1 || fs::read_to_string(follower.log).unwrap().contains("no quorum"));
    cluster.restart(leader).unwrap();
    cluster.settled().await.unwrap();
}

async fn change_reaches_clients(cluster: &Cluster, healthy: u64, proxies: &mut [Proxy], value: &str) {
    put(cluster, healthy, value).await;
    for proxy in proxies {
        assert_eq!(proxy.boto3.call(&json!(SECRET)).unwrap(), value);
        proxy.watch.wait_for(value).await;
    }
}

async fn put(cluster: &Cluster, node: u64, value: &str) {
    let client = cluster.client_at(node).unwrap();
    let write =
        async || Ok(client.put_secret_value(PutSecretValue::new(SECRET, SecretValue::string(value))).await.ok());
    until_async("the write to succeed", WAIT_TIMEOUT, write).await.unwrap();
}

fn haproxy(root: &Path, home: &Path) -> Program {
    let libraries = root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    Program::new(root.join("usr/sbin/haproxy"), home).args(["-n", "100", "-f"]).envs([("LD_LIBRARY_PATH", libraries)])
}

fn nginx(root: &Path, home: &Path) -> Program {
    let foreground = format!("daemon off; master_process off; pid {}/pid;", home.display());
    Program::new(root.join("usr/sbin/nginx"), home).args(["-g", &foreground, "-c"])
}

/// A running load balancer and its clients.
struct Proxy {
    boto3: JsonLinesProcess,
    watch: Watch,
    console: SocketAddr,
    _process: Running,
    _home: TempDir,
}

impl Proxy {
    fn start(cluster: &Cluster, name: &str, program: fn(&Path, &Path) -> Program) -> Self {
        let root = tool(&name.to_lowercase()).unwrap();
        let home = tempfile::tempdir().unwrap();
        let [address, console] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port().unwrap()));
        let mut config = example("deploy/docs/operations/load-balancer.md", name, "text")
            .replace("0.0.0.0:7400", &address)
            .replace("0.0.0.0:7402", &console)
            .replace("10.0.0.9", PROXY_SOURCE)
            .replace("/usr/lib", root.join("usr/lib").to_str().unwrap())
            .replace("/etc/haproxy/ca.pem", cluster.variable("CONCLAVE_CA").unwrap());
        let nodes: Vec<Value> = serde_json::from_slice(&fs::read(cluster.dir().join("nodes.json")).unwrap()).unwrap();
        for node in nodes {
            for (port, key) in [(7400, "client_addr"), (7402, "console_addr")] {
                config = config.replace(&format!("node{}.example.com:{port}", node["id"]), node[key].as_str().unwrap());
            }
        }
        assert!(!config.contains("example.com"), "{config}");
        let file = home.path().join("proxy.conf");
        fs::write(&file, config).unwrap();
        let mut process = Running::start(&program(&root, home.path()).args([file]), home.path());
        until("the proxy to listen", WAIT_TIMEOUT, || {
            anyhow::ensure!(process.exit_status().is_none(), "{name} has exited: {}", process.log());
            Ok(TcpStream::connect(&address).and_then(|_| TcpStream::connect(&console)).ok())
        })
        .unwrap();

        let endpoint = format!("https://{address}");
        let settings = [
            ("AWS_ENDPOINT_URL", endpoint.as_str()),
            ("AWS_ENDPOINT_URL_STS", endpoint.as_str()),
            ("AWS_MAX_ATTEMPTS", "10"),
            ("AWS_SDK_UA_APP_ID", name),
        ];
        let boto3 = cluster.python(&[&script("read_on_demand.py")]).unwrap().envs(settings);
        Self {
            boto3: JsonLinesProcess::start(&boto3).unwrap(),
            watch: Watch::new(cluster, &address),
            console: console.parse().unwrap(),
            _process: process,
            _home: home,
        }
    }
}

/// A plain gRPC watch. Unlike the client libraries, it never gives up on a silent stream.
struct Watch {
    client: SecretsClient<Channel>,
    stream: Option<Streaming<WatchSecretsResponse>>,
    opened: usize,
}

impl Watch {
    fn new(cluster: &Cluster, address: &str) -> Self {
        let file = |name| fs::read_to_string(cluster.variable(name).unwrap()).unwrap();
        let key = net::pki::PrivateKeyPem::new(file("CONCLAVE_KEY"));
        let tls = net::tls::client_config(&file("CONCLAVE_CA"), Some((&file("CONCLAVE_CERT"), &key))).unwrap();
        let client = SecretsClient::new(net::connect::client_channel(address, tls).unwrap());
        Self { client, stream: None, opened: 0 }
    }

    async fn wait_for(&mut self, value: &str) {
        let look = async || Ok(timeout(WAIT_TIMEOUT, self.next_value()).await?.filter(|seen| seen == value));
        until_async(&format!("the watch to report {value:?}"), WAIT_TIMEOUT, look).await.unwrap();
    }

    /// Returns the value in the next message, if there is one. Reopens a stream that has ended.
    async fn next_value(&mut self) -> Option<String> {
        if self.stream.is_none() {
            let secret_ids = vec![SECRET.to_owned()];
            let request = WatchSecretsRequest { secret_ids, include_values: true, ..Default::default() };
            self.stream = Some(self.client.watch_secrets(request).await.ok()?.into_inner());
            self.opened += 1;
        }
        let mut stream = self.stream.take()?;
        let message = stream.message().await.ok()??;
        self.stream = Some(stream);
        let Some(Event::Changed(changed)) = &message.event else { return None };
        changed.value.as_ref()?.secret_string.clone()
    }
}
