//! The login that the manual gives to operators.

use std::path::Path;

use testkit::{Cluster, Program};

use super::health::succeed;

/// Creates an operator, and logs in at `endpoints`. Returns `conclave` with none of root's variables.
pub(crate) fn log_in_as_operator(cluster: &Cluster, home: &Path, endpoints: &str) -> Program {
    let created = cluster.conclave(["access", "add-person", "olga", "--operator", "-o", "json"]).run().unwrap();
    let passwords = format!("{}\ncorrect horse battery\n", created.json().unwrap()["password"].as_str().unwrap());
    let conclave = Program::new(cluster.provision().binary(), home);
    let login = conclave.clone().args(["login", "--cluster", "prod", "--user", "olga", "--endpoints", endpoints]);
    succeed(login.args(["--ca", cluster.variable("CONCLAVE_CA").unwrap()]).stdin(passwords));
    conclave
}
