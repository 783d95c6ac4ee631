//! Tests the commands for console passwords, and `conclave login` with a password and an MFA code.

use std::io::Write;

use serde_json::json;
use testkit::{Canary, Cluster, ProcessOutput, Program};

use super::run::{conclave, write};
use crate::support::mfa::Device;
use crate::support::terminal::Terminal;

const CREDENTIALS: [&str; 4] = ["CONCLAVE_CERT", "CONCLAVE_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

/// Returns a command for a shell that knows the cluster's address and CA, but has no credentials.
fn bare(cluster: &Cluster, line: &str) -> Program {
    conclave(cluster, line).envs(CREDENTIALS.map(|name| (name, "")))
}

fn run(cluster: &Cluster, line: &str, input: &str) -> ProcessOutput {
    bare(cluster, line).stdin(input).run().unwrap()
}

/// Returns `conclave whoami` with a copy of the session that `credential-process` printed.
fn whoami_with(cluster: &Cluster, printed: &ProcessOutput) -> Program {
    let session: serde_json::Value = serde_json::from_str(&printed.stdout).unwrap();
    let fields = [
        ("AWS_ACCESS_KEY_ID", "AccessKeyId"),
        ("AWS_SECRET_ACCESS_KEY", "SecretAccessKey"),
        ("AWS_SESSION_TOKEN", "SessionToken"),
    ];
    bare(cluster, "whoami").envs(fields.map(|(name, field)| (name, session[field].as_str().unwrap())))
}

fn create_anna(cluster: &Cluster, options: &str, password: &str) {
    let policy = json!({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}});
    write(cluster, "iam create-user anna", "");
    write(cluster, &format!("iam put-user-policy anna all --policy-document {policy}"), "");
    write(cluster, &format!("iam create-login-profile anna{options}"), password);
}

#[ignore = "cluster"]
#[test]
fn password_is_managed_and_used_without_being_stored() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let [first, second, third] = [(); 3].map(|()| uuid::Uuid::new_v4().to_string());
    create_anna(&cluster, " --password-reset-required", &first);
    for line in ["iam update-login-profile anna", "iam change-password", "login --user anna"] {
        let refused = conclave(&cluster, &format!("{line} --password hunter2")).run().unwrap();
        assert!(refused.code == Some(2) && !refused.stderr.contains("hunter2"), "{refused:?}");
    }
    assert_eq!(run(&cluster, "login --user anna", "wrong password").code, Some(1));
    assert_eq!(run(&cluster, "whoami", "").code, Some(2));

    let mut terminal = Terminal::start(&bare(&cluster, "login --user anna"));
    // The node refuses the one-time password as the new one, so the command asks again.
    for (prompt, times, reply) in [
        ("Password for anna", 1, &first),
        ("New password (", 1, &first),
        ("Repeated password", 1, &first),
        ("New password (", 2, &second),
        ("Repeated password", 2, &second),
    ] {
        let is_shown = || Ok((terminal.screen().matches(prompt).count() == times).then_some(()));
        testkit::until(prompt, testkit::WAIT_TIMEOUT, is_shown).unwrap();
        terminal.type_text(&format!("{reply}\n"));
    }
    assert_eq!(terminal.wait_for_exit().0, Some(0));
    assert!(run(&cluster, "whoami", "").stdout.contains("user/anna until"));
    run(&cluster, "iam change-password", &format!("{second}\r\n{third}\r\n")).success().unwrap();
    assert!(run(&cluster, "whoami", "").stderr.contains("the login session was revoked"));
    run(&cluster, "logout", "").success().unwrap();

    // A saved cluster remembers its user, even in a shell that has root's certificate.
    let saved = |line: &str, input: &str| {
        conclave(&cluster, &format!("{line} --cluster prod")).envs([("HOME", home.path())]).stdin(input).run().unwrap()
    };
    for line in ["login --user anna", "login"] {
        assert!(saved(line, &third).success().unwrap().contains("user/anna"));
    }
    assert!(saved("whoami", "").stdout.contains("user/anna"));
    let copy = whoami_with(&cluster, &saved("credential-process", ""));
    copy.run().unwrap().success().unwrap();

    let mut screen = tempfile::NamedTempFile::new_in(home.path()).unwrap();
    write!(screen, "{}{}", terminal.screen(), conclave(&cluster, "audit lookup -o json").run().unwrap().stdout)
        .unwrap();
    let canary = Canary::new([("first", &first), ("second", &second), ("third", &third)]).unwrap();
    let scan = canary.scan([home.path(), cluster.dir()]).unwrap();
    assert!(scan.findings.is_empty(), "{:?}", scan.findings);

    saved("logout", "").success().unwrap();
    assert_eq!(copy.run().unwrap().code, Some(1));

    write(&cluster, "iam delete-user-policy anna all", "");
    assert!(conclave(&cluster, "iam delete-user anna").run().unwrap().stderr.contains("iam delete-login-profile"));
    write(&cluster, "iam delete-login-profile anna", "");
    assert_eq!(conclave(&cluster, "iam get-login-profile anna").run().unwrap().code, Some(4));
    write(&cluster, "iam delete-user anna", "");
}

