//! Uses each feature as an operator would. Unless noted, commands are not retried, so the first lookup must succeed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::backends::BUCKET;
use super::network::{DOMAIN, Network};
use super::server::{Protocol, Server};

const ACCOUNT: &str = "123456789012";

/// A feature's server, and a cluster on the same network.
pub(super) struct Trial<'a> {
    pub(super) network: &'a Network,
    pub(super) cluster: &'a Cluster,
    pub(super) server: &'a Server,
}

impl Trial<'_> {
    /// Builds a command whose arguments contain no spaces.
    fn command(&self, line: &str) -> Program {
        self.cluster.conclave(line.split_whitespace()).envs(self.network.variables())
    }

    fn run(&self, line: &str) -> Result<String> {
        self.command(line).run()?.success()
    }

    fn create_secret(&self, value: &serde_json::Value) -> Result<()> {
        let create = self.command(&format!("secret create {}", self.server.label));
        create.stdin(value.to_string()).run()?.success().map(drop)
    }

    fn notify(&self, endpoint: &str) -> Result<()> {
        let name = self.server.label;
        self.run(&format!("alarm subscribe {name} {endpoint}"))?;
        self.run(&format!("alarm put {name} --metric RotationOverdue --treat-missing-data ignore --topic {name}"))?;
        self.run(&format!("alarm set-state {name} ALARM --reason reachable"))?;
        self.server.wait_for("reachable")
    }

    fn check_imported(&self, name: &str) -> Result<()> {
        ensure!(self.run(&format!("secret get {name}"))?.contains("imported"), "{name} has the wrong value");
        Ok(())
    }

    fn rotate(&self, options: &str) -> Result<()> {
        let name = self.server.label;
        let ca = self.network.ca_file();
        self.run(&format!("rotator create {name} --rotator-ca {ca} {options}"))?;
        self.run(&format!("secret rotate {name} --rotator {name} --automatically-after-days 30")).map(drop)
    }
}

/// Starts a node with the settings that name servers.
pub(super) fn start_cluster(network: &Network, servers: &[Server]) -> Result<Cluster> {
    let server = |label| servers.iter().find(|server| server.label == label).context("no such server");
    let hosts = format!("['*.{DOMAIN}']");
    let smtp = server("smtp")?;
    let password = network.file("smtp-password");
    fs::write(&password, "mail")?;
    fs::set_permissions(&password, fs::Permissions::from_mode(0o600))?;
    let ca = network.ca_file();
    let tls = if smtp.uses_starttls { "starttls" } else { "tls" };
    let mail = format!(
        "{{ address = '{}', tls = '{tls}', ca = '{ca}', from = 'conclave@{DOMAIN}', allow_domains = ['{DOMAIN}'], \
         username = 'ann', password_file = '{}' }}",
        smtp.address(),
        password.display()
    );
    let mut settings = network.variables();
    settings.extend([
        ("CONCLAVE_AUDIT_HTTPS", format!("{{ url = '{}', ca = '{ca}' }}", server("collector")?.url())),
        ("CONCLAVE_AUDIT_SYSLOG", format!("{{ address = '{}', ca = '{ca}' }}", server("syslog")?.address())),
        ("CONCLAVE_NOTIFY_ALLOW_HOSTS", hosts),
        ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true".to_owned()),
        ("CONCLAVE_NOTIFY_CA", ca),
        ("CONCLAVE_NOTIFY_SMTP", mail),
    ]);
    let settings: Vec<_> = settings.iter().map(|(name, value)| (*name, value.as_str())).collect();
    Cluster::start_build(network.provision()?.binary(), 1, &settings)
}

pub(super) fn command_line(trial: &Trial<'_>) -> Result<()> {
    trial.server.forward_to(trial.cluster)?;
    let connection = [("CONCLAVE_ENDPOINTS", trial.server.address()), ("CONCLAVE_CA", trial.network.ca_file())];
    trial.command("secret list").envs(connection).run()?.success()?;
    trial.server.wait_for("PRI * HTTP/2.0")
}

