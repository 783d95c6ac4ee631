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

#[ignore = "cluster"]
#[tokio::test]
async fn built_in_policies_prevent_privilege_escalation() {
    let cluster = Cluster::start(1).unwrap();
    let add_ca = ["cluster", "client-ca", "add", cluster.variable("CONCLAVE_CA").unwrap()];
    let all_trails = ["audit", "lookup", "--all-accounts"];

    let operator = User::with_policy(&cluster, "operator", "ConclaveOperator");
    operator.run(&["cluster", "status"]).success().unwrap();
    operator.assert_denied(&add_ca, "conclave:SetClientAuthority");
    operator.assert_denied(&["account", "create", "payments"], "conclave:CreateAccount");

    let administrator = User::with_policy(&cluster, "administrator", "AdministratorAccess");
    let account = administrator.run(&["account", "create", "payments", "--output", "json"]).json().unwrap();
    resume_leaves_tenants_alone(&operator, &account).await;
    administrator.assert_denied(&add_ca, "conclave:SetClientAuthority");

    User::with_policy(&cluster, "reader", "ReadOnlyAccess").assert_denied(&all_trails, "conclave:DescribeEvents");
    User::with_policy(&cluster, "auditor", "ConclaveAuditor").run(&all_trails).success().unwrap();

    crate::docs::remedies::follow_as_operator(&cluster);
}

async fn resume_leaves_tenants_alone(operator: &User<'_>, account: &serde_json::Value) {
    let cluster = operator.cluster;
    let field = |name: &str| account[name].as_str().unwrap().to_owned();
    let tenant = User { cluster, key: ["access_key_id", "secret_access_key"].map(field) };
    let json = |user: &User<'_>, line: &str| {
        user.run(&line.split(' ').chain(["-o", "json"]).collect::<Vec<_>>()).json().unwrap()
    };
    let url = format!("http://127.0.0.1:{}", testkit::free_port().unwrap());
    let create =
        cluster.conclave(["rotator", "create", "own", "--lambda-url", &url, "--account", &field("account_id")]);
    let rotator = create.run().unwrap().success().unwrap();
    let secret = serde_json::json!({"Name": "private", "SecretString": "v", "ClientRequestToken": "0".repeat(32)});
    let signed = cluster.signed(1).unwrap().with_key(&tenant.key[0], &tenant.key[1]);
    signed.call("CreateSecret", &secret).await.unwrap().success().unwrap();
    json(&tenant, &format!("secret rotate private --rotator {} --automatically-after-days 30", rotator.trim()));
    let resumed = json(operator, "cluster resume");
    assert!(resumed["withheld"] == 1 && !resumed.to_string().contains("private"), "{resumed}");

    let root = cluster.client().unwrap();
    let skipped = root.try_rotations().await.unwrap().skipped;
    assert_eq!(skipped.len(), 1);
    json(&tenant, "secret cancel-rotate private");
    root.resume_cluster(1, skipped).await.unwrap();
    assert_eq!(json(&tenant, "secret describe private")["RotationEnabled"], false);

    // Updating a rotator needs more privileges than deleting it, which counts even a tenant's secrets.
    let id = field("account_id");
    let update = ["rotator", "update", "own", "--at-once", "3", "--account", &id];
    operator.assert_denied(&update, "conclave:CreateRotator");
    cluster.conclave(update).run().unwrap().success().unwrap();
    let listed = &json(operator, &format!("rotator list --account {id}"))["rotators"][0];
    assert!(listed["at_once"] == 3 && listed["kind"]["lambda_url"] == url && listed["secret_count"] == 0, "{listed}");
    let secret = serde_json::json!({"Name": "second", "SecretString": "v", "ClientRequestToken": "0".repeat(32)});
    signed.call("CreateSecret", &secret).await.unwrap().success().unwrap();
    json(&tenant, &format!("secret rotate second --rotator {} --automatically-after-days 30", rotator.trim()));
    let refused = operator.run(&["rotator", "delete", "own", "--account", &id]);
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert!(refused.stderr.contains("1 secret will stop rotating"), "{refused:?}");
    operator.run(&["rotator", "delete", "own", "--account", &id, "--yes"]).success().unwrap();
}
