//! Tests that long-running commands and the agent outlive their credentials, and keep their identity.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::json;
use testkit::process::signal;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use crate::support::agent::Agent;

const CREDENTIALS: [&str; 4] = ["CONCLAVE_CERT", "CONCLAVE_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
/// Prints the access key in the file `key` with a lifetime of three seconds, and logs who asked for which key.
const PROCESS: &str = r#"read -r id secret < key || exit 1
    echo "$PPID $id" >> issued
    expiry=$(date -u -d '3 seconds' +%FT%TZ)
    printf '{"Version":1,"AccessKeyId":"%s","SecretAccessKey":"%s","Expiration":"%s"}' "$id" "$secret" "$expiry""#;

/// A command that is terminated on drop.
struct Running {
    child: Child,
    /// Receives stdout and stderr.
    log: PathBuf,
}

impl Running {
    fn start(program: &Program, log: PathBuf) -> Self {
        let file = File::create(&log).unwrap();
        let mut command = program.command();
        let child = command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
        Self { child, log }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        signal(self.child.id(), Signal::TERM);
        let _reaped = self.child.wait();
    }
}

fn as_root(cluster: &Cluster, line: &str) -> Program {
    cluster.conclave(line.split_terminator(' ')).in_directory(cluster.dir())
}

/// Returns a command for a shell that knows the cluster, but has no credentials in its environment.
fn bare(cluster: &Cluster, line: &str) -> Program {
    as_root(cluster, line).envs(CREDENTIALS.map(|name| (name, "")))
}

fn succeed(program: Program, input: &str) -> String {
    program.stdin(input).run().unwrap().success().unwrap()
}

fn create_reader(cluster: &Cluster, name: &str) {
    let statement = json!({"Effect": "Allow", "Action": "secretsmanager:*", "Resource": "*"});
    let policy = json!({"Version": "2012-10-17", "Statement": statement});
    succeed(as_root(cluster, &format!("iam create-user {name}")), "");
    succeed(as_root(cluster, &format!("iam put-user-policy {name} read --policy-document {policy}")), "");
}

fn wait_for_text(path: &Path, text: &str) {
    let content = || fs::read_to_string(path).unwrap_or_default();
    let found =
        until(&format!("{text:?} in {}", path.display()), WAIT_TIMEOUT, || Ok(content().contains(text).then_some(())));
    found.unwrap_or_else(|error| panic!("{error:#}\n{}", content()));
}

/// Creates an access key for the user `app`, and makes [`PROCESS`] print it. Returns its ID and its secret.
fn issue_key(cluster: &Cluster) -> [String; 2] {
    let created = as_root(cluster, "iam create-access-key app").run().unwrap().json().unwrap();
    let key = ["AccessKeyId", "SecretAccessKey"].map(|field| created["AccessKey"][field].as_str().unwrap().to_owned());
    fs::write(cluster.dir().join("next-key"), format!("{}\n", key.join(" "))).unwrap();
    fs::rename(cluster.dir().join("next-key"), cluster.dir().join("key")).unwrap();
    key
}

#[ignore = "cluster"]
#[test]
fn secret_is_followed_across_credential_lifetimes() {
    let cluster = Cluster::start(1).unwrap();
    let path = |name: &str| cluster.dir().join(name);
    create_reader(&cluster, "app");
    succeed(as_root(&cluster, "secret create db"), "value-0");
    fs::write(path("process"), PROCESS).unwrap();
    fs::write(path("aws-config"), "[default]\ncredential_process = sh process\n").unwrap();
    fs::write(path("template"), r#"{{ secret("db") }}"#).unwrap();
    let mut key = issue_key(&cluster);

    let app = |line| bare(&cluster, line).envs([("AWS_CONFIG_FILE", path("aws-config"))]);
    let service = app("run --env V=db --on-change restart -- sh -c").args(["echo $V; exec sleep 600"]);
    let run = Running::start(&service, path("run.log"));
    let render = Running::start(&app("render template --out rendered --on-change true"), path("render.log"));
    let agent = Agent::start(app(""), "poll_interval = '1h'");
    let expect = |value: &str| {
        wait_for_text(&run.log, value);
        wait_for_text(&path("rendered"), value);
        agent.wait_for_value("db", value);
    };
    expect("value-0");

    for value in ["value-1", "value-2"] {
        let [id, secret] = std::mem::replace(&mut key, issue_key(&cluster));
        // Each command fetches the new key by itself, while the cluster still accepts the old one.
        for pid in [run.child.id(), render.child.id(), agent.pid()] {
            wait_for_text(&path("issued"), &format!("{pid} {}", key[0]));
        }
        succeed(as_root(&cluster, &format!("iam delete-access-key --user-name app --access-key-id {id}")), "");
        let old = bare(&cluster, "secret get db").envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)]);
        assert!(old.run().unwrap().stderr.contains("UnrecognizedClient"));
        succeed(as_root(&cluster, "secret put db"), value);
        expect(value);
    }

    // A failed renewal is reported, and the key stays in use for as long as the cluster accepts it.
    fs::write(path("key"), "").unwrap();
    for log in [&run.log, &render.log, &agent.dir().join("log")] {
        wait_for_text(log, "cannot renew the credentials");
    }
    succeed(as_root(&cluster, "secret put db"), "value-3");
    expect("value-3");
    assert_eq!(fs::read_to_string(&run.log).unwrap().matches("value-").count(), 4, "a renewal restarted the program");
}

#[ignore = "cluster"]
#[test]
fn new_login_is_used_only_for_the_same_principal() {
    let cluster = Cluster::start(1).unwrap();
    succeed(as_root(&cluster, "secret create db"), "value-0");
    for user in ["anna", "bert"] {
        create_reader(&cluster, user);
        succeed(as_root(&cluster, &format!("iam create-login-profile {user}")), "correct horse");
    }
    let config = cluster.dir().join("aws-config");
    let binary = cluster.provision().binary();
    let command = format!("'{}' credential-process --cluster prod", binary.display());
    fs::write(&config, format!("[default]\ncredential_process = {command}\n")).unwrap();
    let person = |line: &str| bare(&cluster, line).envs([("AWS_CONFIG_FILE", &config)]);
    // Each login revokes the previous session. The first one must not run the profile's command, which would fail.
    let login = |options: &str| {
        let done = person(&format!("login --cluster prod {options}")).stdin("correct horse").run().unwrap();
        assert_eq!((done.code, done.stderr.as_str()), (Some(0), ""));
    };
    login("--user anna");
    let watches = [("direct.log", " --cluster prod"), ("profile.log", "")].map(|(log, options)| {
        Running::start(&person(&format!("secret watch db --values --output json{options}")), cluster.dir().join(log))
    });
    let expect = |text: &str| watches.iter().for_each(|watch| wait_for_text(&watch.log, text));
    expect("value-0");

    login("--user bert");
    succeed(as_root(&cluster, "secret put db"), "value-1");
    expect("user/bert, but this command runs as");
    assert!(watches.iter().all(|watch| !fs::read_to_string(&watch.log).unwrap().contains("value-1")));
    login("--user anna --duration-seconds 900");
    expect("value-1");

    // In a session's last minutes, a recent check is reused. Another would warn that the cluster is unreachable.
    succeed(person("credential-process --cluster prod"), "");
    cluster.kill_9(&[1]).unwrap();
    assert_eq!(person("credential-process --cluster prod").run().unwrap().stderr, "");
}
