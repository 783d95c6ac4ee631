//! Runs the migration guide against a real Vault, with a second cluster in place of AWS.

use std::fs;

use testkit::{Cluster, VaultServer, tool};

use super::overrides::MIGRATION;
use super::run_pages;

#[ignore = "cluster, python, vault, jq, contract"]
#[tokio::test]
async fn guide_examples_run() {
    let cluster = Cluster::start(1).unwrap();
    let aws = Cluster::start(1).unwrap();
    let vault = VaultServer::start().await.unwrap();
    aws.conclave(["secret", "create", "orders/db"]).stdin("hunter2").run().unwrap().success().unwrap();
    let profile = [
        ("aws_access_key_id", "AWS_ACCESS_KEY_ID"),
        ("aws_secret_access_key", "AWS_SECRET_ACCESS_KEY"),
        ("region", "AWS_REGION"),
        ("endpoint_url", "AWS_ENDPOINT_URL"),
        ("ca_bundle", "CONCLAVE_CA"),
    ];
    let profile = profile.map(|(key, variable)| format!("{key} = {}\n", aws.variable(variable).unwrap())).concat();
    let config = cluster.dir().join("aws-config");
    fs::write(&config, format!("[profile production]\n{profile}")).unwrap();

    let vault_variables = vault.environment().map(|(name, value)| format!("{name}={value}")).join(" ");
    let setup = format!(
        ". {}/env; export {vault_variables} AWS_CONFIG_FILE={}; vault() {{ {} \"$@\"; }}",
        cluster.dir().display(),
        config.display(),
        tool("vault").unwrap().display(),
    );
    run_pages(MIGRATION, |command| format!("{setup}\n{command}"));
}