pub(super) fn web_identity(trial: &Trial<'_>) -> Result<()> {
    let issuer = trial.server.url();
    let ca = trial.network.ca_file();
    trial.run(&format!("iam oidc-provider create --url {issuer} --client-id app --ca-file {ca}"))?;
    let provider = trial.server.address();
    let trust = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": format!("arn:aws:iam::{ACCOUNT}:oidc-provider/{provider}")},
        "Condition": {"StringEquals": {format!("{provider}:sub"): "pod"}},
    }});
    trial.run(&format!("iam create-role app --assume-role-policy-document {trust}"))?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let file = trial.network.file("token");
    let claims = json!({"iss": issuer, "sub": "pod", "aud": "app", "iat": now, "exp": now + 3_600});
    fs::write(&file, trial.server.backend.signer.sign(&claims))?;
    let options = format!("--role-arn arn:aws:iam::{ACCOUNT}:role/app --role-session-name pod");
    let assume = trial.command(&format!("sts assume-role-with-web-identity {options} --web-identity-token-file"));
    let assume = assume.args([file]);
    // A node waits only nine seconds for a provider's keys, which an overloaded machine can exceed.
    let mut last = String::new();
    let assumed = until("a session", WAIT_TIMEOUT, || {
        let output = assume.run()?;
        last = output.stderr;
        Ok((output.code == Some(0)).then_some(()))
    });
    assumed.context(last)
}

pub(super) fn backup(trial: &Trial<'_>) -> Result<()> {
    trial.create_secret(&json!({"access_key_id": "AKIASTORE", "secret_access_key": "store"}))?;
    let store = format!("--endpoint-url {} --s3-ca {}", trial.server.url(), trial.network.ca_file());
    trial.run(&format!("backup schedule set --every 1h --to s3://{BUCKET}/prod --credentials-secret s3 {store}"))?;
    trial.server.wait_for(&format!("PUT /{BUCKET}/prod/"))
}

pub(super) fn webhook(trial: &Trial<'_>) -> Result<()> {
    trial.notify(&trial.server.url())
}

pub(super) fn email(trial: &Trial<'_>) -> Result<()> {
    trial.notify(&format!("ann@{DOMAIN}"))?;
    // "\0ann\0mail" in Base64 (RFC 4616).
    trial.server.wait_for("AUTH PLAIN AGFubgBtYWls")
}

pub(super) fn audit_sink(trial: &Trial<'_>) -> Result<()> {
    trial.create_secret(&json!({}))?;
    trial.server.wait_for(&format!(":secret:{}-", trial.server.label))
}

pub(super) fn rotation_service(trial: &Trial<'_>) -> Result<()> {
    trial.create_secret(&json!({}))?;
    trial.rotate(&format!("--{}-url {}", trial.server.label, trial.server.url()))?;
    trial.server.wait_for(&format!(":secret:{}-", trial.server.label))
}

/// Passes once the rotator starts to log in. With a CA, it verifies the certificate and the host name first.
pub(super) fn database_rotation(trial: &Trial<'_>) -> Result<()> {
    let Server { label, host, port, protocol, .. } = trial.server;
    let (engine, first_message) =
        if *protocol == Protocol::Mongo { ("mongo", "isMaster") } else { (*label, "billing") };
    trial.create_secret(
        &json!({"engine": engine, "host": host, "port": port, "username": "billing", "password": "p"}),
    )?;
    trial.rotate(&format!("--builtin {label} --allow-host {host} --allow-user billing"))?;
    trial.server.wait_for(first_message)
}

pub(super) fn import_vault(trial: &Trial<'_>) -> Result<()> {
    let import = trial.command(&format!("import vault --yes --address {}", trial.server.url()));
    import.envs([("VAULT_TOKEN", "token"), ("VAULT_CACERT", &trial.network.ca_file())]).run()?.success()?;
    trial.check_imported("from-vault")
}

pub(super) fn import_aws(trial: &Trial<'_>) -> Result<()> {
    let url = trial.server.url();
    let ca = trial.network.ca_file();
    let config = trial.network.file("aws-config");
    fs::write(&config, "[profile source]\nregion = us-east-1\naws_access_key_id = AKIA\naws_secret_access_key = a\n")?;
    let import =
        trial.command(&format!("import aws --yes --no-policies --profile source --address {url} --source-ca {ca}"));
    import.envs([("AWS_CONFIG_FILE", config)]).run()?.success()?;
    trial.check_imported("from-aws")
}
