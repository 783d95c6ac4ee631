//! Every feature that connects to a server works with a dead name server, a proxy, a private CA and a self-signed
//! certificate, as `reference/network.md` promises.

mod backends;
mod features;
mod network;
mod server;

use std::thread;

use anyhow::Result;
use tokio::runtime::Runtime;

use self::features::Trial;
use self::network::{Condition, Network};
use self::server::Protocol::{self, Grpc, Http, Mail, Mongo, Node, Postgres, Syslog};
use crate::support::joined_cluster::JoinedCluster;
use Route::{Direct, Proxied};

/// How a feature reaches its server if a proxy is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Only the proxy can resolve the server's name.
    Proxied,
    /// The proxy must see no request.
    Direct,
}

/// The first label of the server's name, its protocol, the route, and the function that uses the feature.
type Feature = (&'static str, Protocol, Route, fn(&Trial<'_>) -> Result<()>);

const FEATURES: [Feature; 13] = [
    ("cli", Node, Direct, features::command_line),
    ("oidc", Http, Proxied, features::web_identity),
    ("s3", Http, Proxied, features::backup),
    ("webhook", Http, Proxied, features::webhook),
    ("smtp", Mail, Direct, features::email),
    ("collector", Http, Proxied, features::audit_sink),
    ("syslog", Syslog, Direct, features::audit_sink),
    ("lambda", Http, Proxied, features::rotation_service),
    ("grpc", Grpc, Proxied, features::rotation_service),
    ("postgres", Postgres, Direct, features::database_rotation),
    ("mongodb", Mongo, Direct, features::database_rotation),
    ("vault", Http, Proxied, features::import_vault),
    ("aws", Http, Proxied, features::import_aws),
];

#[ignore = "cluster, mount, heavy"]
#[test]
fn every_feature_works_on_every_network() {
    let runtime = Runtime::new().unwrap();
    let networks = [Condition::DeadNameServer, Condition::Proxy, Condition::SelfSigned];
    let failures = concurrently(networks, |condition| {
        let _runtime = runtime.enter();
        check_features(&Network::start(condition).unwrap())
    });
    let failures = failures.concat();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns a description of each failure.
fn check_features(network: &Network) -> Vec<String> {
    let servers = FEATURES.map(|(name, protocol, route, _)| network.serve(name, protocol, route).unwrap());
    let cluster = features::start_cluster(network, &servers).unwrap();
    let mut failures = thread::scope(|scope| {
        // Nodes always have certificates from the cluster's own CA.
        if network.condition != Condition::SelfSigned {
            scope.spawn(|| check_peers(network));
        }
        concurrently(FEATURES.iter().zip(&servers), |((name, .., run), server)| {
            let failure = run(&Trial { network, cluster: &cluster, server }).err();
            failure.map(|error| format!("{name} with {:?}: {error:#}", network.condition))
        })
    });
    failures.push(network.check_proxy_use().err().map(|error| error.to_string()));
    failures.into_iter().flatten().collect()
}

/// A second node joins, and serves a read that needs both nodes.
fn check_peers(network: &Network) {
    let host = network.add_host("peer", Direct);
    let mut cluster = JoinedCluster::init_on(network.provision().unwrap(), &host, &[], "").0;
    cluster.server_env.extend(network.variables());
    cluster.start_node(1);
    cluster.wait_for_voters(&[1]);
    let second = cluster.add_node();
    cluster.at(&[second], ["secret", "list"]).run().unwrap().success().unwrap();
}

/// The checks mostly wait for the dead name server, so each gets a thread.
fn concurrently<I: Send, O: Send>(items: impl IntoIterator<Item = I>, run: impl Fn(I) -> O + Sync) -> Vec<O> {
    thread::scope(|scope| {
        let run = &run;
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(move || run(item))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}
