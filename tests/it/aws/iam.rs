//! Tests IAM with unmodified AWS clients, gRPC and the Conclave CLI.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{AwsCli, Cluster};

const READ: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow",
    "Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:us-east-1:*:secret:billing-??????"}}"#;

/// Runs an IAM operation with the AWS CLI.
fn aws(cli: &AwsCli, arguments: &[&str]) -> Value {
    let printed = cli.run(&[&["iam"], arguments].concat(), &[]).unwrap().success().unwrap();
    if printed.trim().is_empty() { Value::Null } else { serde_json::from_str(&printed).unwrap() }
}

fn aws_error(cli: &AwsCli, arguments: &[&str]) -> String {
    let done = cli.run(&[&["iam"], arguments].concat(), &[]).unwrap();
    assert_ne!(done.code, Some(0), "{arguments:?}");
    done.stderr
}

#[ignore = "cluster, python"]
#[test]
fn aws_cli_manages_users_and_policies() {
    let cluster = Cluster::start(3).unwrap();
    let secret = ["secretsmanager", "create-secret", "--name", "billing", "--secret-string", "hunter2"];
    let cli = AwsCli::start(&cluster).unwrap();
    cli.run(&secret, &[]).unwrap().success().unwrap();

    let user = aws(&cli, &["create-user", "--user-name", "anna", "--path", "/team/", "--tags", "Key=team,Value=a+b"]);
    let arn = user["User"]["Arn"].as_str().unwrap().to_owned();
    assert!(arn.ends_with(":user/team/anna"), "{arn}");
    let shown = aws(&cli, &["get-user", "--user-name", "anna"]);
    assert_eq!(shown["User"]["Tags"], json!([{"Key": "team", "Value": "a+b"}]));
    assert_eq!(shown["User"]["UserId"], user["User"]["UserId"]);

    let key = aws(&cli, &["create-access-key", "--user-name", "anna"]);
    let id = text(&key["AccessKey"]["AccessKeyId"]);
    let secret = text(&key["AccessKey"]["SecretAccessKey"]);
    let own = [("AWS_ACCESS_KEY_ID", id.as_str()), ("AWS_SECRET_ACCESS_KEY", secret.as_str())];
    let read = ["secretsmanager", "get-secret-value", "--secret-id", "billing"];
    let denied = cli.run(&read, &own).unwrap();
    let sentence = format!(
        "(AccessDeniedException) when calling the GetSecretValue operation: User: {arn} is not authorized to perform: \
         secretsmanager:GetSecretValue on resource: billing because no identity-based policy allows the \
         secretsmanager:GetSecretValue action"
    );
    assert!(denied.stderr.contains(&sentence), "{}", denied.stderr);

    aws(&cli, &["put-user-policy", "--user-name", "anna", "--policy-name", "read", "--policy-document", READ]);
    let value = cli.run(&read, &own).unwrap().json().unwrap();
    assert_eq!(value["SecretString"], "hunter2");
    let kept = aws(&cli, &["get-user-policy", "--user-name", "anna", "--policy-name", "read"]);
    assert_eq!(kept["PolicyDocument"], serde_json::from_str::<Value>(READ).unwrap());

    // Permission to read secrets does not allow creating users.
    let denied = cli.run(&["iam", "create-user", "--user-name", "bert"], &own).unwrap();
    assert!(
        denied.stderr.contains("(AccessDenied) when calling the CreateUser operation: User: ")
            && denied.stderr.contains("is not authorized to perform: iam:CreateUser on resource: user bert because"),
        "{}",
        denied.stderr
    );

    aws(&cli, &["delete-user-policy", "--user-name", "anna", "--policy-name", "read"]);
    for node in cluster.nodes().unwrap() {
        let endpoint = format!("https://{}", node.client_addr);
        let endpoints = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"].map(|name| (name, endpoint.as_str()));
        let denied = cli.run(&read, &[&own[..], &endpoints[..]].concat()).unwrap();
        assert!(denied.stderr.contains(&sentence), "at node {}: {}", node.id, denied.stderr);
    }

    let conflict = aws_error(&cli, &["delete-user", "--user-name", "anna"]);
    assert!(
        conflict.contains("(DeleteConflict) when calling the DeleteUser operation: Cannot delete entity, must delete access keys first."),
        "{conflict}"
    );
    let exists = aws_error(&cli, &["create-user", "--user-name", "Anna"]);
    assert!(exists.contains("(EntityAlreadyExists)"), "{exists}");
    aws(&cli, &["delete-access-key", "--user-name", "anna", "--access-key-id", &id]);
    aws(&cli, &["delete-user", "--user-name", "anna"]);
    let gone = aws_error(&cli, &["get-user", "--user-name", "anna"]);
    assert!(gone.contains("(NoSuchEntity)") && gone.contains("The user with name anna cannot be found."), "{gone}");
    let unknown = cli.run(&read, &own).unwrap();
    assert!(unknown.stderr.contains("(UnrecognizedClientException)"), "{}", unknown.stderr);
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

#[ignore = "cluster, python"]
#[test]
fn boto3_manages_every_identity_kind() {
    let cluster = Cluster::start(1).unwrap();
    let script = source_root().join("tests/clients/python/iam.py").display().to_string();
    let printed = cluster.python(&[&script]).unwrap().run().unwrap().success().unwrap();
    assert_eq!(printed.lines().last(), Some("done"), "{printed}");
}

#[ignore = "cluster"]
#[test]
fn conclave_cli_manages_identities() {
    let cluster = Cluster::start(1).unwrap();
    let iam = |arguments: &[&str]| {
        let program = cluster.conclave([&["--output", "json", "iam"], arguments].concat());
        program.run().unwrap().json().unwrap()
    };
    let document = cluster.dir().join("read.json");
    fs::write(&document, READ).unwrap();
    let document = format!("file://{}", document.display());

    let user = iam(&["create-user", "--user-name", "anna", "--tag", "team=a"]);
    assert_eq!(user["User"]["Tags"], json!([{"Key": "team", "Value": "a"}]));
    iam(&["put-user-policy", "--user-name", "anna", "--policy-name", "read", "--policy-document", &document]);
    let kept = iam(&["get-user-policy", "--user-name", "anna", "--policy-name", "read"]);
    assert_eq!(kept["PolicyDocument"], serde_json::from_str::<Value>(READ).unwrap());
    let key = iam(&["create-access-key", "--user-name", "anna"]);
    assert_eq!(text(&key["SecretAccessKey"]).len(), 40);
    let keys = iam(&["list-access-keys", "--user-name", "anna"]);
    assert_eq!(keys["AccessKeyMetadata"][0]["AccessKeyId"], key["AccessKey"]["AccessKeyId"]);
    let root = iam(&["get-user"]);
    assert!(text(&root["User"]["Arn"]).ends_with(":root"));
    let decided = iam(&[
        "simulate-principal-policy",
        "--policy-source-arn",
        user["User"]["Arn"].as_str().unwrap(),
        "--action-name",
        "secretsmanager:GetSecretValue",
        "--resource-arn",
        "arn:aws:secretsmanager:us-east-1:000000000000:secret:billing-a1B2c3",
    ]);
    assert_eq!(decided["EvaluationResults"][0]["EvalDecision"], "allowed");

    let missing = cluster.conclave(["iam", "get-user", "--user-name", "bert"]).run().unwrap();
    assert!(missing.code != Some(0) && missing.stderr.contains("NoSuchEntity"), "{}", missing.stderr);
}

/// Covers the lifecycle of a service's client certificate, from issuance to revocation.
#[ignore = "cluster"]
#[test]
fn certificate_gets_only_its_bound_role() {
    const TRUST: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"*"},
        "Action":"sts:AssumeRole"}}"#;
    const URI: &str = "spiffe://corp/billing";
    let cluster = Cluster::start(3).unwrap();
    let json = |arguments: &[&str]| {
        cluster.conclave([&["--output", "json"], arguments].concat()).run().unwrap().json().unwrap()
    };
    let named = ["--role-name", "billing"];
    cluster.conclave(["secret", "create", "billing"]).stdin("hunter2").run().unwrap().success().unwrap();
    json(&[&["iam", "create-role", "--assume-role-policy-document", TRUST], &named[..]].concat());
    json(&[&["iam", "put-role-policy", "--policy-name", "read", "--policy-document", READ], &named[..]].concat());

    let operator = cluster.dir().join("operator");
    let own = cluster.dir().join("billing");
    let operator = operator.to_str().unwrap();
    let own = own.to_str().unwrap();
    json(&["operator", "issue-client", "--dir", operator, "--uri", URI, "--out", own]);
    let as_billing = |address: &str, arguments: &[&str]| {
        let certificate =
            [("CONCLAVE_CERT", format!("{own}/client.pem")), ("CONCLAVE_KEY", format!("{own}/client.key"))];
        let program = cluster.conclave(arguments).envs(certificate).envs([("CONCLAVE_ENDPOINTS", address)]);
        program.run().unwrap()
    };
    let nodes = cluster.nodes().unwrap();
    let everywhere_unknown = || {
        for node in &nodes {
            let unknown = as_billing(&node.client_addr, &["secret", "get", "billing"]);
            assert!(unknown.code == Some(1) && unknown.stderr.contains("UnrecognizedClient"), "{}", unknown.stderr);
        }
    };
    everywhere_unknown();
    let bound = json(
        &[&["iam", "bind-certificate", "--certificate-uri", URI, "--role-session-name", "pod-1"], &named[..]].concat(),
    );
    let arn = bound["Binding"]["PrincipalArn"].as_str().unwrap();
    assert!(arn.ends_with(":assumed-role/billing/pod-1"), "{bound}");
    for node in &nodes {
        assert_eq!(as_billing(&node.client_addr, &["secret", "get", "billing"]).success().unwrap().trim(), "hunter2");
        let denied = as_billing(&node.client_addr, &["secret", "delete", "billing"]);
        assert!(denied.stderr.contains(&format!("{arn} is not authorized to perform")), "{}", denied.stderr);
    }

    // `policy explain` reports the same decision.
    let explain = |action: &str| {
        let args = ["policy", "explain", "--principal", arn, "--resource", "billing", "--action", action];
        cluster.conclave(args).run().unwrap().success().unwrap()
    };
    let output = explain("secretsmanager:GetSecretValue");
    assert!(output.starts_with("allowed") && output.contains("decided by statement 1"), "{output}");
    let output = explain("secretsmanager:DeleteSecret");
    assert!(
        output.starts_with("denied because no identity-based policy allows") && output.contains("needed: "),
        "{output}"
    );
    let lint = |document: &str| cluster.conclave(["policy", "lint"]).stdin(document).run().unwrap();
    assert_eq!(lint(READ).code, Some(0));
    let found = lint(&READ.replace("GetSecretValue", "GetSecretValues"));
    assert!(found.code == Some(1) && found.stdout.contains("line "), "{found:?}");

    let listed = json(&["iam", "list-certificate-bindings"]);
    assert_eq!(listed["Bindings"].as_array().unwrap().len(), 2, "{listed}");
    json(&["iam", "unbind-certificate", "--certificate-uri", URI]);
    everywhere_unknown();
}

