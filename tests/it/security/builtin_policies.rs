//! Built-in policies on a running cluster, through the command line.

use testkit::{Cluster, ProcessOutput};

/// A user who signs requests with an access key.
pub(crate) struct User<'a> {
    cluster: &'a Cluster,
    key: [String; 2],
}

impl<'a> User<'a> {
    /// Creates a user with a built-in policy.
    pub(crate) fn with_policy(cluster: &'a Cluster, name: &str, policy: &str) -> Self {
        let iam = |command: &str| cluster.conclave(["iam", command, "--user-name", name]);
        iam("create-user").run().unwrap().success().unwrap();
        let arn = format!("arn:aws:iam::aws:policy/{policy}");
        iam("attach-user-policy").args(["--policy-arn", &arn]).run().unwrap().success().unwrap();
        let key = iam("create-access-key").run().unwrap().json().unwrap();
        let key = ["AccessKeyId", "SecretAccessKey"].map(|field| key["AccessKey"][field].as_str().unwrap().to_owned());
        Self { cluster, key }
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> ProcessOutput {
        let [id, secret] = &self.key;
        let key = [("AWS_ACCESS_KEY_ID", id.as_str()), ("AWS_SECRET_ACCESS_KEY", secret.as_str())];
        let no_certificate = [("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")];
        self.cluster.conclave(arguments).envs(key).envs(no_certificate).run().unwrap()
    }

    #[track_caller]
    pub(crate) fn assert_denied(&self, arguments: &[&str], action: &str) {
        let done = self.run(arguments);
        let denial = format!("not authorized to perform: {action}");
        assert!(done.code == Some(1) && done.stderr.contains(&denial), "{arguments:?}: {done:?}");
    }
}

#[ignore = "needs `cargo xtask test`"]
#[test]
fn built_in_policies_prevent_privilege_escalation() {
    let cluster = Cluster::start(1).unwrap();
    let add_ca = ["cluster", "client-ca", "add", cluster.variable("CONCLAVE_CA").unwrap()];
    let all_trails = ["audit", "lookup", "--all-accounts"];

    let operator = User::with_policy(&cluster, "operator", "ConclaveOperator");
    operator.run(&["cluster", "status"]).success().unwrap();
    operator.assert_denied(&add_ca, "conclave:SetClientAuthority");
    operator.assert_denied(&["account", "create", "payments"], "conclave:CreateAccount");

    let administrator = User::with_policy(&cluster, "administrator", "AdministratorAccess");
    administrator.run(&["account", "create", "payments"]).success().unwrap();
    administrator.assert_denied(&add_ca, "conclave:SetClientAuthority");

    User::with_policy(&cluster, "reader", "ReadOnlyAccess").assert_denied(&all_trails, "conclave:DescribeEvents");
    User::with_policy(&cluster, "auditor", "ConclaveAuditor").run(&all_trails).success().unwrap();
}
