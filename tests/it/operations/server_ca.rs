//! OpenSSL, rustls and Go accept the nodes at every stage of a server CA rotation if they have the file that the manual
//! prescribes, and reject them right after the drop if they do not.

use std::fs;
use std::path::{Path, PathBuf};

use net::connect::client_channel;
use net::tls::client_config;
use testkit::provision::source_root;
use testkit::{Cluster, Program, WAIT_TIMEOUT, http_get, tool, until, until_async};

use crate::support::health::succeed;

struct Clients<'a> {
    cluster: &'a Cluster,
    go: PathBuf,
}

impl<'a> Clients<'a> {
    fn build(cluster: &'a Cluster) -> Self {
        let go = cluster.dir().join("handshake");
        let build = Program::new(tool("go").unwrap(), cluster.dir()).args(["build", "-o"]);
        succeed(build.args([&go, &source_root().join("tests/clients/go/handshake.go")]));
        Self { cluster, go }
    }

    /// Copies `client-ca.pem` and `server-ca.pem` as they are now.
    fn distribute(&self, stage: &str) -> [PathBuf; 2] {
        ["client-ca.pem", "server-ca.pem"].map(|name| {
            let copy = self.cluster.dir().join(format!("{stage}-{name}"));
            fs::copy(self.cluster.dir().join("operator").join(name), &copy).unwrap();
            copy
        })
    }

    /// Returns whether OpenSSL, rustls and Go accept node 1.
    async fn verdicts(&self, ca: &Path) -> [bool; 3] {
        let address = self.cluster.node(1).unwrap().client_addr;
        let accepts = |program: Program| program.args([ca]).stdin("").run().unwrap().code == Some(0);
        let openssl = Program::new(tool("openssl").unwrap(), self.cluster.dir());
        let tls = client_config(&fs::read_to_string(ca).unwrap(), None).unwrap();
        [
            accepts(openssl.args(["s_client", "-verify_return_error", "-connect", &address, "-CAfile"])),
            http_get(client_channel(&address, tls).unwrap(), "/healthz").await.is_ok(),
            accepts(Program::new(self.go.clone(), self.cluster.dir()).args([&address])),
        ]
    }

    async fn assert_accept(&self, files: &[PathBuf], when: &str) {
        for file in files {
            assert_eq!(self.verdicts(file).await, [true; 3], "{} {when}", file.display());
        }
    }

    async fn wait_for_rejection(&self, file: &Path) {
        let is_rejected = async || Ok((self.verdicts(file).await == [false; 3]).then_some(()));
        until_async("an outdated file to fail", WAIT_TIMEOUT, is_rejected).await.unwrap();
    }
}

#[ignore = "cluster, go, openssl"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_forgotten_clients_fail() {
    let cluster = Cluster::start(3).unwrap();
    let clients = Clients::build(&cluster);
    let rotate = cluster.conclave(["cluster", "authority", "rotate", "server"]);
    let finish = rotate.clone().args(["--drop"]);
    for number in [2, 3] {
        let forgotten = clients.distribute("forgotten");
        until("the new CA", WAIT_TIMEOUT, || Ok(rotate.run()?.success().ok())).unwrap();
        let prepared = clients.distribute("prepared");
        clients.assert_accept(&forgotten, "before the switch").await;
        clients.assert_accept(&prepared, "before the switch").await;

        // A stopped node holds the rotation between the switch and the drop.
        cluster.kill_9(&[3]).unwrap();
        let switched = format!("uses server CA {number}");
        until("the switch", WAIT_TIMEOUT, || Ok(finish.run()?.stderr.contains(&switched).then_some(()))).unwrap();
        clients.assert_accept(&prepared, "after the switch").await;
        clients.assert_accept(&clients.distribute("switched"), "after the switch").await;

        cluster.restart(3).unwrap();
        until("the drop", WAIT_TIMEOUT, || Ok(finish.run()?.stdout.contains("distribute").then_some(()))).unwrap();
        clients.wait_for_rejection(&forgotten[1]).await;
        if number == 2 {
            clients.assert_accept(&forgotten[..1], "through the client CA's cross-signature").await;
        } else {
            clients.wait_for_rejection(&forgotten[0]).await;
        }
        clients.assert_accept(&prepared, "after the drop").await;
        clients.assert_accept(&clients.distribute("final"), "after the drop").await;
    }
}