/// Returns a node's log lines about administrators, in order, without the parts that vary between runs.
fn administrator_log_lines(log: &Path) -> Vec<String> {
    let text = fs::read_to_string(log).unwrap();
    text.lines().filter(|line| line.contains("administration operation=")).map(str::to_owned).collect()
}

#[ignore = "cluster"]
#[test]
fn only_administrator_changes_are_logged() {
    const ADMIN: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
    const URI: &str = "spiffe://corp/billing";
    const ALL: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"conclave:*","Resource":"*"}}"#;
    let cluster = Cluster::start(1).unwrap();
    let log = cluster.nodes().unwrap().remove(0).log;
    let conclave = |line: &str| {
        let arguments = line.split(' ').map(|word| match word {
            "ALL" => ALL,
            "READ" => READ,
            word => word,
        });
        cluster.conclave(arguments).run().unwrap().success().unwrap();
    };
    cluster.conclave(["secret", "create", "hidden-name"]).stdin("hunter2").run().unwrap().success().unwrap();
    conclave("iam create-user --user-name anna");
    conclave("iam create-group --group-name operators");
    conclave("iam put-user-policy --user-name anna --policy-name read --policy-document READ");
    conclave("iam create-access-key --user-name anna");
    assert_eq!(administrator_log_lines(&log), Vec::<String>::new());

    let attach = format!("iam attach-user-policy --user-name anna --policy-arn {ADMIN}");
    let detach = attach.replace("attach", "detach");
    let bind = format!("iam bind-certificate --user-name anna --certificate-uri {URI}");
    let unbind = format!("iam unbind-certificate --certificate-uri {URI}");
    for (line, operation, subject) in [
        ("iam create-access-key", "iam:CreateAccessKey", ":root, "),
        (&attach, "iam:AttachUserPolicy", &format!(":user/anna, {ADMIN}")),
        ("iam create-access-key --user-name anna", "iam:CreateAccessKey", ":user/anna, "),
        (&detach, "iam:DetachUserPolicy", ":user/anna, "),
        (
            "iam put-group-policy --group-name operators --policy-name all --policy-document ALL",
            "iam:PutGroupPolicy",
            ":group/operators",
        ),
        ("iam add-user-to-group --group-name operators --user-name anna", "iam:AddUserToGroup", ":user/anna, "),
        (&bind, "iam:BindCertificate", URI),
        (&unbind, "iam:UnbindCertificate", URI),
        ("account create payments --account-id 210987654321", "conclave:CreateAccount", "210987654321"),
        ("account close 210987654321 --yes", "conclave:CloseAccount", "210987654321"),
        ("cluster set-quota tags-per-secret 7", "conclave:SetQuota", "tags-per-secret = 7"),
        ("operator rotate-barrier", "conclave:ChangeKeyring", "new barrier term"),
        ("cluster remove-node 9 --yes", "conclave:RemoveNode", "node 9"),
    ] {
        let before = administrator_log_lines(&log).len();
        conclave(line);
        let lines = administrator_log_lines(&log).split_off(before);
        assert!(
            lines.len() == 1 && lines[0].contains(&format!("\"{operation}\"")) && lines[0].contains(subject),
            "{line}: {lines:?}"
        );
        assert!(lines[0].contains(":root") && !lines[0].contains("ending"), "wrong principal: {lines:?}");
    }
    assert!(!fs::read_to_string(&log).unwrap().contains("hidden-name"));
    set_voters_needs_both_permissions(&cluster);
}

