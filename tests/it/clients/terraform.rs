//! Runs unmodified Terraform and its AWS provider against a cluster.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use serde_json::json;
use testkit::provision::source_root;
use testkit::{Cluster, Program, SignedClient, WAIT_TIMEOUT, tool, until};

/// The variable that points Terraform to running providers. A provider prints the value to use once it is listening.
const PROVIDERS_VARIABLE: &str = "TF_REATTACH_PROVIDERS";

/// The receivers that the configuration subscribes to its topics. The alarms have their actions disabled, so nothing is
/// sent to these receivers.
const WEBHOOK: &str = "https://localhost:9/alarms";
const RECEIVERS: [(&str, &str); 3] = [
    ("CONCLAVE_NOTIFY_ALLOW_HOSTS", "['localhost']"),
    ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true"),
    (
        "CONCLAVE_NOTIFY_SMTP",
        r#"{address = "127.0.0.1:9", from = "conclave@example.com", allow_domains = ["example.com"]}"#,
    ),
];

/// The AWS provider, started once in debug mode. Otherwise Terraform would read the gigabyte-sized binary and start it
/// several times per command.
struct Provider(Child);

impl Drop for Provider {
    fn drop(&mut self) {
        let _gone = self.0.kill();
        let _reaped = self.0.wait();
    }
}

struct Terraform<'a> {
    cluster: &'a Cluster,
    directory: PathBuf,
    work: tempfile::TempDir,
    /// The value of [`PROVIDERS_VARIABLE`], once the provider is running.
    providers: String,
    provider: Option<Provider>,
}

impl<'a> Terraform<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let directory = tool("terraform").unwrap();
        let work = tempfile::tempdir().unwrap();
        for file in ["main.tf", "alarms.tf"] {
            fs::copy(source_root().join("tests/clients/terraform").join(file), work.path().join(file)).unwrap();
        }
        let mut terraform = Self { cluster, directory, work, providers: String::new(), provider: None };
        terraform.start_provider();
        let plugins = format!("-plugin-dir={}", terraform.directory.join("plugins").display());
        terraform.program("init", "").args([plugins]).run().unwrap().success().unwrap();
        terraform
    }

    fn start_provider(&mut self) {
        // The nested directories are the registry, the provider, its version and the platform.
        let mut path = self.directory.join("plugins");
        while path.is_dir() {
            path = fs::read_dir(&path).unwrap().next().unwrap().unwrap().path();
        }
        let output = self.work.path().join("provider.log");
        let log = File::create(&output).unwrap();
        let mut command = self.with_environment(path).args(["-debug"]).command();
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let provider = self.provider.insert(Provider(command.spawn().unwrap()));
        self.providers = until("the provider to listen", WAIT_TIMEOUT, || {
            let printed = fs::read_to_string(&output)?;
            anyhow::ensure!(provider.0.try_wait()?.is_none(), "the provider exited: {printed}");
            let variable = printed.lines().find_map(|line| line.trim().strip_prefix(PROVIDERS_VARIABLE));
            Ok(variable.and_then(|value| Some(value.strip_prefix("='")?.strip_suffix('\'')?.to_owned())))
        })
        .unwrap();
    }

    fn with_environment(&self, path: PathBuf) -> Program {
        // The CA is specified only in the Terraform configuration. `AWS_ENDPOINT_URL` stays set, so that requests for a
        // service missing from `endpoints` cannot reach AWS.
        let program = self.cluster.program(path).envs([("AWS_CA_BUNDLE", "")]);
        // Each command loads the provider's whole schema, and would otherwise spend most of its time in garbage
        // collection.
        program.envs([("GOGC", "400")]).in_directory(self.work.path())
    }

    fn program(&self, command: &str, password: &str) -> Program {
        let variable = |name| self.cluster.variable(name).unwrap();
        self.with_environment(self.directory.join("bin/terraform"))
            .envs([("CHECKPOINT_DISABLE", "1"), (PROVIDERS_VARIABLE, self.providers.as_str())])
            .envs([("TF_VAR_ca", variable("CONCLAVE_CA")), ("TF_VAR_endpoint", variable("AWS_ENDPOINT_URL"))])
            .envs([("TF_VAR_password", password), ("TF_VAR_webhook", WEBHOOK)])
            .args([command, "-no-color"])
    }

    /// Runs a mutating command and returns its output, which starts with the plan.
    fn run(&self, command: &str, password: &str, arguments: &[&str]) -> String {
        self.program(command, password).args(["-auto-approve"]).args(arguments).run().unwrap().success().unwrap()
    }

    /// Asserts that Terraform plans no changes.
    fn assert_no_changes(&self, password: &str) {
        let planned = self.program("plan", password).args(["-detailed-exitcode"]).run().unwrap();
        assert_eq!(planned.code, Some(0), "{}{}", planned.stdout, planned.stderr);
    }
}

