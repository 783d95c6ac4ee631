//! Commands on a large folder send a few requests instead of one per secret, also for a caller with only a grant.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::run::{conclave, write};

/// More than one batch of descriptions.
const SECRETS: usize = 520;
const VALUE_BATCHES: usize = SECRETS / 20;

#[ignore = "cluster"]
#[test]
fn large_folders_are_read_in_batches() {
    let cluster = Cluster::start(1).unwrap();
    let values: BTreeMap<_, _> = (0..SECRETS).map(|number| (format!("K{number:03}"), format!("v{number}"))).collect();
    fs::write(cluster.dir().join("values"), json!(values).to_string()).unwrap();
    write(&cluster, "import json values --each --to app/", "");
    let exported = json!(values.iter().map(|(key, value)| (format!("app/{key}"), value)).collect::<BTreeMap<_, _>>());

    let exporter = User::with_grant(&cluster, "exporter");
    assert_eq!(exporter.json("export app/"), exported);
    exporter.expect_events(&[("BatchGetSecretValue", VALUE_BATCHES), ("GetSecretValue", SECRETS)]);

    let lister = User::with_grant(&cluster, "lister");
    let listed = lister.json("secret list app/");
    lister.expect_events(&[("DescribeSecret", 0), ("DescribeSecrets", 2)]);
    assert_eq!(listed["SecretList"].as_array().unwrap().len(), SECRETS);
    assert_eq!(
        listed["SecretList"][7]["VersionIdsToStages"],
        lister.json("secret describe app/K007")["VersionIdsToStages"]
    );

    write(&cluster, "secret put app/K007", "changed");
    let importer = User::with_grant(&cluster, "importer");
    let counts = &importer.json("import json values --each --to app/ --on-conflict skip")["Counts"];
    assert_eq!([&counts["Same"], &counts["Skip"]], [SECRETS - 1, 1]);
    assert_eq!(importer.json("import json values --each --to app/new/ --dry-run")["Counts"]["Create"], SECRETS);
    importer.expect_events(&[
        ("DescribeSecret", 0),
        ("DescribeSecrets", 4),
        ("BatchGetSecretValue", VALUE_BATCHES),
        ("GetSecretValue", SECRETS),
    ]);
    write(&cluster, "secret rollback app/K007", "");

    // Batches are not required, and are not tried if they would be denied.
    let plain = User::with_grant(&cluster, "plain");
    plain.deny("secretsmanager:BatchGetSecretValue", "*");
    assert_eq!(plain.json("export app/"), exported);
    plain.deny("secretsmanager:ListSecrets", "*");
    assert_eq!(plain.json("import json values --each --to app/new/ --dry-run")["Counts"]["Create"], SECRETS);
    plain.expect_events(&[("BatchGetSecretValue", 0), ("DescribeSecrets", 0)]);

    // A secret that a batch cannot deliver is skipped or fails the command, as it does in a small folder.
    write(&cluster, "secret create app/empty --no-value", "");
    let skipped = exporter.command("export app/").run().unwrap();
    assert!(skipped.stderr.contains("skipping app/empty"), "{}", skipped.stderr);
    assert_eq!(serde_json::from_str::<Value>(&skipped.success().unwrap()).unwrap(), exported);
    exporter.deny("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:*:*:secret:app/K300-*");
    let denied = exporter.command("export app/").run().unwrap();
    assert_eq!((denied.code, denied.stdout.as_str()), (Some(1), ""));
    assert!(denied.stderr.contains("cannot read app/K300"), "{}", denied.stderr);
}

struct User<'a> {
    cluster: &'a Cluster,
    name: &'a str,
}

impl<'a> User<'a> {
    fn with_grant(cluster: &'a Cluster, name: &'a str) -> Self {
        write(cluster, &format!("access add-service {name} --out {name}"), "");
        write(cluster, &format!("access grant app/ --to {name} --write"), "");
        Self { cluster, name }
    }

    fn deny(&self, action: &str, resource: &str) {
        let statement = json!({ "Effect": "Deny", "Action": action, "Resource": resource });
        let policy = json!({ "Version": "2012-10-17", "Statement": statement });
        write(self.cluster, &format!("iam put-user-policy {} deny --policy-document {policy}", self.name), "");
    }

    fn command(&self, line: &str) -> Program {
        let settings = fs::read_to_string(self.cluster.dir().join(self.name).join("env")).unwrap();
        let program = conclave(self.cluster, line).envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")]);
        program.envs(settings.lines().filter_map(|line| line.split_once('=')))
    }

    fn json(&self, line: &str) -> Value {
        let output = self.command(line).args(["--output", "json"]).run().unwrap();
        serde_json::from_str(&output.success().unwrap()).unwrap()
    }

    /// Asserts how many audit events of each name the user has caused.
    #[track_caller]
    fn expect_events(&self, expected: &[(&str, usize)]) {
        // Records are written in order, so the others are searchable once this one is.
        self.command("secret random-password").run().unwrap().success().unwrap();
        until("the last audit record", WAIT_TIMEOUT, || Ok((self.count("GetRandomPassword") > 0).then_some(())))
            .unwrap();
        let actual: Vec<_> = expected.iter().map(|(event, _)| (*event, self.count(event))).collect();
        assert_eq!(actual, expected);
    }

    fn count(&self, event: &str) -> usize {
        let line = format!("audit lookup --user {} --event {event} --output json", self.name);
        let printed = conclave(self.cluster, &line).run().unwrap().success().unwrap();
        serde_json::from_str::<Value>(&printed).unwrap()["events"].as_array().unwrap().len()
    }
}