#[ignore = "cluster"]
#[test]
fn login_refuses_a_shell_with_two_identities() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "iam create-user anna", "");
    let created = conclave(&cluster, "iam create-access-key anna -o json").run().unwrap().json().unwrap();
    let key = [("AWS_ACCESS_KEY_ID", "AccessKeyId"), ("AWS_SECRET_ACCESS_KEY", "SecretAccessKey")]
        .map(|(name, field)| (name, created["AccessKey"][field].as_str().unwrap()));
    let login = conclave(&cluster, "login --duration-seconds 900").envs(key).run().unwrap();
    assert_eq!(login.code, Some(2));
    assert!(login.stderr.contains("unset CONCLAVE_CERT CONCLAVE_KEY"), "{login:?}");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mfa_code_is_required_works_once_and_carries_over_to_a_role() {
    let cluster = Cluster::start(1).unwrap();
    create_anna(&cluster, "", "correct horse");
    let trust = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "123456789012"},
        "Condition": {"Bool": {"aws:MultiFactorAuthPresent": "true"}},
    }});
    write(&cluster, &format!("iam create-role admin --assume-role-policy-document {trust}"), "");
    let login = "login --user anna --role-arn arn:aws:iam::123456789012:role/admin";
    assert!(run(&cluster, login, "correct horse").stderr.contains("AccessDenied"));

    let device = Device::enable(&cluster, "anna").await;
    assert!(run(&cluster, login, "correct horse").stderr.contains("no MFA code"));
    let input = format!("correct horse\n{}\n", device.code());
    run(&cluster, login, &input).success().unwrap();
    assert!(run(&cluster, login, &input).stderr.contains("already used"));
    assert!(run(&cluster, "whoami", "").stdout.contains("assumed-role/admin"));

    write(&cluster, &format!("iam mfa disable {} --user-name anna", device.serial), "");
    assert_eq!(run(&cluster, "whoami", "").code, Some(1));
}

#[ignore = "cluster"]
#[test]
fn login_revokes_the_previous_session_and_logout_reports_failure() {
    let cluster = Cluster::start(1).unwrap();
    create_anna(&cluster, "", "correct horse");
    let [cert, key] = ["CONCLAVE_CERT", "CONCLAVE_KEY"].map(|name| cluster.variable(name).unwrap());
    let as_root = format!("--cert {cert} --key {key}");
    for (saved, second) in [("", "--user anna"), (" --cluster prod", "--user anna"), (" --cluster prod", &as_root)] {
        run(&cluster, &format!("login --user anna{saved}"), "correct horse").success().unwrap();
        let copy = whoami_with(&cluster, &run(&cluster, &format!("credential-process{saved}"), ""));
        copy.run().unwrap().success().unwrap();
        run(&cluster, &format!("login {second}{saved}"), "correct horse").success().unwrap();
        assert_eq!(copy.run().unwrap().code, Some(1), "login {second}{saved}");
    }

    cluster.kill_9(&[1]).unwrap();
    let failed = run(&cluster, "logout", "");
    assert!(failed.code == Some(1) && failed.stderr.contains("any copy stays valid"), "{failed:?}");
    assert_eq!(run(&cluster, "logout", "").success().unwrap().trim(), "no active session");
}

#[ignore = "cluster"]
#[test]
fn run_restarts_an_expired_login_only_on_a_terminal() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let password = uuid::Uuid::new_v4().to_string();
    create_anna(&cluster, "", &password);
    write(&cluster, "secret create shop", r#"{"GREETING":"hello from shop"}"#);
    let at_home = |line: &str| bare(&cluster, line).envs([("HOME", home.path())]).in_directory(home.path());
    at_home("login --cluster acme --user anna").stdin(password.clone()).run().unwrap().success().unwrap();
    std::fs::write(home.path().join(".conclave.toml"), "cluster = 'acme'\nsecrets = ['shop']").unwrap();
    let path =
        std::fs::read_dir(home.path().join(".config/conclave/sessions")).unwrap().next().unwrap().unwrap().path();
    let mut session: serde_json::Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    session["Expiration"] = json!("2020-01-01T00:00:00Z");
    std::fs::write(&path, session.to_string()).unwrap();

    let command = at_home("run -- printenv GREETING").envs([("CONCLAVE_ENDPOINTS", "")]);
    assert!(command.run().unwrap().stderr.contains("conclave login --cluster acme"));
    let mut terminal = Terminal::start(&command);
    terminal.wait_for_text("Password for anna");
    terminal.type_text(&format!("{password}\n"));
    terminal.wait_for_text("hello from shop");
}
