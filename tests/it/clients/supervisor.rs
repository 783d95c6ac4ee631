//! Tests `conclave run --on-change`: the program gets each signal once, and is never restarted without a value.

use std::fs;

use client::CreateSecret;
use rustix::process::Signal;
use testkit::process::{is_stopped, signal};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::run::{Background, conclave, shell, wait_for_line, write};
use crate::support::terminal::Terminal;

/// Logs its process ID, and then the number of each signal in its arguments that it receives.
const LOG_SIGNALS: &str = r#"for n; do trap "echo got $n >> $0" $n; done
    echo "started $$" >> "$0"; while :; do sleep 600 & wait; kill -9 $!; done"#;

/// Prepares a supervisor whose signals have their default actions, whatever the test runner ignores.
fn supervisor(cluster: &Cluster, launcher: &[&str]) -> Program {
    let program = cluster.program("env").args(["--default-signal"]).args(launcher).args([cluster.provision().binary()]);
    program.args("run --env V=app/a --on-change restart --".split(' ')).in_directory(cluster.dir())
}

#[ignore = "cluster"]
#[test]
fn program_gets_each_signal_once() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create app/a", "one");

    // SIGTTIN, SIGTTOU, SIGABRT, SIGPWR, SIGRTMIN+3 and SIGINT.
    let numbers = ["21", "22", "6", "30", "37", "2"];
    let program = supervisor(&cluster, &[]).args(["sh", "-c", LOG_SIGNALS, "sent"]).args(numbers);
    let mut service = Background::start(&cluster, "sent", &program);
    let own = service.child.id();
    let child = wait_for_line(&service.log, "started")[0];
    for number in numbers {
        cluster.program("sh").args(["-c", &format!("kill -{number} {own}")]).run().unwrap().success().unwrap();
        let is_logged = || Ok(fs::read_to_string(&service.log)?.ends_with(&format!("got {number}\n")).then_some(()));
        until(&format!("signal {number}"), WAIT_TIMEOUT, is_logged).unwrap();
    }
    for (sent, expected) in [(Signal::TSTP, true), (Signal::CONT, false)] {
        signal(own, sent);
        let both = || Ok(([own, child].map(is_stopped) == [expected; 2]).then_some(()));
        until(&format!("both processes to obey {sent:?}"), WAIT_TIMEOUT, both).unwrap();
    }
    assert_eq!(service.terminate(), Some(143));
    assert_eq!(fs::read_to_string(&service.log).unwrap().lines().count(), 1 + numbers.len());

    // `timeout` moves to a process group of its own, where the terminal does not reach it.
    for (name, wrapper) in [("same-group", &[][..]), ("own-group", &["timeout", "600"])] {
        let program = supervisor(&cluster, &["setsid", "--ctty"]).args(wrapper);
        let mut terminal = Terminal::start(&program.args(["sh", "-c", LOG_SIGNALS, name, "2", "10"]));
        let log = cluster.dir().join(name);
        wait_for_line(&log, "started");
        terminal.type_text("\x03");
        wait_for_line(&log, "got 2");
        if wrapper.is_empty() {
            // A second Ctrl-C would be forwarded before this signal.
            signal(terminal.pid(), Signal::USR1);
            wait_for_line(&log, "got 10");
            assert_eq!(fs::read_to_string(&log).unwrap().matches("got 2").count(), 1);
            // A terminal does not keep other signals from being forwarded.
            terminal.interrupt();
            let is_forwarded = || Ok(fs::read_to_string(&log)?.ends_with("got 10\ngot 2\n").then_some(()));
            until("SIGINT from another process", WAIT_TIMEOUT, is_forwarded).unwrap();
        }
        signal(terminal.pid(), Signal::TERM);
        terminal.wait_for_exit();
    }

    let program = supervisor(&cluster, &["setsid", "--ctty"]).args(["sh", "-c", "echo started; exec sleep 600"]);
    let mut terminal = Terminal::start(&program);
    terminal.wait_for_text("started");
    terminal.type_text("\x03");
    assert_eq!(terminal.wait_for_exit().0, None, "the supervisor should die of the signal, like the program");

    // In a new PID namespace, the IDs of the process group and the session read as zero. Creating one needs privileges.
    let unshare = ["unshare", "--pid", "--fork", "--mount-proc"];
    if cluster.program("env").args(unshare).args(["true"]).run().unwrap().code == Some(0) {
        let script = "trap 'exit 7' HUP; sh -c 'kill -HUP 1; exec sleep 600' & wait";
        assert_eq!(supervisor(&cluster, &unshare).args(["sh", "-c", script]).run().unwrap().code, Some(7));
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disappearance_is_not_an_update() {
    let cluster = Cluster::start(1).unwrap();
    for (name, value) in [("base/password", "default"), ("app/password", "pw"), ("app/db", r#"{"host":"h","port":1}"#)]
    {
        write(&cluster, &format!("secret create {name}"), value);
    }
    // The first program signals its own group on exit, and the second one ignores SIGTERM.
    let services = [("group", "trap 'trap - TERM; kill 0' TERM"), ("stubborn", "trap '' TERM")].map(|(name, trap)| {
        let options = "--path base/ --path app/ --on-change restart --restart-delay 1s --grace-period 1s";
        let script = format!("{trap}; echo $PASSWORD,$DB_HOST,$DB_PORT >> {name}; sleep 600 & wait");
        let service = Background::start(&cluster, name, &shell(&cluster, options, &script));
        wait_for_line(&service.log, "pw,h,1");
        service
    });

    cluster.client().unwrap().create_secret(CreateSecret::new("app/placeholder")).await.unwrap();
    write(&cluster, "secret delete app/password", "");
    write(&cluster, "secret put app/db", r#"{"port":1}"#);
    for service in &services {
        for warning in ["app/placeholder, which has no value", "PASSWORD keeps its last", "DB_HOST keeps its last"] {
            service.wait_for_warning(warning);
        }
    }
    write(&cluster, "secret put app/db", r#"{"port":2}"#);
    for service in &services {
        wait_for_line(&service.log, "pw,h,2");
        assert_eq!(fs::read_to_string(&service.log).unwrap(), "pw,h,1\npw,h,2\n");
    }
    for line in ["run --path app/ -- true", "export app/"] {
        let output = conclave(&cluster, line).run().unwrap();
        assert!(output.code == Some(0) && output.stderr.contains("skipping app/placeholder"), "{output:?}");
    }
}
