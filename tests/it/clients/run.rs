//! Tests `conclave run`, `render` and `export`: programs get exactly the stored values, or nothing is started or written.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use crate::support::terminal::Terminal;

/// Logs its value, its process ID and that of a background job, and exits 7 on SIGTERM.
const SERVICE: &str = r#"trap 'exit 7' TERM; trap 'echo hup >> "$0"' HUP
    sleep 600 & echo "$password $$ $!" >> "$0"; while :; do wait; done"#;

pub(super) fn conclave(cluster: &Cluster, line: &str) -> Program {
    cluster.conclave(line.split(' ')).in_directory(cluster.dir())
}

pub(super) fn write(cluster: &Cluster, line: &str, value: &str) {
    conclave(cluster, line).stdin(value).run().unwrap().success().unwrap();
}

pub(super) fn shell(cluster: &Cluster, options: &str, script: &str) -> Program {
    conclave(cluster, &format!("run {options} -- sh -c")).args([script])
}

/// Creates a user whose only permission is `GetSecretValue` on `app/*`, and returns the variables to act as that user.
fn reader(cluster: &Cluster) -> Vec<(&'static str, String)> {
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "arn:aws:secretsmanager:*:*:secret:app/*"},
    ]});
    write(cluster, "iam create-user --user-name reader", "");
    write(cluster, &format!("iam put-user-policy --user-name reader --policy-name p --policy-document {policy}"), "");
    let key = conclave(cluster, "iam create-access-key --user-name reader").run().unwrap().json().unwrap();
    let field = |name: &str| key["AccessKey"][name].as_str().unwrap().to_owned();
    vec![
        ("CONCLAVE_CERT", String::new()),
        ("CONCLAVE_KEY", String::new()),
        ("AWS_ACCESS_KEY_ID", field("AccessKeyId")),
        ("AWS_SECRET_ACCESS_KEY", field("SecretAccessKey")),
    ]
}

/// Waits for a line that starts with `first`, and returns the process IDs that follow.
pub(super) fn wait_for_line(path: &Path, first: &str) -> Vec<u32> {
    let find = || {
        let text = fs::read_to_string(path).unwrap_or_default();
        let rest = text.lines().find_map(|line| line.strip_prefix(first));
        Ok(rest.map(|rest| rest.split_whitespace().map(|pid| pid.parse().unwrap()).collect()))
    };
    until(&format!("{first:?} in {}", path.display()), WAIT_TIMEOUT, find).unwrap()
}

/// A background `conclave` process, whose process group is killed on drop.
pub(super) struct Background {
    pub(super) child: Child,
    pub(super) log: PathBuf,
    stderr: PathBuf,
}

impl Background {
    pub(super) fn start(cluster: &Cluster, name: &str, program: &Program) -> Self {
        let log = cluster.dir().join(name);
        let stderr = cluster.dir().join(format!("{name}.stderr"));
        let mut command = program.command();
        // As in a shell with job control. The kernel does not suspend an orphaned process group.
        let child = command.process_group(0).stdin(Stdio::null()).stderr(fs::File::create(&stderr).unwrap()).spawn();
        Self { child: child.unwrap(), log, stderr }
    }

    pub(super) fn service(cluster: &Cluster, name: &str, options: &str, variables: &[(&str, String)]) -> Self {
        Self::start(cluster, name, &shell(cluster, options, SERVICE).args([name]).envs(variables.iter().cloned()))
    }

    pub(super) fn wait_for_warning(&self, text: &str) {
        let is_warned = || Ok(fs::read_to_string(&self.stderr)?.contains(text).then_some(()));
        until(&format!("the warning {text:?}"), WAIT_TIMEOUT, is_warned).unwrap();
    }

    pub(super) fn terminate(&mut self) -> Option<i32> {
        signal(self.child.id(), Signal::TERM);
        self.child.wait().unwrap().code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _gone = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _reaped = self.child.wait();
    }
}

