//! A client CA of someone else, with a certificate for root's URI.

use std::fs;
use std::time::SystemTime;

use net::ClientIdentity;
use net::pki::{CertificateAndKey, CertificateAuthority};
use proto::cluster::v1::StatusRequest;
use proto::cluster::v1::cluster_client::ClusterClient;
use rustix::process::Signal;
use testkit::Cluster;

pub(crate) struct ClientCa {
    /// The path of the CA's certificate.
    pub(crate) file: String,
    issued: CertificateAndKey,
}

impl ClientCa {
    pub(crate) fn create(cluster: &Cluster, name: &str) -> Self {
        let root = fs::read_to_string(cluster.variable("CONCLAVE_CERT").unwrap()).unwrap();
        let ca = CertificateAuthority::create(name, SystemTime::now()).unwrap();
        let issued = ca.issue_client(ClientIdentity::from_pem(&root).unwrap().uri(), name, SystemTime::now()).unwrap();
        let file = format!("{}/{name}.pem", cluster.dir().display());
        fs::write(&file, ca.to_pem().0).unwrap();
        Self { file, issued }
    }

    /// Writes the certificate and its key beside the CA, and returns the variables that name them.
    pub(crate) fn write_identity(&self) -> [(&'static str, String); 2] {
        let [certificate, key] = ["crt", "key"].map(|extension| format!("{}.{extension}", self.file));
        fs::write(&certificate, &self.issued.certificate).unwrap();
        fs::write(&key, self.issued.key.expose_secret()).unwrap();
        [("CONCLAVE_CERT", certificate), ("CONCLAVE_KEY", key)]
    }

    /// Appends the CA to a node's own file, and makes the node reload it.
    pub(crate) fn append_on(&self, cluster: &Cluster, id: u64) {
        let path = cluster.dir().join(format!("nodes/{id}/tls/client-ca.pem"));
        fs::write(&path, [fs::read(&path).unwrap(), fs::read(&self.file).unwrap()].concat()).unwrap();
        testkit::process::signal(cluster.node(id).unwrap().pid, Signal::HUP);
    }

    /// Makes one attempt, whereas the command line would retry a rejection for seconds. Needs a multi-threaded runtime.
    pub(crate) fn gives_root_on(&self, cluster: &Cluster, id: u64) -> bool {
        let ca = fs::read_to_string(cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
        let tls = net::tls::client_config(&ca, Some((&self.issued.certificate, &self.issued.key))).unwrap();
        let channel = net::connect::client_channel(&cluster.node(id).unwrap().client_addr, tls).unwrap();
        let mut client = ClusterClient::new(channel);
        let status = client.status(StatusRequest {});
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(status)).is_ok()
    }
}