#[ignore = "cluster, terraform, slow, retry, on-change=terraform"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_applies_updates_and_destroys() {
    let cluster = Cluster::start_with(3, &RECEIVERS).unwrap();
    let ids = cluster.ids().unwrap();
    let here = cluster.signed(ids[1]).unwrap();
    let other_region = here.in_region("us-west-2");
    let terraform = Terraform::new(&cluster);

    terraform.run("apply", "first", &[]);
    let updated = terraform.run("apply", "a longer password", &["-replace=aws_iam_user.anna"]);
    for resource in [
        "aws_sns_topic.security",
        "aws_sns_topic_policy.on_call",
        "aws_sns_topic_subscription.mail",
        "aws_sns_topic_subscription.webhook",
        "aws_cloudwatch_log_metric_filter.denied",
        "aws_cloudwatch_metric_alarm.denied",
        "aws_cloudwatch_composite_alarm.page",
    ] {
        assert!(updated.contains(&format!("{resource} will be updated in-place")), "{resource}: {updated}");
    }
    cluster.conclave(["secret", "update", "terraform/db", "--expires", "10d"]).run().unwrap().success().unwrap();
    // The policies still refer to the deleted user by unique ID. Terraform detects the drift and reapplies them.
    let applied = terraform.run("apply", "a longer password", &[]);
    for policy in ["aws_iam_role.app", "aws_kms_key.app", "aws_secretsmanager_secret_policy.db"] {
        assert!(applied.contains(&format!("{policy} will be updated in-place")), "{policy}: {applied}");
    }
    terraform.assert_no_changes("a longer password");
    let expiring = cluster.conclave(["secret", "list", "--expiring", "30d"]).run().unwrap().success().unwrap();
    assert!(expiring.starts_with("terraform/db"), "Terraform removed the expiry date");
    let output = terraform.program("output", "").args(["-json", "public_key"]).run().unwrap().json().unwrap();
    let export = cluster.conclave(["key", "public-key", output["arn"].as_str().unwrap()]);
    assert_eq!(output["public_key_pem"], export.run().unwrap().success().unwrap());
    assert!(output["customer_master_key_spec"] == "ECC_NIST_P256" && output["key_usage"] == "SIGN_VERIFY", "{output}");
    assert_eq!(output["signing_algorithms"], json!(["ECDSA_SHA_256"]));
    for node in [&here, &other_region] {
        let value = json!({"password": "a longer password", "user": "app"}).to_string();
        assert_eq!(read(node).await, Some(value));
    }
    terraform.run("destroy", "", &[]);
    assert_eq!((read(&here).await, read(&other_region).await), (None, None));
}

/// Returns the value of the plan's secret, or `None` if it does not exist.
async fn read(node: &SignedClient) -> Option<String> {
    let response = node.call("GetSecretValue", &json!({"SecretId": "terraform/db"})).await.unwrap();
    let json = response.json().unwrap();
    if !response.status.is_success() {
        assert_eq!(response.error_code(), "ResourceNotFoundException");
        return None;
    }
    json["SecretString"].as_str().map(str::to_owned)
}