fn set_voters_needs_both_permissions(cluster: &Cluster) {
    let run = |line: &str| cluster.conclave(line.split(' ')).run().unwrap().success().unwrap();
    run("iam create-user switcher");
    run("iam bind-certificate spiffe://corp/switcher --user-name switcher");
    let own = cluster.dir().join("switcher");
    let issue = cluster.conclave(["operator", "issue-client", "--uri", "spiffe://corp/switcher", "--dir"]);
    issue.args([cluster.dir().join("operator"), "--out".into(), own.clone()]).run().unwrap().success().unwrap();
    let actions = ["conclave:AddNode", "conclave:RemoveNode"];
    for allowed in [&actions[..1], &actions[1..], &actions[..]] {
        let statement = json!({ "Effect": "Allow", "Action": allowed, "Resource": "*" });
        let policy = json!({ "Version": "2012-10-17", "Statement": statement });
        run(&format!("iam put-user-policy switcher nodes --policy-document {policy}"));
        let files = [("CONCLAVE_CERT", own.join("client.pem")), ("CONCLAVE_KEY", own.join("client.key"))];
        let result = cluster.conclave(["cluster", "set-voters", "--yes", "1"]).envs(files).run().unwrap().success();
        assert_eq!(result.is_ok(), allowed.len() == actions.len(), "{allowed:?}: {result:?}");
    }
}
