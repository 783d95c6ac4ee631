//! `conclave chaos run`: the user's command, inconclusive runs and interrupts.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::{belongs_to, is_alive, signal};
use testkit::{Program, Provision, WAIT_TIMEOUT, until};

/// Returns the command, which uses `home/tmp` for temporary files.
fn chaos_run(home: &TempDir, arguments: &[&str]) -> Program {
    let binary = Provision::from_environment().unwrap().binary().to_owned();
    let temporary = home.path().join("tmp");
    fs::create_dir_all(&temporary).unwrap();
    let conclave = Program::new(&binary, home.path()).in_directory(home.path());
    conclave.envs([("TMPDIR", temporary), ("BINARY", binary)]).args(["chaos", "run"]).args(arguments)
}

fn assert_nothing_is_left(home: &Path) {
    let temporary = home.join("tmp");
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
    let pids = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    assert_eq!(pids.filter(|pid| belongs_to(*pid, &temporary)).count(), 0);
}

#[ignore = "cluster"]
#[test]
fn failing_command_fails_a_run_whose_guarantees_held() {
    let script = r#"
        test -z "$AWS_PROFILE$CONCLAVE_CLUSTER" || exit 10
        echo "$AWS_SECRET_ACCESS_KEY" > key
        "$BINARY" whoami || exit 11
        exit 7"#;
    let home = tempfile::tempdir().unwrap();
    let options = ["--duration", "6s", "--faults", "pause", "--report", "report", "--output", "json", "--"];
    let run = chaos_run(&home, &options).args(["sh", "-c", script]);
    let run = run.envs([("AWS_PROFILE", "production"), ("CONCLAVE_CLUSTER", "production")]).run().unwrap();

    let report: Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
    assert_eq!((&report["verdict"], &report["command"]["exit_code"]), (&"held".into(), &7.into()), "{report:#}");
    assert_eq!(run.code, Some(1));
    let checks: Vec<&Value> = report["guarantees"].as_array().unwrap().iter().map(|it| &it["name"]).collect();
    assert!(checks.contains(&&"availability".into()) && !checks.contains(&&"dates".into()), "{checks:?}");
    assert!(run.stderr.contains(":root"), "the command's output is missing: {}", run.stderr);

    let key = fs::read_to_string(home.path().join("key")).unwrap();
    let mut files = Vec::new();
    for file in fs::read_dir(home.path().join("report")).unwrap().map(Result::unwrap) {
        let text = fs::read_to_string(file.path()).unwrap();
        assert!(!text.contains(key.trim()) && !text.contains("PRIVATE KEY"), "{file:?}");
        files.push(file.file_name().into_string().unwrap());
    }
    files.sort();
    assert_eq!(files.join(" "), "history.jsonl junit.xml node-1.log node-2.log node-3.log report.html report.json");
    assert_nothing_is_left(home.path());
}

#[ignore = "cluster"]
#[test]
fn run_that_is_too_short_is_inconclusive() {
    let home = tempfile::tempdir().unwrap();
    let run = chaos_run(&home, &["--duration", "1s", "--seed", "5", "--cooldown", "1m"]).run().unwrap();
    assert_eq!(run.code, Some(6), "{}{}", run.stderr, run.stdout);
    for missing in ["  faults selected, but not injected: kill, kill-all,", "recovery, dates, health, availability"] {
        assert!(run.stdout.contains(missing), "{}", run.stdout);
    }
    let replay = "conclave chaos run --nodes 3 --duration 1s --seed 5 --cooldown 60s";
    for expected in ["no fault was injected", "faults not selected: power, power-all,", "inconclusive", replay] {
        assert!(run.stdout.contains(expected), "{}", run.stdout);
    }
    assert_nothing_is_left(home.path());
}

#[ignore = "cluster"]
#[test]
fn leader_is_elected_while_all_disks_are_slow() {
    let home = tempfile::tempdir().unwrap();
    let options = ["--duration", "3s", "--faults", "disk-slow-all", "--rate", "50", "--output", "json"];
    let run = chaos_run(&home, &options).args(["--seed", &testkit::settings::seed().to_string()]).run().unwrap();
    let report: Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
    // Such a short run may be inconclusive about other guarantees.
    assert_ne!(report["verdict"], "violated", "{report:#}");
    let mut guarantees = report["guarantees"].as_array().unwrap().iter();
    assert!(guarantees.any(|it| it["name"] == "availability" && it["verdict"] == "held"), "{report:#}");
}

#[ignore = "cluster"]
#[test]
fn interrupted_switch_is_completed() {
    let home = tempfile::tempdir().unwrap();
    let options = ["--standbys", "2", "--duration", "4s", "--faults", "switch", "--rate", "50", "--output", "json"];
    let run = chaos_run(&home, &options).args(["--seed", "3"]).run().unwrap();
    let report: Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
    assert!(run.stderr.contains("site-cut 1"), "the seed no longer interrupts the switch: {}", run.stderr);
    assert_ne!(report["verdict"], "violated", "{report:#}");
    let mut guarantees = report["guarantees"].as_array().unwrap().iter();
    assert!(guarantees.any(|it| it["name"] == "progress" && it["verdict"] == "held"), "{report:#}");
}

#[ignore = "cluster"]
#[test]
fn interrupt_stops_the_cluster_and_the_command() {
    let home = tempfile::tempdir().unwrap();
    let run = chaos_run(&home, &["--", "sh", "-c", "sleep 600 & echo $! > pid; wait"]);
    let mut run = run.command().stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let read_pid = || Ok(fs::read_to_string(home.path().join("pid")).ok().and_then(|pid| pid.trim().parse().ok()));
    let sleeper: u32 = until("the command to start", WAIT_TIMEOUT, read_pid).unwrap();
    signal(run.id(), Signal::INT);
    assert_eq!(run.wait().unwrap().code(), Some(1));
    until("the command's child to exit", WAIT_TIMEOUT, || Ok((!is_alive(sleeper)).then_some(()))).unwrap();
    assert_nothing_is_left(home.path());
}

#[ignore = "cluster"]
#[test]
fn invalid_options_are_usage_errors() {
    let home = tempfile::tempdir().unwrap();
    for options in [
        ["--nodes", "4"],
        ["--faults", "kill,fire"],
        ["--faults", "switch"],
        ["--standbys", "6"],
        ["--duration", "0s"],
        ["--duration", "2d"],
        ["--rate", "0"],
        ["--report", "/dev/null/report"],
    ] {
        assert_eq!(chaos_run(&home, &options).run().unwrap().code, Some(2), "{options:?}");
    }
    assert_nothing_is_left(home.path());
}
