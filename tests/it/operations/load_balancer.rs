//! Clients behind the manual's HAProxy and nginx configurations ride through faults.

use std::fs;

use client::{PutSecretValue, SecretValue};
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::watch_secrets_response::Event;
use proto::secrets::v1::{WatchSecretsRequest, WatchSecretsResponse};
use rustix::process::Signal;
use testkit::load_balancer::{self, LoadBalancer};
use testkit::process::{is_alive, signal};
use testkit::{Cluster, Links, WAIT_TIMEOUT, tool, until, until_async};
use tokio::time::timeout;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::limits::connections::post_form;
use crate::support::pod::{Pod, ServiceAccount};

const SECRET: &str = "balanced";
/// Probes a node with HAProxy's default method.
const OPTIONS_PROBE: &str = "
import http.client, os, ssl, sys
node = http.client.HTTPSConnection(sys.argv[1], context=ssl.create_default_context(cafile=os.environ['CONCLAVE_CA']))
node.request('OPTIONS', '/readyz')
print(node.getresponse().status, end='')
";

#[ignore = "cluster, python, haproxy, nginx"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxied_clients_survive_faults_and_keep_their_address() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    let links = Links::of(&cluster).unwrap();
    cluster.conclave(["secret", "create", SECRET]).stdin("first").run().unwrap().success().unwrap();
    election_moves_no_watch(&cluster).await;

    let lockout = cluster.conclave(["cluster", "config", "set", "client.trusted_proxies=['127.0.0.0/8']"]);
    assert!(lockout.run().unwrap().stderr.contains("would lock you out"));
    assert_eq!(probe_with_options(&cluster), "200");

    let account = ServiceAccount::create(&cluster.conclave(["access"]), SECRET, cluster.environment());
    let haproxy = LoadBalancer::haproxy(&cluster, &tool("haproxy").unwrap(), 100).unwrap();
    let nginx = LoadBalancer::nginx(&cluster, &tool("nginx").unwrap()).unwrap();
    let mut proxies = [("HAProxy", &haproxy), ("nginx", &nginx)].map(|(name, proxy)| Clients {
        pod: account.start_pod(name, &proxy.address),
        watch: Watch::new(&cluster, &proxy.address),
    });
    change_reaches_clients(&cluster, 1, &mut proxies, "healthy").await;
    cluster.conclave(["operator", "rotate-barrier", "--revoke-sessions"]).run().unwrap().success().unwrap();
    change_reaches_clients(&cluster, 1, &mut proxies, "sessions are revoked").await;
    for proxy in [&haproxy, &nginx] {
        let response = post_form(proxy.console.parse().unwrap(), "/sign-in", "", "").await;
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
    assert!(trail.contains(r#""sourceIPAddress": "127.0.0.1""#) && !trail.contains(load_balancer::SOURCE), "{trail}");

    seal(&cluster).await;
    assert_eq!(probe_with_options(&cluster), "503");
    // Unlike HAProxy, nginx routes to sealed nodes, which must still accept its header.
    let refusal = account.start_pod("starting", &nginx.address).read(SECRET).to_string();
    assert!(["AssumeRoleWithWebIdentity", "max retries", "sealed"].iter().all(|it| refusal.contains(it)), "{refusal}");
}

fn probe_with_options(cluster: &Cluster) -> String {
    let address = cluster.node(1).unwrap().client_addr;
    cluster.python(&["-c", OPTIONS_PROBE, &address]).unwrap().run().unwrap().success().unwrap()
}

async fn seal(cluster: &Cluster) {
    cluster.conclave(["operator", "seal", "--yes"]).run().unwrap().success().unwrap();
    for id in cluster.ids().unwrap() {
        let look = async || Ok(cluster.get(id, "/healthz").await.ok().filter(|(_, text)| text.contains("sealed")));
        until_async("the node to be sealed", WAIT_TIMEOUT, look).await.unwrap();
    }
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

async fn change_reaches_clients(cluster: &Cluster, healthy: u64, proxies: &mut [Clients], value: &str) {
    put(cluster, healthy, value).await;
    for proxy in proxies {
        assert_eq!(proxy.pod.read(SECRET), value);
        proxy.watch.wait_for(value).await;
    }
}

async fn put(cluster: &Cluster, node: u64, value: &str) {
    let client = cluster.client_at(node).unwrap();
    let write =
        async || Ok(client.put_secret_value(PutSecretValue::new(SECRET, SecretValue::string(value))).await.ok());
    until_async("the write to succeed", WAIT_TIMEOUT, write).await.unwrap();
}

/// The clients of one load balancer.
struct Clients {
    pod: Pod,
    watch: Watch,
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