#[ignore = "cluster, essential"]
#[test]
fn run_becomes_the_program_or_starts_nothing() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create app/db", r#"{"password":"old"}"#);
    write(&cluster, "secret put app/db", r#"{"password":"hunter2","rate":1.10}"#);
    write(&cluster, "secret create other", r#"{"LD_PRELOAD":"hunter2","PATH":"hunter2"}"#);
    let reader = reader(&cluster);

    // More secrets than one batch holds, read without any other permission.
    let mut file =
        "\u{feff}export PLAIN = 'a b' # note\r\nOLD=conclave://app/db#password?stage=AWSPREVIOUS\r\n".to_owned();
    for number in 0..21 {
        write(&cluster, &format!("secret create app/n/{number}"), &format!("v{number}"));
        file.push_str(&format!("N{number}=conclave://app/n/{number}\r\n"));
    }
    fs::write(cluster.dir().join("dotenv"), file).unwrap();
    let options = "--secret app/db --env-file dotenv --env P=app/db#password";
    let printed = shell(&cluster, options, "echo $password $rate $PLAIN $OLD $N20 $P").envs(reader).run().unwrap();
    assert_eq!(printed.success().unwrap(), "hunter2 1.10 a b old v20 hunter2\n");
    let printed = shell(&cluster, "--path app --only", "echo $DB_PASSWORD $N_7 $CONCLAVE_CA").run().unwrap();
    assert_eq!(printed.success().unwrap(), "hunter2 v7\n");

    let uname = cluster.dir().join("bin/uname");
    fs::create_dir_all(uname.parent().unwrap()).unwrap();
    fs::write(&uname, "#!/bin/sh\necho from PATH").unwrap();
    fs::set_permissions(uname, fs::Permissions::from_mode(0o755)).unwrap();
    for options in ["--secret app/db", "--secret app/db --on-change restart"] {
        // At a scale of 64, this covers every exit code.
        for code in (0..testkit::scaled(4)).map(|round| round * 255 % 256) {
            let done = shell(&cluster, options, &format!("exit {code}")).run().unwrap();
            assert_eq!(done.code.unwrap().to_string(), code.to_string());
        }
        assert_eq!(Terminal::start(&shell(&cluster, options, "test -t 0 && test -t 1")).wait_for_exit().0, Some(0));
        let path = format!("{}/bin:{}", cluster.dir().display(), std::env::var("PATH").unwrap());
        let own_uname = conclave(&cluster, &format!("run {options} --only -- uname")).envs([("PATH", path)]);
        assert_eq!(own_uname.run().unwrap().success().unwrap(), "from PATH\n");
        let only = conclave(&cluster, &format!("run {options} --only -- env")).run().unwrap();
        assert_eq!(only.success().unwrap(), "password=hunter2\nrate=1.10\n");
        // The loader complains once for each program that it starts with this variable.
        let preload = conclave(&cluster, &format!("run {options} --env LD_PRELOAD=app/n/1 -- env")).run().unwrap();
        assert_eq!(preload.stderr.matches("LD_PRELOAD").count(), 1, "{preload:?}");
        assert_eq!(preload.stdout.matches("hunter2").count(), 1, "{preload:?}");
        let limits = "ulimit -Sn; ulimit -Hc";
        let direct = cluster.program("sh").args(["-c", limits]).run().unwrap();
        assert_eq!(shell(&cluster, options, limits).run().unwrap().stdout, direct.stdout);
        for (program, code) in [("./missing", 127), ("./dotenv", 126)] {
            assert_eq!(conclave(&cluster, &format!("run {options} -- {program}")).run().unwrap().code, Some(code));
        }
    }
    let mut service = Background::service(&cluster, "exec", "--secret app/db", &[]);
    let pids = wait_for_line(&service.log, "hunter2");
    assert_eq!((pids[0], service.terminate()), (service.child.id(), Some(7)));
    signal(pids[1], Signal::KILL);

    fs::write(cluster.dir().join("detached"), "A=1\nB=conclave://app/db #password\n").unwrap();
    fs::write(cluster.dir().join("mistyped"), "A=Conclave:/app/db\n").unwrap();
    for (options, message) in [
        ("--env-file detached", "line 2 has a # after a reference"),
        ("--env-file mistyped", "mistyped:1: a reference must start"),
        ("--secret other", "LD_PRELOAD (from other#LD_PRELOAD), PATH"),
        ("--secret app/db --secret app/nope", "app/nope"),
        ("--env P=app/db#pasword", "no key \"pasword\""),
        ("--path nope/", "no secrets"),
    ] {
        let refused = shell(&cluster, options, "echo started").run().unwrap();
        assert!(refused.code == Some(125) && refused.stdout.is_empty(), "{refused:?}");
        assert!(refused.stderr.contains(message) && !refused.stderr.contains("hunter2"), "{refused:?}");
    }
}

#[ignore = "cluster"]
#[test]
fn on_change_follows_secrets_through_an_outage() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create app/db", r#"{"password":"one"}"#);
    let start = |name, action, variables: &[_]| {
        Background::service(&cluster, name, &format!("--secret app/db --on-change {action}"), variables)
    };
    let mut watching = start("watching", "restart", &[]);
    let mut narrow = start("narrow", "restart", &reader(&cluster));
    let hup = start("hup", "HUP", &[]);
    let mut exit = start("exit", "exit", &[]);
    fs::write(cluster.dir().join("t.j2"), "{{ secret('app/db').password }}\n").unwrap();
    let render = conclave(&cluster, "render t.j2 --out out --on-change").args(["cat out >> render"]);
    let render = Background::start(&cluster, "render", &render);
    let first = [&watching, &narrow, &exit, &hup, &render].map(|service| wait_for_line(&service.log, "one"));

    cluster.kill_9(&[1]).unwrap();
    watching.wait_for_warning("keeps running");
    assert!(first.concat().into_iter().all(is_alive));
    cluster.restart(1).unwrap();
    write(&cluster, "secret put app/db", r#"{"password":"two"}"#);
    write(&cluster, "secret put app/db", r#"{"password":"three"}"#);
    let [watched, narrow_pids, _] = [&watching, &narrow, &render].map(|service| wait_for_line(&service.log, "three"));
    wait_for_line(&hup.log, "hup");
    assert_eq!(exit.child.wait().unwrap().code(), Some(7));
    assert!(!first[..3].concat().into_iter().any(is_alive));

    assert_eq!(watching.terminate(), Some(7));
    assert!(!watched.into_iter().any(is_alive));
    narrow.child.kill().unwrap();
    until("the program to die with its supervisor", WAIT_TIMEOUT, || Ok((!is_alive(narrow_pids[0])).then_some(())))
        .unwrap();
    signal(narrow_pids[1], Signal::KILL);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_change_survives_the_loss_of_its_node() {
    let cluster = Cluster::start(3).unwrap();
    write(&cluster, "secret create app/db", r#"{"password":"value0"}"#);
    let service = Background::service(&cluster, "service", "--secret app/db --on-change restart", &[]);
    wait_for_line(&service.log, "value0");
    // The watch starts on a random node. Each node is killed once, and so is the leader.
    for id in 1..=3 {
        cluster.kill_9(&[id]).unwrap();
        let value = format!("value{id}");
        let token = id.to_string().repeat(32);
        let put = conclave(&cluster, &format!("secret put app/db --client-request-token {token}"));
        let put = put.stdin(json!({ "password": value }).to_string());
        until("a write after the failure", WAIT_TIMEOUT, || Ok(put.run()?.success().ok())).unwrap();
        wait_for_line(&service.log, &value);
        cluster.restart(id).unwrap();
        cluster.settled().await.unwrap();
    }
    // Only changes restart the program; failovers do not.
    assert_eq!(fs::read_to_string(&service.log).unwrap().lines().count(), 4);
}

#[ignore = "cluster, release-build"]
#[test]
fn run_overhead_with_ten_secrets() {
    const ROUNDS: usize = 200;
    let cluster = Cluster::start(3).unwrap();
    let mut line = "run".to_owned();
    for number in 0..10 {
        write(&cluster, &format!("secret create app/{number}"), "correct horse");
        line += &format!(" --env V{number}=app/{number}");
    }
    let measure = |program: Program| {
        let time = |_| {
            let start = Instant::now();
            assert!(program.command().status().unwrap().success());
            start.elapsed()
        };
        let mut times: Vec<_> = (0..ROUNDS).map(time).collect();
        times.sort_unstable();
        (times[ROUNDS / 2], times[ROUNDS * 95 / 100])
    };
    let (direct, _) = measure(cluster.program("true"));
    let (median, p95) = measure(conclave(&cluster, &format!("{line} -- true")));
    let [median, p95] = [median, p95].map(|time| time.saturating_sub(direct));
    println!(
        "`run` with ten secrets adds {median:.1?} (median) and {p95:.1?} (p95), over {ROUNDS} runs on three nodes"
    );
}

#[ignore = "cluster"]
#[test]
fn render_and_export_write_everything_or_nothing() {
    const AWKWARD: &str = "it's \"$(touch ran)\"\n`touch ran`\\";
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create app/db", &json!({ "password": AWKWARD }).to_string());
    write(&cluster, "secret create other", "hunter2");
    let reader = reader(&cluster);
    let out = cluster.dir().join("out");
    let render = |expression: &str| {
        fs::write(cluster.dir().join("t.j2"), format!("# first\nDB_PASSWORD={{{{ {expression} | sh }}}}\n")).unwrap();
        conclave(&cluster, "render t.j2 --out out").envs(reader.clone()).run().unwrap()
    };
    let identity = || fs::metadata(&out).map(|it| (it.mode() & 0o777, it.ino(), it.modified().unwrap())).unwrap();
    let assert_sourced = || {
        let source = cluster.program("sh").args(["-c", ". ./out; printf %s \"$DB_PASSWORD\""]);
        assert_eq!(source.in_directory(cluster.dir()).run().unwrap().stdout, AWKWARD);
        assert!(identity().0 == 0o600 && !cluster.dir().join("ran").exists());
    };

    render("secret('app/db').password").success().unwrap();
    assert_sourced();
    let before = identity();
    for (expression, code, message) in [
        ("secret('app/db').pasword", 1, "t.j2:2: app/db has no key \"pasword\""),
        ("secret('app/nope')", 4, "t.j2:2: cannot read app/nope"),
        ("secret('other')", 1, "t.j2:2: cannot read other: AccessDenied"),
    ] {
        let refused = render(expression);
        assert!(refused.code == Some(code) && refused.stderr.contains(message), "{refused:?}");
    }
    for format in ["dotenv", "docker"] {
        let refused = conclave(&cluster, &format!("export app/ --out out --format {format}")).run().unwrap();
        assert!(refused.code == Some(1) && refused.stderr.contains("DB_PASSWORD"), "{refused:?}");
        assert!(refused.stderr.contains("--format json"), "{refused:?}");
    }
    assert_eq!(identity(), before);

    write(&cluster, "export app/ --format shell --out out", "");
    assert_sourced();
    assert_eq!(conclave(&cluster, "export other").run().unwrap().json().unwrap(), json!({ "other": "hunter2" }));
    for options in ["--format shell -o json", "--upper"] {
        let exported = conclave(&cluster, &format!("export app/db {options} --env-prefix X_")).run().unwrap();
        assert!(!exported.stdout.contains(['$', '`']), "{exported:?}");
        let name = if options == "--upper" { "X_PASSWORD" } else { "X_password" };
        assert_eq!(exported.json().unwrap(), json!({ name: AWKWARD }));
    }
    assert_eq!(Terminal::start(&conclave(&cluster, "export other")).wait_for_exit().0, Some(2));
}

#[ignore = "cluster"]
#[test]
fn keys_cannot_run_code_or_silently_redirect_traffic() {
    let cluster = Cluster::start(1).unwrap();
    for (key, run, export) in [
        ("Npm_config_node_options", "error", "error"),
        ("HISTSIZE", "error", "error"),
        ("UID", "", "error"),
        ("https_proxy", "warning", "warning"),
    ] {
        write(&cluster, &format!("secret create {key}"), &format!(r#"{{"{key}": "path[$(touch ran)1]"}}"#));
        for (line, expected) in
            [(format!("run --secret {key} -- env"), run), (format!("export {key} --format shell"), export)]
        {
            let output = conclave(&cluster, &line).run().unwrap();
            assert_eq!(output.stderr.split(':').next(), Some(expected), "{line}: {}", output.stderr);
            assert_eq!(output.stdout.contains("touch ran"), expected != "error", "{line}");
            assert!(!output.stderr.contains("--format json"), "{line}: {}", output.stderr);
        }
        write(&cluster, &format!("export {key} --format shell --allow-variable {key}"), "");
    }
}
