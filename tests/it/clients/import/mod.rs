//! Tests `conclave import`: every secret in the source is imported exactly once, or the report says why not.

mod aws;
mod environments;
mod files;
mod vault;

use serde_json::{Value, json};
use testkit::{Cluster, Program};

use super::run::{conclave, write};

/// The result of an import with `--output json`.
struct Imported {
    code: Option<i32>,
    report: Value,
    /// Everything that the command printed.
    output: String,
}

impl Imported {
    fn run(program: &Program) -> Self {
        let ended = program.clone().args(["--output", "json"]).run().unwrap();
        let report = serde_json::from_str(&ended.stdout).unwrap_or_default();
        Self { code: ended.code, report, output: ended.stdout + &ended.stderr }
    }

    /// Asserts the exit code, and the number of created, updated, unchanged, skipped and failed secrets.
    #[track_caller]
    fn expect(self, code: i32, counts: [usize; 5]) -> Self {
        let actual = ["Create", "Update", "Same", "Skip", "Fail"].map(|action| self.report["Counts"][action].clone());
        assert_eq!((self.code, actual), (Some(code), counts.map(Value::from)), "{}", self.output);
        self
    }

    /// Asserts a secret's action, and that its reason or warnings contain `text`.
    #[track_caller]
    fn reports(&self, source: &str, action: &str, text: &str) {
        let found = self.report["Secrets"].as_array().unwrap().iter().find(|secret| secret["Source"] == source);
        let found = found.unwrap_or_else(|| panic!("{source} is missing: {}", self.output));
        let explanation = format!("{} {}", found["Reason"], found["Warnings"]);
        assert!(found["Action"] == action && explanation.contains(text), "{found}");
    }

    /// Asserts that the import failed as a whole.
    #[track_caller]
    fn fails(self, code: i32, text: &str) {
        assert!(self.code == Some(code) && self.report.is_null() && self.output.contains(text), "{}", self.output);
    }
}

fn get(cluster: &Cluster, arguments: &str) -> String {
    let value = conclave(cluster, &format!("secret get {arguments}")).run().unwrap().success().unwrap();
    value.strip_suffix('\n').unwrap_or(&value).to_owned()
}

/// Creates a user who may only perform `actions` on the matching secrets. Returns the ID and secret of its access key.
async fn user(cluster: &Cluster, name: &str, actions: &[&str], secrets: &str) -> [String; 2] {
    let actions: Vec<String> = actions.iter().map(|action| format!("secretsmanager:{action}")).collect();
    let resource = if secrets == "*" { "*".to_owned() } else { format!("arn:aws:secretsmanager:*:*:secret:{secrets}") };
    let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": resource });
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
    let root = cluster.signed(cluster.ids().unwrap()[0]).unwrap().for_iam();
    let named = ("UserName", name);
    root.iam("CreateUser", &[named]).await.unwrap().success().unwrap();
    let inline = [named, ("PolicyName", "import"), ("PolicyDocument", policy.as_str())];
    root.iam("PutUserPolicy", &inline).await.unwrap().success().unwrap();
    let key = root.iam("CreateAccessKey", &[named]).await.unwrap().success().unwrap();
    ["AccessKeyId", "SecretAccessKey"].map(|field| key.element(field).unwrap().to_owned())
}

fn signed_in(program: Program, [id, secret]: &[String; 2]) -> Program {
    let certificate = [("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")];
    program.envs(certificate).envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)])
}
